//! Reads and writes for a caller that keeps its own offsets and sequence numbers.

use std::{ops::Range, sync::Arc, thread, time::Instant};

use millrace_base::{
    batch::{BatchBuilder, BatchOptions, Header, NewRecord},
    io::buf::Slice,
};

use super::{Admin, Fetch, OffsetSpec, checked, missing, records::known_leader};
use crate::{
    config::IsolationLevel,
    consumer::{Fetched, RecordView},
    error::{ClientError, Result},
    links::Backoff,
    producer::{PRODUCE_VERSION_CAP, new_producer_id},
    wire::{
        ErrorCode, Grouped, Item, Topic,
        produce::{PartitionProduceData, ProduceRequest},
    },
};

const FETCH_BYTES: i32 = 4 << 20;

/// An uncompressed batch without a producer ID, which can be sent many times without a copy.
#[derive(Clone, Debug)]
pub struct EncodedBatch(Slice);

impl EncodedBatch {
    /// Encodes `records`, each a key and a value.
    ///
    /// # Errors
    /// If there is no record, or the batch would exceed 2 GiB.
    pub fn new(
        timestamp_ms: i64,
        records: impl IntoIterator<Item = (impl AsRef<[u8]>, impl AsRef<[u8]>)>,
    ) -> Result<Self> {
        let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
        let pushed = records.into_iter().try_for_each(|(key, value)| {
            let (key, value) = (Some(key.as_ref()), Some(value.as_ref()));
            builder.push(&NewRecord { timestamp_ms, key, value, headers: &[] }).map(drop)
        });
        let built = pushed.and_then(|()| builder.finish(&BatchOptions::default(), &mut bytes));
        built.map_err(|error| ClientError::invalid(error.to_string()))?;
        Ok(Self(Slice::copy_of(&bytes)))
    }
}

impl Admin {
    /// Shows each record at `offsets` to `visit`, with the header of its batch.
    ///
    /// # Errors
    /// The first one of `visit`, or if the log does not span `offsets` or has a corrupt batch.
    pub fn read_records(
        &mut self,
        (topic, partition): (&Arc<str>, i32),
        offsets: Range<i64>,
        level: IsolationLevel,
        mut visit: impl FnMut(&Header, &RecordView<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut next = offsets.start;
        while next < offsets.end {
            let mut batches = self.fetch_from((topic, partition), next, FETCH_BYTES, level)?;
            while let Some(header) = batches.peek() {
                let mut result = Ok(());
                let after = batches.next_batch(next, &mut |record| {
                    if result.is_ok() && record.offset < offsets.end {
                        result = visit(&header, record);
                    }
                })?;
                result?;
                next = after.unwrap_or(next);
            }
        }
        Ok(())
    }

    /// Fetches up to `max_bytes`, but at least one batch, shows the records at `offsets` to
    /// `visit`, and moves the start of `offsets` past them. Deleted offsets are passed over.
    ///
    /// # Errors
    /// If the log ends before `offsets` start, or has a corrupt batch.
    #[doc(hidden)]
    pub fn read_some(
        &mut self,
        (topic, partition): (&Arc<str>, i32),
        offsets: &mut Range<i64>,
        max_bytes: i32,
        level: IsolationLevel,
        visit: &mut dyn FnMut(&RecordView<'_>),
    ) -> Result<()> {
        let (mut next, end) = (offsets.start, offsets.end);
        match self.fetch_from((topic, partition), next, max_bytes, level) {
            Err(error) if error.code() == ErrorCode::OffsetOutOfRange => {
                next = next.max(self.list_offset(topic, partition, OffsetSpec::Earliest)?.offset);
            }
            fetched => {
                let mut batches = fetched?;
                let mut show = |it: &RecordView<'_>| {
                    if it.offset < end {
                        visit(it);
                    }
                };
                while next < end
                    && let Some(after) = batches.next_batch(next, &mut show)?
                {
                    next = after;
                }
            }
        }
        offsets.start = next.min(end);
        Ok(())
    }

    /// Fetches up to `max_bytes` from `offset`, but at least one batch, and decodes no record.
    /// Returns the offset after the last whole batch, and the number of bytes received.
    ///
    /// # Errors
    /// If the log has no record at or after `offset`, or starts after it.
    pub fn skim_batches(
        &mut self,
        partition: (&Arc<str>, i32),
        offset: i64,
        max_bytes: i32,
    ) -> Result<(i64, usize)> {
        let batches =
            self.fetch_from(partition, offset, max_bytes, IsolationLevel::ReadUncommitted)?;
        Ok((batches.end().unwrap_or(offset), batches.left_bytes()))
    }

    fn fetch_from(
        &mut self,
        (topic, partition): (&Arc<str>, i32),
        offset: i64,
        max_bytes: i32,
        level: IsolationLevel,
    ) -> Result<Box<Fetched>> {
        self.at_leader((topic, partition), |admin| {
            match admin.fetch_once((topic, partition), offset, max_bytes, level)? {
                Fetch::Batches(batches) if batches.end() > Some(offset) => Ok(batches),
                Fetch::StartsAt(_) => Err(ClientError::refused(ErrorCode::OffsetOutOfRange, None)),
                _ => Err(ClientError::refused(ErrorCode::OffsetNotAvailable, None)),
            }
        })
    }

    /// Produces one encoded batch with `acks=all`, and returns its base offset. A retry can store
    /// the batch twice unless it has a producer ID.
    ///
    /// # Errors
    /// The leader's error.
    pub fn produce_batch(&mut self, (topic, index): (&str, i32), batch: &[u8]) -> Result<i64> {
        self.produce_encoded((topic, index), &EncodedBatch(Slice::copy_of(batch)))
    }

    /// As [`Admin::produce_batch`], without copying the batch.
    ///
    /// # Errors
    /// The leader's error.
    pub fn produce_encoded(
        &mut self,
        (topic, index): (&str, i32),
        batch: &EncodedBatch,
    ) -> Result<i64> {
        let topics = [Topic { name: topic.into(), partitions: 1, ..Topic::default() }];
        let partitions = [PartitionProduceData { index, records: batch.0.clone().into() }];
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: self.broker_timeout_ms(),
            topics: Grouped::Values { topics: &topics, partitions: &partitions },
        };
        self.at_leader((topic, index), |Self { links }| {
            let (leader, deadline) = (known_leader(links, topic, index)?.leader, links.deadline());
            links.with_link(leader, |link| {
                let (frame, version) = link.exchange(&request, PRODUCE_VERSION_CAP, deadline)?;
                let response = link.read::<ProduceRequest<'_>>(&frame, version)?;
                let result = response.topics.iter().find_map(|item| match item {
                    Item::Partition(result) => Some(result),
                    Item::Topic(_) => None,
                });
                let result = result.ok_or_else(|| missing("the partition"))?;
                checked(result.error_code.code(), result.error_message.as_deref())?;
                Ok(result.base_offset)
            })
        })
    }

    /// Gets a new ID for an idempotent producer. Its epoch is 0.
    ///
    /// # Errors
    /// If no broker responds, or the caller may write to no topic.
    pub fn new_producer_id(&mut self) -> Result<i64> {
        self.call(|links, _| new_producer_id(links)).map(|(id, _)| id)
    }

    /// Repeats `attempt` under the retry rule, with new metadata after each failure.
    fn at_leader<T>(
        &mut self,
        (topic, partition): (&str, i32),
        mut attempt: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let deadline = self.links.deadline();
        let mut backoff = Backoff::new(self.links.config().retry_backoff_ms);
        let mut is_stale = known_leader(&self.links, topic, partition).is_err();
        loop {
            if is_stale {
                self.metadata(Some(&[topic]))?;
            }
            match attempt(self) {
                Err(error) if error.is_retriable() && Instant::now() < deadline => is_stale = true,
                result => return result.map_err(|it| it.during(&format!("{topic}-{partition}"))),
            }
            thread::sleep(backoff.next_wait());
        }
    }
}
