//! Set-aside records: their size, and their release once they are safe elsewhere or deleted.
//!
//! - `releaser`: the task that decides when a directory is examined, and deletes it.
//! - `comparison`: how much of a directory belongs to the history of the partition's log.
//! - `search`: whether that log has the remaining records at other offsets, or has replaced them.
//! - `committed`: reads of that log.
//!
//! The only evidence is this node's own replica, below its high watermark. Neither a budget nor a
//! timer deletes anything.

mod committed;
mod comparison;
pub(super) mod listing;
pub(in crate::shard) mod releaser;
mod search;

use super::Directories;
use crate::{
    io::{Disk, Env},
    limits::SET_ASIDE_SHARE,
    log::inspect::set_aside::Entry,
    types::SetAsideUsage,
};

impl<E: Env> Directories<E> {
    /// Measures what all shards have set aside in the log directory `at`, if it can be read.
    pub(in crate::shard) async fn set_aside_usage(&self, at: usize) -> Option<SetAsideUsage> {
        let directory = self.context.directories().get(at)?;
        let (disk, path) = (&directory.disk, &directory.path);
        let configured = self.context.image().config().set_aside_max_bytes();
        let max_bytes = match configured {
            Some(bytes) => bytes,
            None => disk.space(path).await.ok()?.total_bytes / SET_ASIDE_SHARE,
        };
        let (entries, mut bytes) = (self.listings.entries(&self.context, at).await?, 0_u64);
        for entry in &entries {
            bytes = bytes.saturating_add(entry.bytes(disk).await);
        }
        Some(SetAsideUsage { entries: entries.len() as u64, bytes, max_bytes })
    }

    /// Whether a second copy of its set-aside records would take over half of the free space of
    /// the log directory `at`.
    pub(in crate::shard) async fn lacks_space_for_copies(&self, at: usize) -> bool {
        let free_bytes = self.free_bytes(at).await;
        self.set_aside_usage(at).await.is_some_and(|usage| usage.bytes > free_bytes / 2)
    }

    /// The space that logs may still use in the log directory `at`.
    async fn free_bytes(&self, at: usize) -> u64 {
        let directory = &self.context.directories()[at];
        let space = directory.disk.space(&directory.path).await;
        space.map_or(0, |it| it.usable_bytes.saturating_sub(it.headroom_bytes()))
    }
}
