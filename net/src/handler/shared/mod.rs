//! The machinery that the API handlers share. Nothing here imports an API handler.

pub(super) mod audit;
pub(super) mod audit_topic;
pub(super) mod call;
pub(super) mod cluster;
pub(super) mod context;
mod dead_letter_topics;
pub(super) mod decode_budget;
pub(super) mod disk_queues;
pub(super) mod duplicates;
pub(crate) mod errors;
pub(super) mod fan_out;
pub(super) mod handovers;
mod heartbeat_timing;
pub(super) mod internal_topics;
pub(super) mod leader_hints;
pub(super) mod local_topics;
pub(super) mod login_turns;
pub(super) mod metadata_commands;
pub(super) mod moved_peer;
pub(super) mod mutation_quota;
pub(super) mod nodes;
pub(super) mod partition_changes;
pub(super) mod permission;
pub(super) mod produce_timeout;
pub(super) mod producer_ids;
pub(super) mod quota_charge;
mod recent_commits;
pub(super) mod request_order;
pub(super) mod response_budgets;
mod retried_batches;
pub(super) mod schema_topic;
pub(super) mod telemetry;
mod unrouted_batches;
pub(super) mod wide_responses;

pub(super) use self::{
    call::Context,
    context::{Broker, Peer},
    permission::{Guard, Operation, ResourceType},
    wide_responses::Steps,
};

pub(crate) use crate::wire::filled;

/// The replica ID of tools that read every replica, such as `kafka-replica-verification.sh`.
pub(super) const DEBUGGING_CONSUMER: i32 = -2;
