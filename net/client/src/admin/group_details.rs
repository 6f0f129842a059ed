//! Describes groups of every kind: consumer, share (KIP-932) and streams (KIP-1071) groups.

use std::collections::{BTreeMap, BTreeSet};

use super::{Admin, GroupDescription, GroupListing, GroupMember, checked, missing};
use crate::{
    cluster::Broker,
    error::Result,
    group::Partitions,
    wire::typed::{
        StrBytes,
        share_group_describe::{ShareGroupDescribeRequest, response as share},
        streams_group_describe::{StreamsGroupDescribeRequest, response as streams},
    },
};

/// Which APIs describe a group and hold its offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupKind {
    /// A group of the classic or the consumer protocol.
    Consumer,
    /// A share group.
    Share,
    /// A streams group.
    Streams,
}

impl GroupKind {
    /// `consumer`, `share` or `streams`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }
}

impl GroupListing {
    /// The kind of the group.
    #[must_use]
    pub fn kind(&self) -> GroupKind {
        let is_own = |kind: &GroupKind| self.group_type.eq_ignore_ascii_case(kind.name());
        let found = [GroupKind::Share, GroupKind::Streams].into_iter().find(is_own);
        found.unwrap_or(GroupKind::Consumer)
    }
}

/// A group of any kind. Fields that its kind lacks are empty or 0.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupDetails {
    /// Its kind.
    pub kind: GroupKind,
    /// What all kinds have. A streams member's partitions are the inputs of its active tasks.
    pub group: GroupDescription,
    /// The epoch of a share or streams group.
    pub epoch: i32,
    /// The epoch of its target assignment.
    pub assignment_epoch: i32,
    /// More about each member of such a group, by member ID.
    pub members: BTreeMap<String, MemberDetails>,
    /// The source topics of a streams group's topology.
    pub input_topics: BTreeSet<String>,
    /// Its repartition and changelog topics, unless they are also source topics.
    pub internal_topics: BTreeSet<String>,
}

/// A member of a share or streams group. The former has only an epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberDetails {
    /// The member's epoch.
    pub epoch: i32,
    /// The epoch of its topology.
    pub topology_epoch: i32,
    /// The ID of its process.
    pub process_id: String,
    /// Its current tasks.
    pub tasks: Vec<Tasks>,
    /// The tasks that it will have after the rebalance.
    pub target_tasks: Vec<Tasks>,
}

/// A member's tasks of one role and subtopology.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tasks {
    /// `active`, `standby` or `warmup`.
    pub role: &'static str,
    /// The subtopology's ID.
    pub subtopology: String,
    /// The partition of each task.
    pub partitions: Vec<i32>,
}

impl Admin {
    /// Describes a group of `kind`, or of any kind with `None`.
    ///
    /// # Errors
    /// The broker's error, which is `GROUP_ID_NOT_FOUND` if there is no such group of that kind.
    pub fn group_details(&mut self, id: &str, kind: Option<GroupKind>) -> Result<GroupDetails> {
        match kind {
            Some(kind @ GroupKind::Consumer) => {
                Ok(GroupDetails::new(kind, self.describe_group(id)?))
            }
            Some(GroupKind::Share) => self.describe_share_group(id),
            Some(GroupKind::Streams) => self.describe_streams_group(id),
            None => self.describe_any_group(id),
        }
    }

    fn describe_any_group(&mut self, id: &str) -> Result<GroupDetails> {
        let unknown = match self.group_details(id, Some(GroupKind::Consumer)) {
            Err(error) if error.is_unknown_group() => error,
            described => return described,
        };
        for kind in [GroupKind::Share, GroupKind::Streams] {
            match self.group_details(id, Some(kind)) {
                // A broker may lack the API, or have its feature turned off.
                Err(error) if !error.is_retriable() && !error.is_authorization_failure() => {}
                described => return described,
            }
        }
        Err(unknown)
    }

    fn describe_share_group(&mut self, id: &str) -> Result<GroupDetails> {
        let mut request = ShareGroupDescribeRequest::default();
        request.group_ids = vec![id.into()];
        self.at_coordinator(id, |links, node_id, deadline| {
            let response = links.call_node(node_id, &request, deadline)?;
            let group = response.groups.into_iter().next().ok_or_else(|| missing("the group"))?;
            checked(group.error_code, group.error_message.as_deref())?;
            let node = links.cluster().brokers.get(&node_id);
            let mut details = GroupDetails::empty(GroupKind::Share, id, &group.group_state, node)?;
            (details.epoch, details.assignment_epoch) = (group.group_epoch, group.assignment_epoch);
            details.group.assignor = group.assignor_name.into_string();
            group.members.into_iter().for_each(|member| details.add_share_member(member));
            Ok(details)
        })
    }

    fn describe_streams_group(&mut self, id: &str) -> Result<GroupDetails> {
        let mut request = StreamsGroupDescribeRequest::default();
        request.group_ids = vec![id.into()];
        self.at_coordinator(id, |links, node_id, deadline| {
            let response = links.call_node(node_id, &request, deadline)?;
            let group = response.groups.into_iter().next().ok_or_else(|| missing("the group"))?;
            checked(group.error_code, group.error_message.as_deref())?;
            let node = links.cluster().brokers.get(&node_id);
            let mut details =
                GroupDetails::empty(GroupKind::Streams, id, &group.group_state, node)?;
            (details.epoch, details.assignment_epoch) = (group.group_epoch, group.assignment_epoch);
            let topology = group.topology.and_then(|it| it.subtopologies).unwrap_or_default();
            details.add_topics(&topology);
            group.members.into_iter().for_each(|it| details.add_streams_member(it, &topology));
            Ok(details)
        })
    }
}

impl GroupDetails {
    fn new(kind: GroupKind, group: GroupDescription) -> Self {
        let (members, input_topics, internal_topics) = Default::default();
        Self { kind, group, epoch: 0, assignment_epoch: 0, members, input_topics, internal_topics }
    }

    fn empty(kind: GroupKind, id: &str, state: &str, coordinator: Option<&Broker>) -> Result<Self> {
        let group = GroupDescription {
            group_id: id.to_owned(),
            state: state.to_owned(),
            protocol_type: kind.name().to_owned(),
            assignor: String::new(),
            coordinator: coordinator.cloned().ok_or_else(|| missing("the coordinator"))?,
            members: Vec::new(),
        };
        Ok(Self::new(kind, group))
    }

    fn add_share_member(&mut self, member: share::Member) {
        let mut partitions = Partitions::new();
        for topic in &member.assignment.topic_partitions {
            let name = topic.topic_name.as_str();
            partitions.extend(topic.partitions.iter().map(|index| (name.into(), *index)));
        }
        let details = MemberDetails { epoch: member.member_epoch, ..MemberDetails::default() };
        self.members.insert(member.member_id.as_str().to_owned(), details);
        self.group.members.push(GroupMember {
            member_id: member.member_id.into_string(),
            instance_id: None,
            client_id: member.client_id.into_string(),
            host: member.client_host.into_string(),
            partitions,
        });
    }

    fn add_topics(&mut self, topology: &[streams::Subtopology]) {
        for part in topology {
            self.input_topics.extend(part.source_topics.iter().map(|it| it.as_str().to_owned()));
            let internal =
                part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
            self.internal_topics.extend(internal.map(|it| it.name.as_str().to_owned()));
        }
        self.internal_topics.retain(|name| !self.input_topics.contains(name));
    }

    fn add_streams_member(&mut self, member: streams::Member, topology: &[streams::Subtopology]) {
        let mut partitions = Partitions::new();
        for tasks in &member.assignment.active_tasks {
            let part = topology.iter().find(|it| it.subtopology_id == tasks.subtopology_id);
            let Some(part) = part else { continue };
            let repartitioned = part.repartition_source_topics.iter().map(|it| &it.name);
            for topic in part.source_topics.iter().chain(repartitioned) {
                partitions.extend(tasks.partitions.iter().map(|it| (topic.as_str().into(), *it)));
            }
        }
        let details = MemberDetails {
            epoch: member.member_epoch,
            topology_epoch: member.topology_epoch,
            process_id: member.process_id.into_string(),
            tasks: tasks(member.assignment),
            target_tasks: tasks(member.target_assignment),
        };
        self.members.insert(member.member_id.as_str().to_owned(), details);
        self.group.members.push(GroupMember {
            member_id: member.member_id.into_string(),
            instance_id: member.instance_id.map(StrBytes::into_string),
            client_id: member.client_id.into_string(),
            host: member.client_host.into_string(),
            partitions,
        });
    }
}

fn tasks(assignment: streams::Assignment) -> Vec<Tasks> {
    let roles = [
        ("active", assignment.active_tasks),
        ("standby", assignment.standby_tasks),
        ("warmup", assignment.warmup_tasks),
    ];
    let all = roles.into_iter().flat_map(|(role, ids)| {
        ids.into_iter().map(move |it| Tasks {
            role,
            subtopology: it.subtopology_id.into_string(),
            partitions: it.partitions,
        })
    });
    all.collect()
}
