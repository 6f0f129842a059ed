//! Detects a client that sends a request or reads a response too slowly while memory is scarce.
//!
//! Each piece of a response has a deadline, derived from a minimum rate. A faster client earns a
//! little time for a pause. After each piece, a client gets at least the time that the next piece
//! takes at that rate, so slow reads from a time with enough buffers do not count against it.

use std::{cell::Cell, time::Duration};

use crate::limits;

/// How well a client keeps the minimum rate while it sends a request.
#[derive(Default)]
pub(super) struct RequestRate {
    /// The time until which the bytes so far are enough. A fast client saves nothing up.
    covered_until_ns: Cell<u64>,
}

impl RequestRate {
    /// A request begins, or the broker reads it again after a wait.
    pub(super) fn restart(&self, now_ns: u64) {
        self.covered_until_ns.set(now_ns);
    }

    pub(super) fn received(&self, bytes: usize, now_ns: u64) {
        let earned_ns = bytes as u64 * 1_000_000_000 / limits::FRAME_RATE_MIN_BYTES_PER_S;
        self.covered_until_ns.update(|until_ns| now_ns.min(until_ns + earned_ns));
    }

    /// How far the client is behind the minimum rate.
    pub(super) fn lag(&self, now_ns: u64) -> Duration {
        Duration::from_nanos(now_ns.saturating_sub(self.covered_until_ns.get()))
    }
}

/// The time by which a client must have read the current piece of its response.
#[derive(Default)]
pub(super) struct SendDeadline {
    due_ns: Cell<u64>,
    /// The size of the piece that is being sent.
    piece_bytes: Cell<usize>,
}

impl SendDeadline {
    /// Starts a response, whose first piece has up to `piece_bytes`.
    pub(super) fn begin(&self, now_ns: u64, piece_bytes: usize) {
        self.piece_bytes.set(piece_bytes);
        self.due_ns.set(now_ns + grace_ns());
    }

    /// The client has read a piece, and the next one has up to `piece_bytes`.
    pub(super) fn go_on(&self, now_ns: u64, piece_bytes: usize) {
        let taken_bytes = self.piece_bytes.replace(piece_bytes);
        let due_ns = self.due_ns.get() + time_ns(taken_bytes);
        let soonest_ns = now_ns + time_ns(piece_bytes);
        self.due_ns.set(due_ns.max(soonest_ns).min(now_ns + grace_ns()));
    }

    /// The deadline, on the monotonic clock.
    pub(super) fn due_ns(&self) -> u64 {
        self.due_ns.get()
    }
}

/// The most time that a client can earn.
fn grace_ns() -> u64 {
    u64::try_from(limits::UNSENT_GRACE_SHORT.as_nanos()).unwrap_or(u64::MAX)
}

/// How long `bytes` take at the minimum rate.
fn time_ns(bytes: usize) -> u64 {
    let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
    bytes.saturating_mul(1_000_000_000) / limits::SEND_RATE_MIN_BYTES_PER_S
}
