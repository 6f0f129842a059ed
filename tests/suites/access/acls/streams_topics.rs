//! The broker creates the internal topics of a streams group with its member's permissions.

use millrace_engine::acl::{
    CLUSTER_NAME,
    Operation::{Create, Describe, Read},
    PermissionType::Allow,
    ResourceType::{self, Group, Topic},
};
use millrace_net::wire::typed::find_coordinator::FindCoordinatorRequest;
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    filled,
    streams::{describe, join, word_count},
};

use super::{Client, acl, name_of, secure};

#[test]
fn a_member_creates_only_the_internal_topics_that_it_may() {
    let mut cluster = Cluster::configure(&["127.0.0.1"], 1, &STEADY);
    let address = secure(cluster.node(1), ["app"]);
    cluster.start_all();
    let mut root = Client::anonymous(cluster.node(1).address());
    root.link.create_topic("lines", 1).expect("a topic");
    root.ask(3, &filled!(FindCoordinatorRequest { key: "app".into() }));
    let mut allow = |operation, on| root.create(vec![acl(Allow, "app", operation, on)]);
    let mut user = Client::login(address, "app");
    let request = join("app", "m", word_count("app", "lines"));
    allow(Read, Group.named("app"));
    allow(Describe, Topic.named("lines"));
    allow(Describe, Topic.named("app-repartition"));
    assert_eq!(name_of(user.ask(0, &request).error_code), "TOPIC_AUTHORIZATION_FAILED");

    allow(Describe, Topic.named("app-changelog"));
    allow(Create, Topic.named("app-repartition"));
    let detail = "Internal topics are missing: app-changelog; \
                  Unauthorized to CREATE on topics app-changelog.";
    eventually("only the forbidden topic is missing", || {
        user.ask(0, &request).status?.into_iter().find(|it| &*it.status_detail == detail)
    });
    assert!(
        !cluster.admin().metadata(None).expect("metadata").topics.contains_key("app-changelog")
    );

    allow(Create, ResourceType::Cluster.named(CLUSTER_NAME));
    eventually("the group is ready", || {
        assert_eq!(user.ask(0, &request).error_code, 0);
        let state = user.ask(0, &describe(&["app"])).groups.remove(0).group_state;
        ["Assigning", "Stable"].contains(&&*state).then_some(())
    });
}
