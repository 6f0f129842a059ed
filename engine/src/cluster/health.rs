//! Decides whether this node makes progress. It does no I/O.
//!
//! A node is *sick* if one of its disks or shards, or its metadata, has stood still for too long.
//! It then leads nothing and the controller fences it. It recovers by itself once it has made
//! progress for a while and its metadata shows the fencing, which ends all its leader epochs.
//!
//! All times are listening time, so a pause of the whole process is no stall.

use std::{collections::BTreeMap, fmt, path::PathBuf, time::Duration};

use crate::{
    limits::RECOVERY_HOLD,
    peer::control::HealthReport,
    planted::{AnyBug, is_planted},
    shard::Vitals,
};

/// Something that must make progress.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    QuorumFile,
    Metadata,
    Shard(u16),
    Disk(u16, PathBuf),
}

impl fmt::Display for Part {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::QuorumFile => out.write_str("a write to the quorum's file has not completed"),
            Self::Metadata => out.write_str("its metadata has been behind the controller's"),
            Self::Shard(shard) => write!(out, "shard {shard} has not run"),
            Self::Disk(shard, path) => {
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
    /// The metadata version of this node, and the one that the quorum is known to have.
    pub(super) version: u64,
    pub(super) quorum_version: u64,
    /// Whether other nodes could take over: most voters answer, and most nodes make progress. A
    /// stall of storage that all nodes share would otherwise fence them all.
    pub(super) can_be_replaced: bool,
    /// Whether this node's metadata gives it no partition to lead.
    pub(super) is_fenced: bool,
}

/// See the module.
pub(super) struct Health {
    limit: Duration,
    shards: Vec<Vitals>,
    /// Each part that has work: the mark of its last progress, and when that was first seen.
    waiting: BTreeMap<Part, (u64, Duration)>,
    /// When a sick node last stalled.
    sick_at: Option<Duration>,
    /// The metadata version at which the node last recovered.
    recovered_in: u64,
    is_full: bool,
    is_stale: bool,
    has_stuck_shard: bool,
}

impl Health {
    pub(super) fn new(limit: Duration) -> Self {
        let (shards, waiting, sick_at, is_full, is_stale, has_stuck_shard) = Default::default();
        Self {
            limit,
            shards,
            waiting,
            sick_at,
            recovered_in: 0,
            is_full,
            is_stale,
            has_stuck_shard,
        }
    }

    pub(super) fn watch(&mut self, shard: Vitals) {
        self.shards.push(shard);
    }

    /// Stops watching the shards, which are about to end.
    pub(super) fn forget_shards(&mut self) {
        self.shards.clear();
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    /// Whether the node is sick, and its metadata is behind or does not show that yet.
    pub(super) fn is_stale(&self) -> bool {
        self.is_stale
    }

    /// Whether the node is sick, and cannot send each of its clients to the right broker.
    pub(super) fn strands_clients(&self) -> bool {
        self.is_stale || self.has_stuck_shard
    }

    pub(super) fn set_full(&mut self, is_full: bool) {
        self.is_full = is_full && !is_planted(AnyBug::TrustHeartbeats);
    }

    /// Judges the node, tells its shards, and returns what its peers are to know.
    pub(super) fn check(&mut self, seen: Observation) -> HealthReport {
        self.note_progress(seen);
        let stalls = || self.waiting.iter().map(|(part, (_, since))| (part, seen.now - *since));
        let is_stalled = stalls().any(|(_, stall)| stall > self.limit / 2);
        // Stale metadata misleads clients, whatever the state of the other nodes.
        let counts = |part: &Part| seen.can_be_replaced || *part == Part::Metadata;
        let cause = stalls().find(|(part, stall)| *stall > self.limit && counts(part));
        match (self.sick_at, cause) {
            (None, None) => {}
            (None, Some((part, stall))) => {
                crate::notice!(error: "millrace: this node is sick, because {part} for \
                                       {stall:.1?}; it hands its work to other nodes until it \
                                       recovers");
                self.sick_at = Some(seen.now);
            }
            (Some(_), _) if is_stalled => self.sick_at = Some(seen.now),
            (Some(at), _) if seen.now >= at + RECOVERY_HOLD && seen.is_fenced => {
                crate::notice!(info: "millrace: this node has recovered");
                (self.sick_at, self.recovered_in) = (None, seen.version);
            }
            (Some(_), _) => {}
        }
        let (is_sick, is_full) = (self.sick_at.is_some(), self.is_full);
        let stalled = || stalls().filter(|(_, stall)| is_sick && *stall > self.limit / 2);
        let is_behind = stalled().any(|(part, _)| *part == Part::Metadata);
        let has_stuck_shard = stalled().any(|(part, _)| matches!(part, Part::Shard(_)));
        self.is_stale = is_behind || (is_sick && !seen.is_fenced);
        self.has_stuck_shard = has_stuck_shard;
        let leads_from = if is_sick { u64::MAX } else { self.recovered_in };
        self.shards.iter().for_each(|shard| shard.set(leads_from, is_full));
        let metadata_version = seen.version;
        HealthReport { is_stalled, is_sick, is_full, metadata_version, sees_common_stall: false }
    }

    fn note_progress(&mut self, seen: Observation) {
        let mut marks = Vec::new();
        if !is_planted(AnyBug::TrustHeartbeats) {
            // The mark is the version to reach, so a steady stream of changes is no stall.
            let wanted = self.waiting.get(&Part::Metadata).map(|(version, _)| *version);
            let wanted = wanted.into_iter().chain([seen.quorum_version]);
            let is_missing = |it: &u64| (seen.version + 1..=seen.quorum_version).contains(it);
            marks.push((Part::Metadata, wanted.into_iter().find(is_missing)));
            marks.push((Part::QuorumFile, seen.quorum_write));
        }
        for vitals in self.shards.iter().filter(|_| !is_planted(AnyBug::IgnoreStuckShard)) {
            let shard = vitals.shard().0;
            marks.push((Part::Shard(shard), Some(vitals.ticks())));
            let busy = vitals.disks().filter(|(_, mark)| mark.is_some());
            marks.extend(busy.map(|(path, mark)| (Part::Disk(shard, path.to_owned()), mark)));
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
            Self(
                Health::new(STEP * 25),
                Observation { can_be_replaced: true, ..Default::default() },
            )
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
        (rig.1.quorum_write, rig.1.can_be_replaced) = (Some(1), false);
        assert_eq!(rig.steps_until(true, |_| ()), None);
        assert_eq!(rig.steps_until(true, |seen| seen.can_be_replaced = true), Some(0));
        (rig.1.quorum_write, rig.1.is_fenced) = (None, true);
        assert_eq!(rig.steps_until(false, |_| ()), Some(19));
    }

    #[test]
    fn metadata_may_trail_but_not_stand_still() {
        let mut rig = Rig::new();
        (rig.1.quorum_version, rig.1.can_be_replaced) = (5, false);
        let trail = |seen: &mut Observation| {
            seen.version += 1;
            seen.quorum_version += 1;
        };
        assert_eq!(rig.steps_until(true, trail), None);
        assert!(rig.steps_until(true, |seen| seen.quorum_version += 1).is_some());
        rig.1.is_fenced = true;
        assert!(rig.0.check(rig.1).is_sick && rig.0.is_stale());
        rig.1.version = rig.1.quorum_version;
        assert!(rig.0.check(rig.1).is_sick && !rig.0.strands_clients());
    }
}
