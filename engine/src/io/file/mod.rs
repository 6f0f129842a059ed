//! Files of a shard, direct where the file system allows it.
//!
//! Owns descriptors and what a disk's probe found; knows nothing of segments. Data moves through
//! the shard's ring, all that may block on metadata through the blocking threads. Failures are
//! returned as they come, those of a flush marked as such, and nothing here tries again.

mod ballast;
mod directory;
mod disk;
mod nature;
mod open_file;
pub(crate) mod plain;
mod read_only;
mod steady;
mod zeros;

pub use self::{
    ballast::keep_ballast,
    disk::RealDisk,
    open_file::RealFile,
    read_only::{ReadOnlyDisk, ReadOnlyFile},
};
pub(super) use self::{directory::create_data_dir, nature::examine};

#[cfg(test)]
mod tests;
