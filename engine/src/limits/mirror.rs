//! The bounds of mirrored topics.

/// How far the first leader epoch of a mirrored topic is above the source's.
pub(crate) const MIRROR_EPOCH_JUMP: i32 = 1 << 20;

/// The highest first leader epoch. It leaves room for later elections.
pub(crate) const MIRROR_FIRST_EPOCH_MAX: i32 = i32::MAX - (1 << 24);

/// The longest ID of a source cluster, in bytes.
pub(crate) const MIRROR_CLUSTER_ID_BYTES_MAX: usize = 255;

/// The size of a cluster's own range of producer IDs. Kafka and older releases use the first range.
pub const PRODUCER_ID_RANGE: i64 = 1 << 32;

/// The number of such ranges. All IDs stay below 2^52, where a JavaScript number is exact.
pub(crate) const PRODUCER_ID_RANGES: i64 = 1 << 20;
