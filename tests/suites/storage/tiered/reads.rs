//! Reading from the bucket, by offset and by time.

use millrace_tests::transactions::{init_producer, list_offset};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::*;

const FIRST_MS: i64 = 1_700_000_000_000;

fn transactional(broker: &Broker, id: &str) -> BaseProducer {
    let mut config = librdkafka(&broker.bootstrap());
    config.set("transactional.id", id).set("transaction.timeout.ms", "900000");
    let producer: BaseProducer = config.set("linger.ms", "0").create().expect("a producer");
    producer.init_transactions(TIMEOUT).expect("a producer ID");
    producer
}

/// The timestamp of a record grows with its number, except that 7 is later than even the markers.
fn send(producer: &BaseProducer, number: i64) {
    let (_, key, value) = record(number);
    let soon_ms = rdkafka::util::current_time_millis() + 3_000_000;
    let timestamp = if number == 7 { soon_ms } else { FIRST_MS + number * 10 };
    let record = BaseRecord::to(TOPIC).partition(0).key(&key).payload(&value).timestamp(timestamp);
    producer.send(record).map_err(|(error, _)| error).expect("it is queued");
    producer.flush(TIMEOUT).expect("it is stored");
}

#[test]
fn ten_times_the_local_limit_is_read_in_both_isolation_levels_also_after_a_kill() {
    let bucket = Directory::new();
    let mut broker = start(&bucket.settings(), &[("millrace.tier.read.bytes", "3000000")]);
    let at = broker.address();
    create(at, &[("retention.ms", "-1")]);
    init_producer(at, "warm-up").expect("the coordinator has loaded");
    // Two transactions overlap, and each spans several segments. The first of each pair aborts.
    let (aborting, committing) = (transactional(&broker, "a"), transactional(&broker, "c"));
    for round in [0, 24] {
        [&aborting, &committing].iter().for_each(|it| it.begin_transaction().expect("it begins"));
        (round..round + 24)
            .for_each(|it| send([&aborting, &committing][usize::from(it % 2 == 1)], it));
        committing.commit_transaction(TIMEOUT).expect("it commits");
        aborting.abort_transaction(TIMEOUT).expect("it aborts");
    }
    wait_until_at_least(at, LATEST_TIERED, 45);
    wait_until_at_least(at, EARLIEST_LOCAL, 42);
    let all = read_partition(&broker.bootstrap(), (TOPIC, 0), Isolation::Uncommitted);
    assert!(all.iter().map(|it| &it.2).eq(records(0..48).iter().map(|it| &it.2)));
    let committed: Vec<_> = all.iter().skip(1).step_by(2).cloned().collect();
    for _ in 0..2 {
        assert_reads(&broker.bootstrap(), Isolation::Committed, &committed);
        let last_tiered = offset(at, LATEST_TIERED);
        assert!((41..52).contains(&last_tiered) && offset(at, EARLIEST_PENDING) > last_tiered);
        assert_eq!([EARLIEST, -3, FIRST_MS, FIRST_MS + 51].map(|it| offset(at, it)), [0, 7, 0, 6]);
        let by_time = list_offset(at, (TOPIC, 0), Isolation::Committed, FIRST_MS + 71);
        assert_eq!(by_time, Ok(7));
        broker.kill();
        broker.restart();
    }
    assert_reads(&broker.bootstrap(), Isolation::Uncommitted, &all);
    assert!(wait_until_tidy(&bucket.settings())["bytes"].as_u64() > Some(10 << 20));
}

#[test]
fn a_queue_and_the_tools_start_in_the_bucket() {
    let bucket = Directory::new();
    let broker = start(&bucket.settings(), &[]);
    create(broker.address(), &[]);
    append(broker.address(), 0..13);
    wait_until_at_least(broker.address(), LATEST_TIERED, 11);
    wait_until_at_least(broker.address(), EARLIEST_LOCAL, 8);
    let done =
        |line: &str| command::done_saying(&broker, &line.split(' ').collect::<Vec<_>>(), "").0;
    assert_eq!(done("offsets get --topic events --time earliest-local"), "events:0:8\n");
    assert_eq!(done("offsets get --topic events --time latest-tiered"), "events:0:11\n");
    done("configs alter --group jobs --add-config share.auto.offset.reset=earliest");
    let read =
        done("consume --share --group jobs --topic events --max-messages 13 --timeout-ms 120000");
    assert!(read.lines().eq((0..13).map(value)), "{} records", read.lines().count());
}

#[test]
fn a_group_resumes_in_the_bucket_and_new_partitions_and_topics_start_empty() {
    let bucket = Directory::new();
    let broker = start(&bucket.settings(), &[]);
    let (at, shell) = (broker.address(), crate::commands::queue_tools::Shell(broker.bootstrap()));
    create(at, &[]);
    append(at, 0..13);
    wait_until_at_least(at, EARLIEST_LOCAL, 8);
    shell.run("groups reset-offsets readers events --to-offset 2 --execute");
    let offsets = shell.run("consume events --group readers --exit-at-end -f %o\\n");
    assert_eq!(offsets, Vec::from_iter((2..13).map(|it| it.to_string())));

    admin(at).create_partitions(TOPIC, 2).expect("another partition");
    (0..9).for_each(|it| _ = shell.feed("produce events --partition 1", &value(it)));
    eventually("only the bucket has its first records", || {
        let local = admin(at).list_offset(TOPIC, 1, OffsetSpec::Timestamp(EARLIEST_LOCAL));
        local.ok().filter(|it| it.offset > 0)
    });
    let added = read_partition(&shell.0, (TOPIC, 1), Isolation::Committed);
    assert!(added.into_iter().map(|it| it.2).eq((0..9).map(value)));

    admin(at).delete_topics(&[TOPIC]).expect("a response").remove(0).expect("it is deleted");
    create(at, &[]);
    append(at, 0..1);
    assert_reads(&shell.0, Isolation::Committed, &records(0..1));
}

#[test]
fn settings_are_checked_as_in_kafka() {
    let refusal = |result: Result<(), ClientError>| {
        let error = result.expect_err("it is refused");
        assert_eq!(error.code(), ErrorCode::InvalidConfig, "{error}");
        error.to_string()
    };
    let mut broker = start(&Settings::new(), &[]);
    let at = broker.address();
    assert!(
        refusal(try_create(at, TOPIC, &TIERED))
            .contains("Tiered Storage functionality is disabled")
    );
    let bucket = Directory::new();
    broker.kill();
    broker.restart_with(&pairs(&bucket.settings(), &[]));
    create(at, &[]);
    eventually("it has a tier", || bucket.objects(TOPIC, "manifest").pop());
    for (settings, reason) in [
        (&[("retention.bytes", "1000")][..], "local.retention.bytes"),
        (&[("local.retention.ms", "-1")], "local.retention.ms"),
        (&[("remote.copy.lag.bytes", "2000000")], "remote.copy.lag.bytes"),
        (&[("remote.log.copy.disable", "true")], "local.retention.bytes"),
        (&[("remote.storage.enable", "false")], "remote.log.delete.on.disable=true"),
        (&[("cleanup.policy", "compact")], "Compaction cannot be turned on"),
    ] {
        let text = refusal(alter(at, settings));
        assert!(text.contains(reason), "{settings:?}: {text}");
    }
}
