//! Reads partitions of all shards for a fetch, without waiting for records.
//!
//! By KIP-74, the first batch of the first non-empty partition is returned even if it exceeds the
//! size limits, so a consumer always makes progress. All other reads are strict, so that a fetch
//! reads from disk only what it can return. A fetch that has records starts no further read once
//! its time is up.

use smallvec::SmallVec;

pub use crate::shard::{messaging::frame::ReadSpec, values::fetched::Fetched};
use crate::{
    batch,
    io::{
        Clock, Env,
        buf::{Chain, Slice},
    },
    limits,
    shard::{
        Shard,
        failure::Failure,
        messaging::{
            frame::{Header, ReadCode, ReadMode, key_of},
            postbox::Waiter,
        },
        partition::reads::Reading,
        sync::join::{Join, Slot},
    },
    types::{Offset, ProducerId, ShardId, TopicPartition},
};

/// What a fetch wants of one partition.
#[derive(Clone, Copy, Debug)]
pub struct FetchPartition {
    /// The partition.
    pub partition: TopicPartition,
    /// What to read of it.
    pub read: ReadSpec,
}

/// How long a fetch waits and for how much.
#[derive(Clone, Copy, Debug)]
pub struct FetchRules {
    /// The longest wait in milliseconds. With 0 or less, the fetch returns immediately.
    pub max_wait_ms: i32,
    /// The fetch returns early once this many bytes are readable.
    pub min_bytes: usize,
    /// The size limit of the response. The first batch may exceed it.
    pub max_bytes: usize,
}

/// The result for each partition of a fetch. A single result needs no allocation.
pub type FetchedAll = SmallVec<[Fetched; 1]>;

/// One look at a partition.
pub(super) struct Visit {
    partition: TopicPartition,
    read: ReadSpec,
    pub(super) owner: ShardId,
    /// The watch that it leaves, or zero.
    watch: u64,
    /// The caller's number for the partition.
    pub(super) slot: usize,
}

impl Visit {
    pub(super) fn new(wanted: FetchPartition, owner: ShardId, watch: u64, slot: usize) -> Self {
        Self { partition: wanted.partition, read: wanted.read, owner, watch, slot }
    }

    pub(super) fn max_bytes(&self) -> usize {
        self.read.max_bytes as usize
    }

    /// Whether the partition has readable records, and its result has none.
    pub(super) fn is_left_out(&self, fetched: &Fetched) -> bool {
        let Fetched { last_stable_offset, high_watermark, .. } = *fetched;
        let end = if self.read.read_committed { last_stable_offset } else { high_watermark };
        fetched.records.is_empty() && !fetched.is_final() && self.read.offset < end
    }
}

impl Fetched {
    fn code(&self) -> ReadCode {
        ReadCode {
            failure: self.failure.map_or(0, |failure| failure as u8),
            high_watermark: self.high_watermark,
            last_stable_offset: self.last_stable_offset,
            log_start: self.log_start,
            readable_bytes: self.readable_bytes as u64,
            diverging: self.diverging.as_deref().copied(),
            is_redirected: self.is_redirected,
            record_bytes: self.records.len() as u64,
        }
    }

    /// The records, followed by the aborted transactions, for the way to another shard.
    fn into_payload(self) -> Chain {
        let mut payload = self.records;
        if let Some(aborted) = self.aborted {
            let numbers = aborted.iter().flat_map(|(producer, first)| [producer.0, first.0]);
            payload.push(Slice::copy_of(&numbers.flat_map(i64::to_le_bytes).collect::<Vec<_>>()));
        }
        payload
    }

    fn from_code(code: ReadCode, mut records: Chain) -> Self {
        let end = usize::try_from(code.record_bytes).expect("it was a length in this process");
        let aborted = (end < records.len()).then(|| {
            let bytes = records.sub(end..records.len()).to_vec();
            records = records.sub(0..end);
            let pairs =
                bytes.as_chunks().0.as_chunks().0.iter().map(|it| it.map(i64::from_le_bytes));
            pairs.map(|[producer, first]| (ProducerId(producer), Offset(first))).collect()
        });
        Self {
            failure: Failure::from_code(code.failure),
            high_watermark: code.high_watermark,
            last_stable_offset: code.last_stable_offset,
            log_start: code.log_start,
            records,
            aborted,
            diverging: code.diverging.map(Box::new),
            is_redirected: code.is_redirected,
            readable_bytes: usize::try_from(code.readable_bytes).unwrap_or(usize::MAX),
        }
    }
}

impl<E: Env> Shard<E> {
    /// Counts the readable bytes of every partition.
    pub(super) async fn count_all(
        &self,
        wanted: &[Visit],
    ) -> impl Iterator<Item = Fetched> + use<E> {
        let join = Join::new(wanted.len());
        for (index, one) in wanted.iter().enumerate() {
            let slot = join.slot(index);
            if one.owner != self.id() {
                self.ask_read(one, one.read, ReadMode::Count, slot).await;
                continue;
            }
            let counted = self.find(one.partition).map(|partition| {
                partition.visit(self.id(), one.watch);
                partition.count(&one.read)
            });
            slot.fulfil(
                counted.unwrap_or_else(|| Fetched::of_failure(self.absence(one.partition))),
            );
        }
        join.wait().await.into_iter().map(or_not_owner)
    }

    /// Reads every partition once, within `room` together.
    pub(super) async fn read_all(&self, wanted: &[Visit], mut room: Room) -> FetchedAll {
        let mut fetched = FetchedAll::new();
        while fetched.len() < wanted.len() {
            room.close_if_late(self.env());
            let rest = &wanted[fetched.len()..];
            // A round allocates for all partitions that it is given, and may read only one.
            let rest = &rest[..rest.len().min(limits::PARTITIONS_READ_AT_ONCE)];
            let mut round = self.read_some(rest, room).await;
            assert!(!round.is_empty(), "each round brings the answer forward");
            for (result, one) in round.iter_mut().zip(rest) {
                // It was read before the earlier partitions had turned out to be empty.
                if room.takes_any_size() && result.is_withheld() {
                    *result =
                        Box::pin(self.read_some(std::slice::from_ref(one), room)).await.remove(0);
                }
                room.keep(result, one);
            }
            if fetched.is_empty() {
                fetched = round;
            } else {
                fetched.append(&mut round);
            }
        }
        assert_eq!(fetched.len(), wanted.len(), "each partition has its answer");
        fetched
    }

    /// Reads as many of `wanted`, from the first on, as fit into the rest of the response. A read
    /// from disk or on another shard counts with its full limit until it completes.
    async fn read_some(&self, wanted: &[Visit], mut room: Room) -> FetchedAll {
        let (mut asked_bytes, mut is_asking, mut count) = (0, false, 0);
        let join = Join::new(wanted.len());
        for (index, one) in wanted.iter().enumerate() {
            let free_bytes = room.askable_bytes().saturating_sub(asked_bytes);
            let max_bytes = one.read.max_bytes.min(u32::try_from(free_bytes).unwrap_or(u32::MAX));
            if is_asking && (max_bytes < one.read.max_bytes || max_bytes == 0) {
                break;
            }
            let is_first = room.takes_any_size() && !is_asking;
            let mode = if is_first { ReadMode::AtLeastOne } else { ReadMode::Strict };
            let read = ReadSpec { max_bytes, ..one.read };
            let slot = join.slot(index);
            let is_pending = if one.owner == self.id() {
                let may_overlap = wanted.len() > 1
                    && self.pool().leaves_reserve(asked_bytes + max_bytes as usize);
                self.read_here(one, (read, mode), may_overlap, &mut room, slot).await
            } else {
                self.ask_read(one, read, mode, slot).await;
                true
            };
            if is_pending {
                asked_bytes += max_bytes as usize;
                is_asking |= is_first || max_bytes > 0;
            }
            count = index + 1;
        }
        (count..wanted.len()).for_each(|index| drop(join.slot(index)));
        join.wait().await.into_iter().take(count).map(or_not_owner).collect()
    }

    /// Returns whether the read goes on in a task of its own. Otherwise `room` has its result.
    async fn read_here(
        &self,
        one: &Visit,
        (read, mode): (ReadSpec, ReadMode),
        may_overlap: bool,
        room: &mut Room,
        slot: Slot<Fetched>,
    ) -> bool {
        let Some(found) = self.find(one.partition) else {
            slot.fulfil(Fetched::of_failure(self.absence(one.partition)));
            return false;
        };
        found.visit(self.id(), one.watch);
        let mut fetched = match found.read_memory(&read, mode) {
            Reading::Done(fetched) => fetched,
            Reading::Cold(begun, cold, aborted) => {
                // Boxed, so that a fetch from memory does not allocate the state of a disk read.
                let read =
                    Box::pin(async move { found.read_disk(&read, begun, cold, aborted).await });
                if may_overlap {
                    self.env().spawn(async move { slot.fulfil(read.await) });
                    return true;
                }
                let mut fetched = read.await;
                room.keep(&mut fetched, one);
                room.close_if_late(self.env());
                slot.fulfil(fetched);
                return false;
            }
        };
        // Listing that many takes a while, and a read from memory has not yielded.
        if fetched.aborted.as_ref().is_some_and(|it| it.len() >= limits::ABORTED_CHUNK_ENTRIES) {
            self.env().yield_now().await;
        }
        room.keep(&mut fetched, one);
        slot.fulfil(fetched);
        false
    }

    async fn ask_read(&self, one: &Visit, read: ReadSpec, mode: ReadMode, slot: Slot<Fetched>) {
        let Visit { partition, watch, .. } = *one;
        let message = |token| {
            let header = Header::Read { token, partition: key_of(partition), read, mode, watch };
            self.postbox().frame(&header, Chain::new())
        };
        self.send_request(one.owner, Waiter::Read(slot), message).await;
    }

    /// Serves a read of another shard. A read from disk gets a task of its own, so that it does not
    /// block the mailbox.
    pub(in crate::shard) fn answer_read(
        &self,
        to: ShardId,
        token: u64,
        partition: TopicPartition,
        read: ReadSpec,
        mode: ReadMode,
        watch: u64,
    ) {
        let Some(partition) = self.find(partition) else {
            let failed = Fetched::of_failure(self.absence(partition));
            return self.post_read(to, token, failed);
        };
        partition.visit(to, watch);
        match partition.read_memory(&read, mode) {
            Reading::Done(fetched) => self.post_read(to, token, fetched),
            Reading::Cold(begun, cold, aborted) => {
                let shard = self.clone();
                self.env().spawn_unboxed(async move {
                    let fetched = partition.read_disk(&read, begun, cold, aborted).await;
                    shard.post_read(to, token, fetched);
                });
            }
        }
    }

    fn post_read(&self, to: ShardId, token: u64, fetched: Fetched) {
        let result = fetched.code();
        self.postbox().post(to, &Header::ReadDone { token, result }, fetched.into_payload());
    }

    pub(in crate::shard) fn read_done(&self, token: u64, result: ReadCode, records: Chain) {
        if let Some(Waiter::Read(slot)) = self.postbox().take_waiter(token) {
            slot.fulfil(Fetched::from_code(result, records));
        }
    }
}

/// A shard that has ended gives no response.
fn or_not_owner(response: Option<Fetched>) -> Fetched {
    response.unwrap_or_else(|| Fetched::of_failure(Failure::NotOwner))
}

/// The space in a response.
#[derive(Clone, Copy)]
pub(super) struct Room {
    left_bytes: usize,
    kept_bytes: usize,
    /// The batches that did not fit after the response was half full.
    misfits: usize,
    /// By how much the limits of the reads in flight may exceed the space.
    overbooked_bytes: usize,
    /// Whether even the first batch must fit.
    is_strict: bool,
    began_ns: u64,
}

impl Room {
    pub(super) fn new(max_bytes: usize, began_ns: u64) -> Self {
        let (kept_bytes, misfits, overbooked_bytes, is_strict) = Default::default();
        Self { left_bytes: max_bytes, kept_bytes, misfits, overbooked_bytes, is_strict, began_ns }
    }

    pub(super) fn strict_if(self, is_strict: bool) -> Self {
        Self { is_strict, ..self }
    }

    /// Reads as many partitions at once as a response of `bytes` would, until a result does not
    /// fit. That saves rounds between shards if each partition has only a few new records.
    pub(super) fn asking_for(self, bytes: usize) -> Self {
        Self { overbooked_bytes: bytes.saturating_sub(self.left_bytes), ..self }
    }

    fn askable_bytes(&self) -> usize {
        if self.left_bytes == 0 { 0 } else { self.left_bytes + self.overbooked_bytes }
    }

    fn takes_any_size(&self) -> bool {
        self.kept_bytes == 0 && !self.is_strict
    }

    fn close_if_late(&mut self, clock: &impl Clock) {
        if self.kept_bytes > 0 && clock.monotonic_ns() - self.began_ns >= limits::FETCH_READ_TIME_NS
        {
            self.left_bytes = 0;
        }
    }

    /// Adds the next partition's result, without the batches that exceed its limit or the
    /// response's. The response's first batch is kept whatever its size, unless it is strict.
    fn keep(&mut self, fetched: &mut Fetched, wanted: &Visit) {
        let own_limit = wanted.read.max_bytes as usize;
        let limit = self.left_bytes.min(own_limit);
        if fetched.records.len() > limit {
            let whole = whole_batches(&fetched.records, limit, self.takes_any_size());
            fetched.records = fetched.records.sub(0..whole);
            self.overbooked_bytes = 0;
            if whole == 0 {
                fetched.aborted = None;
                fetched.withhold();
            }
        }
        self.kept_bytes += fetched.records.len();
        self.left_bytes = self.left_bytes.saturating_sub(fetched.records.len());
        // A search for smaller batches could cost a disk request for each further partition.
        let is_tight = self.is_strict || self.left_bytes < own_limit.min(self.kept_bytes);
        if fetched.is_withheld() && is_tight {
            self.misfits += 1;
        }
        if self.misfits == limits::FETCH_MISFITS_MAX {
            self.left_bytes = 0;
        }
    }
}

/// Length of the whole batches that fit into `max_bytes`, the first one at any rate if `needs_one`.
fn whole_batches(records: &Chain, max_bytes: usize, needs_one: bool) -> usize {
    let mut end = 0;
    while let Some(header) = batch::Header::from_chain(records, end) {
        let next = end + header.size_bytes();
        if next > records.len() || (next > max_bytes && !(needs_one && end == 0)) {
            break;
        }
        end = next;
    }
    end
}
