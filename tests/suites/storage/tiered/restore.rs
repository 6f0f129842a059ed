//! Filling an empty cluster from the bucket alone.

use std::collections::BTreeMap;

use millrace_tests::{
    audit_log,
    registry::{LISTENER, Registry, record_of},
    transactions::{group_offset, init_producer},
};
use rdkafka::{
    Message,
    consumer::{BaseConsumer, Consumer},
    producer::{BaseProducer, BaseRecord, Producer},
};

use super::{replicas::start_cluster, *};

const AUTHORIZED: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

pub(super) const COMPACTED: [(&str, &str); 5] = [
    ("remote.storage.enable", "true"),
    ("cleanup.policy", "compact"),
    ("segment.bytes", "1048576"),
    ("delete.retention.ms", "0"),
    ("min.cleanable.dirty.ratio", "0"),
];

fn run(bootstrap: &str, line: &str) -> String {
    let words: Vec<_> = line.split(' ').chain(["--bootstrap-server", bootstrap]).collect();
    let output = command::run(&words, "secret\n");
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

pub(super) fn commit(broker: &Broker, group: &str, topic: &str, offset: i64) {
    let line = format!(
        "groups reset-offsets --group {group} --topic {topic} --to-offset {offset} --execute"
    );
    run(&broker.bootstrap(), &line);
}

/// Waits until the bucket has all records of partition 0.
pub(super) fn wait_for_upload(broker: SocketAddr, topic: &str) {
    let offset =
        |it| Some(admin(broker).list_offset(topic, 0, OffsetSpec::Timestamp(it)).ok()?.offset);
    eventually("all is uploaded", || (offset(LATEST_TIERED)? + 1 == offset(-1)?).then_some(()));
}

pub(super) fn restore(store: &Settings, bootstrap: &str, more: &[&str]) -> Output {
    tier(store, &[&["restore", "--yes", "--json", "--bootstrap-server", bootstrap], more].concat())
}

/// The first offset that a member of `group` reads.
pub(super) fn resumes_at(bootstrap: &str, group: &str) -> i64 {
    let mut config = librdkafka(bootstrap);
    config
        .set("group.id", group)
        .set("auto.offset.reset", "error")
        .set("enable.auto.commit", "false");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    consumer.subscribe(&[TOPIC]).expect("a subscription");
    eventually("it reads", || Some(consumer.poll(TIMEOUT)?.expect("no error").offset()))
}

/// Deletes a key while the store is away, and has its tombstone compacted away.
fn delete_key_during_an_outage(broker: &mut Broker, bucket: &Directory) {
    let at = broker.address();
    let put = |key: &str, value: &str| {
        produce(at, "table", (-1, 100_000), &batch((-1, -1), &[(key, value)]))
    };
    try_create(at, "table", &COMPACTED).expect("a topic");
    ["kept", "deleted"].iter().for_each(|key| _ = put(key, "first").expect("it is stored"));
    wait_for_upload(at, "table");
    let away = bucket.0.path().join("away");
    fs::rename(bucket.path(), &away).expect("our own folder");
    put("deleted", "").expect("it is stored");
    eventually("the tombstone is gone", || {
        (0..5).for_each(|it| _ = put("filler", &value(it)).expect("it is stored"));
        let read = read_partition(&broker.bootstrap(), ("table", 0), Isolation::Committed);
        read.iter().all(|it| it.1 != "deleted").then_some(())
    });
    put("filler", "last").expect("it is stored");
    broker.kill();
    fs::rename(away, bucket.path()).expect("our own folder");
    broker.restart();
    wait_for_upload(at, "table");
}

#[test]
fn groups_resume_on_a_restored_cluster_and_deleted_keys_stay_deleted() {
    let bucket = Directory::new();
    let store = bucket.settings();
    let mut old =
        start(&store, &[&AUTHORIZED[..], &[AT_ONCE, ("log.cleaner.backoff.ms", "20")]].concat());
    let (at, bootstrap) = (old.address(), old.bootstrap());
    run(&bootstrap, "acls add --allow-principal User:alice --operation Read --topic events");
    run(&bootstrap, "configs alter --user alice --add-config SCRAM-SHA-256=[password=secret]");
    run(&bootstrap, "configs alter --user alice --add-config producer_byte_rate=1000");
    try_create(at, "plain", &[("max.message.bytes", "5000")]).expect("a topic");
    produce(at, "plain", (-1, 100_000), &batch((-1, -1), &[("k", "v")])).expect("it is stored");
    create(at, &[]);
    append(at, 0..14);
    wait_for_upload(at, TOPIC);
    delete_key_during_an_outage(&mut old, &bucket);
    wait_for_upload(at, TOPIC);
    alter(at, &[("remote.copy.lag.ms", "100000000"), ("remote.copy.lag.bytes", "1048576")])
        .expect("valid");
    append(at, 14..16);
    commit(&old, "behind", TOPIC, 3);
    commit(&old, "ahead", TOPIC, 16);
    commit(&old, "ahead", "plain", 1);
    wait_for_upload(at, "__consumer_offsets");
    let lines = ["acls list", "configs describe --user alice", "configs describe --topic plain"];
    let (described, topic_id) = (lines.map(|it| run(&bootstrap, it)), topic_id(at));
    assert!(complaint(&restore(&store, &bootstrap, &[])).contains("needs an empty cluster"));

    let mut new = start_cluster(&store, &AUTHORIZED);
    let (at, bootstrap) = (new.node(1).address(), new.bootstrap());
    let report = json(&restore(&store, &bootstrap, &["--take-over"]));
    let lost = report["topics"].as_array().expect("a list").iter();
    let lost: Vec<_> =
        lost.map(|it| (it["topic"].as_str(), it["lost_offsets_at_least"].as_i64())).collect();
    let expected = [("__consumer_offsets", 0), (TOPIC, 2), ("plain", 1), ("table", 0)];
    assert_eq!(lost, expected.map(|(topic, lost)| (Some(topic), Some(lost))));
    assert_eq!((lines.map(|it| run(&bootstrap, it)), self::topic_id(at)), (described, topic_id));
    let table = read_partition(&bootstrap, ("table", 0), Isolation::Committed);
    let table: BTreeMap<_, _> = table.iter().map(|it| (it.1.as_str(), it.2.as_str())).collect();
    assert!(table == BTreeMap::from([("filler", "last"), ("kept", "first")]), "{:?}", table.keys());
    assert_eq!(new.append(TOPIC, &[("new", "record")]), 14);
    assert_eq!(["behind", "ahead"].map(|group| resumes_at(&bootstrap, group)), [3, 14]);
    let coordinator = new.wait_for("__consumer_offsets", "it is led", |it| it.leader > 0).leader;
    assert_eq!(
        group_offset(new.node(coordinator).address(), "ahead", "plain", Isolation::Committed),
        Ok(0)
    );
    let expected = [records(0..14), vec![(14, "new".into(), "record".into())]].concat();
    assert_reads(&bootstrap, Isolation::Committed, &expected);

    // An upload that began before the lock-out would leave orphans until the next sweep.
    eventually("the old cluster is locked out", || {
        old.log().contains("another cluster").then_some(())
    });
    append(old.address(), 16..25);
    wait_until_tidy(&store);
}

fn topic_id(broker: SocketAddr) -> String {
    let found =
        eventually("it is known", || admin(broker).fresh_metadata(None).ok()?.topics.remove(TOPIC));
    format!("{:?}", found.topic_id)
}

#[test]
fn a_restore_ends_open_transactions_and_can_leave_a_corrupt_topic_out() {
    let bucket = Directory::new();
    let store = bucket.settings();
    let mut old = start(&store, &[("millrace.tier.upload.ms", "-1")]);
    let at = old.address();
    create(at, &[]);
    try_create(at, "broken", &TIERED).expect("a topic");
    init_producer(at, "warm-up").expect("the coordinator has loaded");
    let producers = ["aborting", "committing"].map(|id| {
        let producer: BaseProducer =
            librdkafka(&old.bootstrap()).set("transactional.id", id).create().expect("a producer");
        producer
            .init_transactions(TIMEOUT)
            .and_then(|()| producer.begin_transaction())
            .expect("it begins");
        producer
    });
    for (number, key, value) in records(0..6) {
        let producer = &producers[usize::from(number % 2 == 1)];
        producer
            .send(BaseRecord::to(TOPIC).partition(0).key(&key).payload(&value))
            .expect("it is queued");
        producer.flush(TIMEOUT).expect("it is stored");
    }
    producers[0].abort_transaction(TIMEOUT).expect("it aborts");
    producers[1].commit_transaction(TIMEOUT).expect("it commits");
    wait_until_at_least(at, LATEST_TIERED, 3);
    let manifest = eventually("it has one", || bucket.objects("broken", "manifest").pop());
    old.kill();
    fs::write(manifest, "not a manifest").expect("our own file");

    let new = start(&store, &[]);
    assert!(complaint(&restore(&store, &new.bootstrap(), &[])).contains("--exclude broken"));
    let report = json(&restore(&store, &new.bootstrap(), &["--exclude", "broken", "--take-over"]));
    assert_eq!(report["topics"][0]["lost_offsets_at_least"], 4, "two records and two markers");
    assert_reads(&new.bootstrap(), Isolation::Committed, &[record(1), record(3)]);
    assert_eq!(
        admin(new.address()).fresh_metadata(None).expect("metadata").topics.get("broken").map(drop),
        None
    );

    let backup = report["backup"].as_str().expect("an ID");
    assert!(tier(&store, &["rebuild", "--topic", "broken"]).status.success());
    json(&restore(&store, &new.bootstrap(), &["--only", "broken", "--from", backup]));
    assert_eq!(
        produce(new.address(), "broken", (-1, 100_000), &batch((-1, -1), &[("k", "v")])),
        Ok(0)
    );
    wait_until_tidy(&store);
}

#[test]
fn a_restore_keeps_the_old_retention_and_then_needs_neither_a_state_nor_the_store() {
    let bucket = Directory::new();
    let store = bucket.settings();
    let mut old = start(&store, &[AT_ONCE, ("log.retention.ms", "-1")]);
    let at = old.address();
    create(at, &[]);
    try_create(at, "table", &COMPACTED).expect("a topic");
    produce(at, "table", (-1, 100_000), &batch((-1, -1), &[("k", "v")])).expect("it is stored");
    append(at, 0..5);
    commit(&old, "readers", TOPIC, 2);
    [TOPIC, "table", "__consumer_offsets"].into_iter().for_each(|it| wait_for_upload(at, it));
    wait_until_tidy(&store);
    old.kill();
    fs::remove_file(&bucket.objects(TOPIC, ".state")[0]).expect("our own file");

    let mut new = start(&store, &[("log.retention.ms", "1")]);
    json(&restore(&store, &new.bootstrap(), &[]));
    assert!(run(&new.bootstrap(), "configs describe --topic events").contains("retention.ms=-1"));
    assert_reads(&new.bootstrap(), Isolation::Committed, &records(0..5));
    new.stop(Signal::Terminate);
    fs::rename(bucket.path(), bucket.0.path().join("away")).expect("our own folder");
    new.restart();
    assert_eq!(read_partition(&new.bootstrap(), ("table", 0), Isolation::Committed).len(), 1);
    let committed = || group_offset(new.address(), "readers", TOPIC, Isolation::Committed).ok();
    assert_eq!(eventually("the coordinator has loaded", committed), 2);
}

#[test]
fn a_restore_brings_the_schemas_back_and_skips_the_ids_that_it_may_lack() {
    let bucket = Directory::new();
    let (store, before, after) = (bucket.settings(), Registry::default(), Registry::default());
    let mut old = start(&store, &[AT_ONCE, (LISTENER, before.address())]);
    let id = before.register("orders-value", &record_of(&["a"]));
    let schema = before.get(&format!("/schemas/ids/{id}"));
    wait_for_upload(old.address(), "_schemas");
    old.kill();

    let new = start(&store, &[(LISTENER, after.address())]);
    json(&restore(&store, &new.bootstrap(), &["--take-over"]));
    assert_eq!(after.get(&format!("/schemas/ids/{id}")), schema);
    assert!(after.register("orders-value", &record_of(&["b"])) > id + 10_000);
}

#[test]
#[ignore = "long: uploads and restores"]
fn a_tiered_audit_log_replaces_that_of_the_empty_cluster_and_goes_on() {
    let store = Directory::new();
    let start_auditing = || {
        let broker = start(&store.settings(), &[]);
        run(&broker.bootstrap(), audit_log::TURN_ON);
        let events = audit_log::wait_for(&broker.bootstrap(), 0, |it| !it.is_empty());
        (broker, events[0].clone())
    };
    let (mut old, first) = start_auditing();
    create(old.address(), &[]);
    let tier = "--add-config remote.storage.enable=true";
    run(&old.bootstrap(), &format!("configs alter --topic {} {tier}", audit_log::TOPIC));
    eventually("it has a manifest", || store.objects(audit_log::TOPIC, "manifest").pop());
    stop_when_uploaded(&mut old);

    let (new, replaced) = start_auditing();
    let output = restore(&store.settings(), &new.bootstrap(), &[]);
    assert!(output.status.success(), "{output:?}");
    run(&new.bootstrap(), audit_log::TURN_OFF);
    let is_off = |it: &[Value]| !audit_log::nodes_of(it, "AuditOff").is_empty();
    let events = audit_log::wait_for(&new.bootstrap(), 0, is_off);
    assert!(events[0] == first && !events.contains(&replaced), "{events:#?}");
}
