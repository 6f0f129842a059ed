//! The first batch of a partition or a producer, and retries that are older than the five
//! remembered batches.

use std::{fs, net::SocketAddr, thread, time::Duration};

use millrace_net::wire::ErrorCode::{
    self, DuplicateSequenceNumber, NotEnoughReplicas, OutOfOrderSequenceNumber, RequestTimedOut,
};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::{Cluster, eventually},
    cluster_records::{batch, librdkafka, produce, produce_on, read_partition},
    kafka::Installation,
    kernel::Signal,
    speed::TIMEOUT,
    suspend::Suspended,
    transactions::Isolation,
    wire::Connection,
};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

const TOPIC: &str = "t";

/// The `acks` and the timeout in ms of a request.
const ACKS_ALL: (i16, i32) = (-1, 100_000);
const ACKS_LEADER: (i16, i32) = (1, 100_000);

fn start() -> (Broker, Connection) {
    let broker = Broker::start(Options::default().with_shards(2));
    let mut link = Connection::open(broker.address()).expect("a connection");
    link.create_topic(TOPIC, 1).expect("a topic");
    (broker, link)
}

/// Sends two records with this producer ID and first sequence number.
fn send(broker: SocketAddr, acks: (i16, i32), numbers: (i64, i32)) -> Result<i64, ErrorCode> {
    produce(broker, TOPIC, acks, &batch(numbers, &[("", "a"), ("", "b")]))
}

#[test]
fn the_first_batch_of_a_partition_must_have_sequence_0() {
    let (broker, _) = start();
    let send = |numbers| send(broker.address(), ACKS_ALL, numbers);
    assert_eq!(send((7, 2)), Err(OutOfOrderSequenceNumber));
    assert_eq!([send((7, 0)), send((7, 2))], [Ok(0), Ok(2)]);
    assert_eq!(send((8, 40)), Ok(4), "the state of this producer may have expired");
}

#[test]
fn librdkafka_continues_its_sequence_in_a_recreated_topic() {
    let (broker, mut link) = start();
    let mut config = librdkafka(&broker.bootstrap());
    let producer: BaseProducer =
        config.set("enable.idempotence", "true").create().expect("a producer");
    for value in ["old", "new"] {
        let record = BaseRecord::<str, _>::to(TOPIC).partition(0).payload(value);
        producer.send(record).map_err(|it| it.0).expect("queued");
        producer.flush(TIMEOUT).expect("an outcome");
        assert_eq!(producer.client().fatal_error(), None);
        let records = read_partition(&broker.bootstrap(), (TOPIC, 0), Isolation::Uncommitted);
        assert_eq!(records, [(0, String::new(), value.into())]);
        link.delete_topic(TOPIC).and_then(|()| link.create_topic(TOPIC, 1)).expect("recreated");
    }
    let later_producer = (1 << 60, 2);
    assert_eq!(send(broker.address(), ACKS_ALL, later_producer), Err(OutOfOrderSequenceNumber));
}

#[test]
fn an_old_retry_is_a_duplicate_only_if_all_of_it_is_stored() {
    let (mut broker, mut link) = start();
    link.produce(TOPIC, 0, b"first").expect("appended");
    for sequence in (2..20).step_by(2) {
        send(broker.address(), ACKS_ALL, (7, sequence)).expect("appended");
    }
    let check = |broker: &Broker| {
        for (sequence, expected) in [
            (0, Err(OutOfOrderSequenceNumber)),
            (1, Err(OutOfOrderSequenceNumber)),
            (2, Err(DuplicateSequenceNumber)),
            (8, Err(DuplicateSequenceNumber)),
            (10, Ok(9)),
            (19, Err(OutOfOrderSequenceNumber)),
            (22, Err(OutOfOrderSequenceNumber)),
        ] {
            assert_eq!(send(broker.address(), ACKS_ALL, (7, sequence)), expected, "{sequence}");
        }
    };
    check(&broker);
    broker.kill();
    broker.restart();
    check(&broker);
    // After a shutdown, the state comes from a snapshot.
    assert!(broker.stop(Signal::Terminate).0.success());
    broker.restart();
    check(&broker);
    assert_eq!(send(broker.address(), ACKS_ALL, (7, 20)), Ok(19));
}

#[test]
fn an_old_retry_is_a_duplicate_once_it_is_committed_and_also_at_the_next_leader() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(TOPIC, &[&[1, 2, 3]], &[]);
    cluster.append(TOPIC, &[("", "first")]);
    let (leader, producer) = (cluster.node(1).address(), cluster.producer_id());
    let follower = Suspended::new(cluster.node(3).pid()).expect("it runs");
    for sequence in (0..14).step_by(2) {
        send(leader, ACKS_LEADER, (producer, sequence)).expect("appended");
    }
    assert_eq!(send(leader, (-1, 100), (producer, 0)), Err(RequestTimedOut));
    assert_eq!(send(leader, ACKS_LEADER, (producer, 0)), Err(DuplicateSequenceNumber));
    drop(follower);
    assert_eq!(send(leader, ACKS_ALL, (producer, 0)), Err(DuplicateSequenceNumber));
    assert_eq!(send(leader, ACKS_ALL, (producer, 12)), Ok(13));

    cluster.node(1).kill();
    cluster.append(TOPIC, &[("", "last")]);
    let leader = cluster.wait_for_isr(TOPIC, &[2, 3]).leader;
    let retry = send(cluster.node(leader).address(), ACKS_ALL, (producer, 0));
    assert_eq!(retry, Err(DuplicateSequenceNumber));
    assert_eq!(cluster.values(TOPIC).len(), 16);
}

/// The producer learns of the new leader and writes to it, while its older requests still wait at
/// the silent one. That takes another attempt if its Metadata request waits there too.
#[test]
#[ignore = "needs Java and Maven"]
fn a_java_producer_reports_no_failure_when_its_leader_goes_silent() {
    let has_old_retry = (0..8).any(|_| count_old_retries_at_a_silent_leader() > 0);
    assert!(has_old_retry, "no retry was older than five batches");
}

/// Checks that each record is acknowledged and stored once. An old retry gets no offset.
fn count_old_retries_at_a_silent_leader() -> usize {
    const RECORDS: usize = 1_000;
    let mut cluster = Cluster::start_steady(&[("millrace.broker.silence.max.ms", "3000")]);
    cluster.create_topic(TOPIC, &[&[1, 2, 3]], &[]);
    let folder = fresh_folder("java-producer");
    let file = folder.path().join("producer.properties");
    let settings = "enable.idempotence=true\nretries=1000000\nmetadata.max.age.ms=1000\n\
                    request.timeout.ms=15000\ndelivery.timeout.ms=60000\n";
    fs::write(&file, settings).expect("our own folder");
    let arguments = format!(
        "--bootstrap-server {} --topic {TOPIC} --max-messages {RECORDS} --throughput 50 \
         --command-config {}",
        cluster.bootstrap(),
        file.display()
    );
    let java = Installation::fetch().expect("Kafka's jars");
    let producer = thread::spawn(move || {
        let arguments: Vec<_> = arguments.split(' ').collect();
        java.tool("org.apache.kafka.tools.VerifiableProducer", &arguments).expect("it runs")
    });
    eventually("the producer writes", || (cluster.end_offsets(TOPIC, 0).1 > 50).then_some(()));
    // Node 2 gets the requests in flight, and none of them is acknowledged.
    let follower = Suspended::new(cluster.node(3).pid()).expect("it runs");
    thread::sleep(Duration::from_millis(500));
    let leader = Suspended::new(cluster.node(1).pid()).expect("it runs");
    drop(follower);
    let output = producer.join().expect("the producer ends");
    drop(leader);

    let count = |text: &str| output.lines().filter(|line| line.contains(text)).count();
    assert_eq!((count("producer_send_success"), count("producer_send_error")), (RECORDS, 0));
    let expected: Vec<_> = (0..RECORDS).map(|number| number.to_string()).collect();
    assert_eq!(cluster.values(TOPIC), expected);
    count("\"offset\":-1")
}

#[test]
fn the_batches_behind_a_refused_one_get_its_error_and_a_real_gap_is_still_reported() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(TOPIC, &[&[1, 2]], &[("min.insync.replicas", "2")]);
    let (producer, leader) = (cluster.producer_id(), cluster.node(1).address());
    let numbered = |sequence| batch((producer, sequence), &[("k", "v")]);
    assert_eq!(cluster.send(TOPIC, &numbered(0)), 0);
    cluster.node(2).kill();
    cluster.wait_for_isr(TOPIC, &[1]);
    let mut link = Connection::open(leader).expect("a connection");
    let mut send = |sequence| produce_on(&mut link, TOPIC, ACKS_ALL, &numbered(sequence));
    eventually("the leader refuses", || (send(0) == Err(NotEnoughReplicas)).then_some(()));
    assert_eq!(send(1), Err(NotEnoughReplicas));
    cluster.node(2).start();
    eventually("the leader takes records again", || {
        produce(leader, TOPIC, ACKS_ALL, &numbered(0)).ok()
    });
    assert_eq!([2, 3, 4, 5].map(&mut send), [Err(NotEnoughReplicas); 4]);
    assert_eq!(send(6), Err(OutOfOrderSequenceNumber));
    assert_eq!([1, 2, 4].map(send), [Ok(1), Ok(2), Err(OutOfOrderSequenceNumber)]);
}

fn numbered(producer: i64, sequence: i32) -> Vec<u8> {
    batch((producer, sequence), &[("k", "v")])
}

#[test]
fn a_batch_does_not_overtake_an_invalid_one_of_an_unknown_producer() {
    let (broker, mut link) = start();
    link.produce(TOPIC, 0, b"first").expect("appended");
    // Each request has a new connection, so they alternate between the shards.
    let send = |batch: &[u8]| produce(broker.address(), TOPIC, ACKS_ALL, batch);
    let mut corrupt = numbered(7, 0);
    *corrupt.last_mut().expect("a record") ^= 1;
    assert_eq!(send(&corrupt), Err(ErrorCode::CorruptMessage));
    // The state of this producer has expired.
    assert_eq!(
        send(&batch((8, 40), &[("", &"x".repeat(2 << 20))])),
        Err(ErrorCode::MessageTooLarge)
    );
    for (producer, first, offset) in [(7, 0, 1), (8, 40, 3)] {
        let results = [1, 1, 0, 1].map(|step| send(&numbered(producer, first + step)));
        let gap = Err(OutOfOrderSequenceNumber);
        assert_eq!(results, [gap, gap, Ok(offset), Ok(offset + 1)]);
    }
}

#[test]
fn a_batch_does_not_overtake_one_that_came_before_its_topic() {
    let (broker, mut admin) = start();
    let mut link = Connection::open(broker.address()).expect("a connection");
    let mut send = |sequence| produce_on(&mut link, "late", ACKS_ALL, &numbered(7, sequence));
    assert_eq!(send(0), Err(ErrorCode::UnknownTopicOrPartition));
    admin.create_topic("late", 1).and_then(|()| admin.produce("late", 0, b"v")).expect("appended");
    assert_eq!([1, 0, 1].map(send), [Err(OutOfOrderSequenceNumber), Ok(1), Ok(2)]);
}

#[test]
fn a_first_batch_that_met_too_few_replicas_is_not_overtaken() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(TOPIC, &[&[1, 2]], &[("min.insync.replicas", "2")]);
    cluster.append(TOPIC, &[("", "first")]);
    let (producer, leader) = (cluster.producer_id(), cluster.node(1).address());
    cluster.node(2).kill();
    cluster.wait_for_isr(TOPIC, &[1]);
    let mut link = Connection::open(leader).expect("a connection");
    let mut send = |batch: Vec<u8>| produce_on(&mut link, TOPIC, ACKS_ALL, &batch).map(drop);
    eventually("it refuses", || (send(numbered(-1, -1)) == Err(NotEnoughReplicas)).then_some(()));
    assert_eq!(send(numbered(producer, 0)), Err(NotEnoughReplicas));
    cluster.node(2).start();
    eventually("it takes records", || produce(leader, TOPIC, ACKS_ALL, &numbered(-1, -1)).ok());
    assert_eq!(send(numbered(producer, 1)), Err(NotEnoughReplicas));
    eventually("the retry is stored", || send(numbered(producer, 0)).ok());
    assert_eq!(send(numbered(producer, 1)), Ok(()));
}

#[test]
fn a_new_leader_makes_an_unknown_producer_retry_from_its_oldest_batch() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(TOPIC, &[&[1, 2]], &[("min.insync.replicas", "1")]);
    cluster.append(TOPIC, &[("", "first")]);
    let (new, expired) = (cluster.producer_id(), cluster.producer_id());
    // The first batch of the new producer is lost with this leader.
    cluster.node(1).kill();
    cluster.append(TOPIC, &[("", "second")]);
    let mut link = Connection::open(cluster.node(2).address()).expect("a connection");
    let mut send = |id, sequence| produce_on(&mut link, TOPIC, ACKS_ALL, &numbered(id, sequence));
    let retry = Err(NotEnoughReplicas);
    assert_eq!([1, 2, 0, 1, 2].map(|it| send(new, it)), [retry, retry, Ok(2), Ok(3), Ok(4)]);
    assert_eq!([40, 41, 40, 41].map(|it| send(expired, it)), [retry, retry, Ok(5), Ok(6)]);
}
