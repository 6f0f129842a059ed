//! Decides when a group member sends heartbeats, commits and its LeaveGroup. Does no I/O.
//!
//! The member sends heartbeats while it belongs to a generation, and one commit at a time. It
//! leaves when it closes, or when its caller has not polled for `max.poll.interval.ms`.

use std::time::{Duration, Instant};

use super::{
    offsets::{Identity, Offsets},
    settings::GroupConfig,
};
use crate::{
    client::error::{ClientError, Result},
    wire::ErrorCode,
};

/// Offsets that are waiting to be committed.
#[derive(Clone, Debug)]
pub struct Order {
    /// A sequence number that increases with each commit.
    pub number: u64,
    /// The member ID and generation to commit with.
    pub identity: Identity,
    /// The offsets to commit.
    pub offsets: Offsets,
    /// When to stop retrying.
    pub deadline: Instant,
}

/// What the heartbeat thread must do next.
#[derive(Debug)]
pub enum Duty {
    /// Wait until this time, or indefinitely with `None`, unless the state changes.
    Rest(Option<Instant>),
    /// Commit offsets.
    Commit(Order),
    /// Send a heartbeat.
    Beat(Identity),
    /// Check whether the JoinGroup response has arrived.
    Look,
    /// Send a LeaveGroup request.
    Leave(Identity),
    /// Stop the thread.
    End,
}

/// The schedule of one member's heartbeats and commits.
#[derive(Debug)]
pub struct Desk {
    heartbeat_interval: Duration,
    max_poll_interval: Duration,
    member: Option<Identity>,
    /// The identity to leave with during a join, when no heartbeats are sent.
    joining: Option<Identity>,
    /// Whether the heartbeat thread watches for the JoinGroup response between polls.
    is_watching: bool,
    /// When to send the next heartbeat or check for that response.
    next_beat: Instant,
    polled: Instant,
    order: Option<Order>,
    not_before: Instant,
    last_number: u64,
    done: (u64, Result<()>),
    refusal: Option<ErrorCode>,
    is_leaving: bool,
    is_closing: bool,
}

impl Desk {
    /// Creates the scheduler of a member that has not joined yet.
    #[must_use]
    pub fn new(config: &GroupConfig, now: Instant) -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(config.heartbeat_interval_ms),
            max_poll_interval: config.max_poll_interval(),
            member: None,
            joining: None,
            is_watching: false,
            next_beat: now,
            polled: now,
            order: None,
            not_before: now,
            last_number: 0,
            done: (0, Ok(())),
            refusal: None,
            is_leaving: false,
            is_closing: false,
        }
    }

    /// Returns the action that is due at `now`. A returned commit is dequeued; see
    /// [`HeartbeatScheduler::put_back`].
    pub fn duty(&mut self, now: Instant) -> Duty {
        if self.not_before <= now
            && let Some(order) = self.order.take()
        {
            return Duty::Commit(order);
        }
        let is_late = now.saturating_duration_since(self.polled) >= self.max_poll_interval;
        let is_out = self.member.is_some() && (is_late || self.is_leaving)
            || self.joining.is_some() && self.is_leaving;
        if is_out || (self.is_closing && self.order.is_none()) {
            // A static member's place is kept for it: who goes without a word comes back.
            return match self.member.take().or(self.joining.take()) {
                Some(member) => {
                    self.refusal = Some(ErrorCode::UnknownMemberId);
                    if member.instance_id.is_none() { Duty::Leave(member) } else { self.duty(now) }
                }
                None => Duty::End,
            };
        }
        let order = self.order.is_some().then_some(self.not_before);
        let is_due = self.next_beat <= now;
        if is_due {
            self.next_beat = now + self.heartbeat_interval;
        }
        let Some(member) = &self.member else {
            let look = self.is_watching.then_some(self.next_beat);
            let rest = Duty::Rest(look.into_iter().chain(order).min());
            return if is_due && self.is_watching { Duty::Look } else { rest };
        };
        if is_due {
            return Duty::Beat(member.clone());
        }
        let times = [Some(self.next_beat), Some(self.polled + self.max_poll_interval), order];
        Duty::Rest(times.into_iter().flatten().min())
    }

    /// The caller polls at `now`.
    pub fn polled(&mut self, now: Instant) {
        self.polled = now;
    }

    /// Sends heartbeats as `member` from `now` on.
    pub fn belong(&mut self, member: Identity, now: Instant) {
        (self.member, self.joining) = (Some(member), None);
        (self.refusal, self.is_leaving, self.is_watching) = (None, false, false);
        self.next_beat = now + self.heartbeat_interval;
    }

    /// Like [`HeartbeatScheduler::belong`], but a heartbeat is due at once, because the JoinGroup
    /// response may have waited between polls.
    pub fn let_in(&mut self, member: Identity, now: Instant) {
        self.belong(member, now);
        self.next_beat = now;
    }

    /// Starts or stops watching for the JoinGroup response.
    pub fn watch(&mut self, is_watching: bool, now: Instant) {
        self.is_watching = is_watching && self.member.is_none();
        if self.is_watching {
            self.next_beat = now + self.heartbeat_interval;
        }
    }

    /// Suspends heartbeats while `member` joins. A new member has no ID yet.
    pub fn join(&mut self, member: Identity) {
        (self.member, self.refusal, self.is_leaving) = (None, None, false);
        self.joining = Some(member).filter(|member| !member.member_id.is_empty());
    }

    /// Takes a refusal that ends the membership of this generation, once.
    pub fn take_refusal(&mut self) -> Option<ErrorCode> {
        self.refusal.take()
    }

    /// The coordinator has refused what was said as `identity`. What was said before the member
    /// joined again means nothing any more.
    pub fn refused(&mut self, identity: &Identity, code: ErrorCode) {
        if self.member.as_ref() == Some(identity) {
            // The others wait for it to join; until its caller polls, it shows that it lives.
            if code != ErrorCode::RebalanceInProgress {
                self.member = None;
            }
            self.refusal = Some(code);
        }
    }

    /// A commit as `identity` was refused with `code`; some codes are about the member.
    pub fn refused_as_member(&mut self, identity: &Identity, code: ErrorCode) {
        let is_about_member = matches!(
            code,
            ErrorCode::RebalanceInProgress
                | ErrorCode::IllegalGeneration
                | ErrorCode::UnknownMemberId
                | ErrorCode::FencedInstanceId
        );
        if is_about_member {
            self.refused(identity, code);
        }
    }

    /// Queues a commit and returns its number. It absorbs a commit that is still queued.
    pub fn order(&mut self, identity: Identity, offsets: Offsets, deadline: Instant) -> u64 {
        self.last_number += 1;
        let number = self.last_number;
        let mut order = Order { number, identity, offsets, deadline };
        if let Some(before) = self.order.take() {
            add_older(&mut order, before);
        }
        self.order = Some(order);
        number
    }

    /// Requeues `commit` for a retry at `at`, or fails it if that is past its deadline.
    pub fn put_back(&mut self, order: Order, error: ClientError, at: Instant) {
        if at >= order.deadline {
            return self.finish(order.number, Err(error));
        }
        self.not_before = at;
        match &mut self.order {
            Some(newer) => add_older(newer, order),
            None => self.order = Some(order),
        }
    }

    /// Records the result of the commit `number`.
    pub fn finish(&mut self, number: u64, result: Result<()>) {
        self.done = (number, result);
    }

    /// Whether a commit is queued or in flight.
    #[must_use]
    pub fn has_orders(&self) -> bool {
        self.done.0 < self.last_number
    }

    /// Returns the result of the commit `number`, or of a later commit that absorbed it.
    #[must_use]
    pub fn outcome(&self, number: u64) -> Option<Result<()>> {
        (self.done.0 >= number).then(|| self.done.1.clone())
    }

    /// Leaves the group.
    pub fn leave(&mut self) {
        self.is_leaving = true;
    }

    /// Finishes the queued commit, leaves the group and stops.
    pub fn close(&mut self) {
        self.is_closing = true;
    }
}

/// Merges the offsets of an older commit by the same member into `commit`. Newer offsets win.
fn add_older(order: &mut Order, older: Order) {
    if order.identity == older.identity {
        let newer = std::mem::replace(&mut order.offsets, older.offsets);
        order.offsets.extend(newer);
    }
}

#[cfg(test)]
mod tests {
    use super::{super::offsets::Committed, *};
    use crate::client::error::Kind;

    fn identity(instance_id: Option<&str>) -> Identity {
        let instance_id = instance_id.map(str::to_owned);
        Identity { member_id: "me".to_owned(), generation: 1, instance_id }
    }

    fn desk(start: Instant, instance_id: Option<&str>) -> Desk {
        let mut desk = Desk::new(&GroupConfig::default(), start);
        desk.belong(identity(instance_id), start);
        desk
    }

    fn offsets(list: &[(i32, i64)]) -> Offsets {
        list.iter().map(|(index, at)| (("t".into(), *index), Committed::at(*at))).collect()
    }

    #[test]
    fn a_member_beats_until_nobody_polls() {
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let mut desk = desk(start, None);
        assert!(matches!(desk.duty(start), Duty::Rest(Some(at)) if at == after(3_000)));
        assert!(matches!(desk.duty(after(3_000)), Duty::Beat(_)));
        assert!(matches!(desk.duty(after(3_001)), Duty::Rest(Some(at)) if at == after(6_000)));
        desk.polled(after(10_000));
        assert!(matches!(desk.duty(after(300_000)), Duty::Beat(_)));
        assert!(matches!(desk.duty(after(310_000)), Duty::Leave(_)));
        assert_eq!(desk.take_refusal(), Some(ErrorCode::UnknownMemberId));
        assert!(matches!(desk.duty(after(320_000)), Duty::Rest(None)));
    }

    #[test]
    fn a_static_member_goes_without_a_word() {
        let start = Instant::now();
        let mut desk = desk(start, Some("lasting"));
        desk.close();
        assert!(matches!(desk.duty(start), Duty::End));
    }

    /// The others waited for it until its session was over.
    #[test]
    fn who_ends_while_it_joins_leaves_too() {
        let start = Instant::now();
        let mut desk = desk(start, None);
        desk.join(identity(None));
        assert!(matches!(desk.duty(start), Duty::Rest(None)));
        desk.close();
        assert!(matches!(desk.duty(start), Duty::Leave(member) if member == identity(None)));
        assert!(matches!(desk.duty(start), Duty::End));
    }

    /// Who worked on in the middle of a rebalance for longer than its session was thrown out.
    #[test]
    fn a_member_that_was_let_in_beats_though_nobody_polls() {
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let mut desk = desk(start, None);
        desk.join(identity(None));
        desk.watch(true, start);
        assert!(matches!(desk.duty(start), Duty::Rest(Some(at)) if at == after(3_000)));
        assert!(matches!(desk.duty(after(3_000)), Duty::Look));
        assert!(matches!(desk.duty(after(3_001)), Duty::Rest(Some(at)) if at == after(6_000)));
        assert!(matches!(desk.duty(after(6_000)), Duty::Look));
        let next = Identity { generation: 2, ..identity(None) };
        desk.let_in(next.clone(), after(6_000));
        assert!(matches!(desk.duty(after(6_000)), Duty::Beat(member) if member == next));
        assert!(matches!(desk.duty(after(6_001)), Duty::Rest(Some(at)) if at == after(9_000)));
        desk.join(next);
        desk.watch(true, after(7_000));
        desk.watch(false, after(7_000));
        assert!(matches!(desk.duty(after(20_000)), Duty::Rest(None)), "its caller looks");
    }

    #[test]
    fn commits_go_before_the_leave_and_newer_ones_take_older_along() {
        let start = Instant::now();
        let deadline = start + Duration::from_secs(60);
        let mut desk = desk(start, None);
        let first = desk.order(identity(None), offsets(&[(0, 1), (1, 1)]), deadline);
        let second = desk.order(identity(None), offsets(&[(0, 2)]), deadline);
        assert!(desk.has_orders());
        desk.close();
        let Duty::Commit(order) = desk.duty(start) else { panic!("a commit comes first") };
        assert_eq!(order.offsets, offsets(&[(0, 2), (1, 1)]));
        let later = start + Duration::from_secs(1);
        let error = ClientError::new(Kind::TimedOut, "slow");
        desk.put_back(order, error.clone(), later);
        assert!(matches!(desk.duty(start), Duty::Rest(Some(at)) if at == later));
        let Duty::Commit(order) = desk.duty(later) else { panic!("it is tried again") };
        assert!(desk.outcome(first).is_none() && desk.has_orders(), "it is on its way");
        desk.put_back(order, error.clone(), deadline);
        assert!(!desk.has_orders());
        assert_eq!(
            (desk.outcome(first), desk.outcome(second)),
            (Some(Err(error.clone())), Some(Err(error)))
        );
        assert!(matches!(desk.duty(deadline), Duty::Leave(_)));
        assert!(matches!(desk.duty(deadline), Duty::End));
    }

    #[test]
    fn a_refusal_of_what_an_earlier_generation_said_is_none() {
        let mut desk = desk(Instant::now(), None);
        let before = Identity { generation: 0, ..identity(None) };
        desk.refused(&before, ErrorCode::IllegalGeneration);
        assert_eq!(desk.take_refusal(), None);
        desk.refused(&identity(None), ErrorCode::RebalanceInProgress);
        assert_eq!(desk.take_refusal(), Some(ErrorCode::RebalanceInProgress));
        assert_eq!(desk.take_refusal(), None, "once");
    }
}
