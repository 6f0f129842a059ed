//! One open partition on its owning shard: its log, and the produce and fetch requests that wait.
//!
//! Invariant: producers get their responses in offset order, each after `ack_end` has passed its
//! batch, or with `acks=all` the high watermark.
//! None is acknowledged after the log has failed. If the log runs out of disk space, the
//! batches that it has not written fail, and the others still become durable.

mod active;
mod append_pause;
pub(super) mod conditional;
pub(super) mod deletion;
pub(super) mod events;
pub(super) mod listeners;
mod mirror;
pub(super) mod offline;
pub(super) mod reads;
mod refused;
pub(super) mod remote;
pub(super) mod reply;
pub(super) mod role;
pub(super) mod rounds;
pub(super) mod sequences;
pub(super) mod settings;
pub(super) mod stalled;
pub(super) mod table;
mod transactions;
pub(super) mod unopened;
pub(super) mod watches;

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
    sync::Arc,
};

use self::{
    append_pause::AppendPause,
    conditional::Barriers,
    events::{Events, FaultKind},
    listeners::Listeners,
    mirror::Mirroring,
    remote::{Replica, Tiered, TieredLog},
    reply::ProduceReply,
    role::Role,
    stalled::Reserved,
    table::Table,
    transactions::{Purpose, TransactionalProducers},
    watches::Watchers,
};
use crate::{
    batch::Accepted,
    error::Error,
    group::OFFSETS_TOPIC,
    io::Env,
    log::{AppendError, Appended, Log, LogOffsets},
    planted::{Bug, is_planted},
    shard::{context::Context, failure::Failure, values::produce::Produced},
    txn::TRANSACTION_STATE_TOPIC,
    types::{LeaderEpoch, Offset, RecentWork, TopicPartition, Work},
};

/// Appended batches, each with its end, in the order of their ends.
type Waiters = RefCell<VecDeque<(Offset, Appended, ProduceReply)>>;

/// A batch to be appended.
struct Wanted {
    batch: Accepted,
    acks: i8,
    now_ms: i64,
    reply: ProduceReply,
    /// Why the batch is written, unless it is an ordinary one.
    purpose: Option<Box<Purpose>>,
}

pub(in crate::shard) struct Partition<E: Env> {
    pub(in crate::shard) id: TopicPartition,
    /// Each reader holds it for as long as it reads, whatever takes its place meanwhile.
    log: RefCell<Rc<Log<E>>>,
    /// The index of its log directory.
    directory: Cell<usize>,
    pub(in crate::shard) append_pause: AppendPause,
    /// The monotonic time until which this leader appends nothing, because its epoch is ending.
    held_until_ns: Cell<Option<u64>>,
    epoch: Cell<LeaderEpoch>,
    role: RefCell<Role>,
    /// Whether the next replication tick checks it.
    is_active: Cell<bool>,
    /// Its place in the periodic rounds, while it is in the table.
    slot: Cell<Option<usize>>,
    /// While it copies a compacted log: the leader's incarnation and its compacted end.
    copy: Cell<Option<(u64, Offset)>>,
    /// Batches that wait for this replica's `ack_end`.
    unanswered: Waiters,
    /// Batches with `acks=all`, which wait for the high watermark.
    uncommitted: Waiters,
    /// The batches that the log cannot take yet, in order, with the memory that they hold.
    stalled: RefCell<VecDeque<(Wanted, Reserved)>>,
    producers: RefCell<TransactionalProducers>,
    pub(in crate::shard) mirroring: Mirroring<E>,
    barriers: Barriers,
    tiered: Tiered,
    watchers: RefCell<Watchers>,
    /// See [`Partition::hold_while_unchanged`].
    token: Cell<Option<Arc<()>>>,
    pub(in crate::shard) listeners: Listeners,
    /// The high watermark of which the watchers know.
    notified: Cell<Offset>,
    /// The last stable offset and the log start of which they know.
    notified_bounds: Cell<(Offset, Offset)>,
    work: RecentWork,
    table: Rc<Table<E>>,
    events: Box<dyn Events<E>>,
    has_follower_fetching: bool,
    /// Whether a coordinator loads its state from this log.
    is_of_coordinator: bool,
}

impl<E: Env> Partition<E> {
    pub(in crate::shard) fn new(
        id: TopicPartition,
        log: Log<E>,
        epoch: LeaderEpoch,
        directory: usize,
        role: Role,
        table: Rc<Table<E>>,
        events: Box<dyn Events<E>>,
    ) -> Rc<Self> {
        assert!(
            matches!(role, Role::Alone | Role::Idle),
            "a replica gets its role once it is open"
        );
        table.context().disk_use().insert(id, directory);
        let is_of_coordinator = (table.context().image().topic_by_id(id.topic))
            .is_some_and(|it| [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC].contains(&&*it.name));
        let partition = Rc::new(Self {
            is_of_coordinator,
            id,
            log: RefCell::new(Rc::new(log)),
            directory: Cell::new(directory),
            append_pause: AppendPause::default(),
            held_until_ns: Cell::new(None),
            epoch: Cell::new(epoch),
            role: RefCell::new(role),
            is_active: Cell::new(false),
            slot: Cell::new(None),
            copy: Cell::new(None),
            unanswered: RefCell::default(),
            uncommitted: RefCell::default(),
            stalled: RefCell::default(),
            producers: RefCell::default(),
            mirroring: Mirroring::new(id, table.context().clone()),
            barriers: Barriers::default(),
            tiered: Tiered::default(),
            watchers: RefCell::default(),
            token: Cell::new(None),
            listeners: Listeners::default(),
            notified: Cell::default(),
            notified_bounds: Cell::default(),
            work: RecentWork::default(),
            table,
            has_follower_fetching: events.has_follower_fetching(),
            events,
        });
        partition.follow_log();
        partition
    }

    pub(in crate::shard) fn context(&self) -> &Context<E> {
        self.table.context()
    }

    /// Counts a batch or a read with these bytes.
    pub(in crate::shard) fn count_work(&self, bytes_in: usize, bytes_out: usize) {
        if bytes_in + bytes_out > 0 {
            self.table.count_work(&self.work, Work::new(1, bytes_in as u64, bytes_out as u64));
        }
    }

    /// Its recent work per second.
    pub(in crate::shard) fn rate(&self) -> Work {
        self.work.rate(self.table.work_ns())
    }

    /// Reports that a read has found corruption in the log.
    pub(in crate::shard) fn report_corruption(&self, error: &Error) {
        self.mark_changed();
        self.events.found_corruption(self, error);
    }

    /// Subscribes to the changes of the log's offsets.
    fn follow_log(self: &Rc<Self>) {
        let weak = Rc::downgrade(self);
        self.log().set_on_advance(Box::new(move |offsets| {
            if let Some(partition) = weak.upgrade() {
                partition.advanced(offsets);
            }
        }));
    }

    /// The log, for as long as it is held.
    pub(in crate::shard) fn log(&self) -> Rc<Log<E>> {
        self.log.borrow().clone()
    }

    pub(in crate::shard) fn is_log_empty(&self) -> bool {
        let offsets = self.log().offsets();
        offsets.log_start() == offsets.log_end()
    }

    /// The log together with its records in the bucket.
    pub(in crate::shard) fn tier(&self) -> TieredLog<'_, E> {
        TieredLog::new(self.id, self, &self.tiered, self.table.remote())
    }

    /// The log start offset that clients see. `None` while a tiered log's manifest is unknown.
    pub(in crate::shard) fn readable_start(&self) -> Option<Offset> {
        self.tier().readable_start()
    }

    /// The index of its log directory.
    pub(in crate::shard) fn directory(&self) -> usize {
        self.directory.get()
    }

    /// Switches to `log` in `directory`, which either has all acknowledged records or has failed.
    /// Returns the previous log, which takes no appends and may still have readers.
    pub(in crate::shard) fn go_on_with(
        self: &Rc<Self>,
        log: Log<E>,
        directory: usize,
    ) -> Rc<Log<E>> {
        assert!(self.append_pause.is_on(), "nothing is appended between the two");
        if self.is_replicated() {
            self.take_over_commit(&log);
        }
        if log.may_have_lost_its_end() || self.is_replicated() {
            self.notified.set(log.offsets().high_watermark());
        }
        let before = self.log.replace(Rc::new(log));
        before.set_on_advance(Box::new(|_| {}));
        self.directory.set(directory);
        self.context().disk_use().insert(self.id, directory);
        self.follow_log();
        self.spread_start();
        self.update_leader(|_, _| ());
        self.advanced(&self.log().offsets());
        self.invalidate_watchers();
        before
    }

    /// Gives `log` the high watermark of the one it replaces. If it is shorter, the replica has
    /// lost batches that it has sent or reported.
    fn take_over_commit(&self, log: &Log<E>) {
        let before = self.log().offsets();
        log.set_commit_limit(before.high_watermark());
        if log.offsets().log_end() < before.log_end() {
            self.events.found_fault(self.id, FaultKind::Stale);
        }
    }

    pub(in crate::shard) fn epoch(&self) -> LeaderEpoch {
        self.epoch.get()
    }

    /// Appends in arrival order; the reply follows when the acks rule holds.
    pub(in crate::shard) fn produce(
        &self,
        batch: Accepted,
        acks: i8,
        now_ms: i64,
        reply: ProduceReply,
    ) {
        self.enqueue(Wanted { batch, acks, now_ms, reply, purpose: None });
    }

    /// As [`Partition::produce`] with `acks=all`, for a batch that keeps its offsets.
    pub(in crate::shard) fn produce_mirrored(
        &self,
        batch: Accepted,
        first_epoch: LeaderEpoch,
        now_ms: i64,
        reply: ProduceReply,
    ) {
        let acks = if is_planted(Bug::AcknowledgeUncommittedCopy) { 0 } else { -1 };
        let purpose = Some(Box::new(Purpose::Mirrored(first_epoch)));
        self.enqueue(Wanted { batch, acks, now_ms, reply, purpose });
    }

    /// Replies when the current log end is committed.
    pub(in crate::shard) fn acknowledge_end(&self, reply: ProduceReply) {
        let last = self.log().offsets().log_end().plus(-1);
        match self.refusal(-1).or_else(|| Some(Failure::of_log(&self.log().failure()?))) {
            Some(failure) => self.answer(reply, Err(failure)),
            None => self.appended(self.stored_at(last, last), -1, reply),
        }
    }

    fn stored_at(&self, base_offset: Offset, last_offset: Offset) -> Appended {
        let log_start = self.log().offsets().log_start();
        Appended { base_offset, last_offset, log_append_time_ms: -1, log_start, duplicate: false }
    }

    fn enqueue(&self, wanted: Wanted) {
        self.count_work(wanted.batch.header.size_bytes(), 0);
        // A batch that overtook a stalled one would break the producer's order.
        let is_next = self.stalled.borrow().is_empty();
        let left = if is_next { self.append(wanted) } else { Some(wanted) };
        if let Some(wanted) = left {
            self.stall(wanted);
        }
    }

    /// Appends or refuses a batch. Returns the batch if the log cannot take it yet.
    fn append(&self, wanted: Wanted) -> Option<Wanted> {
        if let Some(failure) = self.refusal(wanted.acks) {
            self.refuse(wanted, failure);
            return None;
        }
        // A producer with `acks=0` would not retry a batch that the next epoch refuses.
        if self.append_pause.is_on() || (self.holds_appends() && wanted.acks != 0) {
            return Some(wanted);
        }
        let refusal = match wanted.purpose.as_deref() {
            Some(&Purpose::Mirrored(epoch)) => return self.append_mirrored(wanted, epoch),
            Some(&Purpose::Conditional(condition)) => return self.append_if(wanted, condition),
            Some(Purpose::Marker(..)) => None,
            Some(Purpose::Records(_)) | None => {
                self.mirroring.refuses_producer(&wanted.batch.header, &self.log.borrow())
            }
        };
        if let Some(failure) = refusal {
            self.refuse(wanted, failure);
            return None;
        }
        if wanted.batch.header.is_transactional() {
            return self.append_transactional(wanted);
        }
        self.append_to_log(wanted)
    }

    fn append_to_log(&self, wanted: Wanted) -> Option<Wanted> {
        if let Some(failure) = self.overtakes(&wanted.batch.header) {
            self.refuse(wanted, failure);
            return None;
        }
        self.context().pool().grow_for_batch(wanted.batch.header.size_bytes());
        let result = self.append_in_sequence(&wanted.batch, wanted.now_ms);
        if result.is_ok() {
            self.table.forget_refused(self.id, wanted.batch.header.producer_id);
        }
        self.conclude(wanted, result)
    }

    fn append_mirrored(&self, wanted: Wanted, first_epoch: LeaderEpoch) -> Option<Wanted> {
        let (log, sent) = (self.log(), wanted.batch.header);
        let log_end = log.offsets().log_end();
        let header = match self.mirroring.admit(sent, first_epoch, self.led_epoch(), log_end) {
            Ok(header) => header,
            Err(failure) => {
                self.refuse(wanted, failure);
                return None;
            }
        };
        self.context().pool().grow_for_batch(header.size_bytes());
        let result = log.append_mirrored(&header, &wanted.batch.payload, wanted.now_ms);
        let stored = |()| self.stored_at(header.base_offset, header.last_offset());
        self.conclude(wanted, result.map(stored))
    }

    /// Acts on the log's result for a batch. Returns the batch if the log cannot take it yet.
    fn conclude(&self, wanted: Wanted, result: Result<Appended, AppendError>) -> Option<Wanted> {
        match result {
            Ok(appended) => self.appended(appended, wanted.acks, wanted.reply),
            Err(error) => match Failure::of_append(&error) {
                Some(failure) => self.refuse(wanted, failure),
                None => return Some(wanted),
            },
        }
        None
    }

    /// Queues a batch after the stalled ones.
    fn stall(&self, mut wanted: Wanted) {
        let stalls = self.table.stalls();
        // A coordinator waits for no credit, so its batches would pile up behind a hung disk.
        let is_overdrawn = stalls.memory().bytes() > self.context().pool().full_budget_bytes();
        if is_overdrawn && matches!(wanted.reply, ProduceReply::Then(_)) {
            return self.refuse(wanted, Failure::Full);
        }
        wanted.batch.payload = stalled::compact(wanted.batch.payload);
        let reserved = stalls.memory().reserve(self.directory(), &wanted.batch.payload);
        let mut stalled = self.stalled.borrow_mut();
        stalled.push_back((wanted, reserved));
        stalls.retry_later(self.id, &stalled[0].1);
    }

    fn appended(&self, appended: Appended, acks: i8, reply: ProduceReply) {
        let end = appended.last_offset.plus(1);
        assert!(appended.base_offset <= appended.last_offset, "a batch has a record");
        let offsets = self.log.borrow().offsets();
        assert!(end <= offsets.log_end(), "what was appended is in the log");
        self.wake_feeds();
        let (waiters, reached) = match acks < 0 && self.is_replicated() {
            true => (&self.uncommitted, offsets.high_watermark()),
            false => (&self.unanswered, offsets.ack_end()),
        };
        if acks == 0 || end <= reached {
            return self.answer(reply, Ok(appended));
        }
        let mut unanswered = waiters.borrow_mut();
        if unanswered.back().is_none_or(|(last, _, _)| *last <= end) {
            return unanswered.push_back((end, appended, reply));
        }
        // A duplicate of a batch in flight ends before the batches that were appended since.
        let at = unanswered.partition_point(|(other, _, _)| *other <= end);
        unanswered.insert(at, (end, appended, reply));
    }

    /// Responds to a batch that was not appended.
    fn refuse(&self, wanted: Wanted, failure: Failure) {
        if !matches!(wanted.purpose.as_deref(), Some(Purpose::Mirrored(_))) {
            self.table.note_refused(self.id, &wanted.batch.header);
        }
        self.answer(wanted.reply, Err(failure));
    }

    fn answer(&self, reply: ProduceReply, produced: Produced) {
        let for_client =
            |it| Appended { log_start: self.readable_start().unwrap_or(Offset(-1)), ..it };
        reply.send(self.context().postbox(), produced.map(for_client));
    }

    fn advanced(&self, offsets: &LogOffsets) {
        self.mark_active();
        self.mark_changed();
        self.note_growth();
        if let Some((end, error)) = self.log().failure_behind() {
            self.fail_behind(end, Failure::of_log(&error));
        }
        // Watchers come first, so that a fetch that follows an acknowledgement sees the records.
        let (readable, is_failed) = (offsets.high_watermark(), self.log().failure().is_some());
        assert!(readable >= self.notified.get(), "the high watermark never goes back");
        let has_records = self.notified.replace(readable) != readable || is_failed;
        let bounds = (offsets.last_stable_offset(), offsets.log_start());
        let has_new_start = self.notified_bounds.get().1 != bounds.1;
        if self.notified_bounds.replace(bounds) != bounds || has_records {
            self.wake_readers();
        }
        self.answer_up_to(&self.unanswered, offsets.ack_end());
        self.answer_up_to(&self.uncommitted, offsets.high_watermark());
        if let Some(subscription) = self.subscription() {
            subscription.wake();
        }
        if has_new_start {
            // A retention check may have begun before this replica led.
            self.spread_start();
        }
        if has_new_start || (has_records && self.has_follower_fetching) {
            self.wake_feeds();
        }
        self.table.stalls().note_advance(self.directory());
        if !self.table.stalls().has_others(self.id) {
            self.retry_stalled();
        }
    }

    fn answer_up_to(&self, waiters: &Waiters, reached: Offset) {
        loop {
            let next = waiters.borrow_mut().pop_front_if(|(end, _, _)| *end <= reached);
            let Some((_, appended, reply)) = next else { return };
            assert!(appended.last_offset < reached, "an answer follows the acks rule");
            self.answer(reply, Ok(appended));
        }
    }

    fn retry_stalled(&self) {
        loop {
            let Some((wanted, reserved)) = self.stalled.borrow_mut().pop_front() else { return };
            if let Some(wanted) = self.append(wanted) {
                self.table.stalls().retry_later(self.id, &reserved);
                return self.stalled.borrow_mut().push_front((wanted, reserved));
            }
        }
    }

    /// Fails the batches that end after `end`, and those that have no offsets yet.
    fn fail_behind(&self, end: Offset, failure: Failure) {
        let unanswered = [&self.unanswered, &self.uncommitted].map(|waiters| {
            let mut waiters = waiters.borrow_mut();
            let kept = waiters.partition_point(|(other, _, _)| *other <= end);
            waiters.split_off(kept)
        });
        let mut stalled = self.stalled.take();
        stalled.extend(self.producers.borrow_mut().take_waiting());
        // A producer of a partition that is gone must refresh its metadata instead.
        let after_append =
            if failure == Failure::NotOwner { failure } else { Failure::PossiblyStored };
        for (_, _, reply) in unanswered.into_iter().flatten() {
            self.answer(reply, Err(after_append));
        }
        for (wanted, _) in stalled {
            self.refuse(wanted, failure);
        }
    }

    /// Refuses all waiting requests, because this shard no longer serves the partition.
    pub(in crate::shard) fn retire(&self) {
        self.resign();
        self.listeners.end_leadership();
        self.fail_behind(Offset(0), Failure::NotOwner);
        self.notify_watchers();
    }

    /// Retries the stalled batches.
    pub(in crate::shard) fn unstall(&self) {
        self.retry_stalled();
    }

    /// Whether every batch is committed or refused. Otherwise a batch that was refused because the
    /// disk was full may still appear in the log.
    pub(in crate::shard) fn is_settled(&self) -> bool {
        let offsets = self.log().offsets();
        self.stalled.borrow().is_empty() && offsets.high_watermark() == offsets.log_end()
    }
}

impl<E: Env> Replica<E> for Partition<E> {
    fn log(&self) -> Rc<Log<E>> {
        self.log()
    }

    fn epoch(&self) -> LeaderEpoch {
        self.epoch()
    }

    fn leads(&self) -> bool {
        self.leads()
    }

    fn is_replicated(&self) -> bool {
        self.is_replicated()
    }

    fn append_pause(&self) -> &AppendPause {
        &self.append_pause
    }

    fn wake_readers(&self) {
        self.notify_watchers();
        self.listeners.log_moved();
    }
}
