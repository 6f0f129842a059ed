//! Expires offsets. A check visits only the groups that have changed since the last one, and those
//! whose oldest offset is due.

use std::collections::BTreeSet;

use super::Coordinator;
use crate::{
    coordination::Now,
    group::{actions::Actions, context::Context, entry::Entry},
    limits::{GROUP_EXPIRED_PER_CHECK, GROUP_STEP_BYTES, GROUPS_PER_STEP},
};

/// Group IDs by their [`Entry::expiry_ms`].
#[derive(Debug, Default)]
pub(super) struct Expiries(BTreeSet<(i64, String)>);

impl Expiries {
    /// Makes the next check visit a group whose members or offsets may have changed.
    pub(super) fn note_change(&mut self, id: &str, entry: &mut Entry) {
        self.set(id, entry, Some(i64::MIN));
    }

    /// The same after a removal of offsets, which makes no other offset expire sooner.
    pub(super) fn note_removal(&mut self, id: &str, entry: &mut Entry) {
        if entry.is_over() {
            self.note_change(id, entry);
        }
    }

    pub(super) fn set(&mut self, id: &str, entry: &mut Entry, at_ms: Option<i64>) {
        let before = std::mem::replace(&mut entry.expiry_ms, at_ms);
        if before != at_ms {
            if let Some(before) = before {
                self.0.remove(&(before, id.to_owned()));
            }
            self.0.extend(at_ms.map(|at_ms| (at_ms, id.to_owned())));
        }
    }

    fn first_due(&self, now: Now) -> Option<String> {
        self.0.first().filter(|it| it.0 <= now.wall_ms - now.jumped_ms).map(|it| it.1.clone())
    }
}

impl Coordinator {
    /// Takes the next step of the check, which stays due until its end.
    pub(super) fn expire_offsets(&mut self, now: Now, out: &mut Actions) {
        let records_max = out.records.len() + GROUP_EXPIRED_PER_CHECK;
        let (mut count, mut bytes) = (0, 0);
        while let Some(id) = self.expiries.first_due(now) {
            let most = records_max.saturating_sub(out.records.len());
            if count == GROUPS_PER_STEP || bytes >= GROUP_STEP_BYTES || most == 0 {
                return;
            }
            let entry = self.groups.get_mut(&id).expect("a forgotten group is not checked");
            (count, bytes) = (count + 1, bytes + entry.offsets_bytes());
            let (settings, memory, pace, view) =
                (&self.settings, &self.memory, &self.pace, &self.view);
            let next_ms =
                entry.expire_offsets(most, &mut Context { settings, memory, pace, now, view, out });
            self.expiries.set(&id, entry, next_ms);
            if entry.is_over() {
                entry.erase_members(&mut out.records);
                self.forget(&id);
            }
        }
        self.next_expiry_check_ms =
            now.monotonic_ms + self.settings.offsets_retention_check_interval_ms;
    }
}
