//! Files by calls that block, for who is no shard: the metadata's writer, a start, an import.
//!
//! One call is one step that can fail, so that a test can put the fake disk behind all of them.
//! Failures are returned as they come, and nothing here tries again.

#![expect(clippy::disallowed_methods, reason = "the seam itself, where there is no shard")]

use std::{
    fmt,
    fs::{self, File, TryLockError},
    io::{self, Read},
    os::{
        fd::AsFd,
        unix::fs::{FileExt, OpenOptionsExt, PermissionsExt},
    },
    path::Path,
};

use super::{copy_on_write, directory, disk, held::check_path};
use crate::io::{
    buf::{Slice, TailBuf},
    sys,
};

/// Reads exactly `length` bytes at `offset` of a file of the host, into memory outside any pool.
pub fn read_slice_at(file: &File, offset: u64, length: usize) -> io::Result<Slice> {
    let mut buffer = TailBuf::unpooled(length);
    while buffer.len() < length {
        let done = buffer.len();
        match sys::read_into_spare(file.as_fd(), &mut buffer, length - done, offset + done as u64) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(count) => buffer.advance(count),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(buffer.freeze())
}

/// The files of the calling thread: the host's, unless a test has mounted the fake disk.
pub fn files() -> &'static dyn Files {
    #[cfg(any(test, feature = "fake-io"))]
    if let Some(fake) = crate::io::fake::Mount::files() {
        return fake;
    }
    &Host
}

/// How [`Files::open`] opens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opening {
    /// A file that is there, for writing.
    Existing,
    /// A file for writing, made if absent.
    Any,
    /// The same, emptied.
    Emptied,
    /// The same, and only its owner can read a new one.
    Private,
    /// A file for writing that must not be there yet.
    New,
    /// A directory, to be synced.
    Directory,
}

/// Names. Every error is the system's; a change is durable once its directory is synced.
pub trait Files {
    /// Opens a file or a directory.
    fn open(&self, path: &Path, how: Opening) -> io::Result<Box<dyn PlainFile>>;
    /// The first `most_bytes` of a file, or all of a shorter one.
    fn read(&self, path: &Path, most_bytes: u64) -> io::Result<Vec<u8>>;
    /// Whether anything has this name.
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// Names of the entries of a directory, sorted.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// Renames a file or a directory.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Lets only the owner read the files in `dir`, if they have modes.
    fn make_private(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }
    /// Removes a file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Makes one directory, which must not be there yet.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;
    /// Sees to it that `dir` is there durably, also where a process that was killed has made it.
    /// A flush that fails in it is marked as one.
    fn create_data_dir(&self, dir: &Path) -> io::Result<()>;
    /// Removes a directory and the files in it.
    fn remove_dir_all(&self, dir: &Path) -> io::Result<()>;
}

/// An open file or directory of [`Files`]. Every error is the system's.
pub trait PlainFile: fmt::Debug + Send {
    /// Writes `bytes` from byte `offset` on; after an error any part of them may be there.
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Fills a new file with at most `most_bytes` of the host's file `source`; returns how many.
    fn copy_from(&self, source: &Path, most_bytes: u64) -> io::Result<u64>;
    /// Its length in bytes.
    fn length(&self) -> io::Result<u64>;
    /// Cuts or extends it to so many bytes.
    fn set_length(&self, bytes: u64) -> io::Result<()>;
    /// Makes all of it durable, of a directory the entries (fsync).
    fn sync_all(&self) -> io::Result<()>;
    /// Takes its lock until it is closed, unless another has it.
    fn try_lock(&self) -> Result<(), TryLockError>;
}

struct Host;

impl Files for Host {
    fn open(&self, path: &Path, how: Opening) -> io::Result<Box<dyn PlainFile>> {
        check_path(path)?;
        let mut options = File::options();
        match how {
            Opening::Existing => options.write(true),
            Opening::Any => options.write(true).create(true).truncate(false),
            Opening::Emptied => options.write(true).create(true).truncate(true),
            Opening::Private => {
                options.write(true).create(true).truncate(true).mode(disk::PRIVATE_MODE)
            }
            Opening::New => options.write(true).create_new(true),
            Opening::Directory => options.read(true),
        };
        let file = options.open(path)?;
        if how == Opening::Private {
            let _best_effort = copy_on_write::disable(&file, path);
        }
        Ok(Box::new(file))
    }

    fn read(&self, path: &Path, most_bytes: u64) -> io::Result<Vec<u8>> {
        check_path(path)?;
        let mut bytes = Vec::new();
        File::open(path)?.take(most_bytes).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        check_path(dir)?;
        disk::list(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        check_path(from)?;
        fs::rename(from, to)
    }

    fn make_private(&self, dir: &Path) -> io::Result<()> {
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let found = entry.metadata()?;
            if found.is_file() && found.permissions().mode() & 0o077 != 0 {
                fs::set_permissions(entry.path(), fs::Permissions::from_mode(disk::PRIVATE_MODE))?;
            }
        }
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        check_path(path)?;
        fs::remove_file(path)
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        check_path(dir)?;
        fs::create_dir(dir)
    }

    fn create_data_dir(&self, dir: &Path) -> io::Result<()> {
        check_path(dir)?;
        directory::create_data_dir(dir)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        check_path(dir)?;
        fs::remove_dir_all(dir)
    }
}

impl PlainFile for File {
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        FileExt::write_all_at(self, bytes, offset)
    }

    fn copy_from(&self, source: &Path, most_bytes: u64) -> io::Result<u64> {
        // From file to file, so that the kernel copies, or shares the blocks.
        io::copy(&mut File::open(source)?.take(most_bytes), &mut &*self)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        self.set_len(bytes)
    }

    fn sync_all(&self) -> io::Result<()> {
        File::sync_all(self)
    }

    fn try_lock(&self) -> Result<(), TryLockError> {
        File::try_lock(self)
    }
}
