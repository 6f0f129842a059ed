//! A null sink: a minimal broker that acknowledges everything, for measuring a client alone.
//!
//! It listens on loopback and runs one thread per connection. Every topic name refers to the same
//! partitions. Records are discarded, or kept in memory for short tests. An unsupported request
//! closes its connection. [`run_durable`] gives the same responses after an fsync.

mod commit;
mod connection;
mod durable;
mod files;
mod group;

use std::{
    io::{self, BufReader, Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Condvar, Mutex, PoisonError},
    thread,
    time::Duration,
};

use millrace_base::{
    batch::Header,
    io::buf::{Chain, Pool, Slice},
};

pub use self::durable::{DurableOptions, WriteMode, run_durable};
use crate::{
    limits::{SINK_BUDGET_BYTES, SINK_DESCRIBED_PARTITIONS, SINK_PARTITIONS, SINK_READ_BYTES},
    wire::{
        ApiKey, Cursor, Decode, Encoder, ErrorCode, Grouped, Item, List, RequestHeader, Topic,
        api_versions::{ApiVersion, ApiVersionsResponse, Query},
        fetch::{FetchPartition, FetchRequest, FetchResponse, PartitionData},
        frame::request_length,
        produce::{
            PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse,
        },
        typed::{
            describe_cluster::{DescribeClusterBroker, DescribeClusterResponse},
            describe_configs::{
                DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
                DescribeConfigsResponse, DescribeConfigsResult,
            },
            init_producer_id::InitProducerIdResponse,
            list_offsets::{
                ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
                ListOffsetsTopicResponse,
            },
            metadata::{
                MetadataRequest, MetadataResponse, MetadataResponseBroker,
                MetadataResponsePartition, MetadataResponseTopic,
            },
        },
    },
};

/// Versions from before topics had ids.
const OFFERED: [ApiVersion; 8] = [
    offer(ApiKey::Produce, 0, 9),
    offer(ApiKey::Fetch, 4, 12),
    offer(ApiKey::ListOffsets, 1, 6),
    offer(ApiKey::Metadata, 0, 9),
    offer(ApiKey::ApiVersions, 0, 4),
    offer(ApiKey::InitProducerId, 0, 4),
    offer(ApiKey::DescribeConfigs, 1, 4),
    offer(ApiKey::DescribeCluster, 0, 1),
];

/// The timestamp with which ListOffsets asks for the end of a log.
const LATEST: i64 = -1;

/// The resource type of a topic in DescribeConfigs.
const TOPIC_RESOURCE: i8 = 2;

/// Gets each produced batch, and returns `None` to close the connection.
type Store<'s> = &'s mut dyn FnMut(&Chain) -> Option<()>;

const fn offer(key: ApiKey, min_version: i16, max_version: i16) -> ApiVersion {
    ApiVersion { api_key: key.code(), min_version, max_version }
}

/// The options of a sink.
pub struct SinkOptions {
    /// Partitions of every topic, at least 1.
    pub partitions: i32,
    /// Whether records can be fetched; they stay in memory without a bound.
    pub keeps_records: bool,
    /// Called with the record count of each Produce request. The response is sent after it returns.
    pub before_answer: Box<dyn Fn(u64) + Send + Sync>,
}

impl Default for SinkOptions {
    /// Drops everything at once.
    fn default() -> Self {
        Self { partitions: SINK_PARTITIONS, keeps_records: false, before_answer: Box::new(drop) }
    }
}

struct Sink {
    options: SinkOptions,
    address: SocketAddr,
    is_durable: bool,
    logs: Mutex<Vec<Log>>,
    grown: Condvar,
}

#[derive(Default)]
struct Log {
    end: i64,
    /// Each with the offset behind it.
    batches: Vec<(i64, Vec<u8>)>,
}

/// Starts a sink on the loopback `port`, or on any port if it is 0, and returns its address. The
/// sink runs until the process exits.
///
/// # Errors
/// When the port is taken.
pub fn start(port: u16, options: SinkOptions) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    let address = listener.local_addr()?;
    let sink = Arc::new(Sink::new(options, address));
    thread::Builder::new().spawn(move || {
        for socket in listener.incoming().map_while(Result::ok) {
            let sink = sink.clone();
            let _closed_without_a_thread =
                thread::Builder::new().spawn(move || sink.serve(&socket));
        }
    })?;
    Ok(address)
}

impl Sink {
    fn new(options: SinkOptions, address: SocketAddr) -> Self {
        let logs = Mutex::new((0..options.partitions).map(|_| Log::default()).collect());
        Self { options, address, is_durable: false, logs, grown: Condvar::new() }
    }

    fn serve(&self, mut socket: &TcpStream) -> Option<()> {
        socket.set_nodelay(true).ok()?;
        let mut encoder = Encoder::for_answers(Pool::new(SINK_BUDGET_BYTES));
        let mut input = BufReader::with_capacity(SINK_READ_BYTES, socket);
        let (mut prefix, mut frame) = ([0; 4], Vec::new());
        loop {
            input.read_exact(&mut prefix).ok()?;
            let length = request_length(prefix, SINK_BUDGET_BYTES).ok()?;
            frame.clear();
            input.by_ref().take(length as u64).read_to_end(&mut frame).ok()?;
            let answer =
                self.answer(&Slice::copy_of(&frame).into(), &mut encoder, &mut |_| Some(()))?;
            socket.write_all(&answer.to_vec()).ok()?;
        }
    }

    fn answer(&self, frame: &Chain, out: &mut Encoder, store: Store<'_>) -> Option<Chain> {
        let mut body = Cursor::new(frame);
        let RequestHeader { key, version, correlation_id: id, .. } =
            RequestHeader::read(&mut body).ok()?;
        let answer = match key {
            ApiKey::ApiVersions => match Query::read(body, version).ok()? {
                Query::UnsupportedVersion => {
                    out.response(0, id, &ApiVersionsResponse::unsupported())
                }
                _ => {
                    let (api_keys, rest) = (List::Values(&OFFERED), ApiVersionsResponse::served());
                    out.response(version, id, &ApiVersionsResponse { api_keys, ..rest })
                }
            },
            ApiKey::Metadata => {
                out.response(version, id, &self.describe(Decode::read(body, version).ok()?)?)
            }
            ApiKey::DescribeCluster => out.response(version, id, &self.cluster()),
            ApiKey::DescribeConfigs => {
                out.response(version, id, &self.configs(Decode::read(body, version).ok()?))
            }
            ApiKey::ListOffsets => {
                out.response(version, id, &self.offsets(Decode::read(body, version).ok()?)?)
            }
            ApiKey::InitProducerId => {
                let mut response = InitProducerIdResponse::default();
                response.producer_id = 1;
                out.response(version, id, &response)
            }
            ApiKey::Produce => {
                let request = ProduceRequest::read(body, version).ok()?;
                let (topics, batches) = apart(request.topics.iter());
                batches.iter().try_for_each(|batch| store(&batch.records))?;
                let topics = Grouped::Values { topics: &topics, partitions: &self.take(&batches)? };
                if request.acks == 0 {
                    return Some(Chain::new());
                }
                out.response(version, id, &ProduceResponse { topics, ..Default::default() })
            }
            ApiKey::Fetch => {
                let request = FetchRequest::read(body, version).ok()?;
                let (topics, wanted) = apart(request.topics.iter());
                let partitions = &self.fetch(&wanted, request.max_wait_ms)?;
                let topics = Grouped::Values { topics: &topics, partitions };
                out.response(version, id, &FetchResponse { topics, ..Default::default() })
            }
            _ => return None,
        };
        answer.ok()
    }

    /// This is node 0, the default of all fields that name one.
    fn describe(&self, request: MetadataRequest) -> Option<MetadataResponse> {
        let topics = request.topics.unwrap_or_default();
        let each = usize::try_from(self.options.partitions).ok()?;
        if topics.len().saturating_mul(each) > SINK_DESCRIBED_PARTITIONS.max(each) {
            return None;
        }
        let partition = |index| {
            let mut partition = MetadataResponsePartition::default();
            partition.partition_index = index;
            (partition.replica_nodes, partition.isr_nodes) = (vec![0], vec![0]);
            partition
        };
        let mut response = MetadataResponse::default();
        for asked in topics {
            let mut topic = MetadataResponseTopic::default();
            topic.name = asked.name;
            topic.partitions = (0..self.options.partitions).map(partition).collect();
            response.topics.push(topic);
        }
        let mut broker = MetadataResponseBroker::default();
        broker.host = self.address.ip().to_string().into();
        broker.port = self.address.port().into();
        response.brokers.push(broker);
        Some(response)
    }

    fn cluster(&self) -> DescribeClusterResponse {
        let mut broker = DescribeClusterBroker::default();
        broker.host = self.address.ip().to_string().into();
        broker.port = self.address.port().into();
        let mut response = DescribeClusterResponse::default();
        (response.cluster_id, response.brokers) = ("millrace-sink".into(), vec![broker]);
        response
    }

    /// The only setting is `flush.messages=1`, on the topics of a durable sink.
    fn configs(&self, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
        let describe = |asked: DescribeConfigsResource| {
            let mut result = DescribeConfigsResult::default();
            result.resource_type = asked.resource_type;
            result.resource_name = asked.resource_name;
            if self.is_durable && asked.resource_type == TOPIC_RESOURCE {
                let mut setting = DescribeConfigsResourceResult::default();
                (setting.name, setting.value) = ("flush.messages".into(), Some("1".into()));
                result.configs = vec![setting];
            }
            result
        };
        let mut response = DescribeConfigsResponse::default();
        response.results = request.resources.into_iter().map(describe).collect();
        response
    }

    /// A log that discards its records starts at its end.
    fn offsets(&self, request: ListOffsetsRequest) -> Option<ListOffsetsResponse> {
        let logs = self.logs.lock().unwrap_or_else(PoisonError::into_inner);
        let mut response = ListOffsetsResponse::default();
        for asked in request.topics {
            let mut topic = ListOffsetsTopicResponse::default();
            topic.name = asked.name;
            for asked in asked.partitions {
                let end = logs.get(usize::try_from(asked.partition_index).ok()?)?.end;
                let is_start = self.options.keeps_records && asked.timestamp != LATEST;
                let mut partition = ListOffsetsPartitionResponse::default();
                partition.partition_index = asked.partition_index;
                partition.offset = if is_start { 0 } else { end };
                topic.partitions.push(partition);
            }
            response.topics.push(topic);
        }
        Some(response)
    }

    fn take(&self, batches: &[PartitionProduceData]) -> Option<Vec<PartitionProduceResponse<'_>>> {
        let (mut answers, mut records) = (Vec::new(), 0);
        let mut logs = self.logs.lock().unwrap_or_else(PoisonError::into_inner);
        for batch in batches {
            let log = logs.get_mut(usize::try_from(batch.index).ok()?)?;
            let count = Header::from_chain(&batch.records, 0)?.record_count;
            records += u64::try_from(count).ok()?;
            let base_offset = log.end;
            log.end = base_offset.checked_add(count.into())?;
            if self.options.keeps_records {
                let mut bytes = batch.records.to_vec();
                *bytes.first_chunk_mut()? = base_offset.to_be_bytes();
                log.batches.push((log.end, bytes));
            }
            answers.push(PartitionProduceResponse::appended(batch.index, base_offset, -1, 0));
        }
        drop(logs);
        if self.options.keeps_records {
            self.grown.notify_all();
        }
        (self.options.before_answer)(records);
        Some(answers)
    }

    fn fetch(&self, wanted: &[FetchPartition], wait_ms: i32) -> Option<Vec<PartitionData<'_>>> {
        if self.is_durable {
            // Its only thread must not wait. It still offers Fetch, because librdkafka chooses the
            // format of its batches by that API's versions.
            let refuse =
                |it: &FetchPartition| PartitionData::refused(it.index, ErrorCode::InvalidRequest);
            return Some(wanted.iter().map(refuse).collect());
        }
        let logs = self.logs.lock().unwrap_or_else(PoisonError::into_inner);
        let wait = Duration::from_millis(u64::try_from(wait_ms).ok()?);
        let has_nothing = |logs: &mut Vec<Log>| wanted.iter().all(|it| unread(logs, it).is_empty());
        let (logs, _) = self.grown.wait_timeout_while(logs, wait, has_nothing).ok()?;
        let read = |wanted: &FetchPartition| {
            let batches = unread(&logs, wanted);
            let mut bytes = Vec::new();
            batches.iter().for_each(|(_, batch)| bytes.extend_from_slice(batch));
            PartitionData {
                high_watermark: batches.last().map_or(wanted.fetch_offset, |(end, _)| *end),
                records: Slice::copy_of(&bytes).into(),
                ..PartitionData::refused(wanted.index, ErrorCode::None)
            }
        };
        Some(wanted.iter().map(read).collect())
    }
}

fn unread<'l>(logs: &'l [Log], wanted: &FetchPartition) -> &'l [(i64, Vec<u8>)] {
    let log = usize::try_from(wanted.index).ok().and_then(|index| logs.get(index));
    let batches = log.map_or(&[][..], |log| &log.batches);
    &batches[batches.partition_point(|(end, _)| *end <= wanted.fetch_offset)..]
}

fn apart<'a, P>(items: impl Iterator<Item = Item<'a, P>>) -> (Vec<Topic<'a>>, Vec<P>) {
    let (mut topics, mut partitions) = (Vec::new(), Vec::new());
    items.for_each(|item| match item {
        Item::Topic(topic) => topics.push(topic),
        Item::Partition(partition) => partitions.push(partition),
    });
    (topics, partitions)
}
