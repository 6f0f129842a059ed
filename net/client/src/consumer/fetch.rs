//! Fetches in flight, one per broker.
//!
//! Owns connections of its own, so that a fetch that waits at the broker holds up no look-up.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    os::fd::AsFd,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_base::io::{buf::Chain, net::wait_readable};

use super::{
    decode::Fetched,
    outages::Outages,
    positions::{Assigned, Position, Positions},
    session::{self, Changes, Key, Session},
    topic_ids::TopicIds,
};
use crate::{
    config::ConsumerConfig,
    error::{ClientError, Result, no_leader},
    leader_hints::{Hints, LeaderHint},
    link::Link,
    links::{Backoff, Links},
    wire::{
        ErrorCode, Grouped, Item,
        fetch::{FetchPartition, FetchRequest, FetchSession, PartitionData},
    },
};

#[derive(Debug)]
struct InFlight {
    id: i32,
    version: i16,
    epoch: i32,
    overdue: Instant,
}

#[derive(Debug)]
struct Fetcher {
    link: Link,
    session: Session,
    in_flight: Option<InFlight>,
}

/// The fetching side of a consumer.
#[derive(Debug)]
pub(crate) struct Fetches {
    fetchers: BTreeMap<i32, Fetcher>,
    first_backoff_ms: u64,
    backoff: Backoff,
    /// One backoff after the last look at the cluster.
    next_look: Instant,
    /// The time of the look that a failure has made due.
    not_before: Option<Instant>,
    /// Leaders as the last look at the cluster found them.
    leaders: HashMap<(Arc<str>, i32), i32>,
    /// The refused partitions whose new leaders were named.
    hints: Vec<(Key, LeaderHint)>,
    topic_ids: TopicIds,
    stale: bool,
    as_of: Option<Instant>,
    /// What is asked for in vain.
    pub(crate) outages: Outages,
    /// When the last wait for answers ended.
    pub(crate) readable_at: Instant,
}

impl Fetches {
    /// None in flight. While fetches fail, the time between two looks at the cluster is
    /// `first_backoff_ms`, and doubles.
    pub(crate) fn new(first_backoff_ms: u64) -> Self {
        Self {
            fetchers: BTreeMap::new(),
            first_backoff_ms,
            backoff: Backoff::new(first_backoff_ms),
            next_look: Instant::now(),
            not_before: None,
            leaders: HashMap::new(),
            hints: Vec::new(),
            topic_ids: TopicIds::default(),
            stale: true,
            as_of: None,
            outages: Outages::default(),
            readable_at: Instant::now(),
        }
    }

    /// Sends a fetch to every broker that has none in flight and leads a partition to read.
    /// Looks for leaders first where that is due. What fails is tried again later.
    pub(crate) fn send(
        &mut self,
        config: &ConsumerConfig,
        links: &mut Links,
        positions: &mut Positions,
    ) -> Result<()> {
        self.follow_hints(links)?;
        if self.not_before.is_some_and(|at| Instant::now() < at) {
            // One broker's failure holds up no other.
            self.send_ahead(config, positions);
            return Ok(());
        }
        let aged = self.as_of.is_none_or(|at| {
            at.elapsed() >= Duration::from_millis(config.client.metadata_max_age_ms)
        });
        self.note_changes(positions);
        if self.stale || aged {
            match self.refresh_leaders(config, links, positions) {
                Err(error) if error.is_retriable() => {
                    for assigned in positions.iter() {
                        self.unserved(assigned, &error);
                    }
                    return self.try_later();
                }
                result => result?,
            }
            // Each failure of a link leads here.
            self.open_links(links, self.leaders.values().copied().collect())?;
        }
        self.send_ahead(config, positions);
        Ok(())
    }

    fn follow_hints(&mut self, links: &mut Links) -> Result<()> {
        if self.hints.is_empty() {
            return Ok(());
        }
        let mut moved = Vec::new();
        for (key, hint) in std::mem::take(&mut self.hints) {
            match links.follow(&key.0, key.1, hint) {
                Some(node) => moved.push((key, node)),
                None => self.failed(),
            }
        }
        self.leaders.extend(moved.iter().cloned());
        let opened = self.open_links(links, moved.iter().map(|it| it.1).collect());
        moved.into_iter().for_each(|(key, node)| self.note_change(node, key));
        opened
    }

    /// Passes each changed partition to its leader's session. No other partition is looked at.
    fn note_changes(&mut self, positions: &mut Positions) {
        for key in positions.take_changed() {
            match self.leaders.get(&key) {
                Some(&node) => self.note_change(node, key),
                None => self.stale |= positions.contains(&key.0, key.1),
            }
        }
    }

    fn note_change(&mut self, node: i32, key: Key) {
        if let Some(fetcher) = self.fetchers.get_mut(&node) {
            fetcher.session.change(key);
        }
    }

    fn refresh_leaders(
        &mut self,
        config: &ConsumerConfig,
        links: &mut Links,
        positions: &mut Positions,
    ) -> Result<()> {
        let mut topics: Vec<Arc<str>> = positions.iter().map(|it| it.topic.clone()).collect();
        topics.sort_unstable();
        topics.dedup();
        let names: Vec<&str> = topics.iter().map(|topic| &**topic).collect();
        let deadline = links.deadline();
        let refreshed = links.refresh(Some(&names), config.allow_auto_create_topics, deadline);
        (self.next_look, self.not_before) = (Instant::now() + self.backoff.next_wait(), None);
        refreshed?;
        for name in &topics {
            let served = links.cluster().topics.get(&**name).filter(|it| !it.partitions.is_empty());
            if served.is_some_and(|it| self.topic_ids.note(name, it.topic_id)) {
                self.fetchers.clear();
            }
        }
        self.leaders.clear();
        positions.change_all();
        self.fetchers.values_mut().for_each(|it| it.session.change_all());
        self.stale = false;
        self.as_of = Some(Instant::now());
        let mut leaderless = false;
        for assigned in positions.iter() {
            let info = links.cluster().topics.get(&*assigned.topic);
            let failure = info.and_then(|info| info.failure());
            if let Some(denied) = failure.filter(ClientError::is_authorization_failure) {
                self.failed();
                return Err(denied);
            }
            let leader = info
                .and_then(|info| info.partition(assigned.partition))
                .map_or(-1, |info| info.leader);
            if leader >= 0 {
                self.leaders.insert((assigned.topic.clone(), assigned.partition), leader);
            } else {
                self.unserved(assigned, &no_leader(&assigned.topic, assigned.partition));
                leaderless = true;
            }
        }
        if leaderless {
            self.failed();
        }
        Ok(())
    }

    /// Makes a look at the cluster due, at once unless the last one was within a backoff.
    fn failed(&mut self) {
        self.stale = true;
        self.not_before = Some(self.next_look);
    }

    fn try_later(&mut self) -> Result<()> {
        self.failed();
        Ok(())
    }

    fn unserved(&mut self, assigned: &Assigned, error: &ClientError) {
        self.outages.note(&assigned.topic, assigned.partition, error, Instant::now());
    }

    /// None of the partitions that `node` leads is served.
    fn unserved_by(&mut self, node: i32, error: &ClientError) {
        for ((topic, partition), _) in self.leaders.iter().filter(|(_, leader)| **leader == node) {
            self.outages.note(topic, *partition, error, Instant::now());
        }
    }

    fn open_links(&mut self, links: &Links, mut nodes: Vec<i32>) -> Result<()> {
        nodes.sort_unstable();
        nodes.dedup();
        for node in nodes {
            if self.fetchers.contains_key(&node) {
                continue;
            }
            let opened =
                links.cluster().brokers.get(&node).map(|broker| links.open_link(&broker.address()));
            match opened {
                Some(Ok(link)) => {
                    let session = Session::default();
                    self.fetchers.insert(node, Fetcher { link, session, in_flight: None });
                }
                Some(Err(error)) if error.is_authentication_failure() => {
                    self.failed();
                    return Err(error);
                }
                Some(Err(error)) => {
                    self.unserved_by(node, &error);
                    self.failed();
                }
                None => self.failed(),
            }
        }
        Ok(())
    }

    /// As [`Fetches::send`] over the links that are open, without looking for leaders.
    pub(crate) fn send_ahead(&mut self, config: &ConsumerConfig, positions: &mut Positions) {
        self.note_changes(positions);
        let mut lost = Vec::new();
        for (&node, fetcher) in &mut self.fetchers {
            if fetcher.in_flight.is_some() {
                continue;
            }
            let wanted = |key: &Key| {
                let offset = positions.get(&key.0, key.1)?.fetch_offset();
                offset.filter(|_| self.leaders.get(key) == Some(&node))
            };
            let Some((session, mut changes)) = fetcher.session.next(wanted) else { continue };
            changes.named.sort_by_cached_key(|(key, _)| positions.rank(&key.0, key.1));
            if let Err(error) = fetcher.send(config, &self.topic_ids, session, &changes) {
                lost.push((node, error));
            }
        }
        for (node, error) in lost {
            self.lose(node, &error);
        }
    }

    /// Waits until `deadline` for an answer, and puts all that there are into `received`: positions
    /// are behind them from then on, also where a later one is an error.
    ///
    /// # Errors
    /// A refusal that no retry can help.
    pub(crate) fn receive(
        &mut self,
        config: &ConsumerConfig,
        positions: &mut Positions,
        deadline: Instant,
        received: &mut VecDeque<Fetched>,
    ) -> Result<()> {
        let waiting: Vec<i32> = self
            .fetchers
            .iter()
            .filter(|(_, fetcher)| fetcher.in_flight.is_some())
            .map(|(&node, _)| node)
            .collect();
        if waiting.is_empty() {
            let pause = Duration::from_millis(self.first_backoff_ms);
            let until = self.not_before.unwrap_or_else(|| Instant::now() + pause).min(deadline);
            std::thread::sleep(until.saturating_duration_since(Instant::now()));
            return Ok(());
        }
        let overdue = self.fetchers.values().filter_map(|it| Some(it.in_flight.as_ref()?.overdue));
        // What has failed is tried again in time, however long other brokers stay silent.
        let left = overdue
            .chain(self.not_before)
            .fold(deadline, Instant::min)
            .saturating_duration_since(Instant::now());
        let sockets = waiting.iter().map(|node| self.fetchers[node].link.as_fd());
        let readable = wait_readable(sockets, left)
            .map_err(|error| ClientError::from_io("local host", &error))?;
        self.readable_at = Instant::now();
        for (node, is_readable) in waiting.into_iter().zip(readable) {
            let Some(fetcher) = self.fetchers.get_mut(&node) else { continue };
            match fetcher.receive(is_readable) {
                Ok(None) => {}
                Ok(Some((frame, in_flight))) => {
                    self.take(config, positions, node, &frame, &in_flight, received)?;
                }
                Err(error) => self.lose(node, &error),
            }
        }
        Ok(())
    }

    fn lose(&mut self, node: i32, error: &ClientError) {
        self.unserved_by(node, error);
        self.fetchers.remove(&node);
        self.failed();
    }

    fn take(
        &mut self,
        config: &ConsumerConfig,
        positions: &mut Positions,
        node: i32,
        frame: &Chain,
        in_flight: &InFlight,
        received: &mut VecDeque<Fetched>,
    ) -> Result<()> {
        let Some(fetcher) = self.fetchers.get_mut(&node) else { return Ok(()) };
        let response = fetcher.link.read::<FetchRequest<'_>>(frame, in_flight.version)?;
        if session::is_over(response.error_code) {
            return Ok(());
        }
        if !response.error_code.is_none() {
            let error = ClientError::refused(response.error_code, None).during("fetch");
            self.unserved_by(node, &error);
            return if error.is_retriable() { self.try_later() } else { Err(error) };
        }
        fetcher.session.answered(response.session_id, in_flight.epoch);
        let (mut topic, hints) =
            (Arc::<str>::default(), Hints::new(node, &response.node_endpoints));
        for item in response.topics.iter() {
            match item {
                Item::Topic(next) => topic = self.topic_ids.name_of(&next, in_flight.version),
                Item::Partition(data) => {
                    let key = (topic.clone(), data.index);
                    let Some(asked) = self.fetchers[&node].session.asked(&key) else { continue };
                    let hint = hints.of(data.current_leader);
                    if let Some(hint) = hint.filter(|_| !data.error_code.is_none()) {
                        self.leave_out(&key);
                        self.hints.push((key, hint));
                        continue;
                    }
                    let fetched = self.take_partition(config, positions, key, asked, data)?;
                    received.extend(fetched);
                }
            }
        }
        Ok(())
    }

    fn take_partition(
        &mut self,
        config: &ConsumerConfig,
        positions: &mut Positions,
        (topic, partition): (Arc<str>, i32),
        asked: i64,
        data: PartitionData<'_>,
    ) -> Result<Option<Fetched>> {
        let Some(assigned) = positions.get_mut(&topic, partition) else { return Ok(None) };
        // A seek since then makes the answer one to another question.
        if assigned.fetch_offset() != Some(asked) {
            return Ok(None);
        }
        if !data.error_code.is_none() {
            self.refused(config, positions, (topic, partition), asked, data.error_code)?;
            return Ok(None);
        }
        self.backoff = Backoff::new(self.first_backoff_ms);
        self.outages.served(&topic, partition);
        assigned.saw_high_watermark(data.high_watermark);
        let aborted = data.aborted_transactions.map_or_else(Vec::new, |list| {
            list.iter().map(|it| (it.producer_id, it.first_offset)).collect()
        });
        let fetched =
            Fetched::new(topic.clone(), partition, data.records, config.check_crcs, aborted);
        let Some(end) = fetched.end() else { return Ok(None) };
        positions.fetched(&topic, partition, end.max(asked));
        Ok(Some(fetched))
    }

    fn refused(
        &mut self,
        config: &ConsumerConfig,
        positions: &mut Positions,
        key: Key,
        at: i64,
        code: ErrorCode,
    ) -> Result<()> {
        let place = format!("{}-{}", key.0, key.1);
        let error = ClientError::refused(code, None).during(&place);
        match code {
            ErrorCode::OffsetOutOfRange => {
                if config.auto_offset_reset == crate::config::OffsetReset::None {
                    return Err(error.during(&format!("offset {at} with auto.offset.reset=none")));
                }
                positions.seek(&key.0, key.1, Position::Unset)
            }
            // A broker that finds its own log corrupt will do so again.
            ErrorCode::CorruptMessage => Err(error.during(&format!("offset {at}"))),
            _ if error.is_retriable() => {
                self.outages.note(&key.0, key.1, &error, Instant::now());
                self.leave_out(&key);
                self.try_later()
            }
            _ => Err(error),
        }
    }

    /// The others are fetched on. Asked for with them, this partition would be refused at once each
    /// time, and end every wait for records.
    fn leave_out(&mut self, key: &Key) {
        if let Some(node) = self.leaders.remove(key) {
            self.note_change(node, key.clone());
        }
    }
}

impl Fetcher {
    fn send(
        &mut self,
        config: &ConsumerConfig,
        ids: &TopicIds,
        session: FetchSession,
        changes: &Changes,
    ) -> Result<()> {
        let named = changes.named.iter().map(|((topic, index), offset)| {
            (&**topic, FetchPartition::new(*index, *offset, config.max_partition_fetch_bytes))
        });
        let (topics, partitions) = ids.by_topic(named);
        let forgotten = changes.forgotten.iter().map(|(topic, index)| (&**topic, *index));
        let (forgotten_topics, forgotten) = ids.by_topic(forgotten);
        let request = FetchRequest {
            session,
            topics: Grouped::Values { topics: &topics, partitions: &partitions },
            forgotten: Grouped::Values { topics: &forgotten_topics, partitions: &forgotten },
            ..empty_fetch(config)
        };
        let (id, version) = self.link.send(&request, ids.version_cap())?;
        let request_timeout = Duration::from_millis(config.client.request_timeout_ms);
        let overdue = Instant::now() + request_timeout;
        self.in_flight = Some(InFlight { id, version, epoch: session.epoch, overdue });
        Ok(())
    }

    /// The answer, if it has begun to arrive.
    fn receive(&mut self, is_readable: bool) -> Result<Option<(Chain, InFlight)>> {
        let Some(overdue) = self.in_flight.as_ref().map(|it| it.overdue) else { return Ok(None) };
        if !is_readable {
            return if Instant::now() < overdue { Ok(None) } else { Err(late()) };
        }
        let Some(in_flight) = self.in_flight.take() else { return Ok(None) };
        let frame = self.link.receive(in_flight.id, self.link.next_deadline().max(overdue))?;
        Ok(Some((frame, in_flight)))
    }
}

/// A request with the limits of `config`, and without partitions.
pub(crate) fn empty_fetch<'a>(config: &ConsumerConfig) -> FetchRequest<'a> {
    FetchRequest {
        max_wait_ms: config.fetch_max_wait_ms,
        min_bytes: config.fetch_min_bytes,
        max_bytes: config.fetch_max_bytes,
        isolation_level: config.isolation_level.code(),
        ..FetchRequest::default()
    }
}

fn late() -> ClientError {
    ClientError::new(
        crate::error::Kind::TimedOut,
        "the fetch request timed out (request.timeout.ms)",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asked for again with the others, it was refused at once each time, some thousand times a
    /// second, and nobody waited at the broker any more.
    #[test]
    fn a_refused_partition_is_left_out_until_leaders_are_looked_for() {
        let config = ConsumerConfig::new("a:1");
        let mut fetches = Fetches::new(config.client.retry_backoff_ms);
        let mut positions = Positions::default();
        positions.assign(&[("t", 0), ("t", 1)], Position::Unset);
        fetches.leaders = [0, 1].map(|partition| (("t".into(), partition), 7)).into();
        let (key, code) = (("t".into(), 1), ErrorCode::KafkaStorageError);
        fetches.refused(&config, &mut positions, key, 0, code).expect("it may pass");
        let asked: Vec<i32> = fetches.leaders.keys().map(|(_, partition)| *partition).collect();
        assert_eq!((asked, fetches.stale), (vec![0], true));
    }

    #[test]
    fn many_refused_partitions_cost_no_more_backoff_than_one() {
        let config = ConsumerConfig::new("a:1");
        let (mut fetches, mut positions) = (Fetches::new(100), Positions::default());
        for partition in 0..12 {
            let (key, code) = (("t".into(), partition), ErrorCode::NotLeaderOrFollower);
            fetches.refused(&config, &mut positions, key, 0, code).expect("it may pass");
        }
        assert!(fetches.not_before.is_some_and(|at| at <= Instant::now()));
        assert_eq!(fetches.backoff.next_wait(), Duration::from_millis(100));
    }
}
