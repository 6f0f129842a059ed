//! Delivery to share groups: share sessions, and the share-partitions of the partitions that this
//! shard leads. The decisions are in `crate::share`.
//!
//! Invariants: an acknowledgement succeeds only after a snapshot that includes it is durable, and
//! a record that needs a dead letter is finished only after that letter is committed.

mod dead_letters;
mod deliveries;
mod interests;
mod letter_batch;
pub(super) mod letter_write;
mod log_reads;
pub(super) mod receipt;
mod requests;
pub(super) mod session;
mod share_partition;
pub(super) mod values;
mod waiters;

use std::sync::Arc;

pub(super) use self::deliveries::Deliveries;
use crate::types::TopicPartition;

/// A partition and a share group.
type Key = (TopicPartition, Arc<str>);
