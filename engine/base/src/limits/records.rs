//! The limits of batches and partitions, which clients also follow.

use super::*;

/// Largest request frame, in bytes: Kafka's default of `socket.request.max.bytes`.
pub const FRAME_CAP_BYTES: usize = 100 << 20;

/// Batches remembered per producer id and partition (KIP-98's five requests in flight).
pub const PRODUCER_BATCHES_KEPT: usize = 5;

/// Most bytes that the records of one batch may take once decompressed. Kafka has no such bound,
/// so a few KiB of zstd can cost it gigabytes; clients fill batches by uncompressed size, about
/// `batch.size` or one record of at most `max.request.size` (1 MiB), far below.
pub const DECOMPRESSED_BATCH_CAP_BYTES: usize = 64 << 20;

/// Faulty records named in the answer to one batch; the rest only count.
pub const RECORD_ERRORS_MAX: usize = 1024;

// What can be written can be read.
const _: () = assert!(GROUP_RECORD_BYTES_MAX <= DECOMPRESSED_BATCH_CAP_BYTES);

/// The partitions of one request, and the default limit on those of all topics together.
pub const PARTITIONS_MAX: usize = 100_000;

/// Characters of a group ID or a setting's value that such a line shows.
pub const EVENT_TEXT_CHARS: usize = 255;

/// Offsets that are taken from a file or its name: what is counted on from them stays within an
/// `i64`. No log reaches the last of them by appends.
pub const OFFSETS: std::ops::RangeInclusive<i64> = 0..=i64::MAX / 2;
