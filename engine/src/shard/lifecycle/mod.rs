//! The startup and shutdown of a shard, and the opening and deletion of its partitions.
//!
//! All changes to the partition table run one at a time, from the queue in `images`.

pub(super) mod deletion;
pub(super) mod images;
pub(super) mod offline;
pub(super) mod recovered;
pub(super) mod reopen;
mod shutdown;
mod startup;
