//! Offsets that are committed in a transaction: AddOffsetsToTxn, TxnOffsetCommit, and OffsetFetch
//! with `require_stable` (KIP-447).

use kafka_wire::{
    TxnOffsetCommitRequest,
    txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
};

use super::{
    Topic,
    commits::fetching,
    groups,
    members::Member,
    transactional_producer::{FIRST, Producer, Protocol, SECOND, await_coordinator},
};
use crate::{filled::filled, session::Session};

pub(super) fn run(session: &mut Session) {
    groups::await_coordinator(session);
    await_coordinator(session);
    let topic = Topic::make(session, "consumed", 3, &[]);
    add_group(session, &topic);
    for protocol in [FIRST, SECOND] {
        commit_and_abort(session, &topic, protocol);
        commit_wrongly(session, &topic, protocol);
    }
    commit_as_member(session, &topic);
}

fn committing(
    producer: &Producer,
    group: &str,
    (topic, partitions): (&str, &[i32]),
    offset: i64,
) -> TxnOffsetCommitRequest {
    let partition = |&index: &i32| {
        filled!(TxnOffsetCommitRequestPartition {
            partition_index: index,
            committed_offset: offset,
            committed_metadata: Some("so far".into()),
        })
    };
    let topic = filled!(TxnOffsetCommitRequestTopic {
        name: topic.into(),
        partitions: partitions.iter().map(partition).collect(),
    });
    filled!(TxnOffsetCommitRequest {
        transactional_id: producer.name.as_str().into(),
        group_id: group.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![topic],
    })
}

/// Adds the group if the protocol leaves that to the client.
fn begin(session: &mut Session, producer: &Producer, group: &str) {
    if producer.protocol.number == FIRST.number {
        session.ask(4, &producer.adding_group(group));
    }
}

fn add_group(session: &mut Session, topic: &Topic) {
    Producer::start(session, "grouped", FIRST);
    let producer = Producer::start(session, "grouped", FIRST);
    let commit = committing(&producer, "added", (topic.name, &[0]), 5);
    for version in 0..=4 {
        session.call("commit before the group is added", version, &commit);
    }
    for version in 0..=4 {
        session.call("add a group", version, &producer.adding_group("added"));
        let old = producer.with_epoch(-1).adding_group("added");
        session.call("add a group with an old epoch", version, &old);
        session.call("commit", version, &commit);
    }
    session.call("add a group with a wrong ID", 4, &producer.with_wrong_id().adding_group("added"));
    let unknown = producer.with_unknown_name().adding_group("added");
    session.call("add a group with an unknown transactional ID", 4, &unknown);
    session.call("add a group without a name", 4, &producer.adding_group(""));
    producer.describe(session, "with a group");
    producer.end(session, "abort with a group", false);
}

fn commit_and_abort(session: &mut Session, topic: &Topic, protocol: Protocol) {
    let first = Producer::start(session, "consuming", protocol);
    let (group, version) = (&*first.name, protocol.commit_offsets);
    begin(session, &first, group);
    let request = committing(&first, group, (topic.name, &[0, 1]), 5);
    session.call(&first.case("commit offsets"), version, &request);
    fetch(session, &first.case("while pending"), group, topic);
    let second = first.end(session, "commit the transaction", true);
    fetch(session, &first.case("after the commit"), group, topic);
    session.call(&first.case("commit offsets late"), version, &request);

    begin(session, &second, group);
    session.ask(version, &committing(&second, group, (topic.name, &[1, 2]), 9));
    fetch(session, &first.case("while newer ones are pending"), group, topic);
    second.end(session, "abort the transaction", false);
    fetch(session, &first.case("after the abort"), group, topic);
}

fn fetch(session: &mut Session, case: &str, group: &str, topic: &Topic) {
    session.call(&format!("fetch {case}"), 9, &fetching(9, &[group], Some(topic)));
    for (what, version, topic) in
        [("stable", 7, Some(topic)), ("stable", 10, Some(topic)), ("all stable", 9, None)]
    {
        let mut request = fetching(version, &[group], topic);
        request.require_stable = true;
        session.call(&format!("fetch {what} {case}"), version, &request);
    }
}

fn commit_wrongly(session: &mut Session, topic: &Topic, protocol: Protocol) {
    Producer::start(session, "mistaken", protocol);
    let producer = Producer::start(session, "mistaken", protocol);
    let (group, version) = (&*producer.name, protocol.commit_offsets);
    begin(session, &producer, group);
    let mut commit = |case: &str, request: &TxnOffsetCommitRequest| {
        session.call(&producer.case(&format!("commit {case}")), version, request);
    };
    for (case, sender) in [
        ("with an old epoch", producer.with_epoch(-1)),
        ("with a wrong producer ID", producer.with_wrong_id()),
        ("with an unknown transactional ID", producer.with_unknown_name()),
    ] {
        commit(case, &committing(&sender, group, (topic.name, &[0]), 5));
    }
    commit("an unknown partition", &committing(&producer, group, (topic.name, &[0, 9]), 5));
    commit("an unknown topic", &committing(&producer, group, ("nobodys", &[0]), 5));
    commit("for a group without a name", &committing(&producer, "", (topic.name, &[0]), 5));
    let mut request = committing(&producer, group, (topic.name, &[0, 1]), 5);
    request.topics[0].partitions[0].committed_metadata = Some("x".repeat(4_097).into());
    commit("too much metadata", &request);
    request = committing(&producer, "missing", (topic.name, &[0]), 5);
    (request.member_id, request.generation_id_or_member_epoch) = ("stranger".into(), 3);
    commit("as a member of an unknown group", &request);
    producer.end(session, "abort after mistakes", false);
}

fn commit_as_member(session: &mut Session, topic: &Topic) {
    let member = Member::join(session, "processing");
    let producer = Producer::start(session, "processing", SECOND);
    for (case, member_id, generation) in [
        ("as a member", &*member.id, member.generation),
        ("with a wrong generation", &*member.id, member.generation + 1),
        ("as an unknown member", "stranger", member.generation),
        ("as no member of a group that has one", "", -1),
    ] {
        let mut request = committing(&producer, &member.group, (topic.name, &[0]), 5);
        (request.member_id, request.generation_id_or_member_epoch) = (member_id.into(), generation);
        session.call(&format!("commit {case}"), 5, &request);
    }
    producer.end(session, "commit a member's transaction", true);
    member.leave(session);
}
