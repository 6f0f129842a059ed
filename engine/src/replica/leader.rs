//! The leader of one partition in one leader epoch: how far it may commit, and which changes of the
//! in-sync replicas (ISR) it proposes to the controller.
//!
//! Invariants: the high watermark waits for every replica that is in the ISR or may get there
//! without another proposal (rules 1 and 2). A proposal stands until the partition epoch changes.
//! The controller raises that epoch when it refuses a proposal too, so a delayed copy is void.

use super::Pace;
use crate::{
    planted::{Bug, is_planted},
    types::{Impairment, NodeId, Offset},
};

/// A follower's acknowledged end before its first report.
const UNKNOWN: Offset = Offset(-1);

/// A follower that has not come closer in so many rounds is awaited although it lags.
const JOIN_ROUNDS: u32 = 3;

/// What the controller has decided about a partition.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    pub(crate) partition_epoch: i32,
    /// The other replicas: ID, whether it is in the ISR, and its incarnation unless it is fenced.
    pub(crate) followers: Vec<(NodeId, bool, Option<u64>)>,
    pub(crate) min_isr: usize,
    /// Whether replicas outside the ISR may be elected, which relies on nothing being committed.
    pub(crate) has_eligible: bool,
}

/// How long a follower may lag, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LagLimits {
    /// While it stores nothing, holds back the high watermark, and enough other replicas remain.
    pub(crate) blocking_ms: u64,
    /// In any case.
    pub(crate) any_ms: u64,
    /// A copy that stands still for this long no longer delays compaction.
    pub(crate) copy_pause_ms: u64,
}

/// The followers that the leader wants in the ISR, each with its incarnation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Proposal {
    pub(crate) partition_epoch: i32,
    pub(crate) followers: Vec<(NodeId, u64)>,
}

#[derive(Debug)]
struct Follower {
    node: NodeId,
    is_in_isr: bool,
    /// Its incarnation in the metadata, unless it is fenced.
    registered: Option<u64>,
    /// The incarnation that is subscribed.
    subscribed: Option<u64>,
    /// It has nearly caught up, and the high watermark waits for it so that it can close the gap.
    is_joining: bool,
    impairment: Option<Impairment>,
    ack_end: Offset,
    log_start: Offset,
    /// The leader's end when the follower was last seen to keep up.
    target: Offset,
    lag_ms: u64,
    /// Its highest `ack_end` at any tick, and for how long it has lagged there.
    idle: (Offset, u64),
    /// While it may join: the shortest time in which it has reached a target, and how many targets
    /// it has reached since.
    best_round: Option<(u64, u32)>,
    /// How far its copy has come.
    copied_end: Offset,
    /// For how long that copy has stood still. `None` if it counts as ended.
    copy_pause_ms: Option<u64>,
}

impl Follower {
    fn new(node: NodeId) -> Self {
        Self {
            node,
            is_in_isr: false,
            registered: None,
            subscribed: None,
            is_joining: false,
            impairment: None,
            ack_end: UNKNOWN,
            log_start: UNKNOWN,
            target: UNKNOWN,
            lag_ms: 0,
            idle: (UNKNOWN, 0),
            best_round: None,
            copied_end: UNKNOWN,
            copy_pause_ms: None,
        }
    }

    fn may_join(&self) -> bool {
        !self.is_in_isr && self.subscribed.is_some() && self.subscribed == self.registered
    }

    /// Notes that it has reached its target. Returns whether it is as close as it will get, which
    /// for a distant follower is a round trip behind.
    fn end_round(&mut self) -> bool {
        let is_counted = self.may_join() && self.target != UNKNOWN;
        self.best_round = is_counted.then(|| match self.best_round {
            Some((best_ms, since)) if best_ms <= self.lag_ms => (best_ms, since.saturating_add(1)),
            _ => (self.lag_ms, 0),
        });
        self.best_round.is_some_and(|(_, since)| self.lag_ms == 0 || since >= JOIN_ROUNDS)
    }
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Leader {
    /// The end of the log when this epoch began. Earlier leaders may have committed up to here.
    epoch_start: Offset,
    partition_epoch: i32,
    min_isr: usize,
    has_eligible: bool,
    followers: Vec<Follower>,
    proposal: Option<Proposal>,
    /// The leader's own acknowledged end, and for how long followers have been ahead of it.
    stalled: (Offset, u64),
    /// The state of the leader's own disk.
    impairment: Option<Impairment>,
}

impl Leader {
    /// A leader whose epoch begins at `epoch_start`.
    pub(crate) fn new(epoch_start: Offset, assignment: &Assignment) -> Self {
        let mut leader = Self {
            epoch_start,
            partition_epoch: assignment.partition_epoch,
            min_isr: 1,
            has_eligible: false,
            followers: Vec::new(),
            proposal: None,
            stalled: (UNKNOWN, 0),
            impairment: None,
        };
        leader.assign(assignment);
        leader
    }

    /// Takes over the controller's latest decision.
    pub(crate) fn assign(&mut self, assignment: &Assignment) {
        assert!(assignment.partition_epoch >= self.partition_epoch, "metadata only moves forward");
        assert!(assignment.min_isr >= 1, "the leader itself counts");
        if assignment.partition_epoch > self.partition_epoch {
            self.proposal = None;
        }
        self.partition_epoch = assignment.partition_epoch;
        (self.min_isr, self.has_eligible) = (assignment.min_isr, assignment.has_eligible);
        let mut before = std::mem::take(&mut self.followers);
        for &(node, is_in_isr, registered) in &assignment.followers {
            assert!(self.followers.iter().all(|it| it.node != node), "a replica is named once");
            let known = before.iter().position(|it| it.node == node);
            let mut follower = known.map_or_else(|| Follower::new(node), |at| before.remove(at));
            (follower.is_in_isr, follower.registered) = (is_in_isr, registered);
            follower.is_joining &= follower.may_join();
            if is_in_isr || registered.is_none() {
                follower.copy_pause_ms = None;
            }
            self.followers.push(follower);
        }
    }

    /// Whether a client may be told the high watermark: an earlier leader's was not higher.
    pub(crate) fn knows_high_watermark(&self, high_watermark: Offset) -> bool {
        high_watermark >= self.epoch_start
    }

    /// Whether `node` is another replica of the partition.
    pub(crate) fn has_follower(&self, node: NodeId) -> bool {
        self.followers.iter().any(|follower| follower.node == node)
    }

    /// Whether the high watermark waits for `node`.
    pub(crate) fn waits_for(&self, node: NodeId) -> bool {
        self.followers.iter().any(|follower| follower.node == node && self.awaits(follower))
    }

    /// Whether `node` is a connected in-sync follower whose log reaches from `offset` or before it
    /// up to `offset` or beyond.
    pub(crate) fn can_serve(&self, node: NodeId, offset: Offset) -> bool {
        let mut followers = self.followers.iter().filter(|it| it.node == node);
        followers.any(|it| {
            it.is_in_isr && it.subscribed.is_some() && (it.log_start..=it.ack_end).contains(&offset)
        })
    }

    /// Whether enough replicas are in sync for `acks=all`.
    pub(crate) fn has_min_isr(&self) -> bool {
        let in_sync = 1 + self.followers.iter().filter(|follower| follower.is_in_isr).count();
        in_sync >= self.min_isr && !self.has_eligible
    }

    /// Whether enough replicas are on unfenced brokers to make up the minimum ISR.
    pub(crate) fn may_reach_min_isr(&self) -> bool {
        1 + self.followers.iter().filter(|it| it.registered.is_some()).count() >= self.min_isr
    }

    /// Whether the leader should leave the ISR because of its own disk, which `is_full` or has
    /// stored nothing for twice as long as a follower may block. Enough others must remain.
    pub(crate) fn should_resign(&self, is_full: bool, limits: LagLimits, pace: &Pace) -> bool {
        let others = self.followers.iter().filter(|it| it.is_in_isr && it.lag_ms == 0).count();
        others >= self.min_isr
            && (is_full
                || pace.is_at_fault(None, self.stalled.1, limits.blocking_ms.saturating_mul(2)))
    }

    /// Takes the state of the leader's `own` disk, and that of each follower's.
    pub(crate) fn set_impairments(
        &mut self,
        own: Option<Impairment>,
        of_follower: impl Fn(NodeId) -> Option<Impairment>,
    ) {
        self.impairment = own;
        self.followers.iter_mut().for_each(|it| it.impairment = of_follower(it.node));
    }

    /// Whether at least two in-sync replicas, and the minimum ISR, are on unimpaired disks.
    fn can_spare_impaired(&self) -> bool {
        let sound = self.followers.iter().filter(|it| it.is_in_isr && it.impairment.is_none());
        usize::from(self.impairment.is_none()) + sound.count() >= self.min_isr.max(2)
    }

    /// The partition epoch and the next leader, if this one should leave the ISR for its disk.
    pub(crate) fn successor(&self) -> Option<(i32, NodeId)> {
        self.impairment.filter(|_| self.can_spare_impaired())?;
        let successor = self.followers.iter().find(|it| it.is_in_isr && it.impairment.is_none());
        assert!(successor.is_some(), "the replicas that remain are followers");
        successor.map(|it| (self.partition_epoch, it.node))
    }

    /// For how long the slowest in-sync follower has been behind.
    pub(crate) fn longest_lag_ms(&self) -> u64 {
        self.followers.iter().filter(|it| it.is_in_isr).map(|it| it.lag_ms).max().unwrap_or(0)
    }

    /// Whether the high watermark waits for a follower that has stored nothing for `limit_ms`.
    pub(crate) fn has_idle_follower(&self, limit_ms: u64) -> bool {
        self.followers.iter().any(|it| self.awaits(it) && it.idle.1 >= limit_ms)
    }

    /// Whether a follower outside the ISR is copying the log, or has paused its copy to free space.
    pub(crate) fn is_being_copied(&self) -> bool {
        self.followers
            .iter()
            .any(|it| !it.is_in_isr && (it.subscribed.is_some() || it.copy_pause_ms.is_some()))
    }

    /// The offset up to which the other replicas allow the high watermark to rise.
    pub(crate) fn commit_limit(&self) -> Offset {
        if !self.has_min_isr() {
            return UNKNOWN;
        }
        let awaited = self.followers.iter().filter(|follower| self.awaits(follower));
        let limit = awaited.map(|follower| follower.ack_end).min();
        limit.filter(|_| !is_planted(Bug::CommitWithoutFollowers)).unwrap_or(Offset(i64::MAX))
    }

    fn awaits(&self, follower: &Follower) -> bool {
        let proposed = self.proposal.as_ref().map(|it| &it.followers[..]).unwrap_or_default();
        let is_proposed = proposed.iter().any(|(node, _)| *node == follower.node);
        if is_planted(Bug::TrustOwnProposal) && self.proposal.is_some() {
            return is_proposed;
        }
        follower.is_in_isr || follower.is_joining || is_proposed
    }

    /// Whether enough replicas are in sync, and all of them have deleted what is below `offset`.
    pub(crate) fn is_deleted_below(&self, offset: Offset) -> bool {
        let mut awaited = self.followers.iter().filter(|follower| self.awaits(follower));
        self.has_min_isr() && awaited.all(|follower| follower.log_start >= offset)
    }

    fn follower(&mut self, node: NodeId) -> Option<&mut Follower> {
        self.followers.iter_mut().find(|follower| follower.node == node)
    }

    /// A follower with a matching log has subscribed. What it reported before no longer counts.
    pub(crate) fn subscribed(&mut self, node: NodeId, incarnation: u64) {
        if let Some(follower) = self.follower(node) {
            (follower.subscribed, follower.ack_end) = (Some(incarnation), UNKNOWN);
            (follower.is_joining, follower.best_round) = (false, None);
        }
    }

    /// A follower's subscription has ended.
    pub(crate) fn unsubscribed(&mut self, node: NodeId) {
        if let Some(follower) = self.follower(node) {
            (follower.subscribed, follower.is_joining) = (None, false);
        }
    }

    /// A subscribed follower has stored the log from `log_start` to `ack_end`.
    pub(crate) fn acknowledged(&mut self, node: NodeId, ack_end: Offset, log_start: Offset) {
        if let Some(follower) = self.follower(node) {
            assert!(follower.subscribed.is_some(), "only a session acknowledges");
            follower.ack_end = follower.ack_end.max(ack_end);
            follower.log_start = log_start;
            if !follower.is_in_isr && follower.copied_end != ack_end {
                (follower.copied_end, follower.copy_pause_ms) = (ack_end, Some(0));
            }
        }
    }

    /// Lets `elapsed_ms` pass, and returns the proposal that is waiting for the controller.
    pub(crate) fn tick(
        &mut self,
        elapsed_ms: u64,
        high_watermark: Offset,
        ack_end: Offset,
        limits: LagLimits,
        pace: &mut Pace,
    ) -> Option<&Proposal> {
        assert!(high_watermark <= ack_end, "the leader is a member of the ISR");
        let can_spare_impaired = self.can_spare_impaired();
        for follower in &mut self.followers {
            let paused_ms = follower.copy_pause_ms.map(|ms| ms.saturating_add(elapsed_ms));
            assert!(paused_ms.is_none() || !follower.is_in_isr, "a copy ends in the ISR");
            follower.copy_pause_ms = paused_ms.filter(|ms| *ms < limits.copy_pause_ms);
            let is_heard = follower.subscribed.is_some() && follower.ack_end != UNKNOWN;
            let has_caught_up = is_heard && follower.ack_end >= follower.target;
            let has_moved = follower.ack_end > follower.idle.0;
            if has_moved && follower.is_in_isr {
                pace.note_progress(Some(follower.node), follower.lag_ms);
            }
            let idle_ms = if has_moved || has_caught_up { 0 } else { follower.idle.1 + elapsed_ms };
            follower.idle = (follower.ack_end.max(follower.idle.0), idle_ms);
            if has_caught_up {
                let is_close = follower.end_round();
                follower.is_joining |= is_close && follower.lag_ms <= limits.blocking_ms;
                (follower.target, follower.lag_ms) = (ack_end, 0);
            } else {
                follower.lag_ms = follower.lag_ms.saturating_add(elapsed_ms);
                follower.is_joining &= follower.lag_ms <= limits.blocking_ms;
            }
            follower.is_joining &= follower.impairment.is_none() || !can_spare_impaired;
            assert!(idle_ms <= follower.lag_ms, "a follower is idle only while it lags");
        }
        let is_behind = self.followers.iter().any(|it| it.is_in_isr && it.ack_end > ack_end);
        let is_stalled = is_behind && self.stalled.0 == ack_end;
        if ack_end > self.stalled.0 {
            pace.note_progress(None, self.stalled.1);
        }
        self.stalled = (ack_end, if is_stalled { self.stalled.1 + elapsed_ms } else { 0 });
        if self.proposal.is_none() {
            self.proposal = self.propose(high_watermark, ack_end, limits, pace);
        }
        self.proposal.as_ref()
    }

    /// Whether another tick would change nothing, as long as the leader's log ends at `ack_end`.
    pub(crate) fn is_at_rest(&self, ack_end: Offset) -> bool {
        let rests = |it: &Follower| match (it.is_in_isr, it.subscribed) {
            (true, Some(_)) => it.lag_ms == 0 && it.target == ack_end && it.ack_end == ack_end,
            (false, None) => it.lag_ms > 0 && it.copy_pause_ms.is_none(),
            _ => false,
        };
        self.proposal.is_none() && self.stalled == (ack_end, 0) && self.followers.iter().all(rests)
    }

    fn propose(
        &self,
        committed: Offset,
        ack_end: Offset,
        limits: LagLimits,
        pace: &Pace,
    ) -> Option<Proposal> {
        let needed = committed.max(self.epoch_start);
        // Below the minimum ISR the high watermark stands still, so a stalled follower reaches it.
        let keeps_up = |it: &Follower| it.lag_ms == 0 || is_planted(Bug::ReadmitStalledFollower);
        let joins = |it: &Follower| it.may_join() && it.ack_end >= needed && keeps_up(it);
        let stays = |it: &Follower| it.is_in_isr && it.lag_ms <= limits.any_ms;
        let mut wanted: Vec<_> =
            self.followers.iter().filter(|it| joins(it) || stays(it)).collect();
        let blocks = |it: &Follower| {
            it.is_in_isr
                && it.ack_end < ack_end
                && ((it.impairment == Some(Impairment::Stalled) && it.lag_ms > 0)
                    || pace.is_at_fault(Some(it.node), it.idle.1, limits.blocking_ms))
        };
        let sound = wanted.iter().filter(|it| it.impairment.is_none() && !blocks(it)).count();
        if usize::from(self.impairment.is_none()) + sound >= self.min_isr.max(2) {
            wanted.retain(|it| it.impairment.is_none());
        }
        let mut spare = (1 + wanted.len()).saturating_sub(self.min_isr);
        wanted.retain(|it| {
            let leaves = blocks(it) && spare > 0;
            spare -= usize::from(leaves);
            !leaves
        });
        let current = self.followers.iter().filter(|it| it.is_in_isr).map(|it| it.node);
        if wanted.iter().map(|it| it.node).eq(current) {
            return None;
        }
        assert!(wanted.iter().all(|it| it.is_in_isr || it.ack_end >= committed), "rule 1");
        let followers = wanted.iter().map(|it| (it.node, it.subscribed.unwrap_or(0))).collect();
        Some(Proposal { partition_epoch: self.partition_epoch, followers })
    }
}

#[cfg(test)]
mod tests;
