//! Groups of the consumer protocol (KIP-848), whose members only beat, and what tools are told.

use kafka_wire::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    ListGroupsRequest, consumer_group_heartbeat_request::TopicPartitions,
};

use super::{Topic, groups};
use crate::{filled::filled, session::Session};

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "consumed", 4, &[]);
    groups::await_coordinator(session);
    live(session);
    refuse(session, &topic);
    share(session);
    subscribe(session);
    describe(session);
}

pub(super) fn joining(group: &str, member_id: &str) -> ConsumerGroupHeartbeatRequest {
    filled!(ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member_id.into(),
        rebalance_timeout_ms: 300_000,
        subscribed_topic_names: Some(vec!["consumed".into()]),
        topic_partitions: Some(vec![]),
    })
}

fn beating(group: &str, member_id: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    filled!(ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member_id.into(),
        member_epoch: epoch,
    })
}

/// Whether the member has something to read, which Kafka may take its time to choose.
fn has_part(answer: &ConsumerGroupHeartbeatResponse) -> bool {
    answer.assignment.as_ref().is_some_and(|part| !part.topic_partitions.is_empty())
}

fn live(session: &mut Session) {
    for version in [0, 1] {
        let group = format!("consumed-in-{version}");
        let joined = session.call_until("join", version, &joining(&group, "m"), has_part);
        session.call("beat", version, &beating(&group, "m", joined.member_epoch));
        session.call("beat in an epoch to come", version, &beating(&group, "m", 9));
        session.call("beat as nobody", version, &beating(&group, "n", 1));
        session.call("leave", version, &beating(&group, "m", -1));
        session.call("beat as who has left", version, &beating(&group, "m", 1));
        session.call("beat in a group that is not there", version, &beating("nobodys", "m", 1));
        session.call("leave a group that is not there", version, &beating("nobodys", "m", -1));
    }
    session.call_until("join without an id", 0, &joining("made", ""), has_part);
}

/// What makes a request to join wrong.
type Change = fn(&mut ConsumerGroupHeartbeatRequest);

const CHANGES: [(&str, Change); 14] = [
    ("no group", |request| request.group_id = "".into()),
    ("without an id", |request| request.member_id = "".into()),
    ("under a blank id", |request| request.member_id = " ".into()),
    ("under an empty name", |request| request.instance_id = Some("".into())),
    ("from an empty rack", |request| request.rack_id = Some("".into())),
    ("without a time", |request| request.rebalance_timeout_ms = -1),
    ("without topics", |request| request.subscribed_topic_names = None),
    ("with an empty list of topics", |request| request.subscribed_topic_names = Some(vec![])),
    ("without a list of partitions", |request| request.topic_partitions = None),
    ("with partitions", |request| {
        let topic = filled!(TopicPartitions { partitions: vec![0] });
        request.topic_partitions = Some(vec![topic]);
    }),
    ("in an epoch below all", |request| request.member_epoch = -3),
    ("by leaving for a while", |request| request.member_epoch = -2),
    ("with an assignor that nobody knows", |request| request.server_assignor = Some("x".into())),
    ("with half a pattern", |request| request.subscribed_topic_regex = Some("(".into())),
];

fn refuse(session: &mut Session, topic: &Topic) {
    for (case, change) in CHANGES {
        let mut request = joining("refused", "m");
        change(&mut request);
        session.call(&format!("join {case}"), 1, &request);
    }
    let joined = session.ask_until(1, &joining("owned", "m"), has_part);
    let mut request = beating("owned", "m", joined.member_epoch);
    let part = filled!(TopicPartitions { topic_id: topic.id, partitions: vec![0, 1, 2, 3] });
    request.topic_partitions = Some(vec![part]);
    session.call("beat with what it has", 1, &request);
    request.member_epoch = 0;
    session.call("join with what it has", 1, &request);
}

/// Static members, and one that takes over from another.
fn share(session: &mut Session) {
    let named = |id: &str| {
        let mut request = joining("named", id);
        request.instance_id = Some("one".into());
        request
    };
    session.call_until("join by name", 1, &named("m"), has_part);
    session.call("join by the name of another", 1, &named("n"));
    let mut leaving = named("m");
    leaving.member_epoch = -2;
    session.call("leave for a while", 1, &leaving);
    session.call_until("come back by name", 1, &named("n"), has_part);
    let mut old = beating("named", "m", 1);
    old.instance_id = Some("one".into());
    session.call("beat as who was replaced", 1, &old);
}

fn subscribe(session: &mut Session) {
    let mut request = joining("matching", "m");
    request.subscribed_topic_names = None;
    request.subscribed_topic_regex = Some("consum.*".into());
    session.call_until("join by a pattern", 1, &request, has_part);
    request = joining("missing", "m");
    request.subscribed_topic_names = Some(vec!["nobodys".into()]);
    session.call("join for a topic that is not there", 1, &request);
    for assignor in ["range", "uniform"] {
        let mut request = joining(assignor, "m");
        request.server_assignor = Some(assignor.into());
        session.call_until(&format!("join with {assignor}"), 1, &request, has_part);
    }
}

fn describe(session: &mut Session) {
    let describing = |groups: &[&str]| {
        let groups = groups.iter().map(|&group| group.into()).collect();
        filled!(ConsumerGroupDescribeRequest { group_ids: groups })
    };
    for version in [0, 1] {
        session.call("describe", version, &describing(&["range", "named", "nobodys"]));
    }
    let mut request = describing(&["range"]);
    request.include_authorized_operations = true;
    session.call("describe with what is allowed", 1, &request);
    session.call("describe one twice", 1, &describing(&["range", "range"]));
    session.call("describe one without a name", 1, &describing(&[""]));
    session.call("describe none", 1, &describing(&[]));
    session.call("describe as if it was older", 5, &groups::describing(&["range"]));
    session.call("describe as if it was older", 6, &groups::describing(&["range"]));
    let request = filled!(ListGroupsRequest { types_filter: vec!["consumer".into()] });
    session.call("list", 5, &request);
}
