//! Files of a shard, direct where the file system allows it.
//!
//! Owns descriptors and what a disk's probe found; knows nothing of segments. Data moves through
//! the shard's ring, all that may block on metadata through the blocking threads. Failures are
//! returned as they come, those of a flush marked as such, and nothing here tries again.

mod ballast;
mod capabilities;
mod copy_on_write;
mod directory;
mod disk;
mod held;
mod mount_points;
mod open_file;
pub mod plain;
mod queue;
mod read_only;
mod reserve;
mod stable_writes;
mod zeros;

pub use self::{
    ballast::keep_ballast,
    disk::RealDisk,
    held::{EssentialFile, HeldDirectory},
    mount_points::check_mounted,
    open_file::RealFile,
    read_only::{ReadOnlyDisk, refused},
    reserve::{adjust_reserve, release_reserve_if_full},
};
pub(super) use self::{capabilities::examine, directory::create_data_dir};

#[cfg(test)]
mod hung_disk_tests;
#[cfg(test)]
mod tests;
