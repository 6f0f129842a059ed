//! Chooses the leader of a partition, without I/O.
//!
//! A live in-sync replica leads at once. Any other replica may have been restarted on an empty or
//! restored disk, so the election first compares the logs that the replicas report.

use std::cmp::Reverse;

use crate::{
    limits::LOG_REPORT_EPOCHS,
    meta::{
        image::{Image, Topic},
        records::partition::{NO_LEADER, PartitionState, Replicas},
    },
    planted::{AnyBug, is_planted},
    types::{LeaderEpoch, NodeId, Offset},
};

/// What a replica of a partition without a leader reports about its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaLog {
    /// The log is corrupt, or its disk has failed.
    Unusable,
    /// The partition's directory is not on the disk.
    Missing,
    Present {
        last_epoch: Option<LeaderEpoch>,
        start: Offset,
        /// The start that the log would have without its own retention.
        requested_start: Offset,
        end: Offset,
        /// A lower bound of the high watermark.
        committed: Offset,
        /// The leader epochs with records before the last one, each with its end offset.
        earlier_epochs: [Option<(LeaderEpoch, Offset)>; LOG_REPORT_EPOCHS],
        /// Whether the records from `committed` on have been read, and their checksums hold.
        /// `None` while they are being read.
        has_intact_tail: Option<bool>,
        /// Whether the records before `start` are known to have been deleted on purpose.
        has_recorded_start: bool,
    },
}

impl ReplicaLog {
    fn is_longer_than(self, other: Self) -> bool {
        let Self::Present { end, .. } = self else { return false };
        matches!(other, Self::Present { end: it, .. } if end > it)
    }

    /// Whether followers can copy this log.
    fn is_readable(self) -> bool {
        matches!(self, Self::Present { has_intact_tail: Some(true), .. })
    }

    fn is_being_read(self) -> bool {
        matches!(self, Self::Present { has_intact_tail: None, .. })
    }

    /// Whether this log has the first records of `other`, or has deleted them on purpose.
    fn covers_start_of(self, other: Self) -> bool {
        let Self::Present { start, has_recorded_start, .. } = self else { return false };
        has_recorded_start || matches!(other, Self::Present { start: it, .. } if start <= it)
    }

    /// Whether this log is `other` with more records. It may still have records that `other`
    /// has let expire, but none that were deleted on request.
    fn extends(self, other: Self) -> bool {
        let (
            Self::Present { last_epoch, start, end, committed, earlier_epochs, .. },
            Self::Present { last_epoch: other_epoch, requested_start, end: other_end, .. },
        ) = (self, other)
        else {
            return false;
        };
        let shares_its_end = last_epoch == other_epoch
            || committed >= other_end
            || earlier_epochs
                .iter()
                .flatten()
                .any(|it| Some(it.0) == other_epoch && it.1 >= other_end);
        shares_its_end && last_epoch >= other_epoch && end > other_end && start >= requested_start
    }
}

/// What the controller knows about the logs of one partition in its current leader epoch.
#[derive(Debug, Default)]
pub(crate) struct KnownLogs {
    pub(crate) reported: Vec<(NodeId, ReplicaLog)>,
    /// The running brokers that are still given time to report and to be unfenced.
    pub(crate) awaited: Replicas,
    /// The same with a longer wait and with sick brokers, for unclean elections and slow tails.
    pub(crate) responding: Replicas,
    /// The brokers that are known to have had later disks than their current ones.
    pub(crate) old_copies: Replicas,
}

/// How good a log is. A later variant is better.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Unusable,
    Missing,
    Empty(Offset),
    /// A broker of an older release reports nothing.
    Unreported,
    Records {
        reaches_committed: bool,
        last_epoch: LeaderEpoch,
        end: Offset,
    },
}

/// The inputs of one election.
pub(crate) struct Election<'a> {
    pub(crate) image: &'a Image,
    pub(crate) topic: &'a Topic,
    /// The brokers that can lead now.
    pub(crate) alive: &'a [NodeId],
    pub(crate) logs: &'a KnownLogs,
    pub(crate) allows_unclean: bool,
}

impl Election<'_> {
    /// Sets the leader, which is [`NO_LEADER`] if the partition must wait. The caller raises the
    /// leader epoch.
    pub(crate) fn hold(&self, state: &mut PartitionState) {
        let is_in_sync = |node: &NodeId| self.alive.contains(node) && state.isr.contains(node);
        state.leader = state.replicas.iter().copied().find(is_in_sync).unwrap_or(NO_LEADER);
        if state.leader != NO_LEADER || self.awaits_reports(state) {
            return;
        }
        for node in state.eligible.clone() {
            // A topic without fsync accepts that a power cut takes committed records.
            if self.topic.config.flush_messages <= 1 && self.lacks_committed(state, node) {
                state.eligible.retain(|other| *other != node);
                state.emptied.retain(|other| *other != node);
                state.emptied.push(node);
            }
        }
        let suspect = state.suspect();
        if suspect.is_some_and(|node| self.awaits_comparison(state, node)) {
            return;
        }
        if suspect.is_some_and(|node| self.is_outdone(state, node)) {
            state.eligible.clear();
        }
        let returned = state.emptied.last().copied().filter(|it| self.has_returned(state, *it));
        let is_clean = |node: NodeId| {
            state.eligible.contains(&node)
                || returned.is_some_and(|it| it == node || self.can_replace(state, node, it))
        };
        let complete = self.best(state, &self.logs.awaited, is_clean);
        let extension = complete.and_then(|node| self.best_extension(state, node));
        if extension.and_then(|node| self.log_of(node)).is_some_and(ReplicaLog::is_being_read) {
            return;
        }
        let clean = extension.or(complete);
        let is_forced = is_planted(AnyBug::ElectWhenAllAreEmpty)
            && state.replicas.iter().all(|node| state.emptied.contains(node));
        let responding = &self.logs.responding;
        let may_lose = (self.allows_unclean || is_forced)
            && responding.iter().all(|node| self.log_of(*node).is_some());
        let chosen = clean.or_else(|| self.best(state, responding, |_| may_lose));
        let Some(leader) = chosen.filter(|node| self.alive.contains(node)) else { return };
        assert!(clean.is_some() || may_lose, "no unclean election happens unasked");
        assert!(!state.isr.contains(&leader), "a live in-sync replica would have led at once");
        state.leader = leader;
        state.eligible.extend(state.isr.drain(..));
        state.eligible.retain(|node| clean.is_some() && *node != leader && Some(*node) != suspect);
        state.emptied.retain(|node| *node != leader);
        state.isr.push(leader);
        if clean.is_none() {
            state.unclean_epoch = Some(LeaderEpoch(state.leader_epoch.0 + 1));
        }
    }

    fn log_of(&self, node: NodeId) -> Option<ReplicaLog> {
        self.logs.reported.iter().find(|(other, _)| *other == node).map(|(_, log)| *log)
    }

    /// An only replica that is eligible has nothing to be compared with.
    fn awaits_reports(&self, state: &PartitionState) -> bool {
        let is_alone = state.replicas.len() == 1 && state.eligible.len() == 1;
        !is_alone && self.logs.awaited.iter().any(|node| self.log_of(*node).is_none())
    }

    /// Whether a replica that cannot lead yet may have the records that `suspect` has dropped. An
    /// unclean election waits only for the brokers that respond.
    fn awaits_comparison(&self, state: &PartitionState, suspect: NodeId) -> bool {
        let is_awaited =
            |node: &&NodeId| !self.allows_unclean || self.logs.responding.contains(node);
        state.replicas.iter().filter(is_awaited).any(|node| {
            self.log_of(*node).zip(self.log_of(suspect)).is_none_or(|(log, own)| {
                let is_pending = log.is_being_read() || !self.alive.contains(node);
                (log.is_longer_than(own) && is_pending)
                    || (own == ReplicaLog::Unusable && !self.allows_unclean)
            })
        })
    }

    /// Whether another log may have what `suspect` has dropped, but is no extension of its log.
    fn is_outdone(&self, state: &PartitionState, suspect: NodeId) -> bool {
        matches!(self.log_of(suspect), Some(ReplicaLog::Present { .. }))
            && self.best_extension(state, suspect).is_none()
            && (self.lacks_an_epoch(state, suspect)
                || state.replicas.iter().any(|node| self.can_replace(state, *node, suspect)))
    }

    /// The running candidate with the best log. Among equals it is the first that can lead now.
    fn best(
        &self,
        state: &PartitionState,
        awaited: &[NodeId],
        is_candidate: impl Fn(NodeId) -> bool,
    ) -> Option<NodeId> {
        let runs = |node: &NodeId| self.alive.contains(node) || awaited.contains(node);
        let candidates = state.replicas.iter().copied().filter(|it| runs(it) && is_candidate(*it));
        candidates.min_by_key(|node| Reverse((self.rank(state, *node), self.alive.contains(node))))
    }

    /// The running replica with the best log that extends that of `node`. It has every committed
    /// record of that log. Its further records are either uncommitted, and harmless, or `node` runs
    /// on a snapshot and has lost them. A crash sets the high watermarks back, so they cannot tell.
    /// A log whose tail is still being read counts for a limited time, because its disk may hang.
    fn best_extension(&self, state: &PartitionState, node: NodeId) -> Option<NodeId> {
        // A seal or a fence declares the ISR's log end final without writing a record, so an
        // uncommitted tail must not come back.
        let log = self.log_of(node).filter(|_| !self.image.has_mirror_record(self.topic.id))?;
        self.best(state, &self.logs.awaited, |other| {
            let Some(longer) = self.log_of(other) else { return false };
            let is_awaited = longer.is_being_read() && self.logs.responding.contains(&other);
            !state.emptied.contains(&other)
                && !self.logs.old_copies.contains(&other)
                && self.last_epoch(state, other).is_some()
                && longer.extends(log)
                && longer.covers_start_of(log)
                && (longer.is_readable() || is_awaited)
        })
    }

    fn rank(&self, state: &PartitionState, node: NodeId) -> Rank {
        match self.log_of(node).filter(|_| !is_planted(AnyBug::ElectWithoutComparingLogs)) {
            None if state.emptied.contains(&node) => Rank::Missing,
            None => Rank::Unreported,
            Some(ReplicaLog::Unusable) => Rank::Unusable,
            Some(ReplicaLog::Missing) => Rank::Missing,
            Some(ReplicaLog::Present { last_epoch: None, end, .. }) => Rank::Empty(end),
            Some(ReplicaLog::Present { end, .. }) if self.is_deleted(state, end) => {
                Rank::Empty(end)
            }
            Some(ReplicaLog::Present { last_epoch: Some(last_epoch), end, .. }) => {
                let reaches_committed = end >= self.committed_since(state.unclean_epoch);
                Rank::Records { reaches_committed, last_epoch, end }
            }
        }
    }

    /// Whether an empty log starts after `offset`, so that all records before it were deleted.
    /// That proves nothing after an unclean election, which can set the offsets back.
    fn is_deleted(&self, state: &PartitionState, offset: Offset) -> bool {
        state.unclean_epoch.is_none()
            && self.logs.reported.iter().any(|(_, log)| {
                matches!(*log, ReplicaLog::Present { last_epoch: None, end, .. } if end > offset)
            })
    }

    /// The highest committed offset among the logs that have a record of `epoch` or a later one.
    fn committed_since(&self, epoch: Option<LeaderEpoch>) -> Offset {
        let committed = self.logs.reported.iter().filter_map(|(_, log)| match *log {
            ReplicaLog::Present { last_epoch: last @ Some(_), committed, .. } if last >= epoch => {
                Some(committed)
            }
            _ => None,
        });
        committed.max().unwrap_or_default()
    }

    /// Whether another replica proves that this one has lost committed records.
    fn lacks_committed(&self, state: &PartitionState, node: NodeId) -> bool {
        let Some(ReplicaLog::Present { last_epoch, end, .. }) = self.log_of(node) else {
            return false;
        };
        end < self.committed_since(last_epoch.max(state.unclean_epoch))
    }

    /// Whether the last electable replica had lost its log, and has one again. That log may be a
    /// copy from its last run, so every other replica must have had the chance to prove that.
    fn has_returned(&self, state: &PartitionState, node: NodeId) -> bool {
        // A log from before an unclean election lacks whatever was written after it.
        let is_current = match self.log_of(node) {
            Some(ReplicaLog::Present { last_epoch, .. }) => last_epoch >= state.unclean_epoch,
            _ => false,
        };
        state.isr.is_empty()
            && state.eligible.is_empty()
            && is_current
            && !self.logs.old_copies.contains(&node)
            && state.replicas.iter().all(|other| self.log_of(*other).is_some())
            && !self.lacks_committed(state, node)
            && !self.lacks_an_epoch(state, node)
            && !self.awaits_a_tail(state, node)
            && !self.awaits_a_replacement(state, node)
    }

    /// The leader epoch of a log's last batch, unless an unclean election came after it.
    fn last_epoch(&self, state: &PartitionState, node: NodeId) -> Option<LeaderEpoch> {
        let ReplicaLog::Present { last_epoch, .. } = self.log_of(node)? else { return None };
        last_epoch.filter(|_| last_epoch >= state.unclean_epoch)
    }

    /// Whether `node` may lead instead of `returned`. Its log must be longer and end in the same
    /// epoch, so that it contains the other. It may start earlier, because `returned` may be a
    /// snapshot of a follower whose retention ran first.
    fn can_replace(&self, state: &PartitionState, node: NodeId, returned: NodeId) -> bool {
        let (epoch, logs) =
            (self.last_epoch(state, node), (self.log_of(node), self.log_of(returned)));
        epoch.is_some()
            && epoch == self.last_epoch(state, returned)
            && matches!(logs, (Some(log), Some(other))
                if log.is_longer_than(other) && log.is_readable() && log.covers_start_of(other))
    }

    /// Whether a longer log of the same epoch is still being read. It may replace that of `node`.
    fn awaits_a_tail(&self, state: &PartitionState, node: NodeId) -> bool {
        self.logs.reported.iter().any(|(other, log)| {
            log.is_being_read()
                && self.last_epoch(state, *other) == self.last_epoch(state, node)
                && self.log_of(node).is_some_and(|own| log.is_longer_than(own))
        })
    }

    /// Whether the longest log that may replace that of `node` is only on brokers that cannot lead
    /// now. They may be starting, sick, or dead since their reports.
    fn awaits_a_replacement(&self, state: &PartitionState, node: NodeId) -> bool {
        let longer = state.replicas.iter().filter(|it| self.can_replace(state, **it, node));
        let best = longer.max_by_key(|it| (self.rank(state, **it), self.alive.contains(it)));
        best.is_some_and(|it| !self.alive.contains(it))
    }

    /// Whether a replica that has kept its disk has records of a later epoch. They may be
    /// committed, because a crash sets a high watermark back.
    fn lacks_an_epoch(&self, state: &PartitionState, node: NodeId) -> bool {
        let mut others = state.replicas.iter().filter(|it| !state.emptied.contains(it));
        others.any(|other| self.last_epoch(state, *other) > self.last_epoch(state, node))
    }
}
