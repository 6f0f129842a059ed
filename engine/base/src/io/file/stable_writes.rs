//! Detects storage that requires stable writes: a buffer must not change while it is being written.
//!
//! A log keeps appending to the block that a direct write has in flight. If the storage computes a
//! checksum or parity before the device reads that block, the two can disagree. The block is then
//! unreadable until it is rewritten, and a crash at that moment loses acknowledged records. The
//! broker uses buffered writes on such storage, because the kernel keeps page cache pages stable
//! during writeback.

#![expect(clippy::disallowed_methods, reason = "asked once for a disk, on a blocking thread")]

use std::{fs::File, io, os::unix::fs::MetadataExt, path::Path};

use super::queue::{self, BLOCK_DEVICES};
use crate::io::sys;

const ZFS_SUPER_MAGIC: i64 = 0x2fc1_2fc1;

/// File systems that keep a checksum of the caller's own buffer: btrfs does before Linux 6.15, and
/// ZFS, from 2.3 on, fails such a write. (bcachefs takes a copy first.) An overlay, as containers
/// have it, does not tell which one is below.
const CHECKSUMMED: [i64; 3] =
    [libc::BTRFS_SUPER_MAGIC, ZFS_SUPER_MAGIC, libc::OVERLAYFS_SUPER_MAGIC];

/// Whether direct writes to files in `dir` may be of bytes that change meanwhile.
pub(super) fn may_change_in_flight(dir: &Path) -> io::Result<bool> {
    let dir = File::open(dir)?;
    let device = dir.metadata()?.dev();
    let kind = sys::file_system_type(&dir)?;
    Ok(!CHECKSUMMED.contains(&kind) && !requires_stable_writes(Path::new(BLOCK_DEVICES), device))
}

/// Whether a block device says that what it is given must not change: it sends a checksum or a
/// copy elsewhere, or keeps one itself. One that is not in `devices` says nothing.
fn requires_stable_writes(devices: &Path, device: u64) -> bool {
    queue::has(devices, device, "stable_writes", "1")
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::symlink};

    use super::*;

    /// Two disks as the kernel shows them, the second with a checksum, and a partition of each.
    #[test]
    fn a_device_that_sums_what_it_is_given_is_seen() {
        let sys = tempfile::tempdir().expect("a directory");
        let devices = sys.path().join("dev");
        fs::create_dir(&devices).expect("a new directory");
        for (major, name, flag) in [(8, "plain", "0\n"), (9, "summed", "1\n")] {
            let disk = sys.path().join("devices").join(name);
            for folder in ["queue", "part"] {
                fs::create_dir_all(disk.join(folder)).expect("a new directory");
            }
            fs::write(disk.join("queue/stable_writes"), flag).expect("a new file");
            symlink(&disk, devices.join(format!("{major}:0"))).expect("a new link");
            symlink(disk.join("part"), devices.join(format!("{major}:1"))).expect("a new link");
        }
        let wants = |major, minor| requires_stable_writes(&devices, libc::makedev(major, minor));
        assert_eq!([wants(8, 0), wants(8, 1)], [false; 2]);
        assert_eq!([wants(9, 0), wants(9, 1)], [true; 2]);
        assert!(!wants(0, 42), "a file system without a device of its own");
    }
}
