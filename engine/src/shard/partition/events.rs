//! The calls from a partition to the parts of the shard that are built on it.

use std::pin::Pin;

use super::Partition;
use crate::{
    batch::Marker,
    error::Error,
    io::Env,
    shard::{
        failure::Failure,
        values::produce::{Claim, Permit},
    },
    types::{ProducerId, ProducerIdAndEpoch, TopicPartition},
};

/// What is wrong with a replica. A later kind outweighs an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::shard) enum FaultKind {
    /// The log is valid, but may have lost its end, or lacks its start.
    Stale,
    /// The log is valid, but recovery has dropped corrupt records that may have been acknowledged.
    Truncated,
    /// The log is valid, but its disk is from an earlier run of the node.
    OldCopy,
    /// The log cannot be opened, or has failed.
    Offline,
    /// The log is corrupt.
    Damaged,
    /// A crash or a full disk has kept the directory from being created.
    Uncreated,
    /// The directory is gone.
    Missing,
}

/// A coordinator's response to a verification.
pub(in crate::shard) type Verification<'a> =
    Pin<Box<dyn Future<Output = Result<Permit, Failure>> + 'a>>;

/// What a partition tells or asks replication and the coordinators. A leader makes none of these
/// calls for a fetch, or for a produce outside a transaction, unless it finds a fault.
pub(in crate::shard) trait Events<E: Env> {
    /// The replica may lack committed records.
    fn found_fault(&self, id: TopicPartition, kind: FaultKind);

    /// A read has found corruption in the partition's log.
    fn found_corruption(&self, partition: &Partition<E>, error: &Error);

    /// The replica no longer leads.
    fn leadership_ended(&self, id: TopicPartition);

    /// A marker has ended the open transaction of `producer`.
    fn transaction_ended(&self, id: TopicPartition, producer: ProducerId, outcome: Marker);

    /// Asks the transaction coordinator whether `producer` may write to the partition.
    fn verify<'a>(
        &'a self,
        id: TopicPartition,
        producer: ProducerIdAndEpoch,
        claim: &'a Claim,
    ) -> Verification<'a>;

    /// Whether the newest metadata has this node's replica in the ISR.
    fn is_in_isr(&self, id: TopicPartition) -> bool;

    /// Whether consumers may fetch from followers. The setting never changes.
    fn has_follower_fetching(&self) -> bool;
}
