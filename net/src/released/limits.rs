//! Limits that no longer have an effect.

use std::time::Duration;

/// The former size of a response's pieces while buffers were short.
#[deprecated(note = "responses have no minimum rate any more")]
pub const SEND_PIECE_SHORT_BYTES: usize = 64 << 10;

/// The rate at which a client had to read while buffers were short.
#[deprecated(note = "responses have no minimum rate any more")]
pub const SEND_RATE_MIN_BYTES_PER_S: u64 = 512 << 10;

/// How far a client could fall behind that rate.
#[deprecated(note = "responses have no minimum rate any more")]
pub const UNSENT_GRACE_SHORT: Duration = Duration::from_secs(2);
