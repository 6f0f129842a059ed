//! The fake disk behind the calls that block ([`crate::io::file::plain`]), for one thread.
//!
//! Each call is one step of [`FaultPoint::Any`] and is done when it returns. A write that meets a
//! fault ends at any of its bytes. Locks are not modelled: there is one process.

use std::{
    cell::RefCell,
    fs::TryLockError,
    io,
    path::{Path, PathBuf},
};

use super::{
    super::{Random, fault::FaultPoint, inode::Change, names::NameChange},
    DiskState, FakeDisk,
};
use crate::{
    error::FlushFailed,
    io::file::plain::{Files, Opening, PlainFile},
};

thread_local! {
    static MOUNTED: RefCell<Option<FakeDisk>> = const { RefCell::new(None) };
}

/// Keeps a fake disk in the place of the host's files until it is dropped.
pub struct Mount(());

impl Mount {
    /// Mounts `disk` for the calling thread.
    pub fn of(disk: FakeDisk) -> Self {
        assert!(MOUNTED.replace(Some(disk)).is_none(), "one disk at a time");
        Self(())
    }

    /// Its files, if one is mounted.
    pub(in crate::io) fn files() -> Option<&'static dyn Files> {
        MOUNTED.with_borrow(Option::is_some).then_some(&Mounted)
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        MOUNTED.take();
    }
}

fn with_disk<T>(work: impl FnOnce(&mut DiskState) -> T) -> T {
    MOUNTED.with_borrow(|disk| work(&mut disk.as_ref().expect("it is mounted").state.borrow_mut()))
}

fn step<T>(work: impl FnOnce(&mut DiskState) -> io::Result<T>) -> io::Result<T> {
    with_disk(|state| state.inject(&[FaultPoint::Other]).and_then(|()| work(state)))
}

/// A step that is a flush.
fn flush(work: impl FnOnce(&mut DiskState)) -> io::Result<()> {
    with_disk(|state| {
        assert!(state.failed_flushes == 0, "no flush after a failed one");
        let met = state.inject(&[FaultPoint::Sync]);
        state.failed_flushes += u64::from(met.is_err());
        met.map(|()| work(state))
    })
}

fn need_directory(state: &DiskState, dir: &Path) -> io::Result<()> {
    let is_there = dir.parent().is_none() || state.directories.contains(dir);
    if is_there { Ok(()) } else { Err(DiskState::missing(dir)) }
}

fn parent(path: &Path) -> &Path {
    path.parent().expect("the root is neither made nor opened")
}

fn change(state: &mut DiskState, inode: u64, change: Change) {
    let id = state.fresh_id();
    let inode = state.inodes.get_mut(&inode).expect("an open file stays");
    inode.apply(id, change);
    inode.reap(id);
}

fn in_memory(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

struct Mounted;

#[derive(Debug)]
enum Opened {
    File(u64),
    Directory(PathBuf),
}

impl Files for Mounted {
    fn open(&self, path: &Path, how: Opening) -> io::Result<Box<dyn PlainFile>> {
        let opened = step(|state| match (state.names.get(path).copied(), how) {
            (_, Opening::Directory) => {
                need_directory(state, path).map(|()| Opened::Directory(path.to_owned()))
            }
            (None, Opening::Existing) => Err(DiskState::missing(path)),
            (Some(_), Opening::New) => Err(io::ErrorKind::AlreadyExists.into()),
            (Some(inode), Opening::Emptied | Opening::Private) => {
                change(state, inode, Change::Length(0));
                Ok(Opened::File(inode))
            }
            (Some(inode), _) => Ok(Opened::File(inode)),
            (None, _) => {
                need_directory(state, parent(path))?;
                let inode = state.fresh_id();
                state.inodes.entry(inode).or_default();
                state.change_name(NameChange::Link(path.to_owned(), inode));
                Ok(Opened::File(inode))
            }
        });
        Ok(Box::new(opened?))
    }

    fn read(&self, path: &Path, most_bytes: u64) -> io::Result<Vec<u8>> {
        step(|state| {
            let inode = state.names.get(path).ok_or_else(|| DiskState::missing(path))?;
            let bytes = &state.inodes[inode].current;
            Ok(bytes[..bytes.len().min(in_memory(most_bytes))].to_vec())
        })
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        step(|state| Ok(state.names.contains_key(path) || state.directories.contains(path)))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        step(|state| need_directory(state, dir).map(|()| state.entries(dir)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        step(|state| state.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        step(|state| {
            state.names.get(path).ok_or_else(|| DiskState::missing(path))?;
            state.change_name(NameChange::Unlink(path.to_owned()));
            Ok(())
        })
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        step(|state| {
            need_directory(state, parent(dir))?;
            if !state.directories.insert(dir.to_owned()) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            state.undurable_directories.insert(dir.to_owned());
            Ok(())
        })
    }

    fn create_data_dir(&self, dir: &Path) -> io::Result<()> {
        if !self.exists(dir)? {
            self.create_dir(dir)?;
        }
        self.open(parent(dir), Opening::Directory)?.sync_all().map_err(FlushFailed::mark)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.list(dir)?.iter().try_for_each(|name| self.remove_file(&dir.join(name)))?;
        step(|state| {
            // Names are paths here: no old one may turn up in the next directory of this name.
            state.sync_names(dir);
            state.directories.remove(dir);
            state.renamed_directories.retain(|(_, to)| to != dir);
            state.undurable_directories.remove(dir);
            Ok(())
        })
    }
}

impl Opened {
    fn inode(&self) -> u64 {
        match self {
            Self::File(inode) => *inode,
            Self::Directory(dir) => panic!("{} is a directory", dir.display()),
        }
    }
}

impl PlainFile for Opened {
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        with_disk(|state| {
            let met = state.inject(&[FaultPoint::Write]);
            let written = match met {
                Ok(()) => bytes.len(),
                // The disk is gone for good.
                Err(_) if state.faults.is_at(FaultPoint::Any) => 0,
                Err(_) => Random::new(state.fresh_id()).below(bytes.len()),
            };
            if written > 0 {
                let write = Change::Write(in_memory(offset), bytes[..written].to_vec());
                change(state, self.inode(), write);
            }
            met
        })
    }

    #[expect(clippy::disallowed_methods, reason = "the source is a file of the host")]
    fn copy_from(&self, source: &Path, most_bytes: u64) -> io::Result<u64> {
        let mut bytes = step(|_| std::fs::read(source))?;
        bytes.truncate(in_memory(most_bytes));
        self.write_all_at(&bytes, 0).map(|()| bytes.len() as u64)
    }

    fn length(&self) -> io::Result<u64> {
        step(|state| Ok(state.inodes[&self.inode()].current.len() as u64))
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        step(|state| {
            change(state, self.inode(), Change::Length(in_memory(bytes)));
            Ok(())
        })
    }

    fn sync_all(&self) -> io::Result<()> {
        match self {
            Self::File(_) => flush(|state| {
                let inode = state.inodes.get_mut(&self.inode()).expect("an open file stays");
                inode.settle(&inode.covered(false));
            }),
            Self::Directory(dir) => flush(|state| state.sync_names(dir)),
        }
    }

    fn try_lock(&self) -> Result<(), TryLockError> {
        step(|_| Ok(())).map_err(TryLockError::Error)
    }
}
