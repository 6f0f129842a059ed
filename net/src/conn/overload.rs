//! Applies the [budget](super::budget) to the connections of a shard: when an overload begins and
//! ends, and which clients hold memory without using it.

use std::time::Duration;

use millrace_engine::{io::Clock, limits::RECEIVE_BUFFER_BYTES};

use super::{Connections, Shared, budget::Class};
use crate::limits;

impl Connections {
    /// Connections that do not read ahead need no receive buffers, so a lack of those counts too.
    pub(super) fn is_short_of_memory(&self) -> bool {
        let pool = self.broker.shard.pool();
        self.budget.is_short(self.begun_bytes.get())
            || pool.in_use_bytes() + RECEIVE_BUFFER_BYTES > pool.budget_bytes()
    }

    /// Begins or ends an overload, and wakes the readers that this concerns.
    pub(super) fn check_overload(&self) {
        let now = Duration::from_nanos(self.broker.shard.env().monotonic_ns());
        let is_short = self.is_short_of_memory();
        if !self.budget.set_overloaded(is_short, now) {
            return;
        }
        for one in self.living() {
            if (is_short && one.stream.stop_reading_ahead()) || one.wait.is_on() {
                one.nudge.fire();
            }
        }
    }

    /// Closes the connections that have stalled within a request, if others wait for their memory.
    pub(super) fn close_stalled(&self, now_ns: u64) {
        if !self.budget.is_overloaded() {
            return;
        }
        let now = Duration::from_nanos(now_ns);
        let grace = self.budget.grace(now);
        let stalled: Vec<_> = self.living().filter(|one| one.is_stalled(now_ns, grace)).collect();
        let blocks = |class| {
            let stalled_bytes = stalled.iter().map(|one| one.reserved_bytes(class)).sum();
            self.budget.is_blocked_by(class, stalled_bytes)
        };
        if Class::ALL.into_iter().any(blocks) {
            self.budget.note_stall(now);
            for one in stalled {
                one.end_for_memory("it has stalled in the middle of a request");
            }
        }
    }
}

impl Shared {
    fn reserved_bytes(&self, class: Class) -> usize {
        self.reservation.borrow().as_ref().map_or(0, |it| it.bytes_of(class))
    }

    /// Whether the broker is ready for the rest of a large request, and the client is late with it.
    fn is_stalled(&self, now_ns: u64, grace: Duration) -> bool {
        (self.reservation.borrow().is_some() || self.begun.bytes() > limits::SMALL_FRAME_BYTES)
            && !self.wait.is_on()
            && self.request_rate.lag(now_ns) >= grace
            && !self.stream.has_input()
    }
}
