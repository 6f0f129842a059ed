//! Ties the path of a log directory to the directory that the node has opened there.
//!
//! A mount, an unmount, a rename or a removal can give the path another meaning at any time. Every
//! call that opens or changes a file by its path therefore passes [`check_path`] first. Like the
//! directories' locks, the table belongs to the process. Only threads that may block use it.
//!
//! Invariant: a directory that was lost once stays lost, even if it comes back.

#![expect(clippy::disallowed_methods, reason = "the seam itself: it never runs on a shard")]

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    os::{
        fd::{AsFd, BorrowedFd},
        unix::fs::MetadataExt,
    },
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError, RwLock, Weak},
};

use crate::{
    error::{Error, Result},
    io::{health::DiskHealth, sys},
};

static HELD: RwLock<Vec<Weak<HeldDirectory>>> = RwLock::new(Vec::new());

/// An open file or directory with its path. While it is open, no other gets its inode number.
#[derive(Debug)]
struct Named {
    path: PathBuf,
    file: File,
}

impl Named {
    fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { path: path.to_owned(), file: File::open(path)? })
    }

    fn is_displaced(&self) -> bool {
        is_displaced(self.file.as_fd(), &self.path)
    }
}

/// Whether `path` is known not to lead to `file`. An error of the disk proves nothing.
pub(super) fn is_displaced(file: BorrowedFd<'_>, path: &Path) -> bool {
    match fs::metadata(path) {
        Ok(found) => sys::device_and_inode(file).is_ok_and(|it| it != (found.dev(), found.ino())),
        Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
    }
}

/// A log directory that this process uses.
#[derive(Debug)]
pub struct HeldDirectory {
    root: Named,
    essential: Mutex<Vec<Weak<Named>>>,
    health: DiskHealth,
}

impl HeldDirectory {
    /// Holds the directory at `path` until the result is dropped. Its loss fails `health`. Blocks.
    ///
    /// # Errors
    /// The directory cannot be opened.
    pub fn open(path: &Path, health: DiskHealth) -> Result<Arc<Self>> {
        let root = Named::open(path).map_err(|it| Error::from_io(&path.to_string_lossy(), &it))?;
        let held = Arc::new(Self { root, essential: Mutex::default(), health });
        let mut all = HELD.write().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::downgrade(&held));
        Ok(held)
    }

    /// Checks that the directory and the files that it cannot do without are in place. Blocks.
    ///
    /// # Errors
    /// The directory is lost.
    pub fn check(&self) -> Result<()> {
        self.check_root();
        let essential = self.essential.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for entry in essential {
            let gone = entry.upgrade().filter(|it| it.is_displaced()).map(|it| it.path.clone());
            // Its owner may have released and deleted it meanwhile.
            if let Some(path) = gone.filter(|_| entry.strong_count() > 0) {
                self.lose(&format!("has lost its file {}", path.display()));
            }
        }
        self.health.loss().map_or(Ok(()), |reason| Err(Error::until_restart(reason)))
    }

    fn check_root(&self) {
        if self.health.loss().is_none() && self.root.is_displaced() {
            self.lose("was removed, moved, unmounted or hidden by a mount");
        }
    }

    fn lose(&self, what: &str) {
        self.health.lose_directory(format!(
            "log directory {} {what} while the node was running; the node writes nothing there \
             any more, and what it has acknowledged is in the former files; put the right \
             directory in place, then restart the node",
            self.root.path.display()
        ));
    }
}

/// The innermost held directory that contains `path`.
fn holder_of(path: &Path) -> Option<Arc<HeldDirectory>> {
    let all = HELD.read().unwrap_or_else(PoisonError::into_inner);
    let around = all.iter().filter_map(Weak::upgrade).filter(|it| path.starts_with(&it.root.path));
    around.max_by_key(|it| it.root.path.as_os_str().len())
}

/// Fails if `path` is in a held directory that is lost, so that it may name somebody else's file.
pub(super) fn check_path(path: &Path) -> io::Result<()> {
    let Some(held) = holder_of(path) else { return Ok(()) };
    held.check_root();
    held.health.loss().map_or(Ok(()), |reason| Err(io::Error::other(reason.to_owned())))
}

/// A file without which its log directory counts as lost. Drop this before you delete the file.
#[derive(Debug)]
pub struct EssentialFile {
    _named: Option<Arc<Named>>,
}

impl EssentialFile {
    /// It has no effect outside a held directory. Blocks.
    pub fn open(path: &Path) -> io::Result<Self> {
        let Some(held) = holder_of(path) else { return Ok(Self { _named: None }) };
        let named = Arc::new(Named::open(path)?);
        let mut essential = held.essential.lock().unwrap_or_else(PoisonError::into_inner);
        essential.retain(|it| it.strong_count() > 0);
        essential.push(Arc::downgrade(&named));
        Ok(Self { _named: Some(named) })
    }
}
