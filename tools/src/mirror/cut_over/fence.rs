//! Stops producers from writing to the source, and lets them write again.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::{
    client::{
        admin::{
            AclFilter, Admin, AlterOp, ConfigSource, End, MirrorChange, MirrorState, MirrorSupport,
            TransactionFilter,
        },
        error::Result,
        group::Partitions,
    },
    wire::{ApiKey, ErrorCode},
};

use super::topics::{FORCED, Topics, is_copy, note_key};
use crate::{
    failure::{Failure, Outcome},
    mirror::{
        checkpoints::Key,
        dialog::{none_of, some_of, wait},
        inventory::{Inventory, is_recreated},
        machine::requests::Tail,
        selection::Selection,
        sync::{
            is_from,
            notes::Notes,
            settings::{COMPRESSION, MARKER_BYTES, SIZE_LIMIT, is_fence, with_old_format},
        },
    },
};

/// The note of a setting that the topic did not have itself.
const INHERITED: &str = "default";

/// The kind of note that says that a cut-over fences a topic of Millrace.
const FENCED: &str = "fenced";

/// What `run` and `status` say about the topics of [`lifted`].
pub(crate) const LIFTED: &str = "the fence is gone, so the source takes writes that the target \
    never gets; keep producers away from it; on Kafka, pause any operator that manages the topic, \
    and set max.message.bytes=78 again";

/// How a source is fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fence {
    /// Millrace has a state for it.
    State,
    /// Kafka gets a size limit.
    SizeLimit,
}

/// The settings that fence a topic of Kafka, from the tightest to the loosest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Limit {
    /// It rejects transaction markers too. Redpanda refuses 0.
    Tight,
    /// Kafka compresses every batch but a marker, and gzip makes the smallest one too large.
    Markers,
    /// For a source that refuses a codec.
    Leaky,
}

impl Limit {
    fn changes(self) -> Vec<AlterOp> {
        let bytes = if self == Self::Tight { 1 } else { MARKER_BYTES };
        let codec =
            (self == Self::Markers).then(|| AlterOp::Set(COMPRESSION.into(), "gzip".into()));
        [AlterOp::Set(SIZE_LIMIT.into(), bytes.to_string())].into_iter().chain(codec).collect()
    }

    fn describe(self) -> String {
        match self {
            Self::Tight => format!("{SIZE_LIMIT}=1"),
            Self::Markers => format!("{SIZE_LIMIT}={MARKER_BYTES} with {COMPRESSION}=gzip"),
            Self::Leaky => format!("{SIZE_LIMIT}={MARKER_BYTES}"),
        }
    }
}

/// What the source says to a fence that is only validated.
#[derive(Debug, Default)]
pub(crate) struct Trial {
    /// The tightest limit that each topic of Kafka accepts and that lets its transactions end.
    limits: BTreeMap<String, Limit>,
    refusals: BTreeMap<String, String>,
}

impl Trial {
    /// Each topic that cannot be fenced, with the reason.
    pub(crate) fn refusals(&self) -> Vec<String> {
        self.refusals.iter().map(|(name, why)| format!("{name} ({why})")).collect()
    }

    /// A line about the topics whose fence admits tiny records.
    pub(crate) fn leaks(&self) -> Option<String> {
        let leaky = self.limits.iter().filter(|it| *it.1 == Limit::Leaky).map(|it| it.0);
        let what = format!(
            "the source refuses {COMPRESSION}=gzip, so the fence admits a lone record of up to 10 \
             bytes; stop the producers of"
        );
        none_of(&what, leaky).err()
    }

    /// What the fence does, for the plan.
    pub(crate) fn describe(&self) -> String {
        let limits = self.limits.values().collect_set().into_iter().map(|it| it.describe());
        match Vec::from_iter(limits).join(", or ") {
            none if none.is_empty() => "the topics become read-only, and producers retry".into(),
            limits => format!("{limits}, so producers get MESSAGE_TOO_LARGE"),
        }
    }
}

impl Fence {
    pub(crate) fn choose(source: &mut Admin) -> Result<Self> {
        let is_millrace = source.mirror_support()? == MirrorSupport::Ready;
        Ok(if is_millrace { Self::State } else { Self::SizeLimit })
    }

    /// How long the ends must stand still. Kafka reports a setting before its logs apply it.
    pub(crate) fn settling_time(self) -> Duration {
        Duration::from_millis(if self == Self::State { 0 } else { 500 })
    }

    /// Whether a follower stops at a batch that its leader took before the fence (KAFKA-9617).
    /// Kafka 2.6 fixed that, and added the API.
    pub(crate) fn hits_followers(self, source: &mut Admin) -> Result<bool> {
        Ok(self == Self::SizeLimit && !source.supports(ApiKey::DescribeClientQuotas)?)
    }

    /// Tries the fence without changing anything.
    pub(crate) fn try_out(self, source: &mut Admin, names: &[&str]) -> Result<Trial> {
        let mut trial = Trial::default();
        if self == Self::State {
            let copies = source.describe_mirrors()?.topics.into_iter();
            let copies = copies.filter(|(name, it)| is_copy(it) && names.contains(&name.as_str()));
            let why = "it is itself a copy that has not been cut over";
            trial.refusals = copies.map(|(name, _)| (name, why.to_owned())).collect_map();
            return Ok(trial);
        }
        let without_markers = if may_have_transactions(source)? {
            with_old_format(source, names)?
        } else {
            names.iter().map(|it| (*it).to_owned()).collect()
        };
        for limit in [Limit::Tight, Limit::Markers, Limit::Leaky] {
            let left = names.iter().filter(|name| {
                !trial.limits.contains_key(**name)
                    && (limit > Limit::Tight || without_markers.contains(**name))
            });
            let changes = Vec::from_iter(left.map(|name| ((*name).to_owned(), limit.changes())));
            let refused = source.validate_topic_configs(&changes)?.into_iter();
            trial.refusals = refused.map(|(name, error)| (name, error.to_string())).collect_map();
            let accepted = changes.into_iter().filter(|it| !trial.refusals.contains_key(&it.0));
            trial.limits.extend(accepted.map(|it| (it.0, limit)));
        }
        Ok(trial)
    }

    /// Notes on the target what [`Fence::lift`] must restore.
    pub(crate) fn prepare(
        self,
        (source, target): (&mut Admin, &mut Admin),
        notes: &mut Notes,
        topics: &Topics,
    ) -> Outcome {
        let mut new = Vec::new();
        if self == Self::State {
            // A topic that is fenced already may have moved to a third cluster.
            let fenced = self.fenced(source, topics)?;
            let writable = topics.iter().filter(|it| fenced.get(it.0).is_none());
            new.extend(writable.map(|(_, it)| (note_key(FENCED, it), Some(String::new()))));
        } else {
            for (topic, values) in own_values(source, topics, None)? {
                let is_fenced = is_fence(&values[0]);
                let values = SETTINGS.into_iter().map(|name| key(name, &topic)).zip(values);
                let original = values.filter(|it| !is_fenced || notes.get(&it.0).is_none());
                new.extend(original.map(|(key, value)| (key, Some(value))));
            }
        }
        Ok(notes.write(target, new)?)
    }

    /// Those of `topics` for which [`Fence::prepare`] has run.
    pub(crate) fn prepared(self, notes: &Notes, topics: &Topics) -> Topics {
        topics.only(|name, it| match self {
            Self::State => notes.get(&note_key(FENCED, it)).is_some(),
            Self::SizeLimit => notes.get(&key(SIZE_LIMIT, name)).is_some(),
        })
    }

    /// Fences the topics, after [`Fence::prepare`].
    pub(crate) fn raise(self, source: &mut Admin, topics: &Topics, timeout: Duration) -> Outcome {
        if self == Self::State {
            return topics.change(source, &MirrorChange::Fence);
        }
        // The source may have got its first transactional ID since the plan.
        let trial = self.try_out(source, &topics.names())?;
        none_of("the source refuses the fence", trial.refusals()).map_err(Failure::Line)?;
        let changes = trial.limits.into_iter().map(|(name, limit)| (name, limit.changes()));
        change_limits(source, topics, &Vec::from_iter(changes), timeout)
    }

    /// Those of `topics` that are fenced.
    pub(crate) fn fenced(self, source: &mut Admin, topics: &Topics) -> Outcome<Topics> {
        self.matching(source, topics, |state| state == MirrorState::Fenced)
    }

    /// Those of `topics` that take no writes, which includes those that have become copies.
    pub(crate) fn closed(self, source: &mut Admin, topics: &Topics) -> Outcome<Topics> {
        self.matching(source, topics, |state| state != MirrorState::Open)
    }

    fn matching(
        self,
        source: &mut Admin,
        topics: &Topics,
        is_wanted: fn(MirrorState) -> bool,
    ) -> Outcome<Topics> {
        if self == Self::State {
            let found = Topics::describe(source, |_, it| is_wanted(it.mirror.state))?;
            return Ok(topics.only(|name, _| found.get(name).is_some()));
        }
        let values = own_values(source, topics, None)?;
        Ok(topics.only(|name, _| values.get(name).is_some_and(|it| is_fence(&it[0]))))
    }

    /// Fails unless all `topics` are still fenced.
    pub(crate) fn check(self, source: &mut Admin, topics: &Topics) -> Outcome {
        let closed = self.closed(source, topics)?;
        let lifted = topics.only(|name, _| closed.get(name).is_none());
        if lifted.is_empty() {
            return Ok(());
        }
        Err(Failure::line(format!("these topics are not fenced: {}", some_of(lifted.names()))))
    }

    /// Restores the topics that are fenced. A limit that someone else has set since then stays.
    pub(crate) fn lift(
        self,
        source: &mut Admin,
        notes: &Notes,
        topics: &Topics,
        timeout: Duration,
    ) -> Outcome {
        let fenced = self.fenced(source, topics)?;
        if self == Self::State {
            return fenced.change(source, &MirrorChange::Unfence);
        }
        restore_codecs(source, notes, topics)?;
        let (noted, current) = (self.prepared(notes, &fenced), own_values(source, &fenced, None)?);
        let changes =
            current.iter().filter(|it| noted.get(it.0).is_some()).map(|(topic, values)| {
                let restore = |(name, value): (&str, &String)| match notes.get(&key(name, topic))? {
                    same if same == value && name == COMPRESSION => None,
                    INHERITED => Some(AlterOp::Delete(name.to_owned())),
                    own => Some(AlterOp::Set(name.to_owned(), own.to_owned())),
                };
                (topic.clone(), SETTINGS.into_iter().zip(values).filter_map(restore).collect())
            });
        change_limits(source, &noted, &Vec::from_iter(changes), timeout)?;
        let unknown = fenced.only(|name, _| noted.get(name).is_none());
        let what = format!("the original {SIZE_LIMIT} is unknown; set it on the source for");
        none_of(&what, unknown.names()).map_err(Failure::Line)
    }

    /// The ends of the leaders' logs.
    pub(crate) fn tails(
        self,
        admin: &mut Admin,
        partitions: &Partitions,
    ) -> Result<BTreeMap<Key, Tail>> {
        if self == Self::State {
            let tails = admin.mirror_ends(partitions)?.into_iter().map(|(key, it)| {
                let tail = Tail {
                    end: it.log_end,
                    is_final: it.is_final(),
                    has_open_transaction: it.has_open_transaction,
                    is_compacting: it.is_compacting,
                    shared_producer_id: it.shared_producer_id,
                };
                (key, tail)
            });
            return Ok(tails.collect_map());
        }
        let replicated = admin.partition_ends(partitions, End::HighWatermark)?;
        let stable = admin.partition_ends(partitions, End::Stable)?;
        let tails = admin.partition_ends(partitions, End::Log)?.into_iter().map(|(key, end)| {
            let has_open_transaction = stable.get(&key) < replicated.get(&key);
            let is_final = stable.get(&key) == Some(&end);
            (key, Tail { end, is_final, has_open_transaction, ..Tail::default() })
        });
        Ok(tails.collect_map())
    }
}

/// The selected topics that were cut over behind a fence, and are writable on the source again.
pub(crate) fn lifted(
    (source, target): (&mut Admin, &mut Admin),
    inventory: &Inventory,
    selection: &Selection,
) -> Outcome<BTreeSet<String>> {
    let source_id = inventory.source_id().unwrap_or_default();
    let moved = Topics::of(inventory.mirrors()).only(|name, it| {
        let original = inventory.source().and_then(|cluster| cluster.topics.get(name));
        it.mirror.state == MirrorState::Open
            && is_from(it, source_id)
            && selection.contains(name)
            && original.is_some_and(|original| !is_recreated(original, it))
    });
    if moved.is_empty() {
        return Ok(BTreeSet::new());
    }
    let fence = Fence::choose(source)?;
    let closed = fence.closed(source, &moved)?;
    let writable = moved.only(|name, _| closed.get(name).is_none());
    if writable.is_empty() {
        return Ok(BTreeSet::new());
    }
    let notes = Notes::read(target, source_id)?;
    let planned = writable.only(|_, it| notes.get(&note_key(FORCED, it)).is_none());
    Ok(fence.prepared(&notes, &planned).names().into_iter().map(str::to_owned).collect())
}

/// The size limit that a topic of Kafka had before the fence, if it had its own.
pub(crate) fn original_limit<'a>(notes: &'a Notes, topic: &str) -> Option<&'a str> {
    notes.get(&key(SIZE_LIMIT, topic)).filter(|it| *it != INHERITED)
}

fn may_have_transactions(source: &mut Admin) -> Result<bool> {
    const LOG: &str = "__transaction_state";
    let has_list = source.supports(ApiKey::ListTransactions)?;
    if !has_list && !source.supports(ApiKey::DescribeCluster)? {
        // Kafka before 2.8 creates the topic if it is asked for by name. An ACL can hide it.
        let acls = source.describe_acls(&AclFilter::default());
        return Ok(!acls.is_err_and(|it| it.code() == ErrorCode::SecurityDisabled)
            || source.fresh_metadata(None)?.topics.contains_key(LOG));
    }
    // The list alone proves nothing: it leaves out the IDs that this user may not describe.
    let log = source.metadata(Some(&[LOG]))?.topics.into_values().next();
    if !log.and_then(|it| it.failure()).is_some_and(|it| it.is_unknown_topic()) {
        return Ok(true);
    }
    // Other products keep their transactions elsewhere. Kafka lists them from 3.0 on.
    Ok(has_list
        && !source.list_transactions(&TransactionFilter::default()).is_ok_and(|it| it.is_empty()))
}

/// The settings that a fence may change.
const SETTINGS: [&str; 2] = [SIZE_LIMIT, COMPRESSION];

fn key(setting: &str, topic: &str) -> String {
    format!("{setting} {topic}")
}

/// Each existing topic's own values of [`SETTINGS`], or [`INHERITED`].
fn own_values(
    source: &mut Admin,
    topics: &Topics,
    broker: Option<i32>,
) -> Outcome<BTreeMap<String, [String; 2]>> {
    let mut values = BTreeMap::new();
    for (topic, entries) in source.topic_configs(&topics.names(), Some(&SETTINGS), broker)? {
        let mut entries = match entries {
            Err(error) if error.is_unknown_topic() => continue,
            entries => entries.map_err(|it| it.during(&format!("topic {topic}")))?,
        };
        entries.retain(|it| it.source == ConfigSource::DynamicTopicConfig);
        let own = |name| entries.iter().find(|it| it.name == name)?.value.clone();
        values.insert(topic, SETTINGS.map(|name| own(name).unwrap_or(INHERITED.to_owned())));
    }
    Ok(values)
}

/// Takes the fence's codec from the topics whose size limit somebody else has already changed.
fn restore_codecs(source: &mut Admin, notes: &Notes, topics: &Topics) -> Outcome {
    let left = own_values(source, topics, None)?.into_iter();
    let left = left.filter(|(_, [limit, codec])| !is_fence(limit) && codec == "gzip");
    let changes = left.filter_map(|(topic, _)| {
        let change = match notes.get(&key(COMPRESSION, &topic))? {
            "gzip" => return None,
            INHERITED => AlterOp::Delete(COMPRESSION.into()),
            own => AlterOp::Set(COMPRESSION.into(), own.into()),
        };
        Some((topic, vec![change]))
    });
    Ok(source.alter_topic_configs(&Vec::from_iter(changes))?)
}

/// Applies `changes`, and waits until every broker reports their size limits.
fn change_limits(
    source: &mut Admin,
    topics: &Topics,
    changes: &[(String, Vec<AlterOp>)],
    timeout: Duration,
) -> Outcome {
    source.alter_topic_configs(changes)?;
    wait(timeout, || {
        let mut behind = Vec::new();
        for broker in source.metadata(Some(&[]))?.brokers.into_keys() {
            let values = own_values(source, topics, Some(broker))?;
            let is_behind = changes.iter().any(|(topic, changes)| {
                let wanted = match changes.first() {
                    Some(AlterOp::Set(_, value)) => value,
                    _ => INHERITED,
                };
                values.get(topic).is_some_and(|it| it[0] != wanted)
            });
            behind.extend(is_behind.then_some(broker));
        }
        Ok(none_of(&format!("brokers to apply {SIZE_LIMIT}"), behind))
    })
}
