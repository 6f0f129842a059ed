//! Stops producers from writing to the source, and lets them write again.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    admin::{
        Admin, AlterOp, ConfigSource, End, MirrorChange, MirrorEnd, MirrorState, MirrorSupport,
        PartitionOffsets, TransactionFilter,
    },
    group::Partitions,
};

use super::topics::{Topics, shown};
use crate::{
    failure::{Failure, Outcome},
    mirror::dialog::{none_of, some_of, wait},
    mirror::sync::{
        notes::Notes,
        settings::{MARKER_BYTES, SIZE_LIMIT, is_fence},
    },
};

/// The note of a topic that had no size limit of its own.
const INHERITED: &str = "default";

const OPEN_TRANSACTIONS: &str = "open transactions to end";

/// How a source is fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fence {
    /// Millrace has a state for it.
    State,
    /// Kafka gets this size limit.
    SizeLimit(i64),
}

impl Fence {
    /// The tightest fence that lets the source's transactions end.
    pub fn choose(source: &mut Admin) -> Outcome<Self> {
        if source.mirror_support()? == MirrorSupport::Ready {
            return Ok(Self::State);
        }
        // The list alone proves nothing: it leaves out the IDs that this user may not describe.
        let log = source.metadata(Some(&["__transaction_state"]))?.topics.into_values().next();
        let has_none = log.and_then(|it| it.failure()).is_some_and(|it| it.is_unknown_topic())
            && source
                .list_transactions(&TransactionFilter::default())
                .is_ok_and(|it| it.is_empty());
        Ok(Self::SizeLimit(if has_none { 0 } else { MARKER_BYTES }))
    }

    /// The same kind of fence, with the size limit that fits the source now.
    pub fn renewed(self, source: &mut Admin) -> Outcome<Self> {
        if self == Self::State { Ok(self) } else { Self::choose(source) }
    }

    /// What it does, for the plan.
    pub fn describe(self) -> String {
        match self {
            Self::State => "the topics become read-only, and producers retry".to_owned(),
            Self::SizeLimit(bytes) => {
                let gap =
                    if bytes > 0 { ", except for a lone record of up to 10 bytes" } else { "" };
                format!("{SIZE_LIMIT}={bytes}, so producers get MESSAGE_TOO_LARGE{gap}")
            }
        }
    }

    /// How long the ends must stand still. Kafka reports a setting before its logs apply it.
    pub fn settling_time(self) -> Duration {
        Duration::from_millis(if self == Self::State { 0 } else { 500 })
    }

    /// Notes on the target what [`Fence::lift`] must restore.
    pub fn prepare(
        self,
        (source, target): (&mut Admin, &mut Admin),
        notes: &mut Notes,
        topics: &Topics,
    ) -> Outcome {
        if self == Self::State {
            return Ok(());
        }
        let mut limits = own_limits(source, topics, None)?;
        limits.retain(|(topic, limit)| !is_fence(limit) || notes.get(&key(topic)).is_none());
        Ok(notes.write(target, limits.into_iter().map(|(topic, it)| (key(&topic), Some(it))))?)
    }

    /// Fences the topics, after [`Fence::prepare`].
    pub fn raise(self, source: &mut Admin, topics: &Topics, timeout: Duration) -> Outcome {
        match self {
            Self::State => topics.change(source, &MirrorChange::Fence),
            Self::SizeLimit(bytes) => set_limits(source, topics, |_| bytes.to_string(), timeout),
        }
    }

    /// Those of `topics` that are fenced.
    pub fn fenced(self, source: &mut Admin, topics: &Topics) -> Outcome<Topics> {
        if self == Self::State {
            let fenced = Topics::describe(source, |_, it| it.mirror.state == MirrorState::Fenced)?;
            return Ok(topics.only(|name, _| fenced.get(name).is_some()));
        }
        let limits = own_limits(source, topics, None)?.into_iter().collect_map();
        Ok(topics.only(|name, _| limits.get(name).is_some_and(|it| is_fence(it))))
    }

    /// Fails unless all `topics` are still fenced.
    pub fn check(self, source: &mut Admin, topics: &Topics) -> Outcome {
        let fenced = self.fenced(source, topics)?;
        let lifted = topics.only(|name, _| fenced.get(name).is_none());
        if lifted.is_empty() {
            return Ok(());
        }
        Err(Failure::line(format!("these topics are not fenced: {}", some_of(lifted.names()))))
    }

    /// Restores the topics that are fenced, and returns them. A limit that someone else has set
    /// since the fence stays.
    pub fn lift(
        self,
        source: &mut Admin,
        notes: &Notes,
        topics: &Topics,
        timeout: Duration,
    ) -> Outcome<Topics> {
        let fenced = self.fenced(source, topics)?;
        if self == Self::State {
            return fenced.change(source, &MirrorChange::Unfence).map(|()| fenced);
        }
        let noted = fenced.only(|name, _| notes.get(&key(name)).is_some());
        let original = |name: &str| notes.get(&key(name)).unwrap_or(INHERITED).to_owned();
        set_limits(source, &noted, original, timeout)?;
        let unknown = fenced.only(|name, _| noted.get(name).is_none());
        let what = format!("the original {SIZE_LIMIT} is unknown; set it on the source for");
        none_of(&what, unknown.names()).map_err(Failure::Line)?;
        Ok(noted)
    }

    /// The ends of fenced partitions, or what they still wait for.
    pub fn ends(
        self,
        source: &mut Admin,
        partitions: &Partitions,
    ) -> Outcome<Result<PartitionOffsets, String>> {
        if self == Self::State {
            let ends = source.mirror_ends(partitions)?;
            let open = ends.iter().filter(|it| it.1.has_open_transaction).map(|it| shown(it.0));
            return Ok(none_of(OPEN_TRANSACTIONS, open).and_then(|()| final_ends(&ends)));
        }
        let stable = source.partition_ends(partitions, End::Stable)?;
        let ends = source.partition_ends(partitions, End::Log)?;
        let open = partitions.iter().filter(|it| stable.get(it) != ends.get(it)).map(shown);
        Ok(none_of(&format!("replication, or for {OPEN_TRANSACTIONS}"), open).map(|()| ends))
    }
}

/// The log ends, if every leader has stopped appending and its followers have caught up.
pub fn final_ends(ends: &BTreeMap<(Arc<str>, i32), MirrorEnd>) -> Result<PartitionOffsets, String> {
    let moving = ends.iter().filter(|(_, end)| !end.is_final()).map(|(key, _)| shown(key));
    none_of("the last writes to be replicated", moving)?;
    Ok(ends.iter().map(|(key, end)| (key.clone(), end.log_end)).collect_map())
}

fn key(topic: &str) -> String {
    format!("{SIZE_LIMIT} {topic}")
}

/// Each existing topic's own size limit, or [`INHERITED`].
fn own_limits(
    source: &mut Admin,
    topics: &Topics,
    broker: Option<i32>,
) -> Outcome<Vec<(String, String)>> {
    let mut limits = Vec::new();
    for (topic, entries) in source.topic_configs(&topics.names(), Some(&[SIZE_LIMIT]), broker)? {
        let mut entries = match entries {
            Err(error) if error.is_unknown_topic() => continue,
            entries => entries.map_err(|it| it.during(&format!("topic {topic}")))?.into_iter(),
        };
        let own = entries
            .find(|it| it.name == SIZE_LIMIT && it.source == ConfigSource::DynamicTopicConfig);
        limits.push((topic, own.and_then(|it| it.value).unwrap_or_else(|| INHERITED.to_owned())));
    }
    Ok(limits)
}

/// Sets the size limits, and waits until every broker reports them.
fn set_limits(
    source: &mut Admin,
    topics: &Topics,
    limit: impl Fn(&str) -> String,
    timeout: Duration,
) -> Outcome {
    let change = |name: &str| match limit(name) {
        limit if limit == INHERITED => AlterOp::Delete(SIZE_LIMIT.to_owned()),
        limit => AlterOp::Set(SIZE_LIMIT.to_owned(), limit),
    };
    let changes = topics.iter().map(|(name, _)| (name.to_owned(), vec![change(name)]));
    source.alter_topic_configs(&Vec::from_iter(changes))?;
    wait(timeout, || {
        let mut behind = Vec::new();
        for broker in source.metadata(Some(&[]))?.brokers.into_keys() {
            let limits = own_limits(source, topics, Some(broker))?;
            behind.extend(limits.iter().any(|(name, it)| *it != limit(name)).then_some(broker));
        }
        Ok(none_of(&format!("brokers to apply {SIZE_LIMIT}"), behind))
    })
}
