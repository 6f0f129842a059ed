//! The offsets of all groups, with a few requests per broker.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use super::{Admin, GroupKind, GroupListing, checked, missing, settled};
use crate::{
    error::{ClientError, Result},
    group::{Committed, Offsets, Partitions, fetch},
    links::Links,
    wire::{
        ApiKey, ErrorCode,
        typed::{
            StrBytes,
            describe_share_group_offsets::{
                DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
            },
            offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponseGroup},
        },
    },
};

/// The versions of OffsetFetch that take several groups and name topics.
const GROUPS_SINCE: i16 = 8;
const NAMES_UNTIL: i16 = 9;

const GROUPS_PER_REQUEST: usize = 200;

/// What a survey found out about a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SurveyedGroup {
    /// Whether the broker says that it has no members. A broker older than 2.6 does not say.
    pub is_empty: bool,
    /// Its committed offsets.
    pub offsets: Offsets,
    /// The partitions that are not in `offsets`, because a transaction is changing them.
    pub pending: Partitions,
    /// Why its offsets could not be read.
    pub error: Option<ClientError>,
}

impl Admin {
    /// Reads the offsets of all groups except share groups. With `is_stable`, those that a
    /// transaction is changing are reported as pending, from Kafka 3.0 on.
    ///
    /// # Errors
    /// If any coordinator is unavailable, because the list would be incomplete.
    pub fn survey_groups(&mut self, is_stable: bool) -> Result<BTreeMap<String, SurveyedGroup>> {
        let mut by_coordinator = BTreeMap::<i32, Vec<GroupListing>>::new();
        for (node_id, listing) in self.groups_with_coordinators()?.complete()? {
            if listing.kind() != GroupKind::Share {
                by_coordinator.entry(node_id).or_default().push(listing);
            }
        }
        let mut groups = BTreeMap::new();
        for (node_id, listed) in by_coordinator {
            for chunk in listed.chunks(GROUPS_PER_REQUEST) {
                let ids = Vec::from_iter(chunk.iter().map(|it| it.group_id.as_str()));
                let deadline = self.links.deadline();
                let found = offsets_at(&mut self.links, node_id, &ids, is_stable, deadline);
                let found = match found {
                    Err(error) if error.is_retriable() => vec![Err(error); ids.len()],
                    found => found?,
                };
                for (listing, result) in chunk.iter().zip(found) {
                    let mut group = match result {
                        // Its coordinator may have moved since the listing.
                        Err(error) if error.is_retriable() => {
                            self.survey_group(&listing.group_id, listing.kind(), is_stable)?
                        }
                        Err(error) if error.is_unknown_group() => continue,
                        Err(error) => SurveyedGroup { error: Some(error), ..Default::default() },
                        Ok(group) => group,
                    };
                    group.is_empty = matches!(listing.state.as_str(), "Empty" | "Dead");
                    groups.insert(listing.group_id.clone(), group);
                }
            }
        }
        Ok(groups)
    }

    /// Reads the offsets of one group, which no broker needs to list, or the start offsets of a
    /// share group. It does not find out whether the group is empty.
    ///
    /// # Errors
    /// The broker's error for the group or for any partition. An unknown group has no offsets.
    pub fn survey_group(
        &mut self,
        id: &str,
        kind: GroupKind,
        is_stable: bool,
    ) -> Result<SurveyedGroup> {
        let found = self.at_coordinator(id, |links, node_id, deadline| {
            if kind == GroupKind::Share {
                return start_offsets_at(links, node_id, id, deadline);
            }
            let found = offsets_at(links, node_id, &[id], is_stable, deadline)?.pop();
            found.ok_or_else(|| missing("the group"))?
        });
        match found {
            Err(error) if error.is_unknown_group() => Ok(SurveyedGroup::default()),
            found => found,
        }
    }
}

fn start_offsets_at(
    links: &mut Links,
    node_id: i32,
    id: &str,
    deadline: Instant,
) -> Result<SurveyedGroup> {
    let mut wanted = DescribeShareGroupOffsetsRequestGroup::default();
    (wanted.group_id, wanted.topics) = (id.into(), None);
    let mut request = DescribeShareGroupOffsetsRequest::default();
    request.groups = vec![wanted];
    let found = links.call_node(node_id, &request, deadline)?.groups.pop();
    let found = found.ok_or_else(|| missing("the group"))?;
    checked(found.error_code, found.error_message.as_deref())?;
    let mut group = SurveyedGroup::default();
    for topic in &found.topics {
        let name: Arc<str> = topic.topic_name.as_str().into();
        for it in &topic.partitions {
            match settled(it.error_code, it.error_message.as_deref())? {
                Ok(()) if it.start_offset >= 0 => {
                    let key = (name.clone(), it.partition_index);
                    group.offsets.insert(key, Committed::at(it.start_offset));
                }
                Err(error) if !error.is_unknown_topic() => return Err(error),
                _ => {}
            }
        }
    }
    Ok(group)
}

/// One result for each of `ids`, in order.
pub(super) fn offsets_at(
    links: &mut Links,
    node_id: i32,
    ids: &[&str],
    is_stable: bool,
    deadline: Instant,
) -> Result<Vec<Result<SurveyedGroup>>> {
    let version =
        links.with_link(node_id, |link| link.versions().pick(ApiKey::OffsetFetch, NAMES_UNTIL))?;
    if version < GROUPS_SINCE {
        let one = |id: &&str| {
            let offsets = fetch(links, node_id, id, None, false, deadline)?;
            Ok(SurveyedGroup { offsets, ..SurveyedGroup::default() })
        };
        return Ok(ids.iter().map(one).collect());
    }
    let mut request = OffsetFetchRequest::default();
    request.require_stable = is_stable;
    for id in ids {
        let mut group = OffsetFetchRequestGroup::default();
        (group.group_id, group.topics) = (StrBytes::from(*id), None);
        request.groups.push(group);
    }
    let groups = links.call_node_as(node_id, version, |_| request, deadline)?.groups;
    let one = |id: &&str| {
        let group = groups.iter().find(|it| it.group_id.as_str() == *id);
        surveyed(group.ok_or_else(|| missing("the group"))?)
    };
    Ok(ids.iter().map(one).collect())
}

fn surveyed(response: &OffsetFetchResponseGroup) -> Result<SurveyedGroup> {
    checked(response.error_code, None)?;
    let mut group = SurveyedGroup::default();
    for topic in &response.topics {
        let name: Arc<str> = topic.name.as_str().into();
        for it in &topic.partitions {
            let key = (name.clone(), it.partition_index);
            if it.error_code == ErrorCode::UnstableOffsetCommit.code() {
                group.pending.insert(key);
                continue;
            }
            checked(it.error_code, None)?;
            let (offset, leader_epoch) = (it.committed_offset, it.committed_leader_epoch);
            let metadata = it.metadata.as_deref().unwrap_or_default().to_owned();
            if offset >= 0 {
                group.offsets.insert(key, Committed { offset, leader_epoch, metadata });
            }
        }
    }
    Ok(group)
}
