//! The deadlines of members.
//!
//! Each heartbeat postpones a deadline. So the group only keeps a time before which nobody is due,
//! and checks all members when that time has come.

use std::sync::Arc;

use super::{Member, Members, Protocol};

impl<P: Protocol> Members<P> {
    /// Changes a member's session or local state, and notes its deadline if that is now earlier.
    pub(in crate::group) fn update(&mut self, id: &str, change: impl FnOnce(&mut Member<P>)) {
        let member = self.by_id.get_mut(id).expect("was checked to be a member");
        change(member);
        self.next_due_ms = self.next_due_ms.min(member.due_ms());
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
