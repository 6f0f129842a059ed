//! Makes btrfs overwrite files in place, as `chattr +C` does.
//!
//! Logs, journals and the metadata log overwrite space that they have allocated ahead, and rely on
//! that to work on a full disk. With copy-on-write, each overwrite would need a free block.
//!
//! Such files have no checksums. btrfs needs those to tell which of two copies is good, so the
//! files stay as they are with several devices, and with the `dup` profile on one.

use std::{fs::File, io, os::fd::AsRawFd, path::Path, sync::Once};

use crate::io::sys;

const FS_NOCOW_FL: libc::c_int = 0x0080_0000;

/// It fills in 1,024 bytes, whose second 64-bit word is the number of devices.
const BTRFS_IOC_FS_INFO: libc::Ioctl = libc::_IOR::<[u64; 128]>(0x94, 31);

/// Its argument has two 64-bit words: the number of slots, and how many of them were filled. Each
/// slot has three more words, and the first has the type and the profile of some block groups.
const BTRFS_IOC_SPACE_INFO: libc::Ioctl = libc::_IOWR::<[u64; 2]>(0x94, 20);

/// More than the four types of block groups can have with nine profiles each.
const SPACE_SLOTS: usize = 64;

/// The flags of block groups that hold two copies of data on one device.
const DUPLICATED_DATA: u64 = 1 | 1 << 5;

fn has_one_device(file: &File) -> bool {
    let mut info = [0_u64; 128];
    // SAFETY: the descriptor is open, and `info` has the size that the request names.
    let result = unsafe { libc::ioctl(file.as_raw_fd(), BTRFS_IOC_FS_INFO, info.as_mut_ptr()) };
    result == 0 && info[1] == 1
}

/// It is false if in doubt, and as soon as a conversion to `dup` has begun.
fn has_no_duplicated_data(file: &File) -> bool {
    let mut info = [0_u64; 2 + 3 * SPACE_SLOTS];
    info[0] = SPACE_SLOTS as u64;
    // SAFETY: the descriptor is open, and `info` has as many slots as its first word says.
    let result = unsafe { libc::ioctl(file.as_raw_fd(), BTRFS_IOC_SPACE_INFO, info.as_mut_ptr()) };
    let mut flags = info[2..].iter().step_by(3);
    result == 0 && flags.all(|it| it & DUPLICATED_DATA != DUPLICATED_DATA)
}

/// It has no effect on other file systems, or on a file that has data already. btrfs cannot give
/// such a file its checksums back either, so the operator is told of the first one. Blocks.
pub(super) fn disable(file: &File, path: &Path) -> io::Result<()> {
    static WARNING: Once = Once::new();
    if sys::file_system_type(file)? != libc::BTRFS_SUPER_MAGIC {
        return Ok(());
    }
    let (descriptor, mut flags) = (file.as_raw_fd(), 0);
    // SAFETY: the descriptor is open, and `flags` outlives the call that fills it in.
    if unsafe { libc::ioctl(descriptor, libc::FS_IOC_GETFLAGS, &raw mut flags) } != 0 {
        return Err(io::Error::last_os_error());
    }
    if flags & FS_NOCOW_FL != 0 && !has_no_duplicated_data(file) {
        WARNING.call_once(|| {
            crate::notice!(
                "millrace: {} and perhaps other files have the attribute C, so btrfs has no \
                 checksums to repair them from their second copy; stop the node, and replace its \
                 log directory by a copy from `cp -a --reflink=never`",
                path.display()
            );
        });
    }
    if file.metadata()?.len() > 0 || !has_one_device(file) || !has_no_duplicated_data(file) {
        return Ok(());
    }
    flags |= FS_NOCOW_FL;
    // SAFETY: the descriptor is open, and `flags` outlives the call that reads it.
    if unsafe { libc::ioctl(descriptor, libc::FS_IOC_SETFLAGS, &raw const flags) } == 0 {
        return Ok(());
    }
    Err(io::Error::last_os_error())
}
