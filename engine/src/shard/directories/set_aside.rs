//! The budget for set-aside records. It never causes a deletion.

use std::rc::Rc;

use crate::{
    io::{Disk, Env},
    limits::{SET_ASIDE_RECHECK_NS, SET_ASIDE_SHARE},
    log::inspect::set_aside::Entry,
    shard::context::Context,
    types::SetAsideUsage,
};

/// The set-aside records in a shard's log directories.
pub(in crate::shard) struct SetAside<E: Env> {
    context: Rc<Context<E>>,
}

impl<E: Env> SetAside<E> {
    pub(in crate::shard) fn new(context: Rc<Context<E>>) -> Self {
        Self { context }
    }

    /// Whether a follower in the log directory `at` may set records aside. If not, it keeps its
    /// log as it is, and asks again.
    pub(in crate::shard) async fn may_grow(&self, at: usize) -> bool {
        let (directory, now_ns) =
            (&self.context.directories()[at], || self.context.env().monotonic_ns());
        if directory.over_budget_ns.get().is_some_and(|ns| now_ns() < ns + SET_ASIDE_RECHECK_NS) {
            return false;
        }
        let is_over = self.usage(at).await.is_some_and(SetAsideUsage::is_over_budget);
        if directory.over_budget_ns.replace(is_over.then(now_ns)).is_none() && is_over {
            crate::notice!(
                error: "millrace: the set-aside records in {} exceed millrace.set.aside.max.bytes, \
                 so followers that must set more aside stay out of sync; restore and discard them \
                 with `millrace log set-aside`",
                directory.path.display()
            );
        }
        !is_over
    }

    /// Measures what all shards have set aside in the log directory `at`, if it can be read.
    pub(in crate::shard) async fn usage(&self, at: usize) -> Option<SetAsideUsage> {
        let directory = self.context.directories().get(at)?;
        let (disk, path) = (&directory.disk, &directory.path);
        let max_bytes = match self.context.image().config().set_aside_max_bytes() {
            Some(bytes) => bytes,
            None => disk.space(path).await.ok()?.total_bytes / SET_ASIDE_SHARE,
        };
        let (entries, mut bytes) = (Entry::all_in(disk, path).await.ok()?, 0_u64);
        for entry in &entries {
            bytes = bytes.saturating_add(entry.bytes(disk).await);
        }
        Some(SetAsideUsage::new(entries.len() as u64, bytes, max_bytes))
    }
}
