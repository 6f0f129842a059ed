//! Transactions of librdkafka: isolation, fencing, timeouts, offsets, bounds, restarts and imports.

use std::time::Duration;

use millrace_net::wire::{
    ErrorCode,
    typed::{
        add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        find_coordinator::FindCoordinatorRequest,
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
    },
};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::{Cluster, eventually},
    cluster_admin::{ask, partitions_at},
    cluster_records::{librdkafka, read_partition},
    command,
    kernel::Signal,
    server::Server,
    speed::TIMEOUT,
    suspend::Suspended,
    transactions::{
        Isolation::{self, Committed, Uncommitted},
        end_offsets, group_offset, init_producer, list_offset,
    },
    wire::Connection,
};
use rdkafka::{
    Message, Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    error::{KafkaError, KafkaResult, RDKafkaError, RDKafkaErrorCode},
    producer::{BaseProducer, BaseRecord, Producer},
};

const TOPIC: &str = "t";
const FIRST: (&str, i32) = (TOPIC, 0);
const GROUP: &str = "g";

/// How long a test watches for something that must not happen.
const QUIET: Duration = Duration::from_millis(200);

const SETTINGS: [(&str, &str); 4] = [
    ("offsets.topic.num.partitions", "3"),
    ("transaction.state.log.num.partitions", "3"),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "50"),
    ("group.initial.rebalance.delay.ms", "0"),
];

/// A broker with two shards and a topic of three partitions.
fn start(settings: &[(&str, &str)]) -> Broker {
    let options = Options::default().with_shards(2);
    let all = SETTINGS.iter().chain(settings);
    let broker = Broker::start(all.fold(options, |options, it| options.with(it.0, it.1)));
    let mut link = Connection::open(broker.address()).expect("a connection");
    link.create_topic(TOPIC, 3).expect("a topic");
    // librdkafka waits half a second if the coordinator's topic does not exist yet.
    init_producer(broker.address(), "a").expect("a producer ID");
    broker
}

/// A transactional producer.
struct Writer(BaseProducer);

impl Writer {
    fn new(bootstrap: &str, id: &str) -> Self {
        Self::with_timeout(bootstrap, id, "600000")
    }

    fn with_timeout(bootstrap: &str, id: &str, timeout_ms: &str) -> Self {
        let mut config = librdkafka(bootstrap);
        config.set("transactional.id", id).set("transaction.timeout.ms", timeout_ms);
        let producer: BaseProducer = config.set("linger.ms", "0").create().expect("a producer");
        // With a connection, the first look-up of the coordinator needs no timer.
        producer.client().fetch_metadata(Some(TOPIC), TIMEOUT).expect("metadata");
        producer.init_transactions(TIMEOUT).expect("a producer ID");
        Self(producer)
    }

    /// Begins a transaction, and writes a value to each of the first two partitions.
    fn begin(&self, value: &str) -> &Self {
        self.0.begin_transaction().expect("no transaction is open");
        self.write(value)
    }

    fn write(&self, value: &str) -> &Self {
        self.queue(0, value).queue(1, value).flush()
    }

    fn queue(&self, partition: i32, value: &str) -> &Self {
        let record = BaseRecord::<str, _>::to(TOPIC).partition(partition).payload(value);
        self.0.send(record).map_err(|it| it.0).expect("queued");
        self
    }

    /// The library's own flush polls in steps of 100 ms.
    fn flush(&self) -> &Self {
        eventually("the records are delivered or have failed", || {
            self.0.poll(Duration::from_millis(2));
            (self.0.in_flight_count() == 0).then_some(())
        });
        self
    }

    /// Adds the group's offset for partition 0 to the transaction.
    fn send_offset(&self, consumer: &BaseConsumer, offset: i64) -> &Self {
        let group = consumer.group_metadata().expect("a group");
        let offsets = first_partition_at(Offset::Offset(offset));
        self.0.send_offsets_to_transaction(&offsets, &group, TIMEOUT).expect("offsets are added");
        self
    }

    fn commit(&self) {
        self.0.commit_transaction(TIMEOUT).expect("the transaction commits");
    }

    fn abort(&self) {
        self.0.abort_transaction(TIMEOUT).expect("the transaction aborts");
    }

    fn failed_commit(&self) -> RDKafkaError {
        transaction_error(self.0.commit_transaction(TIMEOUT))
    }
}

fn transaction_error(result: KafkaResult<()>) -> RDKafkaError {
    match result {
        Err(KafkaError::Transaction(error)) => error,
        other => panic!("expected a transaction error, got {other:?}"),
    }
}

fn first_partition_at(offset: Offset) -> TopicPartitionList {
    let mut list = TopicPartitionList::new();
    list.add_partition_offset(TOPIC, 0, offset).expect("a valid offset");
    list
}

fn consumer(bootstrap: &str) -> BaseConsumer {
    let mut config = librdkafka(bootstrap);
    config.set("group.id", GROUP).set("enable.auto.commit", "false");
    config.set("auto.offset.reset", "earliest").set("fetch.wait.max.ms", "10");
    config.set("isolation.level", Committed.name()).create().expect("a consumer")
}

fn values(bootstrap: &str, partition: i32, isolation: Isolation) -> Vec<String> {
    read_partition(bootstrap, (TOPIC, partition), isolation).into_iter().map(|it| it.2).collect()
}

/// Waits until the first two partitions have this last stable offset and high watermark. Markers
/// are written after the response to a commit.
fn wait_for_ends(broker: &Broker, ends: (i64, i64)) {
    eventually(&format!("the end offsets are {ends:?}"), || {
        let has_them = |partition| end_offsets(broker.address(), (TOPIC, partition)) == Some(ends);
        (has_them(0) && has_them(1)).then_some(())
    });
}

#[track_caller]
fn assert_committed(bootstrap: &str, expected: &[&str]) {
    for partition in 0..2 {
        assert_eq!(values(bootstrap, partition, Committed), expected, "partition {partition}");
    }
}

#[test]
fn read_committed_skips_aborted_records_and_stops_at_an_open_transaction() {
    let broker = start(&[("log.message.timestamp.after.max.ms", "9223372036854775807")]);
    let (address, bootstrap) = (broker.address(), broker.bootstrap());
    let writer = Writer::new(&bootstrap, "a");
    writer.begin("committed").commit();
    writer.begin("aborted").abort();
    // Only the record of the open transaction has a timestamp this late.
    let late = 4_000_000_000_000;
    writer.0.begin_transaction().expect("no transaction is open");
    let record = BaseRecord::<str, _>::to(TOPIC).partition(0).payload("open").timestamp(late);
    writer.0.send(record).map_err(|it| it.0).expect("queued");
    writer.flush();
    let mut link = Connection::open(address).expect("a connection");
    // Each marker takes one offset.
    assert_eq!(link.produce(TOPIC, 0, b"plain").expect("acknowledged"), 5);

    assert_eq!(end_offsets(address, FIRST), Some((4, 6)));
    assert_eq!(list_offset(address, FIRST, Uncommitted, late), Ok(4));
    assert_eq!(list_offset(address, FIRST, Committed, late), Ok(-1));
    assert_committed(&bootstrap, &["committed"]);
    assert_eq!(values(&bootstrap, 0, Uncommitted), ["committed", "aborted", "open", "plain"]);

    writer.commit();
    eventually("the commit is stable", || end_offsets(address, FIRST).filter(|it| *it == (7, 7)));
    assert_eq!(list_offset(address, FIRST, Committed, late), Ok(4));
    assert_eq!(values(&bootstrap, 0, Committed), ["committed", "open", "plain"]);
}

#[test]
fn a_second_producer_with_the_same_id_fences_the_first_and_aborts_its_transaction() {
    let broker = start(&[]);
    let old = Writer::new(&broker.bootstrap(), "a");
    old.begin("old");
    let new = Writer::new(&broker.bootstrap(), "a");
    wait_for_ends(&broker, (2, 2));
    new.begin("new");
    let error = old.failed_commit();
    assert!(error.is_fatal() && error.code() == RDKafkaErrorCode::Fenced, "{error}");
    assert_eq!(end_offsets(broker.address(), FIRST), Some((2, 3)), "the new one is still open");
    new.commit();
    wait_for_ends(&broker, (4, 4));
    assert_committed(&broker.bootstrap(), &["new"]);
}

#[test]
fn a_transaction_that_times_out_is_aborted_and_cannot_commit() {
    let broker = start(&[]);
    let group = consumer(&broker.bootstrap()).group_metadata().expect("a group");
    let offsets = first_partition_at(Offset::Offset(1));
    // On a stalled host, the timeout may come before the writes.
    let writer = eventually("a transaction has a record and an offset", || {
        let writer = Writer::with_timeout(&broker.bootstrap(), "a", "1000");
        writer.begin("late").0.send_offsets_to_transaction(&offsets, &group, TIMEOUT).ok()?;
        Some(writer)
    });
    let offset = || group_offset(broker.address(), GROUP, TOPIC, Committed).ok();
    assert_eq!(eventually("the offset is stable", offset), -1);
    eventually("none is open", || end_offsets(broker.address(), FIRST).filter(|it| it.0 == it.1));
    let error = writer.failed_commit();
    assert!(error.is_fatal() || error.txn_requires_abort(), "{error}");
    assert_eq!(values(&broker.bootstrap(), 0, Committed), [""; 0]);
    assert_eq!(values(&broker.bootstrap(), 0, Uncommitted)[0], "late");
}

#[test]
fn an_abandoned_transaction_is_aborted_at_its_timeout_and_not_by_a_periodic_check() {
    let broker =
        start(&[("transaction.abort.timed.out.transaction.cleanup.interval.ms", "3600000")]);
    let patient = Writer::new(&broker.bootstrap(), "a");
    patient.0.begin_transaction().expect("none is open");
    patient.queue(1, "open").flush();
    let abandoned = Writer::with_timeout(&broker.bootstrap(), "b", "1000");
    abandoned.begin("abandoned");
    let is_aborted = |it: &(i64, i64)| it.0 > 0 && it.0 == it.1;
    eventually("its marker is written", || end_offsets(broker.address(), FIRST).filter(is_aborted));
    patient.commit();
    assert_eq!(values(&broker.bootstrap(), 0, Committed), [""; 0]);
}

#[test]
fn offsets_in_a_transaction_are_invisible_and_a_consumer_waits_for_the_commit() {
    let broker = start(&[]);
    let offset = |isolation| group_offset(broker.address(), GROUP, TOPIC, isolation);
    let (writer, reader) = (Writer::new(&broker.bootstrap(), "a"), consumer(&broker.bootstrap()));
    writer.begin("0").write("1").write("2").send_offset(&reader, 1).commit();
    writer.begin("aborted").send_offset(&reader, 3).abort();
    assert_eq!(eventually("the offset is stable", || offset(Committed).ok()), 1);

    writer.begin("open").send_offset(&reader, 2);
    assert_eq!(offset(Uncommitted), Ok(1));
    assert_eq!(offset(Committed), Err(ErrorCode::UnstableOffsetCommit));
    reader.assign(&first_partition_at(Offset::Stored)).expect("an assignment");
    assert!(reader.poll(QUIET).is_none(), "the consumer started before the commit");
    writer.commit();
    let first = reader.poll(TIMEOUT).expect("a record").expect("no error");
    assert_eq!((first.offset(), offset(Committed)), (2, Ok(2)));
}

#[test]
fn transactions_and_pending_offsets_survive_a_kill_and_another_shard_count() {
    let mut broker = start(&[]);
    let (address, bootstrap) = (broker.address(), broker.bootstrap());
    let offset = |isolation| group_offset(address, GROUP, TOPIC, isolation);
    let (writer, reader) = (Writer::new(&bootstrap, "a"), consumer(&bootstrap));
    writer.begin("committed").send_offset(&reader, 1).commit();
    writer.begin("aborted").send_offset(&reader, 2).abort();
    writer.begin("open").send_offset(&reader, 3);
    Writer::new(&bootstrap, "b").begin("abandoned");
    let assert_unchanged = |broker: &Broker| {
        wait_for_ends(broker, (4, 6));
        assert_committed(&bootstrap, &["committed"]);
        assert_eq!(offset(Uncommitted), Ok(1));
        assert_eq!(offset(Committed), Err(ErrorCode::UnstableOffsetCommit));
    };
    broker.kill();
    broker.restart();
    assert_unchanged(&broker);
    assert!(broker.stop(Signal::Terminate).0.success());
    broker.restart_with_shards(3);
    assert_unchanged(&broker);

    writer.commit();
    wait_for_ends(&broker, (5, 7));
    eventually("a successor aborts the other transaction", || init_producer(address, "b").ok());
    wait_for_ends(&broker, (8, 8));
    assert_committed(&bootstrap, &["committed", "open"]);
    assert_eq!(eventually("the offset is stable", || offset(Committed).ok()), 3);
}

/// The error of AddPartitionsToTxn for partition 2, from a new producer with this ID.
fn open_transaction(broker: &Broker, id: &str) -> ErrorCode {
    let (producer_id, epoch) = init_producer(broker.address(), id).expect("a producer ID");
    let mut topic = AddPartitionsToTxnTopic::default();
    (topic.name, topic.partitions) = (TOPIC.into(), vec![2]);
    let mut request = AddPartitionsToTxnRequest::default();
    request.v3_and_below_transactional_id = id.into();
    request.v3_and_below_producer_id = producer_id;
    request.v3_and_below_producer_epoch = epoch;
    request.v3_and_below_topics = vec![topic];
    ask(broker.address(), 3, &request, |response| {
        let topic = &response.results_by_topic_v3_and_below[0];
        ErrorCode::from_i16(topic.results_by_partition[0].partition_error_code)
    })
}

#[test]
fn each_bound_gives_its_error_and_loses_nothing() {
    let broker = start(&[
        ("transaction.state.log.num.partitions", "1"),
        ("millrace.transaction.max.ids", "2"),
        ("millrace.transaction.max.open", "1"),
        ("millrace.transaction.max.partitions", "2"),
    ]);
    let bootstrap = broker.bootstrap();
    let (first, other) = (Writer::new(&bootstrap, "a"), "b");
    first.begin("first");
    assert_eq!(open_transaction(&broker, other), ErrorCode::ConcurrentTransactions);
    assert_eq!(init_producer(broker.address(), "c"), Err(ErrorCode::PolicyViolation));

    // A producer waits until another transaction has ended.
    let second = Writer::new(&bootstrap, other);
    second.0.begin_transaction().expect("no transaction is open");
    second.queue(0, "second").queue(1, "second").0.poll(QUIET);
    assert_eq!(end_offsets(broker.address(), FIRST), Some((0, 1)));
    first.commit();
    second.flush().commit();

    let error = first.begin("too wide").queue(2, "too wide").flush().failed_commit();
    assert!(error.txn_requires_abort(), "{error}");
    assert_eq!(error.code(), RDKafkaErrorCode::PolicyViolation);
    first.abort();
    first.begin("third").commit();
    wait_for_ends(&broker, (8, 8));
    assert_committed(&bootstrap, &["first", "second", "third"]);
    assert_eq!(end_offsets(broker.address(), (TOPIC, 2)), Some((0, 0)));
}

#[test]
fn a_transaction_continues_after_its_coordinator_and_then_a_leader_is_killed() {
    const STATE: &str = "__transaction_state";
    let mut cluster = Cluster::start_steady(&[("transaction.state.log.num.partitions", "1")]);
    let bootstrap = cluster.bootstrap();
    cluster.create_topic(TOPIC, &[&[1, 2, 3], &[2, 3, 1]], &[]);
    let writer = Writer::new(&bootstrap, "a");
    writer.begin("aborted").abort();
    writer.begin("before");

    let coordinator = cluster.wait_for_isr(STATE, &[1, 2, 3]).leader;
    cluster.node(coordinator).kill();
    writer.write("between");
    cluster.node(coordinator).start();
    let coordinator = cluster.wait_for_isr(STATE, &[1, 2, 3]).leader;
    cluster.wait_for_isr(TOPIC, &[1, 2, 3]);
    // This kill hits only a leader, unless the new coordinator leads both partitions.
    let partitions = partitions_at(cluster.node(coordinator).address(), TOPIC);
    let leader = partitions.iter().map(|it| it.leader).find(|id| *id != coordinator);
    cluster.node(leader.unwrap_or(coordinator)).kill();
    for partition in 0..2 {
        let has_both = |ends: &(i64, i64)| ends.1 == 4;
        let ends = || Some(cluster.end_offsets(TOPIC, partition)).filter(has_both);
        assert_eq!(eventually("both records are replicated", ends), (2, 4));
    }

    writer.write("after").commit();
    for partition in 0..2 {
        let is_stable = || (cluster.end_offsets(TOPIC, partition).0 >= 6).then_some(());
        eventually("the commit is stable", is_stable);
    }
    assert_committed(&bootstrap, &["before", "between", "after"]);
}

#[test]
fn a_hung_or_dead_broker_does_not_hold_back_the_markers_of_other_brokers() {
    const SICK: &str = "a-sick";
    const HEALTHY: &str = "healthy";
    const SICK_PARTITIONS: i32 = 256;
    // The coordinator's log must not wait for the sick broker.
    let mut cluster = Cluster::start_steady(&[
        ("transaction.state.log.num.partitions", "1"),
        ("transaction.state.log.replication.factor", "2"),
    ]);
    let bootstrap = cluster.bootstrap();
    let writers = ["hung", "dead"].map(|id| Writer::new(&bootstrap, id));
    let log =
        cluster.wait_for("__transaction_state", "it has two replicas", |it| it.isr.len() == 2);
    let (healthy, sick) = (log.leader, (1..=3).find(|id| !log.isr.contains(id)).expect("a third"));
    cluster.create_topic(SICK, &[&[sick][..]; SICK_PARTITIONS as usize], &[]);
    cluster.create_topic(HEALTHY, &[&[healthy], &[healthy]], &[]);
    for (writer, index) in writers.iter().zip(0..) {
        writer.0.begin_transaction().expect("no transaction is open");
        let sick = (0..SICK_PARTITIONS).map(|partition| (SICK, partition));
        for (topic, partition) in sick.chain([(HEALTHY, index)]) {
            let record = BaseRecord::<str, _>::to(topic).partition(partition).payload("v");
            writer.0.send(record).map_err(|it| it.0).expect("queued");
        }
        writer.flush();
    }
    let address = cluster.node(healthy).address();
    let commit = |writer: &Writer, partition| {
        assert_eq!(end_offsets(address, (HEALTHY, partition)), Some((0, 1)));
        writer.commit();
        let ends = || end_offsets(address, (HEALTHY, partition)).filter(|it| *it == (2, 2));
        eventually("the healthy partition's last stable offset advances", ends);
    };
    let hung = Suspended::new(cluster.node(sick).pid()).expect("it runs");
    commit(&writers[0], 0);
    drop(hung);
    cluster.node(sick).kill();
    commit(&writers[1], 1);
    cluster.node(sick).start();
    let is_stable = |ends: &(i64, i64)| ends.0 == ends.1 && ends.0 >= 4;
    let ends = || Some(cluster.end_offsets(SICK, SICK_PARTITIONS - 1)).filter(is_stable);
    eventually("the markers reach the broker after its restart", ends);
}

#[test]
fn a_marker_in_the_next_segment_does_not_stop_compaction() {
    let broker = start(&[("log.cleaner.backoff.ms", "20")]);
    let settings = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "300")];
    let mut link = Connection::open(broker.address()).expect("a connection");
    link.create_topic_with("table", 1, &settings).expect("a topic");
    let writer = Writer::new(&broker.bootstrap(), "a");
    let begin = |record: BaseRecord<'_, str, str>| {
        writer.0.begin_transaction().expect("no transaction is open");
        writer.0.send(record).map_err(|it| it.0).expect("queued");
        writer.flush()
    };
    let value = "v".repeat(10_000);
    begin(BaseRecord::to("table").key("k").payload(value.as_str()));
    let snapshot = broker.data_dir().join(format!("table-0/{:020}.producers", 1));
    eventually("the first segment is sealed", || snapshot.exists().then_some(()));
    writer.commit();
    begin(BaseRecord::to("table").key("k")).commit();
    eventually("the deleted value is gone", || {
        let records = read_partition(&broker.bootstrap(), ("table", 0), Committed);
        records.iter().all(|record| record.2.is_empty()).then_some(())
    });
}

/// The member epoch after a heartbeat of the consumer protocol.
fn heartbeat(broker: &Broker, member: &str, epoch: i32, topic: &str) -> i32 {
    let mut find = FindCoordinatorRequest::default();
    find.key = GROUP.into();
    let mut request = ConsumerGroupHeartbeatRequest::default();
    (request.group_id, request.member_id) = (GROUP.into(), member.into());
    (request.member_epoch, request.rebalance_timeout_ms) = (epoch, 600_000);
    request.subscribed_topic_names = Some(vec![topic.into()]);
    request.topic_partitions = (epoch == 0).then(Vec::new);
    eventually("the group coordinator has loaded", || {
        ask(broker.address(), 3, &find, |_| ());
        ask(broker.address(), 1, &request, |it| (it.error_code == 0).then_some(it.member_epoch))
    })
}

#[test]
fn a_member_commits_a_partition_that_it_still_owns_with_its_previous_epoch() {
    let broker = start(&[]);
    let previous = heartbeat(&broker, "owner", 0, TOPIC);
    let current = heartbeat(&broker, "other", 0, "another-topic");
    assert_eq!((previous, current, heartbeat(&broker, "owner", previous, TOPIC)), (1, 2, 2));
    let (producer_id, epoch) = init_producer(broker.address(), "a").expect("a producer ID");
    let commit = |member: &str, member_epoch| {
        let mut topic = TxnOffsetCommitRequestTopic::default();
        topic.name = TOPIC.into();
        topic.partitions = vec![TxnOffsetCommitRequestPartition::default()];
        let mut request = TxnOffsetCommitRequest::default();
        (request.transactional_id, request.group_id) = ("a".into(), GROUP.into());
        (request.producer_id, request.producer_epoch) = (producer_id, epoch);
        (request.member_id, request.generation_id_or_member_epoch) = (member.into(), member_epoch);
        request.topics = vec![topic];
        ask(broker.address(), 5, &request, |response| {
            ErrorCode::from_i16(response.topics[0].partitions[0].error_code)
        })
    };
    assert_eq!(commit("owner", previous), ErrorCode::None);
    for (member, member_epoch) in [("owner", 0), ("owner", current + 1), ("other", previous)] {
        assert_eq!(commit(member, member_epoch), ErrorCode::IllegalGeneration);
    }
}

#[test]
#[ignore = "needs Java and Maven"]
fn a_log_of_apache_kafka_is_imported_unless_a_transaction_is_open() {
    let single = [
        ("transaction.state.log.replication.factor", "1"),
        ("transaction.state.log.min.isr", "1"),
        // A segment for nearly every batch, so that transactions span segments.
        ("log.roll.ms", "1"),
    ];
    let mut server = Server::start_one(true, None, None, &[&SETTINGS[..], &single].concat());
    let (address, bootstrap) = (server.address(), server.bootstrap());
    let Server::Kafka(kafka) = &server else { panic!("Apache Kafka runs") };
    let (source, data) = (kafka.data_dir(), fresh_folder("imported"));
    let [from, to] = [&source, data.path()].map(|it| it.display().to_string());
    let import = ["log", "import", &from, "--data-dir", &to];
    Connection::open(address).and_then(|mut it| it.create_topic(TOPIC, 2)).expect("a topic");
    let (a, b) = (Writer::new(&bootstrap, "a"), Writer::new(&bootstrap, "b"));
    a.begin("aborted 1");
    b.begin("committed 1");
    a.write("aborted 2").abort();
    b.write("committed 2").commit();
    b.begin("aborted 3").abort();
    a.begin("open");
    server.stop();
    let refusal = command::failed(&import, "");
    assert!(refusal.contains("transaction") && refusal.contains("open"), "{refusal}");
    assert_eq!(command::run(&["log", "stats", "--json", &to], "").stdout, b"[]\n");

    server.restart();
    a.commit();
    let ends = [0, 1].map(|partition| {
        let ends = || end_offsets(address, (TOPIC, partition)).filter(|it| it.0 == it.1);
        eventually("Kafka has written the markers", ends)
    });
    let read =
        |bootstrap: &str| [Committed, Uncommitted].map(|it| read_partition(bootstrap, FIRST, it));
    let from_kafka = read(&bootstrap);
    assert_eq!(from_kafka.each_ref().map(Vec::len), [3, 6]);
    server.stop();
    let output = command::run(&import, "");
    assert!(output.status.success(), "{output:?}");

    let options = Options { data_dir: Some(data.path().into()), ..Options::default() };
    let mut broker = Broker::start(options.with(SETTINGS[1].0, SETTINGS[1].1));
    assert_eq!(end_offsets(broker.address(), FIRST), Some(ends[0]));
    assert_eq!(read(&broker.bootstrap()), from_kafka);
    // A new producer may get the producer ID of an imported, aborted transaction.
    Writer::new(&broker.bootstrap(), "a").begin("new").commit();
    broker.kill();
    broker.restart();
    for partition in 0..2 {
        let ends = || end_offsets(broker.address(), (TOPIC, partition)).filter(|it| it.0 == it.1);
        eventually("the commit is stable", ends);
    }
    assert_committed(&broker.bootstrap(), &["committed 1", "committed 2", "open", "new"]);
}
