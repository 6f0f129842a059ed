//! Makes what recovery has read durable: a killed process may have left it in a cache.
//!
//! A log normally syncs its segment and its directory. While a shard starts with many logs, those
//! that are recovered together share one sync of the whole file system instead.
//!
//! Invariant: a log relies only on a shared sync that began after it asked for one.

use std::{cell::Cell, io, path::Path};

use super::Volume;
use crate::{
    io::{Disk, DiskFile, Env, FlushScope},
    limits::{SHARED_SYNC_SLOW_NS, SHARED_SYNCS_SLOW_MAX},
    log::event::Event,
};

/// The shared syncs of one volume. They run one at a time and are numbered from 1.
#[derive(Default)]
pub(super) struct RecoverySync {
    is_shared: Cell<bool>,
    is_running: Cell<bool>,
    begun: Cell<u64>,
    /// The last one that succeeded.
    completed: Cell<u64>,
    slow: Cell<u32>,
    ended: Event,
}

impl<E: Env> Volume<E> {
    /// Sets whether the logs that are opened share their syncs, if the disk can do that.
    pub(crate) fn share_recovery_syncs(&self, is_shared: bool) {
        let can_share = self.disk().flush_scope() == FlushScope::Disk;
        self.inner.recovery_sync.is_shared.set(is_shared && can_share);
    }

    /// Makes the bytes and the length of `file` durable, and the names in `dir`.
    pub(in crate::log) async fn sync_recovered(
        &self,
        file: &impl DiskFile,
        dir: &Path,
    ) -> io::Result<()> {
        let sync = &self.inner.recovery_sync;
        let needed = sync.begun.get() + 1;
        let is_covered = || sync.completed.get() >= needed;
        sync.ended.wait_for(|| (is_covered() || !sync.is_running.get()).then_some(())).await;
        if is_covered() {
            return Ok(());
        }
        if sync.is_shared.get() {
            return self.run_shared_sync(dir).await;
        }
        file.sync().await?;
        self.disk().sync_dir(dir).await
    }

    /// After a failure the waiting logs call this in turn, and the failed disk refuses them.
    async fn run_shared_sync(&self, dir: &Path) -> io::Result<()> {
        let sync = &self.inner.recovery_sync;
        assert!(!sync.is_running.replace(true), "shared syncs run one at a time");
        sync.begun.update(|begun| begun + 1);
        let began_ns = self.env().monotonic_ns();
        let synced = self.disk().sync_file_system(dir).await;
        if synced.is_ok() {
            assert!(sync.completed.replace(sync.begun.get()) < sync.begun.get(), "each ends once");
        }
        // Each one also waits for the dirty pages of other programs, which may keep writing.
        if self.env().monotonic_ns() - began_ns > SHARED_SYNC_SLOW_NS {
            sync.slow.update(|slow| slow + 1);
        }
        if sync.slow.get() >= SHARED_SYNCS_SLOW_MAX {
            sync.is_shared.set(false);
        }
        sync.is_running.set(false);
        sync.ended.notify();
        synced
    }
}
