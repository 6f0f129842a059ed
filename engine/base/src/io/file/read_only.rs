//! Files for tools that only look: no ring, no lock, and no way to change a byte.
//!
//! Every call blocks and is done when it returns, so [`ReadOnlyDisk::wait`] is all the executor
//! that it needs. Never for a shard.

#![expect(clippy::disallowed_methods, reason = "the seam itself, where there is no shard")]

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    rc::Rc,
    task::{Context, Poll, Waker},
};

use super::disk::{list, read_file};
use crate::io::{
    Disk, DiskFile, FlushScope, OpenMode, Space,
    buf::{IoRange, Slice},
    sys,
};

/// All files of this host.
#[derive(Clone, Copy, Debug)]
pub struct ReadOnlyDisk;

/// An open one.
#[derive(Clone, Debug)]
pub struct ReadOnlyFile(Rc<File>);

impl ReadOnlyDisk {
    /// Does `work`. Panics where that waits for anything but this disk.
    pub fn wait<T>(work: impl Future<Output = T>) -> T {
        match Box::pin(work).as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(done) => done,
            Poll::Pending => unreachable!("every call is done when it returns"),
        }
    }
}

/// Methods that would change something.
#[doc(hidden)]
#[macro_export]
macro_rules! refused {
    ($($name:ident($($taken:ty),*) -> $given:ty;)*) => {$(
        async fn $name(&self, $(_: $taken),*) -> io::Result<$given> {
            Err(io::ErrorKind::ReadOnlyFilesystem.into())
        }
    )*};
}
pub use refused;

impl Disk for ReadOnlyDisk {
    type File = ReadOnlyFile;

    refused! {
        flush() -> ();
        create_dir(&Path) -> ();
        rename(&Path, &Path) -> ();
        remove_file(&Path) -> ();
        remove_dir(&Path) -> ();
        sync_dir(&Path) -> ();
        write_file(&Path, &[u8]) -> ();
    }

    fn flush_scope(&self) -> FlushScope {
        FlushScope::File
    }

    async fn open(&self, path: &Path, _: OpenMode) -> io::Result<ReadOnlyFile> {
        Ok(ReadOnlyFile(Rc::new(File::open(path)?)))
    }

    async fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        list(dir)
    }

    async fn file_lengths<const N: usize>(&self, paths: [PathBuf; N]) -> [io::Result<u64>; N] {
        paths.map(|path| Ok(fs::metadata(path)?.len()))
    }

    async fn space(&self, dir: &Path) -> io::Result<Space> {
        sys::space(dir)
    }

    async fn read_file(&self, path: &Path, cap_bytes: u64) -> io::Result<Vec<u8>> {
        read_file(path, cap_bytes)
    }
}

impl DiskFile for ReadOnlyFile {
    refused! {
        write_at(&[IoRange], u64) -> ();
        allocate(u64, u64) -> bool;
        write_zeros(u64, u64) -> ();
        sync() -> ();
        set_length(u64) -> ();
    }

    async fn read_at(&self, offset: u64, length: usize) -> io::Result<Slice> {
        let (mut file, mut bytes) = (&*self.0, Vec::with_capacity(length));
        file.seek(SeekFrom::Start(offset))?;
        file.take(length as u64).read_to_end(&mut bytes)?;
        Ok(Slice::copy_of(&bytes))
    }

    async fn length(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn links(&self) -> io::Result<u64> {
        Ok(std::os::unix::fs::MetadataExt::nlink(&self.0.metadata()?))
    }

    async fn is_overwritable(&self) -> bool {
        false
    }
}
