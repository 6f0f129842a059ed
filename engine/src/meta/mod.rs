//! The metadata of the cluster: topics, their ids, partitions and settings, settings of brokers and
//! groups, producer-id blocks.
//!
//! Owns the records, the state machine that applies them (sans-I/O), the log that keeps them and
//! the thread that writes it. Knows no socket, no Kafka error code and no record batch.
//!
//! A change is a [`Command`] to a [`MetaHandle`]; it becomes records, which are durable before the
//! [`Image`] that holds them is published, which is before the command is answered. The writer is
//! one local thread today. A quorum (openraft) will take its place behind the same handle: readers
//! of images and senders of commands must not notice, so nothing here may promise more than a
//! quorum can. A failed write or flush is final: commands are refused from then on, reads go on.

mod assignment;
mod command;
mod directories;
mod features;
mod identity;
mod ignored_settings;
mod image;
mod journal;
mod name;
mod opening;
pub(crate) mod partition_metadata;
mod plan;
mod plan_settings;
mod quotas;
mod record;
mod sorted;
mod state;
mod stopped;
mod store;
pub mod writer;

pub use assignment::check_replicas;
pub use command::{
    Command, ConfigResource, FeatureUpdate, NewTopic, Outcome, Refusal, TopicRef, UpgradeType,
};
pub use features::Feature;
pub use image::{Directory, Image, PartitionState, Replicas, Topic};
pub use name::{CLUSTER_METADATA, check as check_topic_name};
pub use opening::{begin, new_cluster_id};
pub use plan::Plan;
pub use record::Record;
pub use state::State;
pub(crate) use stopped::Stopped;
pub use writer::MetaHandle;

#[cfg(test)]
mod tests;
