//! Streams groups (KIP-1071): the coordinator assigns the tasks of a Kafka Streams application.
//!
//! Members, epochs and targets work as in a consumer group. A task is active on at most one member,
//! and at most one member of a process owns it in any role. Both also hold during a revocation.

mod application;
mod assignor;
mod call;
mod group;
mod layout;
mod member;
pub(super) mod record;
mod size;
#[cfg(test)]
mod tests;
mod topology;

pub(super) use self::group::Group;
pub use self::{
    call::{
        Describe, DescribedGroup, DescribedMember, Endpoint, EndpointPartitions, Heartbeat,
        HeartbeatError, HeartbeatResponse, Profile, Role, Status, StatusCode, TaskOffsets, Tasks,
    },
    topology::{CopartitionGroup, InternalTopic, Subtopology, Topology},
};
