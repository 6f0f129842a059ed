//! One open partition on its owning shard: its log, and the produce and fetch requests that wait.
//!
//! Invariant: producers get their responses in offset order, each after `ack_end` has passed its
//! batch, or with `acks=all` the high watermark.
//! None is acknowledged after the log has failed. If the log runs out of disk space, the
//! batches that it has not written fail, and the others still become durable.

mod append_pause;
pub(super) mod role;
pub(super) mod sequences;
pub(super) mod settings;
pub(super) mod stalled;
pub(super) mod transactions;

use std::{
    cell::{Cell, RefCell},
    cmp::Ordering,
    collections::{HashSet, VecDeque},
    hash::{BuildHasherDefault, DefaultHasher},
    rc::Rc,
};

use self::{
    append_pause::AppendPause,
    role::Role,
    stalled::Reserved,
    transactions::{Purpose, TransactionalProducers},
};
use crate::{
    batch::Accepted,
    error::Kind,
    io::Env,
    log::{AbortedIndex, Appended, ColdRead, Log, LogOffsets, Read},
    planted::{Bug, is_planted},
    replica::Leader,
    shard::{
        Shard,
        api::reads::{Fetched, ReadSpec, Reading},
        failure::Failure,
        replication::FaultKind,
        sync::join::Slot,
    },
    types::{LeaderEpoch, NodeId, Offset, ShardId, TopicPartition},
};

/// The response to a produce of one batch. A duplicate whose offsets the log has forgotten has the
/// base offset -1, and its last offset is an upper bound.
pub type Produced = Result<Appended, Failure>;

/// Where the answer to a produce goes.
pub(in crate::shard) enum ProduceReply {
    /// To a request of this shard.
    Local(Slot<Produced>),
    /// To a request of another shard, by its token.
    Remote(ShardId, u64),
    /// To what this shard appends by itself. Called wherever the answer is known, the call to
    /// [`Partition::produce`] included.
    Then(Box<dyn FnOnce(Produced)>),
}

/// Fetches that wait for this partition to move, by the shard that they came to and their token
/// there. Each comes and goes once per fetch, so it is found without a look at the others.
type Watchers = HashSet<(ShardId, u64), BuildHasherDefault<DefaultHasher>>;

/// Appended batches, each with its end, in the order of their ends.
type Waiters = RefCell<VecDeque<(Offset, Appended, ProduceReply)>>;

/// A batch to be appended.
struct Wanted {
    batch: Accepted,
    acks: i8,
    now_ms: i64,
    reply: ProduceReply,
    /// Why a transactional batch or a marker is written.
    purpose: Option<Box<Purpose>>,
}

pub(in crate::shard) struct Partition<E: Env> {
    pub(in crate::shard) id: TopicPartition,
    /// Each reader holds it for as long as it reads, whatever takes its place meanwhile.
    log: RefCell<Rc<Log<E>>>,
    /// Index of the log directory it lies in.
    directory: Cell<usize>,
    pub(in crate::shard) append_pause: AppendPause,
    epoch: Cell<LeaderEpoch>,
    role: RefCell<Role<E>>,
    /// While it copies a compacted log: the leader's incarnation and its compacted end.
    copy: Cell<Option<(u64, Offset)>>,
    /// Batches that wait for this replica's `ack_end`.
    unanswered: Waiters,
    /// Batches with `acks=all`, which wait for the high watermark.
    uncommitted: Waiters,
    /// Batches that found no room, in their order, with the memory that they hold.
    stalled: RefCell<VecDeque<(Wanted, Reserved)>>,
    producers: RefCell<TransactionalProducers>,
    watchers: RefCell<Watchers>,
    notified: Cell<Offset>,
    shard: Shard<E>,
}

impl<E: Env> Partition<E> {
    pub(in crate::shard) fn new(
        id: TopicPartition,
        log: Log<E>,
        epoch: LeaderEpoch,
        directory: usize,
        shard: Shard<E>,
    ) -> Rc<Self> {
        assert_eq!(shard.owner(id), shard.id(), "a partition lives on its owner");
        shard.count_partition(directory, 1);
        let role = if shard.inner.replicator.get().is_some() { Role::Idle } else { Role::Alone };
        let partition = Rc::new(Self {
            id,
            log: RefCell::new(Rc::new(log)),
            directory: Cell::new(directory),
            append_pause: AppendPause::default(),
            epoch: Cell::new(epoch),
            role: RefCell::new(role),
            copy: Cell::new(None),
            unanswered: RefCell::default(),
            uncommitted: RefCell::default(),
            stalled: RefCell::default(),
            producers: RefCell::default(),
            watchers: RefCell::default(),
            notified: Cell::default(),
            shard,
        });
        partition.follow_log();
        partition
    }

    /// Hears of each move of the log's marks.
    fn follow_log(self: &Rc<Self>) {
        let weak = Rc::downgrade(self);
        self.log().set_on_advance(Box::new(move |marks| {
            if let Some(partition) = weak.upgrade() {
                partition.advanced(marks);
            }
        }));
    }

    /// The log, for as long as it is held.
    pub(in crate::shard) fn log(&self) -> Rc<Log<E>> {
        self.log.borrow().clone()
    }

    /// Index of the log directory that it lies in.
    pub(in crate::shard) fn directory(&self) -> usize {
        self.directory.get()
    }

    /// Goes on with `log`, which lies in `directory` and has all that was acknowledged, or has
    /// failed. Returns the one before, which stands still and may have readers.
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
        self.shard.count_partition(self.directory.replace(directory), -1);
        self.shard.count_partition(directory, 1);
        self.follow_log();
        self.update_leader(|_, _| ());
        self.advanced(&self.log().offsets());
        before
    }

    /// Gives `log` the high watermark of the one it replaces. If it is shorter, the replica has
    /// lost batches that it has sent or reported.
    fn take_over_commit(&self, log: &Log<E>) {
        let before = self.log().offsets();
        log.set_commit_limit(before.high_watermark());
        if log.offsets().log_end() < before.log_end() {
            self.shard.raise_fault(self.id, FaultKind::Stale);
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

    fn enqueue(&self, wanted: Wanted) {
        // A batch that overtook a stalled one would break the producer's order.
        let is_next = self.stalled.borrow().is_empty();
        let left = if is_next { self.append(wanted) } else { Some(wanted) };
        if let Some(wanted) = left {
            self.stall(wanted);
        }
    }

    /// Appends a batch, or answers why not; gives back one for which there is no room now.
    fn append(&self, wanted: Wanted) -> Option<Wanted> {
        if let Some(failure) = self.refusal(wanted.acks) {
            self.answer(wanted.reply, Err(failure));
            return None;
        }
        if self.append_pause.is_on() {
            return Some(wanted);
        }
        if wanted.batch.header.is_transactional() {
            return self.append_transactional(wanted);
        }
        self.append_to_log(wanted)
    }

    fn append_to_log(&self, wanted: Wanted) -> Option<Wanted> {
        self.shard.pool().grow_for_batch(wanted.batch.header.size_bytes());
        match self.append_in_sequence(&wanted.batch, wanted.now_ms) {
            Ok(appended) => self.appended(appended, wanted.acks, wanted.reply),
            Err(error) => match Failure::of_append(&error) {
                Some(failure) => self.answer(wanted.reply, Err(failure)),
                None => return Some(wanted),
            },
        }
        None
    }

    /// Lets a batch wait behind those that wait already, or refuses it if too much waits.
    fn stall(&self, mut wanted: Wanted) {
        wanted.batch.payload = stalled::compact(wanted.batch.payload);
        match self.shard.inner.stalled_memory.reserve(&wanted.batch.payload) {
            Some(reserved) => {
                self.stalled.borrow_mut().push_back((wanted, reserved));
                self.shard.retry_stalled_later(self.id);
            }
            None => self.answer(wanted.reply, Err(Failure::Full)),
        }
    }

    fn appended(&self, appended: Appended, acks: i8, reply: ProduceReply) {
        let end = appended.last_offset.plus(1);
        assert!(appended.base_offset <= appended.last_offset, "a batch has a record");
        assert!(end <= self.log().offsets().log_end(), "what was appended is in the log");
        self.wake_feeds();
        let (waiters, reached) = match acks < 0 && self.is_replicated() {
            true => (&self.uncommitted, self.log().offsets().high_watermark()),
            false => (&self.unanswered, self.log().offsets().ack_end()),
        };
        if acks == 0 || end <= reached {
            return self.answer(reply, Ok(appended));
        }
        let mut unanswered = waiters.borrow_mut();
        // A duplicate of a batch still in flight has an earlier end than those behind it.
        let at = unanswered.partition_point(|(other, _, _)| *other <= end);
        unanswered.insert(at, (end, appended, reply));
    }

    fn answer(&self, reply: ProduceReply, produced: Produced) {
        self.shard.reply_to_produce(reply, produced);
    }

    fn advanced(&self, marks: &LogOffsets) {
        if let Some((end, error)) = self.log().failure_behind() {
            self.fail_behind(end, error.kind().into());
        }
        self.answer_up_to(&self.unanswered, marks.ack_end());
        self.answer_up_to(&self.uncommitted, marks.high_watermark());
        if let Some(subscription) = self.subscription() {
            subscription.wake();
        }
        // Only readable records are news to a fetch; a failure must reach it as well.
        let readable = marks.high_watermark();
        assert!(readable >= self.notified.get(), "the high watermark never goes back");
        if self.notified.replace(readable) != readable || self.log().failure().is_some() {
            self.notify_watchers();
            if self.shard.serves_from_followers() {
                self.wake_feeds();
            }
        }
        self.retry_stalled();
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
                self.stalled.borrow_mut().push_front((wanted, reserved));
                return self.shard.retry_stalled_later(self.id);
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
            self.answer(wanted.reply, Err(failure));
        }
    }

    /// Answers everyone who waits: the partition is served here no more.
    pub(in crate::shard) fn retire(&self) {
        self.resign();
        self.fail_behind(Offset(0), Failure::NotOwner);
        self.notify_watchers();
    }

    /// Tries batches again that found no room.
    pub(in crate::shard) fn unstall(&self) {
        self.retry_stalled();
    }

    /// Whether all that was ever to be appended is committed or gone. Else a batch may yet
    /// appear that was refused for want of room.
    pub(in crate::shard) fn is_settled(&self) -> bool {
        let marks = self.log().offsets();
        self.stalled.borrow().is_empty() && marks.high_watermark() == marks.log_end()
    }

    /// Tells the fetch that `shard` calls `token` of the next move, once.
    pub(in crate::shard) fn watch(&self, shard: ShardId, token: u64) {
        assert_ne!(token, 0, "a fetch that does not wait has no token");
        self.watchers.borrow_mut().insert((shard, token));
    }

    /// Takes back [`Partition::watch`].
    pub(in crate::shard) fn unwatch(&self, shard: ShardId, token: u64) {
        self.watchers.borrow_mut().remove(&(shard, token));
    }

    fn notify_watchers(&self) {
        let mut watchers = self.watchers.take();
        for (shard, token) in watchers.drain() {
            if shard == self.shard.id() {
                self.shard.moved(token);
            } else {
                self.shard.post_moved(shard, token);
            }
        }
        // Firing only schedules, so nobody watches yet; the next ones find the memory.
        let mut place = self.watchers.borrow_mut();
        if place.is_empty() {
            *place = watchers;
        }
    }

    /// Reads what is readable now: whole batches, from memory or, for the old part, from disk.
    pub(in crate::shard) async fn read(&self, read: &ReadSpec) -> Fetched {
        match self.read_memory(read) {
            Reading::Done(fetched) => fetched,
            Reading::Cold(begun, cold, aborted) => self.read_disk(read, begun, cold, aborted).await,
        }
    }

    /// The part of a read that waits for nothing: all of it, unless the bytes are on disk.
    pub(in crate::shard) fn read_memory(&self, read: &ReadSpec) -> Reading {
        let mut fetched = self.look(read);
        if fetched.is_final() {
            return Reading::Done(fetched);
        }
        let (from, up_to) = (Offset(read.offset), self.readable_end(read));
        match self.log().read(from, read.max_bytes as usize, up_to) {
            Read::Ready(chain) => {
                assert!(!chain.is_empty(), "a ready read holds a batch at least");
                fetched.set_records(chain, &self.aborted_for(read));
            }
            Read::Empty => {}
            Read::OutOfRange => fetched = fetched.failed(Failure::OffsetOutOfRange),
            Read::Cold(cold) => return Reading::Cold(fetched, cold, self.aborted_for(read)),
        }
        Reading::Done(fetched)
    }

    /// Goes on with a read whose bytes are on disk.
    pub(in crate::shard) async fn read_disk(
        &self,
        read: &ReadSpec,
        mut begun: Fetched,
        cold: ColdRead,
        aborted: AbortedIndex,
    ) -> Fetched {
        match self.log().read_cold(cold).await {
            Ok(chain) => begun.set_records(chain, &aborted),
            // Retention may have taken the segment between the look-up and the read.
            Err(_) if Offset(read.offset) < self.log().offsets().log_start() => {
                let leads = self.leads();
                return begun.failed(if leads {
                    Failure::OffsetOutOfRange
                } else {
                    Failure::NotOwner
                });
            }
            Err(error) => {
                if error.kind() == Kind::Corrupt {
                    self.shard.report_damage(self, &error);
                }
                // Clients retry at the new leader, whose copy is probably intact.
                let failure = if self.leads() { error.kind().into() } else { Failure::NotOwner };
                return begun.failed(failure);
            }
        }
        begun
    }

    /// How much a read could bring, without reading.
    pub(in crate::shard) fn count(&self, read: &ReadSpec) -> Fetched {
        let mut fetched = self.look(read);
        if !fetched.is_final() {
            let bytes = self.log().bytes_between(Offset(read.offset), self.readable_end(read));
            fetched.readable_bytes = bytes.min(read.max_bytes as usize);
        }
        fetched
    }

    /// The aborted transactions that a reader of this kind must skip.
    fn aborted_for(&self, read: &ReadSpec) -> AbortedIndex {
        if read.read_committed { self.log().aborted() } else { AbortedIndex::default() }
    }

    /// Offset up to which a reader of this kind may read.
    fn readable_end(&self, read: &ReadSpec) -> Offset {
        let marks = self.log().offsets();
        let is_isolated = read.read_committed && !is_planted(Bug::ReadPastStableOffset);
        if is_isolated { marks.last_stable_offset() } else { marks.high_watermark() }
    }

    /// What a read would say of the partition, without reading: for answers that are full.
    pub(in crate::shard) fn look(&self, read: &ReadSpec) -> Fetched {
        let marks = self.log().offsets();
        let mut fetched = Fetched::empty(&marks);
        if let Err(failure) = self.check_epoch(read.leader_epoch) {
            return fetched.failed(failure);
        }
        let from = Offset(read.offset);
        if !self.leads() {
            let may_read = read.allows_follower && self.serves_as_follower(from);
            return if may_read { fetched } else { fetched.failed(Failure::NotOwner) };
        }
        // Who was further must not be told that there is no such offset: `auto.offset.reset` would
        // have it read all over again.
        if from > marks.log_end() && self.log().may_have_lost_its_end() {
            return fetched.failed(Failure::Storage);
        }
        if read.last_epoch >= 0 && from >= marks.log_start() {
            match self.divergence(from, LeaderEpoch(read.last_epoch)) {
                Ok(None) => {}
                Ok(diverging) => {
                    fetched.diverging = diverging.map(Box::new);
                    return fetched;
                }
                Err(failure) => return fetched.failed(failure),
            }
        }
        if from < marks.log_start() || from > marks.log_end() {
            return fetched.failed(Failure::OffsetOutOfRange);
        }
        let has_offset = |leader: &Leader| leader.can_serve(NodeId(read.preferred_replica), from);
        fetched.is_redirected =
            read.preferred_replica >= 0 && self.ask_leader(has_offset) == Some(true);
        fetched
    }

    /// Where the log of a reader parts from this one whose last record before `from` is of epoch
    /// `last`; `None` where it does not.
    fn divergence(&self, from: Offset, last: LeaderEpoch) -> Result<Option<(i32, i64)>, Failure> {
        let end = self.epoch_end(last).ok_or(Failure::OffsetOutOfRange)?;
        let diverges = end.0 < last || end.1 < from;
        Ok(diverges.then_some((end.0.0, end.1.0)))
    }

    /// The largest leader epoch at or below `asked` and its end. The current epoch ends with the
    /// log, also before its first record. `None` if `asked` is negative or is yet to come.
    ///
    /// An epoch older than the log ends where the oldest known one starts, as in Kafka. Without an
    /// end, a consumer would apply `auto.offset.reset`, which can skip all unread records.
    pub(in crate::shard) fn epoch_end(&self, asked: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        match asked.cmp(&self.epoch()) {
            Ordering::Less if asked.0 < 0 => None,
            Ordering::Less => {
                let log = self.log();
                let (epoch, end) = log.epoch_end(asked).unwrap_or((asked, log.first_epoch_start()));
                Some((epoch, end.max(log.offsets().log_start())))
            }
            Ordering::Equal => Some((asked, self.log().offsets().log_end())),
            Ordering::Greater => None,
        }
    }

    pub(in crate::shard) fn check_epoch(&self, asked: i32) -> Result<(), Failure> {
        let ours = self.epoch.get().0;
        match asked {
            -1 => Ok(()),
            older if older < ours => Err(Failure::FencedLeaderEpoch),
            newer if newer > ours => Err(Failure::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }
}

impl<E: Env> Drop for Partition<E> {
    fn drop(&mut self) {
        self.shard.count_partition(self.directory.get(), -1);
    }
}
