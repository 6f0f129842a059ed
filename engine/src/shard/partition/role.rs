//! What a replica is to its partition at the moment, and what follows for its requests.

use std::rc::Rc;

use super::{Partition, Wanted, reply::ProduceReply};
use crate::{
    io::{Env, link::Link},
    log::LogOffsets,
    planted::{Bug, is_planted},
    replica::Leader,
    shard::failure::Failure,
    types::{Impairment, LeaderEpoch, NodeId, Offset},
};

/// The stream of batches from a leader to one follower.
pub(in crate::shard) trait Outflow {
    fn follower(&self) -> NodeId;

    /// Has it send what is new.
    fn wake(self: Rc<Self>);

    /// Ends it, because the leader's role has ended.
    fn end(&self);

    /// Ends it, because the follower has subscribed again over `link`. If that is another link,
    /// the follower may still be using the old one, so the old one is closed.
    fn supersede(&self, link: &Rc<dyn Link>);

    /// Lets `elapsed_ms` pass at `rate` bytes per second. `None` lifts the throttle.
    fn throttle(&self, rate: Option<u64>, elapsed_ms: u64);

    /// Whether the follower lacks records, the high watermark or the log start offset. The high
    /// watermark is sent with records or at a tick, unless followers serve consumers.
    fn has_news(&self, offsets: &LogOffsets) -> bool;
}

/// The stream of batches from the leader to this follower.
pub(in crate::shard) trait Inflow {
    /// Has it append what waits, and report to the leader.
    fn wake(self: Rc<Self>);

    /// Ends it for good. Nothing is appended or reported afterwards.
    fn end(&self);

    /// Whether the leader has found this log to match its own, and is sending what follows.
    fn is_copying(&self) -> bool;

    /// Whether it holds batches that the log could not take yet.
    fn is_stalled(&self) -> bool;

    /// Whether the leader must be told of this state of the disk, at the monotonic time `now_ns`.
    fn must_report(&self, impairment: Impairment, now_ns: u64) -> bool;
}

pub(in crate::shard) enum Role {
    /// The only replica, on a single node.
    Alone,
    /// It neither serves clients nor copies.
    Idle,
    /// It leads, and feeds these followers.
    Leader(Box<Leader>, Vec<Rc<dyn Outflow>>),
    Follower(Rc<dyn Inflow>),
}

impl<E: Env> Partition<E> {
    /// Ends the current role and takes another. Requests that wait for a leader are refused.
    pub(in crate::shard) fn set_role(&self, role: Role, epoch: LeaderEpoch) {
        assert!(epoch >= self.epoch(), "a replica never returns to an older leader epoch");
        // An idle follower commits what it is still storing, so that retention can delete it.
        let keeps_limit = matches!(role, Role::Idle) && !self.leads();
        match self.role.replace(Role::Idle) {
            Role::Alone => unreachable!("a single node has no roles"),
            Role::Idle => {}
            Role::Leader(_, feeds) => {
                feeds.iter().for_each(|feed| feed.end());
                self.events.leadership_ended(self.id);
                self.fail_behind(Offset(0), Failure::NotOwner);
                self.producers.borrow_mut().end_leadership();
                self.mirroring.end_leadership();
                self.listeners.end_leadership();
                self.notify_watchers();
            }
            Role::Follower(_) if is_planted(Bug::FollowOldLeader) => {}
            Role::Follower(subscription) => {
                subscription.end();
                self.notify_watchers();
            }
        }
        self.epoch.set(epoch);
        self.held_until_ns.set(None);
        if !keeps_limit {
            self.log().set_commit_limit(Offset(0));
        }
        self.role.replace(role);
        self.spread_start();
        self.update_leader(|_, _| ());
        // A tiered partition gets a new task for the new epoch.
        self.tier().remote();
    }

    /// Leads in a new epoch. If it has led before, the batches that wait for their append are kept,
    /// unless one of them depends on the old epoch.
    pub(in crate::shard) fn lead(&self, leader: Leader, epoch: LeaderEpoch) {
        let is_plain =
            |it: &Wanted| it.purpose.is_none() && !matches!(it.reply, ProduceReply::Then(_));
        let may_keep = self.leads() && self.stalled.borrow().iter().all(|(it, _)| is_plain(it));
        let mut kept = if may_keep { self.stalled.take() } else { Default::default() };
        self.set_role(Role::Leader(Box::new(leader), Vec::new()), epoch);
        if let Some((_, oldest)) = kept.front() {
            self.table.stalls().retry_later(self.id, oldest);
            kept.extend(self.stalled.take());
            self.stalled.replace(kept);
            self.retry_stalled();
        }
    }

    /// Lets new batches wait until its role changes, or until the monotonic time `until_ns`.
    pub(in crate::shard) fn hold_appends(&self, until_ns: u64) {
        assert!(self.is_replicated() && self.leads(), "only a leader in a cluster drains");
        self.held_until_ns.set(Some(until_ns));
    }

    pub(super) fn holds_appends(&self) -> bool {
        self.held_until_ns.get().is_some_and(|it| self.context().env().monotonic_ns() < it)
    }

    /// Whether it holds new batches, and may still commit earlier ones.
    pub(in crate::shard) fn is_draining(&self) -> bool {
        let offsets = self.log().offsets();
        self.holds_appends()
            && offsets.high_watermark() < offsets.log_end()
            && self.ask_leader(Leader::has_min_isr) == Some(true)
    }

    /// Has a leader's followers adopt the start that its retention set while it was a follower.
    pub(super) fn spread_start(&self) {
        if self.is_replicated() && self.leads() {
            self.log().request_undisputed_start();
        }
    }

    /// Follows the jump of the leader epoch on a single node, which has no roles to do that.
    pub(in crate::shard) fn raise_epoch_if_alone(&self, epoch: LeaderEpoch) {
        if !self.is_replicated() && epoch > self.epoch() {
            self.epoch.set(epoch);
            self.listeners.end_leadership();
            self.invalidate_watchers();
        }
    }

    /// Ends the current role in a cluster.
    pub(in crate::shard) fn resign(&self) {
        if self.is_replicated() {
            self.set_role(Role::Idle, self.epoch());
        }
    }

    pub(in crate::shard) fn is_replicated(&self) -> bool {
        !matches!(*self.role.borrow(), Role::Alone)
    }

    /// Whether it serves clients.
    pub(in crate::shard) fn leads(&self) -> bool {
        matches!(*self.role.borrow(), Role::Alone | Role::Leader(..)) && !self.tiered.is_held()
    }

    /// The epoch in which it serves clients, if it does.
    pub(in crate::shard) fn led_epoch(&self) -> Option<LeaderEpoch> {
        self.leads().then(|| self.epoch())
    }

    pub(in crate::shard) fn subscription(&self) -> Option<Rc<dyn Inflow>> {
        match &*self.role.borrow() {
            Role::Follower(subscription) => Some(subscription.clone()),
            _ => None,
        }
    }

    /// Whether this follower can serve a consumer at `offset`. Otherwise the consumer goes back to
    /// the leader, which alone can say that an offset is out of range.
    pub(super) fn serves_as_follower(&self, offset: Offset) -> bool {
        let offsets = self.log().offsets();
        self.subscription().is_some_and(|subscription| subscription.is_copying())
            && (offsets.log_start()..=offsets.log_end()).contains(&offset)
            && self.events.is_in_isr(self.id)
    }

    pub(in crate::shard) fn note_copy(&self, copy: Option<(u64, Offset)>) {
        self.copy.set(copy);
    }

    /// The compacted end under which it has been copying from this incarnation of a leader.
    pub(in crate::shard) fn copied_under(&self, leader: u64) -> Option<Offset> {
        self.copy.get().filter(|(source, _)| *source == leader).map(|(_, end)| end)
    }

    /// Asks the leader's state; `None` unless this replica leads in a cluster.
    pub(in crate::shard) fn ask_leader<T>(&self, ask: impl FnOnce(&Leader) -> T) -> Option<T> {
        match &*self.role.borrow() {
            Role::Leader(leader, _) => Some(ask(leader)),
            _ => None,
        }
    }

    /// Changes the leader's state, and at once the high watermark's limit, which follows from it.
    pub(in crate::shard) fn update_leader<T>(
        &self,
        change: impl FnOnce(&mut Leader, &mut Vec<Rc<dyn Outflow>>) -> T,
    ) -> Option<T> {
        self.mark_active();
        let (result, limit, has_min_isr) = match &mut *self.role.borrow_mut() {
            Role::Leader(leader, feeds) => {
                (change(leader, feeds), leader.commit_limit(), leader.has_min_isr())
            }
            _ => return None,
        };
        self.log().set_commit_limit(limit);
        if !has_min_isr {
            for (_, _, reply) in self.uncommitted.take() {
                self.answer(reply, Err(Failure::NotEnoughReplicasAfterAppend));
            }
        }
        Some(result)
    }

    /// Why this replica takes no batch with these `acks` now.
    pub(super) fn refusal(&self, acks: i8) -> Option<Failure> {
        match &*self.role.borrow() {
            Role::Alone => self.tiered.is_held().then_some(Failure::NotOwner),
            Role::Leader(leader, _) => {
                (acks < 0 && !leader.has_min_isr()).then_some(Failure::NotEnoughReplicas)
            }
            Role::Idle | Role::Follower(_) => Some(Failure::NotOwner),
        }
    }

    /// Has the followers sent what is new. That happens before the leader's own write completes.
    pub(in crate::shard) fn wake_feeds(&self) {
        if let Role::Leader(_, feeds) = &*self.role.borrow() {
            feeds.iter().cloned().for_each(Outflow::wake);
        }
    }

    /// Whether the high watermark is at least as high as any that a client has seen.
    pub(in crate::shard) fn knows_high_watermark(&self) -> bool {
        let high_watermark = self.log().offsets().high_watermark();
        self.ask_leader(|leader| leader.knows_high_watermark(high_watermark)).unwrap_or(true)
    }
}
