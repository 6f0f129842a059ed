//! Members hear of a change soon, unless the operator has set their heartbeat interval.

use std::net::SocketAddr;

use millrace_net::wire::typed::{
    consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
    incremental_alter_configs::{
        AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    },
    share_group_heartbeat::ShareGroupHeartbeatRequest,
    streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, Topology},
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::eventually,
    cluster_admin::ask,
    filled,
    wire::Connection,
};

use super::{Pipeline, TOPIC, await_coordinator};

const PROTOCOLS: [&str; 3] = ["consumer", "share", "streams"];
const GROUP_RESOURCE: i8 = 32;

pub(super) fn start(settings: &[(String, &str)]) -> Broker {
    let options = Options::default().with_shards(1).with("offsets.topic.num.partitions", "1");
    let broker = Broker::start(settings.iter().fold(options, |all, it| all.with(&it.0, it.1)));
    Connection::open(broker.address())
        .and_then(|mut it| it.create_topic(TOPIC, 1))
        .expect("a topic");
    await_coordinator(broker.address());
    broker
}

pub(super) fn joining(group: &str) -> ConsumerGroupHeartbeatRequest {
    filled!(ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 600_000,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
    })
}

/// What a new member of each protocol is told. Its group has the name of the protocol.
fn intervals(broker: SocketAddr) -> [i32; 3] {
    let share = filled!(ShareGroupHeartbeatRequest {
        group_id: "share".into(),
        member_id: "m".into(),
        subscribed_topic_names: Some(vec![TOPIC.into()]),
    });
    let part =
        filled!(Subtopology { subtopology_id: "0".into(), source_topics: vec![TOPIC.into()] });
    let streams = filled!(StreamsGroupHeartbeatRequest {
        group_id: "streams".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 600_000,
        topology: Some(filled!(Topology { subtopologies: vec![part] })),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("p".into()),
    });
    let told = [
        ask(broker, 1, &joining("consumer"), |it| (it.error_code, it.heartbeat_interval_ms)),
        ask(broker, 1, &share, |it| (it.error_code, it.heartbeat_interval_ms)),
        ask(broker, 0, &streams, |it| (it.error_code, it.heartbeat_interval_ms)),
    ];
    assert_eq!(told.map(|it| it.0), [0; 3]);
    told.map(|it| it.1)
}

#[test]
fn few_members_get_a_short_interval_and_many_a_longer_one() {
    let broker = start(&[]);
    assert_eq!(intervals(broker.address()), [100; 3]);
    let (mut link, mut last) = (Pipeline::open(broker.address()), 0);
    // A group changes for as long as its member sends no further heartbeat.
    for batch in 0..20 {
        (0..20).for_each(|index| link.send(1, &joining(&format!("{batch}-{index}"))));
        for _ in 0..20 {
            last =
                link.receive::<ConsumerGroupHeartbeatRequest, _>(1, |it| it.heartbeat_interval_ms);
        }
    }
    assert_eq!(last, 403 / 2);
}

#[test]
fn a_streams_group_gets_the_full_interval_to_wait_for_its_source_topic() {
    let broker = start(&[]);
    Connection::open(broker.address()).and_then(|mut it| it.delete_topic(TOPIC)).expect("deleted");
    assert_eq!(intervals(broker.address()), [100, 100, 5_000]);
}

#[test]
fn an_interval_or_a_minimum_that_the_operator_has_set_holds() {
    let of_broker = PROTOCOLS.map(|it| (format!("group.{it}.heartbeat.interval.ms"), "5000"));
    assert_eq!(intervals(start(&of_broker).address()), [5_000; 3]);
    let minimum = PROTOCOLS.map(|it| (format!("group.{it}.min.heartbeat.interval.ms"), "700"));
    let broker = start(&minimum);
    assert_eq!(intervals(broker.address()), [700; 3]);
    let resources = PROTOCOLS.map(|protocol| {
        let name = format!("{protocol}.heartbeat.interval.ms");
        let set =
            filled!(AlterableConfig { name: name.as_str().into(), value: Some("6000".into()) });
        filled!(AlterConfigsResource {
            resource_type: GROUP_RESOURCE,
            resource_name: protocol.into(),
            configs: vec![set],
        })
    });
    let request = filled!(IncrementalAlterConfigsRequest { resources: resources.into() });
    ask(broker.address(), 1, &request, |it| {
        assert!(it.responses.iter().all(|it| it.error_code == 0))
    });
    eventually("the groups' settings hold", || {
        (intervals(broker.address()) == [6_000; 3]).then_some(())
    });
}
