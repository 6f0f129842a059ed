//! What a group has read of each partition, against what there is.

use std::{collections::BTreeMap, sync::Arc};

use millrace_engine::types::lean::LeanSort;
use millrace_net::client::{
    admin::{Admin, GroupDetails, GroupKind, GroupMember, OffsetSpec},
    group::Partitions,
};

use crate::{failure::Outcome, gaps::Gaps};

type PartitionKey = (Arc<str>, i32);

/// One partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    /// Its topic.
    pub topic: Arc<str>,
    /// Its index.
    pub partition: i32,
    /// Leader epoch of the last record read, if it was noted.
    pub leader_epoch: Option<i32>,
    /// The next record to read; `None` where nothing is committed.
    pub offset: Option<i64>,
    /// Behind the last record; `None` where nobody leads the partition, or it is gone.
    pub end: Option<i64>,
    /// Records that are not read yet.
    pub lag: Option<i64>,
    /// Who reads it: the index of the member.
    pub member: Option<usize>,
    /// Why a share group waits for an operator here.
    pub stall: Option<String>,
}

/// The partitions that members read, those who have most first, and then those that the group has
/// offsets of and nobody reads.
pub(crate) fn rows(
    admin: &mut Admin,
    details: &GroupDetails,
    gaps: &mut Gaps,
) -> Outcome<Vec<Row>> {
    let group = &details.group;
    let progress = admin.group_progress(&group.group_id, details.kind)?;
    let committed = progress.offsets();
    let mut members: Vec<(usize, &GroupMember)> = group.members.iter().enumerate().collect();
    members.lean_sort_by_key(|(_, member)| std::cmp::Reverse(member.partitions.len()));
    let mut places: Vec<(PartitionKey, Option<usize>)> = Vec::new();
    for (at, member) in members {
        places.extend(member.partitions.iter().map(|place| (place.clone(), Some(at))));
    }
    let assigned: Partitions = places.iter().map(|(place, _)| place.clone()).collect();
    let unread = committed.keys().filter(|place| !assigned.contains(*place));
    places.extend(unread.map(|place| (place.clone(), None)));
    let all: Partitions = places.iter().map(|(place, _)| place.clone()).collect();
    if details.kind == GroupKind::Share {
        // A partition may have several members.
        places = all.iter().map(|place| (place.clone(), None)).collect();
    }
    let ends = admin.list_offsets_of(&all, OffsetSpec::Latest)?;
    let unknown_ends = ends.iter().filter_map(|(key, end)| Some((key, end.as_ref().err()?)));
    let errors: BTreeMap<_, _> = unknown_ends.chain(progress.errors()).collect();
    for ((topic, index), error) in errors.into_iter().filter(|(_, it)| !it.is_unknown_topic()) {
        gaps.add(format_args!("the lag of group {} in {topic}-{index}", group.group_id), error);
    }
    let row = |(place, member): (PartitionKey, Option<usize>)| {
        let of_group = committed.get(&place);
        let end = ends.get(&place).and_then(|it| it.as_ref().ok()).map(|it| it.offset);
        Row {
            leader_epoch: of_group.map(|it| it.leader_epoch).filter(|epoch| *epoch >= 0),
            offset: of_group.map(|it| it.offset),
            end,
            lag: progress.lag(&place, end),
            stall: progress.stalls().get(&place).cloned(),
            topic: place.0,
            partition: place.1,
            member,
        }
    };
    Ok(places.into_iter().map(row).collect())
}
