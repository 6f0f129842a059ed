//! The former names of limits that were renamed, and limits that were removed.

use std::time::Duration;

/// The former name of [`super::MOVE_PAUSE_BYTES`].
#[deprecated(note = "renamed to `MOVE_PAUSE_BYTES`")]
pub const MOVE_STANDSTILL_BYTES: u64 = super::MOVE_PAUSE_BYTES;

/// The former name of [`super::QUOTA_BROADCAST_INTERVAL`].
#[deprecated(note = "renamed to `QUOTA_BROADCAST_INTERVAL`")]
pub const QUOTA_TELL_INTERVAL: Duration = super::QUOTA_BROADCAST_INTERVAL;

/// The former name of [`super::GROUP_RECHECK_MIN_MS`].
#[deprecated(note = "renamed to `GROUP_RECHECK_MIN_MS`")]
pub const GROUP_LOOK_AGAIN_MIN_MS: u64 = super::GROUP_RECHECK_MIN_MS;

/// The former name of [`super::GROUP_EXPIRED_PER_CHECK`].
#[deprecated(note = "renamed to `GROUP_EXPIRED_PER_CHECK`")]
pub const GROUP_EXPIRED_PER_LOOK: usize = super::GROUP_EXPIRED_PER_CHECK;

/// The former name of [`super::METADATA_PREALLOCATE_BYTES`].
#[deprecated(note = "renamed to `METADATA_PREALLOCATE_BYTES`")]
pub const METADATA_AHEAD_BYTES: usize = super::METADATA_PREALLOCATE_BYTES;

/// The former name of [`super::RECEIVE_BUFFERS_IDLE`].
#[deprecated(note = "renamed to `RECEIVE_BUFFERS_IDLE`")]
pub const RECEIVE_BUFFERS_AT_REST: usize = super::RECEIVE_BUFFERS_IDLE;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const WRITE_DURING_FLUSH_BYTES: u64 = 256 << 10;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const GATHER_FROM_WRITES_PER_S: u64 = 1_500;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const FLUSH_RATE_WINDOW_NS: u64 = 10_000_000;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const FLUSH_REST_BELOW_BYTES: u64 = 256 << 10;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const FLUSH_STALL_NS: u64 = 4_000_000;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const FLUSH_STALL_TIMES: u64 = 8;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const FLUSH_STALLS_APART_NS: u64 = 150_000_000;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const FLUSH_PAUSE_MIN_NS: u64 = 125_000;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const FLUSH_PAUSE_MAX_NS: u64 = 1_000_000;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const FLUSH_PAUSE_LEAST_NS: u64 = 20_000;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const FLUSH_CALM_NS: u64 = 4_000_000_000;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const PREPARE_PIECE_BYTES: u64 = 128 << 10;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const PREPARE_PIECES_MAX: u64 = 8;

/// No longer used.
#[deprecated(note = "the write path no longer has this limit")]
pub const PREPARE_PAUSE_MAX: Duration = Duration::from_millis(5);
