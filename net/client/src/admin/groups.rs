//! Consumer groups: who is in them, what they have read, and changes to both.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use millrace_base::types::lean::LeanSort;

use super::{Admin, Listing, checked, doubt::Doubt, listing::Part, missing};
use crate::{
    cluster::Broker,
    error::{ClientError, Result},
    group::{
        Coordinator, Identity, Leaving, Offsets, Partitions, by_topic, commit, decode_assignment,
        fetch, remove,
    },
    links::Links,
    wire::{
        ErrorCode, coverage, list_version,
        typed::{
            StrBytes,
            consumer_group_describe::{ConsumerGroupDescribeRequest, Member},
            delete_groups::DeleteGroupsRequest,
            describe_groups::{DescribeGroupsRequest, DescribedGroup, DescribedGroupMember},
            list_groups::ListGroupsRequest,
            offset_delete::{
                OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
            },
        },
    },
};

/// The type of group that consumers make; others have members whose bytes are their own.
const CONSUMERS: &str = "consumer";

/// The state of a group that there is not.
const DEAD: &str = "Dead";

/// The leaders of this topic coordinate the groups.
const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The first version of ListGroups with tagged fields.
const TAGS_SINCE: i16 = 3;

/// One entry of a ListGroups response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    /// Its `group.id`.
    pub group_id: String,
    /// The protocol type: `consumer` for consumer groups, empty for a group that only stores
    /// offsets.
    pub protocol_type: String,
    /// Its state, under Kafka's names; empty from a broker older than 2.6.
    pub state: String,
    /// `classic`, `consumer`, `share` or `streams`; empty from a broker older than 3.8.
    pub group_type: String,
}

/// The state and members of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    /// Its `group.id`.
    pub group_id: String,
    /// Its state, under Kafka's names.
    pub state: String,
    /// The protocol type; see [`GroupListing::protocol_type`].
    pub protocol_type: String,
    /// The partition assignor in use; empty if there is no assignment.
    pub assignor: String,
    /// The broker that coordinates it.
    pub coordinator: Broker,
    /// Its members.
    pub members: Vec<GroupMember>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// The id that the coordinator gave it.
    pub member_id: String,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// The host that the member connects from.
    pub host: String,
    /// The assigned partitions. Empty during a rebalance and for non-consumer groups.
    pub partitions: Partitions,
}

/// The error of each failed partition. A partition without an entry succeeded.
pub type PartitionErrors = BTreeMap<(Arc<str>, i32), ClientError>;

impl Admin {
    /// Lists all groups, sorted by ID.
    ///
    /// # Errors
    /// If any coordinator is unavailable, because the list would be incomplete.
    pub fn list_groups(&mut self) -> Result<Vec<GroupListing>> {
        self.list_available_groups()?.complete()
    }

    /// As [`Admin::list_groups`], but at the timeout it returns the groups of the available
    /// coordinators.
    ///
    /// # Errors
    /// If no broker responds or the request is rejected.
    pub fn list_available_groups(&mut self) -> Result<Listing<GroupListing>> {
        let Listing { entries, gap } = self.groups_with_coordinators()?;
        Ok(Listing { entries: entries.into_iter().map(|(_, group)| group).collect(), gap })
    }

    /// The groups, sorted by ID, each with the node ID of its coordinator.
    pub(super) fn groups_with_coordinators(&mut self) -> Result<Listing<(i32, GroupListing)>> {
        let mut listing = self.list_everywhere(OFFSETS_TOPIC, |links, node_id, deadline| {
            let (groups, covered) = listed_at(links, node_id, deadline)?;
            Ok((Vec::from_iter(groups.into_iter().map(|it| (node_id, it))), covered))
        })?;
        listing.entries.lean_sort_by(|one, other| one.1.group_id.cmp(&other.1.group_id));
        listing.entries.dedup_by(|one, other| one.1.group_id == other.1.group_id);
        Ok(listing)
    }

    /// The groups of one broker, in no order.
    pub fn groups_at(&mut self, node_id: i32) -> Result<Vec<GroupListing>> {
        Ok(self.call(|links, deadline| listed_at(links, node_id, deadline))?.0)
    }

    /// The wanted brokers, each with a number that changes with its groups, if it tells one.
    pub fn group_list_versions(
        &mut self,
        is_wanted: impl Fn(i32) -> bool,
    ) -> Result<Vec<(i32, Option<u64>)>> {
        let mut request = ListGroupsRequest::default();
        request.unknown_tagged_fields = list_version::TAG.empty();
        // A broker that ignores the tag then sends no groups either.
        request.states_filter = vec![DEAD.into()];
        let cluster = self.metadata(Some(&[]))?;
        let versions = cluster.brokers.keys().filter(|id| is_wanted(**id)).map(|&id| {
            let response = self.call(|links, deadline| links.call_node(id, &request, deadline))?;
            Ok((id, list_version::decode(&response.unknown_tagged_fields)))
        });
        versions.collect()
    }

    /// Describes the state and members of a group.
    ///
    /// # Errors
    /// The broker's error, which is `GROUP_ID_NOT_FOUND` for an unknown group.
    pub fn describe_group(&mut self, group_id: &str) -> Result<GroupDescription> {
        match self.describe_classic_group(group_id) {
            // A broker before Kafka 4.0 refuses the second request, so the first error counts.
            Err(error) if error.code() == ErrorCode::GroupIdNotFound => {
                self.describe_consumer_group(group_id).or(Err(error))
            }
            described => described,
        }
    }

    /// Describes a group of the consumer protocol (KIP-848), which DescribeGroups does not know.
    fn describe_consumer_group(&mut self, group_id: &str) -> Result<GroupDescription> {
        let mut request = ConsumerGroupDescribeRequest::default();
        request.group_ids = vec![group_id.into()];
        self.at_coordinator(group_id, |links, node_id, deadline| {
            let response = links.call_node(node_id, &request, deadline)?;
            let group = response.groups.into_iter().next().ok_or_else(|| missing("the group"))?;
            checked(group.error_code, group.error_message.as_deref())?;
            let coordinator = links.cluster().brokers.get(&node_id).cloned();
            Ok(GroupDescription {
                group_id: group.group_id.into_string(),
                state: group.group_state.into_string(),
                protocol_type: CONSUMERS.to_owned(),
                assignor: group.assignor_name.into_string(),
                coordinator: coordinator.ok_or_else(|| missing("the coordinator"))?,
                members: group.members.into_iter().map(consumer_member).collect(),
            })
        })
    }

    fn describe_classic_group(&mut self, group_id: &str) -> Result<GroupDescription> {
        let mut request = DescribeGroupsRequest::default();
        request.groups = vec![group_id.into()];
        self.at_coordinator(group_id, |links, node_id, deadline| {
            let response = links.call_node(node_id, &request, deadline)?;
            let group = response.groups.into_iter().next().ok_or_else(|| missing("the group"))?;
            checked(group.error_code, group.error_message.as_deref())?;
            // Older versions have no code for it.
            if group.group_state.as_str() == DEAD {
                return Err(ClientError::refused(ErrorCode::GroupIdNotFound, None));
            }
            let coordinator = links.cluster().brokers.get(&node_id).cloned();
            described(group, coordinator.ok_or_else(|| missing("the coordinator"))?)
        })
    }

    /// Deletes an empty group and its committed offsets.
    ///
    /// # Errors
    /// If the group does not exist or has members.
    pub fn delete_group(&mut self, group_id: &str) -> Result<()> {
        let mut request = DeleteGroupsRequest::default();
        request.groups_names = vec![group_id.into()];
        let mut doubt = Doubt::default();
        let result = self.at_coordinator(group_id, |links, node_id, deadline| {
            let deleted = links.call_node(node_id, &request, deadline).and_then(|response| {
                let result = response.results.first().ok_or_else(|| missing("the group"))?;
                checked(result.error_code, result.error_message.as_deref())
            });
            doubt.settle(deleted, ErrorCode::GroupIdNotFound)
        });
        doubt.conclude(result)
    }

    /// Returns a group's committed offsets. An unknown group has none.
    ///
    /// # Errors
    /// The broker's error.
    pub fn group_offsets(&mut self, group_id: &str) -> Result<Offsets> {
        self.at_coordinator(group_id, |links, node_id, deadline| {
            fetch(links, node_id, group_id, None, false, deadline)
        })
    }

    /// Commits offsets for an inactive group, and creates the group if needed.
    ///
    /// # Errors
    /// If the whole request is rejected, for example because the group has members.
    pub fn alter_group_offsets(
        &mut self,
        group_id: &str,
        offsets: &Offsets,
    ) -> Result<PartitionErrors> {
        self.at_coordinator(group_id, |links, node_id, deadline| {
            let identity = Identity::nobody();
            let refused = commit(links, node_id, group_id, &identity, offsets, deadline)?;
            // Said of each partition, though it is about the group.
            if refused.values().any(|error| error.code() == ErrorCode::UnknownMemberId) {
                let advice = "the group has active members; stop them first";
                return Err(ClientError::refused(ErrorCode::UnknownMemberId, Some(advice)));
            }
            retriable_first(refused)
        })
    }

    /// Deletes a group's committed offsets for partitions of topics that it is not subscribed to.
    ///
    /// # Errors
    /// If the whole request is rejected, for example because the group does not exist.
    pub fn delete_group_offsets(
        &mut self,
        group_id: &str,
        partitions: &Partitions,
    ) -> Result<PartitionErrors> {
        let mut request = OffsetDeleteRequest::default();
        request.group_id = group_id.into();
        request.topics = by_topic(partitions).into_iter().map(deleted_topic).collect();
        self.at_coordinator(group_id, |links, node_id, deadline| {
            let response = links.call_node(node_id, &request, deadline)?;
            checked(response.error_code, None)?;
            let mut refused = PartitionErrors::new();
            for topic in &response.topics {
                let name: Arc<str> = topic.name.as_str().into();
                for partition in &topic.partitions {
                    if let Err(error) = checked(partition.error_code, None) {
                        refused.insert((name.clone(), partition.partition_index), error);
                    }
                }
            }
            retriable_first(refused)
        })
    }

    /// Removes members from a group and returns one result per member, in order. They may rejoin.
    ///
    /// # Errors
    /// If the whole request is rejected.
    pub fn remove_members(
        &mut self,
        group_id: &str,
        members: &[Leaving],
        reason: &str,
    ) -> Result<Vec<Result<()>>> {
        let mut doubt = Doubt::default();
        let results = self.at_coordinator(group_id, |links, node_id, deadline| {
            doubt.note(remove(links, node_id, group_id, members, Some(reason), deadline))
        });
        let results = doubt.conclude(results)?.into_iter();
        Ok(results.map(|it| doubt.settle(it, ErrorCode::UnknownMemberId)).collect())
    }

    /// Runs `attempt` at the group's coordinator under the retry rule.
    pub(super) fn at_coordinator<T>(
        &mut self,
        group_id: &str,
        mut attempt: impl FnMut(&mut Links, i32, Instant) -> Result<T>,
    ) -> Result<T> {
        let mut coordinator = Coordinator::of(group_id);
        let result = self.call(|links, deadline| {
            coordinator.with(links, deadline, |links, node_id| attempt(links, node_id, deadline))
        });
        result.map_err(|error| error.during(&format!("group {group_id}")))
    }
}

fn listed_at(links: &mut Links, node_id: i32, deadline: Instant) -> Result<Part<GroupListing>> {
    let request = |version: i16| {
        let mut request = ListGroupsRequest::default();
        if version >= TAGS_SINCE {
            request.unknown_tagged_fields = coverage::TAG.empty();
        }
        request
    };
    let response = links.call_node_as(node_id, i16::MAX, request, deadline)?;
    checked(response.error_code, None)?;
    let covered = coverage::decode(&response.unknown_tagged_fields);
    let listings = response.groups.into_iter().map(|group| GroupListing {
        group_id: group.group_id.into_string(),
        protocol_type: group.protocol_type.into_string(),
        state: group.group_state.into_string(),
        group_type: group.group_type.into_string(),
    });
    Ok((listings.collect(), covered))
}

/// What passes by itself fails the attempt, so that it is made again; all else is told.
pub(super) fn retriable_first(refused: PartitionErrors) -> Result<PartitionErrors> {
    let passing =
        refused.values().find(|error| error.is_retriable() && !error.is_unknown_topic()).cloned();
    passing.map_or(Ok(refused), Err)
}

fn deleted_topic((name, partitions): (StrBytes, Vec<i32>)) -> OffsetDeleteRequestTopic {
    let partition = |partition_index| {
        let mut partition = OffsetDeleteRequestPartition::default();
        partition.partition_index = partition_index;
        partition
    };
    let mut topic = OffsetDeleteRequestTopic::default();
    topic.name = name;
    topic.partitions = partitions.into_iter().map(partition).collect();
    topic
}

fn consumer_member(member: Member) -> GroupMember {
    let partitions = member.assignment.topic_partitions.into_iter().flat_map(|topic| {
        let name = Arc::<str>::from(topic.topic_name.as_str());
        topic.partitions.into_iter().map(move |partition| (name.clone(), partition))
    });
    GroupMember {
        member_id: member.member_id.into_string(),
        instance_id: member.instance_id.map(StrBytes::into_string),
        client_id: member.client_id.into_string(),
        host: member.client_host.into_string(),
        partitions: partitions.collect(),
    }
}

fn described(group: DescribedGroup, coordinator: Broker) -> Result<GroupDescription> {
    let has_consumers = group.protocol_type.as_str() == CONSUMERS;
    let member = |member: DescribedGroupMember| {
        let partitions = if has_consumers {
            decode_assignment(&member.member_assignment)?
        } else {
            Partitions::new()
        };
        Ok(GroupMember {
            member_id: member.member_id.into_string(),
            instance_id: member.group_instance_id.map(StrBytes::into_string),
            client_id: member.client_id.into_string(),
            host: member.client_host.into_string(),
            partitions,
        })
    };
    Ok(GroupDescription {
        group_id: group.group_id.into_string(),
        state: group.group_state.into_string(),
        protocol_type: group.protocol_type.into_string(),
        assignor: group.protocol_data.into_string(),
        coordinator,
        members: group.members.into_iter().map(member).collect::<Result<_>>()?,
    })
}
