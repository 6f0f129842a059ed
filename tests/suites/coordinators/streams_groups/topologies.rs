//! Internal topics, and topologies that cannot run.

use millrace_net::wire::typed::streams_group_heartbeat::request::{
    CopartitionGroup, Endpoint, Subtopology,
};
use millrace_tests::{
    cluster_admin::partitions_at,
    streams::{internal, reading},
};

use super::*;

fn topology(member: &mut Member) -> &mut Vec<Subtopology> {
    &mut member.join.topology.as_mut().expect("a topology").subtopologies
}

#[test]
fn a_group_waits_for_its_topics_and_follows_them() {
    let (mut broker, at) = start(Options::default(), 1);
    let mut members = [Member::new("a")];
    *topology(&mut members[0]) = word_count(GROUP, "late");
    members[0].join.user_endpoint = Some(filled!(Endpoint { host: "a".into(), port: 1 }));
    for _ in 0..2 {
        members[0].heartbeat(at);
        assert_eq!(members[0].status, "1 Source topics late are missing.");
        broker.kill();
        broker.restart();
        assert_eq!(&*describe(at).group_state, "NotReady");
    }
    assert_eq!(admin(at).list_groups().expect("a list")[0].state, "NotReady");

    create_topic(at, "late", 2);
    settle(at, &mut members);
    assert_eq!((&*members[0].status, members[0].active.len()), ("", 4));
    let configs = admin(at).topic_configs(&["app-changelog"], None, None).expect("a response");
    let mut configs = configs["app-changelog"].as_ref().expect("the changelog").iter();
    assert!(
        configs.any(|it| it.name == "cleanup.policy" && it.value.as_deref() == Some("compact"))
    );

    admin(at).create_partitions("late", 3).expect("more partitions");
    members[0].heartbeat(at);
    assert!(members[0].status.starts_with("2 Existing topic app-changelog"), "{members:?}");
    assert!(members[0].active.is_empty() && members[0].endpoints.is_empty());
    admin(at).delete_topics(&["app-changelog", "app-repartition"]).expect("a response");
    settle(at, &mut members);
    assert_eq!((members[0].active.len(), partitions_at(at, "app-changelog").len()), (6, 3));
}

#[test]
fn a_member_revokes_the_tasks_of_a_topic_that_was_recreated_smaller() {
    let (_broker, at) = start(Options::default(), 3);
    let mut members = [Member::new("a")];
    *topology(&mut members[0]) = vec![reading("0", &[SOURCE])];
    settle(at, &mut members);
    admin(at).delete_topics(&[SOURCE]).expect("a response");
    create_topic(at, SOURCE, 1);
    settle(at, &mut members);
    assert_eq!(counts(&members), [(1, 0)]);
    members[0].active.insert(("0".into(), 1));
    assert_eq!(error_of(at, &members[0].request()), ErrorCode::InvalidRequest);
}

#[test]
fn joins_and_fixed_counts_size_internal_topics_even_in_a_cycle() {
    let (_broker, at) = start(Options::default(), 2);
    create_topic(at, "table", 3);
    let mut members = [Member::new("a")];
    let parts = topology(&mut members[0]);
    parts.push(reading("2", &[]));
    parts[1].source_topics.push("table".into());
    parts[1].state_changelog_topics.push(internal("table", "compact"));
    parts[1].repartition_sink_topics = vec!["back".into(), "fixed".into()];
    parts[0].repartition_source_topics.push(internal("back", "delete"));
    parts[2].repartition_source_topics.push(internal("fixed", "delete"));
    parts[2].repartition_source_topics[0].partitions = 1;
    for part in &mut parts[..2] {
        let both = filled!(CopartitionGroup {
            source_topics: vec![0],
            repartition_source_topics: vec![0]
        });
        part.copartition_groups.push(both);
    }
    settle(at, &mut members);
    let topics = ["app-repartition", "app-changelog", "back", "fixed"];
    assert_eq!(topics.map(|topic| partitions_at(at, topic).len()), [3, 3, 2, 1]);
    assert_eq!(counts(&members), [(6, 0)]);
}

/// A part of the expected message, and a change to the word count.
type Case = (&'static str, fn(&mut Vec<Subtopology>));

const INVALID: [Case; 11] = [
    ("is prohibited", |it| it[1].state_changelog_topics[0].name = "__transaction_state".into()),
    ("invalid", |it| it[1].state_changelog_topics[0].name = "../up".into()),
    ("undefined partition count", |it| it[1].state_changelog_topics[0].partitions = 1),
    ("negative", |it| it[1].repartition_source_topics[0].partitions = -1),
    ("cannot be computed", |it| {
        it[1].repartition_sink_topics = std::mem::take(&mut it[0].repartition_sink_topics);
    }),
    ("invalid index", |it| {
        it[0].copartition_groups.push(filled!(CopartitionGroup { source_topics: vec![-1] }));
    }),
    ("defined twice", |it| it[1].subtopology_id = "0".into()),
    ("input of the topology twice", |it| it.push(reading("2", &[SOURCE]))),
    ("no input topic", |it| it.push(reading("2", &[]))),
    ("longer than 64 bytes", |it| it[0].subtopology_id = "0".repeat(65).into()),
    ("more than 20000", |it| it[0].repartition_sink_topics = vec!["a".into(); 20_000]),
];

#[test]
fn an_invalid_or_changed_topology_is_refused_and_changes_nothing() {
    let (_broker, at) = start(Options::default(), 1);
    let assert_refused = |(reason, change): Case, code: ErrorCode| {
        let (mut member, before) = (Member::new("bad"), describe(at));
        change(topology(&mut member));
        let response = send(at, &member.join);
        assert_eq!(ErrorCode::from_i16(response.error_code), code, "{reason}");
        let message = response.error_message.expect("a reason");
        assert!(message.contains(reason), "{message}");
        assert_eq!(describe(at), before);
    };
    INVALID.into_iter().for_each(|case| assert_refused(case, ErrorCode::StreamsInvalidTopology));
    let pattern: Case = ("Regular expressions", |it| it[0].source_topic_regex.push(".*".into()));
    assert_refused(pattern, ErrorCode::InvalidRequest);
    settle(at, &mut [Member::new("a")]);
    assert_refused(("Topology updates", |it| it.truncate(1)), ErrorCode::InvalidRequest);
    let mut old = Member::new("old");
    old.join.topology.as_mut().expect("a topology").epoch = -1;
    old.heartbeat(at);
    assert!(old.status.starts_with("0 The member's topology epoch -1"), "{}", old.status);
    topology(&mut old).clear();
    assert_eq!(error_of(at, &old.join), ErrorCode::InvalidRequest, "it would avoid topic ACLs");
}

#[test]
fn an_empty_group_takes_a_new_topology_and_keeps_its_offsets() {
    let (mut broker, at) = start(Options::default(), 1);
    let mut members = ["old", "new"].map(Member::new);
    *topology(&mut members[1]) = vec![reading("only", &[SOURCE])];
    settle(at, &mut members[..1]);
    assert_eq!(offsets::commit(at, "old", members[0].epoch, 0), ErrorCode::None);
    members[0].leave(at);
    settle(at, &mut members[1..]);
    assert_eq!(members[1].active, Tasks::from([("only".to_owned(), 0)]));
    let before = describe(at);
    broker.kill();
    broker.restart();
    assert_eq!((describe(at), offsets::committed(at)), (before, 7));
    assert_eq!(error_of(at, &members[0].join), ErrorCode::InvalidRequest);
}

const NOT_READY: [Case; 4] = [
    ("same number of partitions: [{lines=1, wide=2}]", |it| {
        it[0].source_topics.push("wide".into());
        it[0].copartition_groups.push(filled!(CopartitionGroup { source_topics: vec![0, 1] }));
    }),
    ("Creation failed", |it| it[1].state_changelog_topics[0].replication_factor = 3),
    ("Creation failed", |it| it[1].repartition_source_topics[0].partitions = i32::MAX),
    ("Creation failed", |it| it[1].state_changelog_topics[0] = internal("a", &"x".repeat(32_767))),
];

#[test]
fn the_status_says_why_a_group_is_not_ready() {
    let (_broker, at) = start(Options::default(), 1);
    create_topic(at, "wide", 2);
    for (number, (reason, change)) in NOT_READY.into_iter().enumerate() {
        let (group, mut member) = (format!("app-{number}"), Member::default());
        let mut topology = word_count(&group, SOURCE);
        change(&mut topology);
        member.apply(send(at, &join(&group, "a", topology)));
        assert!(member.status.contains(reason) && member.active.is_empty(), "{member:?}");
    }
}
