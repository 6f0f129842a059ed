//! Members of groups: what each version of their requests is told.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    group::{OFFSETS_TOPIC, partition_of},
};
use millrace_net::{
    limits::DRAIN_DEADLINE,
    wire::{
        ErrorCode,
        typed::{
            Bytes,
            delete_groups::DeleteGroupsRequest,
            describe_groups::DescribeGroupsRequest,
            heartbeat::HeartbeatRequest,
            join_group::{JoinGroupRequest, JoinGroupRequestProtocol},
            leave_group::{LeaveGroupRequest, MemberIdentity},
            list_groups::ListGroupsRequest,
            sync_group::{SyncGroupRequest, SyncGroupRequestAssignment},
        },
    },
};

use crate::{
    internal_topics::find,
    rig::{Connection, Rig},
    speed,
};

/// From this version on a member gets its id before it joins.
const KNOWN_ID: i16 = 4;

/// A broker whose groups begin at once, and a connection to the coordinator of them all.
pub(crate) fn coordinated() -> (Rig, Connection) {
    let rig = Rig::start_with(&["group.initial.rebalance.delay.ms=0"]);
    let link = rig.connect();
    assert_eq!(find(&link, 6, 0, &["any"])[0].0, 0);
    (rig, link)
}

/// What the answer to a JoinGroup says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Joined {
    pub error: i16,
    pub generation: i32,
    pub member_id: String,
    pub leader: String,
    pub protocol_type: Option<String>,
    pub protocol: Option<String>,
    pub members: Vec<String>,
}

/// A consumer's subscription to "orders", as its protocol has it.
const SUBSCRIPTION: &[u8] = b"\x00\x00\x00\x00\x00\x01\x00\x06orders\xff\xff\xff\xff";

pub(crate) fn joining(group: &str, member_id: &str) -> JoinGroupRequest {
    let mut protocol = JoinGroupRequestProtocol::default();
    protocol.name = "range".into();
    protocol.metadata = Bytes::from_static(SUBSCRIPTION);
    let mut request = JoinGroupRequest::default();
    request.group_id = group.into();
    request.member_id = member_id.into();
    request.session_timeout_ms = 30_000;
    request.rebalance_timeout_ms = 30_000;
    request.protocol_type = "consumer".into();
    request.protocols = vec![protocol];
    request
}

pub(crate) fn join(link: &Connection, version: i16, request: &JoinGroupRequest) -> Joined {
    link.call(version, request, |response| Joined {
        error: response.error_code,
        generation: response.generation_id,
        member_id: response.member_id.to_string(),
        leader: response.leader.to_string(),
        protocol_type: response.protocol_type.as_ref().map(ToString::to_string),
        protocol: response.protocol_name.as_ref().map(ToString::to_string),
        members: response.members.iter().map(|member| member.member_id.to_string()).collect(),
    })
}

/// Has the only member of a group join and take its part; its id and generation.
pub(crate) fn only_member(link: &Connection, group: &str) -> (String, i32) {
    let joined = join(link, KNOWN_ID - 1, &joining(group, ""));
    assert_eq!(joined.error, 0);
    let (error, assignment) = sync(link, 3, &syncing(group, &joined.member_id, joined.generation));
    assert_eq!((error, &*assignment), (0, &b"all"[..]));
    (joined.member_id, joined.generation)
}

fn syncing(group: &str, member_id: &str, generation: i32) -> SyncGroupRequest {
    let mut part = SyncGroupRequestAssignment::default();
    part.member_id = member_id.into();
    part.assignment = Bytes::from_static(b"all");
    let mut request = SyncGroupRequest::default();
    request.group_id = group.into();
    request.member_id = member_id.into();
    request.generation_id = generation;
    request.assignments = vec![part];
    request
}

fn sync(link: &Connection, version: i16, request: &SyncGroupRequest) -> (i16, Vec<u8>) {
    link.call(version, request, |response| (response.error_code, response.assignment.to_vec()))
}

#[test]
fn a_member_knows_its_id_first_from_version_4_on() {
    let (_rig, link) = coordinated();
    for version in 0..=9 {
        let group = format!("version {version}");
        let mut joined = join(&link, version, &joining(&group, ""));
        if version >= KNOWN_ID {
            assert_eq!(joined.error, ErrorCode::MemberIdRequired.code(), "version {version}");
            assert_eq!(joined.protocol.is_none(), version >= 7, "version {version}");
            joined = join(&link, version, &joining(&group, &joined.member_id));
        }
        assert!(joined.member_id.starts_with("rules-"), "{joined:?}");
        let expected = Joined {
            error: 0,
            generation: 1,
            leader: joined.member_id.clone(),
            protocol_type: (version >= 7).then(|| "consumer".to_owned()),
            protocol: Some("range".to_owned()),
            members: vec![joined.member_id.clone()],
            member_id: joined.member_id.clone(),
        };
        assert_eq!(joined, expected, "version {version}");
        // One with a name of its own needs no other first.
        if version >= 5 {
            let mut request = joining(&format!("static {version}"), "");
            request.group_instance_id = Some("one".into());
            assert_eq!(join(&link, version, &request).error, 0);
        }
    }
}

/// What makes a request wrong.
type Change<'a> = &'a dyn Fn(&mut JoinGroupRequest);

#[test]
fn who_cannot_be_a_member_is_told_why() {
    let (_rig, link) = coordinated();
    let refused = |change: Change<'_>| {
        let mut request = joining("refusing", "");
        change(&mut request);
        join(&link, 3, &request).error
    };
    let cases: [(ErrorCode, Change<'_>); 6] = [
        (ErrorCode::InvalidGroupId, &|request| request.group_id = "".into()),
        (ErrorCode::InvalidSessionTimeout, &|request| request.session_timeout_ms = 5_999),
        (ErrorCode::InvalidSessionTimeout, &|request| request.session_timeout_ms = 1_800_001),
        (ErrorCode::UnknownMemberId, &|request| request.member_id = "nobody".into()),
        (ErrorCode::InconsistentGroupProtocol, &|request| request.protocols.clear()),
        (ErrorCode::InconsistentGroupProtocol, &|request| {
            request.protocols = vec![request.protocols[0].clone(); 200];
        }),
    ];
    for (at, (expected, change)) in cases.into_iter().enumerate() {
        assert_eq!(refused(change), expected.code(), "case {at}");
    }
}

/// The error code of a heartbeat of the member, in that generation.
fn beat(link: &Connection, version: i16, group: &str, (member_id, generation): (&str, i32)) -> i16 {
    let mut request = HeartbeatRequest::default();
    request.group_id = group.into();
    request.member_id = member_id.into();
    request.generation_id = generation;
    link.call(version, &request, |response| response.error_code)
}

#[test]
fn each_version_takes_its_part_and_beats() {
    let (_rig, link) = coordinated();
    for version in 0..=5 {
        let group = format!("version {version}");
        let joined = join(&link, 3, &joining(&group, ""));
        let mut request = syncing(&group, &joined.member_id, joined.generation);
        if version == 5 {
            let inconsistent = ErrorCode::InconsistentGroupProtocol.code();
            assert_eq!(sync(&link, version, &request).0, inconsistent, "it names no protocol");
            request.protocol_type = Some("consumer".into());
            request.protocol_name = Some("range".into());
        }
        assert_eq!(sync(&link, version, &request), (0, b"all".to_vec()));
        let beat = |group: &str, generation| {
            beat(&link, version.min(4), group, (&joined.member_id, generation))
        };
        assert_eq!(beat(&group, 1), 0);
        assert_eq!(beat(&group, 2), ErrorCode::IllegalGeneration.code());
        assert_eq!(beat("no group", 1), ErrorCode::UnknownMemberId.code());
    }
}

/// Top-level error code of a LeaveGroup, and those of its members.
fn leave(link: &Connection, version: i16, group: &str, members: &[&str]) -> (i16, Vec<i16>) {
    let mut request = LeaveGroupRequest::default();
    request.group_id = group.into();
    if version < 3 {
        request.member_id = members[0].into();
    } else {
        let identity = |member: &&str| {
            let mut identity = MemberIdentity::default();
            identity.member_id = (*member).into();
            identity
        };
        request.members = members.iter().map(identity).collect();
    }
    link.call(version, &request, |response| {
        let members = response.members.iter().map(|member| member.error_code);
        (response.error_code, members.collect())
    })
}

#[test]
fn several_leave_at_once_from_version_3_on() {
    let (_rig, link) = coordinated();
    let unknown = ErrorCode::UnknownMemberId.code();
    for version in 0..=5 {
        let group = format!("version {version}");
        let (member, _) = only_member(&link, &group);
        if version < 3 {
            assert_eq!(leave(&link, version, &group, &["nobody"]), (unknown, vec![]));
            assert_eq!(leave(&link, version, "no group", &["nobody"]), (unknown, vec![]));
            assert_eq!(leave(&link, version, &group, &[&member]), (0, vec![]));
        } else {
            let left = leave(&link, version, &group, &["nobody", &member]);
            assert_eq!(left, (0, vec![unknown, 0]));
            let left = leave(&link, version, "no group", &["nobody", "none"]);
            assert_eq!(left, (0, vec![unknown, unknown]));
        }
    }
}

/// Its error code, state, and number of members.
fn describe(link: &Connection, version: i16, groups: &[&str]) -> Vec<(i16, String, usize)> {
    let mut request = DescribeGroupsRequest::default();
    request.groups = groups.iter().map(|&group| group.into()).collect();
    link.call(version, &request, |response| {
        let groups = response.groups.iter();
        groups
            .map(|group| (group.error_code, group.group_state.to_string(), group.members.len()))
            .collect()
    })
}

#[test]
fn a_group_that_is_not_there_is_dead_and_an_error_from_version_6_on() {
    let (_rig, link) = coordinated();
    only_member(&link, "there");
    for version in 0..=6 {
        let error = if version < 6 { 0 } else { ErrorCode::GroupIdNotFound.code() };
        let dead = (error, "Dead".to_owned(), 0);
        let stable = (0, "Stable".to_owned(), 1);
        let described = describe(&link, version, &["there", "gone", "there"]);
        assert_eq!(described, [stable, dead], "version {version}");
    }
}

/// The groups that pass the filters of version 5.
fn list(link: &Connection, states: &[&str], types: &[&str]) -> Vec<(String, String, String)> {
    let mut request = ListGroupsRequest::default();
    request.states_filter = states.iter().map(|&state| state.into()).collect();
    request.types_filter = types.iter().map(|&kind| kind.into()).collect();
    link.call(5, &request, |response| {
        assert_eq!(response.error_code, 0);
        let groups = response.groups.iter().map(|group| {
            assert_eq!(&*group.protocol_type, "consumer");
            let texts = [&group.group_id, &group.group_state, &group.group_type];
            texts.map(ToString::to_string).into()
        });
        let mut groups: Vec<_> = groups.collect();
        groups.sort();
        groups
    })
}

#[test]
fn groups_are_listed_by_state_and_type_and_deleted_when_empty() {
    let (_rig, link) = coordinated();
    let (member, _) = only_member(&link, "left");
    leave(&link, 5, "left", &[&member]);
    only_member(&link, "used");
    let listed =
        |name: &str, state: &str| (name.to_owned(), state.to_owned(), "classic".to_owned());
    let (left, used) = (listed("left", "Empty"), listed("used", "Stable"));
    assert_eq!(list(&link, &[], &[]), [left.clone(), used.clone()]);
    assert_eq!(list(&link, &["sTable"], &["Classic"]), std::slice::from_ref(&used));
    assert_eq!(list(&link, &["empty", "Stable"], &["consumer", "classic"]), [left, used]);
    assert!(list(&link, &["Dead"], &[]).is_empty() && list(&link, &[], &["consumer"]).is_empty());
    for version in 0..=4 {
        let request = ListGroupsRequest::default();
        assert_eq!(link.call(version, &request, |response| response.groups.len()), 2);
    }
    let delete = |version, groups: &[&str]| {
        let mut request = DeleteGroupsRequest::default();
        request.groups_names = groups.iter().map(|&group| group.into()).collect();
        link.call(version, &request, |response| {
            response.results.iter().map(|result| result.error_code).collect::<Vec<_>>()
        })
    };
    let (used, gone) = (ErrorCode::NonEmptyGroup.code(), ErrorCode::GroupIdNotFound.code());
    assert_eq!(delete(0, &["used", "left", "used"]), [used, 0]);
    for version in 0..=2 {
        assert_eq!(delete(version, &["left", "used"]), [gone, used]);
    }
}

/// A connection with an open request was waited for, up to the bound of five seconds.
#[test]
fn a_member_that_waits_for_others_holds_up_no_stop() {
    let (mut rig, link) = coordinated();
    let (first, generation) = only_member(&link, "waiting");
    let second = rig.connect();
    second.send(3, &joining("waiting", ""));
    let begun = Instant::now();
    while beat(&link, 4, "waiting", (&first, generation)) != ErrorCode::RebalanceInProgress.code() {
        assert!(begun.elapsed() < speed::TIMEOUT, "the second member does not join");
        thread::sleep(Duration::from_millis(1));
    }
    // Read while the broker stops: what it sends at its very end comes after the bound.
    let (told, took) = thread::scope(|scope| {
        let asked = Instant::now();
        let answer = scope.spawn(move || {
            let told = second.receive::<JoinGroupRequest, _>(3, |response| response.error_code);
            (told, asked.elapsed())
        });
        rig.restart(|_| ());
        answer.join().expect("an answer")
    });
    assert_eq!(told, ErrorCode::NotCoordinator.code(), "it is to look for the next one");
    assert!(took < speed::limit(DRAIN_DEADLINE), "{took:?}");
    // The member is one still, to whichever connection it speaks through.
    let again = join(&rig.connect(), 3, &joining("waiting", &first));
    assert_eq!((again.error, again.member_id), (0, first));
}

/// A batch of one record that is of no group, though its key begins as that of one does.
fn damage() -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    let record = NewRecord { key: Some(&[0, 1, 9]), value: Some(b"?"), ..NewRecord::default() };
    builder.push(&record).expect("a small record");
    let mut made = Vec::new();
    builder.finish(&BatchOptions::default(), &mut made).expect("a plain batch");
    made
}

/// One partition that could not be read hid the groups of all others, and its members were told for
/// ever that all was well.
#[test]
fn a_log_that_cannot_be_read_hides_its_own_groups_alone() {
    let (mut rig, link) = coordinated();
    let (member, generation) = only_member(&link, "lost");
    only_member(&link, "there");
    let partition = partition_of("lost", 50);
    assert_ne!(partition, partition_of("there", 50));
    let admin = rig.connect_as("__admin_client");
    assert_eq!(admin.append(OFFSETS_TOPIC, partition, &damage()).0, ErrorCode::None);
    rig.restart(|_| ());
    let link = rig.connect();
    for _ in 0..3 {
        let not_here = ErrorCode::NotCoordinator.code();
        assert_eq!(beat(&link, 4, "lost", (&member, generation)), not_here);
        let groups = list(&link, &[], &[]);
        assert_eq!(groups.iter().map(|(group, ..)| group).collect::<Vec<_>>(), ["there"]);
    }
}
