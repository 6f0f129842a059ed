//! Transactions on this shard: the coordinators of the partitions of `__transaction_state` that it
//! leads, and the requests between coordinators and partitions.
//!
//! - `limit_use`: measures the use of their limits.
//! - `logic`: connects a coordinator to its driver.
//! - `markers`: sends the markers of a transaction.
//! - `peer`: the two requests that may go to another node, and their bytes.
//! - `routing`: takes a request to the shard that leads a partition, on this node or another.
//! - `serve`: what that shard does with it.
//!
//! The decisions are in `crate::txn`, and a leader's checks in `partition::transactions`.

mod limit_use;
mod logic;
mod markers;
pub(super) mod peer;
pub(super) mod routing;
mod serve;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
};

use self::{
    logic::{TransactionDriver, Transactions},
    serve::{Abort, TransactionCall, VerifyOffsets},
};
use super::{
    Shard, coordinator::Driver, failure::Failure, groups::GroupCall, requests::ask_in_order,
    sync::signal::Signal, values::produce::Claim,
};
use crate::{
    config::StateLimits,
    group::{self, call::CommitOffsets, partition_of},
    io::Env,
    meta::Topic,
    txn::{
        Statistics, TRANSACTION_STATE_TOPIC,
        call::{Call, Outcome, Refusal},
    },
    types::{PartitionIndex, ProducerIdAndEpoch, TopicPartition},
};

/// The transaction coordinators of one shard; sorted, so that a simulation repeats itself.
pub(super) struct Coordinators<E: Env> {
    drivers: RefCell<BTreeMap<TopicPartition, TransactionDriver<E>>>,
    limits: StateLimits,
    /// The last result of [`Coordinators::max_ids_and_open`], with the version of its image.
    divided: Cell<Option<(u64, (usize, usize))>>,
    /// Of the partitions that have got an abort marker here, the one with the most.
    most_aborted: Cell<Option<TopicPartition>>,
}

impl<E: Env> Coordinators<E> {
    pub(super) fn new(limits: StateLimits) -> Self {
        let (drivers, divided, most_aborted) = Default::default();
        Self { drivers, limits, divided, most_aborted }
    }

    /// The limits of each coordinator. Only preferred leaders divide the memory, because a limit
    /// that fell during a fail-over would refuse producers without a warning.
    fn max_ids_and_open(&self, shard: &Shard<E>) -> (usize, usize) {
        let image = shard.inner.context.image();
        if let Some((_, known)) = self.divided.get().filter(|it| it.0 == image.version()) {
            return known;
        }
        let preferred = image.topic(TRANSACTION_STATE_TOPIC).map_or(0, |topic| {
            let states = shard.owned(topic).filter_map(|id| topic.partition(id.partition));
            states.filter(|it| it.replicas.first() == Some(&image.node_id())).count()
        });
        let (settings, parts) = (&image.config().transactions, preferred.max(1));
        let ids = settings.max_ids.max(self.limits.transactional_ids / parts);
        let open = settings.max_open.max(self.limits.open_transactions / parts);
        self.divided.set(Some((image.version(), (ids, open))));
        (ids, open)
    }

    /// Drops them all, as a kill does.
    #[cfg(any(test, feature = "fake-io"))]
    pub(super) fn forget(&self) {
        self.drivers.take();
    }

    pub(super) fn has(&self, partition: TopicPartition) -> bool {
        self.drivers.borrow().contains_key(&partition)
    }

    fn find(&self, partition: TopicPartition) -> Option<TransactionDriver<E>> {
        self.drivers.borrow().get(&partition).cloned()
    }

    pub(super) fn end(&self, partition: TopicPartition) {
        let driver = self.drivers.borrow_mut().remove(&partition);
        driver.inspect(|driver| driver.end());
    }

    pub(super) fn end_all(&self) {
        self.drivers.take().values().for_each(|driver| driver.end());
    }

    /// Refuses the calls that wait for markers or for the log to be loaded.
    pub(super) fn dismiss(&self) {
        let drivers = self.drivers.borrow().clone();
        drivers.values().for_each(|driver| driver.dismiss());
    }
}

/// As [`Shard::commit_in_transaction`], and fires `placed` when the offsets have their place in the
/// coordinator's order. That is after the verification, which a later commit need not wait for.
pub(super) async fn commit_offsets<E: Env>(
    shard: &Shard<E>,
    partition: TopicPartition,
    (producer, claim): (ProducerIdAndEpoch, Claim),
    offsets: CommitOffsets,
    placed: &Signal,
) -> Result<group::call::Outcome, Failure> {
    shard.inner.context.handovers().await_incoming(partition).await;
    let (owner, request) = (shard.owner(partition), VerifyOffsets { partition, producer, claim });
    shard.ask(owner, request).await.ok_or(Failure::NotOwner)??;
    let call = GroupCall(partition, group::call::Call::CommitInTransaction(producer, offsets));
    ask_in_order(shard, owner, call, placed).await.flatten().ok_or(Failure::NotOwner)
}

impl<E: Env> Shard<E> {
    pub(super) fn begin_transactions(&self, topic: &Topic, partition: TopicPartition) {
        if &*topic.name == TRANSACTION_STATE_TOPIC {
            let epoch = self.find(partition).map_or(0, |it| it.epoch().0);
            let driver = Driver::start(self.clone(), partition, Transactions::new(epoch));
            let other = self.inner.transactions.drivers.borrow_mut().insert(partition, driver);
            assert!(other.is_none(), "a partition has one coordinator");
        }
    }

    /// The partition of `__transaction_state` that coordinates a transactional ID. `None` if the
    /// topic does not exist yet.
    #[must_use]
    pub fn transaction_coordinator_of(&self, id: &str) -> Option<TopicPartition> {
        let image = self.image();
        let topic = image.topic(TRANSACTION_STATE_TOPIC)?;
        let partition =
            PartitionIndex(partition_of(id, i32::try_from(topic.partitions.len()).ok()?));
        Some(TopicPartition { topic: topic.id, partition })
    }

    /// Calls the transaction coordinator of that partition, if this node has it.
    ///
    /// # Errors
    /// The coordinator's refusal.
    pub async fn call_transactions(&self, coordinator: TopicPartition, call: Call) -> Outcome {
        self.inner.context.handovers().await_incoming(coordinator).await;
        let outcome = self.ask(self.owner(coordinator), TransactionCall(coordinator, call)).await;
        outcome.unwrap_or(Err(Refusal::NotCoordinator))
    }

    /// Commits offsets in the transaction of `producer`, if this node has the group's coordinator.
    ///
    /// # Errors
    /// Why the producer may not write to the coordinator's partition.
    pub async fn commit_in_transaction(
        &self,
        coordinator: TopicPartition,
        producer: ProducerIdAndEpoch,
        claim: Claim,
        offsets: CommitOffsets,
    ) -> Result<group::call::Outcome, Failure> {
        commit_offsets(self, coordinator, (producer, claim), offsets, &Signal::default()).await
    }

    /// Aborts the transaction of `producer` in one partition that this node leads, without its
    /// coordinator. An operator does that to a hanging transaction (KIP-664).
    ///
    /// # Errors
    /// The producer or the coordinator has a newer epoch, or the append has failed.
    pub async fn abort_in_partition(
        &self,
        partition: TopicPartition,
        producer: ProducerIdAndEpoch,
        coordinator_epoch: i32,
    ) -> Result<(), Failure> {
        let request = Abort { partition, producer, coordinator_epoch };
        self.ask(self.owner(partition), request).await.unwrap_or(Err(Failure::NotOwner))
    }

    /// The figures of all transaction coordinators of this shard.
    #[must_use]
    pub fn transaction_statistics(&self) -> Statistics {
        let drivers = self.inner.transactions.drivers.borrow();
        let each =
            drivers.values().filter_map(|it| it.with_state(|state, now| state.statistics(now)));
        each.fold(Statistics::default(), |sum, one| Statistics {
            ids: sum.ids + one.ids,
            open: sum.open + one.open,
            oldest_ms: sum.oldest_ms.max(one.oldest_ms),
        })
    }
}
