//! Finds out whether a producer is still there, before a request that has waited is appended.
//!
//! A producer whose request times out closes its connection and sends the records again. Its FIN is
//! stuck behind the unread requests, so the broker would store a second copy. A closed socket
//! answers any data with a reset, though. The broker therefore sends the first byte of the response
//! early. It is the highest byte of the length, which is zero.

use std::{cell::Cell, time::Duration};

use millrace_engine::io::{
    Clock,
    buf::{Chain, Slice},
};

use super::Shared;
use crate::{handler::produce, limits::PROBE_WAIT_MAX};

#[derive(Default)]
pub(super) struct Probe {
    is_due: Cell<bool>,
    is_sent: Cell<bool>,
}

impl Probe {
    /// The connection was not read for `time_ns`. From `least` on, its client may have left.
    pub(super) fn note_wait(&self, time_ns: u64, least: Duration) {
        self.is_due.update(|is_due| is_due || Duration::from_nanos(time_ns) >= least);
    }

    /// Whether the request that begins now should be checked.
    pub(super) fn take_due(&self) -> bool {
        self.is_due.take()
    }

    /// What is left to send of the next response. `None` if it does not match the early byte.
    pub(super) fn rest_of(&self, response: Chain) -> Option<Chain> {
        if !self.is_sent.take() {
            return Some(response);
        }
        (response.slices().first()?.first() == Some(&0)).then(|| response.sub(1..response.len()))
    }
}

/// Whether the client of the Produce request in `frame` is known to have closed its socket.
pub(super) async fn has_left(shared: &Shared, frame: &Chain) -> bool {
    let is_next = shared.open.get() == 0 && shared.unsent.bytes() == 0;
    // A client that reads nothing must not make this wait, because the request holds memory.
    if !(is_next && produce::has_short_response(frame) && shared.stream.is_writable()) {
        return false;
    }
    shared.probe.is_sent.set(true);
    if shared.send(&Slice::copy_of(&[0]).into()).await.is_err() {
        return true;
    }
    shared.broker.shard.env().sleep((2 * shared.stream.round_trip()).min(PROBE_WAIT_MAX)).await;
    shared.stream.is_reset()
}
