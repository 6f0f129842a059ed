//! One directory of `log.dirs` as a shard sees it.

#![expect(
    clippy::disallowed_methods,
    reason = "the seam itself: a failure goes up unchanged, and nothing is tried again"
)]

use std::{
    fs::{self, File, OpenOptions},
    future::poll_fn,
    io::{self, Read, Write},
    os::{
        fd::{AsFd, OwnedFd},
        unix::fs::{MetadataExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
    rc::Rc,
    sync::Arc,
    task::Poll,
};

use super::{
    capabilities::{self, Capabilities},
    directory::{create_dir_durably, sync_dir},
    held::{check_path, is_displaced},
    open_file::RealFile,
    zeros::Zeros,
};
use crate::{
    error::FlushFailed,
    io::{
        DirChange, Disk, FlushScope, OpenMode, Space, TEMPORARY_SUFFIX,
        buf::Pool,
        local::Local,
        ring::{DiskQueue, Ring},
        runtime::blocking::Blocking,
        sys,
    },
};

/// The mode of a file that holds secrets.
pub(super) const PRIVATE_MODE: u32 = 0o600;

/// A disk of one shard; clones share it. Every shard opens its own.
#[derive(Clone)]
pub struct RealDisk {
    pub(super) shared: Rc<Shared>,
    is_for_commits: bool,
}

pub(super) struct Shared {
    pub(super) ring: Rc<Ring>,
    pub(super) queue: DiskQueue,
    pub(super) pool: Pool,
    pub(super) blocking: Blocking,
    pub(super) blocking_for_commits: Blocking,
    pub(super) capabilities: Capabilities,
    pub(super) flush_handle: Arc<OwnedFd>,
    pub(super) zeros: Zeros,
}

impl RealDisk {
    /// Opens the directory `dir` for the calling shard, making it if absent, and finds out what
    /// its file system can do. Leaves one small file there, the flush handle.
    pub async fn open(dir: &Path) -> io::Result<Self> {
        let local = Local::current();
        let path = dir.to_owned();
        let scratch = format!(".direct-probe-{}-{}", std::process::id(), local.port.shard);
        let found = local.blocking.run(move || {
            check_path(&path)?;
            create_dir_durably(&path)?;
            let capabilities = capabilities::examine(&path, &scratch)?;
            let flush_handle = capabilities::flush_handle(&path)?;
            Ok::<_, io::Error>((capabilities, flush_handle.metadata()?.dev(), flush_handle))
        });
        let (capabilities, device, flush_handle) = found.await?;
        let shared = Shared {
            ring: local.ring.clone(),
            queue: local.ring.disk_queue(device)?,
            pool: local.pool.clone(),
            capabilities,
            flush_handle: Arc::new(flush_handle.into()),
            zeros: Zeros::new(),
            blocking: local.blocking.for_device(device, false),
            blocking_for_commits: local.blocking.for_device(device, true),
        };
        Ok(Self { shared: Rc::new(shared), is_for_commits: false })
    }

    /// How this disk is written, for the start-up line: `direct pre-written` (direct writes, one
    /// flush for all files), `direct` (a flush for each file) or `buffered`.
    #[must_use]
    pub fn describe(&self) -> &'static str {
        self.shared.capabilities.describe()
    }

    fn threads(&self) -> &Blocking {
        if self.is_for_commits { &self.shared.blocking_for_commits } else { &self.shared.blocking }
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.threads().run(work).await
    }

    /// Runs `work` on `path`, unless its log directory is no longer the one that was opened.
    async fn at_path<T: Send + 'static>(
        &self,
        path: &Path,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let path = path.to_owned();
        self.blocking(move || check_path(&path).and_then(|()| explained(&path, work(&path)))).await
    }
}

/// An error may come from a log directory that has just been lost. That must be known first, or the
/// error would fail the other directories of the file system too.
fn explained<T>(path: &Path, result: io::Result<T>) -> io::Result<T> {
    result.or_else(|error| check_path(path).and(Err(error)))
}

impl Disk for RealDisk {
    type File = RealFile;

    fn for_commits(&self) -> Self {
        Self { shared: self.shared.clone(), is_for_commits: true }
    }

    fn flush_scope(&self) -> FlushScope {
        self.shared.capabilities.flush_scope
    }

    fn is_direct(&self) -> bool {
        self.shared.capabilities.direct
    }

    fn has_durable_writes(&self) -> bool {
        self.shared.capabilities.durable_writes
    }

    fn has_cheap_overwrites(&self) -> bool {
        self.shared.capabilities.cheap_overwrites
    }

    async fn flush(&self) -> io::Result<()> {
        assert_eq!(self.flush_scope(), FlushScope::Disk, "else each file needs its own sync");
        let Shared { ring, queue, flush_handle, .. } = &*self.shared;
        let flushed = ring.sync_data(*queue, flush_handle).await.0;
        flushed.map(drop).map_err(FlushFailed::mark)
    }

    async fn sync_file_system(&self, _reason: &Path) -> io::Result<()> {
        let handle = self.shared.flush_handle.clone();
        let synced = self.blocking(move || sys::sync_file_system(handle.as_fd())).await;
        synced.map_err(FlushFailed::mark)?;
        // ext4 without a journal writes its last metadata after the device flush of `syncfs`.
        self.flush().await
    }

    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<RealFile> {
        let is_cached = mode == OpenMode::WriteCached;
        let flags = if self.shared.capabilities.direct && !is_cached { libc::O_DIRECT } else { 0 };
        let needs_lock = self.shared.capabilities.needs_defrag_lock && mode != OpenMode::Read;
        // btrfs is never written directly.
        let may_be_btrfs = !self.is_direct() && (mode == OpenMode::Write || is_cached);
        let opened = self.at_path(path, move |path| {
            let mut options = OpenOptions::new();
            options
                .read(true)
                .write(mode != OpenMode::Read)
                .create(mode == OpenMode::Write || is_cached);
            let file = options.custom_flags(flags).open(path)?;
            if mode != OpenMode::Read {
                // A mount may have come between the check and the call.
                check_path(path)?;
            }
            if may_be_btrfs {
                let _best_effort = super::copy_on_write::disable(&file, path);
            }
            if needs_lock {
                // If another program's lock is in the way, that lock keeps e4defrag out instead.
                let _best_effort = sys::take_read_lock(file.as_fd());
            }
            Ok(file)
        });
        Ok(RealFile::new(self.shared.clone(), opened.await?, is_cached))
    }

    async fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.at_path(dir, list).await
    }

    async fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.at_path(dir, create_dir_durably).await
    }

    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let to = to.to_owned();
        self.at_path(from, move |from| fs::rename(from, to)).await
    }

    async fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.at_path(path, |path| fs::remove_file(path)).await
    }

    async fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.at_path(path, |path| fs::remove_dir(path)).await
    }

    async fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.at_path(dir, sync_dir).await
    }

    async fn file_lengths<const N: usize>(&self, paths: [PathBuf; N]) -> [io::Result<u64>; N] {
        let length = |path| Ok(fs::metadata(path)?.len());
        self.threads().run(move || paths.map(length)).await
    }

    async fn find_displaced(&self, files: Vec<(RealFile, PathBuf)>) -> Vec<usize> {
        let files: Vec<_> = files.into_iter().map(|(file, path)| (file.fd(), path)).collect();
        let find = move || {
            let is_gone = |at: &usize| {
                let (fd, path) = &files[*at];
                // The loss of the whole directory is reported once, and not for each file.
                is_displaced(fd.as_fd(), path) && check_path(path).is_ok()
            };
            (0..files.len()).filter(is_gone).collect()
        };
        self.shared.blocking.run(find).await
    }

    async fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        let path = path.to_owned();
        let modified =
            self.blocking(move || explained(&path, fs::metadata(&path))?.modified()).await?;
        let since_epoch = modified.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        Ok(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
    }

    async fn space(&self, dir: &Path) -> io::Result<Space> {
        let dir = dir.to_owned();
        self.blocking(move || explained(&dir, sys::space(&dir))).await
    }

    async fn read_file(&self, path: &Path, cap_bytes: u64) -> io::Result<Vec<u8>> {
        self.at_path(path, move |path| read_file(path, cap_bytes)).await
    }

    async fn write_file(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let bytes = copy_in_turns(bytes).await;
        self.at_path(path, move |path| replace_file(path, &bytes, 0o666)).await
    }

    async fn write_files(&self, dir: &Path, files: Vec<(String, Vec<u8>)>) -> io::Result<()> {
        self.at_path(dir, move |dir| {
            for (name, bytes) in files {
                write_and_rename(&dir.join(name), &bytes, 0o666)?;
            }
            sync_dir(dir)
        })
        .await
    }

    async fn change_dir(&self, dir: &Path, changes: Vec<DirChange>) -> io::Result<()> {
        self.at_path(dir, move |dir| changes.iter().try_for_each(|it| change_dir(dir, it))).await
    }

    async fn write_private_file(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let bytes = bytes.to_owned();
        self.at_path(path, move |path| replace_file(path, &bytes, PRIVATE_MODE)).await
    }
}

fn change_dir(dir: &Path, change: &DirChange) -> io::Result<()> {
    // A mount may have come since the last change.
    check_path(dir)?;
    let changed = match change {
        DirChange::Create => create_dir_durably(dir),
        DirChange::WriteFile(name, bytes) => replace_file(&dir.join(name), bytes, 0o666),
        DirChange::Touch(name) => {
            File::options().append(true).create(true).open(dir.join(name)).map(drop)
        }
        DirChange::Sync => sync_dir(dir),
        DirChange::Unlink(name) => fs::remove_file(dir.join(name)),
        DirChange::Remove => fs::remove_dir(dir),
    };
    changed.or_else(|it| if change.tolerates(&it) { Ok(()) } else { Err(it) })
}

/// Lets other tasks run between the pieces, because a producer snapshot can have 50 MB.
async fn copy_in_turns(bytes: &[u8]) -> Vec<u8> {
    let mut pieces = bytes.chunks(crate::limits::FILE_BYTES_COPIED_PER_TURN);
    let mut copy = Vec::with_capacity(bytes.len());
    poll_fn(|context| {
        copy.extend_from_slice(pieces.next().unwrap_or_default());
        if copy.len() == bytes.len() {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
    copy
}

/// See [`Disk::list`]; blocks.
pub(super) fn list(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort_unstable();
    Ok(names)
}

/// See [`Disk::read_file`]; blocks.
pub(super) fn read_file(path: &Path, cap_bytes: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(cap_bytes.saturating_add(1)).read_to_end(&mut bytes)?;
    if u64::try_from(bytes.len()).is_ok_and(|length| length <= cap_bytes) {
        return Ok(bytes);
    }
    let text = format!("{}: the file is longer than {cap_bytes} bytes, its limit", path.display());
    Err(io::Error::new(io::ErrorKind::InvalidData, text))
}

fn replace_file(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    write_and_rename(path, bytes, mode)?;
    path.parent().map_or(Ok(()), sync_dir)
}

fn write_and_rename(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(TEMPORARY_SUFFIX);
    let mut file =
        File::options().write(true).create(true).truncate(true).mode(mode).open(&temporary)?;
    if let Err(error) = file.write_all(bytes) {
        // On a full disk it takes what others could use, and its directory could not be removed.
        let _may_stay = fs::remove_file(&temporary);
        return Err(error);
    }
    file.sync_all().map_err(FlushFailed::mark)?;
    check_path(path)?;
    fs::rename(&temporary, path)
}
