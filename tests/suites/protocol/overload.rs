//! Overload and quotas slow producers down. They refuse, duplicate and lose nothing, and close only
//! connections that have stalled.

use std::{
    io::Write,
    net::{SocketAddr, TcpStream},
    thread,
    time::{Duration, Instant},
};

use millrace_engine::batch::{BatchBuilder, BatchOptions, Codec, NewRecord};
use millrace_tests::{
    broker::{Broker, Options},
    cgroup::Cgroup,
    cluster::{Cluster, eventually},
    cluster_records::{librdkafka, read_partition},
    command::done,
    port::free_port,
    random::Random,
    slow_sync::SlowSync,
    speed::TIMEOUT,
    transactions::Isolation,
    wire::{self, ApiKey, Connection, Writer},
};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

const CLOSED: &str = "millrace_connections_refused_total{reason=\"memory\"}";

/// On a slow host, the default of 60 s would make librdkafka send records again.
const PATIENT: (&str, &str) = ("socket.timeout.ms", "300000");

fn connect(address: SocketAddr) -> Connection {
    Connection::open(address).expect("it listens")
}

/// A broker with the topics "load" and "checked", and a way to read one of its metrics.
fn start(options: Options) -> (Broker, impl Fn(&str) -> f64) {
    let listener = format!("127.0.0.1:{}", free_port());
    let broker = Broker::start(options.with("millrace.metrics.listener", &listener));
    let mut link = connect(broker.address());
    link.create_topic("load", 1).and_then(|()| link.create_topic("checked", 10)).expect("created");
    let metric = move |series: &str| {
        let page = minreq::get(format!("http://{listener}/metrics")).send().expect("it listens");
        let value = page.as_str().expect("text").lines().find_map(|it| it.strip_prefix(series));
        value.expect(series).trim().parse().expect("a number")
    };
    (broker, metric)
}

/// Text that gzip shrinks by a quarter, and lz4 not at all.
fn text(bytes: usize) -> String {
    Random::new(1).noise(bytes).into_iter().map(|byte| char::from(b'0' + byte % 64)).collect()
}

/// A Produce request for "load" with one record of 1 MB.
fn large_request(codec: Codec) -> Vec<u8> {
    let (mut builder, mut batch, value) = (BatchBuilder::new(), Vec::new(), text(1_000_000));
    let value = Some(value.as_bytes());
    builder.push(&NewRecord { timestamp_ms: 1, value, ..NewRecord::default() }).expect("it fits");
    builder.finish(&BatchOptions { codec, ..BatchOptions::default() }, &mut batch).expect("built");
    let mut body = Writer::default();
    body.i16(-1).i16(-1).i32(120_000).i32(1).string("load").i32(1).i32(0);
    body.i32(batch.len().try_into().expect("small")).bytes.extend(batch);
    wire::request(0, 7, 1, &body.bytes)
}

/// Each connection sends `depth` requests at once, and all must be stored. `meanwhile` begins after
/// the first response.
fn flood(
    address: SocketAddr,
    request: &[u8],
    (connections, depth): (i64, i64),
    meanwhile: impl FnOnce(),
) {
    let stored = || connect(address).end_offset("load", 0).expect("other requests are served");
    thread::scope(|scope| {
        for mut link in Vec::from_iter((0..connections).map(|_| connect(address))) {
            scope.spawn(move || {
                (0..depth).for_each(|_| link.send_raw(request).expect("it stays open"));
                for _ in 0..depth {
                    let (_, response) = link.receive().expect("it stays open");
                    wire::produced_at(&response).expect("no batch is refused");
                }
            });
        }
        eventually("the flood arrives", || (stored() > 0).then_some(()));
        meanwhile();
    });
    assert_eq!(stored(), connections * depth);
}

/// Each producer writes records of these sizes to its own partition of "checked", which already has
/// a record. They must be stored once and in order.
fn produce_checked(broker: &Broker, producers: i32, settings: &[(&str, &str)], sizes: &[usize]) {
    let value = text(sizes.iter().copied().max().expect("there are records"));
    let keys: Vec<_> = (0..sizes.len()).map(|number| number.to_string()).collect();
    let produce = |partition| {
        connect(broker.address()).produce("checked", partition, b"first").expect("appended");
        let mut config = librdkafka(&broker.bootstrap());
        settings.iter().for_each(|(name, value)| _ = config.set(*name, *value));
        let producer: BaseProducer = config.create().expect("a producer");
        for (key, size) in keys.iter().zip(sizes) {
            let record = BaseRecord::to("checked").partition(partition).key(key);
            producer.send(record.payload(&value[..*size])).map_err(|it| it.0).expect("queued");
        }
        producer.flush(3 * TIMEOUT).expect("every record has an outcome");
    };
    thread::scope(|scope| (0..producers).for_each(|it| _ = scope.spawn(move || produce(it))));
    for partition in 0..producers {
        let read =
            read_partition(&broker.bootstrap(), ("checked", partition), Isolation::Uncommitted);
        let (stored, sent) = (read.len() - 1, keys.len());
        assert!(read[1..].iter().map(|it| &it.1).eq(&keys), "{stored} stored, {sent} sent");
    }
}

#[test]
fn new_idempotent_producers_lose_nothing_beside_250_busy_connections() {
    let (broker, _) = start(Options::default().with_shards(1));
    let settings = [
        ("enable.idempotence", "true"),
        ("compression.type", "gzip"),
        ("batch.num.messages", "1"),
        PATIENT,
    ];
    flood(broker.address(), &large_request(Codec::Gzip), (250, 2), || {
        produce_checked(&broker, 10, &settings, &[800_000, 1_000, 1_000]);
    });
}

#[test]
fn a_broker_with_1_gib_closes_and_duplicates_nothing() {
    let Some(cgroup) = Cgroup::with_memory_limit(1 << 30) else { return };
    let options = Options { confinement: cgroup.confinement(), ..Options::default() };
    let (broker, metric) = start(options.with_shards(2));
    flood(broker.address(), &large_request(Codec::Gzip), (80, 4), || {
        produce_checked(&broker, 10, &[("compression.type", "lz4"), PATIENT], &[10_000; 300]);
    });
    assert_eq!(metric(CLOSED), 0.0);
}

#[test]
fn a_slow_disk_refuses_nothing_and_old_records_stay_readable() {
    let settings = [("millrace.shards", "1"), ("millrace.cache.bytes", "0")];
    let mut cluster = Cluster::configure(&["127.0.0.1"], 1, &settings);
    let disks = SlowSync::attach(&mut cluster);
    cluster.start_all();
    cluster.create_topic("load", &[&[1]], &[]);
    disks.set(&[1], (200, 200));
    let address = cluster.node(1).address();
    flood(address, &large_request(Codec::None), (400, 1), || {
        let mut link = connect(address);
        // By then the first record has left the tail.
        eventually("half is stored", || link.end_offset("load", 0).ok().filter(|end| *end >= 200));
        eventually("it is read", || link.fetch("load", 0, 0).ok().filter(|it| !it.is_empty()));
    });
}

#[test]
fn stalled_requests_give_way_and_declared_sizes_hold_nothing() {
    let (broker, metric) = start(Options::default().with_shards(1));
    let begin = |bytes: &[u8]| {
        let mut stream = TcpStream::connect(broker.address()).expect("it accepts");
        stream.write_all(bytes).expect("sent");
        stream
    };
    let waited = || metric("millrace_backpressure_seconds_total{reason=\"memory\"}");
    let (mut link, request) = (connect(broker.address()), large_request(Codec::None));
    let mut produce = || {
        link.send_raw(&request)
            .and_then(|()| link.receive())
            .and_then(|it| wire::produced_at(&it.1))
            .expect("stored")
    };
    let _declared: Vec<_> = (0..300).map(|_| begin(&request[..10_000])).collect();
    produce();
    assert_eq!((waited(), metric(CLOSED)), (0.0, 0.0));
    let _stalled: Vec<_> = (0..250).map(|_| begin(&request[..900_000])).collect();
    eventually("stalled connections are closed", || (metric(CLOSED) > 0.0).then_some(()));
    produce();
    assert!(waited() > 0.0);
    eventually("it is logged", || broker.log().contains("it has stalled").then_some(()));
}

#[test]
#[ignore = "needs a quiet host: the queue must move within 5 s"]
fn consumers_take_turns_if_their_waiting_fetches_exceed_the_memory() {
    let Some(cgroup) = Cgroup::with_memory_limit(256 << 20) else { return };
    let options = Options { confinement: cgroup.confinement(), ..Options::default() };
    let (broker, metric) = start(options.with_shards(1));
    connect(broker.address()).create_topic("wide", 240).expect("created");
    let mut fetch = Writer::default();
    fetch.i32(-1).i32(8_000).i32(1).i32(1 << 20).u8(0).i32(1).string("wide").i32(240);
    (0..240).for_each(|partition| _ = fetch.i32(partition).i64(0).i32(1 << 20));
    let mut links: Vec<_> = (0..500).map(|_| connect(broker.address())).collect();
    links.iter_mut().for_each(|it| _ = it.send(ApiKey::Fetch, 4, &fetch.bytes).expect("sent"));
    links.iter_mut().for_each(|it| _ = it.receive().expect("it stays open"));
    assert_eq!(metric(CLOSED), 0.0);
}

fn set_quota(broker: &Broker, bytes_per_second: u32) {
    let quota = format!("producer_byte_rate={bytes_per_second}");
    done(broker, &["configs", "alter", "--client-defaults", "--add-config", &quota], "");
}

#[test]
fn a_throttled_request_is_stored_only_if_its_producer_is_still_there() {
    let body = |bytes| wire::produce_body("load", 0, &wire::one_record_batch(&vec![7; bytes]));
    eventually("the producer leaves during its throttle delay", || {
        let (broker, metric) =
            start(Options::default().with_shards(1).with("millrace.metrics.lag.interval.ms", "0"));
        set_quota(&broker, 10_000);
        let [mut leaves, mut stays] = [(); 2].map(|()| connect(broker.address()));
        let began = Instant::now();
        // That is three to four seconds more than the quota allows at once.
        leaves.call(ApiKey::Produce, 7, &body(140_000)).expect("stored");
        leaves.send(ApiKey::Produce, 7, &body(100)).expect("sent");
        drop(leaves);
        (began.elapsed() < Duration::from_secs(1)).then_some(())?;
        (0..3).for_each(|_| _ = stays.produce("load", 0, &[7; 2_000]).expect("stored"));
        let connections = || metric("millrace_connections{listener=\"PLAINTEXT\"}");
        eventually("the other connection has ended", || (connections() == 1.0).then_some(()));
        assert_eq!(stays.end_offset("load", 0).expect("it exists"), 4);
        Some(())
    });
}

#[test]
#[ignore = "long: librdkafka waits for a quota beyond its timeout of 60 s"]
fn a_quota_duplicates_no_records_of_default_producers() {
    let small_buffer = [("socket.send.buffer.bytes", "131072")];
    let cases = [
        (1_000_000, 10, &[][..], 1_200),
        (1_000_000, 8, &small_buffer, 1_600),
        (100_000, 1, &[], 1_400),
        (50_000, 1, &[], 800),
    ];
    thread::scope(|scope| {
        for (quota, producers, settings, records) in cases {
            scope.spawn(move || {
                let (broker, _) = start(Options::default());
                set_quota(&broker, quota);
                produce_checked(&broker, producers, settings, &vec![10_000; records]);
            });
        }
    });
}

#[test]
fn the_inter_broker_listener_admits_connections_beyond_max_connections() {
    let mut cluster = Cluster::configure(&["127.0.0.1"], 1, &[("max.connections", "3")]);
    let (node, outer) = (cluster.node(1), SocketAddr::from(([127, 0, 0, 1], free_port())));
    node.set("listeners", &format!("OUTER://{outer},{}", node.setting("listeners")));
    node.set(
        "listener.security.protocol.map",
        "OUTER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    );
    node.start();
    let admitted = |address| {
        let mut link = connect(address);
        link.api_versions().ok().map(|_| link)
    };
    let _clients = [(); 3].map(|()| eventually("a client is admitted", || admitted(outer)));
    assert!(admitted(outer).is_none());
    assert!(admitted(node.address()).is_some());
}
