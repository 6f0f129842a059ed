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
        admin::{Admin, GroupDetails, GroupMember},
        group::Partitions,
    },
    limits::GROUP_LABEL_BYTES_MAX,
};

struct Row<'a> {
    partition: &'a (Arc<str>, i32),
    committed: Option<i64>,
    end: Option<i64>,
    lag: Option<i64>,
    stall: Option<&'a String>,
    /// Only a share group has more than one.
    members: &'a [&'a GroupMember],
}

/// `page` is that of the partitions, and `member_page` that of the members. As in Kafka, topics
/// that the user may not describe are left out.
pub(super) fn describe(
    admin: &mut Admin,
    viewer: &Viewer,
    id: &str,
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
    let all = offsets.keys().chain(owners.keys().copied());
    let partitions: Partitions = all.filter(is_shown).cloned().collect();
    let (ends, _) = high_watermarks(admin, &partitions)?;
    let row = |partition| Row {
        partition,
        committed: offsets.get(partition).map(|it| it.offset).filter(|offset| *offset >= 0),
        end: ends.get(partition).map(|(end, _)| *end),
        lag: progress.lag(partition, ends.get(partition).map(|(end, _)| *end)),
        stall: progress.stalls().get(partition),
        members: owners.get(partition).map(Vec::as_slice).unwrap_or_default(),
    };
    let mut rows: Vec<_> = partitions.iter().map(row).collect();
    rows.lean_sort_by_key(|row| Reverse((row.stall.is_some(), row.lag)));
    let uncommitted = rows.iter().filter(|it| !it.members.is_empty() && it.committed.is_none());
    Ok(json!({
        "type": details.kind.name(),
        "state": group.state,
        "assignor": cut(&group.assignor),
        "coordinator": group.coordinator.node_id,
        "lag": rows.iter().filter_map(|row| row.lag).reduce(i64::saturating_add),
        "uncommitted": uncommitted.count(),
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
        "stall": row.stall,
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
        })
    })
}

fn cut(name: &str) -> &str {
    &name[..name.floor_char_boundary(GROUP_LABEL_BYTES_MAX)]
}
