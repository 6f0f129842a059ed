//! Dead-letter topics (KIP-1191).

use millrace_engine::batch::{BatchBuilder, BatchOptions, Codec, NewRecord, for_each_record};
use millrace_net::client::admin::{AlterOp, Resource};
use millrace_tests::{audit_log, command, suspend::Suspended};

use super::{consumer::batches, *};

const LETTERS: &str = "dlq.jobs";
const NAMED: (&str, &str) = ("errors.deadletterqueue.topic.name", LETTERS);
const COPY: (&str, &str) = ("errors.deadletterqueue.copy.record.enable", "true");
const OPT_IN: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");

const REJECTED: &str = "Offset rejected by client.";
const EXHAUSTED: &str = "Offset delivery count exceeded the threshold.";

fn letter(contents: &str, offset: i64, count: i16, message: &str) -> String {
    format!(
        "{contents} topic={TOPIC} partition=0 offset={offset} group={GROUP} \
         delivery.count={count} message={message}"
    )
}

/// All letters, once there are at least `count`.
fn letters(broker: SocketAddr, count: usize) -> Vec<String> {
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or(b"null")).to_string();
    eventually("the letters are written", || {
        let mut found = Vec::new();
        for (_, batch) in batches(&connect(broker).fetch(LETTERS, 0, 0).ok()?) {
            let read = for_each_record(batch, usize::MAX, |_, record| {
                let mut line = format!("{}:{}", text(record.key), text(record.value));
                for (name, value) in record.headers {
                    line +=
                        &format!(" {}={}", text(name.strip_prefix(b"__dlq.errors.")), text(value));
                }
                found.push(line);
                true
            });
            read.expect("a valid batch");
        }
        (found.len() >= count).then_some(found)
    })
}

#[test]
fn rejected_and_exhausted_records_are_copied_if_they_fit() {
    let (_broker, at) = start(&[NAMED, COPY, ("share.delivery.count.limit", "2")]);
    let settings = [OPT_IN, ("max.message.bytes", "600")];
    connect(at).create_topic_with(LETTERS, 1, &settings).expect("a topic");
    let (mut builder, mut compressed) = (BatchBuilder::new(), Vec::new());
    for value in ["a", "b", &"large".repeat(200), "d", "e"] {
        let (key, value) = (Some(&b"key"[..]), Some(value.as_bytes()));
        builder.push(&NewRecord { timestamp_ms: -1, key, value, headers: &[] }).expect("small");
    }
    let options = BatchOptions { codec: Codec::Zstd, ..BatchOptions::default() };
    builder.finish(&options, &mut compressed).expect("a batch");
    produce(at, TOPIC, (-1, 600_000), &compressed).expect("it is stored");
    let mut consumer = Consumer::new(at);
    assert_eq!(consumer.poll(), [(0..5, 1)]);
    consumer.acknowledge(0..5, &[ACCEPT, REJECT, REJECT, REJECT, RELEASE]);
    assert_eq!(consumer.poll(), [(4..5, 2)]);
    drop(consumer);
    let expected = [
        letter("key:b", 1, 1, REJECTED),
        letter("null:null", 2, 1, REJECTED),
        letter("key:d", 3, 1, REJECTED),
        letter("key:e", 4, 2, EXHAUSTED),
    ];
    assert_eq!(letters(at, 4), expected);
    assert_eq!(Consumer::new(at).poll(), []);
}

#[test]
fn letters_wait_through_a_kill_until_their_topic_has_opted_in() {
    let (mut broker, at) = start(&[NAMED, ("share.partition.max.record.locks", "100")]);
    connect(at).create_topic(LETTERS, 1).expect("a topic");
    append(at, &[100, 1]);
    let mut consumer = Consumer::new(at);
    assert_eq!(consumer.poll(), [(0..100, 1)]);
    consumer.acknowledge(0..100, &[REJECT]);
    broker.kill();
    broker.restart();
    let mut consumer = Consumer::new(at);
    assert_eq!(consumer.poll(), []);
    let advice = "set errors.deadletterqueue.group.enable=true on the topic";
    eventually("the broker warns", || broker.log().contains(advice).then_some(()));
    assert_eq!(connect(at).end_offset(LETTERS, 0).expect("an offset"), 0);
    consumer.begin_fetch(FOR_EVER_MS);
    configure(at, (TOPIC_RESOURCE, LETTERS), &[OPT_IN]);
    assert_eq!(locks(&consumer.fetched()), [(100..101, 1)]);
    assert!(letters(at, 0).into_iter().eq((0..100).map(|it| letter("null:null", it, 1, REJECTED))));
}

#[test]
fn the_topic_is_created_only_if_its_name_has_the_prefix() {
    let options =
        Options::default().with("errors.deadletterqueue.auto.create.topics.enable", "true");
    let (broker, at) = start_with(options, 1, &[(NAMED.0, "payments")]);
    command::done_saying(&broker, &Vec::from_iter(audit_log::TURN_ON.split(' ')), "");
    append(at, &[1]);
    let mut consumer = Consumer::new(at);
    assert_eq!(consumer.poll(), [(0..1, 1)]);
    consumer.acknowledge(0..1, &[REJECT]);
    configure_group(at, &[NAMED]);
    assert_eq!(consumer.poll(), []);
    assert_eq!(letters(at, 1), [letter("null:null", 0, 1, REJECTED)]);
    assert!(connect(at).end_offset("payments", 0).is_err());
    audit_log::wait_for(&broker.bootstrap(), 0, |events| {
        let mut created = events.iter().filter(|it| it["api"]["operation"] == "AutoCreateTopic");
        created.any(|it| it["resources"][0]["name"] == LETTERS)
    });
}

#[test]
fn a_name_that_no_dead_letter_topic_can_have_is_refused() {
    let (_broker, at) = start(&[]);
    let set = |name: &str| {
        let change = AlterOp::Set(NAMED.0.into(), name.into());
        admin(at).alter_configs(&Resource::Group(GROUP.into()), &[change]).map_err(|it| it.code())
    };
    for name in ["__x", " __consumer_offsets", "dlq.two words", ".."] {
        assert_eq!(set(name), Err(ErrorCode::InvalidConfig), "{name}");
    }
    assert_eq!([set(LETTERS), set("")], [Ok(()); 2]);
}

#[test]
fn a_coordinator_reports_the_stall_of_a_leader_on_another_node() {
    let mut cluster = start_cluster(&[1], &[2], &[NAMED]);
    cluster.append(TOPIC, &[("key", "bad")]);
    let (mut consumer, at) = (Consumer::new(cluster.node(1).address()), cluster.node(3).address());
    assert_eq!(consumer.take(), [(0..1, 1)]);
    consumer.acknowledge(0..1, &[REJECT]);
    drop(consumer);
    assert!(stall(at).contains("topic dlq.jobs: the topic does not exist"));
    cluster.create_topic(LETTERS, &[&[3]], &[]);
    eventually("the cause changes", || stall(at).contains(OPT_IN.0).then_some(()));
    configure_group(at, &[(NAMED.0, "")]);
    eventually("it goes on", || progress(at).stalls().is_empty().then_some(()));
}

#[test]
fn a_kill_between_a_letter_on_another_node_and_the_last_save_repeats_the_letter() {
    let mut cluster = start_cluster(&[1, 2], &[2], &[NAMED, COPY]);
    cluster.create_topic(LETTERS, &[&[2, 3]], &[OPT_IN]);
    cluster.append(TOPIC, &[("key", "bad"), ("key", "good")]);
    let mut consumer = Consumer::new(cluster.node(1).address());
    assert_eq!(consumer.take(), [(0..2, 1)]);
    // The letter is stored, but node 1 does not hear of that until this follower has it too.
    let follower = Suspended::new(cluster.node(3).pid()).expect("our own process");
    consumer.acknowledge(0..1, &[REJECT]);
    eventually("node 2 has the letter", || {
        let segment = std::fs::read(cluster.node(2).segments("dlq.jobs-0").first()?).ok()?;
        batches(&segment).next().map(|it| it.0.record_count).filter(|count| *count == 1)
    });
    cluster.node(1).kill();
    drop(follower);
    let leader = cluster.node(2).address();
    assert_eq!(Consumer::new(leader).take(), [(1..2, 1)]);
    assert!(letters(leader, 2).iter().all(|it| *it == letter("key:bad", 0, 1, REJECTED)));
}

#[test]
fn offsets_that_compaction_has_removed_from_a_batch_get_no_letter() {
    let options = Options::default().with("log.cleaner.backoff.ms", "50");
    let (_broker, at) = start_with(options, 1, &[NAMED, ("share.delivery.count.limit", "2")]);
    connect(at).create_topic_with(LETTERS, 1, &[OPT_IN]).expect("a topic");
    configure(at, (TOPIC_RESOURCE, TOPIC), &[("segment.bytes", "1048576")]);
    append_records(at, &[("a", "1"), ("b", "1"), ("b", "2"), ("b", "3"), ("key", "replaced")]);
    append_large(at, 2);
    configure(at, (TOPIC_RESOURCE, TOPIC), &[("cleanup.policy", "compact")]);
    eventually("the batch is compacted", || {
        let bytes = connect(at).fetch(TOPIC, 0, 0).expect("records");
        (batches(&bytes).next()?.0.record_count == 2).then_some(())
    });
    let mut consumer = Consumer::new(at);
    consumer.request.max_records = 1;
    for count in [1, 2] {
        assert_eq!(consumer.poll(), [(0..5, count)]);
        consumer.acknowledge(0..5, &[RELEASE]);
    }
    eventually("they are finished", || {
        progress(at).offsets().values().all(|it| it.offset == 5).then_some(())
    });
    assert_eq!(letters(at, 2), [0, 3].map(|offset| letter("null:null", offset, 2, EXHAUSTED)));
}
