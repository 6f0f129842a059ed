//! Responses with thousands of entries are whole, and cause no long turn of their shard.

use std::thread;

use millrace_net::wire::typed::{
    describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
    list_transactions::ListTransactionsRequest,
    metadata::{MetadataRequest, MetadataRequestTopic},
};
use millrace_tests::{
    cluster_admin::ask, exchange::filled, kernel::cpu_turns, transactions::init_producer,
    wire::Connection,
};

use super::*;

const TOPIC: i8 = 2;
const GROUP: i8 = 32;

fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("name-{number}")).collect()
}

fn settings_of(kind: i8, names: &[String]) -> DescribeConfigsRequest {
    let resources = names.iter().map(|name| {
        filled!(DescribeConfigsResource { resource_type: kind, resource_name: (&**name).into() })
    });
    filled!(DescribeConfigsRequest { resources: resources.collect(), include_synonyms: true })
}

/// Panics unless each resource has the settings that a request for the first alone returns.
fn assert_whole_settings(broker: &Broker, version: i16, kind: i8, names: &[String]) {
    let describe =
        |names| ask(broker.address(), version, &settings_of(kind, names), |it| it.results);
    let (one, all) = (describe(&names[..1]).remove(0), describe(names));
    assert!(!one.configs.is_empty());
    assert!(all.iter().map(|it| it.resource_name.as_str()).eq(names));
    assert_eq!(all.iter().filter(|it| it.configs != one.configs).count(), 0);
}

/// Whether `request` can be served without a turn that takes much of its CPU time.
fn has_short_turns(broker: &Broker, listener: &Listener, request: impl Fn()) -> bool {
    const TURNS: &str = "millrace_shard_long_turn_seconds";
    let cpu_seconds = || cpu_turns(broker.pid()).expect("it runs").0 as f64 / 1e6;
    let longer_than = |page: BTreeMap<String, f64>, seconds: f64| {
        let buckets = page.iter().filter_map(|(name, count)| {
            let bound: f64 = name.strip_prefix(TURNS)?.split('"').nth(1)?.parse().ok()?;
            (bound >= seconds).then_some(*count)
        });
        page[&format!("{TURNS}_count")] - buckets.reduce(f64::min).expect("the last bucket")
    };
    // A periodic task may disturb an attempt.
    (0..5).any(|_| {
        let (before, start) = (listener.scrape(), cpu_seconds());
        request();
        let limit = (cpu_seconds() - start) / 8.0;
        let long = longer_than(listener.scrape(), limit) - longer_than(before, limit);
        println!("{long} turns took more than {limit} s");
        long == 0.0
    })
}

#[test]
fn wide_responses_are_whole_in_both_encodings() {
    let (broker, _) = start_broker(&[("auto.create.topics.enable", "false")]);
    let names = names(4_000);
    for version in [1, 4] {
        assert_whole_settings(&broker, version, GROUP, &names[..200]);
    }
    let topics =
        names.iter().map(|it| filled!(MetadataRequestTopic { name: Some((&**it).into()) }));
    let request = filled!(MetadataRequest { topics: Some(topics.collect()) });
    for version in [4, 12] {
        let topics = ask(broker.address(), version, &request, |it| it.topics);
        assert!(topics.iter().filter_map(|it| it.name.as_deref()).eq(&names));
    }
}

#[test]
#[ignore = "long: creates 8,000 topics"]
fn thousands_of_topics_are_described_in_short_turns() {
    let (broker, listener) = start_broker(&[]);
    let (at, names) = (broker.address(), names(8_000));
    thread::scope(|scope| {
        for some in names.chunks(250) {
            let mut link = Connection::open(at).expect("it listens");
            scope.spawn(move || some.iter().for_each(|it| link.create_topic(it, 1).expect(it)));
        }
    });
    let all = filled!(MetadataRequest { topics: None });
    let metadata = || assert_eq!(ask(at, 12, &all, |it| it.topics.len()), names.len());
    let is_metadata_short = has_short_turns(&broker, &listener, metadata);
    assert!(has_short_turns(&broker, &listener, || assert_whole_settings(
        &broker, 4, TOPIC, &names
    )));
    assert!(is_metadata_short);
}

#[test]
#[ignore = "long: stores 66 MB of transactional IDs"]
fn transactions_are_listed_as_long_as_the_encoded_response_fits() {
    const IDS: usize = 16_500;
    let (broker, _) = start_broker(&[]);
    let at = broker.address();
    thread::scope(|scope| {
        for first in 0..32 {
            let ids = (first..IDS).step_by(32).map(|number| format!("{number:04000}"));
            scope.spawn(move || ids.for_each(|id| _ = init_producer(at, &id).expect("an ID")));
        }
    });
    let request = ListTransactionsRequest::default();
    assert_eq!(ask(at, 0, &request, |it| (it.error_code, it.transaction_states.len())), (0, IDS));
}
