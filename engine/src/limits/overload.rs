//! The bounds that keep queues short under a bulk load. See `docs/design/overload.md`.

/// A volume that takes this much between two commits has a backlog.
pub(crate) const BACKLOG_BYTES: u64 = 128 << 10;

/// The light topics of a volume have at most one part in this many of its appends together.
pub(crate) const LIGHT_SHARE: u64 = 8;

/// The time for which replication may queue on a link, beyond its round trip, in ns.
pub(crate) const LINK_QUEUE_NS: u64 = 100_000_000;

/// The bytes that such a shard may queue on a fast link. Light topics may also exceed the
/// follower's credit by this much.
pub(crate) const LINK_QUEUE_BYTES: usize = 1 << 20;

/// Bytes with `acks=1` or `acks=0` do not wait for a follower that has stored nothing of their
/// partition for this long, in ms.
pub(crate) const IDLE_FOLLOWER_MS: u64 = 1_000;

/// What a link has sent of backlogs and the follower has not stored takes at most one part in this
/// many of a shard's buffers, or half of the link's window.
pub(crate) const UNSTORED_BACKLOG_SHARE: usize = 16;

/// The bytes of Produce requests that a shard admits however slow its disks are.
pub(crate) const ADMITTED_BYTES_MIN: u64 = 1 << 20;

/// The bytes that any connection may have in flight without waiting, unless many do that.
pub(crate) const OWN_WINDOW_BYTES_MIN: u64 = 32 << 10;

/// A request that takes fewer nanoseconds has met no standing queue.
pub(crate) const QUICK_REQUEST_NS: u64 = 50_000_000;

/// Admitted bytes stop counting if none has been stored for so many nanoseconds.
pub(crate) const ADMISSION_STALL_NS: u64 = 2_000_000_000;
