//! A disk that is written no more once a flush of its file system has failed.
//!
//! All flushes pass here, also those inside other calls, so that no failure of one stays with who
//! met it, and none is tried again. Invariant: after a failure every call that changes something
//! answers with it and does nothing, on all shards; reads go on. What was under way when somebody
//! else's flush failed fails too: the device may have lost it and said so to that flush only.

use std::{
    io,
    path::{Path, PathBuf},
    rc::Rc,
};

use super::{
    Clock, DirChange, Disk, DiskFile, FlushScope, OpenMode, Space,
    buf::{IoRange, Slice},
    health::DiskHealth,
    meter::{Change, Metering},
    overlapping_syncs::{OverlappingSyncs, RunningSync},
    scheduler::{Grant, IoClass, Request, Scheduler},
};
use crate::planted::{Bug, is_planted};

/// A disk that obeys the health of its file system; clones are the same disk.
#[derive(Clone)]
pub struct StickyDisk<D> {
    disk: D,
    health: Rc<DiskHealth>,
    metering: Rc<Metering>,
    scheduler: Rc<Scheduler>,
}

/// An open file of a [`StickyDisk`].
#[derive(Clone)]
pub struct StickyFile<F> {
    file: F,
    path: Rc<Path>,
    health: Rc<DiskHealth>,
    metering: Rc<Metering>,
    scheduler: Rc<Scheduler>,
    /// Without a class, reads and writes start at once.
    class: Option<IoClass>,
    /// `None` with direct I/O, where each write gets its own error.
    syncs: Option<Rc<OverlappingSyncs>>,
}

impl<D: Disk> StickyDisk<D> {
    /// `disk` with the health of its file system, which all who write there share.
    pub fn new(disk: D, health: DiskHealth, clock: impl Clock + Clone + 'static) -> Self {
        let metering = Rc::new(Metering::new(clock.clone()));
        let scheduler = Rc::new(Scheduler::new(health.device(), metering.meter(), clock));
        Self { disk, health: Rc::new(health), metering, scheduler }
    }

    pub fn scheduler(&self) -> &Scheduler {
        &self.scheduler
    }

    /// What this shard waits for at the disk.
    pub fn metering(&self) -> &Metering {
        &self.metering
    }

    /// The health of the file system.
    pub fn health(&self) -> &DiskHealth {
        &self.health
    }

    /// As [`Disk::flush`]; a failure names `path`, by which the operator knows which disk it is.
    pub async fn flush_for(&self, path: &Path) -> io::Result<()> {
        if is_planted(Bug::FlushTwice) && self.disk.flush().await.is_ok() {
            return Ok(());
        }
        timed(&self.health, &self.metering, path, Change::Sync, self.disk.flush()).await
    }
}

/// Does `change` to `path` unless the file system has failed, and fails with it.
fn change<'a, T>(
    health: &'a DiskHealth,
    metering: &'a Metering,
    path: &'a Path,
    change: impl Future<Output = io::Result<T>>,
) -> impl Future<Output = io::Result<T>> {
    timed(health, metering, path, Change::Other, change)
}

/// As [`change`], for a change of a known kind.
async fn timed<T>(
    health: &DiskHealth,
    metering: &Metering,
    path: &Path,
    kind: Change,
    change: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    health.admit()?;
    let _under_way = metering.begin_change(kind);
    health.judge(path, change.await)
}

impl<D: Disk> Disk for StickyDisk<D> {
    type File = StickyFile<D::File>;

    fn for_commits(&self) -> Self {
        Self { disk: self.disk.for_commits(), ..self.clone() }
    }

    fn flush_scope(&self) -> FlushScope {
        self.disk.flush_scope()
    }

    fn has_cheap_overwrites(&self) -> bool {
        self.disk.has_cheap_overwrites()
    }

    fn is_direct(&self) -> bool {
        self.disk.is_direct()
    }

    fn has_durable_writes(&self) -> bool {
        self.disk.has_durable_writes()
    }

    async fn flush(&self) -> io::Result<()> {
        self.flush_for(Path::new("the disk")).await
    }

    async fn sync_file_system(&self, reason: &Path) -> io::Result<()> {
        change(&self.health, &self.metering, reason, self.disk.sync_file_system(reason)).await
    }

    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Self::File> {
        let opening = self.disk.open(path, mode);
        let file = match mode {
            OpenMode::Read | OpenMode::WriteExisting => opening.await?,
            // It makes a file that is absent.
            OpenMode::Write | OpenMode::WriteCached => {
                change(&self.health, &self.metering, path, opening).await?
            }
        };
        let (health, metering) = (self.health.clone(), self.metering.clone());
        let scheduler = self.scheduler.clone();
        let is_buffered = !self.is_direct() || mode == OpenMode::WriteCached;
        let syncs = is_buffered.then(Rc::default);
        Ok(StickyFile { file, path: path.into(), health, metering, scheduler, class: None, syncs })
    }

    fn list(&self, dir: &Path) -> impl Future<Output = io::Result<Vec<String>>> {
        self.disk.list(dir)
    }

    async fn create_dir(&self, dir: &Path) -> io::Result<()> {
        change(&self.health, &self.metering, dir, self.disk.create_dir(dir)).await
    }

    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        change(&self.health, &self.metering, from, self.disk.rename(from, to)).await
    }

    async fn remove_file(&self, path: &Path) -> io::Result<()> {
        change(&self.health, &self.metering, path, self.disk.remove_file(path)).await
    }

    async fn remove_dir(&self, path: &Path) -> io::Result<()> {
        change(&self.health, &self.metering, path, self.disk.remove_dir(path)).await
    }

    async fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        change(&self.health, &self.metering, dir, self.disk.sync_dir(dir)).await
    }

    fn file_lengths<const N: usize>(
        &self,
        paths: [PathBuf; N],
    ) -> impl Future<Output = [io::Result<u64>; N]> {
        self.disk.file_lengths(paths)
    }

    async fn find_displaced(&self, files: Vec<(Self::File, PathBuf)>) -> Vec<usize> {
        let files = files.into_iter().map(|(file, path)| (file.file, path)).collect();
        self.disk.find_displaced(files).await
    }

    fn modified_ms(&self, path: &Path) -> impl Future<Output = io::Result<i64>> {
        self.disk.modified_ms(path)
    }

    fn space(&self, dir: &Path) -> impl Future<Output = io::Result<Space>> {
        self.disk.space(dir)
    }

    fn read_file(&self, path: &Path, cap_bytes: u64) -> impl Future<Output = io::Result<Vec<u8>>> {
        self.disk.read_file(path, cap_bytes)
    }

    async fn write_file(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        change(&self.health, &self.metering, path, self.disk.write_file(path, bytes)).await
    }

    async fn write_files(&self, dir: &Path, files: Vec<(String, Vec<u8>)>) -> io::Result<()> {
        change(&self.health, &self.metering, dir, self.disk.write_files(dir, files)).await
    }

    async fn change_dir(&self, dir: &Path, changes: Vec<DirChange>) -> io::Result<()> {
        change(&self.health, &self.metering, dir, self.disk.change_dir(dir, changes)).await
    }

    async fn write_private_file(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        change(&self.health, &self.metering, path, self.disk.write_private_file(path, bytes)).await
    }
}

impl<F: DiskFile> StickyFile<F> {
    /// A handle of this file whose reads and writes wait for the device's scheduler.
    pub fn scheduled(&self, class: IoClass) -> Self {
        Self { class: Some(class), ..self.clone() }
    }

    async fn admit(&self, request: impl FnOnce(IoClass) -> Request) -> Option<Grant> {
        Some(Box::pin(self.scheduler.admit(request(self.class?))).await)
    }

    /// As [`timed`], for this file.
    fn timed(
        &self,
        kind: Change,
        request: impl Future<Output = io::Result<()>>,
    ) -> impl Future<Output = io::Result<()>> {
        timed(&self.health, &self.metering, &self.path, kind, request)
    }

    /// Notes a request that makes bytes durable. Pass the result to [`StickyFile::confirm`].
    fn begin_sync(&self) -> Option<RunningSync<'_>> {
        self.syncs.as_deref().map(OverlappingSyncs::begin)
    }

    /// A success counts only if no overlapping request on this descriptor has taken the error.
    async fn confirm(&self, running: Option<RunningSync<'_>>) -> io::Result<()> {
        let Some(running) = running else { return Ok(()) };
        running.wait_for_others().await;
        self.health.admit()
    }

    /// Writes to a journal. These bytes are not counted as written, because their segments get
    /// them too. A write that `is_synced` is metered as a flush.
    pub async fn write_journal(
        &self,
        ranges: &[IoRange],
        offset: u64,
        is_synced: bool,
    ) -> io::Result<()> {
        let Self { file, metering, .. } = self;
        if !is_synced {
            return self.timed(Change::CachedWrite, file.write_at(ranges, offset)).await;
        }
        metering.writes().device_bytes.add(ranges.iter().map(|range| range.len() as u64).sum());
        let _in_flight = metering.begin_flush();
        let running = self.begin_sync();
        self.timed(Change::SyncedWrite, file.write_durably(ranges, offset)).await?;
        self.confirm(running).await
    }
}

impl<F: DiskFile> DiskFile for StickyFile<F> {
    async fn write_at(&self, ranges: &[IoRange], offset: u64) -> io::Result<()> {
        let Self { file, metering, scheduler, .. } = self;
        let bytes: usize = ranges.iter().map(IoRange::len).sum();
        let grant = self.admit(|class| Request::write(class, bytes as u64)).await;
        metering.count_written(bytes);
        scheduler.run(grant, || self.timed(Change::Write, file.write_at(ranges, offset))).await
    }

    /// It starts at once, and is metered as a flush.
    async fn write_durably(&self, ranges: &[IoRange], offset: u64) -> io::Result<()> {
        self.metering.count_written(ranges.iter().map(IoRange::len).sum());
        let _in_flight = self.metering.begin_flush();
        let running = self.begin_sync();
        self.timed(Change::SyncedWrite, self.file.write_durably(ranges, offset)).await?;
        self.confirm(running).await
    }

    async fn allocate(&self, offset: u64, length: u64) -> io::Result<bool> {
        change(&self.health, &self.metering, &self.path, self.file.allocate(offset, length)).await
    }

    async fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()> {
        let Self { file, metering, scheduler, .. } = self;
        let grant = self.admit(|class| Request::write(class, length)).await;
        metering.writes().device_bytes.add(length);
        scheduler.run(grant, || self.timed(Change::Write, file.write_zeros(offset, length))).await
    }

    async fn read_at(&self, offset: u64, length: usize) -> io::Result<Slice> {
        let grant = self.admit(|class| Request::read(class, length)).await;
        self.scheduler.run(grant, || self.file.read_at(offset, length)).await
    }

    async fn sync(&self) -> io::Result<()> {
        let running = self.begin_sync();
        self.timed(Change::Sync, self.file.sync()).await?;
        self.confirm(running).await
    }

    async fn set_length(&self, length: u64) -> io::Result<()> {
        change(&self.health, &self.metering, &self.path, self.file.set_length(length)).await
    }

    async fn wait_for_writes(&self) -> bool {
        !self.health.is_failed() && self.file.wait_for_writes().await
    }

    fn length(&self) -> impl Future<Output = io::Result<u64>> {
        self.file.length()
    }

    fn links(&self) -> io::Result<u64> {
        self.file.links()
    }

    fn is_overwritable(&self) -> impl Future<Output = bool> {
        self.file.is_overwritable()
    }

    fn flush_covers(&self, offset: u64, length: u64) -> bool {
        self.file.flush_covers(offset, length)
    }
}
