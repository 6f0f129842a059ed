//! A source that serves whatever logs a test gives it. Each topic has one partition.

use std::{
    collections::BTreeMap,
    io::{Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Mutex, MutexGuard},
    thread,
    time::Instant,
};

use millrace_engine::{
    batch::Header,
    io::buf::{Chain, Pool, Slice},
};
use millrace_net::wire::{
    ApiKey, Cursor, Decode, Encoder, ErrorCode, Grouped, Item, List, RequestHeader,
    api_versions::{ApiVersion, ApiVersionsResponse},
    fetch::{FetchPartition, FetchRequest, FetchResponse, PartitionData},
    typed::{
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResponse},
        list_groups::ListGroupsResponse,
        list_offsets::{ListOffsetsRequest, ListOffsetsResponse},
        metadata::MetadataResponse,
        offset_for_leader_epoch::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse},
    },
};
use millrace_tests::{broker::Broker, mirror::Mirror};

/// The highest versions of Kafka 2.4, which has leader epochs but no topic IDs.
const VERSIONS: [(ApiKey, i16); 8] = [
    // Without it, librdkafka falls back to the oldest Fetch.
    (ApiKey::Produce, 8),
    (ApiKey::ApiVersions, 3),
    (ApiKey::Metadata, 9),
    (ApiKey::Fetch, 11),
    (ApiKey::ListOffsets, 5),
    (ApiKey::ListGroups, 3),
    (ApiKey::DescribeConfigs, 2),
    (ApiKey::OffsetForLeaderEpoch, 3),
];

#[derive(Clone, Default)]
pub(crate) struct Log {
    pub start: i64,
    /// The bytes of each batch, after the offset that follows it.
    pub batches: Vec<(i64, Vec<u8>)>,
    pub epoch: i32,
    /// The response to OffsetForLeaderEpoch.
    pub epoch_end: Option<(i32, i64)>,
    pub settings: Vec<(&'static str, &'static str)>,
}

impl Log {
    pub(crate) fn of(batches: impl IntoIterator<Item = Vec<u8>>) -> Self {
        let mut log = Self::default();
        batches.into_iter().for_each(|batch| log.push(batch));
        log
    }

    pub(crate) fn compacted(self, tombstone_ms: &'static str) -> Self {
        let settings = vec![("cleanup.policy", "compact"), ("delete.retention.ms", tombstone_ms)];
        Self { settings, ..self }
    }

    pub(crate) fn push(&mut self, batch: Vec<u8>) {
        self.batches.push((Header::from_prefix(&batch).expect("a batch").next_offset().0, batch));
    }

    pub(crate) fn end(&self) -> i64 {
        self.batches.last().map_or(0, |it| it.0).max(self.start)
    }

    /// Like Kafka, it cuts off the last batch.
    fn read(&self, wanted: &FetchPartition, limit: usize) -> PartitionData<'static> {
        if ![-1, self.epoch].contains(&wanted.current_leader_epoch) {
            return PartitionData::refused(0, ErrorCode::FencedLeaderEpoch);
        }
        if !(self.start..=self.end()).contains(&wanted.fetch_offset) {
            return PartitionData::refused(0, ErrorCode::OffsetOutOfRange);
        }
        let unread = self.batches.iter().filter(|it| it.0 > wanted.fetch_offset);
        let unread = Vec::from_iter(unread.map(|it| &it.1[..]));
        let mut bytes = unread.concat();
        bytes.truncate(unread.first().map_or(0, |it| it.len()).max(limit));
        PartitionData {
            log_start_offset: self.start,
            high_watermark: self.end(),
            last_stable_offset: self.end(),
            records: Slice::copy_of(&bytes).into(),
            ..PartitionData::refused(0, ErrorCode::None)
        }
    }
}

#[derive(Default)]
pub(crate) struct Script {
    pub cluster_id: &'static str,
    pub logs: BTreeMap<String, Log>,
    /// The most bytes per partition and fetch, if the first batch is not larger.
    pub fetch_bytes: usize,
    pub throttle_ms: i32,
    pub fetched_at: Vec<Instant>,
}

#[derive(Clone)]
pub(crate) struct Source {
    address: SocketAddr,
    script: Arc<Mutex<Script>>,
}

/// A source with these logs, a target, and the mirror between them.
pub(crate) fn start<N: ToString>(
    logs: impl IntoIterator<Item = (N, Log)>,
) -> (Source, Broker, Mirror) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let logs = logs.into_iter().map(|(name, log)| (name.to_string(), log)).collect();
    let script = Script { cluster_id: "first", logs, fetch_bytes: 1_000, ..Script::default() };
    let address = listener.local_addr().expect("bound");
    let source = Source { address, script: Arc::new(Mutex::new(script)) };
    let server = source.clone();
    thread::spawn(move || {
        for socket in listener.incoming().map_while(Result::ok) {
            let server = server.clone();
            thread::spawn(move || server.serve(socket));
        }
    });
    let target = Broker::start(super::options());
    let mirror = Mirror::new(&source.bootstrap(), &target.bootstrap());
    (source, target, mirror)
}

fn added<T: Default>(list: &mut Vec<T>) -> &mut T {
    list.push(T::default());
    list.last_mut().expect("just added")
}

impl Source {
    pub(crate) fn bootstrap(&self) -> String {
        self.address.to_string()
    }

    pub(crate) fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().expect("no panic")
    }

    pub(crate) fn change(&self, topic: &str, change: impl FnOnce(&mut Log)) {
        change(self.script().logs.get_mut(topic).expect("a topic of the script"));
    }

    fn serve(&self, mut socket: TcpStream) -> Option<()> {
        let (mut encoder, mut length) = (Encoder::new(Pool::new(8 << 20)), [0; 4]);
        loop {
            socket.read_exact(&mut length).ok()?;
            let mut frame = vec![0; u32::from_be_bytes(length) as usize];
            socket.read_exact(&mut frame).ok()?;
            let response = self.respond(&Slice::copy_of(&frame).into(), &mut encoder)?;
            socket.write_all(&response.to_vec()).ok()?;
        }
    }

    fn respond(&self, frame: &Chain, out: &mut Encoder) -> Option<Chain> {
        let (mut body, mut script) = (Cursor::new(frame), self.script());
        let RequestHeader { key, version, correlation_id: id, .. } =
            RequestHeader::read(&mut body).ok()?;
        let response = match key {
            ApiKey::ApiVersions => {
                let offered = VERSIONS.map(|(key, max_version)| ApiVersion {
                    api_key: key.code(),
                    min_version: 0,
                    max_version,
                });
                let (api_keys, rest) = (List::Values(&offered), ApiVersionsResponse::served());
                out.response(version, id, &ApiVersionsResponse { api_keys, ..rest })
            }
            ApiKey::Metadata => out.response(version, id, &script.metadata(self.address)),
            ApiKey::ListGroups => out.response(version, id, &ListGroupsResponse::default()),
            ApiKey::ListOffsets => {
                out.response(version, id, &script.offsets(Decode::read(body, version).ok()?))
            }
            ApiKey::DescribeConfigs => {
                out.response(version, id, &script.settings(Decode::read(body, version).ok()?))
            }
            ApiKey::OffsetForLeaderEpoch => {
                out.response(version, id, &script.epoch_ends(Decode::read(body, version).ok()?))
            }
            ApiKey::Fetch => {
                script.fetched_at.push(Instant::now());
                let request = FetchRequest::read(body, version).ok()?;
                let (mut topics, mut partitions) = (Vec::new(), Vec::new());
                for item in request.topics.iter() {
                    match item {
                        Item::Topic(topic) => topics.push(topic),
                        Item::Partition(wanted) => {
                            let log = &script.logs[&*topics.last()?.name];
                            partitions.push(log.read(&wanted, script.fetch_bytes));
                        }
                    }
                }
                let topics = Grouped::Values { topics: &topics, partitions: &partitions };
                let throttle_time_ms = script.throttle_ms;
                out.response(
                    version,
                    id,
                    &FetchResponse { topics, throttle_time_ms, ..Default::default() },
                )
            }
            _ => return None,
        };
        Some(response.expect("it can be encoded"))
    }
}

impl Script {
    fn metadata(&self, address: SocketAddr) -> MetadataResponse {
        let mut response = MetadataResponse::default();
        response.cluster_id = Some(self.cluster_id.into());
        let broker = added(&mut response.brokers);
        (broker.host, broker.port) = (address.ip().to_string().into(), address.port().into());
        for (name, log) in &self.logs {
            let topic = added(&mut response.topics);
            topic.name = Some(name.as_str().into());
            added(&mut topic.partitions).leader_epoch = log.epoch;
        }
        response
    }

    fn offsets(&self, request: ListOffsetsRequest) -> ListOffsetsResponse {
        let mut response = ListOffsetsResponse::default();
        for asked in request.topics {
            let (log, topic) = (&self.logs[asked.name.as_str()], added(&mut response.topics));
            topic.name = asked.name;
            let is_start = asked.partitions[0].timestamp == -2;
            added(&mut topic.partitions).offset = if is_start { log.start } else { log.end() };
        }
        response
    }

    fn settings(&self, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
        let mut response = DescribeConfigsResponse::default();
        for asked in request.resources {
            let result = added(&mut response.results);
            for &(name, value) in &self.logs[asked.resource_name.as_str()].settings {
                let entry = added(&mut result.configs);
                (entry.name, entry.value) = (name.into(), Some(value.into()));
            }
            result.resource_name = asked.resource_name;
        }
        response
    }

    fn epoch_ends(&self, request: OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
        let mut response = OffsetForLeaderEpochResponse::default();
        for asked in request.topics {
            let (log, topic) = (&self.logs[asked.topic.as_str()], added(&mut response.topics));
            topic.topic = asked.topic;
            let entry = added(&mut topic.partitions);
            (entry.leader_epoch, entry.end_offset) = log.epoch_end.unwrap_or((-1, -1));
        }
        response
    }
}
