//! Streams groups (KIP-1071): heartbeats, topologies, commits and descriptions.

use kafka_wire::{
    DeleteGroupsRequest, ListGroupsRequest, StreamsGroupHeartbeatRequest as Request,
    streams_group_heartbeat_request::{CopartitionGroup, Endpoint, Subtopology},
};
use millrace_tests::streams::{describe, heartbeat, internal, join, owning, reading, word_count};

use super::{
    Topic,
    alterations::{SET, altering},
    commits,
    configs::{GROUP, TOPIC, about},
    consumer_groups, groups,
};
use crate::{filled::filled, session::Session};

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "streamed", 2, &[]);
    Topic::make(session, "streamed-wide", 3, &[]);
    groups::await_coordinator(session);
    join_and_leave(session);
    refuse(session);
    topologies(session);
    standbys(session);
    rebalance(session, &topic);
    static_members(session);
    settings(session);
    administer(session, &topic);
}

fn joining(group: &str, member: &str) -> Request {
    join(group, member, vec![reading("0", &["streamed"])])
}

fn join_and_leave(session: &mut Session) {
    let epoch = session.call("join", 0, &joining("app", "m")).member_epoch;
    let staying = || heartbeat("app", "m", epoch);
    session.call("heartbeat", 0, &staying());
    session.call("report its tasks", 0, &owning(staying(), &[("0", 0), ("0", 1)], &[]));
    session.call("report an unknown subtopology", 0, &owning(staying(), &[("9", 0)], &[]));
    session.call("report an unknown partition", 0, &owning(staying(), &[("0", 2)], &[]));
    session.call("heartbeat with a future epoch", 0, &heartbeat("app", "m", 9));
    session.call("heartbeat with an old epoch", 0, &heartbeat("app", "m", 1));
    session.call("heartbeat of an unknown member", 0, &heartbeat("app", "n", 1));
    session.call("join again", 0, &joining("app", "m"));
    let other = || join("app", "n", vec![reading("0", &["streamed-wide"])]);
    session.call("join with another topology", 0, &other());
    let mut request = staying();
    request.shutdown_application = true;
    session.call("request a shutdown", 0, &request);
    session.call("heartbeat during a shutdown", 0, &staying());
    session.call("leave", 0, &heartbeat("app", "m", -1));
    session.call("leave twice", 0, &heartbeat("app", "m", -1));
    session.call("describe an empty group", 0, &describe(&["app"]));
    session.call("join after a shutdown", 0, &joining("app", "m"));
    session.ask(0, &heartbeat("app", "m", -1));
    session.call("join an empty group with another topology", 0, &other());
    session.ask(0, &heartbeat("app", "n", -1));
    session.call("heartbeat in an unknown group", 0, &heartbeat("nobodys", "m", 1));
    session.call("leave an unknown group", 0, &heartbeat("nobodys", "m", -1));
}

type Change<T> = (&'static str, fn(&mut T));

const REQUESTS: [Change<Request>; 11] = [
    ("without a group", |it| it.group_id = "".into()),
    ("without a member ID", |it| it.member_id = " ".into()),
    ("with an empty instance ID", |it| it.instance_id = Some("".into())),
    ("with an empty rack", |it| it.rack_id = Some("".into())),
    ("without a rebalance timeout", |it| it.rebalance_timeout_ms = -1),
    ("without a topology", |it| it.topology = None),
    ("without a list of standby tasks", |it| it.standby_tasks = None),
    ("with tasks", |it| *it = owning(it.clone(), &[("0", 0)], &[])),
    ("with epoch 1", |it| it.member_epoch = 1),
    ("with epoch -2", |it| it.member_epoch = -2),
    ("with epoch -3", |it| it.member_epoch = -3),
];

fn refuse(session: &mut Session) {
    for (case, change) in REQUESTS {
        let mut request = joining("refused-app", "m");
        change(&mut request);
        session.call(&format!("join {case}"), 0, &request);
    }
    let mut request = heartbeat("refused-app", "m", 1);
    request.active_tasks = Some(Vec::new());
    session.call("report only active tasks", 0, &request);
}

/// Changes to a word count.
const TOPOLOGIES: [Change<Vec<Subtopology>>; 14] = [
    ("a pattern", |it| it[0].source_topic_regex = vec!["s.*".into()]),
    ("a missing source", |it| it[0].source_topics = vec!["nobodys".into()]),
    ("five missing sources", |it| {
        it[0].source_topics = ["no-e", "no-d", "no-c", "no-b", "no-a"].map(Into::into).into();
    }),
    ("the offsets topic", |it| it[0].source_topics = vec!["__consumer_offsets".into()]),
    ("an invalid topic name", |it| it[1].state_changelog_topics[0].name = "a b".into()),
    ("a sized changelog", |it| it[1].state_changelog_topics[0].partitions = 2),
    ("a changelog of another size", |it| {
        it[1].state_changelog_topics[0].name = "streamed-wide".into();
    }),
    ("an unwritten repartition topic", |it| it[0].repartition_sink_topics.clear()),
    ("a cycle without a source", |it| {
        it[1].repartition_sink_topics = std::mem::take(&mut it[0].repartition_sink_topics);
    }),
    ("a join of unequal topics", |it| {
        it[0].source_topics.push("streamed-wide".into());
        it[0].copartition_groups = vec![filled!(CopartitionGroup { source_topics: vec![0, 1] })];
    }),
    ("no subtopology", Vec::clear),
    ("a malformed copartition group", |it| {
        it[0].copartition_groups = vec![filled!(CopartitionGroup { source_topics: vec![7] })];
    }),
    ("a malformed list of subtopologies", |it| it[1].subtopology_id = "0".into()),
    ("a source that is read twice", |it| {
        *it = vec![reading("0", &["streamed"]), reading("1", &["streamed"])];
    }),
];

/// Changes after which a word count still runs.
const RUNNABLE: [Change<Vec<Subtopology>>; 4] = [
    ("internal topics", |_| {}),
    ("a fixed partition count", |it| it[1].repartition_source_topics[0].partitions = 5),
    ("a join after a repartition", |it| {
        it[1].source_topics.push("streamed-wide".into());
        it[1].copartition_groups = vec![filled!(CopartitionGroup {
            source_topics: vec![0],
            repartition_source_topics: vec![0],
        })];
    }),
    ("the cycle of a foreign-key join", |it| {
        it[1].source_topics.push("streamed-wide".into());
        it[1].repartition_sink_topics.push("streamed-back".into());
        it[0].repartition_source_topics.push(internal("streamed-back", "delete"));
    }),
];

fn topologies(session: &mut Session) {
    let changed = |group: &str, change: fn(&mut Vec<Subtopology>)| {
        let mut topology = word_count(group, "streamed");
        change(&mut topology);
        join(group, "m", topology)
    };
    for (number, (case, change)) in TOPOLOGIES.into_iter().enumerate() {
        session.call(&format!("join with {case}"), 0, &changed(&format!("bad-{number}"), change));
    }
    session.call("describe a group that is not ready", 0, &describe(&["bad-1"]));
    for (number, (case, change)) in RUNNABLE.into_iter().enumerate() {
        let group = format!("good-{number}");
        let epoch = session.ask(0, &changed(&group, change)).member_epoch;
        let changelog = await_topic(session, &format!("{group}-changelog"));
        session.call(&format!("describe the changelog with {case}"), 4, &changelog);
        session.call(&format!("heartbeat with {case}"), 0, &heartbeat(&group, "m", epoch));
        session.call(&format!("describe a group with {case}"), 0, &describe(&[&group]));
    }
}

/// Waits until the coordinator knows a topic that Kafka creates in the background.
fn await_topic(session: &mut Session, topic: &str) -> kafka_wire::DescribeConfigsRequest {
    let request = about(TOPIC, topic, Some(&["cleanup.policy"]));
    session.ask_until(4, &request, |it| it.results.iter().all(|it| it.error_code == 0));
    session.settle();
    request
}

fn standbys(session: &mut Session) {
    const APP: &str = "standbys";
    session.ask(1, &altering(GROUP, APP, &[("streams.num.standby.replicas", SET, Some("1"))]));
    let mut topology = reading("0", &["streamed"]);
    topology.state_changelog_topics.push(internal("standbys-changelog", "compact"));
    let first = join(APP, "m", vec![topology.clone()]);
    let epoch = session.call("join before a changelog exists", 0, &first).member_epoch;
    await_topic(session, "standbys-changelog");
    let epoch = session.ask(0, &heartbeat(APP, "m", epoch)).member_epoch;
    let mut second = join(APP, "n", vec![topology]);
    second.user_endpoint = Some(filled!(Endpoint { host: "second".into(), port: 8080 }));
    let other = session.call("join with an endpoint and get a standby", 0, &second).member_epoch;
    session.call("turn an active task into a standby", 0, &heartbeat(APP, "m", epoch));
    let confirmed = owning(heartbeat(APP, "m", epoch), &[("0", 0)], &[("0", 1)]);
    let epoch = session.call("confirm a standby", 0, &confirmed).member_epoch;
    session.call("describe standbys", 0, &describe(&[APP]));
    session.ask(0, &heartbeat(APP, "n", other));
    session.ask(0, &heartbeat(APP, "n", -1));
    session.call("turn a standby into an active task", 0, &heartbeat(APP, "m", epoch));
}

fn rebalance(session: &mut Session, topic: &Topic) {
    let old = session.ask(0, &joining("pair", "m")).member_epoch;
    let new = session.call("join as the second member", 0, &joining("pair", "n")).member_epoch;
    session.call("lose a task", 0, &heartbeat("pair", "m", old));
    session.call("describe during a rebalance", 0, &describe(&["pair"]));
    let released = owning(heartbeat("pair", "m", old), &[("0", 0)], &[]);
    session.call("release a task", 0, &released);
    session.call("repeat a heartbeat whose response was lost", 0, &released);
    session.call("get a released task", 0, &heartbeat("pair", "n", new));
    for (case, version, member, epoch, partition) in [
        ("commit", 9, "m", new, 0),
        ("commit", 8, "m", new, 0),
        ("commit a kept task with an old epoch", 9, "m", old, 0),
        ("commit a lost task with an old epoch", 9, "m", old, 1),
        ("commit a new task with an old epoch", 9, "n", old, 1),
        ("commit with a future epoch", 9, "m", new + 1, 0),
        ("commit as an unknown member", 9, "x", new, 0),
        ("commit as a tool", 9, "", -1, 0),
    ] {
        let mut request = commits::committing("pair", topic, &[partition]);
        (request.member_id, request.generation_id_or_member_epoch) = (member.into(), epoch);
        session.call(case, version, &request);
    }
    for (case, epoch) in [("fetch offsets", new), ("fetch offsets with an old epoch", old)] {
        let mut request = commits::fetching(9, &["pair"], None);
        (request.groups[0].member_id, request.groups[0].member_epoch) = (Some("m".into()), epoch);
        session.call(case, 9, &request);
    }
    session.call("delete offsets in use", 0, &commits::deleting("pair", "streamed"));
}

fn static_members(session: &mut Session) {
    for (case, mut request) in [
        ("join as a static member", joining("static-app", "m")),
        ("join with an instance ID in use", joining("static-app", "n")),
        ("leave for a restart", heartbeat("static-app", "m", -2)),
        ("return after a restart", joining("static-app", "n")),
        ("heartbeat of a replaced member", heartbeat("static-app", "m", 2)),
    ] {
        (request.instance_id, request.process_id) = (Some("one".into()), Some("process".into()));
        session.call(case, 0, &request);
    }
}

fn settings(session: &mut Session) {
    for (name, value) in [
        ("streams.assignor.name", "sticky"),
        ("streams.assignor.name", "unknown"),
        ("streams.rack.aware.assignment.tags", "zone"),
        ("streams.num.standby.replicas", "3"),
        ("streams.heartbeat.interval.ms", "6000"),
        ("streams.initial.rebalance.delay.ms", "600000"),
    ] {
        let request = altering(GROUP, "delayed", &[(name, SET, Some(value))]);
        session.call(&format!("set {name} to {value}"), 1, &request);
    }
    session.call("join during the initial delay", 0, &joining("delayed", "m"));
    session.call("describe during the initial delay", 0, &describe(&["delayed"]));
}

fn administer(session: &mut Session, topic: &Topic) {
    let mut request = describe(&["pair", "nobodys", ""]);
    request.include_authorized_operations = true;
    session.call("describe", 0, &request);
    session.call("describe as a classic group", 6, &groups::describing(&["pair"]));
    session.call("join as a consumer", 1, &consumer_groups::joining("pair", "c"));
    session.ask(1, &consumer_groups::joining("no-app", "c"));
    session.call("join a consumer group", 0, &joining("no-app", "m"));
    session.call("describe a consumer group", 0, &describe(&["no-app"]));
    session.ask(9, &commits::committing("migrated", topic, &[0]));
    session.call("join a group that has only offsets", 0, &joining("migrated", "m"));
    session.call("fetch the offsets from before", 9, &commits::fetching(9, &["migrated"], None));
    session.call("list", 5, &filled!(ListGroupsRequest { types_filter: vec!["streams".into()] }));
    let request = filled!(DeleteGroupsRequest { groups_names: vec!["pair".into(), "app".into()] });
    session.call("delete", 2, &request);
    session.call("describe a deleted group", 0, &describe(&["app"]));
}
