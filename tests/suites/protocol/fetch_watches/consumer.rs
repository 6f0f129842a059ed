//! A consumer that sends one Fetch at a time, with a session like the Java client or without one
//! like librdkafka.

use std::{
    collections::BTreeMap,
    io::Read,
    net::{SocketAddr, TcpStream},
};

use millrace_engine::{
    batch::Header,
    io::buf::{Chain, Pool, Slice},
};
use millrace_net::wire::{
    Encoder, ErrorCode, Grouped, Item, Message, Request, RequestHeader, Topic,
    fetch::{FetchPartition, FetchRequest, FetchSession, PartitionData},
};
use millrace_tests::wire::Connection;

/// Longer than any test waits for a response, so that a lost wake-up fails the test.
pub(super) const FOR_EVER_MS: i32 = 3_600_000;

const VERSION: i16 = 12;

pub(super) type Key = (&'static str, i32);

/// What a response says about one partition.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Told {
    pub(super) error: ErrorCode,
    /// The log start and the high watermark.
    pub(super) bounds: (i64, i64),
    /// The base offsets of the batches.
    pub(super) offsets: Vec<i64>,
}

pub(super) struct Consumer {
    connection: Connection,
    session: FetchSession,
    positions: BTreeMap<Key, i64>,
    /// The positions that the session has.
    sent: BTreeMap<Key, i64>,
    /// What the session has last told of each partition, without records.
    known: BTreeMap<Key, Told>,
    fetches: usize,
    rotates: bool,
    rack: &'static str,
    max_bytes: i32,
    partition_bytes: i32,
}

impl Consumer {
    pub(super) fn new(broker: SocketAddr, has_session: bool) -> Self {
        let session =
            if has_session { FetchSession { id: 0, epoch: 0 } } else { FetchSession::NONE };
        let (positions, sent, known, fetches, rack) = Default::default();
        let connection = Connection::open(broker).expect("it accepts");
        let (max_bytes, partition_bytes) = (i32::MAX, 1 << 20);
        Self {
            connection,
            session,
            positions,
            sent,
            known,
            fetches,
            rotates: true,
            rack,
            max_bytes,
            partition_bytes,
        }
    }

    pub(super) fn with_limits(self, max_bytes: i32, partition_bytes: i32) -> Self {
        Self { max_bytes, partition_bytes, ..self }
    }

    pub(super) fn in_rack(self, rack: &'static str) -> Self {
        Self { rack, ..self }
    }

    pub(super) fn in_fixed_order(self) -> Self {
        Self { rotates: false, ..self }
    }

    pub(super) fn stream(&self) -> &TcpStream {
        self.connection.stream()
    }

    pub(super) fn positions(&self) -> &BTreeMap<Key, i64> {
        &self.positions
    }

    pub(super) fn seek(&mut self, key: Key, offset: i64) {
        self.positions.insert(key, offset);
    }

    pub(super) fn drop_partition(&mut self, key: Key) {
        self.positions.remove(&key);
    }

    pub(super) fn begin_fetch(&mut self, max_wait_ms: i32, min_bytes: i32) {
        let is_new = |it: &(&Key, &i64)| self.sent.get(it.0) != Some(it.1);
        let mut asked: Vec<_> = self.positions.iter().filter(is_new).collect();
        // librdkafka begins each request with another partition.
        let first = if self.rotates { self.fetches % asked.len().max(1) } else { 0 };
        asked.rotate_left(first);
        let partitions: Vec<_> = asked
            .iter()
            .map(|(key, offset)| FetchPartition::new(key.1, **offset, self.partition_bytes))
            .collect();
        let dropped: Vec<_> =
            self.sent.keys().filter(|it| !self.positions.contains_key(it)).collect();
        let indexes: Vec<_> = dropped.iter().map(|it| it.1).collect();
        let (topics, dropped) = (topics_of(asked.iter().map(|it| it.0)), topics_of(dropped));
        let request = FetchRequest {
            max_wait_ms,
            min_bytes,
            max_bytes: self.max_bytes,
            session: self.session,
            rack_id: self.rack.into(),
            topics: Grouped::Values { topics: &topics, partitions: &partitions },
            forgotten: Grouped::Values { topics: &dropped, partitions: &indexes },
            ..FetchRequest::default()
        };
        let header = RequestHeader {
            key: FetchRequest::API,
            version: VERSION,
            correlation_id: 1,
            client_id: None,
        };
        let frame = Encoder::new(Pool::new(1 << 20)).request(&header, &request);
        self.connection.send_raw(&frame.expect("a request").to_vec()).expect("sent");
        self.fetches += 1;
    }

    /// The state of every partition, from this response or an earlier one of its session.
    pub(super) fn fetched(&mut self) -> BTreeMap<Key, Told> {
        let frame = self.connection.receive_frame().expect("the fetch is woken").expect("open");
        self.learn(&frame)
    }

    /// As [`Consumer::fetched`], but it calls `wait` before each `bytes` that it reads.
    pub(super) fn fetched_slowly(&mut self, bytes: usize, wait: impl Fn()) -> BTreeMap<Key, Told> {
        let mut length = [0; 4];
        self.stream().read_exact(&mut length).expect("the connection is open");
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        for part in frame.chunks_mut(bytes) {
            wait();
            self.stream().read_exact(part).expect("the connection is open");
        }
        self.learn(&frame)
    }

    fn learn(&mut self, frame: &[u8]) -> BTreeMap<Key, Told> {
        let frame = Chain::from(Slice::copy_of(frame));
        let response = FetchRequest::read_response(&frame, VERSION).expect("a valid response").1;
        assert_eq!(response.error_code, ErrorCode::None);
        let (mut all, mut topic) = (std::mem::take(&mut self.known), "");
        all.retain(|key, _| self.positions.contains_key(key));
        for item in response.topics.iter() {
            match item {
                Item::Topic(named) => {
                    let mut names = self.positions.keys().map(|it| it.0);
                    topic = names.find(|it| *it == named.name).expect("it was asked for");
                }
                Item::Partition(data) => drop(all.insert((topic, data.index), told(&data))),
            }
        }
        if self.session != FetchSession::NONE {
            assert_ne!(response.session_id, 0, "the broker keeps the session");
            self.session = FetchSession { id: response.session_id, epoch: self.session.epoch + 1 };
            self.sent = self.positions.clone();
            self.known = all.clone();
            self.known.values_mut().for_each(|it| it.offsets.clear());
        }
        all
    }

    pub(super) fn fetch(&mut self, max_wait_ms: i32, min_bytes: i32) -> BTreeMap<Key, Told> {
        self.begin_fetch(max_wait_ms, min_bytes);
        self.fetched()
    }
}

fn topics_of<'a>(keys: impl IntoIterator<Item = &'a Key>) -> Vec<Topic<'static>> {
    let mut topics = Vec::<Topic<'static>>::new();
    for (name, _) in keys {
        match topics.last_mut().filter(|it| it.name == *name) {
            Some(topic) => topic.partitions += 1,
            None => topics.push(Topic { name: (*name).into(), partitions: 1, ..Topic::default() }),
        }
    }
    topics
}

fn told(data: &PartitionData<'_>) -> Told {
    let (mut offsets, mut at) = (Vec::new(), 0);
    while let Some(header) = Header::from_chain(&data.records, at) {
        offsets.push(header.base_offset.0);
        at += header.size_bytes();
    }
    Told { error: data.error_code, bounds: (data.log_start_offset, data.high_watermark), offsets }
}
