//! File operations that recovery, sealing, retention and compaction share.
//!
//! A segment is removed in two steps. First its files are renamed to `.deleted` and the directory
//! is synced, so that no crash brings back half of the segment. Then the files are unlinked.

use std::{io, path::Path};

use super::names::{
    CORRUPT_SUFFIX, DELETED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, SEAL_SUFFIX, TIME_INDEX_SUFFIX,
    file_name,
};
use crate::{io::Disk, types::Offset};

/// Suffixes of a segment's files; the batches go first, as all else means nothing without them.
const SUFFIXES: [&str; 4] = [LOG_SUFFIX, SEAL_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX];

/// Renames the segment's files to `.deleted`, durably; may be repeated.
pub(crate) async fn rename_segment_files<D: Disk>(
    disk: &D,
    dir: &Path,
    base: Offset,
) -> io::Result<()> {
    rename_aside(disk, dir, base).await?;
    disk.sync_dir(dir).await
}

/// Renames the segment's files to `.deleted`; durable once the directory is synced.
pub(crate) async fn rename_aside<D: Disk>(disk: &D, dir: &Path, base: Offset) -> io::Result<()> {
    for suffix in SUFFIXES {
        let path = dir.join(file_name(base, suffix));
        let target = dir.join(file_name(base, suffix) + DELETED_SUFFIX);
        ignore_missing(disk.rename(&path, &target).await)?;
    }
    ignore_missing(disk.remove_file(&dir.join(file_name(base, CORRUPT_SUFFIX))).await)
}

/// Unlinks the segment's renamed files.
pub(crate) async fn unlink_renamed<D: Disk>(disk: &D, dir: &Path, base: Offset) -> io::Result<()> {
    for suffix in SUFFIXES {
        let path = dir.join(file_name(base, suffix) + DELETED_SUFFIX);
        ignore_missing(disk.remove_file(&path).await)?;
    }
    Ok(())
}

/// Both steps at once.
pub(crate) async fn remove_segment_files<D: Disk>(
    disk: &D,
    dir: &Path,
    base: Offset,
) -> io::Result<()> {
    rename_segment_files(disk, dir, base).await?;
    unlink_renamed(disk, dir, base).await
}

/// A file that is gone already is as good as removed or renamed.
pub(crate) fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// The bytes of a file that can be made again from batches: one that is gone, too long, or that the
/// device cannot read, is as good as absent. Lack of descriptors or memory says nothing about it.
pub(crate) async fn read_rebuildable<D: Disk>(
    disk: &D,
    path: &Path,
    cap_bytes: u64,
) -> io::Result<Option<Vec<u8>>> {
    match disk.read_file(path, cap_bytes).await {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.raw_os_error() == Some(libc::EIO) => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(None),
        Err(error) => Err(error),
    }
}
