//! The requests to a streams group, and their responses.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::topology::{InternalTopic, Topology};
use crate::group::call::Refusal;

/// What a member does with a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// It processes the task's records.
    Active,
    /// It keeps a copy of the task's state.
    Standby,
    /// It loads the task's state in order to take over. Millrace does not assign this role.
    Warmup,
}

impl Role {
    /// The roles in the order of their lists in messages and records.
    pub const ALL: [Self; 3] = [Self::Active, Self::Standby, Self::Warmup];
}

/// Partitions by role and subtopology ID. No set is empty.
pub type Tasks = BTreeMap<(Role, Arc<str>), BTreeSet<i32>>;

/// The sum of a task's changelog offsets, by subtopology ID and partition.
pub type TaskOffsets = BTreeMap<(Arc<str>, i32), i64>;

/// The host and port on which an application serves interactive queries.
pub type Endpoint = (String, u16);

/// The input partitions of each endpoint's tasks, by role and topic.
pub type EndpointPartitions = BTreeMap<Endpoint, BTreeMap<(Role, Arc<str>), BTreeSet<i32>>>;

/// StreamsGroupHeartbeat. Optional fields are `None` if they have not changed.
#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    /// The group's ID.
    pub group: String,
    /// The member's ID.
    pub member_id: String,
    /// The member epoch, or one of [`crate::group::call::consumer::epoch`].
    pub epoch: i32,
    /// The version of the endpoints that the member has.
    pub endpoints_epoch: i32,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// A slash and the client's address.
    pub client_host: String,
    /// How long the member may take to revoke tasks.
    pub rebalance_timeout_ms: Option<i32>,
    /// The topology. Only a join has one.
    pub topology: Option<Topology>,
    /// The tasks that the member runs.
    pub owned: Option<Tasks>,
    /// The member's process. Only a join can change it.
    pub process_id: Option<String>,
    /// `application.server`.
    pub endpoint: Option<Endpoint>,
    /// The `client.tag.*` settings.
    pub client_tags: Option<Vec<(String, String)>>,
    /// How far the member's local state has come.
    pub offsets: Option<TaskOffsets>,
    /// The ends of those changelogs.
    pub end_offsets: Option<TaskOffsets>,
    /// Whether all members are to shut down.
    pub requests_shutdown: bool,
}

/// The response to a [`Heartbeat`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeartbeatResponse {
    /// The member's epoch from now on.
    pub epoch: i32,
    /// When the next heartbeat is due.
    pub heartbeat_interval_ms: i32,
    /// How often the member reports the offsets of its tasks.
    pub task_offset_interval_ms: i32,
    /// The lag up to which a task's state counts as current.
    pub acceptable_recovery_lag: i64,
    /// All conditions that hold now.
    pub statuses: Vec<Status>,
    /// The member's tasks, unless it knows them.
    pub tasks: Option<Tasks>,
    /// The version of the endpoints.
    pub endpoints_epoch: i32,
    /// The endpoints, unless the member has this version.
    pub endpoints: Option<EndpointPartitions>,
    /// The internal topics that the caller is to create.
    pub missing_topics: Vec<InternalTopic>,
}

/// Why a [`Heartbeat`] failed. It has then changed nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeartbeatError {
    /// A cause that other types of group have too.
    Refused(Refusal),
    /// The request does not fit the group's topology, for this reason.
    InvalidRequest(String),
    /// The topology can never run, for this reason.
    InvalidTopology(String),
}

impl From<Refusal> for HeartbeatError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

/// A condition that a member is told of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Which one.
    pub code: StatusCode,
    /// The text for the application's log.
    pub detail: String,
}

/// The kinds of [`Status`], with Kafka's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusCode {
    /// The member's topology is older than the group's.
    StaleTopology = 0,
    /// A source topic does not exist.
    MissingSourceTopics = 1,
    /// A topic has the wrong partition count.
    IncorrectlyPartitionedTopics = 2,
    /// A repartition or changelog topic does not exist.
    MissingInternalTopics = 3,
    /// A member has asked all members to shut down.
    ShutdownApplication = 4,
    /// A setting delays the next assignment.
    AssignmentDelayed = 5,
}

/// The stored metadata of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// `group.instance.id`.
    pub instance_id: Option<String>,
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// A slash and the client's address.
    pub client_host: String,
    /// How long the member may take to revoke tasks.
    pub rebalance_timeout_ms: i32,
    /// The epoch of the topology that it joined with.
    pub topology_epoch: i32,
    /// Its process.
    pub process_id: String,
    /// `application.server`.
    pub endpoint: Option<Endpoint>,
    /// The `client.tag.*` settings.
    pub client_tags: Vec<(String, String)>,
}

/// StreamsGroupDescribe, for one group.
#[derive(Clone, Debug, Default)]
pub struct Describe {
    /// The group's ID.
    pub group: String,
}

/// The response to a [`Describe`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedGroup {
    /// Kafka's name of its state.
    pub state: &'static str,
    /// The group epoch.
    pub epoch: i32,
    /// The epoch of the targets.
    pub assignment_epoch: i32,
    /// The topology. Once the group is ready, its internal topics have their partition counts.
    pub topology: Option<Topology>,
    /// The members.
    pub members: Vec<DescribedMember>,
}

/// A member of a [`DescribedGroup`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// Its ID.
    pub member_id: String,
    /// Its epoch.
    pub epoch: i32,
    /// Its metadata.
    pub profile: Arc<Profile>,
    /// How far its local state had come at its last report.
    pub offsets: Arc<TaskOffsets>,
    /// The ends of those changelogs.
    pub end_offsets: Arc<TaskOffsets>,
    /// The tasks that it may run now.
    pub assigned: Tasks,
    /// The tasks that it is moving to.
    pub target: Arc<Tasks>,
}
