//! The share consumer (KIP-932), which reads topics as a work queue. It needs Millrace 0.3 or
//! Kafka 4.2.
//!
//! Each record that a poll returns is locked for this consumer until it is acknowledged or its lock
//! expires. Lost connections and leader changes are retried for as long as the caller polls.
//!
//! ```no_run
//! # use std::time::Duration;
//! # use millrace_client::share::{Acknowledgement, ShareConfig, ShareConsumer};
//! let config = ShareConfig::new("localhost:9092", "workers");
//! let mut consumer = ShareConsumer::connect(config, &["jobs"])?;
//! for (record, delivery) in consumer.poll(Duration::from_secs(10))? {
//!     println!("{:?}, attempt {}", record.value, delivery.count());
//!     consumer.acknowledge(&delivery, Acknowledgement::Accept);
//! }
//! for ((topic, partition), error) in consumer.commit() {
//!     println!("records of {topic}-{partition} may come again: {error}");
//! }
//! # Ok::<(), millrace_client::error::ClientError>(())
//! ```

mod acknowledgements;
mod acquired;
mod config;
mod member;
mod session;
mod turns;

use std::{
    collections::BTreeMap,
    mem,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_base::io::net::wait_readable;

pub use self::{acknowledgements::Acknowledgement, config::ShareConfig};
use self::{
    acknowledgements::Run,
    member::{Member, PartitionId},
    session::Session,
    turns::Turns,
};
use super::{
    admin::PartitionErrors,
    consumer::{Record, RecordView},
    error::{ClientError, Kind, Result},
    group::Partitions,
    links::Links,
    security::ClientSecurity,
};

/// Retries are reported once they have lasted this long.
const LONG_RETRY: Duration = Duration::from_secs(1);

/// Failures that are further apart belong to different outages.
const OUTAGE_GAP: Duration = Duration::from_secs(10);

/// One delivery of a record, by which it is acknowledged.
#[derive(Clone, Debug)]
pub struct Delivery {
    session: u64,
    topic: Arc<str>,
    partition: PartitionId,
    offset: i64,
    count: i16,
}

impl Delivery {
    /// How often the group has been given the record, including this time.
    #[must_use]
    pub fn count(&self) -> i16 {
        self.count
    }
}

/// A member of a share group, for one thread at a time.
///
/// Dropping it leaves the group, and releases the records whose acknowledgements were not sent.
#[derive(Debug)]
pub struct ShareConsumer {
    config: ShareConfig,
    links: Links,
    member: Member,
    /// By a number that is never used again.
    sessions: BTreeMap<u64, Session>,
    next_session: u64,
    turns: Turns,
    /// The nodes that get no fetch before a time, because their last one failed.
    retry_at: BTreeMap<i32, Instant>,
    /// The acknowledgements that have failed since the last commit.
    failed: PartitionErrors,
    /// The error that the next poll returns.
    error: Option<ClientError>,
    /// The first and the latest failure of the last outage.
    outage: Option<(Instant, Instant)>,
    on_long_retry: fn(&ClientError),
}

impl ShareConsumer {
    /// Connects to a bootstrap server. The first poll joins the group and subscribes to `topics`.
    ///
    /// # Errors
    /// Fails without retrying if no bootstrap server responds or a setting is out of range.
    pub fn connect(config: ShareConfig, topics: &[&str]) -> Result<Self> {
        Self::connect_secured(config, topics, &ClientSecurity::default())
    }

    /// As [`ShareConsumer::connect`], with TLS and SASL as `security` says.
    ///
    /// # Errors
    /// As [`ShareConsumer::connect`], and `Refused` if authentication fails.
    pub fn connect_secured(
        config: ShareConfig,
        topics: &[&str],
        security: &ClientSecurity,
    ) -> Result<Self> {
        if config.max_poll_records < 1 {
            return Err(ClientError::invalid("max.poll.records must be at least 1"));
        }
        let mut links = Links::secured(config.client.clone(), security);
        links.refresh(Some(&[]), false, links.deadline())?;
        Ok(Self {
            member: Member::new(&config.group_id, topics, config.client.retry_backoff_ms),
            config,
            links,
            sessions: BTreeMap::new(),
            next_session: 0,
            turns: Turns::new(),
            retry_at: BTreeMap::new(),
            failed: PartitionErrors::new(),
            error: None,
            outage: None,
            on_long_retry: |_| {},
        })
    }

    /// Sets a callback that receives the latest error, once for each outage that lasts a second.
    pub fn on_long_retry(&mut self, callback: fn(&ClientError)) {
        self.on_long_retry = callback;
    }

    /// Changes `max.poll.records` for the next fetches.
    pub fn set_max_poll_records(&mut self, count: i32) {
        self.config.max_poll_records = count.max(1);
    }

    /// The assigned partitions that have a leader. Other members may have them too.
    #[must_use]
    pub fn assignment(&self) -> Partitions {
        let all = self.member.by_leader().values().flat_map(|it| it.iter());
        all.map(|((_, index), topic)| (topic.clone(), *index)).collect()
    }

    /// Sends the acknowledgements, and returns the next records. The result is empty if `timeout`
    /// expires first.
    ///
    /// # Errors
    /// A corrupt batch, which is released, or a non-retriable error. The consumer stays usable.
    pub fn poll(&mut self, timeout: Duration) -> Result<Vec<(Record, Delivery)>> {
        let mut records = Vec::new();
        self.poll_each(timeout, &mut |view, delivery| records.push((Record::of(view), delivery)))?;
        Ok(records)
    }

    /// As [`ShareConsumer::poll`], but calls `visit` for each record, and returns their count.
    ///
    /// # Errors
    /// As [`ShareConsumer::poll`]. No record was visited then.
    pub fn poll_each(
        &mut self,
        timeout: Duration,
        visit: &mut dyn FnMut(&RecordView<'_>, Delivery),
    ) -> Result<usize> {
        let deadline = Instant::now() + timeout.min(Duration::from_secs(u32::MAX.into()));
        let mut has_expired = false;
        loop {
            self.error.take().map_or(Ok(()), Err)?;
            let count = self.show_acquired(visit);
            if count > 0 || has_expired {
                return Ok(count);
            }
            let joined = self.member.heartbeat(&mut self.links);
            self.note(joined);
            let found = self.member.find_leaders(&mut self.links);
            self.note(found);
            self.retry_at.retain(|_, at| Instant::now() < *at);
            self.open_sessions();
            self.fetch();
            let due = self.retry_at.values().copied().fold(self.member.due(), Instant::min);
            self.receive(due.min(deadline));
            has_expired = Instant::now() >= deadline;
        }
    }

    /// Notes an acknowledgement, which the next poll or commit sends.
    pub fn acknowledge(&mut self, delivery: &Delivery, acknowledgement: Acknowledgement) {
        let Delivery { session, topic, partition, offset, .. } = delivery;
        if let Some(session) = self.sessions.get_mut(session) {
            let run = Run { first: *offset, last: *offset, code: acknowledgement as i8 };
            session.acknowledge(*partition, topic, run);
        } else {
            let error = ClientError::new(Kind::Closed, "the record's share session has ended");
            self.failed.insert((topic.clone(), partition.1), error);
        }
    }

    /// Sends the acknowledgements and waits. Returns the partitions in which one has
    /// failed since the last commit: those records may come again. All others are confirmed.
    #[must_use]
    pub fn commit(&mut self) -> PartitionErrors {
        self.send(&[], 0);
        while self.sessions.values().any(Session::has_unconfirmed) {
            self.receive(self.links.deadline());
            self.send(&[], 0);
        }
        mem::take(&mut self.failed)
    }

    /// Commits, releases the records that were not acknowledged, and leaves the group.
    ///
    /// # Errors
    /// The first error of the commit.
    pub fn close(mut self) -> Result<()> {
        let failed = self.commit().pop_first();
        for session in mem::take(&mut self.sessions).into_values() {
            let _ends_with_its_connection = session.close(&self.config);
        }
        failed.map_or(Ok(()), |((topic, partition), error)| {
            Err(error.during(&format!("cannot acknowledge records of {topic}-{partition}")))
        })
    }

    fn show_acquired(&mut self, visit: &mut dyn FnMut(&RecordView<'_>, Delivery)) -> usize {
        let mut shown = 0;
        for (&number, session) in &mut self.sessions {
            for (partition, acquired) in session.take_acquired() {
                self.turns.note_records();
                let topic = acquired.topic();
                let (unseen, result) = acquired.read(&mut |record, count| {
                    let (topic, offset) = (topic.clone(), record.offset);
                    visit(record, Delivery { session: number, topic, partition, offset, count });
                    shown += 1;
                });
                unseen.into_iter().for_each(|run| session.acknowledge(partition, &topic, run));
                self.error = self.error.take().or(result.err());
            }
        }
        shown
    }

    fn open_sessions(&mut self) {
        let mut nodes = Vec::from_iter(self.member.by_leader().keys().copied());
        nodes.retain(|node| self.sessions.values().all(|it| it.node_id() != *node));
        nodes.retain(|node| !self.retry_at.contains_key(node));
        for node_id in nodes {
            match self.links.open_node(node_id) {
                Ok(link) => {
                    let session = Session::new(link, node_id, self.member.id());
                    self.sessions.insert(self.next_session, session);
                    self.next_session += 1;
                }
                Err(error) => self.back_off(node_id, error),
            }
        }
    }

    fn fetch(&mut self) {
        let mut nodes = Vec::from_iter(self.member.by_leader().keys().copied());
        nodes.retain(|node| !self.retry_at.contains_key(node));
        let wait_ms = self.config.fetch_max_wait_ms;
        let is_fetching = |it: &Self| it.sessions.values().any(Session::is_fetching);
        match self.turns.current(&nodes, wait_ms) {
            _ if !self.config.limits_records => self.send(&nodes, wait_ms),
            Some((node, wait_ms)) if !is_fetching(self) => {
                self.send(&[node], wait_ms);
                if is_fetching(self) {
                    self.turns.note_fetch();
                }
            }
            _ => self.send(&[], 0),
        }
    }

    /// Sends all acknowledgements, and a fetch to each of `nodes`.
    fn send(&mut self, nodes: &[i32], wait_ms: i32) {
        let mut lost = Vec::new();
        for (&number, session) in &mut self.sessions {
            let node = session.node_id();
            let wanted = self.member.by_leader().get(&node).filter(|_| nodes.contains(&node));
            let sent = session.send(&self.config, wanted, wait_ms);
            lost.extend(sent.err().map(|error| (number, error)));
        }
        lost.into_iter().for_each(|(number, error)| self.abandon(number, error));
    }

    /// Waits for a response until `deadline`, and reads all that have arrived or are overdue.
    fn receive(&mut self, deadline: Instant) {
        let awaited = self.sessions.iter().filter_map(|(number, it)| {
            it.awaited().map(|(socket, deadline)| (socket, (*number, deadline)))
        });
        let (sockets, awaited): (Vec<_>, Vec<_>) = awaited.unzip();
        let first = awaited.iter().map(|(_, deadline)| *deadline).fold(deadline, Instant::min);
        // If the sockets cannot be watched together, each is read in turn.
        let readable = wait_readable(sockets.into_iter(), first.duration_since(Instant::now()))
            .unwrap_or_else(|_| vec![true; awaited.len()]);
        for ((number, deadline), is_readable) in awaited.into_iter().zip(readable) {
            let is_due = is_readable || Instant::now() >= deadline;
            let Some(session) = self.sessions.get_mut(&number).filter(|_| is_due) else { continue };
            let node_id = session.node_id();
            match session.receive(&self.config, &mut self.failed) {
                Ok(Ok(())) => {}
                Ok(Err(error)) => self.back_off(node_id, error),
                Err(error) => self.abandon(number, error),
            }
        }
    }

    fn abandon(&mut self, number: u64, error: ClientError) {
        let Some(session) = self.sessions.remove(&number) else { return };
        let node_id = session.node_id();
        session.abandon(&error, &mut self.failed);
        self.back_off(node_id, error);
    }

    fn back_off(&mut self, node_id: i32, error: ClientError) {
        let backoff = Duration::from_millis(self.config.client.retry_backoff_ms);
        self.retry_at.insert(node_id, Instant::now() + backoff);
        self.member.doubt_leaders();
        self.note(Err(error));
    }

    /// Keeps an error for the next poll, unless a retry may help.
    fn note(&mut self, result: Result<()>) {
        let Err(error) = result else { return };
        if !error.is_retriable() {
            self.error.get_or_insert(error);
            return;
        }
        let now = Instant::now();
        let outage = self.outage.filter(|(_, latest)| now - *latest < OUTAGE_GAP);
        let (first, latest) = outage.unwrap_or((now, now));
        if (latest..now).contains(&(first + LONG_RETRY)) {
            (self.on_long_retry)(&error);
        }
        self.outage = Some((first, now));
    }
}

impl Drop for ShareConsumer {
    fn drop(&mut self) {
        self.member.leave(&mut self.links);
    }
}
