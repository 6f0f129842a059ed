//! Performs the requests of a machine on the two clusters.

use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    admin::{Admin, End, MirrorChange, MirroredTopic, Mirrors, PartitionOffsets},
    group::Partitions,
};

use super::{
    MoveFlags,
    fence::Fence,
    topics::{CANCELLED, Topics, note_key},
};
use crate::{
    failure::{Failure, Outcome},
    groups::now_ms,
    mirror::{
        check,
        checkpoints::Key,
        copier::{Copier, Options},
        dialog::{Steps, advised, hold, list, none_of, say},
        inventory::{Inventory, is_recreated},
        late_records,
        machine::{
            Clusters,
            groups::{Edit, Groups},
            requests::{CopiedTopic, Facts, Original, Query, Request, Role},
            shown,
        },
        selection::Selection,
        sides::{Side, Sides},
        sync::{
            self, Scope, Syncer, group_settings,
            notes::Notes,
            offsets::{self, Depth, Known},
        },
        verify,
    },
};

/// Connections to both clusters.
#[derive(Debug)]
pub(crate) struct Pair {
    pub source: Admin,
    pub target: Admin,
    pub source_id: String,
}

impl Pair {
    /// Connects. `advice` is for a source that does not respond.
    pub(crate) fn connect(sides: &Sides, advice: &str) -> Outcome<Self> {
        let target = check::connect_target(&sides.target)?;
        let mut source = sides.source.admin().map_err(|it| advised(it, advice))?;
        Ok(Self { source_id: sync::cluster_id(&mut source)?, source, target })
    }

    /// Fails if the source has records after the cut-over of `topics`.
    pub(crate) fn refuse_late_records(&mut self, topics: &Topics) -> Outcome {
        let late = self.late_records(topics)?;
        list(late.iter().map(|(key, text)| format!("{}: {text}", shown(key))));
        none_of("the source has records after the cut-over", late.keys().map(shown))
            .map_err(Failure::Line)
    }

    fn late_records(&mut self, topics: &Topics) -> Outcome<BTreeMap<Key, String>> {
        let inventory = Inventory::of(&mut self.source, &mut self.target)?;
        Ok(late_records::find(&mut self.source, &inventory, &Selection::of(topics.names()))?)
    }

    /// The target's notes about the source.
    pub(crate) fn notes(&mut self) -> Outcome<Notes> {
        Ok(Notes::read(&mut self.target, &self.source_id)?)
    }
}

/// The ends of all partitions that the source has of `topics`.
pub(crate) fn source_ends(source: &mut Admin, topics: &Topics) -> Outcome<PartitionOffsets> {
    let theirs = source.metadata(Some(&topics.names()))?.topics;
    let partitions = theirs.values().flat_map(|topic| {
        topic.partitions.iter().map(|it| (topic.name.as_str().into(), it.partition))
    });
    Ok(source.partition_ends(&partitions.collect(), End::HighWatermark)?)
}

/// The real clusters.
pub(crate) struct Executor {
    pair: Pair,
    sides: Sides,
    /// The sorted names of the topics that move.
    names: Vec<String>,
    steps: &'static Steps,
    fence: Fence,
    timeout: Duration,
    scope: Scope,
    options: Options,
    /// The selection, and the sorted names that it had on the source for the plan.
    listed: Option<(Selection, Vec<String>)>,
    /// The target's topics at their last read, and those of them that move.
    mirrors: Mirrors,
    topics: Topics,
    /// The partitions of `topics` that the source has too.
    shared: Partitions,
    notes: Notes,
    /// The notes at the start, which tell a new cancellation from an earlier one.
    first_notes: Notes,
    known: Known,
    copier: Option<Copier>,
    started: Instant,
}

impl Clusters for Executor {
    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn perform(&mut self, request: &Request, facts: &mut Facts) -> Result<(), String> {
        self.execute(request, facts).map_err(|failure| failure.to_string())
    }
}

impl Executor {
    /// An executor for the topics with these sorted names.
    pub(crate) fn new(
        (mut pair, sides): (Pair, &Sides),
        names: &[String],
        flags: &MoveFlags,
        steps: &'static Steps,
    ) -> Outcome<Self> {
        let notes = pair.notes()?;
        Ok(Self {
            sides: sides.clone(),
            names: names.to_vec(),
            steps,
            fence: Fence::choose(&mut pair.source)?,
            timeout: flags.timeout(),
            scope: flags.scope.clone(),
            options: Options::default(),
            listed: None,
            mirrors: pair.target.describe_mirrors()?,
            topics: Topics::default(),
            shared: Partitions::new(),
            first_notes: notes.clone(),
            notes,
            known: offsets::known(flags.scope.groups(), &Groups::new()),
            copier: None,
            started: Instant::now(),
            pair,
        })
    }

    /// Sets how to copy, and the `listed` topics from which it tells new ones of `selection`.
    pub(crate) fn copying(
        self,
        options: Options,
        selection: Selection,
        listed: Vec<String>,
    ) -> Self {
        Self { options, listed: Some((selection, listed)), ..self }
    }

    /// The connections, the target's notes, and its topics at their last read.
    pub(crate) fn parts(&mut self) -> (&mut Pair, &mut Notes, &Topics) {
        (&mut self.pair, &mut self.notes, &self.topics)
    }

    fn execute(&mut self, request: &Request, facts: &mut Facts) -> Outcome {
        let (Pair { source, target, .. }, topics) = (&mut self.pair, &self.topics);
        match request {
            Request::Step(number) => self.steps.start(*number),
            Request::Say(line) => say(line),
            Request::Sleep(time) => thread::sleep(*time),
            Request::Read(query) => self.read(*query, facts)?,
            Request::Compare(ranges) => {
                let differences =
                    verify::compare(&self.sides, ranges, &BTreeMap::new())?.differences.into_iter();
                facts.differences = differences.map(|(key, it)| explained(&key, &it)).collect();
            }
            Request::StartCopier => {
                let selection = Selection::of(&self.names);
                self.copier =
                    Some(Copier::start(&self.sides, selection, (self.options, &self.scope))?);
            }
            Request::StopCopier => self.copier = None,
            Request::CopySettings => {
                Syncer::new(self.scope.clone(), &self.sides.source).copy_settings(
                    source,
                    target,
                    &topics.partitions(),
                )?;
                // The ACLs may have changed since the plan.
                let lost = sync::lost_protection((source, target), &self.scope, &topics.names())?;
                lost.map_or(Ok(()), |line| Err(Failure::Line(line)))?;
            }
            Request::CopyGroupSettings(Role::Target, ids) => {
                copy_group_settings(&self.sides.source, (source, target), ids)?;
            }
            Request::CopyGroupSettings(Role::Source, ids) => {
                copy_group_settings(&self.sides.target, (target, source), ids)?;
            }
            Request::EditOffsets(Role::Source, edits) => {
                edits.iter().try_for_each(|edit| offsets::apply(source, edit))?;
            }
            Request::EditOffsets(Role::Target, edits) => self.edit(edits, offsets::apply)?,
            Request::RepairOffsets(edits) => self.edit(edits, offsets::apply_unless_joined)?,
            Request::NoteFence => self.fence.prepare((source, target), &mut self.notes, topics)?,
            Request::RaiseFence => {
                let shared = topics.only(|name, _| self.shared.contains(&(name.into(), 0)));
                self.fence.raise(source, &shared, self.timeout)?;
            }
            Request::LiftFence if self.fence == Fence::State => {
                let own = self.fence.prepared(&self.notes, topics);
                self.fence.lift(source, &self.notes, &own, self.timeout)?;
            }
            Request::LiftFence => self.fence.lift(source, &self.notes, topics, self.timeout)?,
            Request::NoteCancellation => note_cancellation(target, &mut self.notes, topics)?,
            Request::Resume => topics.change(target, &MirrorChange::Resume)?,
            Request::Seal => topics.change(target, &MirrorChange::Seal).map(|()| hold("seal"))?,
            Request::Open(ends) => topics.open(target, ends)?,
            Request::Back(_) => unreachable!("a return to Kafka performs these itself"),
        }
        Ok(())
    }

    fn edit(
        &mut self,
        edits: &[Edit],
        apply: fn(&mut Admin, &Edit) -> millrace_net::client::error::Result<()>,
    ) -> Outcome {
        offsets::claim(&mut self.pair.target, &mut self.notes, &self.mirrors, edits)?;
        Ok(edits.iter().try_for_each(|edit| apply(&mut self.pair.target, edit))?)
    }

    fn read(&mut self, query: Query, facts: &mut Facts) -> Outcome {
        let (Pair { source, target, .. }, topics) = (&mut self.pair, &self.topics);
        match query {
            Query::Copies => self.read_copies(facts)?,
            Query::Originals => self.read_originals(facts)?,
            Query::Newcomers => {
                if let Some((selection, listed)) = &self.listed {
                    facts.newcomers = check::selected(source, selection)?;
                    facts.newcomers.retain(|it| listed.binary_search(it).is_err());
                }
            }
            Query::Copier => {
                let copier = self.copier.as_ref().expect("the copier runs until the topics open");
                facts.is_checked = copier.is_checked();
                facts.stopped = copier.stopped().iter().map(|it| explained(it.0, it.1)).collect();
            }
            Query::Cancelled => {
                self.notes.refresh(target)?;
                let cancelled = topics.only(|_, it| {
                    let key = note_key(CANCELLED, it);
                    self.notes.get(&key) != self.first_notes.get(&key)
                });
                facts.cancelled = cancelled.names().into_iter().map(str::to_owned).collect();
            }
            Query::Fenced => {
                let closed = self.fence.closed(source, topics)?;
                facts.fenced = closed.names().into_iter().map(str::to_owned).collect();
            }
            Query::Refusals => {
                facts.refusals = self.fence.try_out(source, &topics.names())?.refusals()
            }
            Query::LateRecords => facts.late_records = self.pair.late_records(&self.topics)?,
            Query::Starts(role) => facts.of(role).starts = self.offsets(role, End::Start)?,
            Query::Stable(role) => facts.of(role).stable = self.offsets(role, End::Stable)?,
            Query::Ends(role) => facts.of(role).ends = self.offsets(role, End::HighWatermark)?,
            Query::Tails(role) => {
                let fence = if role == Role::Source { self.fence } else { Fence::State };
                let (admin, partitions) = self.side(role);
                facts.of(role).tails = fence.tails(admin, &partitions)?;
            }
            Query::Groups(role) => facts.of(role).groups = self.read_groups(role)?,
        }
        Ok(())
    }

    fn side(&mut self, role: Role) -> (&mut Admin, Partitions) {
        match role {
            Role::Source => (&mut self.pair.source, self.shared.clone()),
            Role::Target => (&mut self.pair.target, self.topics.partitions()),
        }
    }

    fn offsets(&mut self, role: Role, end: End) -> Outcome<PartitionOffsets> {
        let (admin, partitions) = self.side(role);
        Ok(admin.partition_ends(&partitions, end)?)
    }

    fn read_copies(&mut self, facts: &mut Facts) -> Outcome {
        self.mirrors = self.pair.target.describe_mirrors()?;
        self.topics = Topics::of(&self.mirrors).only(|name, it| {
            sync::is_from(it, &self.pair.source_id)
                && self.names.binary_search_by_key(&name, String::as_str).is_ok()
        });
        let copy = |MirroredTopic { partitions, mirror, .. }: &MirroredTopic| CopiedTopic {
            state: mirror.state,
            partitions: *partitions,
            cuts: mirror.ends.iter().map(|it| it.0).collect(),
        };
        facts.copies = self.topics.iter().map(|(name, it)| (name.into(), copy(it))).collect_map();
        Ok(())
    }

    fn read_originals(&mut self, facts: &mut Facts) -> Outcome {
        for (name, topic) in self.pair.source.fresh_metadata(Some(&self.topics.names()))?.topics {
            let is_original = self.topics.get(&name).is_some_and(|it| !is_recreated(&topic, it));
            if is_original && !topic.partitions.is_empty() {
                let original = Original {
                    partitions: topic.partitions.len().try_into().unwrap_or(i32::MAX),
                    has_followers: topic.partitions.iter().any(|it| it.replicas.len() > 1),
                    is_in_sync: topic.partitions.iter().all(|it| it.isr.len() >= it.replicas.len()),
                };
                facts.originals.insert(name, original);
            }
        }
        self.shared = self.topics.partitions();
        self.shared.retain(|(name, index)| {
            facts.originals.get(&**name).is_some_and(|it| *index < it.partitions)
        });
        Ok(())
    }

    fn read_groups(&mut self, role: Role) -> Outcome<Groups> {
        let known = self.known.clone();
        let (admin, partitions) = self.side(role);
        let mut groups = offsets::survey(admin, &partitions, &known, Depth::Readers)?;
        self.known.extend(offsets::known(&[], &groups));
        if role == Role::Target {
            self.notes.refresh(&mut self.pair.target)?;
            offsets::mark_copied(&mut groups, &self.notes, &self.mirrors);
        }
        Ok(groups)
    }
}

/// Copies the settings of `ids`, and of the groups that have nothing else. `side` is `from`.
fn copy_group_settings(
    side: &Side,
    (from, to): (&mut Admin, &mut Admin),
    ids: &[String],
) -> Outcome {
    let unstarted = group_settings::unstarted(&mut side.links(), from, to)?;
    list(sync::groups::copy_settings(from, to, &[ids, &unstarted].concat())?);
    Ok(())
}

/// Keeps the cut-overs of `topics` that are running from opening them.
pub(crate) fn note_cancellation(target: &mut Admin, notes: &mut Notes, topics: &Topics) -> Outcome {
    let now = Some(now_ms().to_string());
    Ok(notes.write(target, topics.iter().map(|(_, it)| (note_key(CANCELLED, it), now.clone())))?)
}

fn explained(key: &Key, text: &str) -> String {
    format!("{} ({text})", shown(key))
}
