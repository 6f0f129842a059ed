//! A disk in memory that behaves as badly as a real one may.
//!
//! | fault | where | why a correct log survives it |
//! |---|---|---|
//! | operations complete in any order | every call | one write in flight per file; order by await |
//! | a flush covers only writes seen complete before it | `flush`, `sync` | acknowledges no more |
//! | so does a sync of all files and names | `sync_file_system` | begins one after its reads |
//! | a device flush covers only overwrites of initialised extents | `flush` | prepares space |
//! | power cut: an uncovered 512-byte sector stays, goes or tears | crash | chain and CRC cut |
//! | a length, a created name or a rename that was not synced is lost | crash | synced before use |
//! | a directory that was not synced in the one above is lost with all in it | crash | as a name |
//! | a renamed one that was not synced there has its old name again | crash | as a name |
//! | an operation in flight at the cut happened or not | crash | nothing was answered |
//! | EIO or ENOSPC at a chosen operation | [`FakeDisk::fail`] | sticky failure, no second flush |
//! | a write ends at any of its bytes | [`FaultPoint::ShortWrite`] | sticky, then cut as a tear |
//! | a flush inside another call fails | `write_file`, `create_dir` | as any other flush |
//! | no room, no descriptor | [`FakeDisk::set_room`], [`FakeDisk::fail_until_healed`] | waits |
//!
//! Tests corrupt files themselves, as with [`FakeDisk::flip_bit`]. No flush lies.

mod counters;
mod damage;
mod file_system;
pub(crate) mod mount;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet, HashMap},
    future::poll_fn,
    io,
    path::{Path, PathBuf},
    rc::Rc,
    task::{Poll, Waker},
};

use super::{
    Random,
    executor::World,
    fault::{FaultPoint, Faults},
    file::FakeFile,
    inode::{Inode, Survival},
    names::NameChange,
};
use crate::{
    error::FlushFailed,
    io::{Disk, FlushScope, OpenMode, Space, buf::Pool},
    limits::FILE_NAME_BYTES_MAX,
};

/// Result of an operation and who waits for it.
type Slot<T> = (Option<io::Result<T>>, Option<Waker>);

#[derive(Default)]
pub(super) struct DiskState {
    pub(super) inodes: HashMap<u64, Inode>,
    names: BTreeMap<PathBuf, u64>,
    durable_names: BTreeMap<PathBuf, u64>,
    directories: BTreeSet<PathBuf>,
    /// Those of them whose entries no sync of the directory above has covered.
    undurable_directories: BTreeSet<PathBuf>,
    name_changes: Vec<NameChange>,
    /// Directories that were renamed, with no sync of the one above since: old and new path.
    renamed_directories: Vec<(PathBuf, PathBuf)>,
    next_id: u64,
    pub(super) faults: Faults,
    /// Most bytes that all files together may take.
    room_bytes: Option<usize>,
    /// Small files being replaced, each through one temporary file of its name.
    replacing: BTreeSet<PathBuf>,
    /// Flushes begun, and those begun after one failed.
    flushes: u64,
    failed_flushes: u64,
    /// Flushes of any kind begun: of the device, of a file, of a directory.
    pub(super) syncs: u64,
    /// Reads of open files begun.
    pub(super) reads: u64,
    /// Cloned into each open file.
    descriptor: Rc<()>,
    /// Most files that were open at once; clones of one, which share its descriptor, count too.
    open_files_peak: usize,
    /// Where reads take their buffers; without, from outside any pool.
    pub(super) pool: Option<Pool>,
}

impl DiskState {
    pub(super) fn fresh_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    pub(super) fn inject(&mut self, points: &[FaultPoint]) -> io::Result<()> {
        self.faults.meet(points)
    }

    /// Refuses a file, `None` for a new one, the growth to `length` bytes that it has no room for.
    pub(super) fn check_space(&self, file: Option<u64>, length: usize) -> io::Result<()> {
        let before =
            file.and_then(|id| self.inodes.get(&id)).map_or(0, |inode| inode.current.len());
        let grown = length.saturating_sub(before);
        match self.room_bytes {
            Some(room) if grown > 0 && self.used_bytes() + grown > room => {
                Err(io::Error::from_raw_os_error(libc::ENOSPC))
            }
            _ => Ok(()),
        }
    }

    /// As [`DiskState::inject`], where the operation is a flush.
    pub(super) fn inject_flush(&mut self, point: FaultPoint) -> io::Result<()> {
        self.inject(&[point]).map_err(FlushFailed::mark)
    }

    fn length_of(&mut self, path: &Path) -> io::Result<u64> {
        self.inject(&[FaultPoint::Other])?;
        match self.names.get(path) {
            Some(id) => Ok(self.inodes.get(id).map_or(0, |inode| inode.current.len() as u64)),
            None if self.directories.contains(path) => Ok(0),
            None => Err(Self::missing(path)),
        }
    }

    /// Flushes a directory's names, or fails to.
    fn sync_dir(&mut self, dir: &Path) -> io::Result<()> {
        self.syncs += 1;
        self.inject_flush(FaultPoint::SyncDir)?;
        self.sync_names(dir);
        Ok(())
    }

    /// Makes a directory and its parents, each synced in the one above it.
    fn create_dir(&mut self, dir: &Path) -> io::Result<()> {
        let missing: Vec<PathBuf> = dir
            .ancestors()
            .filter(|one| !self.directories.contains(*one))
            .map(Path::to_owned)
            .collect();
        for one in missing.iter().rev() {
            self.directories.insert(one.clone());
            let Some(parent) = one.parent() else { continue };
            self.undurable_directories.insert(one.clone());
            self.sync_dir(parent)?;
        }
        Ok(())
    }

    /// Replaces a file: written aside, synced, renamed, its directory synced. One whose rename is
    /// not synced is there until the power is cut.
    fn write_file(&mut self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.syncs += 1;
        self.inject_flush(FaultPoint::Sync)?;
        let before = self.durable_names.get(path).copied();
        self.put(path, bytes);
        let synced = path.parent().map_or(Ok(()), |parent| self.sync_dir(parent));
        if synced.is_err() {
            self.durable_names.remove(path);
            self.durable_names.extend(before.map(|inode| (path.to_owned(), inode)));
        }
        synced
    }

    fn used_bytes(&self) -> usize {
        let inodes = self.names.values().filter_map(|id| self.inodes.get(id));
        inodes.map(|inode| inode.current.len()).sum()
    }

    fn sync_names(&mut self, dir: &Path) {
        self.undurable_directories.retain(|one| one.parent() != Some(dir));
        self.renamed_directories.retain(|(_, to)| to.parent() != Some(dir));
        let changes = std::mem::take(&mut self.name_changes);
        for change in changes {
            if change.directory() == Some(dir) {
                change.apply(&mut self.durable_names);
            } else {
                self.name_changes.push(change);
            }
        }
    }

    fn change_name(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.name_changes.push(change);
    }

    fn missing(path: &Path) -> io::Error {
        io::Error::new(io::ErrorKind::NotFound, path.display().to_string())
    }

    fn entries(&self, dir: &Path) -> Vec<String> {
        let files = self.names.keys();
        let all = files.chain(&self.directories).filter(|path| path.parent() == Some(dir));
        let names: BTreeSet<String> =
            all.filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect();
        names.into_iter().collect()
    }

    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        if to.file_name().is_some_and(|name| name.len() > FILE_NAME_BYTES_MAX) {
            return Err(io::Error::from_raw_os_error(libc::ENAMETOOLONG));
        }
        if self.names.contains_key(from) {
            self.change_name(NameChange::Rename(from.to_owned(), to.to_owned()));
            return Ok(());
        }
        if self.directories.contains(to) && !self.entries(to).is_empty() {
            return Err(io::Error::from_raw_os_error(libc::ENOTEMPTY));
        }
        if !self.directories.remove(from) {
            return Err(Self::missing(from));
        }
        self.move_directory(from, to);
        self.renamed_directories.push((from.to_owned(), to.to_owned()));
        Ok(())
    }

    /// Gives a directory that is out of its place another one, with all that is in it.
    fn move_directory(&mut self, from: &Path, to: &Path) {
        self.directories.insert(to.to_owned());
        if self.undurable_directories.remove(from) {
            self.undurable_directories.insert(to.to_owned());
        }
        for names in [&mut self.names, &mut self.durable_names] {
            let inside: Vec<PathBuf> =
                names.keys().filter(|path| path.parent() == Some(from)).cloned().collect();
            for path in inside {
                let moved = path.file_name().map(|name| to.join(name));
                let inode = names.remove(&path);
                names.extend(moved.zip(inode));
            }
        }
    }

    /// Gives directories their old names back whose new ones were not synced, the last ones first.
    fn lose_directory_names(&mut self, random: &mut Random) {
        let renamed = std::mem::take(&mut self.renamed_directories);
        let kept = if renamed.is_empty() { 0 } else { random.below(renamed.len() + 1) };
        for (from, to) in renamed.iter().skip(kept).rev() {
            if !self.directories.contains(from) && self.directories.remove(to) {
                self.move_directory(to, from);
            }
        }
    }

    /// Replaces a file as if by rename and directory sync.
    fn put(&mut self, path: &Path, bytes: &[u8]) {
        let id = self.fresh_id();
        self.inodes.insert(id, Inode::of_durable(bytes));
        // Undurable changes of its name are overtaken.
        self.name_changes.retain(|change| match change {
            NameChange::Link(name, _) | NameChange::Unlink(name) => name != path,
            NameChange::Rename(..) => true,
        });
        self.names.insert(path.to_owned(), id);
        self.durable_names.insert(path.to_owned(), id);
    }

    fn restart(&mut self) {
        self.faults.heal();
        self.replacing.clear();
        self.failed_flushes = 0;
    }

    fn crash(&mut self, random: &mut Random) {
        let keep = [0, 30, 50, 90, 100][random.below(5)];
        let survival = Survival { keep, tear: [0, 20][random.below(2)] };
        let kept_names = random.below(self.name_changes.len() + 1);
        for change in self.name_changes.drain(..).take(kept_names) {
            change.apply(&mut self.durable_names);
        }
        self.lose_directory_names(random);
        let lost = std::mem::take(&mut self.undurable_directories);
        for gone in lost.into_iter().filter(|_| random.chance(50)) {
            self.directories.retain(|path| !path.starts_with(&gone));
            self.durable_names.retain(|path, _| !path.starts_with(&gone));
        }
        self.names = self.durable_names.clone();
        let reachable: BTreeSet<u64> = self.names.values().copied().collect();
        self.inodes.retain(|id, _| reachable.contains(id));
        let ids: BTreeSet<u64> = self.inodes.keys().copied().collect();
        for id in ids {
            if let Some(inode) = self.inodes.get_mut(&id) {
                inode.crash(random, survival);
            }
        }
        self.restart();
    }
}

/// The disk of a [`super::Sim`]; clones are the same disk.
#[derive(Clone)]
pub struct FakeDisk {
    pub(super) world: Rc<World>,
    pub(super) state: Rc<RefCell<DiskState>>,
    scope: FlushScope,
    has_durable_writes: bool,
}

impl FakeDisk {
    pub(super) fn new(world: Rc<World>, seed: u64) -> Self {
        // One world in eight has a disk whose flush covers single files only.
        let scope = if seed % 8 == 7 { FlushScope::File } else { FlushScope::Disk };
        Self { world, state: Rc::default(), scope, has_durable_writes: seed % 4 == 3 }
    }

    pub(super) fn after_crash(&self, world: Rc<World>, random: &mut Random) -> Self {
        let mut state = std::mem::take(&mut *self.state.borrow_mut());
        state.crash(random);
        Self { world, state: Rc::new(RefCell::new(state)), ..*self }
    }

    pub(super) fn after_kill(&self, world: Rc<World>) -> Self {
        let mut state = std::mem::take(&mut *self.state.borrow_mut());
        state.inodes.values_mut().for_each(Inode::reap_all);
        state.restart();
        Self { world, state: Rc::new(RefCell::new(state)), ..*self }
    }

    /// Lets all files together take `bytes` at most from now on: beyond it, ENOSPC.
    pub fn set_room(&self, bytes: usize) {
        self.state.borrow_mut().room_bytes = Some(bytes);
    }

    /// Bytes that all files take.
    #[must_use]
    pub fn used_bytes(&self) -> usize {
        self.state.borrow().used_bytes()
    }

    /// Takes the buffers of reads from `pool` from now on, as a real disk does.
    pub fn read_into(&self, pool: &Pool) {
        self.state.borrow_mut().pool = Some(pool.clone());
    }

    /// The durable-or-not content of a file as readers see it.
    #[must_use]
    pub fn content(&self, path: &Path) -> Option<Vec<u8>> {
        let state = self.state.borrow();
        let inode = state.names.get(path)?;
        Some(state.inodes.get(inode)?.current.clone())
    }

    /// Changes a file behind everybody's back, or makes it: bit rot, foreign files.
    pub fn edit(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = self.content(path).unwrap_or_default();
        change(&mut bytes);
        self.state.borrow_mut().put(path, &bytes);
    }

    /// Names in a directory, now.
    #[must_use]
    pub fn names(&self, dir: &Path) -> Vec<String> {
        self.state.borrow().entries(dir)
    }

    /// Does `work` at a moment of the executor's choice; the caller waits.
    pub(super) async fn operation<T: 'static>(
        &self,
        work: impl FnOnce(&mut DiskState) -> io::Result<T> + 'static,
    ) -> io::Result<T> {
        let slot: Rc<RefCell<Slot<T>>> = Rc::new(RefCell::new((None, None)));
        let (target, state) = (slot.clone(), self.state.clone());
        self.world.operations.borrow_mut().push(Box::new(move || {
            let result = work(&mut state.borrow_mut());
            let waker = {
                let mut target = target.borrow_mut();
                target.0 = Some(result);
                target.1.take()
            };
            if let Some(waker) = waker {
                waker.wake();
            }
        }));
        poll_fn(|context| {
            let mut slot = slot.borrow_mut();
            match slot.0.take() {
                Some(result) => Poll::Ready(result),
                None => {
                    slot.1 = Some(context.waker().clone());
                    Poll::Pending
                }
            }
        })
        .await
    }

    async fn other<T: 'static>(
        &self,
        work: impl FnOnce(&mut DiskState) -> io::Result<T> + 'static,
    ) -> io::Result<T> {
        self.operation(|state| {
            state.inject(&[FaultPoint::Other])?;
            work(state)
        })
        .await
    }

    /// As [`FakeDisk::other`], of what opens something.
    async fn opening<T: 'static>(
        &self,
        work: impl FnOnce(&mut DiskState) -> io::Result<T> + 'static,
    ) -> io::Result<T> {
        self.operation(|state| {
            state.inject(&[FaultPoint::Other, FaultPoint::Descriptor])?;
            work(state)
        })
        .await
    }
}

impl Disk for FakeDisk {
    type File = FakeFile;

    fn flush_scope(&self) -> FlushScope {
        self.scope
    }

    fn has_durable_writes(&self) -> bool {
        self.has_durable_writes
    }

    async fn flush(&self) -> io::Result<()> {
        assert!(self.scope == FlushScope::Disk, "this disk's flush covers nothing else");
        let covered: Vec<(u64, Vec<u64>)> = {
            let mut state = self.state.borrow_mut();
            state.flushes += 1;
            state.syncs += 1;
            assert!(state.failed_flushes == 0, "no flush after a failed one");
            state.inodes.iter().map(|(id, inode)| (*id, inode.covered(true))).collect()
        };
        self.world.delay_sync().await;
        self.operation(move |state| {
            if let Err(error) = state.inject_flush(FaultPoint::Flush) {
                state.failed_flushes += 1;
                return Err(error);
            }
            for (id, changes) in covered {
                if let Some(inode) = state.inodes.get_mut(&id) {
                    inode.settle(&changes);
                }
            }
            Ok(())
        })
        .await
    }

    async fn sync_file_system(&self, _reason: &Path) -> io::Result<()> {
        file_system::sync(self).await
    }

    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FakeFile> {
        let path = path.to_owned();
        let id = self
            .opening(move |state| {
                if let Some(id) = state.names.get(&path) {
                    return Ok(*id);
                }
                let parent_exists =
                    path.parent().is_some_and(|parent| state.directories.contains(parent));
                if !matches!(mode, OpenMode::Write | OpenMode::WriteCached) || !parent_exists {
                    return Err(DiskState::missing(&path));
                }
                let id = state.fresh_id();
                state.inodes.insert(id, Inode::default());
                state.change_name(NameChange::Link(path, id));
                Ok(id)
            })
            .await?;
        let mut state = self.state.borrow_mut();
        let descriptor = state.descriptor.clone();
        state.open_files_peak = state.open_files_peak.max(Rc::strong_count(&descriptor) - 1);
        drop(state);
        Ok(FakeFile::new(self.clone(), id, mode, descriptor))
    }

    async fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let dir = dir.to_owned();
        self.opening(move |state| {
            if !state.directories.contains(&dir) {
                return Err(DiskState::missing(&dir));
            }
            Ok(state.entries(&dir))
        })
        .await
    }

    async fn create_dir(&self, dir: &Path) -> io::Result<()> {
        let dir = dir.to_owned();
        self.opening(move |state| state.create_dir(&dir)).await
    }

    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (from, to) = (from.to_owned(), to.to_owned());
        self.other(move |state| state.rename(&from, &to)).await
    }

    async fn remove_file(&self, path: &Path) -> io::Result<()> {
        let path = path.to_owned();
        self.other(move |state| {
            if !state.names.contains_key(&path) {
                return Err(DiskState::missing(&path));
            }
            state.change_name(NameChange::Unlink(path));
            Ok(())
        })
        .await
    }

    async fn remove_dir(&self, path: &Path) -> io::Result<()> {
        let path = path.to_owned();
        self.other(move |state| {
            if !state.entries(&path).is_empty() {
                return Err(io::Error::from_raw_os_error(libc::ENOTEMPTY));
            }
            state.directories.remove(&path);
            state.renamed_directories.retain(|(_, to)| *to != path);
            state.undurable_directories.remove(&path);
            Ok(())
        })
        .await
    }

    async fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let dir = dir.to_owned();
        self.opening(move |state| state.sync_dir(&dir)).await
    }

    async fn file_lengths<const N: usize>(&self, paths: [PathBuf; N]) -> [io::Result<u64>; N] {
        let found = self.operation(move |state| Ok(paths.map(|path| state.length_of(&path))));
        found.await.expect("each file has an answer of its own")
    }

    async fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        let path = path.to_owned();
        self.other(move |state| {
            let inode = state.names.get(&path).and_then(|id| state.inodes.get(id));
            inode.map(|inode| inode.modified_ms).ok_or_else(|| DiskState::missing(&path))
        })
        .await
    }

    async fn space(&self, _dir: &Path) -> io::Result<Space> {
        self.other(|state| {
            let used_bytes = state.used_bytes();
            let total_bytes = state.room_bytes.unwrap_or(usize::MAX);
            let usable_bytes = total_bytes.saturating_sub(used_bytes) as u64;
            Ok(Space { total_bytes: total_bytes as u64, usable_bytes })
        })
        .await
    }

    async fn read_file(&self, path: &Path, cap_bytes: u64) -> io::Result<Vec<u8>> {
        let path = path.to_owned();
        self.operation(move |state| {
            state.inject(&[FaultPoint::ReadFile, FaultPoint::Descriptor])?;
            let id = state.names.get(&path).ok_or_else(|| DiskState::missing(&path))?;
            let bytes = state.inodes.get(id).map(|inode| inode.current.clone());
            let bytes = bytes.unwrap_or_default();
            if bytes.len() as u64 > cap_bytes {
                return Err(io::Error::from(io::ErrorKind::InvalidData));
            }
            Ok(bytes)
        })
        .await
    }

    async fn write_file(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let (path, bytes) = (path.to_owned(), bytes.to_owned());
        let alone = self.state.borrow_mut().replacing.insert(path.clone());
        assert!(alone, "one at a time replaces {}", path.display());
        self.operation(move |state| {
            state.replacing.remove(&path);
            state.inject(&[FaultPoint::Other, FaultPoint::Descriptor])?;
            state.check_space(None, bytes.len())?;
            state.write_file(&path, &bytes)
        })
        .await
    }
}
