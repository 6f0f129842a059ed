//! The user who names a dead-letter topic needs the permissions that the broker then uses.

use millrace_engine::acl::{
    Operation::{AlterConfigs, Create, Write},
    PermissionType::Allow,
    ResourceType::{Group, Topic},
};
use millrace_net::wire::typed::{alter_configs as old, incremental_alter_configs as new};
use millrace_tests::{cluster::Cluster, cluster_admin::STEADY, filled};

use super::{Client, acl, name_of, secure};

const NAME: &str = "errors.deadletterqueue.topic.name";

/// The errors of IncrementalAlterConfigs and of AlterConfigs.
fn set(user: &mut Client, topic: &str) -> [&'static str; 2] {
    let first = filled!(new::AlterConfigsResource {
        resource_type: 32,
        resource_name: "g".into(),
        configs: vec![filled!(new::AlterableConfig {
            name: NAME.into(),
            value: Some(topic.into())
        })],
    });
    let second = filled!(old::AlterConfigsResource {
        resource_type: 32,
        resource_name: "g".into(),
        configs: vec![filled!(old::AlterableConfig {
            name: NAME.into(),
            value: Some(topic.into())
        })],
    });
    let first = filled!(new::IncrementalAlterConfigsRequest { resources: vec![first] });
    let second = filled!(old::AlterConfigsRequest { resources: vec![second] });
    [user.ask(1, &first).responses[0].error_code, user.ask(2, &second).responses[0].error_code]
        .map(name_of)
}

#[test]
fn naming_a_dead_letter_topic_needs_write_and_for_a_missing_one_create() {
    let settings = [&STEADY[..], &[("errors.deadletterqueue.auto.create.topics.enable", "true")]];
    let mut cluster = Cluster::configure(&["127.0.0.1"], 1, &settings.concat());
    let address = secure(cluster.node(1), ["app"]);
    cluster.start_all();
    let mut root = Client::anonymous(cluster.node(1).address());
    root.link.create_topic("dlq.old", 1).expect("a topic");
    root.create(vec![acl(Allow, "app", AlterConfigs, Group.named("g"))]);
    let (mut user, denied, allowed) =
        (Client::login(address, "app"), ["TOPIC_AUTHORIZATION_FAILED"; 2], ["NONE"; 2]);
    assert_eq!(set(&mut user, "dlq.old"), denied);
    assert_eq!(set(&mut root, "dlq.old"), allowed);
    assert_eq!([set(&mut user, "dlq.old"), set(&mut user, "")], [allowed; 2], "no new topic");

    root.create(vec![acl(Allow, "app", Write, Topic.named("dlq.*"))]);
    assert_eq!([set(&mut user, "dlq.old"), set(&mut user, "dlq.new")], [allowed, denied]);
    root.create(vec![acl(Allow, "app", Create, Topic.named("dlq.new"))]);
    assert_eq!(set(&mut user, "dlq.new"), allowed);
}
