//! The values that both calls and records contain.

use std::sync::Arc;

/// Bytes that only the members of a group understand, shared between answers.
pub type Opaque = Arc<[u8]>;

/// The offset that a group has committed for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's index.
    pub partition: i32,
    /// The next offset to read.
    pub offset: i64,
    /// Leader epoch of the record before it, or -1 (KIP-320).
    pub leader_epoch: i32,
    /// The committer's own text.
    pub metadata: Arc<str>,
}
