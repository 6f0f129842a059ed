//! Bounds the memory that the connections of a shard use for slow clients.
//!
//! There are four sums: partial frames, queued requests, unsent responses, and the part of those
//! responses outside the buffer pools. Requests wait while the first two are high. Fetches shrink
//! or wait while the third is high, and only consumers that have stopped reading are closed for it.
//! If the second or the last exceeds its bound, connections are closed until it fits. A connection
//! that uses little is closed only if none uses much. Closing one does not visit the others.

use std::{
    cell::Cell,
    cmp::Reverse,
    rc::{Rc, Weak},
    time::Duration,
};

use millrace_engine::{
    io::{Clock, buf::Chain},
    types::lean::LeanSort,
};

use super::{Connections, Queued, Shared};
use crate::{
    handler::ReadSpeed,
    limits,
    recorder::{Bottleneck, Refusal},
};

/// The bytes that one connection contributes to a sum, and since when.
#[derive(Default)]
pub(super) struct MemoryUse {
    bytes: Cell<usize>,
    since_ns: Cell<u64>,
}

impl MemoryUse {
    /// Bytes held.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.get()
    }

    /// Whether it gives way only when there is no larger one.
    fn is_small(&self) -> bool {
        self.bytes.get() <= limits::SMALL_FRAME_BYTES
    }

    /// How long, in nanoseconds.
    pub(super) fn age_ns(&self, now_ns: u64) -> u64 {
        now_ns.saturating_sub(self.since_ns.get())
    }

    /// Holds `bytes` from now on; `sum` is that of all connections.
    fn set(&self, bytes: usize, sum: &Cell<usize>) {
        sum.set(sum.get() - self.bytes.replace(bytes) + bytes);
    }
}

impl Shared {
    /// Counts `bytes` that have arrived and belong to no started request, and the request that is
    /// being started.
    pub(super) fn begun(&self, bytes: usize) {
        let bytes = self.starting_bytes.get() + if self.closing.get() { 0 } else { bytes };
        if self.begun.bytes() == 0 && bytes > 0 {
            let now_ns = self.broker.shard.env().monotonic_ns();
            self.begun.since_ns.set(now_ns);
            self.request_rate.restart(now_ns);
        }
        let Connections { begun_bytes, budget, .. } = &*self.connections;
        self.begun.set(bytes, begun_bytes);
        if !budget.is_overloaded() && budget.is_short(begun_bytes.get()) {
            self.connections.check_overload();
        }
    }

    /// The current request has left the reader, so its memory is free for the next one.
    pub(super) fn release_request(&self) {
        self.starting_bytes.set(0);
        self.reservation.take();
        self.begun(0);
    }

    /// Logs, counts and ends a connection whose memory others need.
    pub(super) fn end_for_memory(&self, cause: &str) {
        if !self.closing.get() {
            let (broker, address) = (&self.broker, self.peer.address);
            let reason = format!("{cause}, and other connections need its memory");
            let now_ns = broker.shard.env().monotonic_ns();
            broker.recorder.refused_because(Refusal::Memory, address, now_ns, &reason);
        }
        self.end();
    }

    /// Ends a connection whose queued requests hold up others because it reads no responses.
    pub(super) fn end_if_it_blocks_the_queue(&self, now_ns: u64) {
        let is_stalled = self.unsent.bytes() > 0
            && Duration::from_nanos(self.unsent.age_ns(now_ns)) >= limits::UNSENT_GRACE;
        if is_stalled && !self.queued.is_small() && self.connections.is_queue_short() {
            self.end_for_memory("it does not read its responses");
        }
    }

    /// Waits until a large request fits into the queue. If the queue does not move, the request
    /// goes on, and the connections that hold most are closed.
    pub(super) async fn wait_for_queue(&self, bytes: usize) {
        let (all, env) = (&self.connections, self.broker.shard.env());
        let since_ns = env.monotonic_ns();
        let _turn = all.queue_turn.acquire_fairly(1, bytes).await;
        let still_for = || Duration::from_nanos(env.monotonic_ns() - all.queue_moved_ns.get());
        while all.is_queue_short() && still_for() < limits::STALL_GRACE && !self.closing.get() {
            env.sleep(limits::BACKPRESSURE_POLL).await;
        }
        if !all.is_queue_short() {
            all.queue_moved_ns.set(env.monotonic_ns());
        }
        self.broker.recorder.waited(Bottleneck::Memory, env.monotonic_ns() - since_ns);
    }

    /// A request that will have its place takes so many bytes by now; `false` when the connection
    /// is to end. Beyond the shard's bound somebody's connection is ended, maybe this one.
    pub(super) fn takes(&self, bytes: usize) -> bool {
        if self.closing.get() {
            return false;
        }
        self.count_queued(bytes);
        self.taking_bytes.set(bytes);
        self.connections.limit_queued();
        !self.closing.get()
    }

    /// Counts `bytes` more, in place of what the request took that had no place yet.
    fn count_queued(&self, bytes: usize) {
        if self.queued.bytes() == 0 {
            self.queued.since_ns.set(self.broker.shard.env().monotonic_ns());
        }
        let others = self.queued.bytes() - self.taking_bytes.take();
        self.queued.set(others + bytes, &self.connections.queued_bytes);
    }

    /// Puts a request in its place; `false` when the connection is to end. Beyond the shard's bound
    /// somebody's connection is ended, maybe this one.
    pub(super) fn enqueue(&self, queued: Queued) -> bool {
        // Nobody may be left to take it.
        if self.closing.get() {
            return false;
        }
        self.count_queued(queued.bytes);
        self.open.set(self.open.get() + 1);
        self.queue.borrow_mut().push_back(queued);
        self.came.fire();
        self.connections.limit_queued();
        !self.closing.get()
    }

    /// Counts a response that may have to wait for earlier ones. Returns the bytes that it counted.
    pub(super) fn count_waiting_response(&self, bytes: usize) -> usize {
        if self.closing.get() {
            return 0;
        }
        self.queued.set(self.queued.bytes() + bytes, &self.connections.queued_bytes);
        self.connections.limit_queued();
        bytes
    }

    /// A request of so many bytes of memory is answered.
    pub(super) fn answered(&self, bytes: usize) {
        self.open.set(self.open.get() - 1);
        self.queued.set(self.queued.bytes() - bytes, &self.connections.queued_bytes);
    }

    /// Drops the requests that will not be answered. The connection is closing: none comes after.
    pub(super) fn abandon(&self) {
        self.queue.borrow_mut().clear();
        self.queued.set(0, &self.connections.queued_bytes);
    }

    /// Counts the part of a response that the socket has not taken. If responses hold too much
    /// outside the pools, a connection is closed. If it is this one, sending fails.
    pub(super) fn unsent(&self, answer: &Chain, now_ns: u64) {
        self.unsent.since_ns.set(now_ns);
        self.unsent.set(answer.pinned_bytes(), &self.connections.unsent_bytes);
        self.unsent_own.set(answer.unpooled_bytes(), &self.connections.unsent_own_bytes);
        self.count_records(self.unsent.bytes());
        self.connections.limit_unsent_unpooled();
    }

    /// The client has taken its answer, or will not.
    pub(super) fn holds_no_answer(&self) {
        self.unsent.set(0, &self.connections.unsent_bytes);
        self.unsent_own.set(0, &self.connections.unsent_own_bytes);
        self.count_records(0);
    }

    /// Asks the kernel whether the client reads. A send completes only after much of the socket's
    /// buffer has drained, which can take a slow client minutes.
    pub(super) fn check_send_progress(&self, now_ns: u64) {
        if self.unsent.bytes() > 0 {
            let progress = self.stream.send_progress();
            if self.send_progress.replace(progress) != progress {
                self.unsent.since_ns.set(now_ns);
            }
        }
    }

    /// Whether a frame comes slower than any real client sends it.
    pub(super) fn is_frame_late(&self, now_ns: u64) -> bool {
        let bytes = u64::try_from(self.begun.bytes()).unwrap_or(u64::MAX);
        let allowed = limits::FRAME_DEADLINE
            + Duration::from_secs(bytes / limits::FRAME_RATE_MIN_BYTES_PER_S);
        bytes > 0 && u128::from(self.begun.age_ns(now_ns)) >= allowed.as_nanos()
    }
}

impl Connections {
    /// Whether queued requests hold so much that further ones should not stay long.
    pub(super) fn is_queue_crowded(&self) -> bool {
        self.queued_bytes.get() > self.memory_scale.apply(limits::QUEUED_BYTES_PER_SHARD) / 2
    }

    /// Whether queued requests hold so much that further ones should wait.
    pub(super) fn is_queue_short(&self) -> bool {
        self.queued_bytes.get() > self.memory_scale.apply(limits::QUEUED_BYTES_PER_SHARD) / 4 * 3
    }

    /// Closes connections until the queued requests fit their bound: the largest first, then the
    /// oldest small ones. A closed connection counts until its memory is freed.
    fn limit_queued(&self) {
        let bound = limits::QUEUED_BYTES_PER_SHARD;
        let excess_bytes = self.excess_bytes(self.queued_bytes.get(), bound, |one| &one.queued);
        let rank = |one: &Shared| {
            let is_small = one.queued.is_small();
            let bytes = if is_small { 0 } else { one.queued.bytes() };
            Some((!one.closing.get(), is_small, Reverse(bytes), one.queued.since_ns.get()))
        };
        self.close_until_freed(excess_bytes, |one| &one.queued, rank, "its requests are too large");
    }

    /// Closes consumers that have stopped reading, the earliest first, until the memory for
    /// responses is no longer short.
    pub(super) fn limit_unsent(&self, now_ns: u64) {
        for speed in ReadSpeed::ALL {
            let budget = self.broker.responses.of(speed);
            let excess_bytes = budget.unsent_bytes().saturating_sub(budget.plentiful_bytes());
            let rank = |one: &Shared| {
                let pause = Duration::from_nanos(one.unsent.age_ns(now_ns));
                let is_counted = one.unsent_records.budget() == Some(speed);
                (is_counted && pause >= limits::UNREAD_RECORDS_TIMEOUT).then_some(Reverse(pause))
            };
            self.close_until_freed(excess_bytes, |one| &one.unsent, rank, "it has stopped reading");
        }
    }

    /// Closes connections, the largest first, until the unsent responses outside the pools fit
    /// their bound. The budgets for fetch responses come on top of it.
    fn limit_unsent_unpooled(&self) {
        let sum_bytes =
            self.unsent_own_bytes.get().saturating_sub(self.broker.responses.covered_bytes());
        let bound = limits::UNSENT_OWN_BYTES_PER_SHARD;
        let excess_bytes = self.excess_bytes(sum_bytes, bound, |one| &one.unsent_own);
        let rank = |one: &Shared| {
            Some((!one.closing.get(), Reverse(one.unsent_own.bytes()), one.unsent.since_ns.get()))
        };
        self.close_until_freed(
            excess_bytes,
            |one| &one.unsent_own,
            rank,
            "its response is too large",
        );
    }

    /// How far `sum_bytes` is over `bound`, after a memory limit has scaled the bound. The largest
    /// holder is exempt from the scaling, so that any single request or response still fits.
    fn excess_bytes(
        &self,
        sum_bytes: usize,
        bound: usize,
        usage: fn(&Shared) -> &MemoryUse,
    ) -> usize {
        let scaled = self.memory_scale.apply(bound);
        if scaled == bound || sum_bytes <= scaled {
            return sum_bytes.saturating_sub(bound);
        }
        let largest = self.living().map(|one| usage(&one).bytes()).max().unwrap_or(0);
        sum_bytes.saturating_sub(bound.min(scaled + largest))
    }

    /// Ends connections until `excess_bytes` are freed, the lowest rank first.
    /// Connections without a rank are spared.
    fn close_until_freed<K: Ord>(
        &self,
        excess_bytes: usize,
        usage: impl Fn(&Shared) -> &MemoryUse,
        rank: impl Fn(&Shared) -> Option<K>,
        cause: &str,
    ) {
        if excess_bytes == 0 {
            return;
        }
        let holders = self.living().filter(|one| usage(one).bytes() > 0);
        let ranked = holders.filter_map(|one| rank(&one).map(|rank| (rank, one)));
        let mut ranked: Vec<_> = ranked.collect();
        ranked.lean_sort_by(|(one, _), (other, _)| one.cmp(other));
        let mut left_bytes = excess_bytes;
        for (_, one) in ranked {
            if left_bytes == 0 {
                return;
            }
            left_bytes = left_bytes.saturating_sub(usage(&one).bytes());
            one.end_for_memory(cause);
        }
    }

    /// Whether no connection has begun a frame, waits for an answer or leaves one untaken, and
    /// memory is plentiful.
    pub(super) fn holds_nothing(&self) -> bool {
        let sums = [&self.begun_bytes, &self.queued_bytes, &self.unsent_bytes, &self.waiting];
        sums.iter().all(|sum| sum.get() == 0)
            && !self.budget.is_overloaded()
            && !self.is_short_of_memory()
    }

    /// The connections that live now.
    pub(super) fn living(&self) -> impl Iterator<Item = Rc<Shared>> {
        let living: Vec<_> = self.list.borrow().values().filter_map(Weak::upgrade).collect();
        living.into_iter()
    }
}
