//! Offsets that groups commit: OffsetCommit, OffsetFetch and OffsetDelete.

use kafka_wire::{
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest,
    offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic},
    offset_fetch_request::{
        OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
    },
};
use kafka_wire_core::StrBytes;

use super::{Topic, UNKNOWN, groups, members::Member};
use crate::{filled::filled, session::Session};

/// From this version on a fetch names several groups.
const MANY_GROUPS: i16 = 8;

/// The newest versions of both requests that name topics by name, and by id.
const VERSIONS: [i16; 2] = [9, 10];

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "committed", 3, &[]);
    groups::await_coordinator(session);
    for version in 2..=10 {
        let group = format!("committed-in-{version}");
        session.call("commit", version, &committing(&group, &topic, &[0, 9, 1]));
    }
    fetch(session, &topic);
    commit_wrongly(session, &topic);
    be_member(session, &topic);
    delete(session, &topic);
}

/// A commit by nobody, as tools and consumers without a group do it. The offset of each partition
/// is behind its number.
pub(super) fn committing(group: &str, topic: &Topic, partitions: &[i32]) -> OffsetCommitRequest {
    let partition = |&index: &i32| {
        filled!(OffsetCommitRequestPartition {
            partition_index: index,
            committed_offset: i64::from(index) + 5,
            committed_metadata: Some("so far".into()),
        })
    };
    let topic = filled!(OffsetCommitRequestTopic {
        name: topic.name.into(),
        topic_id: topic.id,
        partitions: partitions.iter().map(partition).collect(),
    });
    filled!(OffsetCommitRequest { group_id: group.into(), topics: vec![topic] })
}

/// Asks for what these groups have, of a topic's partitions 0 to 3 or of all. Before several could
/// be named, the first counts.
pub(super) fn fetching(version: i16, groups: &[&str], topic: Option<&Topic>) -> OffsetFetchRequest {
    let partitions = vec![0, 1, 2, 3];
    if version < MANY_GROUPS {
        let topic = topic.map(|topic| {
            vec![filled!(OffsetFetchRequestTopic {
                name: topic.name.into(),
                partition_indexes: partitions,
            })]
        });
        let group: StrBytes = groups.first().copied().unwrap_or_default().into();
        return filled!(OffsetFetchRequest { group_id: group, topics: topic });
    }
    let group = |&group: &&str| {
        let topics = topic.map(|topic| {
            vec![filled!(OffsetFetchRequestTopics {
                name: topic.name.into(),
                topic_id: topic.id,
                partition_indexes: partitions.clone(),
            })]
        });
        filled!(OffsetFetchRequestGroup { group_id: group.into(), topics: topics })
    };
    filled!(OffsetFetchRequest { groups: groups.iter().map(group).collect() })
}

fn fetch(session: &mut Session, topic: &Topic) {
    let nobodys = Topic { name: "nobodys", id: UNKNOWN };
    for version in [1, 7, 8, 10] {
        let known = "committed-in-7";
        session.call("fetch", version, &fetching(version, &[known], Some(topic)));
        session.call("fetch of nobody", version, &fetching(version, &["nobodys"], Some(topic)));
        let strange = fetching(version, &[known], Some(&nobodys));
        session.call("fetch what is not there", version, &strange);
        if version >= 2 {
            session.call("fetch all", version, &fetching(version, &[known], None));
        }
    }
    for version in VERSIONS {
        let request = fetching(version, &["committed-in-2", "", "nobodys"], Some(topic));
        session.call("fetch of several", version, &request);
        let mut request = fetching(version, &["committed-in-2"], Some(topic));
        request.require_stable = true;
        session.call("fetch what is stable", version, &request);
        request.groups[0].member_id = Some("nobody".into());
        request.groups[0].member_epoch = 1;
        session.call("fetch as a member that is none", version, &request);
        request.groups.clear();
        session.call("fetch of none", version, &request);
    }
}

fn commit_wrongly(session: &mut Session, topic: &Topic) {
    let nobodys = Topic { name: "nobodys", id: UNKNOWN };
    for version in [2, 10] {
        let strange = committing("tool", &nobodys, &[0]);
        session.call("commit of a topic that is not there", version, &strange);
        session.call("commit for no group", version, &committing("", topic, &[0]));
        session.call("commit nothing of a topic", version, &committing("tool", topic, &[]));
        let mut request = committing("tool", topic, &[0]);
        request.topics[0].partitions[0].committed_offset = -1;
        session.call("commit an offset that is none", version, &request);
        for (case, length) in [("the longest text", 4096), ("too long a text", 4097)] {
            let text = "x".repeat(length);
            request.topics[0].partitions[0].committed_metadata = Some(text.into());
            session.call(&format!("commit with {case}"), version, &request);
        }
        request.topics[0].partitions[0].committed_metadata = None;
        session.call("commit without a text", version, &request);
        request.topics.clear();
        session.call("commit nothing", version, &request);
        request = committing("new", topic, &[0]);
        request.member_id = "nobody".into();
        request.generation_id_or_member_epoch = 1;
        session.call("commit as a member of what is not there", version, &request);
    }
}

fn be_member(session: &mut Session, topic: &Topic) {
    let member = Member::join(session, "committing");
    for version in [7, 9] {
        for (case, id, generation) in [
            ("a member", &*member.id, member.generation),
            ("a member to come", &*member.id, member.generation + 1),
            ("a member without a generation", &*member.id, -1),
            ("a member that is none", "nobody", member.generation),
            ("nobody beside members", "", -1),
        ] {
            let mut request = committing("committing", topic, &[0]);
            request.member_id = id.into();
            request.generation_id_or_member_epoch = generation;
            session.call(&format!("commit as {case}"), version, &request);
        }
    }
    session.call("delete what a member may read", 0, &deleting("committing", "joined"));
    session.call("delete what no member reads", 0, &deleting("committing", topic.name));
    member.leave(session);
}

pub(super) fn deleting(group: &str, topic: &str) -> OffsetDeleteRequest {
    let partition = |index| filled!(OffsetDeleteRequestPartition { partition_index: index });
    let topic = filled!(OffsetDeleteRequestTopic {
        name: topic.into(),
        partitions: [0, 9].map(partition).into(),
    });
    filled!(OffsetDeleteRequest { group_id: group.into(), topics: vec![topic] })
}

fn delete(session: &mut Session, topic: &Topic) {
    let group = "committed-in-9";
    session.call("delete", 0, &deleting(group, topic.name));
    session.call("fetch what is left", 7, &fetching(7, &[group], None));
    session.call("delete of a topic that is not there", 0, &deleting(group, "nobodys"));
    session.call("delete of a group that is not there", 0, &deleting("nobodys", topic.name));
    session.call("delete of a group without a name", 0, &deleting("", topic.name));
    let mut request = deleting(group, topic.name);
    request.topics.clear();
    session.call("delete nothing", 0, &request);
}
