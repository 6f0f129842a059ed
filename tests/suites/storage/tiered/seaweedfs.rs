//! The whole story against a real S3 server, with real clients.

use std::{
    process::Command,
    sync::atomic::{AtomicBool, AtomicI64, Ordering},
    thread,
    time::Duration,
};

use millrace_net::client::group::Committed;
use millrace_tests::{
    cluster_admin::partitions_at,
    stores::{KEY_ID, SECRET, Seaweed},
};
use rdkafka::{
    Message, Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    error::KafkaError,
    producer::{BaseProducer, BaseRecord, Producer},
};

use super::{
    replicas::start_cluster,
    restore::{restore, resumes_at},
    *,
};

const KILLS: usize = 20;
const RECORDS_PER_TRANSACTION: i64 = 20;

/// Stops the clients, also if the test panics.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn payload(number: i64) -> String {
    format!("{number:09},").repeat(500)
}

/// Every third transaction aborts. Returns the numbers of the committed records.
fn write_transactions(bootstrap: &str, done: &AtomicI64, stop: &AtomicBool) -> Vec<i64> {
    let mut config = librdkafka(bootstrap);
    config.set("transactional.id", "writer").set("transaction.timeout.ms", "600000");
    let (producer, mut committed): (BaseProducer, _) =
        (config.create().expect("a producer"), Vec::new());
    producer.init_transactions(TIMEOUT).expect("a producer ID");
    while !stop.load(Ordering::Relaxed) {
        let round = done.load(Ordering::Relaxed);
        let numbers = round * RECORDS_PER_TRANSACTION..(round + 1) * RECORDS_PER_TRANSACTION;
        producer.begin_transaction().expect("it begins");
        for (key, value) in numbers.clone().map(|it| (it.to_string(), payload(it))) {
            producer
                .send(BaseRecord::to(TOPIC).partition(0).key(&key).payload(&value))
                .expect("queued");
        }
        producer.flush(TIMEOUT).expect("they are stored");
        let is_committed = round % 3 != 0
            && match producer.commit_transaction(TIMEOUT) {
                Err(KafkaError::Transaction(error)) if error.txn_requires_abort() => false,
                other => other.map(|()| true).expect("it commits"),
            };
        match is_committed {
            true => committed.extend(numbers),
            false => producer.abort_transaction(TIMEOUT).expect("it aborts"),
        }
        done.fetch_add(1, Ordering::Relaxed);
    }
    committed
}

/// Reads from the start again and again, and checks that no record is skipped or changed.
fn read_repeatedly(bootstrap: &str, stop: &AtomicBool) -> Vec<i64> {
    let mut config = librdkafka(bootstrap);
    config.set("group.id", "unused").set("auto.offset.reset", "error").set("check.crcs", "true");
    let consumer: BaseConsumer =
        config.set("enable.partition.eof", "true").create().expect("a consumer");
    let mut list = TopicPartitionList::new();
    list.add_partition_offset(TOPIC, 0, Offset::Offset(0)).expect("a valid offset");
    consumer.assign(&list).expect("an assignment");
    let (mut longest, mut at) = (Vec::new(), 0);
    while !stop.load(Ordering::Relaxed) {
        match consumer.poll(Duration::from_millis(100)) {
            Some(Ok(record)) => {
                let number =
                    record.key_view::<str>().and_then(|it| it.ok()?.parse().ok()).expect("a key");
                assert!(record.payload() == Some(payload(number).as_bytes()));
                assert_eq!(*longest.get(at).unwrap_or(&number), number, "record {at}");
                longest.extend((at == longest.len()).then_some(number));
                at += 1;
            }
            Some(Err(KafkaError::PartitionEOF(_))) => {
                consumer.seek(TOPIC, 0, Offset::Offset(0), TIMEOUT).expect("it seeks");
                at = 0;
            }
            Some(Err(error)) => assert!(!error.to_string().contains("Offset"), "{error}"),
            None => {}
        }
    }
    longest
}

fn numbers(bootstrap: &str, isolation: Isolation) -> Vec<i64> {
    let number = |(_, key, value): Record| key.parse().ok().filter(|it| payload(*it) == value);
    read_partition(bootstrap, (TOPIC, 0), isolation)
        .into_iter()
        .map(number)
        .collect::<Option<_>>()
        .expect("intact")
}

/// Kills the leader in each round. The store is suspended for three rounds and down for three
/// more, and two killed nodes lose the partition's directory.
fn run_faults(cluster: &mut Cluster, store: &mut Seaweed, done: &AtomicI64) {
    for round in 0..KILLS {
        match round {
            5 => store.signal(Signal::Stop),
            8 => store.signal(Signal::Continue),
            12 => store.stop(Signal::Terminate),
            15 => store.restart(),
            _ => {}
        }
        let target = done.load(Ordering::Relaxed) + 25;
        eventually("the producer goes on", || {
            (done.load(Ordering::Relaxed) >= target).then_some(())
        });
        let leader = cluster.wait_for(TOPIC, "all are in sync", |it| it.isr.len() == 3).leader;
        cluster.node(leader).kill();
        let other = cluster.brokers()[0];
        eventually("another leads", || {
            partitions_at(other, TOPIC).pop().filter(|it| ![-1, leader].contains(&it.leader))
        });
        if [3, 17].contains(&round) {
            fs::remove_dir_all(cluster.node(leader).data_dir().join("events-0"))
                .expect("our own folder");
            cluster.node(leader).set("millrace.forgotten.files", "events-0");
        }
        cluster.node(leader).start();
    }
}

#[test]
#[ignore = "long: needs SeaweedFS from micromamba, curl, and all clients"]
fn all_clients_read_the_bucket_after_leader_kills_and_outages_and_after_a_restore() {
    let mut store = Seaweed::start();
    let (settings, more) =
        (store.settings(), [("millrace.tier.upload.ms", "2000"), ("min.insync.replicas", "2")]);
    let mut cluster = start_cluster(&settings, &more);
    cluster.create_topic(TOPIC, &[&[1, 2, 3]], &TIERED);
    let (bootstrap, done, stop) = (cluster.bootstrap(), AtomicI64::new(0), AtomicBool::new(false));
    let (mut committed, seen) = thread::scope(|scope| {
        let writer = scope.spawn(|| write_transactions(&bootstrap, &done, &stop));
        let reader = scope.spawn(|| read_repeatedly(&bootstrap, &stop));
        // A process ends with the thread that has started it, so this thread runs the faults.
        let stopping = StopOnDrop(&stop);
        run_faults(&mut cluster, &mut store, &done);
        drop(stopping);
        (writer.join().expect("it writes"), reader.join().expect("it reads"))
    });
    assert!(!seen.is_empty() && committed.starts_with(&seen), "the reader saw committed records");
    let last = done.load(Ordering::Relaxed) * RECORDS_PER_TRANSACTION;
    let end = cluster.append(TOPIC, &[(&last.to_string(), &payload(last))]);
    committed.push(last);
    let at = cluster.brokers()[0];
    wait_until_at_least(at, LATEST_TIERED, end);
    wait_until_at_least(at, EARLIEST_LOCAL, end - end / 10);
    assert!(numbers(&bootstrap, Isolation::Committed) == committed);
    assert!(numbers(&bootstrap, Isolation::Uncommitted).into_iter().eq(0..=last));
    let mut clients = Command::new(millrace_tests::broker::test_program("clients"));
    clients.args([
        format!("--bootstrap-server={at}"),
        format!("--copy-of={at}"),
        format!("--topic={TOPIC}"),
    ]);
    assert!(clients.arg("--limit-s=3600").status().expect("the program starts").success());
    let verified = json(&tier(&settings, &["verify", "--checksums", "--json"]));
    println!("{} records, {} committed; {verified}", last + 1, committed.len());
    assert!(verified["faults"][0].is_null() && verified["bytes"].as_u64() > Some(10 << 20));

    let middle =
        read_partition(&bootstrap, (TOPIC, 0), Isolation::Committed)[committed.len() / 2].0;
    let offsets = [((TOPIC.into(), 0), Committed::at(middle))].into();
    cluster.admin().alter_group_offsets("resuming", &offsets).expect("it is committed");
    super::restore::wait_for_upload(at, "__consumer_offsets");
    assert!(
        cluster.nodes().iter().all(|it| !it.log().contains(SECRET) && !it.log().contains(KEY_ID))
    );
    drop(cluster);
    let new = start_cluster(&settings, &more);
    println!("{}", json(&restore(&settings, &new.bootstrap(), &[])));
    assert_eq!(resumes_at(&new.bootstrap(), "resuming"), middle);
    assert!(numbers(&new.bootstrap(), Isolation::Committed) == committed);
}

#[test]
#[ignore = "needs SeaweedFS from micromamba, and curl"]
fn the_check_passes_over_https_and_names_what_is_wrong() {
    let store = Seaweed::start();
    let mut settings = store.secure_settings();
    let output = tier(&settings, &["check", "--races", "5"]);
    assert!(output.status.success(), "{output:?}");
    let with = |name, value: &str| [&settings[..], &[(name, value.to_owned())]].concat();
    for (name, value, cause) in [
        ("millrace.tier.secret.access.key", "wrong", "SignatureDoesNotMatch"),
        ("millrace.tier.access.key.id", "wrong", "InvalidAccessKeyId"),
        ("millrace.tier.url", "s3://missing", "NoSuchBucket"),
    ] {
        let said = complaint(&tier(&with(name, value), &["check"]));
        assert!(said.contains(cause) && !said.contains(KEY_ID) && !said.contains(SECRET), "{said}");
    }
    settings.pop();
    assert!(
        complaint(&tier(&settings, &["check"])).contains("millrace.tier.ssl.truststore.location")
    );
}

#[test]
#[ignore = "needs SeaweedFS from micromamba, and curl"]
fn a_drill_beside_a_cluster_under_load_reads_every_uploaded_record_and_writes_nothing() {
    let store = Seaweed::start();
    let mut live = start_cluster(&store.settings(), &[AT_ONCE]);
    live.create_topic(TOPIC, &[&[1, 2, 3]], &TIERED);
    super::drill::rehearse(&store.settings(), live.node(1).address());
    wait_for_health(&live.bootstrap());
}
