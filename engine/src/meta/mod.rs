//! The metadata of the cluster: topics, their ids, partitions and settings, settings of brokers and
//! groups, producer-id blocks, ACLs and SCRAM credentials.
//!
//! A change is a [`Command`] sent to a [`MetaHandle`]. Its records are made durable, then the
//! [`Image`] that holds them is published, and then the command gets its response. A single node
//! writes the records on a local thread. In a cluster, the quorum (`crate::cluster`) commits them.
//! After a failed write or fsync, commands are refused and reads continue.
//!
//! This module knows no socket, Kafka error code or record batch. Each part imports only from those
//! above it in this table, which the `tidy` suite checks.
//!
//! | part | contents |
//! |---|---|
//! | `records` | the records, the values in them, and their encoding |
//! | `image` | the immutable image, and the state machine that applies records |
//! | `plans` | commands, their planner, and the controller's decisions |
//! | `store` | the log and snapshot files, and the identity and lock of each data directory |
//! | `writer` | the handle for commands, and a single node's writer thread |
//! | `local` | the local log of a cluster member |
//! | `format`, `stopped` | formatting new directories, and changing a stopped node's metadata |

mod format;
mod image;
mod local;
mod plans;
mod records;
mod stopped;
mod store;
pub mod writer;

pub use format::{format, formatted_as};
pub(crate) use image::ignored_settings::IgnoredSettings;
pub(crate) use image::state::State;
pub use image::{
    Image, Topic,
    audit::{AUDIT_PARTITIONS, AUDIT_TOPIC, AUDIT_TOPIC_SETTINGS},
    schemas::{SCHEMAS_TOPIC, SCHEMAS_TOPIC_SETTINGS, missing_schema_setting},
};
pub use local::LocalMetadata;
pub use plans::{
    assignment::check_replicas,
    command::{
        Command, ConfigResource, FeatureUpdate, NewTopic, Outcome, PartitionChange,
        PartitionRefusal, Refusal, TopicRef, UpgradeType,
    },
    default_replicas::DEFAULT_REPLICATION_FACTOR,
    tier::TierChanges,
};
pub(crate) use plans::{
    controller, election,
    planner::Planner,
    restore::{RestoreStep, Saved, SavedTopic},
    tier::TierChange,
};
pub use records::{
    features::Feature,
    levels::{
        AUDIT_LEVEL, PROTOCOL_FEATURE, PROTOCOL_LEVEL_MAX, REGISTRY_LEVEL, REGISTRY_RULES_LEVEL,
    },
    name::{CLUSTER_METADATA, check as check_topic_name},
    partition::{NO_LEADER, PartitionState, Replicas},
    record::Directory,
    registration::{Endpoint, Registration},
    scram::{CredentialChange, DECOY_USER, ScramCredential, ScramMechanism},
};
pub(crate) use records::{
    levels::{CONTROLLER_RUN_LEVEL, MIRROR_LEVEL},
    record::Record,
    registration::ControllerRun,
    replicated,
};
pub(crate) use stopped::{Stopped, StoppedQuorum};
pub use store::opening::new_cluster_id;
pub(crate) use store::{
    identity::uuid,
    partition_metadata,
    reading::{stored_identity, stored_state},
};
pub use writer::MetaHandle;

#[cfg(test)]
mod tests;
