//! What clients were told, and the safety rules that follow from it.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use millrace_engine::{
    batch::Header,
    io::buf::Chain,
    log::LogOffsets,
    meta::PartitionState,
    types::{LeaderEpoch, NodeId, Offset},
};

/// A batch: its producer and its sequence number. Each batch has one record.
pub(crate) type BatchName = (i64, i32);

pub(crate) fn headers_of(chain: &Chain) -> impl Iterator<Item = Header> {
    let mut at = 0;
    std::iter::from_fn(move || Header::from_chain(chain, at).inspect(|it| at += it.size_bytes()))
}

/// The batches of a read, each with its offset and leader epoch. Compaction can leave batches
/// without a record, which are skipped.
pub(crate) fn batches_of(chain: &Chain) -> Vec<(Offset, i32, BatchName)> {
    let describe = |header: Header| {
        let name = (header.producer_id.0, header.base_sequence);
        (header.base_offset, header.partition_leader_epoch.0, name)
    };
    headers_of(chain).filter(|header| header.record_count > 0).map(describe).collect()
}

/// The history of one partition.
#[derive(Default)]
pub(crate) struct History {
    /// What was acknowledged with `acks=all`, or given to a consumer.
    committed: BTreeMap<Offset, BatchName>,
    offsets: BTreeMap<BatchName, Offset>,
    /// The highest high watermark of any replica.
    committed_end: Offset,
    /// How far the batches of each leader epoch were committed.
    epoch_ends: BTreeMap<LeaderEpoch, Offset>,
    /// The highest offset up to which a client has asked for deletion.
    deletable: Offset,
    /// The bucket has the records before this offset, so that no disk needs them.
    uploaded: Offset,
    /// Whether an operator has asked for an unclean election. It must still lose nothing.
    is_election_requested: bool,
    violation: Option<String>,
}

impl History {
    pub(crate) fn require(&mut self, holds: bool, violation: impl FnOnce() -> String) {
        if !holds {
            self.violation.get_or_insert_with(violation);
        }
    }

    pub(crate) fn verdict(&self) -> Result<(), String> {
        self.violation.clone().map_or(Ok(()), Err)
    }

    pub(crate) fn committed_end(&self) -> Offset {
        self.committed_end
    }

    /// Notes a high watermark, and the leader epoch of the batch before it.
    pub(crate) fn commit_epoch(&mut self, epoch: LeaderEpoch, end: Offset) {
        let known = self.epoch_ends.entry(epoch).or_default();
        *known = end.max(*known);
    }

    pub(crate) fn is_committed(&self, batch: &Header) -> bool {
        self.epoch_ends.get(&batch.partition_leader_epoch) >= Some(&batch.next_offset())
    }

    pub(crate) fn deletable(&self) -> Offset {
        self.deletable
    }

    pub(crate) fn allow_deletion(&mut self, below: Offset) {
        self.deletable = self.deletable.max(below);
    }

    pub(crate) fn expect_unclean_election(&mut self) {
        self.is_election_requested = true;
    }

    pub(crate) fn allow_local_deletion(&mut self, below: Offset) {
        self.uploaded = below;
    }

    /// Takes the leader's word for what is committed, because an unclean election may lower it.
    pub(crate) fn follow_leader(
        &mut self,
        state: &PartitionState,
        replicas: &[(NodeId, LogOffsets)],
    ) {
        if let Some((_, offsets)) = replicas.iter().find(|(node, _)| *node == state.leader) {
            self.committed_end = offsets.high_watermark();
        }
    }

    /// A client was told that `batch` is committed at `offset`.
    pub(crate) fn commit(&mut self, offset: Offset, batch: BatchName) {
        let (known, at) = (
            *self.committed.entry(offset).or_insert(batch),
            *self.offsets.entry(batch).or_insert(offset),
        );
        self.require(known == batch, || format!("offset {offset} was {known:?} and is {batch:?}"));
        self.require(at == offset, || format!("{batch:?} is at the offsets {at} and {offset}"));
        self.committed_end = self.committed_end.max(offset.plus(1));
    }

    /// Every replica that may be elected has fsynced every committed record, in a segment or in a
    /// journal. One that has reported a loss is checked again as soon as an election chooses it.
    pub(crate) fn check_replicas(
        &mut self,
        state: &PartitionState,
        replicas: &[(NodeId, LogOffsets)],
    ) {
        for (_, offsets) in replicas {
            self.committed_end = self.committed_end.max(offsets.high_watermark());
        }
        let (end, deletable) = (self.committed_end, self.deletable.max(self.uploaded));
        let is_trusted = |node: &NodeId| {
            state.is_electable(*node) && !(state.isr.is_empty() && state.emptied.contains(node))
        };
        for (node, offsets) in replicas.iter().filter(|(node, _)| is_trusted(node)) {
            self.require(offsets.ack_end() >= end && offsets.log_start() <= deletable, || {
                format!(
                    "{end} is committed, but {node:?} has {offsets:?} and is electable: {state:?}"
                )
            });
        }
        self.require(state.unclean_epoch.is_none() || self.is_election_requested, || {
            format!("an unclean election: {state:?}")
        });
    }

    /// At the end, the replicas are equal, have all that was committed, and have each producer's
    /// batches once and in order.
    pub(crate) fn check_logs(&mut self, logs: &[Vec<(Offset, i32, BatchName)>]) {
        let from = self.deletable;
        let kept =
            |log: &Vec<_>| log.iter().copied().filter(|(at, _, _)| *at >= from).collect::<Vec<_>>();
        let first = kept(&logs[0]);
        for other in logs.iter().map(kept) {
            let difference = first.iter().zip(&other).find(|(one, other)| one != other);
            self.require(first == other, || format!("the replicas differ: {difference:?}"));
        }
        let mut last = BTreeMap::new();
        for &(offset, _, (producer, sequence)) in &first {
            self.commit(offset, (producer, sequence));
            let before = last.insert(producer, sequence);
            self.require(before.is_none_or(|it| it + 1 == sequence), || {
                format!("producer {producer} has sequence {sequence} after {before:?}")
            });
        }
        let (found, expected) = (first.len(), self.committed.range(from..).count());
        self.require(found == expected, || format!("{found} of {expected} batches are left"));
    }

    pub(crate) fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.committed.hash(&mut hasher);
        hasher.finish()
    }
}
