//! A [`Medium`] as a file, by FUSE. A loop device on it turns each block write into a write and
//! each flush of its cache into an fsync, whoever asked for them and however: io_uring included.
//!
//! Invariant: the kernel caches nothing of the file.

use std::{
    fs::File,
    io,
    path::Path,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, UNIX_EPOCH},
};

use fuser::{
    BackgroundSession, Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags,
    INodeNo, LockOwner, OpenFlags, ReplyAttr, ReplyData, ReplyEmpty, ReplyOpen, ReplyWrite,
    Request, WriteFlags,
};

use super::medium::{Medium, Refused};

/// The file, which a thread serves until this is dropped.
pub(crate) struct Device {
    served: Served,
    _mounted: BackgroundSession,
}

impl Device {
    /// Shows `medium` at `path`.
    pub(crate) fn plug(medium: Medium, path: &Path) -> io::Result<Self> {
        File::create(path)?;
        let served = Served(Arc::new(Mutex::new(medium)));
        let mounted = fuser::spawn_mount(served.clone(), path, &Config::default())?;
        Ok(Self { served, _mounted: mounted })
    }

    /// The medium; no request is served while it is held.
    pub(crate) fn medium(&self) -> MutexGuard<'_, Medium> {
        self.served.medium()
    }

    /// Takes the medium out of the kernel's reach.
    pub(crate) fn unplug(self) -> Medium {
        std::mem::take(&mut self.medium())
    }
}

/// A file system whose root is its only file.
#[derive(Clone)]
struct Served(Arc<Mutex<Medium>>);

impl Served {
    fn medium(&self) -> MutexGuard<'_, Medium> {
        self.0.lock().expect("a medium does not panic")
    }
}

fn index(offset: u64) -> usize {
    usize::try_from(offset).unwrap_or(usize::MAX)
}

/// Describes a regular file of `size` bytes that only root can use.
pub(crate) fn reply_as_file(reply: ReplyAttr, ino: INodeNo, size: u64) {
    let attributes = FileAttr {
        ino,
        size,
        blocks: 0,
        atime: UNIX_EPOCH,
        mtime: UNIX_EPOCH,
        ctime: UNIX_EPOCH,
        crtime: UNIX_EPOCH,
        kind: FileType::RegularFile,
        perm: 0o600,
        nlink: 1,
        uid: 0,
        gid: 0,
        rdev: 0,
        flags: 0,
        blksize: 4096,
    };
    reply.attr(&Duration::from_secs(3600), &attributes);
}

impl Filesystem for Served {
    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply_as_file(reply, ino, self.medium().bytes().len() as u64);
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let medium = self.medium();
        let rest = medium.bytes().get(index(offset)..).unwrap_or_default();
        reply.data(rest.get(..size as usize).unwrap_or(rest));
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match self.medium().write(index(offset), data) {
            Ok(()) => reply.written(u32::try_from(data.len()).expect("FUSE counts in 32 bits")),
            Err(Refused) => reply.error(Errno::EIO),
        }
    }

    fn fsync(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        match self.medium().flush() {
            Ok(()) => reply.ok(),
            Err(Refused) => reply.error(Errno::EIO),
        }
    }
}
