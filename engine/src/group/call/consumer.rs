//! What members of the consumer protocol (KIP-848) say and are told, and how tools see them.

use crate::{
    acl::Identity,
    group::{assignor::Assignment, record::consumer::Profile, state::State},
};

/// The epochs by which a member says that it comes or goes.
pub mod epoch {
    /// It joins, or joins again with nothing in its hands.
    pub const JOIN: i32 = 0;
    /// It leaves.
    pub const LEAVE: i32 = -1;
    /// A static member leaves and will be back.
    pub const LEAVE_FOR_NOW: i32 = -2;
}

/// A ConsumerGroupHeartbeat request. Optional fields are `None` if they have not changed.
#[derive(Clone, Debug, Default)]
pub struct HeartbeatRequest {
    /// The group's id.
    pub group: String,
    /// The member's id; empty where it leaves that to the coordinator (version 0).
    pub member_id: String,
    /// The epoch that the member was told last, or one of [`epoch`].
    pub epoch: i32,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// Where the client is, as Kafka writes it: a slash and the address.
    pub client_host: String,
    /// The client, if ACLs restrict it. Expressions match only the topics that it may describe.
    pub identity: Option<Box<Identity>>,
    /// How long it may take to give up partitions, in ms.
    pub rebalance_timeout_ms: Option<i32>,
    /// Names of the topics that it reads.
    pub topics: Option<Vec<String>>,
    /// A regular expression for further ones, which `crate::group::check_expression` has taken;
    /// empty for none.
    pub expression: Option<String>,
    /// The assignor that it asks for.
    pub assignor: Option<String>,
    /// The partitions that it has in its hands.
    pub owned: Option<Assignment>,
    /// Set if the client may take its interval as the timeout of its next heartbeat.
    pub impatient: Option<ImpatientClient>,
}

impl HeartbeatRequest {
    /// Whether it only says that its member is alive.
    pub(crate) fn is_plain(&self) -> bool {
        let reports = self.topics.is_some() || self.expression.is_some() || self.owned.is_some();
        self.epoch > epoch::JOIN && !reports
    }
}

/// A client like librdkafka. If a response takes longer than the interval, it reconnects and goes
/// on as if it had missed nothing.
#[derive(Clone, Copy, Debug)]
pub struct ImpatientClient {
    /// An upper bound of its round trip.
    pub round_trip_ms: i32,
    /// Whether this is the first heartbeat on its connection.
    pub has_new_connection: bool,
}

/// The response to a [`HeartbeatRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeartbeatResponse {
    /// The member's id.
    pub member_id: String,
    /// Its epoch from now on.
    pub epoch: i32,
    /// When it is to send the next one, in ms.
    pub heartbeat_interval_ms: i32,
    /// All that it may read; `None` where that has not changed.
    pub assignment: Option<Assignment>,
}

/// A group of the consumer protocol as tools show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumers {
    /// Its state.
    pub state: State,
    /// Its epoch.
    pub epoch: i32,
    /// The epoch that the targets are of.
    pub assignment_epoch: i32,
    /// The assignor in use.
    pub assignor: &'static str,
    /// Its members.
    pub members: Vec<DescribedConsumer>,
}

/// A member as tools show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumer {
    /// Its member id.
    pub member_id: String,
    /// Its epoch.
    pub epoch: i32,
    /// What it says of itself.
    pub profile: Profile,
    /// What it may read.
    pub assigned: Assignment,
    /// What it will have.
    pub target: Assignment,
}
