//! Reads and writes for a caller that keeps its own offsets and sequence numbers.

use std::{ops::Range, sync::Arc, thread, time::Instant};

use millrace_engine::{batch::Header, io::buf::Slice};

use super::{Admin, Fetch, checked, missing, records::known_leader};
use crate::{
    client::{
        config::IsolationLevel,
        consumer::RecordView,
        error::{ClientError, Result},
        links::Backoff,
        producer::{PRODUCE_VERSION_CAP, new_producer_id},
    },
    wire::{
        ErrorCode, Grouped, Item, Topic,
        produce::{PartitionProduceData, ProduceRequest},
    },
};

const FETCH_BYTES: i32 = 4 << 20;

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
            let mut batches = self.at_leader((topic, partition), |admin| {
                match admin.fetch_once((topic, partition), next, FETCH_BYTES, level)? {
                    Fetch::Batches(batches) if batches.end() > Some(next) => Ok(batches),
                    Fetch::StartsAt(_) => {
                        Err(ClientError::refused(ErrorCode::OffsetOutOfRange, None))
                    }
                    _ => Err(ClientError::refused(ErrorCode::OffsetNotAvailable, None)),
                }
            })?;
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

    /// Produces one encoded batch with `acks=all`, and returns its base offset. A retry can store
    /// the batch twice unless it has a producer ID.
    ///
    /// # Errors
    /// The leader's error.
    pub fn produce_batch(&mut self, (topic, index): (&str, i32), batch: &[u8]) -> Result<i64> {
        let topics = [Topic { name: topic.into(), partitions: 1, ..Topic::default() }];
        let partitions = [PartitionProduceData { index, records: Slice::copy_of(batch).into() }];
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
