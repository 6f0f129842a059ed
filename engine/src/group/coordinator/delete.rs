//! Deletes groups. A group with many offsets loses them in steps, and the response comes last.
//!
//! Invariant: no call sees or changes a partly deleted group, because it completes the deletion
//! first.

use super::Coordinator;
use crate::{
    coordination::Ticket,
    group::{
        actions::Actions,
        call::{GroupResponse, Refusal},
        state::State,
    },
    limits::{GROUP_DELETED_AT_ONCE_BYTES, GROUP_EXPIRED_PER_CHECK},
};

impl Coordinator {
    /// Deletes a group, and responds to `ticket` now or after the last step.
    pub(super) fn delete(
        &mut self,
        id: &str,
        ticket: Ticket,
        out: &mut Actions,
    ) -> Result<(), Refusal> {
        let entry = self.groups.get(id).ok_or(Refusal::NoSuchGroup)?;
        if entry.state() != State::Empty {
            return Err(Refusal::NotEmpty);
        }
        let earlier = self.deleted_groups.insert(id.to_owned(), ticket);
        assert!(earlier.is_none(), "a call completes an earlier deletion first");
        self.delete_some(id, out);
        Ok(())
    }

    /// Takes the next step for one deleted group, if there is one.
    pub(super) fn continue_group_deletion(&mut self, out: &mut Actions) {
        if let Some(id) = self.deleted_groups.keys().next().cloned() {
            self.delete_some(&id, out);
        }
    }

    fn delete_some(&mut self, id: &str, out: &mut Actions) {
        match self.groups.get_mut(id) {
            Some(entry) if entry.offsets.bytes() > GROUP_DELETED_AT_ONCE_BYTES => {
                entry.offsets.remove_topics(
                    id,
                    |_| true,
                    GROUP_EXPIRED_PER_CHECK,
                    &mut out.records,
                );
                entry.count_offsets(&self.memory);
            }
            _ => self.complete_group_deletion(id, out),
        }
    }

    /// Removes the rest of a group, if it is being deleted.
    pub(super) fn complete_group_deletion(&mut self, id: &str, out: &mut Actions) {
        let Some(ticket) = self.deleted_groups.remove(id) else { return };
        // It may have expired meanwhile.
        if let Some(entry) = self.groups.get_mut(id) {
            entry.delete(&mut out.records);
        }
        self.forget(id);
        out.answers.push((ticket, Ok(GroupResponse::Deleted)));
    }
}
