//! A single-threaded producer without locks or callbacks, whose caller drives the sockets.
//!
//! It owns the connections to the leaders of its topics and uses the same
//! [`accumulator`](super::accumulator) as the threaded producer. All I/O happens in
//! [`DirectProducer::poll`], which blocks past its deadline only to connect, re-authenticate or
//! refresh metadata.

use std::{
    collections::{BTreeMap, VecDeque},
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_base::{
    batch::NewRecordHeader,
    io::{buf::Chain, net::Poller},
};

use super::{
    Batching, ProducerRecord, RequestTotals,
    accumulator::{Added, Done, Verdict},
    batch::{Appended, Batch},
    control::new_producer_id,
    place,
    request::{Contents, PRODUCE_VERSION_CAP, ProduceOutcome, Request, invalid_response, places},
    state::{State, Work},
};
use crate::{
    config::{Acks, ProducerConfig},
    error::{ClientError, Kind, Result, no_leader},
    link::{Decryptor, Writer, is_sasl_response, next_frame},
    links::Links,
    security::ClientSecurity,
    wire::ApiKey,
};

/// A single-threaded producer for a fixed list of topics. Each record carries a caller-defined
/// ticket `T`, which is returned with the record's result.
pub struct DirectProducer<T> {
    config: ProducerConfig,
    topics: Vec<Arc<str>>,
    /// The index of the topic that gets the next record.
    next_topic: usize,
    /// The queue of the record that was offered last.
    last_slot: Option<usize>,
    state: State<T>,
    links: Links,
    poller: Poller,
    /// Node ids of all brokers that have led a partition.
    leaders: Vec<i32>,
    connections: BTreeMap<i32, Connection<T>>,
    done: Vec<Done<T>>,
    /// When leaders, the producer id and the age of batches are looked after next.
    upkeep_at: Instant,
    /// From when a failure makes it ask for the leaders before that.
    lookup_from: Instant,
    scratch: Vec<u8>,
}

struct Connection<T> {
    writer: Writer,
    responses: Responses<T>,
}

/// The receiving side of a connection.
struct Responses<T> {
    node: i32,
    tls: Option<Decryptor>,
    in_flight: VecDeque<Request<T>>,
    received: Chain,
}

impl<T> Responses<T> {
    /// Settles the requests whose responses have arrived. Returns a SASL response, if one has.
    fn receive(
        &mut self,
        poller: &mut Poller,
        state: &mut State<T>,
        done: &mut Vec<Done<T>>,
    ) -> Result<Option<Chain>> {
        while let Some(piece) = poller
            .receive(self.node)
            .map_err(|error| ClientError::from_io(&state.nodes[&self.node].address, &error))?
        {
            match &self.tls {
                Some(tls) => tls.decrypt(&piece, &mut self.received)?,
                None => self.received.push(piece),
            }
            while let Some(frame) = next_frame(&mut self.received).map_err(invalid_response)? {
                if is_sasl_response(&frame) {
                    return Ok(Some(frame));
                }
                let mut answer = ProduceOutcome::take(self.node, &frame, &mut self.in_flight)?;
                state.hints.extend(answer.hints.drain(..));
                state.throttle(self.node, answer.throttle_time_ms);
                let outcomes = answer.outcomes(&state.queues);
                state.settle(self.node, outcomes, done);
            }
        }
        self.tls.as_ref().map_or(Ok(()), Decryptor::check_open)?;
        Ok(None)
    }
}

impl<T> DirectProducer<T> {
    /// Fetches the topic's metadata and a producer ID and connects to the leaders, so that no
    /// record waits for these steps.
    ///
    /// # Errors
    /// `Invalid` if settings conflict. Also fails if no broker describes the topic within
    /// `default.api.timeout.ms`.
    pub fn connect(config: ProducerConfig, topic: &str) -> Result<Self> {
        Self::connect_secured(config, &[topic], &ClientSecurity::default())
    }

    /// As [`DirectProducer::connect`], with TLS and SASL as `security` says. The records go to
    /// `topics` in turn.
    ///
    /// # Errors
    /// As [`DirectProducer::connect`], `Invalid` if there is no topic, and `Refused` if
    /// authentication fails.
    pub fn connect_secured(
        config: ProducerConfig,
        topics: &[&str],
        security: &ClientSecurity,
    ) -> Result<Self> {
        config.validate()?;
        if topics.is_empty() {
            return Err(ClientError::invalid("a producer needs at least one topic"));
        }
        let mut links = Links::secured(config.client.clone(), security);
        let mut state = State::new(&config, RandomState::new().hash_one(0));
        for topic in topics {
            state.topic(topic, &config);
        }
        let (deadline, mut leaders) = (links.deadline(), Vec::new());
        links.retry(deadline, |links| {
            links.refresh(Some(topics), false, deadline)?;
            leaders.extend(state.apply(links.cluster()));
            topics.iter().try_for_each(|topic| {
                let known = state.topic(topic, &config);
                let leaderless = || known.available.is_empty().then(|| no_leader(topic, 0));
                known.failure.clone().or_else(leaderless).map_or(Ok(()), Err)
            })
        })?;
        if config.idempotent() {
            let (id, epoch) = links.retry(deadline, new_producer_id)?;
            state.queues.set_producer(id, epoch);
        }
        let mut producer = Self {
            config,
            topics: topics.iter().copied().map(Arc::from).collect(),
            next_topic: 0,
            last_slot: None,
            state,
            links,
            poller: Poller::default(),
            leaders: leaders.clone(),
            connections: BTreeMap::new(),
            done: Vec::new(),
            upkeep_at: Instant::now(),
            lookup_from: Instant::now(),
            scratch: Vec::new(),
        };
        leaders.into_iter().try_for_each(|node| producer.open(node))?;
        Ok(producer)
    }

    /// Returns the name of the kernel I/O interface in use, for reports.
    #[must_use]
    pub fn interface(&self) -> &'static str {
        self.poller.interface()
    }

    /// Chooses whose batching rules to follow. Call it before the first record.
    pub fn set_batching(&mut self, batching: Batching) {
        self.state.queues.batching = batching;
    }

    /// Returns what has been sent, and for how long the brokers have throttled it.
    #[must_use]
    pub fn request_totals(&self) -> RequestTotals {
        self.state.totals
    }

    /// Queues a record at `now`. Returns false without queuing if `buffer.memory` is full.
    ///
    /// # Errors
    /// `Invalid` for a record that is too large.
    pub fn offer(
        &mut self,
        now: Instant,
        key: Option<&[u8]>,
        value: &[u8],
        headers: &[NewRecordHeader<'_>],
        ticket: T,
    ) -> Result<bool> {
        self.offer_nullable(now, key, Some(value), headers, ticket)
    }

    /// As [`DirectProducer::offer`]. A record without a value is a tombstone.
    ///
    /// # Errors
    /// `Invalid` for a record that is too large.
    pub fn offer_nullable(
        &mut self,
        now: Instant,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[NewRecordHeader<'_>],
        ticket: T,
    ) -> Result<bool> {
        let topic = &*self.topics[self.next_topic];
        let given = ProducerRecord { topic, key, value, headers, ..ProducerRecord::default() };
        let (slot, record) = place(&mut self.state, now, &given)?;
        self.last_slot = Some(slot);
        let is_queued =
            self.state.queues.add(now, slot, &record, &mut Some(ticket))? != Added::Full;
        if is_queued {
            self.next_topic = (self.next_topic + 1) % self.topics.len();
        }
        Ok(is_queued)
    }

    /// Returns the partition of the record that was offered last, or -1 before the first.
    #[doc(hidden)]
    #[must_use]
    pub fn last_partition(&self) -> i32 {
        self.last_slot.map_or(-1, |slot| self.state.queues.place(slot).1)
    }

    /// Whether every record has a result.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.state.queues.is_complete_below(self.state.queues.mark())
    }

    /// Sends the batches that are due and waits for I/O, at most until `until`. Returns the
    /// completed batches.
    ///
    /// # Errors
    /// Only if the kernel fails to poll the sockets.
    pub fn poll(&mut self, until: Instant) -> Result<impl ExactSizeIterator<Item = Done<T>>> {
        let now = Instant::now();
        if !self.state.hints.is_empty() {
            self.leaders.extend(self.state.follow_hints(&mut self.links));
        }
        if now >= self.upkeep_at || (self.state.metadata_wanted && now >= self.lookup_from) {
            self.keep_up(now);
        }
        self.state.queues.note_pause(until.saturating_duration_since(now));
        let next = (0..self.leaders.len()).filter_map(|at| self.send_due(self.leaders[at], now));
        let until = next.fold(until, Instant::min).min(self.upkeep_at);
        // Results that are known already do not wait for more.
        let until = if self.done.is_empty() { until } else { now };
        let timeout = until.saturating_duration_since(Instant::now());
        self.poller.poll(timeout).map_err(|error| ClientError::from_io("local host", &error))?;
        for at in 0..self.leaders.len() {
            if let Err(error) = self.receive(self.leaders[at]) {
                self.lose(self.leaders[at], &error);
            }
        }
        self.done.iter().for_each(|done| self.state.queues.told(done.serial()));
        Ok(self.done.drain(..))
    }

    fn keep_up(&mut self, now: Instant) {
        self.done.extend(self.state.queues.expire(now));
        let looks_up = self.state.metadata_wanted;
        if let Err(error) = self.ask_cluster()
            && !error.is_retriable()
        {
            self.done.extend(self.state.queues.abort(&error));
        }
        let pause = Duration::from_millis(self.config.client.retry_backoff_ms.max(1));
        self.upkeep_at = Instant::now() + pause;
        if looks_up {
            self.lookup_from = self.upkeep_at;
        }
    }

    /// Only after a failure, not by `metadata.max.age.ms`: records would wait for the answer.
    fn ask_cluster(&mut self) -> Result<()> {
        if self.state.metadata_wanted {
            let topics: Vec<&str> = self.topics.iter().map(|topic| &**topic).collect();
            self.links.refresh(Some(&topics), false, self.links.deadline())?;
            self.leaders.extend(self.state.apply(self.links.cluster()));
        }
        if self.state.queues.wants_producer_id() {
            let (id, epoch) = new_producer_id(&mut self.links)?;
            self.state.queues.set_producer(id, epoch);
        }
        Ok(())
    }

    /// Queues all requests that `node` may be sent at `now`; returns when there may be more to do.
    fn send_due(&mut self, node: i32, now: Instant) -> Option<Instant> {
        let request_timeout = Duration::from_millis(self.config.client.request_timeout_ms);
        // librdkafka may have any number of requests in flight, so a full socket is what makes its
        // batches grow.
        let is_congested = self.state.queues.batching.is_librdkafka()
            && self.connections.contains_key(&node)
            && !self.poller.has_sent(node);
        let max_in_flight = if is_congested { 0 } else { self.config.max_in_flight };
        while let Some(work) = self.state.work_of(node, now, max_in_flight, request_timeout) {
            let Work::Send(mut batches) = work else {
                self.lose(
                    node,
                    &ClientError::new(
                        Kind::TimedOut,
                        "the produce request timed out (request.timeout.ms)",
                    ),
                );
                continue;
            };
            let opened =
                self.open(node).and_then(|()| self.renew_session(node)).map_err(Verdict::Unsent);
            let sent =
                opened.and_then(|()| self.send(node, &mut batches).map_err(Verdict::Refused));
            if let Err(verdict) = sent {
                self.settle_all(node, batches, &verdict);
            }
        }
        self.state.next_event(node, max_in_flight, request_timeout)
    }

    /// Connects to `node`, unless it is connected.
    fn open(&mut self, node: i32) -> Result<()> {
        if self.connections.contains_key(&node) {
            return Ok(());
        }
        let address = &self.state.nodes[&node].address;
        let (writer, reader) = self.links.open_link(address)?.split();
        let (socket, tls) = reader.into_socket();
        let attached = self.poller.attach(node, socket);
        attached.map_err(|error| ClientError::from_io(address, &error))?;
        let responses = Responses { node, tls, in_flight: VecDeque::new(), received: Chain::new() };
        self.connections.insert(node, Connection { writer, responses });
        Ok(())
    }

    /// Re-authenticates if that is due. The requests in flight get their responses first.
    fn renew_session(&mut self, node: i32) -> Result<()> {
        let due = self.connections.get_mut(&node).filter(|it| it.writer.must_reauthenticate());
        let Some(Connection { writer, responses }) = due else { return Ok(()) };
        let timeout = Duration::from_millis(self.config.client.request_timeout_ms);
        let (poller, deadline) = (&mut self.poller, Instant::now() + timeout);
        let renewed = writer.authenticate(&mut |_, request| {
            poller.send(node, request);
            while let Some(left) = deadline.checked_duration_since(Instant::now()) {
                poller.poll(left).map_err(|error| ClientError::from_io("local host", &error))?;
                if let Some(frame) = responses.receive(poller, &mut self.state, &mut self.done)? {
                    return Ok(frame);
                }
            }
            Err(ClientError::new(Kind::TimedOut, "re-authentication timed out"))
        });
        renewed.inspect_err(|error| self.lose(node, error))
    }

    /// Takes `batches`, unless they make no request.
    fn send(&mut self, node: i32, batches: &mut Vec<Batch<T>>) -> Result<()> {
        let connection = self.connections.get_mut(&node).expect("it was opened for this");
        let places = places(&self.state.queues, batches);
        let contents = Contents::of(&places, batches, &self.config, &mut self.scratch)?;
        let (id, version) = connection.writer.next(ApiKey::Produce, PRODUCE_VERSION_CAP)?;
        let frame = connection.writer.encode(id, version, &contents.request(&self.config))?;
        self.poller.send(node, &frame);
        let now = Instant::now();
        batches.iter_mut().for_each(|batch| batch.sent = Some(now));
        connection.responses.in_flight.push_back(Request {
            id,
            version,
            batches: std::mem::take(batches),
        });
        Ok(())
    }

    /// Settles the requests that `node` has answered, or with `acks=0` has been sent.
    fn receive(&mut self, node: i32) -> Result<()> {
        let Some(connection) = self.connections.get_mut(&node) else { return Ok(()) };
        if connection.responses.tls.is_some() && self.poller.has_sent(node) {
            connection.writer.note_sent();
        }
        if connection
            .responses
            .receive(&mut self.poller, &mut self.state, &mut self.done)?
            .is_some()
        {
            return Err(invalid_response("unexpected SASL response"));
        }
        if self.config.acks == Acks::None && self.poller.has_sent(node) {
            for request in std::mem::take(&mut connection.responses.in_flight) {
                self.settle_all(
                    node,
                    request.batches,
                    &Verdict::Appended(Appended::UNKNOWN_OFFSET),
                );
            }
        }
        Ok(())
    }

    fn lose(&mut self, node: i32, error: &ClientError) {
        self.poller.detach(node);
        for request in
            self.connections.remove(&node).into_iter().flat_map(|it| it.responses.in_flight)
        {
            self.settle_all(node, request.batches, &Verdict::Lost(error.clone()));
        }
    }

    fn settle_all(&mut self, node: i32, batches: Vec<Batch<T>>, verdict: &Verdict) {
        let outcomes = batches.into_iter().map(|batch| (batch, verdict.clone()));
        self.state.settle(node, outcomes, &mut self.done);
    }
}
