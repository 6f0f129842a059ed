//! The leader of one partition in one leader epoch: how far it may commit, and which changes of the
//! in-sync replicas (ISR) it proposes to the controller.
//!
//! Invariants: the high watermark waits for every replica that is in the ISR or may get there
//! without another proposal (rules 1 and 2). A proposal stands until the partition epoch changes.
//! The controller raises that epoch when it refuses a proposal too, so a delayed copy is void.

use super::Pace;
use crate::{
    planted::{AnyBug, is_planted},
    types::{Impairment, NodeId, Offset},
};

/// A follower's acknowledged end before its first report.
const UNKNOWN: Offset = Offset(-1);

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
    /// While it holds back the high watermark and enough other replicas remain.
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
    /// Its `ack_end` at the last tick, and for how long it has lagged there.
    idle: (Offset, u64),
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
            copied_end: UNKNOWN,
            copy_pause_ms: None,
        }
    }

    fn may_join(&self) -> bool {
        !self.is_in_isr && self.subscribed.is_some() && self.subscribed == self.registered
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
        limit.filter(|_| !is_planted(AnyBug::CommitWithoutFollowers)).unwrap_or(Offset(i64::MAX))
    }

    fn awaits(&self, follower: &Follower) -> bool {
        let proposed = self.proposal.as_ref().map(|it| &it.followers[..]).unwrap_or_default();
        let is_proposed = proposed.iter().any(|(node, _)| *node == follower.node);
        if is_planted(AnyBug::TrustOwnProposal) && self.proposal.is_some() {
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
            follower.is_joining = false;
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
            follower.idle = (follower.ack_end, idle_ms);
            if has_caught_up {
                // Within one tick it has stored all that the leader had at the tick before.
                let keeps_up = follower.lag_ms == 0 && follower.target != UNKNOWN;
                follower.is_joining |= follower.may_join() && keeps_up;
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
        let keeps_up = |it: &Follower| it.lag_ms == 0 || is_planted(AnyBug::ReadmitStalledFollower);
        let joins = |it: &Follower| it.may_join() && it.ack_end >= needed && keeps_up(it);
        let stays = |it: &Follower| it.is_in_isr && it.lag_ms <= limits.any_ms;
        let mut wanted: Vec<_> =
            self.followers.iter().filter(|it| joins(it) || stays(it)).collect();
        let blocks = |it: &Follower| {
            it.is_in_isr
                && it.ack_end < ack_end
                && ((it.impairment == Some(Impairment::Stalled) && it.lag_ms > 0)
                    || pace.is_at_fault(Some(it.node), it.lag_ms, limits.blocking_ms))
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
mod tests {
    use super::*;

    const LIMITS: LagLimits = LagLimits { blocking_ms: 250, any_ms: 1_000, copy_pause_ms: 60_000 };
    const TWO: NodeId = NodeId(2);
    const THREE: NodeId = NodeId(3);

    fn assignment(partition_epoch: i32, three_is_in_isr: bool, min_isr: usize) -> Assignment {
        let followers = vec![(TWO, true, Some(22)), (THREE, three_is_in_isr, Some(33))];
        Assignment { partition_epoch, followers, min_isr, has_eligible: false }
    }

    /// A leader at offset 10 whose follower 2 has everything, and whose follower 3 is at 5.
    fn leader(assignment: &Assignment) -> Leader {
        let mut leader = Leader::new(Offset(0), assignment);
        for (node, incarnation, end) in [(TWO, 22, 10), (THREE, 33, 5)] {
            leader.subscribed(node, incarnation);
            leader.acknowledged(node, Offset(end), Offset(0));
        }
        leader
    }

    fn ticks_until_proposal(leader: &mut Leader, committed: i64) -> Option<usize> {
        (0..50).find(|_| {
            leader.tick(100, Offset(committed), Offset(10), LIMITS, &mut Pace::default()).is_some()
        })
    }

    #[test]
    fn a_paused_copy_delays_compaction_for_a_while_unless_its_broker_is_fenced() {
        let [mut slow, mut fenced] = [(); 2].map(|()| leader(&assignment(0, false, 2)));
        for leader in [&mut slow, &mut fenced] {
            leader.unsubscribed(THREE);
            assert!(leader.is_being_copied());
        }
        slow.tick(LIMITS.copy_pause_ms, Offset(10), Offset(10), LIMITS, &mut Pace::default());
        fenced.assign(&Assignment {
            followers: vec![(THREE, false, None)],
            ..assignment(1, false, 1)
        });
        assert!(!slow.is_being_copied() && !fenced.is_being_copied());
    }

    #[test]
    fn a_leader_rests_only_if_no_timer_of_a_follower_runs() {
        let rests = |leader: &mut Leader| {
            leader.tick(100, Offset(5), Offset(10), LIMITS, &mut Pace::default());
            leader.is_at_rest(Offset(10))
        };
        let mut leader = leader(&assignment(0, true, 2));
        assert!(!rests(&mut leader), "follower 3 lags");
        leader.acknowledged(THREE, Offset(10), Offset(0));
        assert!(rests(&mut leader));
        leader.unsubscribed(THREE);
        assert!(!rests(&mut leader), "follower 3 must leave the ISR");
        leader.assign(&assignment(1, false, 2));
        assert!(rests(&mut leader));
        leader.subscribed(THREE, 33);
        assert!(!rests(&mut leader), "follower 3 may join");
    }

    #[test]
    fn a_blocking_follower_is_awaited_until_the_controller_removes_it() {
        let mut leader = leader(&assignment(0, true, 2));
        assert_eq!(ticks_until_proposal(&mut leader, 5), Some(3));
        assert_eq!(leader.commit_limit(), Offset(5));
        leader.assign(&assignment(1, false, 2));
        assert_eq!(leader.commit_limit(), Offset(10));
    }

    /// The ticks until a proposal. Each follower stores one record at each tick, until `stops_at`
    /// for follower 3. They trail the leader by so many records.
    fn ticks_under_load(behind: [i64; 2], stops_at: i64) -> Option<i64> {
        let (mut leader, mut pace) = (leader(&assignment(0, true, 2)), Pace::default());
        (0..100).find(|&now| {
            let trailing = |now: i64, behind: i64| Offset(10 + now - behind.min(now / 4));
            leader.acknowledged(TWO, trailing(now, behind[0]), Offset(0));
            leader.acknowledged(THREE, trailing(now.min(stops_at), behind[1]), Offset(0));
            pace.tick(100, LIMITS.any_ms);
            leader.tick(100, Offset(0), Offset(10 + now), LIMITS, &mut pace).is_some()
        })
    }

    #[test]
    fn a_follower_is_at_fault_only_if_it_hangs_or_is_far_slower_than_its_peers() {
        assert_eq!(ticks_under_load([4, 6], 100), None);
        assert!(ticks_under_load([0, 6], 100).is_some());
        assert_eq!(ticks_under_load([4, 6], 50), Some(53));
    }

    #[test]
    fn a_follower_that_the_minimum_needs_gets_the_longer_limit() {
        let mut leader = leader(&assignment(0, true, 3));
        assert_eq!(ticks_until_proposal(&mut leader, 5), Some(11));
        leader.assign(&assignment(1, false, 3));
        assert!(!leader.has_min_isr() && leader.commit_limit() < Offset(0));
    }

    #[test]
    fn a_stalled_follower_stays_out_although_it_has_every_committed_record() {
        let mut leader = leader(&assignment(0, true, 3));
        assert_eq!(ticks_until_proposal(&mut leader, 5), Some(11));
        leader.assign(&assignment(1, false, 3));
        assert_eq!(ticks_until_proposal(&mut leader, 5), None);
        leader.acknowledged(THREE, Offset(10), Offset(0));
        assert_eq!(ticks_until_proposal(&mut leader, 5), Some(0));
    }

    #[test]
    fn a_leader_whose_own_disk_hangs_resigns_if_enough_others_remain() {
        for (min_isr, resigns) in [(2, true), (3, false)] {
            let mut leader = leader(&assignment(0, true, min_isr));
            leader.tick(100, Offset(4), Offset(4), LIMITS, &mut Pace::default());
            assert!(!leader.should_resign(false, LIMITS, &Pace::default()));
            assert_eq!(leader.should_resign(true, LIMITS, &Pace::default()), resigns);
            assert!(leader.tick(501, Offset(4), Offset(4), LIMITS, &mut Pace::default()).is_none());
            assert_eq!(leader.should_resign(false, LIMITS, &Pace::default()), resigns);
        }
    }

    /// The followers that the leader proposes at once, if these disks are impaired. 1 is its own.
    fn proposed(leader: &mut Leader, impaired: &[i32], it: Impairment) -> Option<Vec<i32>> {
        let of = |node: NodeId| impaired.contains(&node.0).then_some(it);
        leader.set_impairments(of(NodeId(1)), of);
        leader.tick(100, Offset(5), Offset(10), LIMITS, &mut Pace::default());
        let proposal = leader.tick(100, Offset(5), Offset(10), LIMITS, &mut Pace::default())?;
        Some(proposal.followers.iter().map(|(node, _)| node.0).collect())
    }

    #[test]
    fn a_slow_follower_leaves_only_if_two_sound_replicas_and_the_minimum_remain() {
        for (slow, min_isr, expected) in [
            (&[3][..], 1, Some(vec![2])),
            (&[3], 2, Some(vec![2])),
            (&[3], 3, None),
            (&[2, 3], 1, None),
            (&[1, 3], 1, None),
        ] {
            let mut leader = leader(&assignment(0, true, min_isr));
            assert_eq!(proposed(&mut leader, slow, Impairment::Slow), expected, "{slow:?}");
        }
    }

    #[test]
    fn a_stalled_follower_that_blocks_leaves_at_once_down_to_the_minimum() {
        let mut leader = leader(&assignment(0, true, 1));
        assert_eq!(proposed(&mut leader, &[2, 3], Impairment::Stalled), Some(vec![2]));
    }

    #[test]
    fn a_slow_follower_that_keeps_up_is_neither_awaited_nor_proposed_unless_it_is_needed() {
        for (min_isr, expected) in [(2, None), (3, Some(vec![2, 3]))] {
            let mut leader = leader(&assignment(0, false, min_isr));
            leader.acknowledged(THREE, Offset(10), Offset(0));
            assert_eq!(proposed(&mut leader, &[3], Impairment::Slow), expected);
            assert_eq!(leader.waits_for(THREE), min_isr == 3);
        }
    }

    #[test]
    fn a_slow_follower_replaces_one_that_blocks() {
        let mut leader = leader(&assignment(0, false, 2));
        leader.set_impairments(None, |node| (node == THREE).then_some(Impairment::Slow));
        leader.acknowledged(THREE, Offset(20), Offset(0));
        let mut tick =
            || leader.tick(100, Offset(10), Offset(20), LIMITS, &mut Pace::default()).cloned();
        let proposal = (0..15).find_map(|_| tick()).expect("a proposal");
        assert_eq!(proposal.followers, [(THREE, 33)]);
    }

    #[test]
    fn a_slow_leader_names_a_sound_successor_if_it_can_leave_the_isr() {
        for (slow, min_isr, expected) in
            [(&[1][..], 2, Some((0, TWO))), (&[1], 3, None), (&[1, 2], 1, None), (&[3], 1, None)]
        {
            let mut leader = leader(&assignment(0, true, min_isr));
            proposed(&mut leader, slow, Impairment::Slow);
            assert_eq!(leader.successor(), expected, "{slow:?}");
        }
    }

    #[test]
    fn a_proposed_follower_is_awaited_even_after_it_disconnects() {
        let mut leader = leader(&assignment(0, false, 1));
        assert_eq!(ticks_until_proposal(&mut leader, 10), None);
        leader.acknowledged(THREE, Offset(10), Offset(0));
        assert_eq!(ticks_until_proposal(&mut leader, 10), Some(0));
        leader.unsubscribed(THREE);
        leader.acknowledged(TWO, Offset(20), Offset(0));
        assert_eq!(leader.commit_limit(), Offset(10));
    }
}
