//! Lets the links to one follower take turns if their batches together would queue for too long.
//! There is no I/O here.
//!
//! A link's own limit cannot fall below one batch. So each link also counts its bytes in the
//! [`SharedLink`], in steps that small commits never reach. If that is full, the link reserves a
//! place at its tail, and waits until the place is near the head.

use std::sync::Arc;

use crate::{
    io::shared_link::SharedLink,
    limits::{PEER_FRAME_RECORD_BYTES, REPLICATION_READ_BYTES},
};

/// The least change that a link reports.
const STEP_BYTES: usize = PEER_FRAME_RECORD_BYTES / 2;

#[derive(Clone, Copy)]
struct Turn {
    position: u64,
    since_ns: u64,
    /// Whether it had come at the last tick.
    was_due: bool,
}

/// One link's part of a [`SharedLink`].
pub(super) struct LinkTurns {
    shared: Arc<SharedLink>,
    /// The bytes in flight, and those that the shared queue has for this link.
    bytes: usize,
    counted_bytes: usize,
    turn: Option<Turn>,
    /// The size of the last large write, which a turn reserves.
    turn_bytes: usize,
    is_stalled: bool,
}

impl LinkTurns {
    pub(super) fn new(shared: Arc<SharedLink>) -> Self {
        let turn_bytes = REPLICATION_READ_BYTES;
        Self { shared, bytes: 0, counted_bytes: 0, turn: None, turn_bytes, is_stalled: false }
    }

    pub(super) fn shared(&self) -> &SharedLink {
        &self.shared
    }

    fn ahead_bytes(&self) -> usize {
        self.shared.ahead_of(self.turn.map_or_else(|| self.shared.tail(), |it| it.position))
    }

    fn is_due(&self) -> bool {
        self.ahead_bytes() < self.shared.limit()
    }

    /// Whether the link may send a backlog now. If not, it has a turn, and must ask again.
    pub(super) fn take_turn(&mut self, now_ns: impl FnOnce() -> u64) -> bool {
        let is_due = self.is_due();
        if !is_due && self.turn.is_none() {
            let position = self.shared.tail();
            self.turn = Some(Turn { position, since_ns: now_ns(), was_due: false });
            self.count();
        }
        is_due
    }

    /// Counts a write, of which `backlog_bytes` needed a turn. Returns the bytes of all links that
    /// are in flight with it.
    pub(super) fn send(&mut self, bytes: usize, backlog_bytes: usize) -> usize {
        self.bytes += bytes;
        // Later turns are counted, but not in flight.
        let depth = self.ahead_bytes().min(self.shared.limit()) + bytes;
        if backlog_bytes > 0 && self.is_due() {
            self.turn = None;
        }
        if backlog_bytes >= STEP_BYTES && self.turn.is_none() {
            self.turn_bytes = backlog_bytes;
        }
        self.count();
        depth.max(self.bytes)
    }

    /// Takes credit. Returns the bytes that have left the shared queue.
    pub(super) fn release(&mut self, bytes: usize, now_ns: u64) -> usize {
        let before = self.counted_bytes;
        self.bytes -= bytes;
        self.is_stalled = false;
        self.count();
        if self.counted_bytes < before || bytes == 0 {
            self.shared.note_progress(now_ns);
        }
        before.saturating_sub(self.counted_bytes)
    }

    /// Gives up a turn that was not used. The bytes of a link that `is_stalled` hold no other link
    /// back. Returns since when the link waits for its turn.
    pub(super) fn tick(&mut self, is_stalled: bool) -> Option<u64> {
        let was_due = self.is_due();
        self.turn = self.turn.filter(|it| !it.was_due).map(|it| Turn { was_due, ..it });
        self.is_stalled = is_stalled;
        self.count();
        self.turn.map(|it| it.since_ns)
    }

    /// Lets the turn come if nothing has left the shared queue since `recent_ns`. Steady commits on
    /// many links can keep it full without a single step.
    pub(super) fn end_wait_if_still(&mut self, recent_ns: u64) {
        let is_still = |it: &&mut Turn| it.since_ns.max(self.shared.progress_ns()) < recent_ns;
        self.turn.iter_mut().filter(is_still).for_each(|it| it.position = 0);
    }

    fn count(&mut self) {
        let in_flight = if self.is_stalled { 0 } else { self.bytes };
        let bytes = in_flight + self.turn.map_or(0, |_| self.turn_bytes);
        if bytes >= self.counted_bytes + STEP_BYTES {
            self.shared.add(bytes - self.counted_bytes);
        } else if bytes + STEP_BYTES <= self.counted_bytes || (bytes == 0 && self.counted_bytes > 0)
        {
            self.shared.remove(self.counted_bytes - bytes);
        } else {
            return;
        }
        self.counted_bytes = bytes;
    }
}

impl Drop for LinkTurns {
    fn drop(&mut self) {
        self.shared.remove(self.counted_bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn links_send_in_the_order_of_their_turns_and_none_blocks_the_others_for_good() {
        let shared = Arc::<SharedLink>::default();
        shared.set_limit(1);
        let [mut first, mut second, mut third] = [(); 3].map(|()| LinkTurns::new(shared.clone()));
        assert!(first.take_turn(|| 0));
        first.send(MIB, MIB);
        assert!(!second.take_turn(|| 1) && !third.take_turn(|| 2));
        assert_eq!(first.release(MIB, 3), MIB);
        assert!(!first.take_turn(|| 3) && !third.take_turn(|| 3) && second.take_turn(|| 3));

        assert_eq!([second.tick(false), second.tick(false)], [Some(1), None], "it sent nothing");
        assert!(third.take_turn(|| 4));
        third.send(MIB, MIB);
        third.tick(true);
        assert!(first.take_turn(|| 5), "a stalled link does not count");
        assert!(!second.take_turn(|| 6));
        second.end_wait_if_still(7);
        assert!(second.take_turn(|| 7), "the queue has stood still");
        drop((first, second, third));
        assert_eq!(shared.ahead_of(shared.tail()), 0);
    }

    #[test]
    fn small_commits_write_nothing_that_shards_share() {
        let shared = Arc::<SharedLink>::default();
        let mut link = LinkTurns::new(shared.clone());
        for now_ns in 1..1_000 {
            assert!(link.take_turn(|| now_ns));
            link.send(20_000, 20_000);
            link.release(20_000, now_ns);
        }
        assert_eq!((shared.tail(), shared.progress_ns()), (0, 0));
    }
}
