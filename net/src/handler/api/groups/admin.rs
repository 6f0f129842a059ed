//! The group APIs of admin tools: DescribeGroups (key 15), ListGroups (key 16) and DeleteGroups
//! (key 42).

use std::{collections::BTreeSet, sync::Arc};

use millrace_engine::{
    acl::{Operation, Resource},
    group::{
        OFFSETS_TOPIC, State,
        call::{Call, DescribedMember, GroupResponse, Listing, Outcome, Refusal},
    },
    shard::group_list,
    types::{PartitionIndex, TopicPartition},
};

use super::{Context, ask, bytes, code_of_group_refusal, gather::gather};
use crate::{
    handler::shared::{Guard, ResourceType, Steps, fan_out, filled},
    wire::{
        ApiKey, ErrorCode, coverage, list_version,
        typed::{
            StrBytes,
            delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse},
            describe_groups::{
                DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
            },
            list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup},
        },
    },
};

/// From this version on a group that is not there is an error (KIP-1043), with a text.
const NO_GROUP_SINCE: i16 = 6;

/// Each group once, however often it is named, and in order: an answer grows with the groups that
/// there are.
pub(super) fn once(groups: &[StrBytes]) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    groups.iter().map(StrBytes::as_str).filter(|group| seen.insert(*group)).collect()
}

pub(in crate::handler) async fn describe_groups(
    Context { broker, peer, version, .. }: Context<'_>,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let groups = once(&request.groups);
    let ask = |group: &&str| ask(broker, Call::Describe((*group).to_owned()));
    let (outcomes, _permit) = gather(&broker.describing, &groups, ask).await;
    let described = groups.iter().zip(outcomes);
    let described = described.map(|(group, outcome)| describe(version, group, outcome));
    let image = broker.image();
    let guard = Guard::new(&image, peer, ApiKey::DescribeGroups);
    let with_operations = described.map(|mut group| {
        let is_asked = request.include_authorized_operations && group.error_code == 0;
        group.authorized_operations =
            guard.operations(ResourceType::Group.named(&group.group_id), is_asked);
        group
    });
    let groups =
        Steps::new(broker.shard.env()).collect(with_operations, |it| it.members.len()).await;
    filled!(DescribeGroupsResponse { groups: groups })
}

/// One group; without an outcome there was no room for it.
fn describe(version: i16, group: &str, outcome: Option<Outcome>) -> DescribedGroup {
    let Some(outcome) = outcome else {
        let text = "The response would be too large; request fewer groups at a time.";
        return undescribed(version, group, ErrorCode::InvalidRequest, text);
    };
    match outcome {
        Ok(GroupResponse::Described(described)) => filled!(DescribedGroup {
            group_id: group.into(),
            group_state: described.state.name().into(),
            protocol_type: described.protocol_type.into(),
            protocol_data: described.protocol.into(),
            members: described.members.into_iter().map(member).collect(),
        }),
        Ok(_) => undescribed(version, group, ErrorCode::UnknownServerError, ""),
        Err(Refusal::NoSuchGroup) => {
            let error =
                if version < NO_GROUP_SINCE { ErrorCode::None } else { ErrorCode::GroupIdNotFound };
            let text = format!("Group {group} not found.");
            let mut answer = undescribed(version, group, error, &text);
            answer.group_state = State::Dead.name().into();
            answer
        }
        Err(refusal) => undescribed(version, group, code_of_group_refusal(&refusal), ""),
    }
}

fn member(member: DescribedMember) -> DescribedGroupMember {
    filled!(DescribedGroupMember {
        member_id: member.member_id.into(),
        group_instance_id: member.instance_id.map(Into::into),
        client_id: member.client_id.into(),
        client_host: member.client_host.into(),
        member_metadata: bytes(member.metadata),
        member_assignment: bytes(member.assignment),
    })
}

fn undescribed(version: i16, group: &str, error: ErrorCode, text: &str) -> DescribedGroup {
    let is_told = version >= NO_GROUP_SINCE && !text.is_empty();
    filled!(DescribedGroup {
        group_id: group.into(),
        error_code: error.code(),
        error_message: is_told.then(|| text.into()),
    })
}

pub(in crate::handler) async fn list_groups(
    Context { broker, peer, .. }: Context<'_>,
    request: ListGroupsRequest,
) -> ListGroupsResponse {
    let image = broker.image();
    let response = |groups: Vec<ListedGroup>, count: usize, covered: Vec<i32>| {
        let is_asked = coverage::TAG.is_in(&request.unknown_tagged_fields);
        let tags = if is_asked { coverage::encode(count, covered) } else { Default::default() };
        filled!(ListGroupsResponse { groups: groups, unknown_tagged_fields: tags })
    };
    // No group was ever asked for.
    let Some(topic) = image.topic(OFFSETS_TOPIC) else {
        return response(Vec::new(), 0, Vec::new());
    };
    let partitions = (0..).map(PartitionIndex).take(topic.partitions.len());
    let coordinators = partitions.map(|partition| TopicPartition { topic: topic.id, partition });
    let coordinators: Vec<_> = coordinators.filter(|it| broker.is_asked_about(*it)).collect();
    if list_version::TAG.is_in(&request.unknown_tagged_fields) {
        // The metadata counts, because ACLs decide which groups the client sees.
        let mut sum = Some(image.version());
        for coordinator in coordinators {
            let version = group_list::version(&broker.shard, coordinator).await;
            sum = sum.zip(version).map(|(sum, it)| sum.rotate_left(1).wrapping_add(it));
        }
        return filled!(ListGroupsResponse { unknown_tagged_fields: list_version::encode(sum) });
    }
    let filters = Arc::new((Filter::of(&request.states_filter), Filter::of(&request.types_filter)));
    let is_wanted =
        move |it: &Listing| filters.0.passes(it.state) && filters.1.passes(it.group_type);
    let list = |it: &TopicPartition| group_list::read(&broker.shard, *it, is_wanted.clone());
    let (outcomes, _permit) = gather(&broker.describing, &coordinators, list).await;
    let image = broker.image();
    let guard = Guard::new(&image, peer, ApiKey::ListGroups);
    let sees = |resource: Resource<'_>| guard.allows(Operation::Describe, resource);
    let sees_all = sees(Resource::CLUSTER);
    let count = outcomes.iter().flatten().flatten().map(Vec::len).sum();
    let (mut groups, mut steps) = (Vec::with_capacity(count), Steps::new(broker.shard.env()));
    let mut covered = Vec::new();
    for (coordinator, outcome) in coordinators.iter().zip(outcomes) {
        match outcome {
            Some(Ok(listed)) => {
                covered.push(coordinator.partition.0);
                for group in listed {
                    if sees_all || sees(ResourceType::Group.named(&group.group)) {
                        groups.push(list_one(group));
                    }
                    steps.count(1).await;
                }
            }
            // Whoever coordinates those groups lists them; of a log that cannot be read nobody
            // does.
            Some(Err(Refusal::NotCoordinator | Refusal::Unreadable)) => {}
            Some(Err(refusal)) => return unlisted(code_of_group_refusal(&refusal)),
            // There are too many for one answer; a filter may help.
            None => return unlisted(ErrorCode::InvalidRequest),
        }
    }
    response(groups, topic.partitions.len(), covered)
}

/// The wanted states or types, in lower case. An empty filter passes every name.
struct Filter(BTreeSet<String>);

impl Filter {
    fn of(names: &[StrBytes]) -> Self {
        Self(names.iter().map(|name| name.trim().to_ascii_lowercase()).collect())
    }

    fn passes(&self, name: &str) -> bool {
        self.0.is_empty() || self.0.contains(&name.to_ascii_lowercase())
    }
}

fn list_one(group: Listing) -> ListedGroup {
    filled!(ListedGroup {
        group_id: group.group.into(),
        protocol_type: group.protocol_type.into(),
        group_state: group.state.into(),
        group_type: group.group_type.into(),
    })
}

fn unlisted(error: ErrorCode) -> ListGroupsResponse {
    filled!(ListGroupsResponse { error_code: error.code() })
}

pub(in crate::handler) async fn delete_groups(
    Context { broker, .. }: Context<'_>,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let groups = once(&request.groups_names);
    let delete = async |group: &&str| {
        let error = match ask(broker, Call::Delete((*group).to_owned())).await {
            Ok(GroupResponse::Deleted) => ErrorCode::None,
            Ok(_) => ErrorCode::UnknownServerError,
            Err(refusal) => code_of_group_refusal(&refusal),
        };
        filled!(DeletableGroupResult { group_id: (*group).into(), error_code: error.code() })
    };
    let results = fan_out::answers(&groups, delete).await;
    filled!(DeleteGroupsResponse { results: results })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_pass_names_whatever_their_case() {
        let filter = |names: &[&str]| names.iter().map(|name| (*name).into()).collect::<Vec<_>>();
        let names = |filter: &[StrBytes], name| Filter::of(filter).passes(name);
        assert!(names(&[], "Stable"));
        assert!(names(&filter(&["empty", " sTABLE"]), "Stable"));
        assert!(!names(&filter(&["Empty", ""]), "Stable"));
    }

    #[test]
    fn a_group_named_often_is_asked_for_once() {
        let groups = ["b", "a", "b", "", "a"].map(StrBytes::from);
        assert_eq!(once(&groups), ["b", "a", ""]);
    }
}
