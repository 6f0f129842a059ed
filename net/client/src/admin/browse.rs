//! Single attempts to look up offsets and to fetch, for a caller that keeps its own positions and
//! must not wait for a partition whose leader is down.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use super::{
    Admin, ListedOffsets, OffsetSpec, checked, missing, offsets_at_leaders, records::known_leader,
};
use crate::{
    config::IsolationLevel,
    consumer::Fetched,
    error::Result,
    group::Partitions,
    wire::{
        ErrorCode, Grouped, Item, Topic,
        fetch::{FetchPartition, FetchRequest},
    },
};

/// The newest version of Fetch that names topics.
const FETCH_VERSION_CAP: i16 = 12;

/// The result of one fetch.
pub enum Fetch {
    /// The batches that the broker has returned.
    Batches(Box<Fetched>),
    /// The offset has been deleted, and the log now starts here.
    StartsAt(i64),
    /// The log ends at or before the offset.
    Ended,
}

impl Admin {
    /// Asks each leader once. A partition without a reachable leader has an error in its entry.
    pub fn offsets_once(
        &mut self,
        partitions: &Partitions,
        spec: OffsetSpec,
        level: IsolationLevel,
    ) -> Result<ListedOffsets> {
        let timeout = Duration::from_millis(self.links.config().request_timeout_ms);
        let deadline = || Instant::now() + timeout;
        offsets_at_leaders(&mut self.links, partitions, spec, level, deadline).map(|it| it.0)
    }

    /// Fetches from the leader that the last [`Admin::metadata`] named, and waits for no records.
    pub fn fetch_once(
        &mut self,
        (topic, partition): (&Arc<str>, i32),
        offset: i64,
        max_bytes: i32,
        level: IsolationLevel,
    ) -> Result<Fetch> {
        let leader = known_leader(&self.links, topic, partition)?.leader;
        let topics = [Topic { name: (&**topic).into(), partitions: 1, ..Topic::default() }];
        let partitions = [FetchPartition::new(partition, offset, max_bytes)];
        let request = FetchRequest {
            max_bytes,
            isolation_level: level.code(),
            topics: Grouped::Values { topics: &topics, partitions: &partitions },
            ..FetchRequest::default()
        };
        let deadline = self.links.deadline();
        let fetched = self.links.with_link(leader, |link| {
            let (frame, version) = link.exchange(&request, FETCH_VERSION_CAP, deadline)?;
            let response = link.read::<FetchRequest<'_>>(&frame, version)?;
            checked(response.error_code.code(), None)?;
            let data = response.topics.iter().find_map(|item| match item {
                Item::Partition(data) => Some(data),
                Item::Topic(_) => None,
            });
            let data = data.ok_or_else(|| missing("the partition"))?;
            if data.error_code == ErrorCode::OffsetOutOfRange {
                return Ok(None);
            }
            checked(data.error_code.code(), None)?;
            let end = match level {
                IsolationLevel::ReadUncommitted => data.high_watermark,
                IsolationLevel::ReadCommitted => data.last_stable_offset,
            };
            if end <= offset {
                return Ok(Some(Fetch::Ended));
            }
            let aborted = data.aborted_transactions.map_or_else(Vec::new, |list| {
                list.iter().map(|it| (it.producer_id, it.first_offset)).collect()
            });
            let batches = Fetched::new(topic.clone(), partition, data.records, true, aborted);
            Ok(Some(Fetch::Batches(Box::new(batches))))
        })?;
        if let Some(fetched) = fetched {
            return Ok(fetched);
        }
        let start = self.list_offset(topic, partition, OffsetSpec::Earliest)?.offset;
        Ok(if start > offset { Fetch::StartsAt(start) } else { Fetch::Ended })
    }
}
