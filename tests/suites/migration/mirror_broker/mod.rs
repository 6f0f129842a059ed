//! The broker's side of mirrored topics, driven by the private requests without the tool.

mod append;
mod clients;
mod faults;
mod states;

use std::{net::SocketAddr, time::Instant};

use millrace_engine::{
    batch::{EndMarker, HEADER_BYTES, Header, Marker, mend},
    io::buf::Slice,
    types::{LeaderEpoch, Offset, ProducerId, ProducerIdAndEpoch, TopicId},
};
use millrace_net::{
    client::{
        admin::{Admin, MirrorChange, MirrorEnd, MirrorSource, MirroredTopic},
        config::ClientConfig,
        link::Link,
    },
    wire::{
        ErrorCode,
        mirror::{AppendPartition, AppendRequest},
    },
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster_records::{batch, produce, read_partition},
    exchange::filled,
    speed::TIMEOUT,
    transactions::Isolation,
};

const TOPIC: &str = "copy";
const SOURCE_EPOCH: i32 = 5;
const FIRST_EPOCH: i32 = SOURCE_EPOCH + (1 << 20);

fn options(settings: &[(&str, &str)]) -> Options {
    let small =
        [("offsets.topic.num.partitions", "1"), ("transaction.state.log.num.partitions", "1")];
    let options = Options::default().with_shards(2);
    small.iter().chain(settings).fold(options, |all, (name, value)| all.with(name, value))
}

fn source() -> MirrorSource {
    MirrorSource::new("old", TopicId([7; 16]))
}

fn creation(partitions: i32, configs: &[(&str, &str)]) -> MirrorChange {
    let configs = configs.iter().map(|(name, value)| (name.to_string(), value.to_string()));
    MirrorChange::Create {
        source: source(),
        source_epoch: LeaderEpoch(SOURCE_EPOCH),
        partitions,
        replication_factor: -1,
        configs: configs.collect(),
    }
}

/// A batch as the source stores it at `offset`, after `change`.
fn stored(mut batch: Vec<u8>, offset: i64, change: impl FnOnce(&mut Header)) -> Vec<u8> {
    let mut header = Header::from_prefix(&batch).expect("a header");
    (header.base_offset, header.partition_leader_epoch) =
        (Offset(offset), LeaderEpoch(SOURCE_EPOCH));
    change(&mut header);
    batch[..HEADER_BYTES].copy_from_slice(&header.encode());
    mend(&mut batch);
    batch
}

fn plain(offset: i64, value: &str) -> Vec<u8> {
    stored(batch((-1, -1), &[("key", value)]), offset, |_| ())
}

fn gap(offset: i64, length: i32) -> Vec<u8> {
    stored(batch((-1, -1), &[]), offset, |header| header.last_offset_delta = length - 1)
}

fn transactional(offset: i64, producer: i64, value: &str) -> Vec<u8> {
    stored(batch((producer, 0), &[("key", value)]), offset, |it| it.set_transactional(true))
}

fn marker(offset: i64, producer: i64, outcome: Marker) -> Vec<u8> {
    let producer = ProducerIdAndEpoch { id: ProducerId(producer), epoch: 0 };
    let marker = EndMarker { outcome, coordinator_epoch: 0 }.batch(producer, 0);
    stored([&marker.header.encode()[..], &marker.payload.to_vec()].concat(), offset, |_| ())
}

/// The requests of a test to one broker. Most are for partition 0 of [`TOPIC`].
#[derive(Clone, Copy)]
struct Target(SocketAddr);

impl Target {
    /// A single node with one mirrored partition.
    fn start(options: Options, configs: &[(&str, &str)]) -> (Broker, Self) {
        let broker = Broker::start(options);
        let target = Self(broker.address());
        target.change(creation(1, configs));
        (broker, target)
    }

    fn admin(self) -> Admin {
        Admin::connect(ClientConfig::new(self.0.to_string())).expect("the broker responds")
    }

    fn link(self) -> Link {
        let address = self.0.to_string();
        Link::open(&address, &ClientConfig::new(&address)).expect("the broker responds")
    }

    fn try_change(self, change: MirrorChange) -> Result<(), ErrorCode> {
        self.admin().change_mirrors(&[(TOPIC.to_owned(), change)]).map_err(|error| error.code())
    }

    #[track_caller]
    fn change(self, change: MirrorChange) {
        assert_eq!(self.try_change(change), Ok(()));
    }

    fn open(self, end: i64) {
        self.change(MirrorChange::Seal);
        self.change(MirrorChange::Open { ends: vec![Offset(end)] });
    }

    fn describe(self) -> Option<MirroredTopic> {
        self.admin().describe_mirrors().expect("a description").topics.remove(TOPIC)
    }

    fn end(self) -> MirrorEnd {
        let ends = self.admin().mirror_ends(&[(TOPIC.into(), 0)].into()).expect("the ends");
        ends[&(TOPIC.into(), 0)]
    }

    fn request(self, batches: &[Vec<u8>]) -> AppendRequest {
        let topic = self.describe().expect("a mirrored topic");
        let entry = filled!(AppendPartition {
            topic_id: topic.id,
            first_epoch: topic.mirror.first_epoch.0,
            source_end: -1,
            records: Slice::copy_of(&batches.concat()).into(),
        });
        filled!(AppendRequest { timeout_ms: 100_000, partitions: vec![entry] })
    }

    /// Returns the error code and the log end.
    fn send(self, request: &AppendRequest) -> (ErrorCode, i64) {
        let response = self.link().call(request, Instant::now() + TIMEOUT).expect("a response");
        (response.partitions[0].error_code, response.partitions[0].log_end)
    }

    fn try_append(self, batches: &[Vec<u8>]) -> (ErrorCode, i64) {
        self.send(&self.request(batches))
    }

    #[track_caller]
    fn append(self, batches: &[Vec<u8>]) {
        assert_eq!(self.try_append(batches).0, ErrorCode::None);
    }

    fn produce(self, producer: (i64, i32)) -> Result<i64, ErrorCode> {
        produce(self.0, TOPIC, (-1, 100_000), &batch(producer, &[("key", "produced")]))
    }

    /// The records as librdkafka reads them, each as `OFFSET:VALUE`.
    fn read(self, isolation: Isolation) -> Vec<String> {
        let records = read_partition(&self.0.to_string(), (TOPIC, 0), isolation);
        records.iter().map(|(offset, _, value)| format!("{offset}:{value}")).collect()
    }
}
