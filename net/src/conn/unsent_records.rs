//! Counts a connection's fetch response against a budget until the socket has taken it.

use std::{cell::Cell, time::Duration};

use millrace_engine::{
    io::buf::{Chain, TailBuf},
    limits::SMALL_RESPONSE_BYTES,
};

use super::Shared;
use crate::{
    handler::ReadSpeed,
    limits::{RESPONSE_COPY_BYTES, SLOW_RESPONSE_TIME},
};

/// The fetch response that a connection is sending.
#[derive(Default)]
pub(super) struct UnsentRecords {
    /// The budget that counts it. `None` if there is no such response.
    budget: Cell<Option<ReadSpeed>>,
    bytes: Cell<usize>,
    began_ns: Cell<u64>,
}

impl UnsentRecords {
    pub(super) fn budget(&self) -> Option<ReadSpeed> {
        self.budget.get()
    }
}

impl Shared {
    /// Begins to send a fetch response. Returns a copy of it if producers need its buffers, or if
    /// it exceeds the budget and is small or uses little of its buffers.
    pub(super) fn begin_records(&self, response: Chain, now_ns: u64) -> Chain {
        let speed = self.peer.read_speed.get();
        self.unsent_records.budget.set(Some(speed));
        self.unsent_records.began_ns.set(now_ns);
        // The factor allows for the headers.
        let is_small = response.len() <= 2 * SMALL_RESPONSE_BYTES;
        if !is_small {
            self.peer.read_speed.set(ReadSpeed::Fast);
        }
        let (budget, pinned_bytes) = (self.broker.responses.of(speed), response.pinned_bytes());
        let exceeds = budget.unsent_bytes() + pinned_bytes > budget.max_bytes();
        let is_sparse = pinned_bytes > 2 * response.len();
        if (exceeds && (is_small || is_sparse)) || response.has_scarce_buffers() {
            return copy_of(&response);
        }
        response
    }

    /// The response that is being sent now holds `bytes`. With 0, it has ended.
    pub(super) fn count_records(&self, bytes: usize) {
        let records = &self.unsent_records;
        let Some(speed) = records.budget() else { return };
        self.broker.responses.of(speed).replace_unsent(records.bytes.replace(bytes), bytes);
        records.budget.set((bytes > 0).then_some(speed));
    }

    /// Marks a consumer as slow if its response takes long. The response then moves to the budget
    /// of slow consumers as soon as that has room.
    pub(super) fn check_read_speed(&self, now_ns: u64) {
        let records = &self.unsent_records;
        let age = Duration::from_nanos(now_ns.saturating_sub(records.began_ns.get()));
        let Some(speed) = records.budget().filter(|_| age >= SLOW_RESPONSE_TIME) else { return };
        self.peer.read_speed.set(ReadSpeed::Slow);
        if speed == ReadSpeed::Fast && self.broker.responses.of(ReadSpeed::Slow).has_room() {
            let bytes = records.bytes.get();
            self.count_records(0);
            records.budget.set(Some(ReadSpeed::Slow));
            self.count_records(bytes);
        }
    }
}

/// A copy outside the pools. It has several buffers, which are freed as they are sent.
fn copy_of(response: &Chain) -> Chain {
    let mut copy = Chain::new();
    for start in (0..response.len()).step_by(RESPONSE_COPY_BYTES) {
        let part = response.sub(start..response.len().min(start + RESPONSE_COPY_BYTES));
        let mut buffer = TailBuf::unpooled(part.len());
        buffer.append_all(&part);
        copy.push(buffer.freeze());
    }
    copy
}
