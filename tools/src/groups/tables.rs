//! The tables of `kafka-share-groups.sh --describe` and `kafka-streams-groups.sh --describe`.

use millrace_net::client::{
    admin::{GroupDetails, GroupKind, GroupMember, Tasks},
    group::Partitions,
};

use super::{lag::Ages, rows::Row};
use crate::table::{Table, cell};

/// Whether a column is shown, its name, and its cell in one row.
type Cell = (bool, &'static str, String);

/// The least width of a column.
const WIDTH: usize = 10;

fn table<const N: usize>(rows: impl IntoIterator<Item = [Cell; N]>) -> Table {
    let mut rows = rows.into_iter().peekable();
    let shown = rows.peek().into_iter().flatten().filter(|(is_shown, ..)| *is_shown);
    let mut table = Table::new(&Vec::from_iter(shown.map(|(_, name, _)| (*name, WIDTH))));
    for row in rows {
        table.row(row.into_iter().filter_map(|(is_shown, _, it)| is_shown.then_some(it)).collect());
    }
    table
}

/// A row for each partition.
pub(crate) fn offsets(
    details: &GroupDetails,
    rows: &[Row],
    ages: Option<&Ages>,
    verbose: bool,
) -> Table {
    let is_share = details.kind == GroupKind::Share;
    table(rows.iter().map(|row| {
        let age = ages.and_then(|ages| ages.get(&(row.topic.clone(), row.partition)));
        [
            (true, "GROUP", details.group.group_id.clone()),
            (true, "TOPIC", row.topic.to_string()),
            (true, "PARTITION", row.partition.to_string()),
            (verbose && !is_share, "CURRENT-OFFSET", cell(row.offset)),
            (verbose, "LEADER-EPOCH", cell(row.leader_epoch)),
            (verbose && !is_share, "LOG-END-OFFSET", cell(row.end)),
            (is_share, "START-OFFSET", cell(row.offset)),
            (true, if is_share { "LAG" } else { "OFFSET-LAG" }, cell(row.lag)),
            (ages.is_some(), "LAG-MS", cell(age)),
        ]
    }))
}

/// One row for the group.
pub(crate) fn state(details: &GroupDetails, verbose: bool) -> Table {
    let (group, node) = (&details.group, &details.group.coordinator);
    let is_share = details.kind == GroupKind::Share;
    let epoch = if is_share { "ASSIGNMENT-EPOCH" } else { "TARGET-ASSIGNMENT-EPOCH" };
    table([[
        (true, "GROUP", group.group_id.clone()),
        (true, "COORDINATOR (ID)", format!("{}:{} ({})", node.host, node.port, node.node_id)),
        (true, "STATE", group.state.clone()),
        (verbose, "GROUP-EPOCH", details.epoch.to_string()),
        (verbose, epoch, details.assignment_epoch.to_string()),
        (true, "#MEMBERS", group.members.len().to_string()),
    ]])
}

/// A row for each member.
pub(crate) fn members(details: &GroupDetails, verbose: bool) -> Table {
    let more = |it: &GroupMember| details.members.get(&it.member_id).cloned().unwrap_or_default();
    let members = details.group.members.iter().map(|member| (member, more(member)));
    if details.kind == GroupKind::Share {
        return table(members.map(|(member, more)| {
            [
                (true, "GROUP", details.group.group_id.clone()),
                (true, "CONSUMER-ID", member.member_id.clone()),
                (true, "HOST", member.host.clone()),
                (true, "CLIENT-ID", member.client_id.clone()),
                (true, "#PARTITIONS", member.partitions.len().to_string()),
                (verbose, "MEMBER-EPOCH", more.epoch.to_string()),
                (true, "ASSIGNMENT", assignment(&member.partitions)),
            ]
        }));
    }
    table(members.map(|(member, more)| {
        let target = if verbose { tasks("TARGET-", &more.target_tasks) } else { String::new() };
        [
            (true, "GROUP", details.group.group_id.clone()),
            (verbose, "TARGET-ASSIGNMENT-EPOCH", details.assignment_epoch.to_string()),
            (verbose, "TOPOLOGY-EPOCH", more.topology_epoch.to_string()),
            (true, "MEMBER", member.member_id.clone()),
            (verbose, "MEMBER-PROTOCOL", details.kind.name().to_owned()),
            (verbose, "MEMBER-EPOCH", more.epoch.to_string()),
            (true, "PROCESS", more.process_id),
            (true, "CLIENT-ID", member.client_id.clone()),
            (true, "ASSIGNMENTS", tasks("", &more.tasks) + &target),
        ]
    }))
}

/// `orders:0,1;payments:2`.
fn assignment(partitions: &Partitions) -> String {
    let partitions = Vec::from_iter(partitions);
    let topics = partitions.chunk_by(|one, other| one.0 == other.0);
    let topics = topics.map(|all| format!("{}:{}", all[0].0, list(all.iter().map(|it| &it.1))));
    Vec::from_iter(topics).join(";")
}

/// `ACTIVE: 0:[0,1]; 1:[0]; STANDBY: 1:[1]; `.
fn tasks(prefix: &str, tasks: &[Tasks]) -> String {
    let mut text = String::new();
    for of_role in tasks.chunk_by(|one, other| one.role == other.role) {
        text += &format!("{prefix}{}: ", of_role[0].role.to_ascii_uppercase());
        for it in of_role {
            text += &format!("{}:[{}]; ", it.subtopology, list(it.partitions.iter()));
        }
    }
    text
}

fn list<'a>(indexes: impl Iterator<Item = &'a i32>) -> String {
    Vec::from_iter(indexes.map(i32::to_string)).join(",")
}
