//! The groups for which a connection has lately committed offsets without being a member.

use std::{cell::RefCell, collections::HashMap, hash::BuildHasher, time::Duration};

use crate::limits::{AUDIT_COMMIT_MEMORY, AUDIT_COMMITTED_GROUPS};

/// The time of the latest commit, by the hash of its group and its outcome.
#[derive(Clone, Default)]
pub(in crate::handler) struct RecentCommits(RefCell<HashMap<u64, u64>>);

impl RecentCommits {
    /// Notes a commit, and returns whether a recent one had the same group and lowest error code.
    pub(in crate::handler) fn repeats(&self, group: &str, outcome: u16, now_ns: u64) -> bool {
        let mut times = self.0.borrow_mut();
        if times.len() > AUDIT_COMMITTED_GROUPS {
            times.clear();
        }
        let key = times.hasher().hash_one((group, outcome));
        let last_ns = times.insert(key, now_ns);
        last_ns
            .is_some_and(|it| Duration::from_nanos(now_ns.saturating_sub(it)) < AUDIT_COMMIT_MEMORY)
    }
}
