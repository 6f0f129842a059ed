//! The requests to a transaction coordinator, and its responses. Kafka's versions and error codes
//! are left to `net`.

use std::{collections::BTreeSet, sync::Arc};

use super::State;
use crate::{
    batch::Marker,
    types::{ProducerId, ProducerIdAndEpoch},
};

/// A topic's name and a partition's index. A transaction identifies topics by name, as Kafka's
/// does.
pub type Partition = (Arc<str>, i32);

/// A request to a coordinator.
#[derive(Clone, Debug)]
pub enum Call {
    /// A request of the producer with this transactional ID.
    Producer(Arc<str>, ProducerCall),
    /// DescribeTransactions, for one ID.
    Describe(Arc<str>),
    /// ListTransactions: all IDs of this coordinator.
    List,
}

/// A request that may change the state of a transactional ID.
#[derive(Clone, Debug)]
pub enum ProducerCall {
    /// InitProducerId: fences earlier instances and aborts their transaction.
    Init {
        /// `transaction.timeout.ms`.
        timeout_ms: i32,
        /// The caller's identity, if it is recovering from an error (KIP-360).
        current: Option<ProducerIdAndEpoch>,
        /// An unused producer ID, for a new transactional ID or exhausted epochs.
        fresh_id: ProducerId,
    },
    /// Adds partitions to the transaction, and begins one if none is open.
    Add(ProducerIdAndEpoch, Vec<Partition>),
    /// Asks whether the open transaction has this partition.
    Verify(ProducerIdAndEpoch, Partition),
    /// EndTxn.
    End(End),
}

/// EndTxn.
#[derive(Clone, Copy, Debug)]
pub struct End {
    /// The caller.
    pub producer: ProducerIdAndEpoch,
    /// Commit or abort.
    pub outcome: Marker,
    /// Whether the caller gets a new epoch, as in the second protocol (KIP-890).
    pub bumps_epoch: bool,
    /// An unused producer ID. It is required if [`super::needs_fresh_id`] says so.
    pub fresh_id: Option<ProducerId>,
}

/// A coordinator's response or refusal.
pub type Outcome = Result<Response, Refusal>;

/// The response to a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// To `Init` and `End`: the identity that the producer goes on with.
    Producer(ProducerIdAndEpoch),
    /// To `Add` and `Verify`: the partitions are in the transaction with this number.
    Added(i64),
    /// To `Describe`.
    Described(Box<Summary>, BTreeSet<Partition>),
    /// To `List`.
    Listed(Vec<Summary>),
}

/// The state of a transactional ID, as tools show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The transactional ID.
    pub id: Arc<str>,
    /// Its producer.
    pub producer: ProducerIdAndEpoch,
    /// The state of its last transaction.
    pub state: State,
    /// `transaction.timeout.ms`.
    pub timeout_ms: i32,
    /// When its last transaction began, in milliseconds since the Unix epoch, or -1.
    pub started_ms: i64,
}

/// Why a coordinator refused a call. Nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The timeout is not positive, or exceeds `transaction.max.timeout.ms`.
    InvalidTimeout,
    /// The transactional ID is unknown, or belongs to another producer ID.
    UnknownProducer,
    /// A newer instance has the ID, or the transaction has timed out.
    Fenced,
    /// The transaction is in no state for this call, or does not have the partition.
    InvalidState,
    /// The previous transaction is still ending, or too many are open. The caller may retry.
    Concurrent,
    /// There is no such transactional ID to describe.
    NotFound,
    /// The limit on transactional IDs, or on the partitions of a transaction, is reached.
    LimitReached,
    /// The coordinator is not here.
    NotCoordinator,
    /// The coordinator is loading its log.
    Loading,
    /// The coordinator's log cannot be loaded.
    Unreadable,
}
