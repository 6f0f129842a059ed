//! Groups of the classic protocol as tools see them, and their coordinator.

use kafka_wire::{
    DeleteGroupsRequest, DescribeGroupsRequest, FindCoordinatorRequest, FindCoordinatorResponse,
    ListGroupsRequest,
};

use super::members::Member;
use crate::{filled::filled, session::Session};

/// Error codes with which a coordinator asks for patience.
const NOT_YET: [i16; 3] = [14, 15, 16];

/// From this version on a request names several keys.
const MANY_KEYS: i16 = 4;

pub(super) fn run(session: &mut Session) {
    find(session);
    await_coordinator(session);
    let stable = Member::join(session, "stable");
    Member::join(session, "empty").leave(session);
    describe(session, &stable);
    list(session);
    delete(session);
}

fn finding(version: i16, key: &str, kind: i8) -> FindCoordinatorRequest {
    if version < MANY_KEYS {
        return filled!(FindCoordinatorRequest { key: key.into(), key_type: kind });
    }
    filled!(FindCoordinatorRequest { coordinator_keys: vec![key.into()], key_type: kind })
}

fn is_found(answer: &FindCoordinatorResponse) -> bool {
    answer.error_code == 0 && answer.coordinators.iter().all(|found| found.error_code == 0)
}

fn find(session: &mut Session) {
    for version in 0..=6 {
        // The first question makes the topic of the groups.
        session.call_until("find", version, &finding(version, "stable", 0), is_found);
    }
    for version in [2, 6] {
        session.call("find for no name", version, &finding(version, "", 0));
        session.call("find for a kind that nobody knows", version, &finding(version, "a", 9));
    }
    session.call("find for what is shared, by half a name", 6, &finding(6, "a", 2));
    let mut request = finding(6, "a", 0);
    request.coordinator_keys.push("b".into());
    request.coordinator_keys.push("a".into());
    session.call("find for several", 6, &request);
    request.coordinator_keys.clear();
    session.call("find for none", 6, &request);
}

/// Waits until the coordinator of all groups serves them.
pub(super) fn await_coordinator(session: &mut Session) {
    session.ask_until(6, &finding(6, "any", 0), is_found);
    session.ask_until(5, &describing(&["any"]), |answer| {
        answer.groups.iter().all(|group| !NOT_YET.contains(&group.error_code))
    });
}

pub(super) fn describing(groups: &[&str]) -> DescribeGroupsRequest {
    filled!(DescribeGroupsRequest { groups: groups.iter().map(|&group| group.into()).collect() })
}

fn describe(session: &mut Session, stable: &Member) {
    for version in 0..=6 {
        let request = describing(&[&*stable.group, "empty", "nobodys"]);
        session.call("describe", version, &request);
    }
    for version in [3, 6] {
        let mut request = describing(&["empty", "nobodys"]);
        request.include_authorized_operations = true;
        session.call("describe with what is allowed", version, &request);
    }
    session.call("describe one twice", 6, &describing(&["empty", "empty"]));
    session.call("describe one without a name", 6, &describing(&[""]));
    session.call("describe none", 6, &describing(&[]));
}

/// States and types that are asked for.
type Filter = (&'static str, &'static [&'static str], &'static [&'static str]);

const FILTERS: [Filter; 8] = [
    ("by a state", &["Stable"], &[]),
    ("by a state in other letters", &["eMPTY"], &[]),
    ("by two states", &["Stable", "Empty"], &[]),
    ("by a state that nobody knows", &["Asleep"], &[]),
    ("by a type", &[], &["classic"]),
    ("by another type", &[], &["Consumer"]),
    ("by a type that nobody knows", &[], &["family"]),
    ("by state and type", &["Empty"], &["classic"]),
];

fn list(session: &mut Session) {
    for version in 0..=5 {
        session.call("list", version, &ListGroupsRequest::default());
    }
    for (case, states, types) in FILTERS {
        let request = filled!(ListGroupsRequest {
            states_filter: states.iter().map(|&state| state.into()).collect(),
            types_filter: types.iter().map(|&kind| kind.into()).collect(),
        });
        session.call(&format!("list {case}"), 5, &request);
    }
}

fn delete(session: &mut Session) {
    let deleting = |groups: &[&str]| {
        let groups = groups.iter().map(|&group| group.into()).collect();
        filled!(DeleteGroupsRequest { groups_names: groups })
    };
    for version in 0..=2 {
        Member::join(session, "brief").leave(session);
        session.call("delete", version, &deleting(&["stable", "brief", "nobodys"]));
    }
    session.call("delete one twice", 2, &deleting(&["empty", "empty"]));
    session.call("delete one without a name", 2, &deleting(&[""]));
    session.call("delete none", 2, &deleting(&[]));
    session.call("list what is left", 5, &ListGroupsRequest::default());
}
