//! What a produce request carries to its partition, and what it gets back.

use std::sync::Arc;

use crate::{batch::Accepted, log::Appended, shard::failure::Failure, types::TopicPartition};

/// The response to a produce of one batch. A duplicate whose offsets the log has forgotten has the
/// base offset -1, and its last offset is an upper bound.
pub type Produced = Result<Appended, Failure>;

/// What a producer says about the transaction that its write belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// Its transactional ID.
    pub id: Arc<str>,
    /// Whether the write adds the partition to the transaction, as in the second protocol. In the
    /// first one, the producer has added it before.
    pub adds_partition: bool,
}

/// A coordinator's confirmation that a partition is in an open transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Permit {
    /// The number of the transaction.
    pub(in crate::shard) number: i64,
    pub(in crate::shard) coordinator_epoch: i32,
}

impl Permit {
    pub(in crate::shard) fn encode(self) -> Vec<u8> {
        [&self.number.to_be_bytes()[..], &self.coordinator_epoch.to_be_bytes()].concat()
    }

    pub(in crate::shard) fn decode(bytes: &[u8]) -> Option<Self> {
        let (number, epoch) = bytes.split_first_chunk()?;
        let coordinator_epoch = i32::from_be_bytes(epoch.try_into().ok()?);
        Some(Self { number: i64::from_be_bytes(*number), coordinator_epoch })
    }
}

/// The arguments of `Shard::produce` for a transactional batch, with the producer's claim.
pub struct ClaimedBatch {
    /// Where it is appended.
    pub partition: TopicPartition,
    /// The checked batch.
    pub batch: Accepted,
    /// The transaction that it belongs to.
    pub claim: Claim,
    /// Kafka's acks: 0, 1 or -1.
    pub acks: i8,
    /// The wall clock, in milliseconds.
    pub now_ms: i64,
}
