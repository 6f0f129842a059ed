//! Keeps the segment writes of bulk topics large, and lets their syncs share a commit of the file
//! system's journal. There is no I/O here.

use crate::limits::{
    LARGE_WRITE_BYTES, REQUEST_COST_BYTES, ROUNDS_PER_SYNC, SMALL_WRITES_MIN, SMALL_WRITES_SHARE,
};

/// The bulk writes of one device. `W` is the handle that wakes a waiting task.
pub(super) struct BulkWrites<W> {
    in_flight: u64,
    /// The bytes that have been written since syncs last started.
    unsynced_bytes: u64,
    syncs: Vec<W>,
}

impl<W> BulkWrites<W> {
    pub(super) fn new() -> Self {
        Self { in_flight: 0, unsynced_bytes: 0, syncs: Vec::new() }
    }

    /// Whether the first of so many `waiting` writes may start. A small one grows while it waits
    /// for that, and not while it waits in the device or for a busy core. The device needs
    /// `busy_requests` in flight to keep up its rate, and gets half as many more to raise it.
    pub(super) fn may_start(&self, bytes: u64, waiting: usize, busy_requests: u64) -> bool {
        let most = self.round(waiting).max(busy_requests * 3 / 2);
        bytes >= LARGE_WRITE_BYTES || self.in_flight < most
    }

    /// The writes that may start together on any device, if so many are `waiting`.
    fn round(&self, waiting: usize) -> u64 {
        ((waiting as u64 + self.in_flight) / SMALL_WRITES_SHARE).max(SMALL_WRITES_MIN)
    }

    pub(super) fn start(&mut self) {
        self.in_flight += 1;
    }

    pub(super) fn complete(&mut self) {
        self.in_flight = self.in_flight.saturating_sub(1);
    }

    /// The records of journals count too, or they could keep a sync waiting.
    pub(super) fn count_written(&mut self, bytes: u64) {
        self.unsynced_bytes += bytes;
    }

    /// Forgets the writes in flight, because the window has written them off.
    pub(super) fn write_off(&mut self) {
        self.in_flight = 0;
    }

    pub(super) fn push_sync(&mut self, waiter: W) {
        self.syncs.push(waiter);
    }

    /// The syncs that may start: all of them after enough writes, or if no more writes come.
    pub(super) fn pop_syncs(&mut self, waiting: usize) -> impl Iterator<Item = W> {
        let is_idle = self.in_flight == 0 && waiting == 0;
        let writes = ROUNDS_PER_SYNC * self.round(waiting);
        let is_due = is_idle || self.unsynced_bytes >= writes * REQUEST_COST_BYTES;
        let count = if is_due { self.syncs.len() } else { 0 };
        if count > 0 {
            self.unsynced_bytes = 0;
        }
        self.syncs.drain(..count)
    }
}
