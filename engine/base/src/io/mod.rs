//! The seam to the kernel: buffers, files, sockets, clocks, tasks and the queues between cores.
//!
//! Owns every system call of the data path. Knows neither segments nor protocols: it moves bytes
//! between buffers and descriptors. Nothing above may name the executor or the ring behind it, nor
//! rely on what only they could offer; `log` runs on a fake [`Env`] in tests.
//!
//! Failure behaviour: errors are returned as the operating system's own, but for those of a flush,
//! which are a `FlushFailed` of `error` wherever one happens; nothing is retried here but
//! interrupted and short transfers.

#[doc(hidden)]
pub mod affinity;
#[doc(hidden)]
pub mod bucket;
#[doc(hidden)]
pub mod buf;
#[doc(hidden)]
pub mod cache_budget;
#[doc(hidden)]
pub mod cgroup;
#[doc(hidden)]
pub mod delay_window;
#[cfg(any(test, feature = "fake-io"))]
#[doc(hidden)]
pub mod fake;
#[doc(hidden)]
pub mod file;
mod free_memory;
#[doc(hidden)]
pub mod health;
#[doc(hidden)]
pub mod link;
mod local;
#[doc(hidden)]
pub mod mesh;
#[doc(hidden)]
pub mod meter;
#[doc(hidden)]
pub mod mounts;
#[doc(hidden)]
pub mod net;
#[doc(hidden)]
pub mod oneshot;
mod overlapping_syncs;
mod port;
mod priority;
#[doc(hidden)]
pub mod probe;
mod race;
#[doc(hidden)]
pub mod rates;
mod ring;
#[doc(hidden)]
pub mod round_trip;
pub mod runtime;
#[doc(hidden)]
pub mod scheduler;
#[doc(hidden)]
pub mod shared_link;
#[doc(hidden)]
pub mod sticky;
mod sys;
#[doc(hidden)]
pub mod topology;

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

#[doc(hidden)]
pub use self::{
    free_memory::total_memory_bytes,
    priority::set_nice,
    race::race,
    sys::{allowed_cpus, keep_on, trim_allocator},
};
use buf::{IoRange, Slice};

/// Time. Wall time stamps records and decides retention; everything else uses monotonic time.
pub trait Clock {
    /// Milliseconds since the Unix epoch; may jump. It is the system clock, unless
    /// [`Clock::replace_wall_clock`] has chosen another.
    fn wall_ms(&self) -> i64;
    /// The same by the system clock.
    fn system_ms(&self) -> i64 {
        self.wall_ms()
    }
    /// Makes the wall time of the whole process the monotonic time plus `origin_ms`, or the system
    /// clock again. A member whose system clock is wrong takes its cluster's time this way.
    fn replace_wall_clock(&self, _origin_ms: Option<i64>) {}
    /// Nanoseconds of a clock that never goes back; comparable between shards of a process.
    fn monotonic_ns(&self) -> u64;
    /// Completes after `duration` of monotonic time.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;
}

/// [`Clock::monotonic_ns`] of the real world, for a thread that is no shard.
pub fn monotonic_ns() -> u64 {
    sys::monotonic_ns()
}

/// The CPU time of the calling thread.
#[must_use]
pub fn thread_cpu_ns() -> u64 {
    sys::thread_cpu_ns()
}

/// Randomness.
pub trait Entropy {
    /// 64 random bits.
    fn next_u64(&self) -> u64;
}

/// Starts tasks on the calling shard. A task that panics ends the process.
pub trait Spawn {
    /// Runs `task` on this shard at normal priority until it completes.
    fn spawn(&self, task: impl Future<Output = ()> + 'static);
    /// As [`Spawn::spawn`], with low shares: zeroing, deletion, read-ahead, retention.
    fn spawn_background(&self, task: impl Future<Output = ()> + 'static);
    /// As [`Spawn::spawn`], without a separate allocation for `task`. It is only for the data path,
    /// because the executor is compiled again for each type of task.
    fn spawn_unboxed(&self, task: impl Future<Output = ()> + 'static) {
        self.spawn(task);
    }
    /// A counter of the nanoseconds in which this shard had work. Without one, it is never full.
    fn busy_ns(&self) -> u64 {
        0
    }
    /// Lets other tasks of this shard run.
    fn yield_now(&self) -> impl Future<Output = ()>;
    /// Runs `work`, which computes long, on another thread; the shard goes on meanwhile. Work that
    /// has not begun when the caller gives up is not done.
    fn run_long<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = T>;
}

/// All that a log needs of the world: cheap to clone, bound to one shard.
pub trait Env: Clock + Entropy + Spawn + Clone + 'static {
    /// The disk of this environment.
    type Disk: Disk;
}

/// One step of [`Disk::change_dir`].
pub enum DirChange {
    /// As [`Disk::create_dir`].
    Create,
    /// As [`Disk::write_file`], with a name and its bytes.
    WriteFile(&'static str, Vec<u8>),
    /// Creates an empty file of this name, unless there is one.
    Touch(String),
    /// As [`Disk::sync_dir`].
    Sync,
    /// Removes the file of this name, if there is one.
    Unlink(String),
    /// Removes the empty directory, if it exists.
    Remove,
}

impl DirChange {
    fn tolerates(&self, error: &io::Error) -> bool {
        matches!(self, Self::Unlink(_) | Self::Remove) && error.kind() == io::ErrorKind::NotFound
    }
}

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// An existing file, for reading only, direct where the disk is.
    Read,
    /// For reading and writing, direct where the disk is; made if absent.
    Write,
    /// As `Write`, an existing file: none is made.
    WriteExisting,
    /// As `Write`, but through the page cache, so writes need no alignment. They run on the
    /// calling thread.
    WriteCached,
}

/// What a flush of one file can be taken to cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlushScope {
    /// [`Disk::flush`] covers every completed overwrite of initialised extents on this disk.
    Disk,
    /// Each file needs its own [`DiskFile::sync`].
    File,
}

/// Room of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// All of it, in bytes.
    pub total_bytes: u64,
    /// What this user may still write, in bytes.
    pub usable_bytes: u64,
}

impl Space {
    /// What the logs leave free for the metadata, recovery and deletions.
    pub fn headroom_bytes(self) -> u64 {
        let (least, most) = crate::limits::HEADROOM_BYTES;
        (self.total_bytes / crate::limits::HEADROOM_SHARE).clamp(least, most)
    }

    /// What a copy of `copy_bytes` from another broker or disk leaves free, so that the other
    /// partitions stay writable.
    #[must_use]
    pub fn copy_reserve_bytes(self, copy_bytes: u64) -> u64 {
        let of_disk = self.total_bytes / crate::limits::COPY_RESERVE_SHARE;
        let of_copy = copy_bytes.saturating_mul(crate::limits::COPY_RESERVE_TIMES);
        2 * self.headroom_bytes() + of_disk.min(of_copy)
    }

    /// Whether a copy that has `copy_bytes` on this file system may go on.
    #[must_use]
    pub fn admits_copy(self, copy_bytes: u64) -> bool {
        self.usable_bytes >= self.copy_reserve_bytes(copy_bytes)
    }
}

/// Ends the name of the temporary file of [`Disk::write_file`], behind the name of the one it
/// replaces. A process that was killed may leave it.
pub const TEMPORARY_SUFFIX: &str = ".tmp";

/// One disk (a directory of `log.dirs`), a flush domain of its own.
///
/// Paths are absolute. Calls other than through [`DiskFile`] may be slow and stay off the hot path.
pub trait Disk: Clone + 'static {
    /// An open file.
    type File: DiskFile;

    /// The same disk, for the calls that a commit may wait for. They do not queue behind the calls
    /// of other handles.
    #[must_use]
    fn for_commits(&self) -> Self {
        self.clone()
    }

    /// Whether one flush covers all files, as the start-up probe found.
    fn flush_scope(&self) -> FlushScope;

    /// Whether overwriting written blocks avoids a journal commit, so that it pays to reuse the
    /// file of a deleted segment.
    fn has_cheap_overwrites(&self) -> bool {
        self.flush_scope() == FlushScope::Disk
    }

    /// Whether its writes bypass the page cache.
    fn is_direct(&self) -> bool {
        true
    }

    /// Whether [`DiskFile::write_durably`] of written blocks is one request, because the device has
    /// FUA or no volatile cache. That only affects its speed.
    fn has_durable_writes(&self) -> bool {
        false
    }

    /// Flushes the device: when it completes, every write of this shard to this disk that had
    /// completed (and been seen by the caller) before the call is durable, provided it overwrote
    /// extents already written and synced. Only for [`FlushScope::Disk`]. A failure is final.
    fn flush(&self) -> impl Future<Output = io::Result<()>>;

    /// Makes everything durable that was completed on this disk before the call: the data and the
    /// lengths of all files, and the entries of all directories. It also waits for the files of
    /// other programs. Only for [`FlushScope::Disk`]. A failure is final, and names `_reason`, the
    /// path that needed it.
    fn sync_file_system(&self, _reason: &Path) -> impl Future<Output = io::Result<()>> {
        async { Err(io::ErrorKind::Unsupported.into()) }
    }

    /// Opens a file. Creating one is durable only after [`Disk::sync_dir`] of its directory.
    fn open(&self, path: &Path, mode: OpenMode) -> impl Future<Output = io::Result<Self::File>>;

    /// Names of the entries of a directory, sorted. None of ours is other than UTF-8: such a one
    /// shows that it is there, and under what it is shown as there is nothing.
    fn list(&self, dir: &Path) -> impl Future<Output = io::Result<Vec<String>>>;
    /// Makes a directory and its parents, durably when it completes. One that exists stays as it
    /// is: the process that made it may have ended before it was durable.
    fn create_dir(&self, dir: &Path) -> impl Future<Output = io::Result<()>>;
    /// Renames a file or directory; durable only after [`Disk::sync_dir`].
    fn rename(&self, from: &Path, to: &Path) -> impl Future<Output = io::Result<()>>;
    /// Removes a file; durable only after [`Disk::sync_dir`].
    fn remove_file(&self, path: &Path) -> impl Future<Output = io::Result<()>>;
    /// Removes an empty directory.
    fn remove_dir(&self, path: &Path) -> impl Future<Output = io::Result<()>>;
    /// Makes the entries of a directory durable.
    fn sync_dir(&self, dir: &Path) -> impl Future<Output = io::Result<()>>;
    /// Lengths of files in bytes, in their order, found in one go and without opening them. A
    /// directory has one too, which says nothing but that it is there.
    fn file_lengths<const N: usize>(
        &self,
        paths: [PathBuf; N],
    ) -> impl Future<Output = [io::Result<u64>; N]>;
    /// As [`Disk::file_lengths`], of one file.
    fn file_length(&self, path: &Path) -> impl Future<Output = io::Result<u64>> {
        let lengths = self.file_lengths([path.to_owned()]);
        async {
            let [length] = lengths.await;
            length
        }
    }
    /// The positions of those open files that are no longer at their paths. A disk that no other
    /// program changes has none.
    fn find_displaced(
        &self,
        _files: Vec<(Self::File, PathBuf)>,
    ) -> impl Future<Output = Vec<usize>> {
        async { Vec::new() }
    }
    /// When the file was last written, in ms since the Unix epoch. A disk that cannot tell returns
    /// `i64::MAX`.
    fn modified_ms(&self, _path: &Path) -> impl Future<Output = io::Result<i64>> {
        async { Ok(i64::MAX) }
    }
    /// The room on the file system that `dir` lies on.
    fn space(&self, dir: &Path) -> impl Future<Output = io::Result<Space>>;
    /// The whole of a small file, at most `cap_bytes` (more is `InvalidData`).
    fn read_file(&self, path: &Path, cap_bytes: u64) -> impl Future<Output = io::Result<Vec<u8>>>;
    /// Replaces a small file so that after a crash either the old or the new bytes are there:
    /// temporary file, sync, rename, directory sync. Durable when it completes.
    fn write_file(&self, path: &Path, bytes: &[u8]) -> impl Future<Output = io::Result<()>>;
    /// As [`Disk::write_file`], for these names in `dir`. They become durable in any order.
    fn write_files(
        &self,
        dir: &Path,
        files: Vec<(String, Vec<u8>)>,
    ) -> impl Future<Output = io::Result<()>> {
        async move {
            for (name, bytes) in files {
                self.write_file(&dir.join(name), &bytes).await?;
            }
            Ok(())
        }
    }
    /// Makes `changes` to `dir` in order, until one fails. A real disk wakes one thread for all.
    fn change_dir(
        &self,
        dir: &Path,
        changes: Vec<DirChange>,
    ) -> impl Future<Output = io::Result<()>> {
        async move {
            for change in changes {
                let changed = match &change {
                    DirChange::Create => self.create_dir(dir).await,
                    DirChange::WriteFile(name, bytes) => {
                        self.write_file(&dir.join(name), bytes).await
                    }
                    DirChange::Touch(name) => {
                        self.open(&dir.join(name), OpenMode::Write).await.map(drop)
                    }
                    DirChange::Sync => self.sync_dir(dir).await,
                    DirChange::Unlink(name) => self.remove_file(&dir.join(name)).await,
                    DirChange::Remove => self.remove_dir(dir).await,
                };
                changed.or_else(|it| if change.tolerates(&it) { Ok(()) } else { Err(it) })?;
            }
            Ok(())
        }
    }
    /// As [`Disk::write_file`], for secrets: if the disk has file modes, only its owner reads it.
    fn write_private_file(
        &self,
        path: &Path,
        bytes: &[u8],
    ) -> impl Future<Output = io::Result<()>> {
        self.write_file(path, bytes)
    }
}

/// An open file of a [`Disk`]; clones share the descriptor, which closes with the last one.
pub trait DiskFile: Clone + 'static {
    /// Writes all ranges one after the other from `offset`. On a direct disk, `offset` and every
    /// range's start and length are multiples of `DIRECT_ALIGNMENT_BYTES`. Completes when the
    /// device has the bytes, not when they are durable. A short write is an error.
    fn write_at(&self, ranges: &[IoRange], offset: u64) -> impl Future<Output = io::Result<()>>;
    /// As [`DiskFile::write_at`] and then [`DiskFile::sync`], but only these bytes need to become
    /// durable. A failure is final.
    fn write_durably(
        &self,
        ranges: &[IoRange],
        offset: u64,
    ) -> impl Future<Output = io::Result<()>> {
        async move {
            self.write_at(ranges, offset).await?;
            self.sync().await
        }
    }
    /// Asks for the space of `[offset, offset + length)` in one piece, where the file system has a
    /// way and it is worth one. Returns whether it did: then the file is that long, and reads as
    /// zeros there. No [`Disk::flush`] covers the first write to such space.
    fn allocate(&self, offset: u64, length: u64) -> impl Future<Output = io::Result<bool>>;
    /// Writes zeros over `[offset, offset + length)`, extending the file; both aligned.
    fn write_zeros(&self, offset: u64, length: u64) -> impl Future<Output = io::Result<()>>;
    /// Reads at most `length` bytes (at most `READ_CHUNK_BYTES` or 1 MiB) from `offset` into one
    /// pooled buffer; shorter only at the end of the file. Any offset and length: a direct file
    /// reads the aligned span around it.
    fn read_at(&self, offset: u64, length: usize) -> impl Future<Output = io::Result<Slice>>;
    /// Makes the file's data and length durable (fdatasync). A failure is final.
    fn sync(&self) -> impl Future<Output = io::Result<()>>;
    /// Cuts or extends the file; durable after [`DiskFile::sync`].
    fn set_length(&self, length: u64) -> impl Future<Output = io::Result<()>>;
    /// Waits for the writes to this file that a killed process has left in flight, as a truncation
    /// does. Returns `false` if it cannot. The file must not be empty. Its bytes do not change.
    fn wait_for_writes(&self) -> impl Future<Output = bool> {
        async { false }
    }
    /// The file's length in bytes.
    fn length(&self) -> impl Future<Output = io::Result<u64>>;
    /// How many names the file has; a backup may be a hard link.
    fn links(&self) -> io::Result<u64>;
    /// Whether [`Disk::flush`] covers a write anywhere in the file, and no copy would see it: all
    /// blocks have been written, and neither they nor the file are shared. In doubt it is not.
    fn is_overwritable(&self) -> impl Future<Output = bool>;
    /// Whether [`Disk::flush`] will cover an overwrite of this range, which the caller has written
    /// and synced earlier. If not, the overwrite needs [`DiskFile::sync`].
    ///
    /// Call it right before each write: another program may have punched a hole in the range, and
    /// after the write the hole is no longer visible.
    fn flush_covers(&self, _offset: u64, _length: u64) -> bool {
        false
    }
}
