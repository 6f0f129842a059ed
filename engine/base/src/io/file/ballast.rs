//! The ballast file reserves disk space. If the disk fills up, the operator removes the file to get
//! enough space to delete a topic or move a partition.
//!
//! The broker never removes it on a full disk, because the logs would use up that space within
//! seconds.

#![expect(clippy::disallowed_methods, reason = "no shard runs yet that could stall")]

use std::{
    fs::{self, File},
    io,
    os::fd::AsFd,
    path::Path,
};

use crate::io::sys;

const FILE_NAME: &str = "ballast";

/// Has the ballast in `dir` take `bytes`; with 0 there is none. Blocks.
///
/// # Errors
/// Where it would take more than half of what is free, or the file system reserves nothing.
pub fn keep_ballast(dir: &Path, bytes: u64) -> io::Result<()> {
    let path = dir.join(FILE_NAME);
    let held = fs::metadata(&path).map_or(0, |found| found.len());
    if bytes == held {
        return Ok(());
    }
    if bytes == 0 {
        return fs::remove_file(&path);
    }
    if bytes.saturating_sub(held) > sys::space(dir)?.usable_bytes / 2 {
        return Err(io::Error::other(
            "the ballast file would take more than half of the free space; lower the setting",
        ));
    }
    let is_reserved = sys::allocate(File::create(&path)?.as_fd(), 0, bytes)?;
    if is_reserved {
        Ok(())
    } else {
        Err(io::Error::other("the file system does not support fallocate; set it to 0"))
    }
}
