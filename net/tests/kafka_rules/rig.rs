//! A broker of two shards in this process, and a connection that sends typed requests.

use std::{borrow::Cow, cell::Cell, io::ErrorKind, net::SocketAddr, path::Path, time::Duration};

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    config::{BrokerConfig, Sources},
    io::{
        buf::{Chain, Pool, Slice},
        runtime::RuntimeOptions,
    },
    types::TopicId,
};
use millrace_net::{
    broker::{self, Running},
    client::{
        admin::{Admin, NewTopic},
        config::ClientConfig,
    },
    wire::{
        Encoder, ErrorCode, Grouped, Item, Request, RequestHeader, Topic,
        produce::{PartitionProduceData, ProduceRequest},
    },
};
use tempfile::TempDir;

use crate::socket::Socket;

/// The newest version of Produce and Fetch that names topics by name.
pub(crate) const BY_NAME: i16 = 12;

/// A running broker.
pub(crate) struct Rig {
    running: Option<Running>,
    settings: Vec<String>,
    dir: TempDir,
}

impl Rig {
    /// A fresh broker with the topic "orders" of four partitions.
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    /// As [`Rig::start`], with further settings.
    pub(crate) fn start_with(settings: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let data = format!("log.dirs={}", dir.path().display());
        let given = settings.iter().map(|&setting| setting.to_owned());
        let settings = [data, "listeners=PLAINTEXT://127.0.0.1:0".to_owned()];
        let settings = settings.into_iter().chain(given).collect();
        let mut rig = Self { running: None, settings, dir };
        rig.run();
        rig.create("orders", &[]);
        rig
    }

    /// Stops the broker, lets `change` at its data directory, and starts it again.
    pub(crate) fn restart(&mut self, change: impl FnOnce(&Path)) {
        self.stop();
        change(self.dir.path());
        self.run();
    }

    /// Where its data lies.
    pub(crate) fn data(&self) -> &Path {
        self.dir.path()
    }

    fn run(&mut self) {
        let mut set = self.settings.clone();
        set.push("millrace.connections.placement=round-robin".to_owned());
        let config = BrokerConfig::load(&Sources { set, ..Sources::default() });
        let options = RuntimeOptions::for_tests(2);
        let running = broker::start(config.expect("valid settings"), options).expect("it starts");
        self.running = Some(running);
    }

    /// Stops the broker, if it runs; returns how many messages its shards have sent each other.
    pub(crate) fn stop(&mut self) -> u64 {
        self.running.take().map_or(0, |running| {
            running.stopper()();
            running.wait().expect("a clean stop")
        })
    }

    /// Makes a topic of four partitions.
    pub(crate) fn create(&self, name: &str, configs: &[(&str, &str)]) {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let configs = configs.iter().map(owned).collect();
        let topic = NewTopic { partitions: 4, configs, ..NewTopic::new(name) };
        self.admin().create_topic(&topic, false).expect("made");
    }

    /// Deletes a topic.
    pub(crate) fn delete(&self, name: &str) {
        let mut deleted = self.admin().delete_topics(&[name]).expect("it answers");
        deleted.pop().expect("of the one topic").expect("deleted");
    }

    fn admin(&self) -> Admin {
        Admin::connect(ClientConfig::new(self.address().to_string())).expect("it answers")
    }

    /// A new connection.
    pub(crate) fn connect(&self) -> Connection {
        self.connect_as("rules")
    }

    /// A new connection of the client with that id.
    pub(crate) fn connect_as(&self, client_id: &'static str) -> Connection {
        Connection { socket: Socket::open(self.address()), client_id, last_id: Cell::new(0) }
    }

    /// A new connection to one of the nodes that the broker is to its clients.
    pub(crate) fn connect_to(&self, node: usize) -> Connection {
        let socket = Socket::open(self.addresses()[node]);
        Connection { socket, client_id: "rules", last_id: Cell::new(0) }
    }

    /// Where it listens.
    pub(crate) fn address(&self) -> SocketAddr {
        self.addresses()[0]
    }

    /// Where each of its nodes listens.
    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        self.running.as_ref().expect("it runs").addresses()
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        self.stop();
    }
}

/// A connection that sends typed requests.
pub(crate) struct Connection {
    socket: Socket,
    client_id: &'static str,
    last_id: Cell<i32>,
}

impl Connection {
    /// Sends a request and does not wait.
    pub(crate) fn send<R: Request>(&self, version: i16, request: &R) {
        assert!(self.try_send(version, request), "the broker reads");
    }

    /// Sends a request; `false` when the broker has ended the connection.
    pub(crate) fn try_send<R: Request>(&self, version: i16, request: &R) -> bool {
        let correlation_id = self.last_id.get() + 1;
        self.last_id.set(correlation_id);
        let client_id = Some(Cow::Borrowed(self.client_id));
        let header = RequestHeader { key: R::API, version, correlation_id, client_id };
        let frame = Encoder::new(Pool::new(128 << 20)).request(&header, request).expect("fits");
        self.socket.send(&frame.to_vec()).is_ok()
    }

    /// Whether the broker ends the connection within `time`, unless it answers first.
    pub(crate) fn is_ended(&self, time: Duration) -> bool {
        match self.look(time) {
            Ok(count) => count == 0,
            Err(error) => error.kind() != ErrorKind::WouldBlock,
        }
    }

    /// Whether the broker neither answers nor ends the connection within `time`.
    pub(crate) fn is_silent(&self, time: Duration) -> bool {
        self.look(time).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    /// Waits for `time` until there is something to read, and leaves it there.
    fn look(&self, time: Duration) -> std::io::Result<usize> {
        let stream = &self.socket.stream;
        let usual = stream.read_timeout().expect("a TCP socket");
        stream.set_read_timeout(Some(time)).expect("a TCP socket");
        let seen = loop {
            match stream.peek(&mut [0; 1]) {
                // The broker's rings interrupt the threads of this process, to which they belong.
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                seen => break seen,
            }
        };
        stream.set_read_timeout(usual).expect("a TCP socket");
        seen
    }

    /// Waits for the answer to the request sent last and takes it apart.
    pub(crate) fn receive<R: Request, T>(
        &self,
        version: i16,
        take: impl FnOnce(R::Response<'_>) -> T,
    ) -> T {
        self.receive_earlier::<R, T>(0, version, take)
    }

    /// As [`Connection::receive`], of the request that went out so many before the last.
    pub(crate) fn receive_earlier<R: Request, T>(
        &self,
        before: i32,
        version: i16,
        take: impl FnOnce(R::Response<'_>) -> T,
    ) -> T {
        let answer = Chain::from(Slice::copy_of(&self.socket.receive()));
        let (id, response) = R::read_response(&answer, version).expect("a valid answer");
        assert_eq!(id, self.last_id.get() - before, "answers come in the order of requests");
        take(response)
    }

    /// Sends a request and takes its answer apart.
    pub(crate) fn call<R: Request, T>(
        &self,
        version: i16,
        request: &R,
        take: impl FnOnce(R::Response<'_>) -> T,
    ) -> T {
        self.send(version, request);
        self.receive::<R, T>(version, take)
    }

    /// Appends a batch of one record of "orders" and returns what is answered.
    pub(crate) fn produce(
        &self,
        partition: i32,
        bytes: usize,
        timeout_ms: i32,
    ) -> (ErrorCode, i64) {
        let topic = Topic { name: "orders".into(), topic_id: TopicId::NONE, partitions: 1 };
        self.produce_to(BY_NAME, topic, partition, bytes, timeout_ms)
    }

    /// As [`Connection::produce`], to the topic as it is named.
    pub(crate) fn produce_to(
        &self,
        version: i16,
        topic: Topic<'_>,
        partition: i32,
        bytes: usize,
        timeout_ms: i32,
    ) -> (ErrorCode, i64) {
        self.append_to(version, topic, partition, &batch(bytes), timeout_ms)
    }

    /// Appends this batch to a partition of the topic of that name.
    pub(crate) fn append(&self, topic: &str, partition: i32, batch: &[u8]) -> (ErrorCode, i64) {
        let topic = Topic { name: topic.into(), topic_id: TopicId::NONE, partitions: 1 };
        self.append_to(BY_NAME, topic, partition, batch, 30_000)
    }

    fn append_to(
        &self,
        version: i16,
        topic: Topic<'_>,
        partition: i32,
        batch: &[u8],
        timeout_ms: i32,
    ) -> (ErrorCode, i64) {
        let records = Chain::from(Slice::copy_of(batch));
        let partitions = [PartitionProduceData { index: partition, records }];
        let topics = [topic];
        let topics = Grouped::Values { topics: &topics, partitions: &partitions };
        let request = ProduceRequest { acks: -1, timeout_ms, topics, ..ProduceRequest::default() };
        self.call(version, &request, |response| match response.topics.iter().nth(1) {
            Some(Item::Partition(answer)) => (answer.error_code, answer.base_offset),
            _ => panic!("one topic and one partition: {response:?}"),
        })
    }
}

/// A batch of one record with a value of so many bytes.
pub(crate) fn batch(bytes: usize) -> Vec<u8> {
    batch_of(&vec![7; bytes])
}

/// A batch of one record with that value.
pub(crate) fn batch_of(value: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    let record = NewRecord { timestamp_ms: 1, value: Some(value), ..NewRecord::default() };
    builder.push(&record).expect("a small record");
    let mut made = Vec::new();
    builder.finish(&BatchOptions::default(), &mut made).expect("a plain batch");
    made
}
