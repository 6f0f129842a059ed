//! Fetch across the partitions of all shards. A fetch reads immediately, and waits for a signal if
//! there is too little data. It never polls.
//!
//! As in Kafka, the response is sent when `min_bytes` are readable, a partition has an error, or
//! `max_wait_ms` has passed. By KIP-74, the first batch of the first non-empty partition is
//! returned even if it exceeds the size limits, so a consumer always makes progress.

use std::{rc::Rc, time::Duration};

use smallvec::SmallVec;

pub use crate::shard::{messaging::frame::ReadSpec, values::fetched::Fetched};
use crate::{
    batch,
    io::{
        Env,
        buf::{Chain, Slice},
        race,
    },
    limits,
    shard::{
        Shard,
        failure::Failure,
        messaging::{
            frame::{Header, ReadCode, key_of},
            postbox::Waiter,
        },
        partition::reads::Reading,
        sync::{
            join::{Join, Slot},
            signal::Signal,
        },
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
    /// Reads all `wanted` partitions in order of priority, and waits as `rules` say. The response
    /// has one entry per partition. Together they obey `max_bytes`, except for the first batch.
    pub async fn fetch(&self, wanted: &[FetchPartition], rules: FetchRules) -> FetchedAll {
        let wait_ns = u64::try_from(rules.max_wait_ms).unwrap_or(0) * 1_000_000;
        let deadline_ns = self.env().monotonic_ns() + wait_ns;
        let watch = Watch::new(self, wanted, wait_ns > 0);
        // Any batch is worth a single byte: then reading tells as much as counting.
        let counts = wait_ns > 0 && rules.min_bytes > 1;
        loop {
            watch.signal.rearm();
            let is_time_up = || self.env().monotonic_ns() >= deadline_ns;
            if !counts || is_time_up() || self.is_due(wanted, &watch, &rules).await {
                let fetched = self.read_all(wanted, &watch, rules.max_bytes).await;
                let bytes: usize = fetched.iter().map(|one| one.records.len()).sum();
                // What was due by its count is not judged again: whole batches may come to less.
                let is_enough = bytes >= rules.min_bytes || (counts && bytes > 0);
                let is_final = fetched.iter().any(Fetched::is_final);
                if is_enough || is_final || is_time_up() {
                    return fetched;
                }
            }
            let left_ns = deadline_ns.saturating_sub(self.env().monotonic_ns());
            race(watch.signal.wait(), self.env().sleep(Duration::from_nanos(left_ns))).await;
        }
    }

    /// Whether enough can be read, or something is wrong, by counting alone.
    async fn is_due(
        &self,
        wanted: &[FetchPartition],
        watch: &Watch<'_, E>,
        rules: &FetchRules,
    ) -> bool {
        let join = Join::new(wanted.len());
        for (index, one) in wanted.iter().enumerate() {
            let owner = self.owner(one.partition);
            let slot = join.slot(index);
            if owner != self.id() {
                self.ask_read(owner, one, one.read, true, slot, watch.token).await;
                continue;
            }
            let counted = self.find(one.partition).map(|partition| {
                partition.watch(self.id(), watch.token);
                partition.count(&one.read)
            });
            slot.fulfil(
                counted.unwrap_or_else(|| Fetched::of_failure(self.absence(one.partition))),
            );
        }
        let mut bytes = 0_usize;
        for counted in join.wait().await {
            match counted.filter(|counted| !counted.is_final()) {
                Some(counted) => bytes = bytes.saturating_add(counted.readable_bytes),
                None => return true,
            }
        }
        bytes >= rules.min_bytes
    }

    /// Reads every partition once, within `max_bytes` together.
    async fn read_all(
        &self,
        wanted: &[FetchPartition],
        watch: &Watch<'_, E>,
        max_bytes: usize,
    ) -> FetchedAll {
        let mut fetched = FetchedAll::new();
        let mut kept_bytes = 0;
        while fetched.len() < wanted.len() {
            let rest = &wanted[fetched.len()..];
            // A round allocates for all partitions that it is given, and may read only one.
            let rest = &rest[..rest.len().min(limits::PARTITIONS_READ_AT_ONCE)];
            let mut round = self.read_some(rest, watch, kept_bytes, max_bytes).await;
            assert!(!round.is_empty(), "each round brings the answer forward");
            kept_bytes = keep_within(&mut round, rest, kept_bytes, max_bytes);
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
    /// on another shard counts with its full limit until its response arrives.
    async fn read_some(
        &self,
        wanted: &[FetchPartition],
        watch: &Watch<'_, E>,
        kept_bytes: usize,
        max_bytes: usize,
    ) -> FetchedAll {
        let (mut left_bytes, mut asked_bytes) = (max_bytes.saturating_sub(kept_bytes), 0);
        let mut is_begun = kept_bytes > 0;
        let mut is_asking = false;
        let join = Join::new(wanted.len());
        let mut count = 0;
        for (index, one) in wanted.iter().enumerate() {
            let room = left_bytes.saturating_sub(asked_bytes);
            if room == 0 && is_asking {
                break;
            }
            let mut read = one.read;
            read.max_bytes = read.max_bytes.min(u32::try_from(room).unwrap_or(u32::MAX));
            // If no records fit, only the offsets are returned. The first read returns at least one
            // batch.
            let looks = read.max_bytes == 0 && is_begun;
            let owner = self.owner(one.partition);
            if owner == self.id() {
                let mut fetched = self.read_here(one.partition, &read, looks, watch).await;
                if fetched.records.len() > read.max_bytes as usize {
                    if is_begun {
                        fetched.records = Chain::new();
                    } else if is_asking {
                        // The outstanding reads decide whether this batch is the response's first.
                        break;
                    }
                }
                left_bytes = left_bytes.saturating_sub(fetched.records.len());
                is_begun |= !fetched.records.is_empty();
                join.slot(index).fulfil(fetched);
            } else {
                asked_bytes += read.max_bytes as usize;
                is_asking |= !looks;
                self.ask_read(owner, one, read, looks, join.slot(index), watch.token).await;
            }
            count = index + 1;
        }
        (count..wanted.len()).for_each(|index| drop(join.slot(index)));
        let answers = join.wait().await.into_iter().take(count);
        answers.map(|one| one.unwrap_or_else(|| Fetched::of_failure(Failure::NotOwner))).collect()
    }

    async fn read_here(
        &self,
        partition: TopicPartition,
        read: &ReadSpec,
        looks: bool,
        watch: &Watch<'_, E>,
    ) -> Fetched {
        let Some(found) = self.find(partition) else {
            return Fetched::of_failure(self.absence(partition));
        };
        // Watching before reading, so that no move between the two is missed.
        if watch.token != 0 {
            found.watch(self.id(), watch.token);
        }
        if looks { found.look(read) } else { found.read(read).await }
    }

    async fn ask_read(
        &self,
        owner: ShardId,
        one: &FetchPartition,
        read: ReadSpec,
        counts: bool,
        slot: Slot<Fetched>,
        watch: u64,
    ) {
        let partition = key_of(one.partition);
        let message = |token| {
            let header = Header::Read { token, partition, read, counts, watch };
            self.postbox().frame(&header, Chain::new())
        };
        self.send_request(owner, Waiter::Read(slot), message).await;
    }

    /// Serves a read of another shard. A read from disk gets a task of its own, so that it does not
    /// block the mailbox.
    pub(in crate::shard) fn answer_read(
        &self,
        to: ShardId,
        token: u64,
        partition: TopicPartition,
        read: ReadSpec,
        counts: bool,
        watch: u64,
    ) {
        let Some(partition) = self.find(partition) else {
            let failed = Fetched::of_failure(self.absence(partition));
            return self.post_read(to, token, failed);
        };
        if watch != 0 {
            partition.watch(to, watch);
        }
        if counts {
            return self.post_read(to, token, partition.count(&read));
        }
        match partition.read_memory(&read) {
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

/// Drops whole batches that exceed the limits of the response and of its partitions, in order of
/// priority. Returns the bytes that are kept, including `kept_before`. The response's first batch
/// is kept whatever its size, so that a consumer always makes progress (KIP-74).
fn keep_within(
    fetched: &mut [Fetched],
    wanted: &[FetchPartition],
    kept_before: usize,
    max_bytes: usize,
) -> usize {
    let mut kept = kept_before;
    for (one, wanted) in fetched.iter_mut().zip(wanted) {
        let left = max_bytes.saturating_sub(kept).min(wanted.read.max_bytes as usize);
        if one.records.len() > left {
            let whole = whole_batches(&one.records, left, kept == 0);
            one.records = one.records.sub(0..whole);
        }
        kept += one.records.len();
    }
    kept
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

/// The interest of one waiting fetch, given up when it ends however it ends.
struct Watch<'a, E: Env> {
    shard: &'a Shard<E>,
    wanted: &'a [FetchPartition],
    signal: Rc<Signal>,
    /// Names the watch to partitions; 0 when the fetch does not wait.
    token: u64,
}

impl<'a, E: Env> Watch<'a, E> {
    fn new(shard: &'a Shard<E>, wanted: &'a [FetchPartition], waits: bool) -> Self {
        let signal = Rc::<Signal>::default();
        let token = if waits { shard.inner.partitions.watches().add(signal.clone()) } else { 0 };
        Self { shard, wanted, signal, token }
    }
}

impl<E: Env> Drop for Watch<'_, E> {
    fn drop(&mut self) {
        if self.token == 0 {
            return;
        }
        self.shard.inner.partitions.watches().remove(self.token);
        for one in self.wanted {
            let owner = self.shard.owner(one.partition);
            if owner == self.shard.id() {
                if let Some(partition) = self.shard.find(one.partition) {
                    partition.unwatch(owner, self.token);
                }
            } else {
                let partition = key_of(one.partition);
                let header = Header::Unwatch { watch: self.token, partition };
                self.shard.postbox().post(owner, &header, Chain::new());
            }
        }
    }
}
