//! Reads partitions of all shards for a fetch, without waiting for records.
//!
//! By KIP-74, the first batch of the first non-empty partition is returned even if it exceeds the
//! size limits, so a consumer always makes progress.

use smallvec::SmallVec;

pub use crate::shard::{messaging::frame::ReadSpec, values::fetched::Fetched};
use crate::{
    batch,
    io::{
        Env,
        buf::{Chain, Slice},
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
                self.ask_read(one, one.read, true, slot).await;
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

    /// Reads every partition once, within `max_bytes` together.
    pub(super) async fn read_all(&self, wanted: &[Visit], max_bytes: usize) -> FetchedAll {
        let mut fetched = FetchedAll::new();
        let mut kept_bytes = 0;
        while fetched.len() < wanted.len() {
            let rest = &wanted[fetched.len()..];
            // A round allocates for all partitions that it is given, and may read only one.
            let rest = &rest[..rest.len().min(limits::PARTITIONS_READ_AT_ONCE)];
            let mut round = self.read_some(rest, kept_bytes, max_bytes).await;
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
    async fn read_some(&self, wanted: &[Visit], kept_bytes: usize, max_bytes: usize) -> FetchedAll {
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
            if one.owner == self.id() {
                let mut fetched = self.read_here(one, &read, looks).await;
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
                self.ask_read(one, read, looks, join.slot(index)).await;
            }
            count = index + 1;
        }
        (count..wanted.len()).for_each(|index| drop(join.slot(index)));
        join.wait().await.into_iter().take(count).map(or_not_owner).collect()
    }

    async fn read_here(&self, one: &Visit, read: &ReadSpec, looks: bool) -> Fetched {
        let Some(found) = self.find(one.partition) else {
            return Fetched::of_failure(self.absence(one.partition));
        };
        found.visit(self.id(), one.watch);
        if looks { found.look(read) } else { found.read(read).await }
    }

    async fn ask_read(&self, one: &Visit, read: ReadSpec, counts: bool, slot: Slot<Fetched>) {
        let (partition, watch) = (key_of(one.partition), one.watch);
        let message = |token| {
            let header = Header::Read { token, partition, read, counts, watch };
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
        counts: bool,
        watch: u64,
    ) {
        let Some(partition) = self.find(partition) else {
            let failed = Fetched::of_failure(self.absence(partition));
            return self.post_read(to, token, failed);
        };
        partition.visit(to, watch);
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

/// A shard that has ended gives no response.
fn or_not_owner(response: Option<Fetched>) -> Fetched {
    response.unwrap_or_else(|| Fetched::of_failure(Failure::NotOwner))
}

/// Drops whole batches that exceed the limits of the response and of its partitions, in order of
/// priority. Returns the bytes that are kept, including `kept_before`. The response's first batch
/// is kept whatever its size, so that a consumer always makes progress (KIP-74).
fn keep_within(
    fetched: &mut [Fetched],
    wanted: &[Visit],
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
