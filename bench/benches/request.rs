//! What a keyed Produce request costs a real broker, from its bytes to its response.
//!
//! Each request has 32 small batches of an idempotent producer, for as many of 192 partitions. With
//! one shard no batch hops, and with eight most do. The logs are in memory, so no disk is in these
//! figures. The loopback socket is, and so are the wake-ups of the shards.

mod settings;

use std::{
    io::{Read, Write},
    net::TcpStream,
};

use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};
use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    config::{BrokerConfig, Sources},
    io::{
        buf::{Chain, Pool, Slice},
        runtime::RuntimeOptions,
    },
    types::{ProducerId, TopicId},
};
use millrace_net::{
    broker,
    client::{
        admin::{Admin, NewTopic},
        config::ClientConfig,
    },
    wire::{
        Encoder, Grouped, Item, Message, Request, RequestHeader, Topic,
        produce::{PartitionProduceData, ProduceRequest},
    },
};

const TOPIC: &str = "keyed";
const VERSION: i16 = 12;
const PARTITIONS: i32 = 192;
const BATCHES: u16 = 32;
const RECORDS: i32 = 2;

/// Encodes the requests of one producer, which writes to all partitions in turn.
struct Requests {
    encoder: Encoder,
    batches: i32,
}

impl Requests {
    fn next_batch(&mut self) -> PartitionProduceData {
        let (index, round) = (self.batches % PARTITIONS, self.batches / PARTITIONS);
        self.batches += 1;
        let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
        let record = NewRecord { timestamp_ms: 1, value: Some(&[7; 100]), ..NewRecord::default() };
        for _ in 0..RECORDS {
            builder.push(&record).expect("a small record");
        }
        let options = BatchOptions {
            producer_id: ProducerId(1),
            producer_epoch: 0,
            base_sequence: round * RECORDS,
            ..BatchOptions::default()
        };
        builder.finish(&options, &mut bytes).expect("a plain batch");
        PartitionProduceData { index, records: Chain::from(Slice::copy_of(&bytes)) }
    }

    fn next_request(&mut self) -> Vec<u8> {
        let partitions: Vec<_> = (0..BATCHES).map(|_| self.next_batch()).collect();
        let (name, topic_id) = (TOPIC.into(), TopicId::NONE);
        let topics = [Topic { name, topic_id, partitions: partitions.len() }];
        let topics = Grouped::Values { topics: &topics, partitions: &partitions };
        let body = ProduceRequest { acks: -1, timeout_ms: 60_000, topics, ..Default::default() };
        let key = ProduceRequest::API;
        let header = RequestHeader { key, version: VERSION, correlation_id: 1, client_id: None };
        self.encoder.request(&header, &body).expect("it fits").to_vec()
    }
}

fn call(mut socket: &TcpStream, request: &[u8]) -> Vec<u8> {
    socket.write_all(request).expect("the broker reads");
    let mut length = [0; 4];
    socket.read_exact(&mut length).expect("the broker responds");
    let mut response = vec![0; u32::from_be_bytes(length) as usize];
    socket.read_exact(&mut response).expect("the broker responds");
    response
}

fn assert_stored(response: &[u8]) {
    let response = Chain::from(Slice::copy_of(response));
    let (_, response) = ProduceRequest::read_response(&response, VERSION).expect("valid");
    for item in response.topics.iter() {
        assert!(!matches!(&item, Item::Partition(it) if !it.error_code.is_none()), "{item:?}");
    }
}

fn measure(criterion: &mut Criterion, name: &str, shards: usize) {
    let directory = tempfile::tempdir_in("/dev/shm").expect("a directory in memory");
    let set = vec![
        format!("log.dirs={}", directory.path().display()),
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
    ];
    let config = BrokerConfig::load(&Sources { set, ..Sources::default() }).expect("valid");
    let running = broker::start(config, RuntimeOptions::for_tests(shards)).expect("it starts");
    let address = running.addresses()[0];
    let topic = NewTopic { partitions: PARTITIONS, ..NewTopic::new(TOPIC) };
    let mut admin = Admin::connect(ClientConfig::new(address.to_string())).expect("it responds");
    admin.create_topic(&topic, false).expect("it is created");
    let socket = TcpStream::connect(address).expect("the broker listens");
    socket.set_nodelay(true).expect("a TCP socket");
    let mut requests = Requests { encoder: Encoder::new(Pool::new(4 << 20)), batches: 0 };

    let mut group = criterion.benchmark_group("request/keyed");
    group.throughput(Throughput::Elements(BATCHES.into()));
    group.bench_function(name, |bencher| {
        let (next, send) = (|| requests.next_request(), |it: Vec<u8>| call(&socket, &it));
        bencher.iter_batched(next, send, BatchSize::NumIterations(64));
    });
    // One refused batch would put all later ones of its partition out of sequence.
    (0..PARTITIONS).for_each(|_| assert_stored(&call(&socket, &requests.next_request())));
    drop((socket, admin));
    running.stopper()();
    running.wait().expect("a clean stop");
}

fn keyed(criterion: &mut Criterion) {
    measure(criterion, "no-hop", 1);
    measure(criterion, "hop", 8);
}

criterion_group! {
    name = benches;
    config = settings::criterion();
    targets = keyed
}
criterion_main!(benches);
