//! One group of any kind: the lag of each of its partitions and members.

use std::{cmp::Reverse, collections::HashMap, sync::Arc};

use millrace_engine::{
    acl::{Operation, ResourceType},
    group::OFFSETS_TOPIC,
    types::{PartitionIndex, lean::LeanSort},
};
use serde_json::{Value, json};

use super::{
    Viewer,
    refusal::{Refusal, Result},
    tables::paged,
    traffic::high_watermarks,
};
use crate::{
    client::{
        admin::{Admin, GroupDetails, GroupMember, OffsetSpec},
        config::IsolationLevel,
        group::Partitions,
    },
    monitor::lag::GroupLag,
};

/// The bytes that are sent of each end of a name that a client has chosen.
const NAME_END_BYTES: usize = 127;

struct Row<'a> {
    partition: &'a (Arc<str>, i32),
    committed: Option<i64>,
    end: Option<i64>,
    lag: Option<i64>,
    /// The first offset, if none is committed.
    start: Option<i64>,
    stall: Option<&'a String>,
    /// How long the committed offset has stood still, if the group is stuck there.
    stuck_seconds: Option<u64>,
    /// Only a share group has more than one.
    members: &'a [&'a GroupMember],
}

impl Row<'_> {
    /// The most that the lag can be without a committed offset.
    fn uncommitted_records(&self) -> Option<i64> {
        Some((self.end? - self.start?).max(0))
    }

    /// Whether neither the lag nor a bound of it is known, usually for lack of a leader.
    fn is_unknown(&self) -> bool {
        self.lag.is_none() && self.uncommitted_records().is_none()
    }
}

/// `page` is that of the partitions, and `member_page` that of the members. As in Kafka, topics
/// that the user may not describe are left out.
pub(super) fn describe(
    admin: &mut Admin,
    viewer: &Viewer,
    id: &str,
    measured: Option<&GroupLag>,
    (page, member_page): (usize, usize),
) -> Result<Value> {
    viewer.require(Operation::Describe, ResourceType::Group.named(id))?;
    let unknown = || Refusal::not_found("There is no such group.");
    // Looking for a coordinator would create this topic.
    viewer.image().topic(OFFSETS_TOPIC).ok_or_else(unknown)?;
    let details = match admin.group_details(id, None) {
        Err(error) if error.is_unknown_group() => return Err(unknown()),
        described => described?,
    };
    let (group, progress) = (&details.group, admin.group_progress(id, details.kind)?);
    let offsets = progress.offsets();
    let mut owners = HashMap::<_, Vec<_>>::new();
    for member in &group.members {
        member.partitions.iter().for_each(|at| owners.entry(at).or_default().push(member));
    }
    // A member of a classic group can assign partitions that do not exist.
    let is_shown = |(topic, index): &&(Arc<str>, i32)| {
        viewer.image().topic(topic).is_some_and(|it| it.partition(PartitionIndex(*index)).is_some())
            && viewer.allows(Operation::Describe, ResourceType::Topic.named(topic))
    };
    let all = offsets.keys().chain(progress.errors().keys()).chain(owners.keys().copied());
    let partitions: Partitions = all.filter(is_shown).cloned().collect();
    let (ends, _) = high_watermarks(admin, &partitions)?;
    let committed =
        |at: &(Arc<str>, i32)| offsets.get(at).map(|it| it.offset).filter(|it| *it >= 0);
    let fresh: Partitions =
        partitions.iter().filter(|it| committed(it).is_none()).cloned().collect();
    let starts =
        admin.offsets_once(&fresh, OffsetSpec::Earliest, IsolationLevel::ReadUncommitted)?;
    let stuck = measured.iter().flat_map(|it| &it.stuck);
    let stuck = stuck.filter(|it| committed(&it.position.0) == Some(it.position.1));
    let stuck: HashMap<_, _> = stuck.map(|it| (&it.position.0, it.duration.as_secs())).collect();
    let row = |partition| Row {
        partition,
        committed: committed(partition),
        start: starts.get(partition).and_then(|it| Some(it.as_ref().ok()?.offset)),
        stuck_seconds: stuck.get(partition).copied(),
        end: ends.get(partition).map(|(end, _)| *end),
        lag: progress.lag(partition, ends.get(partition).map(|(end, _)| *end)),
        stall: progress.stalls().get(partition),
        members: owners.get(partition).map(Vec::as_slice).unwrap_or_default(),
    };
    let mut rows: Vec<_> = partitions.iter().map(row).collect();
    rows.lean_sort_by_key(|row| {
        let lag = row.lag.or(row.uncommitted_records());
        Reverse((row.stall.is_some(), row.stuck_seconds, row.is_unknown(), lag))
    });
    let uncommitted =
        rows.iter().filter(|it| !it.members.is_empty() && it.uncommitted_records().is_some());
    Ok(json!({
        "id": id,
        "type": details.kind.name(),
        "state": group.state,
        "assignor": cut(&group.assignor),
        "coordinator": group.coordinator.node_id,
        "lag": rows.iter().filter_map(|row| row.lag).reduce(i64::saturating_add),
        "unknown": rows.iter().filter(|it| it.is_unknown()).count(),
        "uncommitted": uncommitted.count(),
        "uncommittedRecords": uncommitted_records(rows.iter()),
        "members": members(&details, &rows, member_page),
        "partitions": paged(&rows, page, partition),
    }))
}

fn partition(row: &Row<'_>) -> Value {
    json!({
        "topic": &*row.partition.0,
        "partition": row.partition.1,
        "committed": row.committed,
        "end": row.end,
        "lag": row.lag,
        "unknown": u8::from(row.is_unknown()),
        "start": row.start,
        "uncommittedRecords": row.uncommitted_records(),
        "stall": row.stall,
        "stuckSeconds": row.stuck_seconds,
        "members": row.members.len(),
        "memberId": row.members.first().map(|it| cut(&it.member_id)),
        "clientId": row.members.first().map(|it| cut(&it.client_id)),
    })
}

fn members(details: &GroupDetails, rows: &[Row<'_>], page: usize) -> Value {
    let mut shares = HashMap::<&str, (usize, Option<i64>)>::new();
    for (member, row) in rows.iter().flat_map(|row| row.members.iter().map(move |it| (it, row))) {
        let (count, lag) = shares.entry(&member.member_id).or_default();
        *count += 1;
        *lag = lag.iter().copied().chain(row.lag).reduce(i64::saturating_add);
    }
    let share = |member: &GroupMember| shares.get(&*member.member_id).copied().unwrap_or_default();
    let mut members: Vec<_> = details.group.members.iter().collect();
    members.lean_sort_by_key(|member| Reverse(share(member).1));
    paged(&members, page, |member| {
        let is_own = |row: &&Row<'_>| row.members.iter().any(|it| it.member_id == member.member_id);
        let tasks = |role: &str| -> usize {
            let all = details.members.get(&member.member_id).into_iter().flat_map(|it| &it.tasks);
            all.filter(|it| it.role == role).map(|it| it.partitions.len()).sum()
        };
        json!({
            "memberId": cut(&member.member_id),
            "instanceId": member.instance_id.as_deref().map(cut),
            "clientId": cut(&member.client_id),
            "host": member.host,
            "partitions": share(member).0,
            "activeTasks": tasks("active"),
            "standbyTasks": tasks("standby"),
            "lag": share(member).1,
            "unknown": rows.iter().filter(is_own).filter(|it| it.is_unknown()).count(),
            "uncommittedRecords": uncommitted_records(rows.iter().filter(is_own)),
        })
    })
}

fn uncommitted_records<'a>(rows: impl Iterator<Item = &'a Row<'a>>) -> Option<i64> {
    rows.filter_map(Row::uncommitted_records).reduce(i64::saturating_add)
}

/// A long name without its middle. Member IDs differ only at their ends.
fn cut(name: &str) -> String {
    let head = name.floor_char_boundary(NAME_END_BYTES);
    let tail = name.ceil_char_boundary(name.len().saturating_sub(NAME_END_BYTES));
    if head < tail { format!("{}…{}", &name[..head], &name[tail..]) } else { name.to_owned() }
}
