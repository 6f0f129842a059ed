//! Opens, repairs, moves and deletes the partitions of a shard.
//!
//! All changes to the partition table run one at a time, from the queue in `images`.

mod events;
pub(super) mod images;
pub(super) mod moving;
mod progress;
pub(super) mod recovered;
mod reopen;
mod repair;
