//! Offsets that a group has committed, and how they are said in each version.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use super::subscription::Partitions;
use crate::{
    codes::checked,
    error::{ClientError, Result},
    links::Links,
    wire::typed::{
        StrBytes,
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
            OffsetFetchRequestTopics, OffsetFetchResponse,
        },
    },
};

/// The newest version that names topics; later ones have their ids.
const NAMES_UNTIL: i16 = 9;

/// Since this version OffsetFetch asks for several groups (KIP-709).
const GROUPS_SINCE: i16 = 8;

/// Since this version one may wait for offsets of open transactions (KIP-447).
const STABLE_SINCE: i16 = 7;

/// An offset that a group has committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The offset of the next record to read.
    pub offset: i64,
    /// Leader epoch of the record before, or -1.
    pub leader_epoch: i32,
    /// The metadata string that was committed with the offset.
    pub metadata: String,
}

impl Committed {
    /// Creates a commit without a leader epoch or metadata.
    #[must_use]
    pub fn at(offset: i64) -> Self {
        Self { offset, leader_epoch: -1, metadata: String::new() }
    }
}

/// Offsets by partition.
pub type Offsets = BTreeMap<(Arc<str>, i32), Committed>;

/// As whom offsets are committed, or heartbeats sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Given by the coordinator; empty for one who belongs to no generation.
    pub member_id: String,
    /// -1 for one who belongs to none.
    pub generation: i32,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
}

impl Identity {
    /// Of a consumer with partitions of its own choice, or of a tool.
    pub(crate) fn nobody() -> Self {
        Self { member_id: String::new(), generation: -1, instance_id: None }
    }
}

/// The group, and the member of it, for which a transaction commits offsets. The coordinator
/// rejects the offsets if the member's generation is outdated (KIP-447).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    group_id: String,
    identity: Identity,
}

impl GroupMetadata {
    /// Names a group but no member, for a consumer that assigns its own partitions.
    #[must_use]
    pub fn new(group_id: &str) -> Self {
        Self::of_member(group_id, Identity::nobody())
    }

    pub(crate) fn of_member(group_id: &str, identity: Identity) -> Self {
        Self { group_id: group_id.to_owned(), identity }
    }

    /// Returns the `group.id`.
    #[must_use]
    pub fn group_id(&self) -> &str {
        &self.group_id
    }

    pub(crate) fn identity(&self) -> &Identity {
        &self.identity
    }
}

/// One attempt to commit `offsets` at the coordinator `node_id`; the refusal of each partition that
/// was refused.
///
/// # Errors
/// When it does not answer.
pub(crate) fn commit(
    links: &mut Links,
    node_id: i32,
    group_id: &str,
    identity: &Identity,
    offsets: &Offsets,
    deadline: Instant,
) -> Result<BTreeMap<(Arc<str>, i32), ClientError>> {
    let mut request = OffsetCommitRequest::default();
    request.group_id = group_id.into();
    request.generation_id_or_member_epoch = identity.generation;
    request.member_id = identity.member_id.as_str().into();
    request.group_instance_id = identity.instance_id.as_deref().map(StrBytes::from);
    request.topics = committed_topics(offsets);
    let response = links.call_node_as(node_id, NAMES_UNTIL, |_| request, deadline)?;
    let mut refused = BTreeMap::new();
    for topic in &response.topics {
        let name: Arc<str> = topic.name.as_str().into();
        for partition in &topic.partitions {
            if let Err(error) = checked(partition.error_code, None) {
                refused.insert((name.clone(), partition.partition_index), error);
            }
        }
    }
    Ok(refused)
}

fn committed_topics(offsets: &Offsets) -> Vec<OffsetCommitRequestTopic> {
    let mut topics: Vec<OffsetCommitRequestTopic> = Vec::new();
    for ((name, index), committed) in offsets {
        let mut partition = OffsetCommitRequestPartition::default();
        partition.partition_index = *index;
        partition.committed_offset = committed.offset;
        partition.committed_leader_epoch = committed.leader_epoch;
        partition.committed_metadata = Some(committed.metadata.as_str().into());
        match topics.last_mut() {
            Some(last) if last.name.as_str() == &**name => last.partitions.push(partition),
            _ => {
                let mut topic = OffsetCommitRequestTopic::default();
                topic.name = StrBytes::from(&**name);
                topic.partitions = vec![partition];
                topics.push(topic);
            }
        }
    }
    topics
}

/// One attempt to ask the coordinator `node_id` for the offsets of `partitions`, or of all that a
/// group has. Partitions without one are left out. With `is_stable` an offset that an open
/// transaction may still change is refused for the moment.
///
/// # Errors
/// When it does not answer, or refuses one of them.
pub(crate) fn fetch(
    links: &mut Links,
    node_id: i32,
    group_id: &str,
    partitions: Option<&Partitions>,
    is_stable: bool,
    deadline: Instant,
) -> Result<Offsets> {
    let make = |version| fetch_request(version, group_id, partitions, is_stable);
    let response = links.call_node_as(node_id, NAMES_UNTIL, make, deadline)?;
    fetched(response).map_err(|error| error.during(&format!("offsets of group {group_id}")))
}

fn fetch_request(
    version: i16,
    group_id: &str,
    partitions: Option<&Partitions>,
    is_stable: bool,
) -> OffsetFetchRequest {
    let mut request = OffsetFetchRequest::default();
    request.require_stable = is_stable && version >= STABLE_SINCE;
    let topics = partitions.map(by_topic);
    if version < GROUPS_SINCE {
        request.group_id = group_id.into();
        request.topics = topics.map(|topics| {
            let topic = |(name, partition_indexes)| {
                let mut topic = OffsetFetchRequestTopic::default();
                topic.name = name;
                topic.partition_indexes = partition_indexes;
                topic
            };
            topics.into_iter().map(topic).collect()
        });
        return request;
    }
    let mut group = OffsetFetchRequestGroup::default();
    group.group_id = group_id.into();
    group.topics = topics.map(|topics| {
        let topic = |(name, partition_indexes)| {
            let mut topic = OffsetFetchRequestTopics::default();
            topic.name = name;
            topic.partition_indexes = partition_indexes;
            topic
        };
        topics.into_iter().map(topic).collect()
    });
    request.groups = vec![group];
    request
}

/// Each topic with its partitions.
pub(crate) fn by_topic(partitions: &Partitions) -> Vec<(StrBytes, Vec<i32>)> {
    let mut topics: Vec<(StrBytes, Vec<i32>)> = Vec::new();
    for (name, partition) in partitions {
        match topics.last_mut() {
            Some((last, indexes)) if last.as_str() == &**name => indexes.push(*partition),
            _ => topics.push((StrBytes::from(&**name), vec![*partition])),
        }
    }
    topics
}

fn fetched(response: OffsetFetchResponse) -> Result<Offsets> {
    checked(response.error_code, None)?;
    let mut offsets = Offsets::new();
    // Each version fills one of the two.
    for topic in response.topics {
        let name: Arc<str> = topic.name.as_str().into();
        for it in topic.partitions {
            checked(it.error_code, None)?;
            let committed = committed(it.committed_offset, it.committed_leader_epoch, it.metadata);
            offsets.extend(committed.map(|found| ((name.clone(), it.partition_index), found)));
        }
    }
    for group in response.groups {
        checked(group.error_code, None)?;
        for topic in group.topics {
            let name: Arc<str> = topic.name.as_str().into();
            for it in topic.partitions {
                checked(it.error_code, None)?;
                let committed =
                    committed(it.committed_offset, it.committed_leader_epoch, it.metadata);
                offsets.extend(committed.map(|found| ((name.clone(), it.partition_index), found)));
            }
        }
    }
    Ok(offsets)
}

/// An offset as it is answered; `None` where there is none.
fn committed(offset: i64, leader_epoch: i32, metadata: Option<StrBytes>) -> Option<Committed> {
    let metadata = metadata.map(StrBytes::into_string).unwrap_or_default();
    (offset >= 0).then_some(Committed { offset, leader_epoch, metadata })
}
