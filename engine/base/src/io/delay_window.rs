//! Finds how many bytes a disk and its replicas store within a short time.
//!
//! Bytes that complete before the target delay enlarge the window, and later ones shrink it. The
//! target falls with the square root of the window, as in the congestion control Swift. Windows
//! that share a device therefore converge without knowing of each other, and a path with slow
//! fsyncs keeps some bytes in flight.

use crate::limits::DELAY_TARGET_NS;

/// A limit on the bytes that are admitted and not stored yet.
#[derive(Clone, Copy, Debug)]
pub struct DelayWindow {
    bounds: (u64, u64),
    bytes: u64,
}

impl DelayWindow {
    /// A window that starts at `least_bytes`.
    #[must_use]
    pub fn new(least_bytes: u64, most_bytes: u64) -> Self {
        assert!(least_bytes > 0, "a window never closes");
        Self { bounds: (least_bytes, most_bytes.max(least_bytes)), bytes: least_bytes }
    }

    /// The current limit.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Learns from `bytes` that were admitted behind `ahead_bytes`, and stored after `took_ns`.
    pub fn complete(&mut self, bytes: u64, ahead_bytes: u64, took_ns: u64) {
        let (target_ns, took_ns) = (DELAY_TARGET_NS * 1024 / self.bytes.isqrt(), took_ns.max(1));
        let change = bytes.saturating_mul(target_ns.abs_diff(took_ns)) / target_ns.max(took_ns);
        let moved = if took_ns > target_ns {
            self.bytes.saturating_sub(change / 2)
        } else {
            self.bytes + change
        };
        // A window that is not used grows only as far as the measured rate justifies.
        let proven = (ahead_bytes + bytes).saturating_mul(target_ns) / took_ns.min(target_ns);
        let most = self.bytes.max(proven.saturating_add(bytes));
        self.bytes = moved.min(most).clamp(self.bounds.0, self.bounds.1);
    }
}
