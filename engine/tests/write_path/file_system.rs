//! A journaling file system that keeps no data, and only takes the time that a real one would.
//!
//! Creating a file, allocating space and the first write to reserved space change metadata. A sync
//! of such a file waits for a commit of the file system's log, which all changes so far share.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    rc::Rc,
};

use millrace_engine::{
    io::{
        Disk, DiskFile, FlushScope, OpenMode, Space,
        buf::{IoRange, Slice},
    },
    shard::semaphore::Semaphore,
};

use crate::{
    device::{Counters, Device, Model},
    executor::World,
};

/// The CPU time of a request to the device, and of a call that a kernel worker runs.
const REQUEST_NS: u64 = 8_000;
const WORKER_NS: u64 = 15_000;
/// The same for a write to the page cache, without its copy.
const CACHED_WRITE_NS: u64 = 3_000;
/// The bytes of a journal's record that a core copies and checksums in a microsecond.
const JOURNAL_BYTES_PER_US: u64 = 5_000;
/// The kernel splits larger writes.
const REQUEST_BYTES_MAX: u64 = 1 << 20;
const BLOCK_BYTES: u64 = 4_096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A commit of its log is one request.
    Xfs,
    /// A commit is two requests in a row, and one flush covers all overwrites.
    Ext4,
}

pub(crate) struct FileSystem {
    world: Rc<World>,
    kind: Kind,
    device: RefCell<Device>,
    /// Everything takes no time, while a run is set up.
    is_instant: Cell<bool>,
    files: RefCell<BTreeMap<PathBuf, Rc<Inode>>>,
    /// The number of the open transaction, and how many files it has changed.
    transaction: Cell<u64>,
    changed_files: Cell<u64>,
    committed: Cell<u64>,
    committer: Semaphore,
}

#[derive(Default)]
struct Inode {
    length: Cell<u64>,
    /// The blocks before this position have been written.
    written: Cell<u64>,
    /// The last transaction that has changed it.
    transaction: Cell<u64>,
}

impl FileSystem {
    pub(crate) fn new(world: Rc<World>, kind: Kind, model: Model) -> Rc<Self> {
        Rc::new(Self {
            world,
            kind,
            device: RefCell::new(Device::new(model)),
            is_instant: Cell::new(true),
            files: RefCell::default(),
            transaction: Cell::new(1),
            changed_files: Cell::new(0),
            committed: Cell::new(0),
            committer: Semaphore::new(1),
        })
    }

    /// Lets the device have this speed from now on.
    pub(crate) fn set_model(&self, model: Model) {
        self.is_instant.set(false);
        self.device.borrow_mut().model = model;
    }

    /// Lets everything take no time, until the next [`FileSystem::set_model`].
    pub(crate) fn skip_time(&self) {
        self.is_instant.set(true);
    }

    pub(crate) fn counters(&self) -> Counters {
        self.device.borrow().counters
    }

    async fn transfer(&self, bytes: u64) {
        if self.is_instant.get() {
            return;
        }
        self.world.charge(REQUEST_NS);
        let pieces = (0..bytes).step_by(usize::try_from(REQUEST_BYTES_MAX).expect("small"));
        let ends = pieces.map(|at| {
            let percent = 90 + self.world.below(21) as u64;
            let length = REQUEST_BYTES_MAX.min(bytes - at);
            self.device.borrow_mut().transfer(self.world.now_ns(), length, percent)
        });
        self.world.sleep_until(ends.max().unwrap_or(0)).await;
    }

    async fn flush(&self) {
        if !self.is_instant.get() {
            let end_ns = self.device.borrow_mut().flush(self.world.now_ns());
            self.world.sleep_until(end_ns).await;
        }
    }

    fn change(&self, inode: &Inode) {
        let open = self.transaction.get();
        self.changed_files
            .update(|count| count + u64::from(inode.transaction.replace(open) < open));
    }

    async fn sync(&self, transaction: u64) {
        self.world.charge(WORKER_NS);
        if transaction <= self.committed.get() {
            return self.flush().await;
        }
        let _turn = self.committer.acquire(1).await;
        if transaction <= self.committed.get() {
            return;
        }
        let closed = self.transaction.replace(self.transaction.get() + 1);
        let files = self.changed_files.take();
        if self.kind == Kind::Ext4 {
            self.transfer(BLOCK_BYTES * (1 + 2 * files)).await;
        }
        self.flush().await;
        let bytes = if self.kind == Kind::Xfs { 1 + 600 * files } else { 1 };
        self.transfer(bytes.next_multiple_of(BLOCK_BYTES)).await;
        self.committed.set(closed);
    }

    fn inode(&self, path: &Path) -> io::Result<Rc<Inode>> {
        self.files.borrow().get(path).cloned().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn create(&self, path: &Path) -> Rc<Inode> {
        let inode = self.files.borrow_mut().entry(path.to_owned()).or_default().clone();
        self.change(&inode);
        inode
    }
}

#[derive(Clone)]
pub(crate) struct Handle(pub Rc<FileSystem>);

impl Disk for Handle {
    type File = File;

    fn flush_scope(&self) -> FlushScope {
        if self.0.kind == Kind::Ext4 { FlushScope::Disk } else { FlushScope::File }
    }

    fn has_durable_writes(&self) -> bool {
        self.0.device.borrow().model.flush_us == 0
    }

    async fn flush(&self) -> io::Result<()> {
        self.0.sync(0).await;
        Ok(())
    }

    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<File> {
        let inode = match self.0.inode(path) {
            Err(_) if matches!(mode, OpenMode::Write | OpenMode::WriteCached) => {
                self.0.create(path)
            }
            found => found?,
        };
        let is_journal = path.components().count() == 3;
        let is_cached = mode == OpenMode::WriteCached;
        Ok(File { system: self.0.clone(), inode, is_journal, is_cached })
    }

    async fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let files = self.0.files.borrow();
        let inside = files.range(dir.to_owned()..).take_while(|(path, _)| path.starts_with(dir));
        Ok(inside.filter_map(|(path, _)| Some(path.file_name()?.to_str()?.to_owned())).collect())
    }

    async fn create_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let inode = self.0.inode(from)?;
        self.0.change(&inode);
        self.0.files.borrow_mut().insert(to.to_owned(), inode);
        self.remove_file(from).await
    }

    async fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.0.files.borrow_mut().remove(path).map(drop).ok_or(io::ErrorKind::NotFound.into())
    }

    async fn remove_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    async fn sync_dir(&self, _dir: &Path) -> io::Result<()> {
        self.0.sync(self.0.transaction.get()).await;
        Ok(())
    }

    async fn file_lengths<const N: usize>(&self, paths: [PathBuf; N]) -> [io::Result<u64>; N] {
        paths.map(|path| match path.extension() {
            None => Ok(self.0.inode(&path).map_or(0, |inode| inode.length.get())),
            Some(_) => Ok(self.0.inode(&path)?.length.get()),
        })
    }

    async fn space(&self, _dir: &Path) -> io::Result<Space> {
        Ok(Space { total_bytes: 1 << 40, usable_bytes: 1 << 40 })
    }

    /// Nothing is read back in a run, which starts with empty directories.
    async fn read_file(&self, _path: &Path, _cap_bytes: u64) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::NotFound.into())
    }

    async fn write_file(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let file = self.open(path, OpenMode::Write).await?;
        file.write_zeros(0, (bytes.len() as u64).next_multiple_of(BLOCK_BYTES)).await?;
        file.sync().await?;
        self.sync_dir(path).await
    }
}

#[derive(Clone)]
pub(crate) struct File {
    system: Rc<FileSystem>,
    inode: Rc<Inode>,
    is_journal: bool,
    /// Its writes end in the page cache.
    is_cached: bool,
}

fn length_of(ranges: &[IoRange]) -> u64 {
    ranges.iter().map(|range| range.len() as u64).sum()
}

impl File {
    async fn write(&self, offset: u64, length: u64) {
        if self.is_cached {
            return self
                .system
                .world
                .charge(CACHED_WRITE_NS + length * 1_000 / JOURNAL_BYTES_PER_US);
        }
        self.system.transfer(length).await;
        if offset + length > self.inode.written.get() {
            self.inode.written.set(offset + length);
            self.inode.length.update(|before| before.max(offset + length));
            self.system.change(&self.inode);
        }
    }
}

impl DiskFile for File {
    async fn write_at(&self, ranges: &[IoRange], offset: u64) -> io::Result<()> {
        self.write(offset, length_of(ranges)).await;
        Ok(())
    }

    async fn write_durably(&self, ranges: &[IoRange], offset: u64) -> io::Result<()> {
        if self.is_journal {
            self.system.device.borrow_mut().counters.journal_bytes += length_of(ranges);
            self.system.world.charge(length_of(ranges) * 1_000 / JOURNAL_BYTES_PER_US);
        }
        self.write_at(ranges, offset).await?;
        if self.inode.transaction.get() > self.system.committed.get() {
            return self.sync().await;
        }
        self.system.flush().await;
        Ok(())
    }

    async fn allocate(&self, offset: u64, length: u64) -> io::Result<bool> {
        self.system.world.charge(WORKER_NS);
        self.set_length(self.inode.length.get().max(offset + length)).await?;
        Ok(true)
    }

    async fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()> {
        self.system.device.borrow_mut().counters.zero_bytes += length * u64::from(!self.is_cached);
        self.write(offset, length).await;
        Ok(())
    }

    async fn read_at(&self, _offset: u64, _length: usize) -> io::Result<Slice> {
        Ok(Slice::copy_of(&[]))
    }

    async fn sync(&self) -> io::Result<()> {
        self.system.sync(self.inode.transaction.get()).await;
        Ok(())
    }

    async fn set_length(&self, length: u64) -> io::Result<()> {
        self.inode.length.set(length);
        self.system.change(&self.inode);
        Ok(())
    }

    async fn length(&self) -> io::Result<u64> {
        Ok(self.inode.length.get())
    }

    fn links(&self) -> io::Result<u64> {
        Ok(1)
    }

    async fn is_overwritable(&self) -> bool {
        false
    }

    fn flush_covers(&self, offset: u64, length: u64) -> bool {
        self.system.kind == Kind::Ext4 && offset + length <= self.inode.written.get()
    }
}
