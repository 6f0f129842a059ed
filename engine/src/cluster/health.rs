//! Decides whether this node makes progress. It does no I/O.
//!
//! A node gives up work only if a healthier one can take it. It is *sick* if one of its disks or
//! shards, or its metadata, has stood still for too long, and for much longer than on most nodes.
//! It keeps serving, and the controller moves the partitions that other replicas can lead.
//!
//! A sick node *withdraws* if it cannot serve clients, or if its disk hangs and nothing depends on
//! it. It then leads nothing and asks to be fenced. It leads again only after its metadata shows
//! the fencing, which ends all its leader epochs.
//!
//! All times are listening time, so a pause of the whole process is no stall.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    path::{Path, PathBuf},
    time::Duration,
};

use crate::{
    config::ExpiryFloor,
    limits::{METADATA_COPY_WAIT, RECOVERY_HOLD, STALL_RATIO},
    peer::control::HealthReport,
    planted::{Bug, is_planted},
    shard::Vitals,
};

/// Something that must make progress.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    QuorumFile,
    Metadata,
    Shard(u16),
    Disk(u16, PathBuf),
    /// The oldest fsync in flight. It shows a slow disk whose writes complete in between.
    Flush(u16, PathBuf),
}

impl fmt::Display for Part {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::QuorumFile => out.write_str("a write to the quorum's file has not completed"),
            Self::Metadata => out.write_str("its metadata has been behind the controller's"),
            Self::Shard(shard) => write!(out, "shard {shard} has not run"),
            Self::Disk(shard, path) | Self::Flush(shard, path) => {
                write!(out, "no write of shard {shard} to {} has completed", path.display())
            }
        }
    }
}

/// What the rest of the control plane knows at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Observation {
    pub(super) now: Duration,
    /// The number of the write to the quorum's file that is in progress.
    pub(super) quorum_write: Option<u64>,
    /// How long the last completed write to that file took.
    pub(super) last_quorum_write: Duration,
    /// The metadata version of this node, and the one that the quorum is known to have.
    pub(super) version: u64,
    pub(super) quorum_version: u64,
    /// The stall that most nodes have reached recently.
    pub(super) common_stall: Duration,
    /// Whether most voters answer. Otherwise no work can move.
    pub(super) has_majority: bool,
    /// Whether fencing this node would take working replicas away that their partitions need.
    pub(super) is_needed: bool,
    /// Whether this node's metadata gives it no partition to lead.
    pub(super) is_fenced: bool,
}

/// See the module.
#[derive(Default)]
pub(super) struct Health {
    limit: Duration,
    shards: Vec<Vitals>,
    /// Each part that has work: the mark of its last progress, and when that was first seen.
    waiting: BTreeMap<Part, (u64, Duration)>,
    /// Recent stalls, each with the time at which it was seen. Later ones are shorter.
    recent: VecDeque<(Duration, Duration)>,
    /// When a sick node last stalled.
    sick_at: Option<Duration>,
    /// Whether it has withdrawn, or a disk has hung, since it became sick.
    has_hung: bool,
    /// The log directories that have stood still since it became sick.
    hung_disks: BTreeSet<PathBuf>,
    is_withdrawn: bool,
    /// The metadata version at which its last withdrawal ended.
    returned_in: u64,
    is_full: bool,
    is_stale: bool,
    has_stuck_shard: bool,
}

impl Health {
    pub(super) fn new(limit: Duration) -> Self {
        Self { limit, ..Self::default() }
    }

    pub(super) fn watch(&mut self, shard: Vitals) {
        self.shards.push(shard);
    }

    pub(super) fn shards(&self) -> &[Vitals] {
        &self.shards
    }

    pub(super) fn is_hung(&self, directory: &Path) -> bool {
        self.hung_disks.contains(directory)
    }

    pub(super) fn set_expiry_floor(&self, floor: ExpiryFloor) {
        self.shards.iter().for_each(|shard| shard.set_expiry_floor(floor));
    }

    /// Stops watching the shards, which are about to end.
    pub(super) fn forget_shards(&mut self) {
        self.shards.clear();
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    /// Whether the node is sick, and more than slow.
    pub(super) fn has_hung(&self) -> bool {
        self.has_hung
    }

    pub(super) fn is_withdrawn(&self) -> bool {
        self.is_withdrawn
    }

    /// Whether a partition that this node leads waits for a follower.
    pub(super) fn has_blocked_leader(&self) -> bool {
        self.shards.iter().any(Vitals::has_blocked_leader)
    }

    /// Whether the node has withdrawn, and its metadata is behind or may still name it as a leader.
    pub(super) fn is_stale(&self) -> bool {
        self.is_stale
    }

    /// Whether the node has withdrawn, and cannot send each of its clients to the right broker.
    pub(super) fn strands_clients(&self) -> bool {
        self.is_stale || self.has_stuck_shard
    }

    pub(super) fn set_full(&mut self, is_full: bool) {
        self.is_full = is_full && !is_planted(Bug::TrustHeartbeats);
    }

    /// Judges the node, tells its shards, and returns what its peers are to know.
    pub(super) fn check(&mut self, seen: Observation) -> HealthReport {
        self.note_progress(seen);
        let own_stall = self.recent_stall(seen.now);
        let is_absolute = is_planted(Bug::WithdrawWheneverSlow);
        let common = if is_absolute { Duration::ZERO } else { seen.common_stall };
        let tolerance = self.limit.max(common.saturating_mul(STALL_RATIO));
        self.judge(seen, tolerance);
        self.note_hung_disks(seen, tolerance);
        self.withdraw_or_return(seen, tolerance);
        let leads_from = if self.is_withdrawn { u64::MAX } else { self.returned_in };
        // A leader that is as slow as most nodes gains nothing by dropping a slow follower.
        let grace = common.min(own_stall).min(self.limit) * STALL_RATIO;
        for shard in &self.shards {
            shard.set(leads_from, self.is_full);
            shard.set_cluster_state(grace, seen.has_majority);
        }
        HealthReport {
            is_stalled: self.longest(seen.now, |_| true) > self.limit / 2,
            is_sick: self.sick_at.is_some(),
            is_full: self.is_full,
            stall: own_stall.into(),
            metadata_version: seen.version,
            ..HealthReport::default()
        }
    }

    /// The longest current stall among these parts.
    fn longest(&self, now: Duration, counts: impl Fn(&Part) -> bool) -> Duration {
        let parts = self.waiting.iter().filter(|(part, _)| counts(part));
        parts.map(|(_, (_, since))| now - *since).max().unwrap_or_default()
    }

    /// The longest stall of a disk or a shard within twice the limit. Stalls of different nodes
    /// need not overlap. Short ones count as none, so that a healthy node's report does not change.
    fn recent_stall(&mut self, now: Duration) -> Duration {
        let stall = self.longest(now, |part| *part != Part::Metadata);
        self.recent.retain(|(other, at)| *other > stall && (now - *at) / 2 < self.limit);
        if stall > self.limit / 8 {
            self.recent.push_back((stall, now));
        }
        self.recent.front().map_or(Duration::ZERO, |(stall, _)| *stall)
    }

    /// For how long `part` may stand still.
    fn allowance(&self, part: &Part, tolerance: Duration) -> Duration {
        match part {
            // Stale metadata misleads clients, whatever the state of the other nodes.
            Part::Metadata => tolerance.min(self.limit * STALL_RATIO),
            Part::Flush(..) => Duration::MAX,
            _ => tolerance,
        }
    }

    /// Decides whether the node is sick.
    fn judge(&mut self, seen: Observation, tolerance: Duration) {
        let stalls = || self.waiting.iter().map(|(part, (_, since))| (part, seen.now - *since));
        let is_stalled = stalls().any(|(part, stall)| stall > self.allowance(part, tolerance) / 2);
        let cause = stalls()
            .filter(|(part, _)| seen.has_majority || **part == Part::Metadata)
            .find(|(part, stall)| *stall > self.allowance(part, tolerance));
        match (self.sick_at, cause) {
            (None, None) => {}
            (None, Some((part, stall))) => {
                crate::notice!(error: "millrace: this node is sick, because {part} for \
                                       {stall:.1?}; it hands over the work that healthier nodes \
                                       can take");
                self.sick_at = Some(seen.now);
            }
            (Some(_), _) if is_stalled => self.sick_at = Some(seen.now),
            (Some(_), _) if self.is_withdrawn && !seen.is_fenced => {}
            (Some(at), _) if seen.now >= at + RECOVERY_HOLD => {
                crate::notice!(info: "millrace: this node has recovered");
                self.sick_at = None;
                // One hang that has ended must not lengthen the allowance for another node's.
                if self.recent.back().is_some_and(|(_, seen_at)| *seen_at <= at) {
                    self.recent.clear();
                }
            }
            (Some(_), _) => {}
        }
    }

    fn note_hung_disks(&mut self, seen: Observation, tolerance: Duration) {
        if self.sick_at.is_none() {
            return self.hung_disks.clear();
        }
        for (part, (_, since)) in &self.waiting {
            if let Part::Disk(_, path) = part
                && seen.now - *since > tolerance
            {
                self.hung_disks.insert(path.clone());
            }
        }
    }

    fn withdraw_or_return(&mut self, seen: Observation, tolerance: Duration) {
        let shard = self.longest(seen.now, |part| matches!(part, Part::Shard(_)));
        let disk = self.longest(seen.now, |part| matches!(part, Part::Disk(..)));
        let file = self.longest(seen.now, |part| *part == Part::QuorumFile);
        let metadata = self.longest(seen.now, |part| *part == Part::Metadata);
        // Unfencing is a write to the quorum's file, and must not get a slow node fenced again.
        let hangs = disk / 2 > tolerance || file / 2 > tolerance.max(seen.last_quorum_write);
        let is_useless = shard > tolerance || (hangs && !seen.is_needed);
        let must_withdraw = (is_useless && seen.has_majority)
            || metadata > self.allowance(&Part::Metadata, tolerance) + METADATA_COPY_WAIT
            || is_planted(Bug::WithdrawWheneverSlow);
        let (is_sick, half) = (self.sick_at.is_some(), self.limit / 2);
        let can_help = seen.is_needed && seen.is_fenced && shard.max(metadata) <= half;
        if is_sick && must_withdraw {
            self.is_withdrawn = true;
        } else if self.is_withdrawn && (!is_sick || can_help) {
            (self.is_withdrawn, self.returned_in) = (false, seen.version);
        }
        self.has_hung = is_sick && (self.has_hung || hangs || self.is_withdrawn);
        let may_be_named_leader = seen.is_needed && !seen.is_fenced;
        self.is_stale = self.is_withdrawn && (metadata > half || may_be_named_leader);
        self.has_stuck_shard = self.is_withdrawn && shard > half;
    }

    fn note_progress(&mut self, seen: Observation) {
        let mut marks = Vec::new();
        if !is_planted(Bug::TrustHeartbeats) {
            // The mark is the version to reach, so a steady stream of changes is no stall.
            let wanted = self.waiting.get(&Part::Metadata).map(|(version, _)| *version);
            let wanted = wanted.into_iter().chain([seen.quorum_version]);
            let is_missing = |it: &u64| (seen.version + 1..=seen.quorum_version).contains(it);
            marks.push((Part::Metadata, wanted.into_iter().find(is_missing)));
            marks.push((Part::QuorumFile, seen.quorum_write));
        }
        for vitals in self.shards.iter().filter(|_| !is_planted(Bug::IgnoreStuckShard)) {
            let shard = vitals.shard().0;
            marks.push((Part::Shard(shard), Some(vitals.ticks())));
            for (path, meter) in vitals.disks() {
                let (write, flush) = (meter.waiting_mark(), meter.flush_mark());
                marks.extend(write.map(|_| (Part::Disk(shard, path.to_owned()), write)));
                marks.extend(flush.map(|_| (Part::Flush(shard, path.to_owned()), flush)));
            }
        }
        let before = std::mem::take(&mut self.waiting);
        for (part, mark) in marks {
            let Some(mark) = mark else { continue };
            let known = before.get(&part).filter(|(known, _)| *known == mark).copied();
            self.waiting.insert(part, known.unwrap_or((mark, seen.now)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ShardId;

    const STEP: Duration = Duration::from_millis(100);

    struct Rig(Health, Observation);

    impl Rig {
        fn new() -> Self {
            Self(Health::new(STEP * 25), Observation { has_majority: true, ..Default::default() })
        }

        /// The number of steps until the node's sickness is `is_sick`, within ten seconds.
        fn steps_until(&mut self, is_sick: bool, step: impl Fn(&mut Observation)) -> Option<usize> {
            (0..100).find(|_| {
                self.1.now += STEP;
                step(&mut self.1);
                self.0.check(self.1).is_sick == is_sick
            })
        }
    }

    #[test]
    fn a_stuck_shard_leads_again_only_by_metadata_that_has_fenced_it() {
        let (mut rig, shard) = (Rig::new(), Vitals::new(ShardId(0), Vec::new()));
        rig.0.watch(shard.clone());
        rig.1.is_needed = true;
        assert_eq!(rig.steps_until(true, |_| shard.tick()), None);
        assert_eq!(rig.steps_until(true, |_| ()), Some(25));
        assert_eq!(rig.steps_until(false, |_| shard.tick()), None);
        assert!(!shard.may_lead(7) && rig.0.is_stale());
        (rig.1.version, rig.1.is_fenced) = (7, true);
        assert_eq!(rig.steps_until(false, |_| shard.tick()), Some(0));
        assert!(shard.may_lead(7) && !shard.may_lead(6));
    }

    #[test]
    fn a_stall_that_all_nodes_share_makes_none_sick() {
        let mut rig = Rig::new();
        (rig.1.quorum_write, rig.1.common_stall) = (Some(1), STEP * 30);
        assert_eq!(rig.steps_until(true, |_| ()), None);
        assert_eq!(rig.steps_until(true, |seen| seen.common_stall = STEP), Some(0));
        (rig.1.quorum_write, rig.1.is_fenced) = (None, true);
        assert_eq!(rig.steps_until(false, |_| ()), Some(19));
    }

    #[test]
    fn a_recovered_node_reports_its_stall_only_if_it_is_still_slow() {
        for is_still_slow in [false, true] {
            let mut rig = Rig::new();
            rig.1.quorum_write = Some(0);
            assert!(rig.steps_until(true, |_| ()).is_some());
            let write = |seen: &mut Observation| {
                seen.quorum_write = is_still_slow.then_some(seen.now.as_secs());
            };
            assert_eq!(rig.steps_until(false, write), Some(19));
            let stall = Duration::from(rig.0.check(rig.1).stall);
            assert_eq!(stall > STEP * 25, is_still_slow, "{stall:?}");
        }
    }

    #[test]
    fn a_node_with_a_hung_disk_is_withdrawn_only_while_nothing_needs_it() {
        let mut rig = Rig::new();
        rig.1.quorum_write = Some(1);
        assert!(rig.steps_until(true, |_| ()).is_some());
        for is_needed in [true, false, true] {
            (rig.1.is_needed, rig.1.is_fenced) = (is_needed, rig.0.is_withdrawn());
            assert_eq!(rig.steps_until(false, |_| ()), None);
            assert_eq!(rig.0.is_withdrawn(), !is_needed);
        }
    }

    #[test]
    fn metadata_may_trail_but_not_stand_still() {
        let mut rig = Rig::new();
        (rig.1.quorum_version, rig.1.has_majority) = (5, false);
        let trail = |seen: &mut Observation| {
            seen.version += 1;
            seen.quorum_version += 1;
        };
        assert_eq!(rig.steps_until(true, trail), None);
        assert!(rig.steps_until(true, |seen| seen.quorum_version += 1).is_some());
        assert!(!rig.0.is_withdrawn(), "it first tries to copy the metadata");
        (rig.1.is_fenced, rig.1.now) = (true, rig.1.now + METADATA_COPY_WAIT);
        assert!(rig.0.check(rig.1).is_sick && rig.0.is_stale());
        rig.1.version = rig.1.quorum_version;
        assert!(rig.0.check(rig.1).is_sick && !rig.0.strands_clients());
    }
}
