//! A leader's side of one subscription: where the follower is, and what it is sent next.

use std::{
    cell::{Cell, RefCell},
    rc::{Rc, Weak},
};

use super::{downstream::Downstream, window::Unstored};
use crate::{
    batch::{HEADER_BYTES, Header, checksum_of},
    error::{Error, Kind},
    io::{Env, buf::Chain, link::Link},
    limits::{SMALL_BACKLOG_BYTES, THROTTLE_BURST_MS},
    log::{ColdRead, LogOffsets, Read},
    peer::replication::ToFollower,
    planted::{Bug, is_planted},
    shard::partition::{Partition, role::Outflow},
    types::{NodeId, Offset},
};

/// Decides in which lane of its link a feed waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Urgency {
    /// The high watermark of a light topic waits for the follower.
    Light,
    /// That of a bulk topic does.
    Bulk,
    SmallBacklog,
    LargeBacklog,
}

impl Urgency {
    pub(super) const ALL: [Self; 4] =
        [Self::Light, Self::Bulk, Self::SmallBacklog, Self::LargeBacklog];

    pub(super) fn is_awaited(self) -> bool {
        matches!(self, Self::Light | Self::Bulk)
    }
}

/// See the module.
pub(super) struct Feed<E: Env> {
    session: u64,
    follower: NodeId,
    partition: Weak<Partition<E>>,
    downstream: Weak<Downstream<E>>,
    /// The end of the follower's log once it has appended all that was sent.
    next: Cell<Offset>,
    /// The high watermark and the log start at the last message.
    sent: Cell<(Offset, Offset)>,
    /// The offset below which the follower was last told to delete.
    sent_start: Cell<Offset>,
    /// The follower's records below this offset may differ from those that the leader had. It gets
    /// no others until it has deleted them.
    unverified_end: Cell<Option<Offset>>,
    /// See [`super::missing_start::lacked_by_both`].
    lacked_by_both: Offset,
    /// Whether it is in a queue of its link, or being read for.
    is_queued: Cell<bool>,
    has_ended: Cell<bool>,
    /// Whether its first batches were found intact.
    has_verified: Cell<bool>,
    /// How many offsets the follower lacked after the last read from disk.
    lag: Cell<i64>,
    /// If it is throttled: the bytes that it may still send, negative after a larger batch.
    allowance: Cell<Option<i64>>,
    /// That of its current turn.
    urgency: Cell<Urgency>,
    unstored: RefCell<Unstored>,
}

impl<E: Env> Feed<E> {
    pub(super) fn new(
        session: u64,
        follower: NodeId,
        next: Offset,
        unverified_end: Option<Offset>,
        lacked_by_both: Offset,
        partition: &Rc<Partition<E>>,
        downstream: &Rc<Downstream<E>>,
    ) -> Rc<Self> {
        assert!(next <= partition.log().offsets().log_end(), "a follower ahead must truncate");
        Rc::new(Self {
            session,
            follower,
            partition: Rc::downgrade(partition),
            downstream: Rc::downgrade(downstream),
            next: Cell::new(next),
            sent: Cell::new((Offset(-1), Offset(-1))),
            sent_start: Cell::new(Offset(-1)),
            unverified_end: Cell::new(unverified_end),
            lacked_by_both,
            is_queued: Cell::new(false),
            has_ended: Cell::new(false),
            has_verified: Cell::new(false),
            lag: Cell::new(i64::MAX),
            allowance: Cell::new(None),
            urgency: Cell::new(Urgency::Light),
            unstored: RefCell::default(),
        })
    }

    /// Its partition, as long as the feed lasts.
    pub(super) fn partition(&self) -> Option<Rc<Partition<E>>> {
        self.partition.upgrade().filter(|_| !self.has_ended.get())
    }

    /// Whether the follower is closer to `log_end` than when this was last asked.
    pub(super) fn is_gaining(&self, log_end: Offset) -> bool {
        let lag = log_end.distance_from(self.next.get());
        lag < self.lag.replace(lag)
    }

    /// Determines the urgency of its next turn. `None` if it has ended.
    pub(super) fn classify(&self) -> Option<Urgency> {
        let partition = self.partition()?;
        self.urgency.set(if partition.ask_leader(|it| it.waits_for(self.follower))? {
            if partition.log().is_bulk() { Urgency::Bulk } else { Urgency::Light }
        } else {
            let (log, offsets) = (partition.log(), partition.log().offsets());
            let (from, end) = (self.next.get().max(offsets.log_start()), offsets.log_end());
            let is_small = log.bytes_between(from, end) <= SMALL_BACKLOG_BYTES;
            if is_small { Urgency::SmallBacklog } else { Urgency::LargeBacklog }
        });
        Some(self.urgency.get())
    }

    /// Asks its link for a turn.
    pub(super) fn request_turn(self: &Rc<Self>) {
        if let Some(downstream) =
            self.downstream.upgrade().filter(|_| !self.is_queued.replace(true))
        {
            downstream.queue(self.clone());
        }
    }

    /// The follower has gone, or must start again.
    pub(super) fn unsubscribe(self: &Rc<Self>) {
        if let Some(partition) = self.partition() {
            partition.update_leader(|leader, feeds| {
                feeds.retain(|feed| !std::ptr::addr_eq(Rc::as_ptr(feed), Rc::as_ptr(self)));
                leader.unsubscribed(self.follower);
            });
            self.end();
        }
    }

    /// Returns `false` if the follower claims what it was never sent.
    pub(super) fn acknowledge(
        self: &Rc<Self>,
        ack_end: Offset,
        log_start: Offset,
        env: &E,
    ) -> bool {
        let is_plausible = ack_end <= self.next.get();
        if let Some(partition) = self.partition().filter(|_| is_plausible) {
            partition
                .update_leader(|leader, _| leader.acknowledged(self.follower, ack_end, log_start));
        }
        self.unstored.borrow_mut().release(ack_end, || env.monotonic_ns());
        if self.unverified_end.get().is_some_and(|end| end <= log_start) {
            self.unverified_end.set(None);
            self.request_turn();
        }
        is_plausible
    }

    /// Sends what is in the tail. Returns the read that is needed if the next batch is not; the
    /// feed then keeps its turn until [`Feed::deliver`].
    pub(super) fn take_turn(self: &Rc<Self>, turn_bytes: usize) -> Option<ColdRead> {
        let log = self.partition()?.log();
        let allowance = self.allowance.get().map(|bytes| usize::try_from(bytes).unwrap_or(0));
        let (offsets, max_bytes) = (log.offsets(), allowance.unwrap_or(usize::MAX));
        if max_bytes == 0 {
            self.is_queued.set(false);
            return None;
        }
        if self.unverified_end.get().is_some() {
            self.deliver(&Chain::new());
            return None;
        }
        let from = self.next.get().max(offsets.log_start());
        match log.read_tail(from, max_bytes.min(turn_bytes), offsets.log_end()) {
            Read::Cold(cold) => return Some(cold),
            Read::Ready(batches) => self.deliver(&batches),
            Read::Empty | Read::OutOfRange => self.deliver(&Chain::new()),
        }
        None
    }

    /// The offset below which the follower is to delete. Retention that some broker disputes does
    /// not count, because each follower also applies its own. A tiered follower has none.
    fn start_to_adopt(&self, partition: &Partition<E>) -> Offset {
        let log = partition.log();
        if partition.tier().remote_records().is_some() || is_planted(Bug::ExpireByOwnView) {
            return log.offsets().log_start();
        }
        log.requested_start()
            .max(self.unverified_end.get().unwrap_or_default())
            .max(self.lacked_by_both)
    }

    /// A follower closes its link if a batch has changed in this node's memory, and then subscribes
    /// again. So the first batches of a feed are verified, and only their partition is stopped.
    fn may_send(&self, partition: &Partition<E>, batches: &Chain) -> bool {
        let mut at = 0;
        while !self.has_verified.get()
            && let Some(header) = Header::from_chain(batches, at)
        {
            let end = batches.len().min(at + header.size_bytes().max(HEADER_BYTES));
            if checksum_of(&batches.sub(at..end)) != header.crc {
                let text =
                    format!("the batch at offset {} is corrupt in memory", header.base_offset);
                partition.report_corruption(&Error::new(Kind::Corrupt, text));
                return false;
            }
            at = end;
        }
        self.has_verified.update(|before| before || at > 0);
        true
    }

    /// Sends the next batches, which may be none, and asks for another turn if more are left.
    pub(super) fn deliver(self: &Rc<Self>, batches: &Chain) {
        self.is_queued.set(false);
        let Some((partition, downstream)) = self.partition().zip(self.downstream.upgrade()) else {
            return;
        };
        if !self.may_send(&partition, batches) {
            return;
        }
        let (session, offsets, next) = (self.session, partition.log().offsets(), self.next.get());
        let first = Header::from_chain(batches, 0).map(|header| header.base_offset);
        // The log may start inside a batch, and the follower needs the whole batch.
        let start = first.or((offsets.log_start() == offsets.log_end()).then(|| offsets.log_end()));
        if let Some(start) =
            start.filter(|it| *it < next || (*it > next && next < offsets.log_start()))
        {
            downstream.push(ToFollower::Restart { session, log_start: start.0 }, &Chain::new());
            return self.unsubscribe();
        }
        let marks = (offsets.high_watermark(), offsets.log_start());
        let start = self.start_to_adopt(&partition);
        let sent = (self.sent.replace(marks), self.sent_start.replace(start));
        if sent == (marks, start) && batches.is_empty() {
            return;
        }
        let (high_watermark, log_start) = (marks.0.0, start.0);
        let records = |bytes| ToFollower::Records { session, bytes, high_watermark, log_start };
        let urgency = self.urgency.get();
        let Some(last) = downstream.push_batches(batches, urgency, records) else { return };
        self.next.set(last.next_offset());
        assert!(self.next.get() <= offsets.log_end(), "only the log is sent");
        let bytes = i64::try_from(batches.len()).expect("a batch is smaller than 2 GiB");
        self.allowance.set(self.allowance.get().map(|left| left - bytes));
        if !urgency.is_awaited() {
            let (charge, now_ns) = downstream.charge(urgency, batches.len());
            self.unstored.borrow_mut().add(self.next.get(), charge, now_ns);
        } else if downstream.is_filled_by_producers() {
            partition.log().note_backlog();
        }
        if self.next.get() < offsets.log_end() {
            self.request_turn();
        }
    }
}

impl<E: Env> Outflow for Feed<E> {
    fn follower(&self) -> NodeId {
        self.follower
    }

    fn end(&self) {
        self.has_ended.set(true);
        self.unstored.take();
        if let Some(downstream) = self.downstream.upgrade() {
            downstream.forget(self.session);
        }
    }

    fn throttle(&self, rate: Option<u64>, elapsed_ms: u64) {
        let allowance = rate.map(|rate| {
            let bytes = |ms| i64::try_from(rate.saturating_mul(ms).div_ceil(1_000));
            let [added, most] = [elapsed_ms, THROTTLE_BURST_MS].map(bytes).map(Result::ok);
            let allowance = self.allowance.get().unwrap_or(0).saturating_add(added.unwrap_or(0));
            allowance.min(most.unwrap_or(i64::MAX))
        });
        self.allowance.set(allowance);
    }

    fn has_news(&self, offsets: &LogOffsets) -> bool {
        self.next.get() < offsets.log_end()
            || self.sent.get() != (offsets.high_watermark(), offsets.log_start())
    }

    fn wake(self: Rc<Self>) {
        self.request_turn();
    }

    fn supersede(&self, link: &Rc<dyn Link>) {
        self.end();
        self.downstream.upgrade().inspect(|own| own.close_unless(link));
    }
}
