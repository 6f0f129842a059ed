//! The bounds of tiered storage.

use std::time::Duration;

/// The size at which a block ends. A reader downloads and verifies whole blocks.
pub(crate) const TIER_BLOCK_BYTES: usize = 1 << 20;

/// The blocks of one part, which is one object.
pub(crate) const TIER_PART_BLOCKS: usize = 8;

/// The parts that one shard holds in memory while it uploads them.
pub(crate) const TIER_PARTS_IN_FLIGHT: usize = 4;

/// The parts after which an upload updates the manifest, so that a failure wastes little.
pub(crate) const TIER_PARTS_PER_UPLOAD: u32 = 16;

/// The parts after which a range is not extended.
pub(crate) const TIER_PARTS_PER_RANGE: u32 = 1024;

/// The ranges and pages in one manifest. Uploads stop there until retention has dropped some.
pub(crate) const TIER_RANGES_MAX: usize = 65_536;

/// The ranges that one page takes out of a manifest.
pub(crate) const TIER_PAGE_RANGES: usize = 1024;

/// The ranges at which a manifest gets its first page where no upgrade can be finalized. Release
/// 0.3.0 cannot read pages, and would soon stop its uploads to such a manifest anyway.
pub(crate) const TIER_LATE_PAGING_RANGES: usize = 60_000;

/// The partitions of one shard that upload at a time.
pub(crate) const TIER_UPLOADS_AT_ONCE: usize = 8;

/// The claims of one shard, or the small requests of one task, that run at a time.
pub(crate) const TIER_REQUESTS_AT_ONCE: usize = 16;

/// The largest manifest, index, producer state, block or metadata backup that is read.
pub(crate) const TIER_OBJECT_BYTES_MAX: usize = 1 << 30;

/// A larger index is decoded on the compute pool. Only aborted transactions make one that large.
pub(crate) const TIER_DECODED_IN_PLACE_BYTES: usize = 512 << 10;

/// The blocks that are downloaded ahead of a sequential reader.
pub(crate) const TIER_READ_AHEAD_BLOCKS: usize = 24;

/// The least that a downloaded block or index counts in its budget. It bounds their number.
pub(crate) const TIER_CACHED_BYTES_MIN: usize = 64 << 10;

/// A downloaded block is dropped this long after a reader has passed its end.
pub(crate) const TIER_CACHE_IDLE: Duration = Duration::from_secs(10);

/// Any other downloaded block is dropped after this time without a read.
pub(crate) const TIER_CACHE_IDLE_MAX: Duration = Duration::from_secs(300);

/// The check intervals for which a block that a reader has begun cannot be evicted.
pub(crate) const TIER_READER_PAUSE_INTERVALS: u32 = 10;

/// How often a leader looks for work, and the pause after a failed download.
pub(crate) const TIER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The longest pause after failed requests, in check intervals.
pub(crate) const TIER_BACKOFF_MAX_INTERVALS: u32 = 8;

/// How long ListOffsets and DeleteRecords wait for the bucket before they fail with a retriable
/// error.
pub(crate) const TIER_REQUEST_WAIT: Duration = Duration::from_secs(10);

/// The check intervals between two looks of a broker at the metadata backup and at its own object.
pub(crate) const TIER_GUARD_INTERVALS: u32 = 2;

/// The check intervals in which a running broker responds to a question in the bucket.
pub(crate) const TIER_RESPONSE_INTERVALS: u32 = 10;

/// How long a stopping broker waits for its last uploads, and then for its last metadata backup.
pub(crate) const TIER_STOP_WAIT: Duration = Duration::from_secs(6);

/// The dropped objects that a leader remembers while the store refuses to delete them.
pub(crate) const TIER_DROPPED_MAX: usize = 1 << 16;

/// How long a new replica waits for the bucket before it starts without the producer state. It is
/// the default `delivery.timeout.ms`, after which no producer retries a batch.
pub(crate) const TIER_REPLICA_WAIT: Duration = Duration::from_secs(120);

/// How long a segment of a compacted topic may wait for its upload before it is compacted anyway.
pub(crate) const TIER_HEAD_START_MS: i64 = 300_000;

/// The check intervals after a claim at which a leader looks for late uploads of earlier leaders.
pub(crate) const TIER_LATE_SWEEP_INTERVALS: u32 = 600;

/// The check intervals after which the folder of a deleted topic is emptied a second time.
pub(crate) const TIER_SECOND_DELETION_INTERVALS: u32 = 86_400;

/// The check intervals after which a broker looks whether the janitor has done its work.
pub(crate) const TIER_DEPUTY_INTERVALS: u32 = 30;

/// The races of conditional writes that a cluster runs before it first uses a bucket.
pub(crate) const TIER_STARTUP_RACES: u32 = 3;

/// How far a restored cluster's producer IDs are above those in the metadata backup.
pub(crate) const RESTORE_PRODUCER_ID_JUMP: i64 = 1 << 24;
