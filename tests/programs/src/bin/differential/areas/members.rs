//! Members of classic groups: JoinGroup, SyncGroup, Heartbeat and LeaveGroup.

use kafka_wire::{
    HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest,
    join_group_request::JoinGroupRequestProtocol, leave_group_request::MemberIdentity,
    sync_group_request::SyncGroupRequestAssignment,
};
use kafka_wire_core::{Bytes, StrBytes};

use super::{Topic, groups};
use crate::{filled::filled, session::Session};

/// From this version on a member gets its id before it joins.
const KNOWN_ID: i16 = 4;

/// From this version on members may have names of their own.
const STATIC: i16 = 5;

/// From this version on several leave at once.
const LEAVES_MANY: i16 = 3;

/// A consumer's subscription to "joined", as its protocol has it.
const SUBSCRIPTION: &[u8] = b"\x00\x00\x00\x00\x00\x01\x00\x06joined\xff\xff\xff\xff";

/// A member of a group.
pub(super) struct Member {
    pub(super) group: String,
    pub(super) id: StrBytes,
    pub(super) generation: i32,
}

impl Member {
    /// Joins a group and takes all of it.
    pub(super) fn join(session: &mut Session, group: &str) -> Self {
        let answer = session.ask(KNOWN_ID - 1, &joining(group, ""));
        let (id, generation) = (answer.member_id, answer.generation_id);
        let member = Self { group: group.to_owned(), id, generation };
        session.ask(3, &member.syncing());
        member
    }

    /// Leaves it.
    pub(super) fn leave(&self, session: &mut Session) {
        session.ask(LEAVES_MANY, &leaving(LEAVES_MANY, &self.group, &[(&*self.id, None)]));
    }

    /// Gives itself everything.
    fn syncing(&self) -> SyncGroupRequest {
        let part = filled!(SyncGroupRequestAssignment {
            member_id: self.id.clone(),
            assignment: Bytes::from_static(b"all"),
        });
        filled!(SyncGroupRequest {
            group_id: self.group.as_str().into(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            assignments: vec![part],
        })
    }

    fn beating(&self) -> HeartbeatRequest {
        filled!(HeartbeatRequest {
            group_id: self.group.as_str().into(),
            generation_id: self.generation,
            member_id: self.id.clone(),
        })
    }
}

fn joining(group: &str, member_id: &str) -> JoinGroupRequest {
    let protocol = filled!(JoinGroupRequestProtocol {
        name: "range".into(),
        metadata: Bytes::from_static(SUBSCRIPTION),
    });
    filled!(JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 300_000,
        rebalance_timeout_ms: 60_000,
        member_id: member_id.into(),
        protocol_type: "consumer".into(),
        protocols: vec![protocol],
    })
}

/// Members by their ids and, where they have some, their names.
fn leaving(version: i16, group: &str, members: &[(&str, Option<&str>)]) -> LeaveGroupRequest {
    if version < LEAVES_MANY {
        let member = members.first().map_or("", |(id, _)| *id);
        return filled!(LeaveGroupRequest { group_id: group.into(), member_id: member.into() });
    }
    let member = |&(id, name): &(&str, Option<&str>)| {
        filled!(MemberIdentity { member_id: id.into(), group_instance_id: name.map(Into::into) })
    };
    let members = members.iter().map(member).collect();
    filled!(LeaveGroupRequest { group_id: group.into(), members: members })
}

pub(super) fn run(session: &mut Session) {
    Topic::make(session, "joined", 2, &[]);
    groups::await_coordinator(session);
    join(session);
    refuse(session);
    live(session);
    share(session);
    have_names(session);
}

fn join(session: &mut Session) {
    for version in 0..=9 {
        let group = format!("joined-in-{version}");
        let mut id = session.call("join", version, &joining(&group, "")).member_id;
        if version >= KNOWN_ID {
            id = session.call("join under an id", version, &joining(&group, &id)).member_id;
        }
        if version == 9 {
            session.call("join again", version, &joining(&group, &id));
        }
    }
}

/// What makes a request to join wrong.
type Change = fn(&mut JoinGroupRequest);

const CHANGES: [(&str, Change); 12] = [
    ("no group", |request| request.group_id = "".into()),
    ("with too short a session", |request| request.session_timeout_ms = 1),
    ("with too long a session", |request| request.session_timeout_ms = i32::MAX),
    ("as somebody whom nobody knows", |request| request.member_id = "nobody".into()),
    ("without a protocol", |request| request.protocols.clear()),
    ("without a type of protocols", |request| request.protocol_type = "".into()),
    ("with another type of protocols", |request| request.protocol_type = "connect".into()),
    ("with another protocol", |request| request.protocols[0].name = "sticky".into()),
    ("without a time to join again", |request| request.rebalance_timeout_ms = 0),
    ("to a new group as somebody", |request| {
        request.group_id = "new".into();
        request.member_id = "nobody".into();
    }),
    ("to a new group without a protocol", |request| {
        request.group_id = "new".into();
        request.protocols.clear();
    }),
    // The last one: Kafka fails amid it, and has lost the member's protocols by then.
    ("with a protocol twice", |request| request.protocols.push(request.protocols[0].clone())),
];

fn refuse(session: &mut Session) {
    let only = Member::join(session, "refusing");
    for (case, change) in CHANGES {
        // Under its id: who is taken all the same takes no one's place, and waits for nobody.
        let mut request = joining(&only.group, &only.id);
        change(&mut request);
        session.call(&format!("join {case}"), 3, &request);
    }
}

fn live(session: &mut Session) {
    for version in [0, 3, 5] {
        let mut member = Member::join(session, &format!("living-in-{version}"));
        session.call("take a part", version, &member.syncing());
        session.call("beat", version.min(4), &member.beating());
        let strangers = leaving(version, &member.group, &[("nobody", None), ("none", None)]);
        session.call("leave as nobody", version, &strangers);
        let request = leaving(version, &member.group, &[(&*member.id, None), ("nobody", None)]);
        session.call("leave", version, &request);
        session.call("leave once more", version, &request);
        member.group = "nobodys".to_owned();
        let request = leaving(version, &member.group, &[(&*member.id, None)]);
        session.call("leave what is not there", version, &request);
    }
    let member = Member::join(session, "wrong");
    for (case, group, id, generation) in [
        ("in a generation to come", "wrong", &*member.id, member.generation + 1),
        ("in no generation", "wrong", &*member.id, -1),
        ("as nobody", "wrong", "nobody", member.generation),
        ("without an id", "wrong", "", member.generation),
        ("in a group that is not there", "nobodys", &*member.id, member.generation),
        ("in a group without a name", "", &*member.id, member.generation),
    ] {
        let wrong = Member { group: group.to_owned(), id: id.into(), generation };
        session.call(&format!("beat {case}"), 4, &wrong.beating());
        session.call(&format!("take a part {case}"), 5, &wrong.syncing());
    }
    let mut request = member.syncing();
    request.protocol_name = Some("sticky".into());
    session.call("take a part by another protocol", 5, &request);
    request.protocol_name = None;
    session.call("take a part by no protocol", 5, &request);
}

/// Two members, of whom the first leads.
fn share(session: &mut Session) {
    let mut first = Member::join(session, "shared");
    let joining_second = session.begin(3, &joining("shared", ""));
    session.call_until("beat while another joins", 4, &first.beating(), |answer| {
        answer.error_code != 0
    });
    let joined = session.call("join again beside another", 3, &joining("shared", &first.id));
    let second = session.finish("join beside another", joining_second);
    first.generation = joined.generation_id;
    let second = Member {
        group: "shared".to_owned(),
        id: second.member_id,
        generation: second.generation_id,
    };

    let mut waiting = second.syncing();
    waiting.assignments.clear();
    let taking = session.begin(5, &waiting);
    let mut parts = first.syncing();
    parts.assignments.push(filled!(SyncGroupRequestAssignment {
        member_id: second.id.clone(),
        assignment: Bytes::from_static(b"some"),
    }));
    session.call("give parts", 5, &parts);
    session.finish("take a part that another gives", taking);
    session.call("take a part again", 5, &waiting);
    session.call("beat beside another", 4, &second.beating());
    first.leave(session);
    session.call("beat when another has left", 4, &second.beating());
    session.call("beat as who has left", 4, &first.beating());
    second.leave(session);
    session.call("describe whom all have left", 5, &groups::describing(&["shared"]));
}

/// Static members (KIP-345), who come back under their names.
fn have_names(session: &mut Session) {
    let name = || Some("one".into());
    for version in [STATIC, 9] {
        let group = format!("named-in-{version}");
        let mut request = joining(&group, "");
        request.group_instance_id = name();
        let joined = session.call("join by name", version, &request);
        let old = Member { group, id: joined.member_id, generation: joined.generation_id };
        let mut syncing = old.syncing();
        syncing.group_instance_id = name();
        session.ask(5, &syncing);
        session.call("come back by name", version, &request);
        let mut beating = old.beating();
        beating.group_instance_id = name();
        session.call(&format!("beat as who was replaced in {version}"), 4, &beating);
        let strangers = leaving(5, &old.group, &[("", Some("two")), ("nobody", Some("one"))]);
        session.call(&format!("leave by another name in {version}"), 5, &strangers);
        let request = leaving(5, &old.group, &[("", Some("one"))]);
        session.call(&format!("leave by name in {version}"), 5, &request);
    }
}
