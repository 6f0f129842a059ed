//! Requests that change many resources at once, whose commands share the metadata log's commits.

use std::{net::SocketAddr, sync::Barrier, thread};

use millrace_net::wire::{
    ErrorCode,
    typed::{
        create_topics::{CreatableTopic, CreateTopicsRequest},
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
    },
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster_admin::ask,
    exchange::filled,
};

const GROUP: i8 = 32;

/// Returns the error code for each of 40 groups.
fn alter_groups(broker: SocketAddr, client: usize) -> Vec<i16> {
    let resource = |number| {
        let name = "consumer.session.timeout.ms".into();
        filled!(AlterConfigsResource {
            resource_type: GROUP,
            resource_name: format!("group-{client}-{number}").into(),
            configs: vec![filled!(AlterableConfig { name: name, value: Some("50000".into()) })]
        })
    };
    let resources = (0..40).map(resource).collect();
    let request = filled!(IncrementalAlterConfigsRequest { resources: resources });
    ask(broker, 1, &request, |it| it.responses.iter().map(|it| it.error_code).collect())
}

#[test]
fn many_long_requests_do_not_overflow_the_metadata_queue() {
    alter_from_many_clients(2);
}

#[test]
fn many_shards_do_not_overflow_the_metadata_queue() {
    alter_from_many_clients(48);
}

fn alter_from_many_clients(shards: usize) {
    const CLIENTS: usize = 100;
    let broker = Broker::start(Options::default().with_shards(shards));
    let (address, start) = (broker.address(), &Barrier::new(CLIENTS));
    thread::scope(|scope| {
        for client in 0..CLIENTS {
            scope.spawn(move || {
                start.wait();
                assert_eq!(alter_groups(address, client), [0; 40]);
            });
        }
    });
}

#[test]
fn the_first_of_two_colliding_topics_in_a_request_is_created() {
    let broker = Broker::start(Options::default().with_shards(2));
    let topic = |name: String| {
        filled!(CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1 })
    };
    let names = (0..20).flat_map(|number| [format!("a.{number}"), format!("a_{number}")]);
    let topics = names.map(topic).collect();
    let request = filled!(CreateTopicsRequest { topics: topics, timeout_ms: 60_000 });
    let errors: Vec<_> =
        ask(broker.address(), 7, &request, |it| it.topics.iter().map(|it| it.error_code).collect());
    assert_eq!(errors, [0, ErrorCode::InvalidTopicException.code()].repeat(20));
}
