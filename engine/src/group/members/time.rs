//! The deadlines of members, and the intervals of their heartbeats.
//!
//! Each heartbeat postpones a deadline. So the group only keeps a time before which nobody is due,
//! and checks all members when that time has come.

use std::sync::Arc;

use super::{Member, Members, Protocol};
use crate::{
    group::context::Context,
    limits::{GROUP_CHANGING_MS, HEARTBEAT_ROUND_TRIPS},
};

impl<P: Protocol> Members<P> {
    /// Changes a member's session or local state, and notes its deadline if that is now earlier.
    pub(in crate::group) fn update(&mut self, id: &str, change: impl FnOnce(&mut Member<P>)) {
        let member = self.by_id.get_mut(id).expect("was checked to be a member");
        change(member);
        self.next_due_ms = self.next_due_ms.min(member.due_ms());
    }

    /// The time until a member's next heartbeat. The group setting `name` is `configured_ms`, which
    /// is only the longest interval unless the operator has set it.
    ///
    /// `impatient_round_trip_ms` is given for a client that takes the interval as its timeout. Its
    /// heartbeat waits behind its own commit, which a slow disk or a paused follower can hold for
    /// seconds. Such a member therefore gets a short interval only while its group changes.
    pub(in crate::group) fn next_interval_ms(
        &mut self,
        id: &str,
        (name, configured_ms): (&str, i32),
        impatient_round_trip_ms: Option<i32>,
        context: &Context<'_>,
    ) -> i32 {
        let now_ms = context.now.monotonic_ms;
        if self.changing.0 != self.epoch {
            self.changing = (self.epoch, now_ms + GROUP_CHANGING_MS);
        }
        let least_ms = context.view.topics().and_then(|it| it.least_interval_ms(&self.group, name));
        let member = self.by_id.get_mut(id).expect("was checked to be a member");
        let is_changing = now_ms < self.changing.1 || !member.progress().has_reached(self.epoch);
        let is_paced = is_changing || impatient_round_trip_ms.is_none();
        let Some(least_ms) = least_ms.filter(|_| is_paced) else {
            member.seat = Default::default();
            return configured_ms;
        };
        let timeout_ms = impatient_round_trip_ms.unwrap_or(0).saturating_mul(HEARTBEAT_ROUND_TRIPS);
        let least_ms = least_ms.max(timeout_ms);
        context.pace.interval_ms(&mut member.seat, is_changing, least_ms..=configured_ms)
    }

    /// The members that have missed a deadline. The caller must remove them.
    pub(in crate::group) fn overdue(&mut self, now_ms: u64) -> Vec<Arc<str>> {
        if now_ms < self.next_due_ms {
            return Vec::new();
        }
        let (mut overdue, mut next_due_ms) = (Vec::new(), u64::MAX);
        for (id, member) in &self.by_id {
            match member.due_ms() {
                due_ms if due_ms <= now_ms => overdue.push(id.clone()),
                due_ms => next_due_ms = next_due_ms.min(due_ms),
            }
        }
        self.next_due_ms = next_due_ms;
        overdue
    }

    /// When [`Members::overdue`] may next return a member, in monotonic ms.
    pub(in crate::group) fn wake_at_ms(&self) -> Option<u64> {
        (!self.is_empty()).then_some(self.next_due_ms)
    }
}
