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
    error::{ClientError, Result},
    wire::ErrorCode,
};

/// Offsets that are waiting to be committed.
#[derive(Clone, Debug)]
pub(crate) struct PendingCommit {
    /// A sequence number that increases with each commit.
    pub(crate) number: u64,
    /// The member ID and generation to commit with.
    pub(crate) identity: Identity,
    /// The offsets to commit.
    pub(crate) offsets: Offsets,
    /// When to stop retrying.
    pub(crate) deadline: Instant,
}

/// What the heartbeat thread must do next.
#[derive(Debug)]
pub(crate) enum Action {
    /// Wait until this time, or indefinitely with `None`, unless the state changes.
    Wait(Option<Instant>),
    /// Commit offsets.
    Commit(PendingCommit),
    /// Send a heartbeat.
    Heartbeat(Identity),
    /// Check whether the JoinGroup response has arrived.
    CheckJoin,
    /// Send a LeaveGroup request.
    Leave(Identity),
    /// Stop the thread.
    Stop,
}

/// The schedule of one member's heartbeats and commits.
#[derive(Debug)]
pub(crate) struct HeartbeatScheduler {
    heartbeat_interval: Duration,
    max_poll_interval: Duration,
    member: Option<Identity>,
    /// The identity to leave with during a join, when no heartbeats are sent.
    joining: Option<Identity>,
    /// Whether the heartbeat thread watches for the JoinGroup response between polls.
    is_watching: bool,
    /// When to send the next heartbeat or check for that response.
    next_heartbeat: Instant,
    polled: Instant,
    commit: Option<PendingCommit>,
    not_before: Instant,
    last_number: u64,
    done: (u64, Result<()>),
    refusal: Option<ErrorCode>,
    is_leaving: bool,
    is_closing: bool,
}

impl HeartbeatScheduler {
    /// Creates the scheduler of a member that has not joined yet.
    pub(crate) fn new(config: &GroupConfig, now: Instant) -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(config.heartbeat_interval_ms),
            max_poll_interval: config.max_poll_interval(),
            member: None,
            joining: None,
            is_watching: false,
            next_heartbeat: now,
            polled: now,
            commit: None,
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
    pub(crate) fn action(&mut self, now: Instant) -> Action {
        if self.not_before <= now
            && let Some(commit) = self.commit.take()
        {
            return Action::Commit(commit);
        }
        let is_late = now.saturating_duration_since(self.polled) >= self.max_poll_interval;
        let is_out = self.member.is_some() && (is_late || self.is_leaving)
            || self.joining.is_some() && self.is_leaving;
        if is_out || (self.is_closing && self.commit.is_none()) {
            // A static member's place is kept for it: who goes without a word comes back.
            return match self.member.take().or(self.joining.take()) {
                Some(member) => {
                    self.refusal = Some(ErrorCode::UnknownMemberId);
                    if member.instance_id.is_none() {
                        Action::Leave(member)
                    } else {
                        self.action(now)
                    }
                }
                None => Action::Stop,
            };
        }
        let commit = self.commit.is_some().then_some(self.not_before);
        let is_due = self.next_heartbeat <= now;
        if is_due {
            self.next_heartbeat = now + self.heartbeat_interval;
        }
        let Some(member) = &self.member else {
            let check_join = self.is_watching.then_some(self.next_heartbeat);
            let wait = Action::Wait(check_join.into_iter().chain(commit).min());
            return if is_due && self.is_watching { Action::CheckJoin } else { wait };
        };
        if is_due {
            return Action::Heartbeat(member.clone());
        }
        let times = [Some(self.next_heartbeat), Some(self.polled + self.max_poll_interval), commit];
        Action::Wait(times.into_iter().flatten().min())
    }

    /// The caller polls at `now`.
    pub(crate) fn polled(&mut self, now: Instant) {
        self.polled = now;
    }

    /// Sends heartbeats as `member` from `now` on.
    pub(crate) fn belong(&mut self, member: Identity, now: Instant) {
        (self.member, self.joining) = (Some(member), None);
        (self.refusal, self.is_leaving, self.is_watching) = (None, false, false);
        self.next_heartbeat = now + self.heartbeat_interval;
    }

    /// Like [`HeartbeatScheduler::belong`], but a heartbeat is due at once, because the JoinGroup
    /// response may have waited between polls.
    pub(crate) fn let_in(&mut self, member: Identity, now: Instant) {
        self.belong(member, now);
        self.next_heartbeat = now;
    }

    /// Starts or stops watching for the JoinGroup response.
    pub(crate) fn watch(&mut self, is_watching: bool, now: Instant) {
        self.is_watching = is_watching && self.member.is_none();
        if self.is_watching {
            self.next_heartbeat = now + self.heartbeat_interval;
        }
    }

    /// Suspends heartbeats while `member` joins. A new member has no ID yet.
    pub(crate) fn join(&mut self, member: Identity) {
        (self.member, self.refusal, self.is_leaving) = (None, None, false);
        self.joining = Some(member).filter(|member| !member.member_id.is_empty());
    }

    /// Takes a refusal that ends the membership of this generation, once.
    pub(crate) fn take_refusal(&mut self) -> Option<ErrorCode> {
        self.refusal.take()
    }

    /// The coordinator has refused what was said as `identity`. What was said before the member
    /// joined again means nothing any more.
    pub(crate) fn refused(&mut self, identity: &Identity, code: ErrorCode) {
        if self.member.as_ref() == Some(identity) {
            // The others wait for it to join; until its caller polls, it shows that it lives.
            if code != ErrorCode::RebalanceInProgress {
                self.member = None;
            }
            self.refusal = Some(code);
        }
    }

    /// A commit as `identity` was refused with `code`; some codes are about the member.
    pub(crate) fn refused_as_member(&mut self, identity: &Identity, code: ErrorCode) {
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
    pub(crate) fn queue_commit(
        &mut self,
        identity: Identity,
        offsets: Offsets,
        deadline: Instant,
    ) -> u64 {
        self.last_number += 1;
        let number = self.last_number;
        let mut commit = PendingCommit { number, identity, offsets, deadline };
        if let Some(before) = self.commit.take() {
            add_older(&mut commit, before);
        }
        self.commit = Some(commit);
        number
    }

    /// Requeues `commit` for a retry at `at`, or fails it if that is past its deadline.
    pub(crate) fn put_back(&mut self, commit: PendingCommit, error: ClientError, at: Instant) {
        if at >= commit.deadline {
            return self.finish(commit.number, Err(error));
        }
        self.not_before = at;
        match &mut self.commit {
            Some(newer) => add_older(newer, commit),
            None => self.commit = Some(commit),
        }
    }

    /// Records the result of the commit `number`.
    pub(crate) fn finish(&mut self, number: u64, result: Result<()>) {
        self.done = (number, result);
    }

    /// Whether a commit is queued or in flight.
    pub(crate) fn has_pending_commits(&self) -> bool {
        self.done.0 < self.last_number
    }

    /// Returns the result of the commit `number`, or of a later commit that absorbed it.
    pub(crate) fn outcome(&self, number: u64) -> Option<Result<()>> {
        (self.done.0 >= number).then(|| self.done.1.clone())
    }

    /// Leaves the group.
    pub(crate) fn leave(&mut self) {
        self.is_leaving = true;
    }

    /// Finishes the queued commit, leaves the group and stops.
    pub(crate) fn close(&mut self) {
        self.is_closing = true;
    }
}

/// Merges the offsets of an older commit by the same member into `commit`. Newer offsets win.
fn add_older(commit: &mut PendingCommit, older: PendingCommit) {
    if commit.identity == older.identity {
        let newer = std::mem::replace(&mut commit.offsets, older.offsets);
        commit.offsets.extend(newer);
    }
}

#[cfg(test)]
mod tests {
    use super::{super::offsets::Committed, *};
    use crate::error::Kind;

    fn identity(instance_id: Option<&str>) -> Identity {
        let instance_id = instance_id.map(str::to_owned);
        Identity { member_id: "me".to_owned(), generation: 1, instance_id }
    }

    fn scheduler(start: Instant, instance_id: Option<&str>) -> HeartbeatScheduler {
        let mut scheduler = HeartbeatScheduler::new(&GroupConfig::default(), start);
        scheduler.belong(identity(instance_id), start);
        scheduler
    }

    fn offsets(list: &[(i32, i64)]) -> Offsets {
        list.iter().map(|(index, at)| (("t".into(), *index), Committed::at(*at))).collect()
    }

    #[test]
    fn a_member_beats_until_nobody_polls() {
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let mut scheduler = scheduler(start, None);
        assert!(matches!(scheduler.action(start), Action::Wait(Some(at)) if at == after(3_000)));
        assert!(matches!(scheduler.action(after(3_000)), Action::Heartbeat(_)));
        assert!(
            matches!(scheduler.action(after(3_001)), Action::Wait(Some(at)) if at == after(6_000))
        );
        scheduler.polled(after(10_000));
        assert!(matches!(scheduler.action(after(300_000)), Action::Heartbeat(_)));
        assert!(matches!(scheduler.action(after(310_000)), Action::Leave(_)));
        assert_eq!(scheduler.take_refusal(), Some(ErrorCode::UnknownMemberId));
        assert!(matches!(scheduler.action(after(320_000)), Action::Wait(None)));
    }

    #[test]
    fn a_static_member_goes_without_a_word() {
        let start = Instant::now();
        let mut scheduler = scheduler(start, Some("lasting"));
        scheduler.close();
        assert!(matches!(scheduler.action(start), Action::Stop));
    }

    /// The others waited for it until its session was over.
    #[test]
    fn who_ends_while_it_joins_leaves_too() {
        let start = Instant::now();
        let mut scheduler = scheduler(start, None);
        scheduler.join(identity(None));
        assert!(matches!(scheduler.action(start), Action::Wait(None)));
        scheduler.close();
        assert!(
            matches!(scheduler.action(start), Action::Leave(member) if member == identity(None))
        );
        assert!(matches!(scheduler.action(start), Action::Stop));
    }

    /// Who worked on in the middle of a rebalance for longer than its session was thrown out.
    #[test]
    fn a_member_that_was_let_in_beats_though_nobody_polls() {
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let mut scheduler = scheduler(start, None);
        scheduler.join(identity(None));
        scheduler.watch(true, start);
        assert!(matches!(scheduler.action(start), Action::Wait(Some(at)) if at == after(3_000)));
        assert!(matches!(scheduler.action(after(3_000)), Action::CheckJoin));
        assert!(
            matches!(scheduler.action(after(3_001)), Action::Wait(Some(at)) if at == after(6_000))
        );
        assert!(matches!(scheduler.action(after(6_000)), Action::CheckJoin));
        let next = Identity { generation: 2, ..identity(None) };
        scheduler.let_in(next.clone(), after(6_000));
        assert!(
            matches!(scheduler.action(after(6_000)), Action::Heartbeat(member) if member == next)
        );
        assert!(
            matches!(scheduler.action(after(6_001)), Action::Wait(Some(at)) if at == after(9_000))
        );
        scheduler.join(next);
        scheduler.watch(true, after(7_000));
        scheduler.watch(false, after(7_000));
        assert!(matches!(scheduler.action(after(20_000)), Action::Wait(None)), "its caller looks");
    }

    #[test]
    fn commits_go_before_the_leave_and_newer_ones_take_older_along() {
        let start = Instant::now();
        let deadline = start + Duration::from_secs(60);
        let mut scheduler = scheduler(start, None);
        let first = scheduler.queue_commit(identity(None), offsets(&[(0, 1), (1, 1)]), deadline);
        let second = scheduler.queue_commit(identity(None), offsets(&[(0, 2)]), deadline);
        assert!(scheduler.has_pending_commits());
        scheduler.close();
        let Action::Commit(commit) = scheduler.action(start) else {
            panic!("a commit comes first")
        };
        assert_eq!(commit.offsets, offsets(&[(0, 2), (1, 1)]));
        let later = start + Duration::from_secs(1);
        let error = ClientError::new(Kind::TimedOut, "slow");
        scheduler.put_back(commit, error.clone(), later);
        assert!(matches!(scheduler.action(start), Action::Wait(Some(at)) if at == later));
        let Action::Commit(commit) = scheduler.action(later) else { panic!("it is tried again") };
        assert!(
            scheduler.outcome(first).is_none() && scheduler.has_pending_commits(),
            "it is on its way"
        );
        scheduler.put_back(commit, error.clone(), deadline);
        assert!(!scheduler.has_pending_commits());
        assert_eq!(
            (scheduler.outcome(first), scheduler.outcome(second)),
            (Some(Err(error.clone())), Some(Err(error)))
        );
        assert!(matches!(scheduler.action(deadline), Action::Leave(_)));
        assert!(matches!(scheduler.action(deadline), Action::Stop));
    }

    #[test]
    fn a_refusal_of_what_an_earlier_generation_said_is_none() {
        let mut scheduler = scheduler(Instant::now(), None);
        let before = Identity { generation: 0, ..identity(None) };
        scheduler.refused(&before, ErrorCode::IllegalGeneration);
        assert_eq!(scheduler.take_refusal(), None);
        scheduler.refused(&identity(None), ErrorCode::RebalanceInProgress);
        assert_eq!(scheduler.take_refusal(), Some(ErrorCode::RebalanceInProgress));
        assert_eq!(scheduler.take_refusal(), None, "once");
    }
}
