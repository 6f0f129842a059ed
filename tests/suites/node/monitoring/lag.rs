//! Consumer lag beside groups that have finished or were abandoned.

use std::{
    thread,
    time::{Duration, SystemTime},
};

use millrace_net::client::{
    config::{ClientConfig, ConsumerConfig},
    consumer::Consumer,
};
use millrace_tests::{
    cluster_records::librdkafka, speed::TIMEOUT, transactions::init_producer, wire::Connection,
};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};

use super::*;

fn admin(broker: &Broker) -> Admin {
    Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it listens")
}

/// Creates the topic `t`.
fn create(broker: &Broker, partitions: i32) -> Connection {
    let mut link = Connection::open(broker.address()).expect("it listens");
    link.create_topic_with("t", partitions, &[("retention.ms", "-1")]).expect("created");
    link
}

fn lag(unit: &str, group: &str) -> String {
    format!(r#"millrace_group_lag_{unit}{{group="{group}",topic="t"}}"#)
}

/// The requests of `api` during the next `count` measurements or more, per measurement.
fn per_measurement(listener: &Listener, api: &str, count: f64) -> f64 {
    let requests = || {
        let page = listener.scrape();
        let name = |api| format!(r#"millrace_request_duration_seconds_count{{api="{api}"}}"#);
        ["ListGroups", api].map(|api| page[&name(api)])
    };
    let before = requests();
    let is_later = |it: &[f64; 2]| it[0] >= before[0] + count;
    let after = eventually("lag is measured again", || Some(requests()).filter(is_later));
    (after[1] - before[1]) / (after[0] - before[0])
}

#[test]
fn a_group_before_a_trailing_marker_has_no_age_and_costs_no_more_fetches() {
    let (broker, listener) = start_broker(&[("transaction.state.log.num.partitions", "1")]);
    let mut link = create(&broker, 1);
    init_producer(broker.address(), "warm-up").expect("the coordinator has loaded");
    let mut config = librdkafka(&broker.bootstrap());
    let producer: BaseProducer = config.set("transactional.id", "p").create().expect("a producer");
    producer.init_transactions(TIMEOUT).expect("a producer ID");
    producer.begin_transaction().expect("it begins");
    producer.send(BaseRecord::to("t").key("key").payload("value")).expect("it is queued");
    producer.commit_transaction(TIMEOUT).expect("it commits");
    commit(&mut admin(&broker), "done", "t", &[1]);
    listener.wait_for(&lag("records", "done"), Some(1.0));
    listener.wait_for(&lag("seconds", "done"), Some(0.0));
    eventually("no more fetches", || {
        (per_measurement(&listener, "Fetch", 3.0) == 0.0).then_some(())
    });

    // This record has a timestamp of 1970.
    link.produce("t", 0, b"value").expect("acknowledged");
    eventually("an age", || listener.value(&lag("seconds", "done")).filter(|it| *it > 1e9));
}

#[test]
fn a_group_whose_unread_records_were_deleted_has_no_age() {
    let (broker, listener) = start_broker(&[("log.retention.check.interval.ms", "100")]);
    let mut link = Connection::open(broker.address()).expect("it listens");
    link.create_topic_with("t", 1, &[("retention.ms", "1")]).expect("created");
    link.produce("t", 0, b"value").expect("acknowledged");
    eventually("the record expires", || link.start_offset("t", 0).ok().filter(|it| *it == 1));
    commit(&mut admin(&broker), "late", "t", &[0]);
    listener.wait_for(&lag("records", "late"), Some(1.0));
    listener.wait_for(&lag("seconds", "late"), Some(0.0));
}

#[test]
fn the_oldest_of_many_partitions_is_found_within_four_measurements() {
    find_the_oldest(200);
}

#[test]
#[ignore = "long: 3,000 partitions"]
fn the_oldest_of_thousands_of_partitions_is_found_within_four_measurements() {
    find_the_oldest(3_000);
}

/// A group moves in all partitions. The last two have fewer records than the others, and from
/// offset 10 on theirs are one and two hours old.
fn find_the_oldest(partitions: i32) {
    const MEASUREMENTS: &str = r#"millrace_request_duration_seconds_count{api="ListGroups"}"#;
    let (broker, listener) = start_broker(&[]);
    create(&broker, partitions);
    let producer = producer(&broker.bootstrap(), &[("linger.ms", "200")]);
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    let now_ms = i64::try_from(now.as_millis()).expect("a plausible time");
    for partition in 0..partitions {
        let hours = i64::from(partition + 3 - partitions).max(0);
        for offset in 0..if hours > 0 { 20 } else { 30 } {
            let timestamp_ms = Some(now_ms - if offset < 10 { 0 } else { hours * 3_600_000 });
            let record = ProducerRecord { timestamp_ms, ..record("t", partition, b"v") };
            producer.send(&record, None).expect("it is queued");
        }
    }
    producer.flush();
    let mut admin = admin(&broker);
    let mut steps = (0..10).cycle();
    // The offsets of the last two partitions begin at `last`.
    let mut advance = |group: &str, last: [i64; 2]| {
        let step = steps.next().expect("it cycles");
        let starts = (2..partitions).map(|_| 0).chain(last);
        commit(&mut admin, group, "t", &Vec::from_iter(starts.map(|start| start + step)));
        listener.scrape()
    };
    // It starts far behind, catches up, falls behind in two partitions, and catches up in one.
    let mut first_lag = None;
    eventually("the group is seen to be in use", || {
        let lag = *advance("g", [10, 0]).get(&lag("records", "g"))?;
        (*first_lag.get_or_insert(lag) - lag != 0.0).then_some(())
    });
    for (last, hours) in [([10, 0], 1.0), ([0, 0], 0.0), ([10, 10], 2.0), ([10, 20], 1.0)] {
        advance("g", last);
        let before = listener.scrape()[MEASUREMENTS];
        // The fifth begins after the fourth has ended.
        let is_later = |page: &BTreeMap<String, f64>| page[MEASUREMENTS] >= before + 5.0;
        let page = eventually("four measurements", || Some(advance("g", last)).filter(is_later));
        let seconds = page[&lag("seconds", "g")];
        assert!((0.0..3_600.0).contains(&(seconds - hours * 3_600.0)), "{last:?}: {seconds}");
    }
}

#[test]
fn groups_in_use_keep_fresh_series_beside_abandoned_ones() {
    beside_abandoned_groups(100, 1, &[("millrace.metrics.max.groups", "2")]);
}

#[test]
#[ignore = "long: 2,000 groups, measured every 5 s"]
fn groups_in_use_keep_fresh_series_with_the_default_settings() {
    beside_abandoned_groups(2_000, 48, &[(QUICK_LAG.0, "5000")]);
}

fn beside_abandoned_groups(count: u16, partitions: u8, settings: &[(&str, &str)]) {
    let settings = [settings, &[("group.initial.rebalance.delay.ms", "0")]].concat();
    let (broker, listener) = start_broker(&settings);
    let mut link = create(&broker, partitions.into());
    (0..5).for_each(|_| _ = link.produce("t", 0, b"value").expect("acknowledged"));
    thread::scope(|scope| {
        for first in 0..10 {
            let (mut admin, offsets) = (admin(&broker), vec![0; partitions.into()]);
            let ids = (first..count).step_by(10).map(|number| format!("dead-{number}"));
            scope.spawn(move || ids.for_each(|id| commit(&mut admin, &id, "t", &offsets)));
        }
    });
    let mut admin = admin(&broker);
    commit(&mut admin, "joined", "t", &[4]);
    let mut config = ConsumerConfig::new(broker.bootstrap());
    for (name, value) in [("group.id", "joined"), ("enable.auto.commit", "false")] {
        config.set(name, value).expect(name);
    }
    let mut consumer = Consumer::connect(config).expect("it listens");
    consumer.subscribe(&["t"]).expect("it has a group");
    eventually("it has joined", || consumer.poll(Duration::from_millis(100)).ok()?.pop());
    listener.wait_for(&lag("records", "joined"), Some(1.0));

    // Offsets beyond the end give this group the least lag of all.
    let mut offset = 5;
    eventually("a group that only commits has a series", || {
        offset += 1;
        commit(&mut admin, "assigned", "t", &[offset]);
        listener.value(&lag("records", "assigned"))
    });
    eventually("a measurement reads few of the abandoned groups", || {
        // A request has up to 30 groups, and one is for those in use.
        (per_measurement(&listener, "OffsetFetch", 3.0) < f64::from(1 + count / 50)).then_some(())
    });

    // The lag of a group whose consumers have stopped is what an alert needs most.
    consumer.close().expect("it leaves");
    listener.wait_for(r#"millrace_group_members{group="joined"}"#, Some(0.0));
    link.produce("t", 0, b"value").expect("acknowledged");
    listener.wait_for(&lag("records", "joined"), Some(2.0));
}

#[test]
fn unused_groups_cost_no_requests_of_their_own_and_lose_their_series_when_deleted() {
    let (broker, listener) = start_broker(&[]);
    create(&broker, 1);
    let mut admin = admin(&broker);
    for id in ["first", "second"] {
        commit(&mut admin, id, "t", &[0]);
        listener.wait_for(&lag("records", id), Some(0.0));
    }
    assert_eq!(per_measurement(&listener, "FindCoordinator", 3.0), 0.0);
    admin.delete_group("first").expect("deleted");
    listener.wait_for(&lag("records", "first"), None);
}
