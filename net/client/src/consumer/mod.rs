//! The consumer, with manual partition assignment or a group subscription.
//!
//! It keeps one fetch in flight per broker while the caller processes the previous response.
//!
//! Lost connections, leader changes and missing topics are retried with exponential backoff for as
//! long as the caller polls, and the other partitions are read meanwhile. An out-of-range position
//! follows `auto.offset.reset`. Corrupt data and non-retriable errors fail the poll.

mod decode;
mod fetch;
mod first_records;
mod group;
mod lookups;
mod outages;
mod positions;
mod session;
mod topic_ids;

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

pub use decode::Fetched;
pub use decode::RecordView;
use fetch::Fetches;
pub(super) use fetch::empty_fetch;
use group::Group;
use lookups::Lookups;
use positions::{Position, Positions};
pub(super) use topic_ids::FETCH_VERSION_CAP;

use super::{
    admin::{ListedOffset, OffsetSpec, list_offset},
    cluster::Cluster,
    config::ConsumerConfig,
    error::{ClientError, Result},
    links::Links,
    security::ClientSecurity,
};

/// So many fetched bytes are shown in about the time that sending a request takes.
const LITTLE_BYTES: usize = 32 << 10;

/// A record that owns its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Topic it is from.
    pub topic: Arc<str>,
    /// Partition it is from.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Its timestamp in ms since the epoch.
    pub timestamp_ms: i64,
    /// Its key; `None` is null.
    pub key: Option<Vec<u8>>,
    /// Its value; `None` is null.
    pub value: Option<Vec<u8>>,
    /// Its headers, in order.
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

/// A consumer, for one thread at a time.
#[derive(Debug)]
pub struct Consumer {
    config: ConsumerConfig,
    links: Links,
    fetches: Fetches,
    lookups: Lookups,
    positions: Positions,
    fetched: VecDeque<Fetched>,
    /// Records of a batch that was larger than a poll may return.
    ready: VecDeque<Record>,
    group: Option<Group>,
}

impl Consumer {
    /// Connects to a bootstrap server. Nothing is fetched until [`Consumer::subscribe`] or
    /// [`Consumer::assign`] is called.
    ///
    /// # Errors
    /// Fails without retrying if no bootstrap server responds or the group settings conflict.
    pub fn connect(config: ConsumerConfig) -> Result<Self> {
        Self::connect_secured(config, &ClientSecurity::default())
    }

    /// As [`Consumer::connect`], with TLS and SASL as `security` says.
    ///
    /// # Errors
    /// As [`Consumer::connect`], and `Refused` if authentication fails.
    pub fn connect_secured(config: ConsumerConfig, security: &ClientSecurity) -> Result<Self> {
        Self::connect_through(Links::secured(config.client.clone(), security), config)
    }

    pub(super) fn connect_through(mut links: Links, config: ConsumerConfig) -> Result<Self> {
        let deadline = links.deadline();
        links.refresh(Some(&[]), false, deadline)?;
        let fetches = Fetches::new(config.client.retry_backoff_ms);
        let lookups = Lookups::new(config.client.retry_backoff_ms);
        let group = Group::of(&config, links.security())?;
        Ok(Self {
            group,
            config,
            links,
            fetches,
            lookups,
            positions: Positions::default(),
            fetched: VecDeque::new(),
            ready: VecDeque::new(),
        })
    }

    /// Sets a callback that receives the latest error if a call or a fetch has been retrying for
    /// more than a second. It runs once per call. For polls, it runs once until all assigned
    /// partitions can be fetched again.
    pub fn on_long_retry(&mut self, told: fn(&ClientError)) {
        self.links.on_long_retry(told);
        self.fetches.outages.on_long_wait(told);
    }

    /// Fetches metadata for `topics`, or for all topics with `None`.
    ///
    /// # Errors
    /// If no broker responds.
    pub fn metadata(&mut self, topics: Option<&[&str]>) -> Result<Cluster> {
        let deadline = self.links.deadline();
        let create = self.config.allow_auto_create_topics && topics.is_some();
        self.links.retry(deadline, |links| links.refresh(topics, create, deadline))?;
        Ok(self.links.cluster().clone())
    }

    /// Replaces the assignment with `partitions` and ends any subscription. Partitions that stay
    /// assigned keep their position. New partitions start at the offset that `group.id` has
    /// committed, or else follow `auto.offset.reset`, unless [`Consumer::seek`] is called.
    pub fn assign(&mut self, partitions: &[(&str, i32)]) {
        self.group.iter_mut().for_each(Group::leave);
        self.read_only(partitions);
    }

    fn read_only(&mut self, partitions: &[(&str, i32)]) {
        let start = if self.group.is_some() { Position::Committed } else { Position::Unset };
        self.positions.assign(partitions, start);
        let positions = &self.positions;
        self.fetches.outages.end(|topic, partition| !positions.contains(topic, partition));
        self.fetched.retain(|it| positions.contains(&it.topic, it.partition));
        self.ready.retain(|it| positions.contains(&it.topic, it.partition));
    }

    /// Sets the position of an assigned partition to `offset`.
    ///
    /// # Errors
    /// `Invalid` when the partition is not assigned.
    pub fn seek(&mut self, topic: &str, partition: i32, offset: i64) -> Result<()> {
        self.moved(topic, partition, Position::At(offset))
    }

    /// Seeks to the log start offset of an assigned partition.
    ///
    /// # Errors
    /// `Invalid` when the partition is not assigned.
    pub fn seek_to_beginning(&mut self, topic: &str, partition: i32) -> Result<()> {
        self.moved(topic, partition, Position::Find(OffsetSpec::Earliest))
    }

    /// Seeks to the end of an assigned partition.
    ///
    /// # Errors
    /// `Invalid` when the partition is not assigned.
    pub fn seek_to_end(&mut self, topic: &str, partition: i32) -> Result<()> {
        self.moved(topic, partition, Position::Find(OffsetSpec::Latest))
    }

    /// Seeks to the first record at or after this timestamp, or to the end if there is none.
    ///
    /// # Errors
    /// `Invalid` when the partition is not assigned.
    pub fn seek_to_time(&mut self, topic: &str, partition: i32, timestamp_ms: i64) -> Result<()> {
        self.moved(topic, partition, Position::Find(OffsetSpec::Timestamp(timestamp_ms)))
    }

    /// Seeks to `count` offsets before the end, or to the log start offset if that is later.
    ///
    /// # Errors
    /// `Invalid` when the partition is not assigned.
    pub fn seek_before_end(&mut self, topic: &str, partition: i32, count: i64) -> Result<()> {
        self.moved(topic, partition, Position::BeforeEnd(count))
    }

    fn moved(&mut self, topic: &str, partition: i32, position: Position) -> Result<()> {
        self.positions.seek(topic, partition, position)?;
        self.fetched.retain(|it| !(&*it.topic == topic && it.partition == partition));
        self.ready.retain(|it| !(&*it.topic == topic && it.partition == partition));
        Ok(())
    }

    /// The offset of the next record that a poll will return; asks the broker where it is not
    /// known yet.
    ///
    /// # Errors
    /// When the partition is not assigned or its leader does not answer.
    pub fn position(&mut self, topic: &str, partition: i32) -> Result<i64> {
        let deadline = self.links.deadline();
        self.find_positions(deadline)?;
        self.wait_for_position(topic, partition)?;
        self.known_position(topic, partition)
    }

    /// As [`Consumer::position`], without a request to a broker.
    ///
    /// # Errors
    /// `Invalid` if the partition is not assigned, or its position is not known yet.
    pub fn known_position(&self, topic: &str, partition: i32) -> Result<i64> {
        if let Some(record) =
            self.ready.iter().find(|it| &*it.topic == topic && it.partition == partition)
        {
            return Ok(record.offset);
        }
        self.positions.offset(topic, partition)
    }

    /// The high watermark of the partition as the last fetch saw it; `None` before one did.
    #[must_use]
    pub fn high_watermark(&self, topic: &str, partition: i32) -> Option<i64> {
        self.positions.high_watermark(topic, partition)
    }

    /// The offset `spec` of a partition, assigned or not.
    ///
    /// # Errors
    /// When the partition is unknown or its leader does not answer.
    pub fn offset(
        &mut self,
        topic: &str,
        partition: i32,
        spec: OffsetSpec,
    ) -> Result<ListedOffset> {
        let level = self.config.isolation_level;
        let deadline = self.links.deadline();
        list_offset(&mut self.links, topic, partition, spec, level, deadline)
    }

    /// Returns the next records, at most `max.poll.records`. The result is empty if `timeout`
    /// expires first.
    ///
    /// # Errors
    /// Corrupt data or a non-retriable error. The consumer stays usable after any error.
    pub fn poll(&mut self, timeout: Duration) -> Result<Vec<Record>> {
        self.poll_group(Instant::now())?;
        if self.ready.is_empty() {
            let mut batch = Vec::new();
            self.poll_each(timeout, &mut |view| batch.push(Record::of(view)))?;
            self.ready.extend(batch);
        }
        let count = self.ready.len().min(self.config.max_poll_records);
        Ok(self.ready.drain(..count).collect())
    }

    /// Calls `visit` for each record of the next non-empty batch, without copying, and returns the
    /// record count. Returns 0 if `timeout` expires first.
    ///
    /// # Errors
    /// As [`Consumer::poll`].
    pub fn poll_each(
        &mut self,
        timeout: Duration,
        visit: &mut dyn FnMut(&RecordView<'_>),
    ) -> Result<usize> {
        let deadline = Instant::now() + timeout;
        loop {
            self.poll_group(deadline)?;
            let count = self.show_fetched(visit)?;
            if count > 0 {
                return Ok(count);
            }
            self.find_positions(deadline)?;
            self.fetches.send(&self.config, &mut self.links, &mut self.positions)?;
            let (positions, fetched) = (&mut self.positions, &mut self.fetched);
            self.fetches.receive(&self.config, positions, deadline, fetched)?;
            if self.fetched.is_empty() && Instant::now() >= deadline {
                return Ok(0);
            }
        }
    }

    /// Returns when the socket became readable with the records of the last poll.
    #[must_use]
    pub fn readable_at(&self) -> Instant {
        self.fetches.readable_at
    }

    /// As [`Consumer::poll_each`], but only with records that have arrived. It commits nothing.
    /// It asks for more only after `visit`, because that takes far longer.
    ///
    /// # Errors
    /// Corrupt data.
    #[doc(hidden)]
    pub fn show_fetched(&mut self, visit: &mut dyn FnMut(&RecordView<'_>)) -> Result<usize> {
        let mut count = 0;
        while let Some(fetched) = self.fetched.front_mut() {
            let from = self.positions.offset(&fetched.topic, fetched.partition)?;
            let next = fetched.next_batch(from, &mut |view| {
                count += 1;
                visit(view);
            })?;
            match next {
                Some(next) => self.positions.advance(&fetched.topic, fetched.partition, next),
                None => drop(self.fetched.pop_front()),
            }
            if count > 0 {
                if !self.has_a_little_left() {
                    self.fetches.send_ahead(&self.config, &mut self.positions);
                }
                break;
            }
        }
        Ok(count)
    }

    /// Whether records wait that are shown sooner than a request is sent.
    fn has_a_little_left(&self) -> bool {
        let add = |sum, it: &Fetched| Some(sum + it.left_bytes()).filter(|sum| *sum < LITTLE_BYTES);
        self.fetched.iter().try_fold(0, add).is_some_and(|bytes| bytes > 0)
    }
}

impl Record {
    pub(super) fn of(view: &RecordView<'_>) -> Self {
        Self {
            topic: view.topic.into(),
            partition: view.partition,
            offset: view.offset,
            timestamp_ms: view.timestamp_ms,
            key: view.key.map(<[u8]>::to_vec),
            value: view.value.map(<[u8]>::to_vec),
            headers: view
                .headers
                .map(|(key, value)| (key.to_vec(), value.map(<[u8]>::to_vec)))
                .collect(),
        }
    }
}
