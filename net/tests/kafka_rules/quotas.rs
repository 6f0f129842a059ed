//! Client quotas: who may have which, how they are asked for, and what they do to clients.

use std::time::{Duration, Instant};

use millrace_engine::{
    io::buf::{Chain, Slice},
    types::TopicId,
};
use millrace_net::wire::{
    ErrorCode, Grouped, Item, Topic,
    fetch::{FetchPartition, FetchRequest},
    produce::{PartitionProduceData, ProduceRequest},
    typed::{
        alter_client_quotas::{
            AlterClientQuotasRequest, OpData,
            request::{EntityData, EntryData},
        },
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::{CreatableTopic, CreateTopicsRequest},
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        describe_client_quotas::{ComponentData, DescribeClientQuotasRequest},
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};

use super::rig::{BY_NAME, Connection, Rig, batch};
use crate::speed::TIMEOUT;

/// Two windows of a second: a client may use its quota of one or two seconds at once.
const SHORT: &[&str] = &["quota.window.num=2"];

/// Windows of 100 s, so that no usage expires and no throttle ends while a slow host runs a test.
const LONG: &str = "quota.window.size.seconds=100";

/// How long a throttled connection is watched for a response that must not come.
const SOON: Duration = Duration::from_millis(300);

/// The types of an entity's parts with their names; `None` is the default.
type Parts<'a> = &'a [(&'a str, Option<&'a str>)];

/// A quota to be set, or taken away by `None`.
type Change<'a> = (&'a str, Option<f64>);

fn entry(parts: Parts<'_>, changes: &[Change<'_>]) -> EntryData {
    let part = |(kind, name): &(&str, Option<&str>)| {
        let mut part = EntityData::default();
        part.entity_type = (*kind).to_owned().into();
        part.entity_name = name.map(|name| name.to_owned().into());
        part
    };
    let op = |(key, value): &Change<'_>| {
        let mut op = OpData::default();
        op.key = (*key).to_owned().into();
        op.value = value.unwrap_or(0.0);
        op.remove = value.is_none();
        op
    };
    let mut entry = EntryData::default();
    entry.entity = parts.iter().map(part).collect();
    entry.ops = changes.iter().map(op).collect();
    entry
}

/// Asks for changes; the error of each answer with its text.
fn alter(connection: &Connection, entries: Vec<EntryData>, check: bool) -> Vec<(i16, String)> {
    let mut request = AlterClientQuotasRequest::default();
    request.entries = entries;
    request.validate_only = check;
    connection.call(1, &request, |response| {
        let answers = response.entries.iter();
        let text = |text: &Option<_>| text.as_ref().map_or(String::new(), ToString::to_string);
        answers.map(|answer| (answer.error_code, text(&answer.error_message))).collect()
    })
}

/// Sets or takes away quotas of one entity.
fn set(connection: &Connection, parts: Parts<'_>, changes: &[Change<'_>]) {
    assert_eq!(alter(connection, vec![entry(parts, changes)], false), [(0, String::new())]);
}

/// What is told of the entities that match, as `type=name` and `key=value`, or the error.
fn describe(
    connection: &Connection,
    components: &[(&str, i8, Option<&str>)],
    strict: bool,
) -> Result<Vec<String>, i16> {
    let component = |(kind, match_type, name): &(&str, i8, Option<&str>)| {
        let mut component = ComponentData::default();
        component.entity_type = (*kind).to_owned().into();
        component.match_type = *match_type;
        component.match_ = name.map(|name| name.to_owned().into());
        component
    };
    let mut request = DescribeClientQuotasRequest::default();
    request.components = components.iter().map(component).collect();
    request.strict = strict;
    connection.call(1, &request, |response| {
        let Some(entries) = response.entries else { return Err(response.error_code) };
        assert_eq!(response.error_code, 0);
        let told = entries.iter().map(|entry| {
            let parts = entry.entity.iter().map(|part| {
                let name = part.entity_name.as_ref().map_or("-", |name| &**name);
                format!("{}={name}", part.entity_type)
            });
            let values = entry.values.iter().map(|value| format!("{}={}", value.key, value.value));
            parts.chain(values).collect::<Vec<_>>().join(" ")
        });
        Ok(told.collect())
    })
}

#[test]
fn quotas_are_set_asked_for_and_kept_over_a_restart() {
    let mut rig = Rig::start();
    let connection = rig.connect();
    set(&connection, &[("user", Some("a"))], &[("producer_byte_rate", Some(1024.0))]);
    set(&connection, &[("user", None)], &[("request_percentage", Some(12.5))]);
    let both: Parts<'_> = &[("client-id", Some("c")), ("user", Some("a"))];
    set(&connection, both, &[("consumer_byte_rate", Some(9.0)), ("producer_byte_rate", Some(8.0))]);
    set(&connection, both, &[("producer_byte_rate", None), ("request_percentage", None)]);
    set(&connection, &[("ip", Some("10.0.0.1"))], &[("connection_creation_rate", Some(3.0))]);
    let checked = alter(&connection, vec![entry(both, &[("consumer_byte_rate", None)])], true);
    assert_eq!(checked, [(0, String::new())]);
    drop(connection);
    rig.restart(|_| {});
    let connection = rig.connect();
    let user = "user=a producer_byte_rate=1024";
    let both = "user=a client-id=c consumer_byte_rate=9";
    let default = "user=- request_percentage=12.5";
    let address = "ip=10.0.0.1 connection_creation_rate=3";
    let told = |components: &[_], strict| {
        let mut told = describe(&connection, components, strict).expect("a good filter");
        told.sort_unstable();
        told
    };
    assert_eq!(told(&[], false), [address, default, both, user]);
    assert_eq!(told(&[], true), [""; 0]);
    assert_eq!(told(&[("user", 0, Some("a"))], false), [both, user]);
    assert_eq!(told(&[("user", 0, Some("a"))], true), [user]);
    assert_eq!(told(&[("user", 1, None)], false), [default]);
    assert_eq!(told(&[("user", 2, None)], true), [default, user]);
    assert_eq!(told(&[("client-id", 2, None), ("user", 0, Some("a"))], true), [both]);
}

#[test]
fn filters_that_kafka_refuses_are_refused() {
    let rig = Rig::start();
    let connection = rig.connect();
    let invalid = Err(ErrorCode::InvalidRequest.code());
    for components in [
        &[("", 2, None)][..],
        &[("user", 0, None)],
        &[("user", 1, Some("a"))],
        &[("user", 2, Some("a"))],
        &[("user", 3, None)],
        &[("user", 2, None), ("user", 1, None)],
        &[("ip", 2, None), ("client-id", 2, None)],
    ] {
        assert_eq!(describe(&connection, components, false), invalid, "{components:?}");
    }
    let unknown = Err(ErrorCode::UnsupportedVersion.code());
    assert_eq!(describe(&connection, &[("group", 2, None)], false), unknown);
}

#[test]
fn changes_that_kafka_refuses_leave_the_others_alone() {
    let rig = Rig::start();
    let connection = rig.connect();
    let rate = ("producer_byte_rate", Some(5.0));
    let entries = vec![
        entry(&[], &[rate]),
        entry(&[("group", Some("a"))], &[rate]),
        entry(&[("user", Some("b"))], &[rate]),
        entry(&[("user", Some("c"))], &[rate, ("producer_byte_rate", Some(6.0))]),
        entry(&[("user", Some("d"))], &[rate, ("connection_creation_rate", Some(1.0))]),
        entry(&[("user", Some("e"))], &[("producer_byte_rate", Some(0.0))]),
        entry(&[("ip", None)], &[rate]),
        entry(&[("user", Some("f"))], &[rate]),
        // The first change of an entity is made, and told to be wrong.
        entry(&[("user", Some("f"))], &[("producer_byte_rate", Some(7.0))]),
    ];
    let invalid = ErrorCode::InvalidRequest.code();
    let answers = alter(&connection, entries, false);
    let errors: Vec<i16> = answers.iter().map(|(error, _)| *error).collect();
    assert_eq!(errors, [invalid, invalid, 0, invalid, invalid, invalid, invalid, invalid]);
    assert_eq!(answers[4].1, "Invalid configuration key connection_creation_rate");
    assert_eq!(answers[7].1, "Ignoring duplicate entity");
    let left = ["user=b producer_byte_rate=5", "user=f producer_byte_rate=5"];
    assert_eq!(describe(&connection, &[], false).expect("a good filter"), left);
}

fn orders() -> [Topic<'static>; 1] {
    [Topic { name: "orders".into(), topic_id: TopicId::NONE, partitions: 1 }]
}

/// Appends a record of so many bytes. Returns for how long the client is told to wait, in
/// milliseconds.
fn produce(connection: &Connection, bytes: usize) -> i32 {
    let records = Chain::from(Slice::copy_of(&batch(bytes)));
    let partitions = [PartitionProduceData { index: 0, records }];
    let topics = orders();
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request = ProduceRequest { acks: -1, timeout_ms: 30_000, topics, ..Default::default() };
    connection.call(BY_NAME, &request, |response| {
        match response.topics.iter().nth(1) {
            Some(Item::Partition(answer)) => assert_eq!(answer.error_code, ErrorCode::None),
            _ => panic!("one topic and one partition: {response:?}"),
        }
        response.throttle_time_ms
    })
}

/// Reads from the start. Returns for how long the client is told to wait, and the bytes of records,
/// if there is any partition in the answer.
fn fetch(connection: &Connection) -> (i32, Option<usize>) {
    let (topics, partitions) = (orders(), [FetchPartition::new(0, 0, 1 << 20)]);
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request = FetchRequest { max_bytes: 1 << 20, topics, ..FetchRequest::default() };
    connection.call(BY_NAME, &request, |response| {
        assert_eq!(response.error_code, ErrorCode::None);
        let records = match response.topics.iter().nth(1) {
            Some(Item::Partition(answer)) => Some(answer.records.len()),
            _ => None,
        };
        (response.throttle_time_ms, records)
    })
}

/// Asserts that the throttle time in a response has passed since its request was sent.
fn assert_throttled(sent: Instant, told_ms: i32) {
    // The broker rounds to milliseconds.
    let least = Duration::from_millis(u64::try_from(told_ms - 2).expect("positive"));
    assert!(sent.elapsed() >= least, "read after {:?}, told {told_ms} ms", sent.elapsed());
}

#[test]
fn a_producer_over_its_quota_is_answered_and_then_not_read() {
    let rig = Rig::start_with(SHORT);
    let held: Parts<'_> = &[("client-id", Some("held"))];
    set(&rig.connect(), held, &[("producer_byte_rate", Some(10_000.0))]);
    let connection = rig.connect_as("held");
    assert_eq!(produce(&connection, 1_000), 0, "it is within its quota");
    let begun = Instant::now();
    let told_ms = produce(&connection, 30_000);
    assert!((1_000..2_200).contains(&told_ms), "31,000 bytes are three seconds' worth: {told_ms}");
    connection.send(12, &MetadataRequest::default());
    assert_eq!(produce(&rig.connect_as("other"), 30_000), 0, "nobody else pays for it");
    let brokers = connection.receive::<MetadataRequest, _>(12, |response| response.brokers.len());
    assert_eq!(brokers, 1, "its time is up");
    assert_throttled(begun, told_ms);
    // A user's quota comes before that of a client id.
    let user: Parts<'_> = &[("user", Some("ANONYMOUS"))];
    set(&rig.connect(), user, &[("producer_byte_rate", Some(1e9))]);
    assert_eq!(produce(&rig.connect_as("held"), 90_000), 0);
}

/// Reads from the start over a new connection, on the shard of the last one: the other shard hears
/// of what was used there a little later. Returns for how long the client is told to wait.
fn fetch_held_back(rig: &Rig) -> i32 {
    let _on_the_other = rig.connect();
    let (told_ms, records) = fetch(&rig.connect_as("held"));
    assert_eq!(records, None);
    told_ms
}

#[test]
fn a_consumer_over_its_quota_gets_an_empty_answer_that_is_not_counted() {
    let rig = Rig::start_with(&[LONG]);
    let admin = rig.connect();
    assert_eq!(produce(&admin, 90_000), 0);
    let rate = |rate| set(&admin, &[("client-id", None)], &[("consumer_byte_rate", Some(rate))]);
    rate(100.0);
    let connection = rig.connect_as("held");
    let (told_ms, records) = fetch(&rig.connect_as("held"));
    assert!(told_ms == 0 && records.is_some_and(|bytes| bytes > 90_000), "{records:?}");
    for _ in 0..2 {
        let told_ms = fetch_held_back(&rig);
        assert!((500_000..900_000).contains(&told_ms), "the answer was counted: {told_ms}");
    }
    rate(1e6);
    let (told_ms, records) = fetch(&connection);
    assert_eq!(told_ms, 0);
    assert!(records.is_some_and(|bytes| bytes > 90_000), "{records:?}");
}

/// No Fetch brings less than one batch: such a consumer got empty answers for ever.
#[test]
fn a_batch_larger_than_a_quota_gets_through_and_is_waited_for() {
    let rig = Rig::start_with(&[SHORT[0], LONG]);
    let admin = rig.connect();
    assert_eq!(produce(&admin, 30_000), 0);
    let rate = ("consumer_byte_rate", Some(100.0));
    set(&admin, &[("client-id", None)], &[rate]);
    let connection = rig.connect_as("held");
    let (told_ms, records) = fetch(&connection);
    assert!(records.is_some_and(|bytes| bytes > 30_000), "{records:?}");
    assert!((90_000..220_000).contains(&told_ms), "three windows' worth: {told_ms}");
    assert!(fetch_held_back(&rig) > 200_000, "it was counted");
    connection.send(12, &MetadataRequest::default());
    assert!(connection.is_silent(SOON), "nobody reads what it sends");
}

/// Connections are dealt out to the shards in turn, and each shard counts by itself.
#[test]
fn connections_on_all_shards_share_a_quota() {
    let rig = Rig::start_with(&[LONG]);
    set(&rig.connect(), &[("client-id", None)], &[("producer_byte_rate", Some(100.0))]);
    let (one, other) = (rig.connect_as("held"), rig.connect_as("held"));
    let told_ms = produce(&one, 400_000);
    assert!(told_ms > 2_000_000, "{told_ms}");
    let begun = Instant::now();
    let mut told_ms = 0;
    while told_ms == 0 {
        assert!(begun.elapsed() < TIMEOUT, "the other shard does not know");
        told_ms = produce(&other, 10);
    }
    assert!(told_ms > 1_000_000, "{told_ms}");
}

#[test]
fn a_client_pays_for_the_time_of_its_requests() {
    let rig = Rig::start();
    let admin = rig.connect();
    let held: Parts<'_> = &[("client-id", Some("held"))];
    set(&admin, held, &[("request_percentage", Some(1e-6))]);
    let ask = |connection: &Connection| {
        connection.call(12, &MetadataRequest::default(), |response| response.throttle_time_ms)
    };
    let connection = rig.connect_as("held");
    let begun = Instant::now();
    assert_eq!(ask(&connection), 1_000, "one window at most");
    ask(&connection);
    assert_throttled(begun, 1_000);
    assert_eq!(ask(&rig.connect_as("other")), 0);
    set(&admin, held, &[("request_percentage", None)]);
    assert_eq!(ask(&connection), 0);
}

/// A client may use 100 seconds' worth of partitions at once, which is one partition here.
const NARROW: &[&str] =
    &["controller.quota.window.num=1", "controller.quota.window.size.seconds=100"];

/// Makes a topic. Returns the error, and for how long the client is told to wait, in milliseconds.
fn create(connection: &Connection, version: i16, name: &str, partitions: i32) -> (i16, i32) {
    let mut topic = CreatableTopic::default();
    topic.name = name.into();
    topic.num_partitions = partitions;
    topic.replication_factor = 1;
    let mut request = CreateTopicsRequest::default();
    request.topics = vec![topic];
    request.timeout_ms = 30_000;
    connection.call(version, &request, |response| {
        (response.topics[0].error_code, response.throttle_time_ms)
    })
}

#[test]
fn whoever_has_made_too_many_partitions_is_refused_more_or_held_back() {
    let rig = Rig::start_with(NARROW);
    let rate = ("controller_mutation_rate", Some(0.01));
    set(&rig.connect(), &[("client-id", Some("held"))], &[rate]);
    let connection = rig.connect_as("held");
    assert_eq!(create(&connection, 7, "large", 20), (0, 0), "nothing was lacking before");
    let exists = ErrorCode::TopicAlreadyExists.code();
    assert_eq!(create(&connection, 7, "large", 20), (exists, 0), "it says what is wrong first");
    let (error, told_ms) = create(&connection, 7, "next", 1);
    assert_eq!(error, ErrorCode::ThrottlingQuotaExceeded.code());
    assert!((900_000..=1_900_000).contains(&told_ms), "twenty windows' worth: {told_ms}");
    connection.send(12, &MetadataRequest::default());
    assert!(connection.is_silent(SOON), "nobody reads what it sends");
    // On the same shard, a client that does not know the refusal.
    let _on_the_other = rig.connect();
    let older = rig.connect_as("held");
    let (error, told_ms) = create(&older, 5, "next", 1);
    assert!(error == 0 && told_ms > 900_000, "{error}, {told_ms}");
    assert_eq!(create(&rig.connect_as("other"), 7, "free", 20), (0, 0));
}

#[test]
fn partitions_that_are_added_and_deleted_count_too() {
    let rig = Rig::start_with(NARROW);
    rig.create("old", &[]);
    let rate = ("controller_mutation_rate", Some(0.01));
    set(&rig.connect(), &[("client-id", Some("held"))], &[rate]);
    let connection = rig.connect_as("held");
    let mut topic = CreatePartitionsTopic::default();
    (topic.name, topic.count, topic.assignments) = ("orders".into(), 24, None);
    let mut request = CreatePartitionsRequest::default();
    (request.topics, request.timeout_ms) = (vec![topic], 30_000);
    let added = connection.call(3, &request, |response| response.results[0].error_code);
    assert_eq!(added, 0);
    // It makes no topic by the way either, and is not held back for asking.
    let mut wanted = MetadataRequestTopic::default();
    wanted.name = Some("new".into());
    let mut request = MetadataRequest::default();
    (request.topics, request.allow_auto_topic_creation) = (Some(vec![wanted]), true);
    let found = connection
        .call(12, &request, |response| (response.topics[0].error_code, response.throttle_time_ms));
    assert_eq!(found, (ErrorCode::UnknownTopicOrPartition.code(), 0));
    let mut old = DeleteTopicState::default();
    old.name = Some("old".into());
    let mut request = DeleteTopicsRequest::default();
    (request.topics, request.timeout_ms) = (vec![old], 30_000);
    let deleted = connection.call(6, &request, |response| response.responses[0].error_code);
    assert_eq!(deleted, ErrorCode::ThrottlingQuotaExceeded.code());
}

/// Kafka accepts them, leaves them alone for a while and ends them.
#[test]
fn connections_beyond_the_rate_of_their_address_are_ended() {
    let rig = Rig::start_with(SHORT);
    let admin = rig.connect();
    let address: Parts<'_> = &[("ip", Some("127.0.0.1"))];
    let is_served = || {
        let connection = rig.connect();
        let is_sent = connection.try_send(12, &MetadataRequest::default());
        is_sent && !connection.is_ended(TIMEOUT)
    };
    set(&admin, address, &[("connection_creation_rate", Some(5.0))]);
    let served = (0..60).take_while(|_| is_served()).count();
    assert!((5..60).contains(&served), "{served} at once");
    set(&admin, address, &[("connection_creation_rate", None)]);
    assert!((0..20).all(|_| is_served()));
}
