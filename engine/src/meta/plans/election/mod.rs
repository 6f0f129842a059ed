//! Chooses the leader of a partition, without I/O.
//!
//! A live in-sync replica leads at once. Any other replica may have been restarted on an empty or
//! restored disk, so the election first compares the logs that the replicas report.

mod logs;
mod verdict;

use std::cmp::Reverse;

pub(crate) use logs::{KnownLogs, ReplicaLog};
use verdict::Decision;
pub(crate) use verdict::{Basis, Reason, Verdict};

use crate::{
    meta::{
        image::{Image, Topic},
        records::partition::{PartitionState, Replicas, Standing},
    },
    planted::{Bug, is_planted},
    types::{LeaderEpoch, NodeId, Offset},
};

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

/// How far an election trusts the log that a longer one is compared with.
#[derive(Clone, Copy)]
enum Baseline {
    /// It has every committed record, so only a log that is beyond doubt improves on it.
    Complete,
    /// It was lost or corrupt, and may be a snapshot of a follower whose retention ran first. Any
    /// readable log of the same epoch is better, even if deleted records come back with it.
    Doubtful,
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
    /// Says who leads the partition, or what it waits for. The rules have the numbers of
    /// "Elections" in docs/design/replication.md.
    pub(crate) fn decide(&self, state: &PartitionState) -> Decision {
        if let Some(verdict) = self.without_comparing(state) {
            return Decision::new(Replicas::new(), verdict);
        }
        // Rule 1. A topic without fsync accepts that a power cut takes committed records.
        let is_durable = self.topic.config.flush_messages <= 1;
        let mut disqualified =
            those(&state.eligible, |it| is_durable && self.lacks_committed(state, it));
        let mut state = state.clone();
        disqualified.iter().for_each(|node| state.mark_incomplete(*node));
        if let Some(truncated) = state.suspect() {
            if let Some(wait) = self.wait_for_comparison(&state, truncated) {
                return Decision::new(disqualified, wait);
            }
            if self.is_outdone(&state, truncated) {
                state.mark_incomplete(truncated);
                disqualified.push(truncated);
            }
        }
        let verdict = match self.best_complete(&state) {
            Ok((complete, basis)) => self.elect_cleanly(&state, complete, basis),
            Err(wait) => self.elect_uncleanly(&state).unwrap_or(wait),
        };
        Decision::new(disqualified, verdict)
    }

    /// The verdict if a live replica is in sync, or if the logs are not known yet.
    fn without_comparing(&self, state: &PartitionState) -> Option<Verdict> {
        let is_in_sync = |node: &&NodeId| self.alive.contains(node) && state.isr.contains(node);
        if let Some(node) = state.replicas.iter().find(is_in_sync) {
            return Some(Verdict::Lead(*node, Basis::InSync));
        }
        // An only replica that is eligible has nothing to be compared with.
        let is_alone = state.replicas.len() == 1 && state.eligible.len() == 1;
        wait_for(self.unreported(&self.logs.awaited), Reason::Unreported).filter(|_| !is_alone)
    }

    /// Rules 2 and 3: the best running replica that has every committed record, or else the wait.
    fn best_complete(&self, state: &PartitionState) -> Result<(NodeId, Basis), Verdict> {
        let Some(returned) = state.replica_with(Standing::Awaited) else {
            let best = self.best(state, &self.logs.awaited, |node| state.eligible.contains(&node));
            return best.map(|node| (node, Basis::Eligible)).ok_or_else(|| {
                let complete = those(&state.replicas, |node| state.is_electable(node));
                wait_for(complete, Reason::CompleteOffline)
                    .unwrap_or_else(|| Verdict::Wait(state.replicas.clone(), Reason::LostLog))
            });
        };
        if let Some(wait) = self.wait_for_return(state, returned) {
            return Err(wait);
        }
        let is_complete =
            |node| node == returned || self.improves_on(state, node, returned, Baseline::Doubtful);
        match self.best(state, &self.logs.awaited, is_complete) {
            Some(node) if node == returned => Ok((node, Basis::Returned)),
            Some(node) => Ok((node, Basis::LongerLog)),
            None => Err(wait_for_one(returned, Reason::CompleteOffline)),
        }
    }

    fn elect_cleanly(&self, state: &PartitionState, complete: NodeId, basis: Basis) -> Verdict {
        match self.best_extension(state, complete) {
            None => self.lead_when_ready(complete, basis),
            Some(node) if self.log_of(node).is_some_and(ReplicaLog::is_being_read) => {
                wait_for_one(node, Reason::BestNotReady)
            }
            Some(node) => self.lead_when_ready(node, Basis::LongerLog),
        }
    }

    /// Rule 4. Returns `None` if no unclean election is allowed, or if no replica runs.
    fn elect_uncleanly(&self, state: &PartitionState) -> Option<Verdict> {
        let is_forced = is_planted(Bug::ElectWhenAllAreEmpty)
            && state.replicas.iter().all(|node| state.standing(*node).has_lost_records());
        let responding = (self.allows_unclean || is_forced).then_some(&self.logs.responding)?;
        wait_for(self.unreported(responding), Reason::Unreported).or_else(|| {
            Some(self.lead_when_ready(self.best(state, responding, |_| true)?, Basis::Unclean))
        })
    }

    fn lead_when_ready(&self, node: NodeId, basis: Basis) -> Verdict {
        match self.alive.contains(&node) {
            true => Verdict::Lead(node, basis),
            false => wait_for_one(node, Reason::BestNotReady),
        }
    }

    fn log_of(&self, node: NodeId) -> Option<ReplicaLog> {
        self.logs.reported.iter().find(|(other, _)| *other == node).map(|(_, log)| *log)
    }

    fn unreported(&self, nodes: &[NodeId]) -> Replicas {
        those(nodes, |node| self.log_of(node).is_none())
    }

    /// Waits for the replicas that may have the records which `truncated` has dropped. An unclean
    /// election waits only for the brokers that respond.
    fn wait_for_comparison(&self, state: &PartitionState, truncated: NodeId) -> Option<Verdict> {
        let counts = |node| !self.allows_unclean || self.logs.responding.contains(&node);
        let compared = those(&state.replicas, counts);
        let Some(own) = self.log_of(truncated) else {
            let needed = those(&state.replicas, |node| node == truncated || counts(node));
            return wait_for(self.unreported(&needed), Reason::Comparison)
                .filter(|_| !compared.is_empty());
        };
        if own == ReplicaLog::Unusable && !self.allows_unclean {
            return Some(wait_for_one(truncated, Reason::LostLog));
        }
        let is_pending = |node| {
            self.log_of(node).is_some_and(|log| {
                log.is_longer_than(own) && (log.is_being_read() || !self.alive.contains(&node))
            })
        };
        wait_for(self.unreported(&compared), Reason::Comparison)
            .or_else(|| wait_for(those(&compared, is_pending), Reason::BestNotReady))
    }

    /// Whether another log may have what `truncated` has dropped, but is no extension of its log.
    fn is_outdone(&self, state: &PartitionState, truncated: NodeId) -> bool {
        let is_better = |it: &NodeId| self.improves_on(state, *it, truncated, Baseline::Doubtful);
        matches!(self.log_of(truncated), Some(ReplicaLog::Present { .. }))
            && self.best_extension(state, truncated).is_none()
            && (self.lacks_an_epoch(state, truncated) || state.replicas.iter().any(is_better))
    }

    /// Waits until the last complete replica, which had lost its log, has it again. That log may be
    /// a copy from its last run, so every other replica must have had the chance to prove that.
    fn wait_for_return(&self, state: &PartitionState, node: NodeId) -> Option<Verdict> {
        // A log from before an unclean election lacks whatever was written after it.
        let own = self.log_of(node).filter(|log| {
            matches!(*log, ReplicaLog::Present { last_epoch: it, .. } if it >= state.unclean_epoch)
                && !self.logs.old_copies.contains(&node)
                && !self.lacks_committed(state, node)
                && !self.lacks_an_epoch(state, node)
        });
        let Some(own) = own else { return Some(wait_for_one(node, Reason::LostLog)) };
        let being_read = those(&state.replicas, |other| {
            self.log_of(other).is_some_and(|log| log.is_being_read() && log.is_longer_than(own))
                && self.last_epoch(state, other) == self.last_epoch(state, node)
        });
        // The broker with the longest log may be starting, sick, or dead since its report.
        let is_better = |other| self.improves_on(state, other, node, Baseline::Doubtful);
        let absent =
            self.best(state, &state.replicas, is_better).filter(|it| !self.alive.contains(it));
        wait_for(self.unreported(&state.replicas), Reason::Comparison)
            .or_else(|| wait_for(being_read, Reason::BestNotReady))
            .or_else(|| Some(wait_for_one(absent?, Reason::BestNotReady)))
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
    fn best_extension(&self, state: &PartitionState, node: NodeId) -> Option<NodeId> {
        let extends = |other| self.improves_on(state, other, node, Baseline::Complete);
        self.best(state, &self.logs.awaited, extends)
    }

    /// Whether the log of `node` is longer than that of `other`, and may lead instead of it.
    fn improves_on(
        &self,
        state: &PartitionState,
        node: NodeId,
        other: NodeId,
        baseline: Baseline,
    ) -> bool {
        let Some((log, shorter)) = self.log_of(node).zip(self.log_of(other)) else { return false };
        let epoch = self.last_epoch(state, node);
        if epoch.is_none() || !log.is_longer_than(shorter) || !log.covers_start_of(shorter) {
            return false;
        }
        match baseline {
            Baseline::Doubtful => log.is_readable() && epoch == self.last_epoch(state, other),
            // A seal or a fence declares the ISR's log end final without writing a record, so an
            // uncommitted tail must not come back.
            Baseline::Complete if self.image.has_mirror_record(self.topic.id) => false,
            Baseline::Complete => {
                // A tail that is still being read counts for a limited time. Its disk may hang.
                let is_awaited = log.is_being_read() && self.logs.responding.contains(&node);
                (log.is_readable() || is_awaited)
                    && log.extends(shorter)
                    && !state.standing(node).has_lost_records()
                    && !self.logs.old_copies.contains(&node)
            }
        }
    }

    fn rank(&self, state: &PartitionState, node: NodeId) -> Rank {
        match self.log_of(node).filter(|_| !is_planted(Bug::ElectWithoutComparingLogs)) {
            None if state.standing(node).has_lost_records() => Rank::Missing,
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

    /// The leader epoch of a log's last batch, unless an unclean election came after it.
    fn last_epoch(&self, state: &PartitionState, node: NodeId) -> Option<LeaderEpoch> {
        let ReplicaLog::Present { last_epoch, .. } = self.log_of(node)? else { return None };
        last_epoch.filter(|_| last_epoch >= state.unclean_epoch)
    }

    /// Whether a replica that has kept its disk has records of a later epoch. They may be
    /// committed, because a crash sets a high watermark back.
    fn lacks_an_epoch(&self, state: &PartitionState, node: NodeId) -> bool {
        let mut others =
            state.replicas.iter().filter(|it| !state.standing(**it).has_lost_records());
        others.any(|other| self.last_epoch(state, *other) > self.last_epoch(state, node))
    }
}

fn those(nodes: &[NodeId], is_wanted: impl Fn(NodeId) -> bool) -> Replicas {
    nodes.iter().copied().filter(|node| is_wanted(*node)).collect()
}

/// Returns `None` if there is nobody to wait for.
fn wait_for(nodes: Replicas, reason: Reason) -> Option<Verdict> {
    (!nodes.is_empty()).then_some(Verdict::Wait(nodes, reason))
}

fn wait_for_one(node: NodeId, reason: Reason) -> Verdict {
    Verdict::Wait(Replicas::from_slice(&[node]), reason)
}

#[cfg(test)]
mod tests;
