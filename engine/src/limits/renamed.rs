//! The former names of limits that were renamed.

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
