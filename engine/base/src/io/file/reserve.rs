//! The reserve file of a log directory holds disk space against other programs.
//!
//! The node deletes it if the disk fills up all the same. The space that comes free is less than
//! the logs' headroom, so it goes to the metadata, to startup and to deletions.

#![expect(clippy::disallowed_methods, reason = "the seam itself: it never runs on a shard")]

use std::{
    fs::{self, File},
    io,
    os::fd::AsFd,
    path::Path,
};

use super::held::check_path;
use crate::{io::sys, limits::RESERVE_FILE_BYTES_MAX};

const FILE_NAME: &str = "millrace.reserve";

/// Deletes the reserve file in `dir` if the disk is full, and creates it if there is plenty of
/// space. Blocks.
///
/// # Errors
/// The file system's.
pub fn adjust_reserve(dir: &Path) -> io::Result<()> {
    check_path(dir)?;
    let (path, space) = (dir.join(FILE_NAME), sys::space(dir)?);
    let bytes = (space.headroom_bytes() / 4).min(RESERVE_FILE_BYTES_MAX);
    let exists = fs::exists(&path)?;
    if exists && space.usable_bytes < bytes {
        fs::remove_file(&path)?;
        crate::notice!(error: "millrace: {} is full, so its reserve file is released for metadata \
                               and deletions; free disk space", dir.display());
    } else if !exists && space.usable_bytes >= 2 * space.headroom_bytes() {
        let _unsupported_leaves_it_empty = sys::allocate(File::create(&path)?.as_fd(), 0, bytes)?;
    }
    Ok(())
}

/// As [`adjust_reserve`], but it creates nothing, because `dir` may not be this node's. Blocks.
///
/// # Errors
/// The file system's.
pub fn release_reserve_if_full(dir: &Path) -> io::Result<()> {
    if fs::exists(dir.join(FILE_NAME))? { adjust_reserve(dir) } else { Ok(()) }
}
