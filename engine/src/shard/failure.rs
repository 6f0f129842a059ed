//! Why a shard could not do what it was asked; `net` maps each to Kafka's error code.

use crate::{
    error::{Error, Kind},
    log::AppendError,
};

/// A refusal of a shard. The position of each is its code between cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Failure {
    /// The partition is not served here: unknown, deleted, or not open yet.
    NotOwner = 1,
    /// The offset lies outside the log.
    OffsetOutOfRange,
    /// The requester's leader epoch is older than ours (KIP-320).
    FencedLeaderEpoch,
    /// The requester's leader epoch is newer than ours (KIP-320).
    UnknownLeaderEpoch,
    /// A producer's sequence leaves a gap or goes back (KIP-98).
    OutOfOrderSequence,
    /// A producer's epoch is older than the one in force (KIP-98).
    InvalidProducerEpoch,
    /// A batch is not transactional while its producer has an open transaction, or is transactional
    /// and has no transactional ID.
    Transactional,
    /// The disk, or the memory for a coordinator's batches, is full; the call may succeed later.
    Full,
    /// The disk failed: final for this partition in this process.
    Storage,
    /// Stored bytes do not check out and are not served.
    Corrupt,
    /// The request breaks a rule.
    Invalid,
    /// Something that comes back was short, such as buffers: nothing changed and nothing is known,
    /// and the same call may succeed later.
    Busy,
    /// The batch got its offsets, and then its write or fsync failed. It may still appear in the
    /// log, once the disk has free space or after a restart.
    PossiblyStored,
    /// Fewer than `min.insync.replicas` are in sync; nothing was appended.
    NotEnoughReplicas,
    /// The batch was appended, and then the in-sync replicas fell below the minimum.
    NotEnoughReplicasAfterAppend,
    /// The producer's open transaction does not have this partition (KIP-890).
    NotInTransaction,
    /// The transactional ID is unknown, or belongs to another producer ID.
    UnknownProducer,
    /// A marker comes from a coordinator that has been replaced, or is for an older transaction.
    CoordinatorFenced,
    /// A limit on transactions is reached.
    TransactionLimit,
}

impl Failure {
    const ALL: [Self; 19] = [
        Self::NotOwner,
        Self::OffsetOutOfRange,
        Self::FencedLeaderEpoch,
        Self::UnknownLeaderEpoch,
        Self::OutOfOrderSequence,
        Self::InvalidProducerEpoch,
        Self::Transactional,
        Self::Full,
        Self::Storage,
        Self::Corrupt,
        Self::Invalid,
        Self::Busy,
        Self::PossiblyStored,
        Self::NotEnoughReplicas,
        Self::NotEnoughReplicasAfterAppend,
        Self::NotInTransaction,
        Self::UnknownProducer,
        Self::CoordinatorFenced,
        Self::TransactionLimit,
    ];

    /// The code of an outcome: 0 for success.
    pub(crate) fn code_of<T>(outcome: &Result<T, Self>) -> u8 {
        outcome.as_ref().err().map_or(0, |failure| *failure as u8)
    }

    /// The failure of a code; `None` for 0. A code of nobody is taken as [`Failure::Invalid`].
    pub(crate) fn from_code(code: u8) -> Option<Self> {
        (code != 0).then(|| *Self::ALL.get(usize::from(code) - 1).unwrap_or(&Self::Invalid))
    }
}

impl From<Kind> for Failure {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Retry => Self::Busy,
            Kind::NotOwner => Self::NotOwner,
            Kind::Fenced => Self::FencedLeaderEpoch,
            Kind::Full => Self::Full,
            Kind::Invalid => Self::Invalid,
            Kind::Corrupt => Self::Corrupt,
            Kind::Fatal => Self::Storage,
        }
    }
}

impl Failure {
    /// What an append that the log refused means to its producer; `None` asks to try again after
    /// the next advance.
    pub(crate) fn of_append(error: &AppendError) -> Option<Self> {
        Some(match error {
            AppendError::Busy => return None,
            AppendError::OutOfOrderSequence { .. } => Self::OutOfOrderSequence,
            AppendError::InvalidProducerEpoch { .. } => Self::InvalidProducerEpoch,
            AppendError::TransactionalRefused => Self::Transactional,
            AppendError::TooManyTransactions => Self::TransactionLimit,
            AppendError::Failed(error) => Self::of_log(error),
        })
    }

    /// What the failure of a log means to a producer, who is told of a full disk only if it is one.
    pub(in crate::shard) fn of_log(error: &Error) -> Self {
        if error.is_at_limit() { Self::Busy } else { error.kind().into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_come_back() {
        for failure in Failure::ALL {
            assert_eq!(Failure::from_code(Failure::code_of::<()>(&Err(failure))), Some(failure));
        }
        assert_eq!(Failure::from_code(0), None);
        assert_eq!(Failure::from_code(200), Some(Failure::Invalid));
    }

    /// A look-up that found no buffer was told of another owner.
    #[test]
    fn each_kind_is_its_own_failure() {
        let kinds = [
            (Kind::Retry, Failure::Busy),
            (Kind::NotOwner, Failure::NotOwner),
            (Kind::Fenced, Failure::FencedLeaderEpoch),
            (Kind::Full, Failure::Full),
            (Kind::Invalid, Failure::Invalid),
            (Kind::Corrupt, Failure::Corrupt),
            (Kind::Fatal, Failure::Storage),
        ];
        for (kind, failure) in kinds {
            assert_eq!(Failure::from(kind), failure, "{kind:?}");
        }
    }
}
