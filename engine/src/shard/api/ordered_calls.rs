//! Calls to group coordinators that tell when they have their place in the coordinator's order.
//!
//! A shard's calls arrive in the order in which it has sent them. A connection can therefore start
//! its next request as soon as this one is sent, and both share one write of the log.

use crate::{
    group::{
        GroupRequest,
        call::{Call, CommitOffsets, Outcome, Refusal},
    },
    io::Env,
    shard::{
        Shard, failure::Failure, groups, sync::signal::Signal, transactions, values::produce::Claim,
    },
    types::{ProducerIdAndEpoch, TopicPartition},
};

/// Makes one call, and fires a signal once no later call of its shard can overtake it. A call that
/// fails before that fires nothing.
pub struct OrderedCall<'a, E: Env> {
    shard: &'a Shard<E>,
    placed: &'a Signal,
}

impl<'a, E: Env> OrderedCall<'a, E> {
    /// A call of `shard` that fires `placed`.
    #[must_use]
    pub fn new(shard: &'a Shard<E>, placed: &'a Signal) -> Self {
        Self { shard, placed }
    }

    /// See [`Shard::call_group`].
    ///
    /// # Errors
    /// As [`Shard::call_group`].
    pub async fn call_group(self, coordinator: TopicPartition, call: Call) -> Outcome {
        groups::call(self.shard, coordinator, call, self.placed).await
    }

    /// See [`Shard::ask_group`].
    ///
    /// # Errors
    /// As [`Shard::call_group`].
    pub async fn ask_group<R: GroupRequest>(
        self,
        group: &str,
        request: R,
    ) -> Result<R::Response, Refusal> {
        let coordinator = self.shard.coordinator_of(group).ok_or(Refusal::NotCoordinator)?;
        groups::ask(self.shard, coordinator, request, self.placed).await
    }

    /// See [`Shard::commit_in_transaction`].
    ///
    /// # Errors
    /// As [`Shard::commit_in_transaction`].
    pub async fn commit_in_transaction(
        self,
        coordinator: TopicPartition,
        producer: ProducerIdAndEpoch,
        claim: Claim,
        offsets: CommitOffsets,
    ) -> Result<Outcome, Failure> {
        let Self { shard, placed } = self;
        transactions::commit_offsets(shard, coordinator, (producer, claim), offsets, placed).await
    }
}
