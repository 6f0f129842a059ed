//! Slow disks make a cluster slow, and never take it down.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, partitions_at, quorum_at},
    cluster_records::{Traffic, batch, librdkafka},
    command::run,
    kernel::{self, Signal},
    slow_sync::SlowSync,
    speed,
    wire::{ApiKey, Connection, Reader, Writer},
};
use rdkafka::{
    Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
};

const ALL: [i32; 3] = [1, 2, 3];
const FAST: (u32, u32) = (0, 0);

/// A pause of the host must not look like the death of a node.
const NO_SILENCE: (&str, &str) = STEADY[1];

fn start(settings: &[(&str, &str)]) -> (SlowSync, Cluster) {
    let settings = [&[("min.insync.replicas", "2"), STEADY[0]], settings].concat();
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &settings);
    let disks = SlowSync::attach(&mut cluster);
    cluster.start_all();
    cluster.wait_for_brokers();
    (disks, cluster)
}

/// Makes every node write to its quorum's file.
fn change_setting(server: &str, topic: &str, days: u64) {
    let setting = format!("retention.ms={}", days * 86_400_000);
    let alter = ["topics", "alter", "--topic", topic, "--config", &setting];
    let _may_time_out = run(&[&alter[..], &["--bootstrap-server", server]].concat(), "");
}

/// Reads the first record of a partition over and over with librdkafka. Returns the longest pause.
fn longest_read_pause(bootstrap: &str, (topic, index): (&str, i32), time: Duration) -> Duration {
    let mut config = librdkafka(bootstrap);
    config.set("group.id", "unused").set("enable.auto.commit", "false");
    config.set("fetch.wait.max.ms", "10").set("max.partition.fetch.bytes", "1000");
    config.set("queued.min.messages", "1").set("fetch.queue.backoff.ms", "100");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    let mut list = TopicPartitionList::new();
    list.add_partition_offset(topic, index, Offset::Offset(0)).expect("a valid offset");
    consumer.assign(&list).expect("an assignment");
    let (began, mut read_at, mut longest) = (Instant::now(), Instant::now(), Duration::ZERO);
    while began.elapsed() < time {
        if let Some(Ok(_)) = consumer.poll(Duration::from_millis(100)) {
            longest = longest.max(std::mem::replace(&mut read_at, Instant::now()).elapsed());
            thread::sleep(Duration::from_millis(100));
            // A seek drops what has been fetched ahead.
            consumer.seek(topic, index, Offset::Offset(0), speed::TIMEOUT).expect("it is assigned");
        }
    }
    longest.max(read_at.elapsed())
}

fn serve_with_slow_disks(sync_ms: (u32, u32), settings: &[(&str, &str)], time: Duration) {
    let (disks, mut cluster) = start(&[]);
    cluster.create_topic("orders", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]], settings);
    let (traffic, bootstrap) = (Traffic::start(&cluster, "orders", 3), &cluster.bootstrap());
    (0..10).for_each(|_| traffic.wait_for_progress());
    // The first consumer of a cluster waits for the creation of the offsets topic.
    eventually("the offsets topic exists", || {
        longest_read_pause(bootstrap, ("orders", 0), Duration::from_secs(1));
        partitions_at(cluster.brokers()[0], "__consumer_offsets").pop()
    });
    cluster.wait_for_isr("__consumer_offsets", &ALL);
    disks.set(&ALL, sync_ms);
    let reads = thread::scope(|scope| {
        let read = |at| scope.spawn(move || longest_read_pause(bootstrap, ("orders", at), time));
        let readers = [0, 1, 2].map(read);
        for days in 1..=3 {
            thread::sleep(time / 6);
            change_setting(bootstrap, "orders", days);
        }
        readers.map(|it| it.join().expect("it reads")).into_iter().max().expect("there are three")
    });
    let writes = traffic.longest_pause();
    println!("reads paused for {reads:.2?}, and writes for {writes:.2?}");
    assert!(reads <= speed::limit(Duration::from_secs(2)).min(time / 3), "{reads:?}");
    assert!(writes <= speed::limit(Duration::from_secs(9)).min(time / 3), "{writes:?}");
    disks.set(&ALL, FAST);
    traffic.verify(&mut cluster);
}

#[test]
#[ignore = "long: measures pauses for 90 s"]
fn uneven_fsyncs_on_all_nodes_stop_neither_reads_nor_writes() {
    serve_with_slow_disks((600, 3_000), &[], Duration::from_secs(90));
}

#[test]
#[ignore = "long: measures pauses for 70 s"]
fn uneven_fsyncs_on_all_nodes_do_not_stop_a_topic_without_fsync() {
    serve_with_slow_disks((300, 2_000), &[("flush.messages", "1000000")], Duration::from_secs(70));
}

fn replace_killed_controller(sync_ms: (u32, u32), settings: &[(&str, &str)]) {
    let (disks, mut cluster) = start(settings);
    cluster.create_topic("orders", &[&ALL], &[]);
    let (controller, traffic) =
        (cluster.wait_for_voters(&ALL), Traffic::start(&cluster, "orders", 1));
    disks.set(&ALL, sync_ms);
    let began = Instant::now();
    cluster.node(controller).kill();
    cluster.wait_for_isr("orders", &Vec::from_iter(ALL.into_iter().filter(|it| *it != controller)));
    traffic.wait_for_progress();
    println!("with fsyncs of {sync_ms:?} ms, writes resumed after {:.1?}", began.elapsed());
    disks.set(&ALL, FAST);
    traffic.verify(&mut cluster);
}

const LONG_TIMEOUTS: [(&str, &str); 3] = [
    ("controller.quorum.election.timeout.ms", "8000"),
    ("controller.quorum.fetch.timeout.ms", "8000"),
    ("controller.quorum.request.timeout.ms", "8000"),
];

#[test]
fn slow_voters_elect_a_controller() {
    replace_killed_controller((700, 700), &STEADY);
}

#[test]
#[ignore = "long: three elections with fsyncs of up to 3 s"]
fn slow_voters_elect_a_controller_with_any_timeouts() {
    replace_killed_controller((700, 700), &LONG_TIMEOUTS);
    replace_killed_controller((600, 3_000), &[]);
    replace_killed_controller((3_000, 3_000), &[]);
}

#[test]
#[ignore = "long: waits for a timeout of 8 s"]
fn a_paused_controller_is_replaced_only_after_the_fetch_timeout() {
    let (_disks, mut cluster) = start(&LONG_TIMEOUTS);
    let controller = cluster.wait_for_voters(&ALL);
    let (witness, began) = (cluster.node(controller % 3 + 1).address(), Instant::now());
    assert!(kernel::signal(cluster.node(controller).pid(), Signal::Stop));
    let has_moved = || ![-1, controller].contains(&quorum_at(witness).leader);
    eventually("another node is the controller", || has_moved().then_some(()));
    assert!(began.elapsed() > Duration::from_secs(7), "{:?}", began.elapsed());
}

#[test]
#[ignore = "needs a quiet host, on which the other nodes are fast"]
fn a_slow_node_hands_over_replicated_partitions_and_keeps_the_others() {
    let (disks, mut cluster) = start(&[NO_SILENCE]);
    cluster.create_topic("orders", &[&[3, 1, 2]], &[]);
    cluster.create_topic("single", &[&[3]], &[]);
    cluster.append("single", &[("", "before")]);
    disks.set(&[3], (1_400, 1_400));
    let (witness, mut days) = (cluster.node(1).address(), 0);
    let mut changed_at: Option<Instant> = None;
    eventually("only the replicated partition leaves the slow node", || {
        // On a busy host, the other nodes may have been slow too.
        if changed_at.is_none_or(|at| at.elapsed() > Duration::from_secs(6)) {
            (days, changed_at) = (days + 1, Some(Instant::now()));
            change_setting(&witness.to_string(), "orders", days);
        }
        partitions_at(witness, "orders").pop().filter(|it| [1, 2].contains(&it.leader))
    });
    assert_eq!(partitions_at(witness, "single")[0].leader, 3);
    // A sick node closes its connections once, so this needs a client that connects again.
    let output = run(&["produce", "single", "-b", &witness.to_string()], "after\n");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(cluster.values("single"), ["before", "after"]);
    assert!(!cluster.node(1).log().contains("broker 3 is offline"));
}

#[test]
#[ignore = "long: watches a node for 45 s"]
fn a_slow_node_that_nothing_needs_is_not_fenced_over_and_over() {
    let (disks, mut cluster) = start(&[]);
    cluster.create_topic("orders", &[&[3, 1, 2]], &[]);
    disks.set(&[3], (2_800, 2_800));
    change_setting(&cluster.node(1).address().to_string(), "orders", 1);
    thread::sleep(Duration::from_secs(45));
    assert!(cluster.node(1).log().matches("broker 3 is offline").count() <= 1);
    assert_ne!(cluster.wait_for_isr("orders", &ALL).leader, 3);
}

/// Sends `count` batches to each partition in one request, and returns their error codes.
fn produce_many(link: &mut Connection, partitions: i32, count: i32, batch: &[u8]) -> Vec<i16> {
    let mut body = Writer::default();
    body.i16(-1).i16(1).i32(120_000).i32(1).string("orders").i32(partitions * count);
    for at in 0..partitions * count {
        body.i32(at % partitions).i32(batch.len().try_into().expect("small")).bytes.extend(batch);
    }
    let response = link.call(ApiKey::Produce, 7, &body.bytes).expect("a response");
    let mut fields = Reader::new(&response);
    (fields.i32().and(fields.string()).and(fields.i32())).expect("one topic");
    let code = |_| {
        let code = fields.i32().and(fields.i16());
        fields.i64().and(fields.i64()).and(fields.i64()).and(code).expect("a partition")
    };
    (0..partitions * count).map(code).collect()
}

#[test]
fn a_slow_disk_fails_no_batch_of_requests_that_exceed_the_buffers() {
    let mut cluster =
        Cluster::configure(&["127.0.0.1"], 1, &[("millrace.buffer.bytes", "8388608")]);
    let disks = SlowSync::attach(&mut cluster);
    cluster.start_all();
    cluster.create_topic("orders", &[&[1], &[1]], &[]);
    disks.set(&[1], (100, 100));
    let (address, batch) =
        (cluster.node(1).address(), batch((-1, -1), &[("", &"x".repeat(200_000))]));
    let produce = || {
        let mut link = Connection::open(address).expect("it listens");
        assert_eq!(produce_many(&mut link, 2, 50, &batch), [0; 100]);
    };
    thread::scope(|scope| {
        scope.spawn(produce);
        produce();
    });
}
