//! Groups, transactions and compaction while their topics change. "Features together" in
//! `tests/README.md` names the tests of all pairs.

use std::time::Duration;

use millrace_net::{
    client::{
        admin::{Admin, Election},
        config::ClientConfig,
        group::Committed,
    },
    wire::ErrorCode,
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_records::{librdkafka, read_partition},
    speed::TIMEOUT,
    transactions::Isolation,
};
use rdkafka::{
    Message,
    consumer::{BaseConsumer, Consumer},
    producer::{BaseProducer, BaseRecord, Producer},
};

use crate::{
    cluster::cluster_clients::epoch_end,
    commands::queue_tools::{Shell, join_streams_group},
};

const SETTINGS: [(&str, &str); 14] = [
    ("auto.create.topics.enable", "false"),
    ("offsets.topic.num.partitions", "1"),
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.consumer.min.heartbeat.interval.ms", "100"),
    ("group.consumer.heartbeat.interval.ms", "100"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.max.session.timeout.ms", "600000"),
    ("group.streams.session.timeout.ms", "600000"),
    ("log.cleaner.backoff.ms", "20"),
    ("log.cleaner.min.cleanable.ratio", "0.01"),
];

const COMPACT: (&str, &str) = ("cleanup.policy", "compact");

/// A single node with the topic `jobs` of one partition.
fn start() -> (Broker, Shell, Admin) {
    let options = SETTINGS.iter().fold(Options::default(), |all, it| all.with(it.0, it.1));
    let broker = Broker::start(options.with_shards(2));
    let shell = Shell(broker.bootstrap());
    shell.run("topics create jobs --partitions 1");
    let admin = Admin::connect(ClientConfig::new(&shell.0)).expect("it listens");
    (broker, shell, admin)
}

/// Three nodes, of which the first has both coordinators.
fn start_cluster() -> (Cluster, Shell) {
    let mut cluster = Cluster::start_steady(&SETTINGS);
    for topic in ["__consumer_offsets", "__transaction_state"] {
        cluster.create_topic(topic, &[&[1]], &[COMPACT]);
    }
    let shell = Shell(cluster.node(1).address().to_string());
    (cluster, shell)
}

fn create_again(shell: &Shell, topic: &str) {
    shell.run(&format!("topics delete {topic}"));
    shell.run(&format!("topics create {topic} --partitions 1"));
}

/// The committed values of a partition.
fn values(shell: &Shell, partition: (&str, i32)) -> Vec<String> {
    read_partition(&shell.0, partition, Isolation::Committed).into_iter().map(|it| it.2).collect()
}

/// Waits for them, because markers are written after a transaction has ended.
fn wait_for_values(shell: &Shell, partition: (&str, i32), expected: &[&str]) {
    let what = format!("{partition:?} has {expected:?}");
    eventually(&what, || (values(shell, partition) == expected).then_some(()));
}

/// What a consumer group has not read yet.
fn resume(shell: &Shell, topic: &str) -> Vec<String> {
    shell.run(&format!("consume {topic} --group readers --from-beginning --exit-at-end"))
}

/// A member of the group that is named after its protocol.
fn member(shell: &Shell, protocol: &str) -> BaseConsumer {
    let mut config = librdkafka(&shell.0);
    config.set("group.id", protocol).set("group.protocol", protocol);
    config.set("auto.offset.reset", "earliest").set("topic.metadata.refresh.interval.ms", "100");
    let member: BaseConsumer = config.create().expect("a consumer");
    member.subscribe(&["jobs"]).expect("a valid name");
    member
}

/// The partition and the offset of a member's next record.
fn next(member: &BaseConsumer) -> (i32, i64) {
    let record = eventually("a record comes", || member.poll(Duration::from_millis(50))?.ok());
    (record.partition(), record.offset())
}

/// A producer with an open transaction.
fn begin(shell: &Shell) -> BaseProducer {
    let mut config = librdkafka(&shell.0);
    config.set("transactional.id", "pay").set("transaction.timeout.ms", "600000");
    let producer: BaseProducer = config.create().expect("a producer");
    producer.init_transactions(TIMEOUT).and_then(|()| producer.begin_transaction()).expect("begun");
    producer
}

fn send(producer: &BaseProducer, (topic, partition): (&str, i32), value: &str) {
    producer.client().fetch_metadata(Some(topic), TIMEOUT).expect("metadata");
    let record = BaseRecord::<(), _>::to(topic).partition(partition).payload(value);
    producer.send(record).expect("it is queued");
    producer.flush(TIMEOUT).expect("it is stored");
}

/// Writes four values of one key, and waits until compaction has left the last. Further records
/// have the value `roll`.
fn write_and_compact(shell: &Shell, partition: (&str, i32)) {
    let (topic, index) = partition;
    let produce = format!("produce {topic} --partition {index} --property parse.key=true");
    shell.feed(&produce, "k\ta\nk\tb\nk\tc\nk\td\n");
    eventually("the old values are gone", || {
        shell.feed(&produce, "other\troll\n");
        (values(shell, partition)[0] == "d").then_some(())
    });
}

#[test]
fn members_of_both_protocols_get_a_partition_that_is_added() {
    let (_broker, shell, mut admin) = start();
    shell.feed("produce jobs", "a\n");
    let members = ["classic", "consumer"].map(|protocol| member(&shell, protocol));
    assert_eq!(members.each_ref().map(next), [(0, 0); 2]);
    admin.create_partitions("jobs", 2).expect("another partition");
    shell.feed("produce jobs --partition 1", "b\n");
    for member in &members {
        // A rebalance may repeat the first record.
        let added = std::iter::repeat_with(|| next(member)).find(|it| it.0 == 1);
        assert_eq!(added, Some((1, 0)));
    }
}

#[test]
fn a_group_resumes_after_deleted_records_and_starts_over_in_a_new_topic() {
    let (_broker, shell, mut admin) = start();
    shell.feed("produce jobs", "a\n");
    assert_eq!(resume(&shell, "jobs"), ["a"]);
    shell.feed("produce jobs", "b\nc\nd\n");
    admin.delete_records("jobs", 0, 3).expect("they are deleted");
    assert_eq!(resume(&shell, "jobs"), ["d"]);
    create_again(&shell, "jobs");
    shell.feed("produce jobs", "1\n2\n3\n4\n5\n");
    eventually("the offset is gone", || {
        admin.group_offsets("readers").ok().filter(|it| it.is_empty())
    });
    assert_eq!(resume(&shell, "jobs"), ["1", "2", "3", "4", "5"]);
}

#[test]
fn an_added_partition_is_compacted_and_a_group_resumes_in_its_gap() {
    let (_broker, shell, mut admin) = start();
    shell.run(
        "topics create table --partitions 1 --config cleanup.policy=compact --config segment.ms=1",
    );
    admin.create_partitions("table", 2).expect("another partition");
    write_and_compact(&shell, ("table", 1));
    let offsets = [(("table".into(), 1), Committed::at(1))].into();
    assert!(admin.alter_group_offsets("readers", &offsets).expect("a commit").is_empty());
    assert_eq!(resume(&shell, "table")[..2], ["d", "roll"]);
    let refused = admin.delete_records("table", 1, 4).map_err(|it| it.code());
    assert_eq!(refused, Err(ErrorCode::PolicyViolation));
}

#[test]
fn a_transaction_spans_an_added_partition_deleted_records_and_a_new_topic() {
    let (_broker, shell, mut admin) = start();
    let producer = begin(&shell);
    send(&producer, ("jobs", 0), "aborted and deleted");
    send(&producer, ("jobs", 0), "aborted");
    admin.delete_records("jobs", 0, 1).expect("it is deleted");
    producer
        .abort_transaction(TIMEOUT)
        .and_then(|()| producer.begin_transaction())
        .expect("the next");

    shell.run("topics create again --partitions 1");
    send(&producer, ("again", 0), "of the old topic");
    send(&producer, ("jobs", 0), "a");
    admin.create_partitions("jobs", 2).expect("another partition");
    send(&producer, ("jobs", 1), "b");
    create_again(&shell, "again");
    shell.feed("produce again", "plain\n");
    assert_eq!(values(&shell, ("again", 0)), ["plain"], "the transaction does not hold it back");
    assert_eq!(values(&shell, ("jobs", 1)), [""; 0]);
    producer.commit_transaction(TIMEOUT).expect("it is committed");
    wait_for_values(&shell, ("jobs", 0), &["a"]);
    wait_for_values(&shell, ("jobs", 1), &["b"]);
}

#[test]
fn groups_a_transaction_and_a_compacted_log_move_with_their_partitions() {
    let (mut cluster, shell) = start_cluster();
    cluster.create_topic("jobs", &[&[1]], &[]);
    cluster.create_topic("table", &[&[1]], &[COMPACT, ("segment.ms", "1")]);
    write_and_compact(&shell, ("table", 0));
    shell.feed("produce jobs", "a\nb\n");
    assert_eq!(resume(&shell, "jobs"), ["a", "b"]);
    shell.run("groups reset-offsets queue jobs --share --to-earliest --execute");
    let work = "consume jobs --share --group queue --timeout-ms 120s --max-messages";
    assert_eq!(shell.run(&format!("{work} 1")), ["a"]);
    let _stays = join_streams_group(cluster.node(1).address());
    let producer = begin(&shell);
    send(&producer, ("jobs", 0), "c");

    for topic in ["jobs", "table", "__consumer_offsets", "__transaction_state"] {
        assert_eq!(cluster.reassign(topic, 0, Some(&[2])), ErrorCode::None);
        cluster.wait_for(topic, "it has moved", |it| it.replicas == [2] && it.leader == 2);
    }
    assert_eq!(values(&shell, ("jobs", 0)), ["a", "b"]);
    producer.commit_transaction(TIMEOUT).expect("it is committed");
    wait_for_values(&shell, ("jobs", 0), &["a", "b", "c"]);
    assert_eq!(resume(&shell, "jobs"), ["c"]);
    assert_eq!(shell.run(&format!("{work} 2")), ["b", "c"]);
    assert!(shell.run("groups describe app --members")[1].ends_with(" ACTIVE: 0:[0];"));
    assert_eq!(values(&shell, ("table", 0))[..2], ["d", "roll"]);
}

#[test]
fn after_an_unclean_election_a_group_can_go_back_and_a_hanging_transaction_be_aborted() {
    let (mut cluster, shell) = start_cluster();
    let topics = ["jobs", "paid"];
    topics.iter().for_each(|topic| cluster.create_topic(topic, &[&[3, 2]], &[]));
    cluster.append("jobs", &[("", "on both")]);
    let producer = begin(&shell);
    send(&producer, ("paid", 0), "its marker is lost");
    cluster.node(3).kill();
    let [epoch, _] = topics.map(|topic| cluster.wait_for_isr(topic, &[2]).epoch);
    producer.commit_transaction(TIMEOUT).expect("it is committed");
    eventually("the transaction is complete", || {
        let state = cluster.admin().describe_transaction("pay").ok()?.state;
        (state == "CompleteCommit").then_some(())
    });
    cluster.append("jobs", &[("", "lost"); 2]);
    let mut end = Committed::at(3);
    end.leader_epoch = epoch;
    let refused =
        cluster.admin().alter_group_offsets("readers", &[(("jobs".into(), 0), end)].into());
    assert!(refused.expect("a commit").is_empty());
    cluster.wait_for_brokers();
    cluster.node(2).kill();
    cluster.node(3).start();
    for topic in topics {
        cluster.wait_for(topic, "nobody leads", |it| it.leader == -1);
        assert_eq!(cluster.elect(Election::Unclean, topic), ErrorCode::None);
        assert_eq!(cluster.append(topic, &[("", "new"); 3]), 1);
    }
    // From these two, a consumer learns that it must go back to offset 1.
    let committed = cluster.admin().group_offsets("readers").expect("the offsets");
    assert_eq!(committed[&("jobs".into(), 0)].leader_epoch, epoch);
    assert_eq!(epoch_end(cluster.node(3).address(), "jobs", epoch).1, 1);
    assert_eq!(cluster.end_offsets("paid", 0), (0, 4));
    shell.run("transactions abort --topic paid --partition 0 --start-offset 0");
    wait_for_values(&shell, ("paid", 0), &["new"; 3]);
}

#[test]
fn a_value_that_only_the_lost_leader_has_compacted_away_returns_on_both_replicas() {
    let (mut cluster, shell) = start_cluster();
    cluster.create_topic("table", &[&[3, 2]], &[COMPACT, ("segment.ms", "1")]);
    cluster.append("table", &[("k", "on both")]);
    cluster.node(3).kill();
    cluster.wait_for_isr("table", &[2]);
    write_and_compact(&shell, ("table", 0));
    cluster.wait_for_brokers();
    cluster.node(2).kill();
    cluster.node(3).start();
    cluster.wait_for("table", "nobody leads", |it| it.leader == -1);
    assert_eq!(cluster.elect(Election::Unclean, "table"), ErrorCode::None);
    assert_eq!(cluster.append("table", &[("other", "new")]), 1);
    cluster.node(2).start();
    cluster.wait_for_isr("table", &[2, 3]);
    cluster.node(3).kill();
    assert_eq!(cluster.wait_for_isr("table", &[2]).leader, 2);
    assert_eq!(values(&shell, ("table", 0)), ["on both", "new"]);
}
