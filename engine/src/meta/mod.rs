//! The metadata of the cluster: topics, their ids, partitions and settings, settings of brokers and
//! groups, producer-id blocks, ACLs and SCRAM credentials.
//!
//! Owns the records, the state machine that applies them (sans-I/O), the log that keeps them and
//! the thread that writes it. Knows no socket, no Kafka error code and no record batch.
//!
//! A change is a [`Command`] to a [`MetaHandle`]; it becomes records, which are durable before the
//! [`Image`] that holds them is published, which is before the command is answered. A single node
//! writes them on a local thread. In a cluster, the quorum (`crate::cluster`) commits the same
//! records behind the same handle, and `controller` makes its decisions. A failed write or flush is
//! final: commands are refused from then on, reads go on.

mod assignment;
mod command;
pub(crate) mod controller;
mod decoder;
mod directories;
mod features;
mod format;
mod identity;
mod ignored_settings;
mod image;
mod journal;
mod local;
mod name;
mod opening;
mod partition;
pub(crate) mod partition_metadata;
mod plan;
mod plan_partitions;
mod plan_settings;
mod planner;
mod quotas;
mod reassignment;
mod record;
mod registration;
pub(crate) mod replicated;
mod security;
mod state;
mod stopped;
mod store;
pub mod writer;

pub use assignment::check_replicas;
pub use command::{
    Command, ConfigResource, FeatureUpdate, NewTopic, Outcome, PartitionChange, PartitionRefusal,
    Refusal, TopicRef, UpgradeType,
};
pub use features::Feature;
pub use format::{begin, begin_with_users, format, formatted_as};
pub(crate) use identity::uuid;
pub(crate) use ignored_settings::IgnoredSettings;
pub use image::{Directory, Image, Topic};
pub use local::LocalMetadata;
pub use name::{CLUSTER_METADATA, check as check_topic_name};
pub use opening::new_cluster_id;
pub use partition::{NO_LEADER, PartitionState, Replicas};
pub use plan::Plan;
pub(crate) use planner::Planner;
pub use record::Record;
pub use registration::{Endpoint, Registration};
pub use security::scram::{CredentialChange, ScramCredential, ScramMechanism};
pub use state::State;
pub(crate) use stopped::{Stopped, StoppedQuorum};
pub use writer::MetaHandle;

/// The highest protocol level that this release supports. A cluster starts at level 1. A release
/// that adds a replicated record or a peer message raises this, and uses the addition only once
/// [`Image::protocol_level`] has followed, which it does when every member supports it.
pub(crate) const PROTOCOL_LEVEL_MAX: u16 = 4;

/// The format level of a cluster member's metadata. A single node stays at level 3.
const CLUSTER_FORMAT_LEVEL: u16 = 4;

#[cfg(test)]
mod tests;
