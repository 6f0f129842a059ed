//! Two clusters that refuse and fail requests, while clients and operators change them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use millrace_engine::fuzz::Random;
use millrace_net::client::{
    admin::{GroupKind, MirrorState, PartitionOffsets},
    group::Committed,
};

use crate::mirror::{
    checkpoints::Key,
    machine::{
        Clusters,
        groups::{Edit, Group, Groups},
        requests::{BackRequest, CopiedTopic, Facts, Original, Query, Request, Role, Tail},
    },
};

pub(crate) const TOPICS: [&str; 2] = ["a", "b"];
const GROUPS: [(&str, GroupKind); 3] =
    [("g", GroupKind::Consumer), ("h", GroupKind::Streams), ("q", GroupKind::Share)];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Log {
    pub start: i64,
    pub end: i64,
    /// The first offset of the open transaction.
    pub open: Option<i64>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Cluster {
    pub logs: BTreeMap<Key, Log>,
    pub groups: Groups,
    /// The topics that take no writes. On the target, this is only used for a return.
    pub fenced: BTreeSet<String>,
    /// The requests that will fail before it responds again.
    outage: usize,
}

pub(crate) struct Model {
    pub random: Random,
    pub now: Duration,
    /// The chance in percent of a fault, and of a change, at each request.
    pub faults: usize,
    pub changes: usize,
    pub source: Cluster,
    pub target: Cluster,
    /// The state of all copies, which change together.
    pub state: MirrorState,
    pub cuts: PartitionOffsets,
    pub refuses_fence: bool,
    pub fences_followers: bool,
    pub is_recreated: bool,
    pub has_newcomer: bool,
    pub is_cancelled: bool,
    claims: BTreeMap<(String, Key), [i64; 2]>,
    /// A request to open that has timed out, and may still arrive.
    delayed: Option<PartitionOffsets>,
    is_copying: bool,
    written_at: Duration,
    /// The groups of each side at their last read before the topics moved.
    pub read: [Groups; 2],
    pub has_sent: bool,
    pub is_begun: bool,
    pub is_done: bool,
    pub failures: usize,
    pub said: Vec<String>,
    pub violation: Option<String>,
    /// Requests whose debug text starts with this do nothing, as if the machine left them out.
    pub ignored: Option<&'static str>,
}

/// Every third offset after the cut is a marker, which Kafka does not get.
pub(crate) fn translated(cut: i64, offset: i64) -> i64 {
    if offset <= cut { offset } else { offset - (offset - cut) / 3 }
}

impl Model {
    pub(crate) fn new(random: &mut Random) -> Self {
        let mut source = Cluster::default();
        for topic in TOPICS {
            source.logs.insert((topic.into(), 0), Log { end: 20, ..Log::default() });
        }
        let logs = source.logs.keys().map(|key| (key.clone(), Log::default())).collect();
        Self {
            faults: random.pick(&[0, 0, 1, 4]),
            changes: random.pick(&[5, 20, 50]),
            refuses_fence: random.chance(3),
            fences_followers: random.chance(10),
            random: Random::new(random.bits()),
            now: Duration::ZERO,
            source,
            target: Cluster { logs, ..Cluster::default() },
            state: MirrorState::Copying,
            cuts: PartitionOffsets::new(),
            is_recreated: false,
            has_newcomer: false,
            is_cancelled: false,
            claims: BTreeMap::new(),
            delayed: None,
            is_copying: false,
            written_at: Duration::ZERO,
            read: Default::default(),
            has_sent: false,
            is_begun: false,
            is_done: false,
            failures: 0,
            said: Vec::new(),
            violation: None,
            ignored: None,
        }
    }

    pub(crate) fn require(&mut self, holds: bool, rule: &str) {
        if !holds {
            self.violation.get_or_insert(rule.to_owned());
        }
    }

    /// Ends all faults and changes, as an operator does before repeating a command.
    pub(crate) fn heal(&mut self) {
        (self.faults, self.changes, self.refuses_fence) = (0, 0, false);
        (self.is_recreated, self.source.outage, self.target.outage) = (false, 0, 0);
        for group in self.source.groups.values_mut().chain(self.target.groups.values_mut()) {
            (group.has_members, group.is_reading) = (false, false);
        }
    }

    /// Forgets what a process knows.
    pub(crate) fn restart(&mut self) {
        (self.is_copying, self.has_newcomer, self.is_cancelled) = (false, false, false);
        (self.failures, self.said) = (0, Vec::new());
    }

    fn cluster(&mut self, role: Role) -> &mut Cluster {
        if role == Role::Source { &mut self.source } else { &mut self.target }
    }

    pub(crate) fn groups(&mut self, role: Role) -> Groups {
        let mut groups = self.cluster(role).groups.clone();
        for (id, group) in groups.iter_mut().filter(|_| role == Role::Target) {
            let copied = group.offsets.iter().filter(|(key, it)| {
                let claim = self.claims.get(&(id.clone(), (*key).clone()));
                it.leader_epoch < 0 && claim.is_some_and(|claim| claim.contains(&it.offset))
            });
            group.copied = copied.map(|it| it.0.clone()).collect();
        }
        groups
    }

    /// One thing that a client or an operator does to the cluster that has the writes.
    pub(crate) fn disturb(&mut self, role: Role) {
        let mut random = Random::new(self.random.bits());
        let (now, is_forward) = (self.now, role == Role::Source);
        let cluster = self.cluster(role);
        let key = random.choose(&Vec::from_iter(cluster.logs.keys().cloned())).clone();
        let is_fenced = cluster.fenced.contains(&*key.0);
        let count = cluster.logs.keys().filter(|it| it.0 == key.0).count();
        let log = cluster.logs.get_mut(&key).expect("a chosen key");
        let inside = log.start + i64::from(random.byte()) % (log.end - log.start + 1);
        let (id, kind) = random.pick(&GROUPS);
        let group = cluster.groups.entry(id.to_owned()).or_insert(Group::new(kind));
        // Kafka's fence admits markers, deletions and new partitions. Millrace's does not.
        let is_frozen = is_fenced && !is_forward;
        match random.below(100) {
            0..25 if !is_fenced => (log.end, self.written_at) = (log.end + 3, now),
            25..31 if !is_fenced => {
                log.open.get_or_insert(log.end);
                (log.end, self.written_at) = (log.end + 1, now);
            }
            31..36 if !is_frozen => log.start = inside.min(log.open.unwrap_or(inside)),
            36..38 if is_fenced && is_forward => log.end += 1,
            38..40 if !is_frozen && count < 3 => {
                cluster.logs.insert((key.0, count.try_into().expect("few")), Log::default());
            }
            40..70 => drop(group.offsets.insert(key, Committed::at(inside))),
            70..76 => group.offsets.clear(),
            76..79 => (group.has_members, group.is_reading) = (true, true),
            79 if is_forward => self.has_newcomer = true,
            80 if random.chance(20) => self.is_recreated = true,
            81 if is_forward && random.chance(40) => drop(cluster.fenced.remove(&*key.0)),
            82 if is_forward && random.chance(40) => self.is_cancelled = true,
            83..86 if is_forward && self.source.fenced.is_empty() => {
                let group = self.target.groups.entry(id.to_owned()).or_insert(Group::new(kind));
                group
                    .offsets
                    .insert(key, Committed { leader_epoch: 1, ..Committed::at(inside + 5) });
            }
            _ => {}
        }
    }

    /// What ends or catches up by itself.
    fn progress(&mut self) {
        if let Some(ends) = self.delayed.take_if(|_| self.random.chance(30)) {
            let _refused = self.open(&ends);
        }
        let is_following = self.is_copying && self.state == MirrorState::Copying;
        for cluster in [&mut self.source, &mut self.target] {
            for log in cluster.logs.values_mut().filter(|_| self.random.chance(8)) {
                log.end += i64::from(log.open.take().is_some());
            }
            for group in cluster.groups.values_mut().filter(|_| self.random.chance(10)) {
                (group.has_members, group.is_reading) = (false, false);
            }
        }
        for (key, log) in self.source.logs.iter().filter(|_| is_following) {
            let copy = self.target.logs.entry(key.clone()).or_default();
            if self.random.chance(40) {
                copy.end = log.end;
            }
            if self.random.chance(15) {
                copy.start = log.start.min(copy.end);
            }
        }
    }

    fn open(&mut self, ends: &PartitionOffsets) -> Result<(), String> {
        match self.state {
            MirrorState::Open => return Ok(()),
            MirrorState::Sealed => (self.state, self.cuts) = (MirrorState::Open, ends.clone()),
            _ => return Err("not sealed".to_owned()),
        }
        self.require(self.source.fenced.len() == TOPICS.len(), "the copies open without a fence");
        self.require(self.source.logs == self.target.logs, "the copies open with other records");
        let is_recorded = self.source.logs.iter().all(|(key, it)| ends.get(key) == Some(&it.end));
        self.require(is_recorded && !self.is_recreated, "the cut-over offsets are wrong");
        self.require(!self.is_cancelled, "a cancelled cut-over opens");
        let mut offsets = self.target.groups.values().flat_map(|it| &it.offsets);
        let is_within = offsets.all(|(key, it)| ends.get(key).is_none_or(|end| it.offset <= *end));
        self.require(is_within, "an offset is beyond the end");
        Ok(())
    }

    fn edit(&mut self, role: Role, edits: &[Edit]) -> Result<(), String> {
        for edit in edits {
            let claims = edit.claims.iter().filter(|_| role == Role::Target);
            self.claims.extend(claims.map(|(key, it)| ((edit.id.clone(), key.clone()), *it)));
            let groups = &mut self.cluster(role).groups;
            let group = groups.entry(edit.id.clone()).or_insert(Group::new(edit.kind));
            if group.has_members {
                return Err("the group has members".to_owned());
            }
            group.offsets.extend(edit.commits.clone());
            group.offsets.retain(|key, _| !edit.deletions.contains(key));
        }
        Ok(())
    }

    fn partitions(&mut self, role: Role, topic: &str) -> i32 {
        let count = self.cluster(role).logs.keys().filter(|it| *it.0 == *topic).count();
        count.try_into().expect("few partitions")
    }

    fn offsets(&mut self, role: Role, offset: fn(&Log) -> i64) -> PartitionOffsets {
        self.cluster(role).logs.iter().map(|(key, log)| (key.clone(), offset(log))).collect()
    }

    fn read(&mut self, query: Query, facts: &mut Facts) {
        let flagged = |is_set: bool| Vec::from_iter(is_set.then(|| "x".to_owned()));
        match query {
            Query::Copies => TOPICS.into_iter().for_each(|name| {
                let cuts = self.cuts.iter().filter(|it| *it.0.0 == *name).map(|it| *it.1).collect();
                let partitions = self.partitions(Role::Target, name);
                facts
                    .copies
                    .insert(name.into(), CopiedTopic { state: self.state, partitions, cuts });
            }),
            Query::Originals => {
                for name in &TOPICS[usize::from(self.is_recreated)..] {
                    let partitions = self.partitions(Role::Source, name);
                    let original = Original { partitions, has_followers: true, is_in_sync: true };
                    facts.originals.insert((*name).into(), original);
                }
            }
            Query::Newcomers => facts.newcomers = flagged(self.has_newcomer),
            Query::Copier => facts.is_checked = self.is_copying,
            Query::Cancelled => facts.cancelled = flagged(self.is_cancelled),
            Query::Fenced => facts.fenced = self.source.fenced.clone(),
            Query::Refusals => facts.refusals = flagged(self.refuses_fence),
            Query::LateRecords => {
                let late = self.source.logs.iter();
                let late =
                    late.filter(|(key, it)| it.end > self.cuts.get(*key).map_or(0, |it| *it));
                facts.late_records = late.map(|it| (it.0.clone(), String::new())).collect();
            }
            Query::Starts(role) => facts.of(role).starts = self.offsets(role, |it| it.start),
            Query::Ends(role) => facts.of(role).ends = self.offsets(role, |it| it.end),
            Query::Stable(role) => {
                facts.of(role).stable = self.offsets(role, |it| it.open.unwrap_or(it.end));
            }
            Query::Tails(role) => {
                for (key, log) in self.cluster(role).logs.clone() {
                    let (is_final, has_open_transaction) =
                        (self.random.chance(97), log.open.is_some());
                    let tail =
                        Tail { end: log.end, is_final, has_open_transaction, ..Tail::default() };
                    facts.of(role).tails.insert(key, tail);
                }
            }
            Query::Groups(role) => {
                facts.of(role).groups = self.groups(role);
                self.read[usize::from(role == Role::Target)] = self.groups(role);
            }
        }
    }

    fn apply(&mut self, request: &Request, facts: &mut Facts) -> Result<(), String> {
        let is_writable = self.state == MirrorState::Open;
        match request {
            Request::Step(_) | Request::Compare(_) | Request::NoteCancellation => {}
            Request::CopySettings | Request::CopyGroupSettings(..) | Request::NoteFence => {}
            Request::Say(line) => self.said.push(line.clone()),
            Request::Sleep(time) => self.now += *time,
            Request::Read(query) => self.read(*query, facts),
            Request::StartCopier => self.is_copying = true,
            Request::StopCopier => self.is_copying = false,
            Request::EditOffsets(role, edits) => self.edit(*role, edits)?,
            Request::RepairOffsets(edits) => self.edit(Role::Target, edits)?,
            Request::RaiseFence => {
                self.require(!self.refuses_fence, "a fence is raised without a trial");
                let is_quiet = self.now - self.written_at >= Duration::from_secs(1);
                self.require(
                    is_quiet || !self.fences_followers,
                    "an old Kafka is fenced under load",
                );
                self.source.fenced.insert(TOPICS[0].to_owned());
                if self.random.chance(self.faults * 5) {
                    return Err("refused".to_owned());
                }
                self.source.fenced.insert(TOPICS[1].to_owned());
            }
            Request::LiftFence => {
                self.require(!is_writable, "both clusters take writes");
                self.source.fenced.clear();
            }
            Request::Resume | Request::Seal if is_writable => return Err("open".to_owned()),
            Request::Resume => self.state = MirrorState::Copying,
            Request::Seal => self.state = MirrorState::Sealed,
            Request::Open(ends) => self.open(ends)?,
            Request::Back(request) => self.go_back(request, facts)?,
        }
        Ok(())
    }

    fn go_back(&mut self, request: &BackRequest, facts: &mut Facts) -> Result<(), String> {
        match request {
            BackRequest::NoteBegun => self.is_begun = true,
            BackRequest::NoteDone => self.is_done = true,
            BackRequest::Freeze => {
                self.require(self.is_begun, "--cancel would not find the return");
                (self.state, self.target.fenced) =
                    (MirrorState::Fenced, TOPICS.map(Into::into).into());
            }
            BackRequest::Unfreeze => {
                self.require(self.source.fenced.len() == TOPICS.len(), "both clusters take writes");
                self.require(!self.has_sent, "a later return would double records");
                (self.state, self.is_begun) = (MirrorState::Open, false);
                self.target.fenced.clear();
            }
            BackRequest::AddPartitions => {
                for key in self.target.logs.keys() {
                    self.source.logs.entry(key.clone()).or_default();
                }
            }
            BackRequest::Send { partition, offsets, wanted } => {
                let log = self.target.logs[partition];
                let cut = self.cuts.get(partition).copied().unwrap_or(0);
                let is_final = self.state == MirrorState::Fenced && log.open.is_none();
                self.require(
                    is_final && *offsets == (log.start..log.end),
                    "a log is sent unfinished",
                );
                if !self.source.fenced.is_empty() {
                    return Err("too large".to_owned());
                }
                self.has_sent = true;
                let theirs = self.source.logs.get_mut(partition).ok_or("no such partition")?;
                theirs.end = translated(cut, offsets.end);
                let offsets = wanted.iter().map(|it| (*it, translated(cut, *it)));
                facts.translated.insert(partition.clone(), offsets.collect());
            }
        }
        Ok(())
    }

    /// Lets clients and operators act, except in the moments that no client program can guard.
    fn interfere(&mut self, request: &Request) {
        let is_return =
            self.state == MirrorState::Fenced || !self.cuts.is_empty() && !self.is_copying;
        let has_just_opened = self.state == MirrorState::Open && self.is_copying;
        let is_watching = self.said.iter().any(|it| it.starts_with("writes paused"));
        let is_fencing = self.fences_followers
            && matches!(request, Request::Step(2) | Request::RaiseFence)
            && !is_return;
        if self.state == MirrorState::Sealed || has_just_opened || is_fencing {
            return;
        }
        if is_watching && matches!(request, Request::Sleep(_)) {
            (0..self.changes / 10).for_each(|_| self.disturb(Role::Source));
        } else if !is_watching && self.random.chance(self.changes) {
            self.disturb(if is_return { Role::Target } else { Role::Source });
        }
    }
}

/// The cluster that a request can fail at.
fn role_of(request: &Request) -> Option<Role> {
    use Query::*;
    Some(match request {
        Request::Step(_) | Request::Say(_) | Request::Sleep(_) | Request::StopCopier => {
            return None;
        }
        Request::Read(Starts(role) | Stable(role) | Ends(role) | Tails(role) | Groups(role))
        | Request::EditOffsets(role, _) => *role,
        Request::Read(Originals | Newcomers | Fenced | Refusals | LateRecords)
        | Request::Back(BackRequest::AddPartitions | BackRequest::Send { .. })
        | Request::RaiseFence
        | Request::LiftFence => Role::Source,
        _ => Role::Target,
    })
}

impl Clusters for Model {
    fn now(&self) -> Duration {
        self.now
    }

    fn perform(&mut self, request: &Request, facts: &mut Facts) -> Result<(), String> {
        self.now += Duration::from_millis(5);
        self.interfere(request);
        self.progress();
        if self.ignored.is_some_and(|it| format!("{request:?}").starts_with(it)) {
            return Ok(());
        }
        let Some(role) = role_of(request) else { return self.apply(request, facts) };
        let is_open = matches!(request, Request::Open(_));
        if self.random.chance(if is_open { self.faults * 15 } else { self.faults }) {
            self.cluster(role).outage += self.random.pick(&[1, 1, 1, 2, 3, 9]);
        }
        let result = if self.cluster(role).outage == 0 {
            self.apply(request, facts)
        } else {
            self.cluster(role).outage -= 1;
            match (request, self.random.below(3)) {
                (Request::Open(ends), 0) => self.delayed = Some(ends.clone()),
                (_, 1) => drop(self.apply(request, facts)),
                _ => {}
            }
            Err("timed out".to_owned())
        };
        self.failures += usize::from(result.is_err());
        result
    }
}
