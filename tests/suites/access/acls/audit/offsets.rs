//! Changes of groups and their offsets.

use millrace_net::wire::typed::{
    alter_share_group_offsets::{
        AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition as Start,
        AlterShareGroupOffsetsRequestTopic as Starts,
    },
    delete_groups::DeleteGroupsRequest,
    delete_share_group_offsets::{
        DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
    },
    find_coordinator::FindCoordinatorRequest,
    leave_group::{LeaveGroupRequest, MemberIdentity},
    offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_delete::{OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic},
    offset_fetch::OffsetFetchRequest,
};
use millrace_tests::cluster::eventually;

use super::*;

/// With the topic `t` of two partitions, and a coordinator that is ready.
pub(in super::super) fn start() -> Rig {
    let mut rig = Rig::start();
    rig.root.link.create_topic("t", 2).expect("a topic");
    rig.root.ask(3, &filled!(FindCoordinatorRequest { key: "g".into() }));
    let fetch = filled!(OffsetFetchRequest { group_id: "g".into() });
    eventually("it has loaded", || (rig.root.ask(7, &fetch).error_code == 0).then_some(()));
    rig.events();
    rig
}

/// A commit from outside the group `g`, of partitions with their offsets and metadata.
pub(in super::super) fn commit(offsets: &[(i32, i64, &str)]) -> OffsetCommitRequest {
    let partitions = offsets.iter().map(|(index, offset, metadata)| {
        filled!(OffsetCommitRequestPartition {
            partition_index: *index,
            committed_offset: *offset,
            committed_metadata: Some((*metadata).into()),
        })
    });
    let topic =
        filled!(OffsetCommitRequestTopic { name: "t".into(), partitions: partitions.collect() });
    filled!(OffsetCommitRequest { group_id: "g".into(), topics: vec![topic] })
}

fn moved(partition: i32, old: Option<i64>, new: Option<i64>) -> Value {
    let [old, new] = [old, new].map(|it| it.map(|offset| json!({"offset": offset})));
    json!({"topic": "t", "partition": partition, "old": old, "new": new})
}

#[test]
fn a_reset_is_recorded_and_a_client_that_keeps_committing_is_not() {
    let mut rig = start();
    for offset in [10, 20, 20, 30, 5, 40] {
        rig.root.ask(8, &commit(&[(0, offset, SECRET)]));
    }
    // The failure of the second entry must not hide the first.
    rig.root.ask(8, &commit(&[(0, 1, ""), (0, 50, &"x".repeat(5_000))]));
    let mut other = Client::anonymous(rig.cluster.node(1).address());
    for partition in [7, 7, 1] {
        other.ask(8, &commit(&[(partition, 60, "")]));
    }
    let partitions = vec![filled!(OffsetDeleteRequestPartition { partition_index: 1 })];
    let topics =
        vec![filled!(OffsetDeleteRequestTopic { name: "t".into(), partitions: partitions })];
    other.ask(0, &filled!(OffsetDeleteRequest { group_id: "g".into(), topics: topics }));
    let members = vec![filled!(MemberIdentity { group_instance_id: Some("i".into()) })];
    other.ask(5, &filled!(LeaveGroupRequest { group_id: "g".into(), members: members }));
    other.ask(2, &filled!(DeleteGroupsRequest { groups_names: vec!["g".into(), "h".into()] }));

    let mut unknown = moved(7, None, Some(60));
    unknown["status_code"] = "UNKNOWN_TOPIC_OR_PARTITION".into();
    assert_rows(
        &rig.events(),
        &json!([
            ["OffsetCommit", "Group", "g", moved(0, None, Some(10))],
            ["OffsetCommit", "Group", "g", moved(0, Some(30), Some(5))],
            ["OffsetCommit", "Group", "g", moved(0, Some(40), Some(1))],
            ["OffsetCommit", "Group", "g", unknown],
            ["OffsetCommit", "Group", "g", moved(1, None, Some(60))],
            ["OffsetDelete", "Group", "g", moved(1, Some(60), None)],
            ["LeaveGroup", "Group", "g", {"member": {"member_id": "", "instance_id": "i"},
                "new": null, "status_code": "UNKNOWN_MEMBER_ID"}],
            ["DeleteGroups", "Group", "g", moved(0, Some(1), None)],
            ["DeleteGroups", "Group", "h", {"old": null, "new": null,
                "status_code": "GROUP_ID_NOT_FOUND"}],
        ]),
    );
    rig.assert_no_secret();
}

#[test]
fn a_refused_commit_is_recorded_once_and_its_event_stays_small() {
    let mut rig = start();
    rig.root.ask(8, &commit(&[(0, 10, "")]));
    for _ in 0..3 {
        rig.root.ask(8, &commit(&[(0, 1, &"x".repeat(5_000))]));
    }
    let mut wide = commit(&Vec::from_iter((2..102).map(|it| (it, 1, ""))));
    wide.group_id = "g".repeat(30_000).into();
    rig.root.ask(8, &wide);

    let events = rig.events();
    let statuses = Vec::from_iter(events.iter().map(|it| &it["status"]));
    assert_eq!(statuses, ["Success", "Failure", "Failure"]);
    let listed = rows(&events[2..]);
    assert_eq!((listed.len(), &listed[3][3]["count"]), (4, &json!(97)));
}

#[test]
fn pipelined_commits_have_the_offset_before_each_as_their_old_value() {
    let mut rig = start();
    let frames = (0..20).rev().map(|offset| Client::frame(8, &commit(&[(0, offset, "")])));
    rig.root.link.send_raw(&Vec::from_iter(frames.flatten())).expect("the broker reads");
    (0..20).for_each(|_| drop(rig.root.link.receive_frame()));
    let mut found = Vec::from_iter(rows(&rig.events()).into_iter().map(|it| it[3].clone()));
    found.sort_by_key(|it| it["new"]["offset"].as_i64());
    let expected = (0..20).map(|it| moved(0, (it < 19).then_some(it + 1), Some(it)));
    assert_eq!(found, Vec::from_iter(expected));
}

#[test]
fn a_share_groups_start_offsets_are_recorded() {
    let mut rig = start();
    let reset = |offset| {
        let partitions = vec![filled!(Start { partition_index: 1, start_offset: offset })];
        let topics = vec![filled!(Starts { topic_name: "t".into(), partitions: partitions })];
        filled!(AlterShareGroupOffsetsRequest { group_id: "s".into(), topics: topics })
    };
    rig.root.ask(0, &reset(3));
    rig.root.ask(0, &reset(8));
    let topics = vec![filled!(DeleteShareGroupOffsetsRequestTopic { topic_name: "t".into() })];
    rig.root
        .ask(0, &filled!(DeleteShareGroupOffsetsRequest { group_id: "s".into(), topics: topics }));
    rig.root.ask(0, &reset(2));
    rig.root.ask(2, &filled!(DeleteGroupsRequest { groups_names: vec!["s".into()] }));
    assert_rows(
        &rig.events(),
        &json!([
            ["AlterShareGroupOffsets", "ShareGroup", "s", moved(1, None, Some(3))],
            ["AlterShareGroupOffsets", "ShareGroup", "s", moved(1, Some(3), Some(8))],
            ["DeleteShareGroupOffsets", "ShareGroup", "s", moved(1, Some(8), None)],
            ["AlterShareGroupOffsets", "ShareGroup", "s", moved(1, None, Some(2))],
            ["DeleteGroups", "ShareGroup", "s", moved(1, Some(2), None)],
        ]),
    );
}
