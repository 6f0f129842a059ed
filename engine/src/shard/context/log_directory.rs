//! One directory of `log.dirs`.

use std::{path::PathBuf, sync::Arc};

use crate::{
    io::{Env, buf::Pool, cache_budget::CacheBudget, health::DiskHealth, sticky::StickyDisk},
    limits,
    log::{ClockRecord, JournalOptions, Volume},
};

/// A directory of `log.dirs` as this shard sees it.
pub struct LogDirectory<E: Env> {
    pub(in crate::shard) path: PathBuf,
    pub(in crate::shard) disk: StickyDisk<E::Disk>,
    /// Its flush domain on this shard.
    pub(in crate::shard) volume: Volume<E>,
}

impl<E: Env> LogDirectory<E> {
    /// The directory at `path` on `disk`. `health` is shared by all shards: a failed flush on one
    /// fails the disk on all.
    #[must_use]
    pub fn new(env: &E, pool: &Pool, path: PathBuf, disk: E::Disk, health: DiskHealth) -> Self {
        let tail_budget_bytes = pool.budget_bytes() / limits::TAIL_BUDGET_SHARE;
        let volume = Volume::new(env.clone(), disk, health, tail_budget_bytes);
        Self { path, disk: volume.disk().clone(), volume }
    }

    /// Lets the shard use journals here. [`crate::log::replay_journals`] must have run before.
    pub fn enable_journals(&self, options: JournalOptions) {
        assert_eq!(options.directory, self.path, "a journal is beside the logs that it serves");
        self.volume.enable_journals(options);
    }

    /// Lets the shard cache the batches of this directory in memory, within `budget`.
    pub fn enable_record_cache(&self, budget: Arc<CacheBudget>) {
        self.volume.enable_record_cache(budget);
    }

    /// Expires nothing for `grace_ms` that only the time since the node's `last` run has made old.
    /// Call it before the shard starts.
    pub fn resume_clock(&self, last: &ClockRecord, grace_ms: i64) {
        self.volume.resume_clock(last, grace_ms);
    }

    /// The volume of its logs, for a simulation without a shard.
    #[cfg(feature = "fake-io")]
    #[must_use]
    pub fn volume(&self) -> &Volume<E> {
        &self.volume
    }

    pub(in crate::shard) fn has_failed(&self) -> bool {
        self.disk.health().is_failed()
    }
}
