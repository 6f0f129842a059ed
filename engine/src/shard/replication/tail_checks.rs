//! Verifies the uncommitted tail of each replica whose partition has no leader.
//!
//! An election prefers a longer log, and the other replicas must then copy its tail. If that were
//! corrupt, none of them could join the ISR, and consumers would never get past it. Recovery does
//! not read sealed segments, so a replica reads its tail before it reports its log.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, VecDeque},
    ops::Range,
    rc::Rc,
    time::Duration,
};

use super::{NewestImage, faults::Faults, hosted};
use crate::{
    batch::end_of,
    error::Kind,
    io::Env,
    limits::{REPLICATION_READ_BYTES, TAIL_CHECK_WAIT},
    log::Read,
    meta::{Image, NO_LEADER},
    shard::{
        context::Context,
        partition::{Partition, table::Table},
    },
    types::{Offset, TopicPartition},
};

/// The pause after a read that found no free buffer.
const BUFFER_RETRY: Duration = Duration::from_millis(20);

struct Check {
    tail: Range<Offset>,
    started_ns: u64,
    is_intact: Option<bool>,
}

impl Check {
    /// A report does not wait for a read that is too slow.
    fn delays_report(&self, now_ns: u64) -> bool {
        self.is_intact.is_none() && Duration::from_nanos(now_ns - self.started_ns) < TAIL_CHECK_WAIT
    }
}

/// A tail that waits for its turn.
struct Unread {
    id: TopicPartition,
    tail: Range<Offset>,
    /// The records of the tail before this offset are intact.
    from: Offset,
}

/// The checks of one shard, which reads one tail at a time.
pub(super) struct TailChecks<E: Env> {
    context: Rc<Context<E>>,
    partitions: Rc<Table<E>>,
    image: NewestImage,
    faults: Rc<Faults<E>>,
    checks: RefCell<BTreeMap<TopicPartition, Check>>,
    queue: RefCell<VecDeque<Unread>>,
    is_reading: Cell<bool>,
}

impl<E: Env> TailChecks<E> {
    pub(super) fn new(
        context: Rc<Context<E>>,
        partitions: Rc<Table<E>>,
        image: NewestImage,
        faults: Rc<Faults<E>>,
    ) -> Self {
        let (checks, queue, is_reading) = Default::default();
        Self { context, partitions, image, faults, checks, queue, is_reading }
    }

    /// Drops the checks of partitions that have a leader again.
    pub(super) fn retain_leaderless(&self, image: &Image) {
        let is_leaderless = |id| hosted(image, id).is_some_and(|it| it.leader == NO_LEADER);
        self.checks.borrow_mut().retain(|id, _| is_leaderless(*id));
    }

    /// Whether a report of a log still waits for its check.
    pub(super) fn delays_a_report(&self, now_ns: u64) -> bool {
        self.checks.borrow().values().any(|check| check.delays_report(now_ns))
    }

    /// The same for the report of one log.
    pub(super) fn delays_report_of(&self, id: TopicPartition, now_ns: u64) -> bool {
        self.checks.borrow().get(&id).is_some_and(|check| check.delays_report(now_ns))
    }

    fn is_wanted(&self, id: TopicPartition, tail: &Range<Offset>) -> bool {
        self.checks.borrow().get(&id).is_some_and(|check| check.tail == *tail)
    }

    /// Whether a leaderless replica's records above its high watermark have been read without an
    /// error. The first call starts that read, and the result is `None` until it ends.
    pub(super) fn has_intact_tail(self: &Rc<Self>, partition: &Partition<E>) -> Option<bool> {
        let offsets = partition.log().offsets();
        let tail = offsets.high_watermark().max(offsets.log_start())..offsets.ack_end();
        if tail.is_empty() {
            return Some(true);
        }
        if !self.is_wanted(partition.id, &tail) {
            let unread = Unread { id: partition.id, tail: tail.clone(), from: tail.start };
            self.queue.borrow_mut().push_back(unread);
            let check =
                Check { tail, started_ns: self.context.env().monotonic_ns(), is_intact: None };
            self.checks.borrow_mut().insert(partition.id, check);
            if !self.is_reading.replace(true) {
                self.context.env().spawn(self.clone().read_tails());
            }
        }
        self.checks.borrow().get(&partition.id)?.is_intact
    }

    async fn read_tails(self: Rc<Self>) {
        let next = || self.queue.borrow_mut().pop_front();
        while let Some(Unread { id, tail, from }) = next() {
            let reached = self.read_tail(id, &tail, from).await;
            if let Some(from) = reached.filter(|it| *it < tail.end) {
                // Its next batch may never fit into the buffers, so the other tails go first.
                self.queue.borrow_mut().push_back(Unread { id, tail, from });
                self.context.env().sleep(BUFFER_RETRY).await;
                continue;
            }
            if let Some(check) = self.checks.borrow_mut().get_mut(&id).filter(|it| it.tail == tail)
            {
                check.is_intact = Some(reached.is_some());
            }
        }
        self.is_reading.set(false);
    }

    /// Reads until the end of the tail or until no buffer is free, and returns the offset that it
    /// has reached. Returns `None` if a read fails, or if the result is no longer needed.
    async fn read_tail(
        &self,
        id: TopicPartition,
        tail: &Range<Offset>,
        mut from: Offset,
    ) -> Option<Offset> {
        let is_wanted = || self.is_wanted(id, tail);
        while from < tail.end {
            let partition = self.partitions.find(id).filter(|_| is_wanted())?;
            let log = partition.log();
            let read = match log.read_tail(from, REPLICATION_READ_BYTES, tail.end) {
                Read::Ready(batches) => Ok(batches),
                Read::Cold(cold) => log.read_cold_or_retry(cold).await,
                Read::Empty | Read::OutOfRange => return None,
            };
            if read.as_ref().is_err_and(|error| error.kind() == Kind::Retry) {
                break;
            }
            if let Err(error) = &read
                && error.kind() == Kind::Corrupt
                && is_wanted()
                && self.is_electable(id)
            {
                self.faults.report_damage(&partition, error);
            }
            // A result without batches is a gap that compaction has left.
            from = end_of(&read.ok()?).unwrap_or(tail.end);
            self.context.env().yield_now().await;
        }
        Some(from)
    }

    /// Only such a replica is disqualified for its tail. Any other may be the best one left for an
    /// unclean election, which prefers an empty log to one that is reported as corrupt.
    fn is_electable(&self, id: TopicPartition) -> bool {
        let image = self.image.get();
        hosted(&image, id).is_some_and(|state| state.is_electable(image.node_id()))
    }
}
