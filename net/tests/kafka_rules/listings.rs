//! Listings of resources with settings, and of transactions before there are any.
//! All answers are those of Apache Kafka 4.2.

use millrace_net::wire::{
    ErrorCode,
    typed::{
        describe_transactions::DescribeTransactionsRequest,
        list_config_resources::ListConfigResourcesRequest,
        list_transactions::ListTransactionsRequest,
    },
};

use crate::{
    internal_topics::find,
    rig::{Connection, Rig},
};

/// Kafka's types of resources.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;

/// The error code, and type and name of each resource.
fn list(link: &Connection, version: i16, types: &[i8]) -> (i16, Vec<(i8, String)>) {
    let mut request = ListConfigResourcesRequest::default();
    request.resource_types = types.to_vec();
    link.call(version, &request, |response| {
        let resources = response.config_resources.iter();
        let resources = resources.map(|it| (it.resource_type, it.resource_name.to_string()));
        (response.error_code, resources.collect())
    })
}

#[test]
fn topics_and_the_broker_have_settings() {
    let rig = Rig::start_with(&["node.id=7"]);
    rig.create("a", &[]);
    let link = rig.connect();
    let [broker, logger] = [BROKER, BROKER_LOGGER].map(|it| (it, "7".to_owned()));
    let topics = ["a", "orders"].map(|name| (TOPIC, name.to_owned()));
    let both = [&[broker.clone()][..], &topics].concat();
    assert_eq!(list(&link, 1, &[TOPIC, BROKER, TOPIC]), (0, both));
    let all = [&[broker.clone(), logger.clone()][..], &topics].concat();
    assert_eq!(list(&link, 1, &[]), (0, all));
    assert_eq!(list(&link, 1, &[BROKER_LOGGER]), (0, vec![logger]));
    assert_eq!(list(&link, 1, &[TOPIC]), (0, topics.to_vec()));
    assert_eq!(list(&link, 1, &[BROKER]), (0, vec![broker]));
    assert_eq!(list(&link, 1, &[CLIENT_METRICS]), (0, vec![]));
    let unsupported = ErrorCode::UnsupportedVersion.code();
    for unknown in [0, 3, 64, -1] {
        assert_eq!(list(&link, 1, &[TOPIC, unknown]), (unsupported, vec![]));
    }
    // It asked for subscriptions to clients' metrics alone.
    assert_eq!(list(&link, 0, &[]), (0, vec![]));
}

#[test]
fn an_unknown_transactional_id_is_not_described_or_listed() {
    let rig = Rig::start();
    let link = rig.connect();
    assert_eq!(find(&link, 6, 1, &["x"])[0].0, 0);
    let mut request = DescribeTransactionsRequest::default();
    request.transactional_ids = vec!["x".into(), "".into()];
    let told = link.call(0, &request, |response| {
        let states = response.transaction_states.iter();
        let told = states.map(|state| (state.transactional_id.to_string(), state.error_code));
        told.collect::<Vec<_>>()
    });
    let unknown = ErrorCode::TransactionalIdNotFound.code();
    let invalid = ErrorCode::InvalidRequest.code();
    assert_eq!(told, [("x".to_owned(), unknown), (String::new(), invalid)]);

    for version in 0..=2 {
        let mut request = ListTransactionsRequest::default();
        request.state_filters = ["ongoing", "Ongoing", "Bar", "Bar"].map(Into::into).into();
        link.call(version, &request, |response| {
            assert_eq!((response.error_code, response.transaction_states.len()), (0, 0));
            let unknown = response.unknown_state_filters.iter().map(ToString::to_string);
            assert_eq!(unknown.collect::<Vec<_>>(), ["Bar", "ongoing"], "{version}");
        });
    }
}
