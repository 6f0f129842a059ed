//! Two mirrors that race to copy one endless source, and clients that arrive too early.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};

use millrace_engine::{
    batch::{Accepted, Header},
    io::buf::Chain,
    shard::MirrorAppend,
    types::{LeaderEpoch, MirrorChange, MirrorSource, Offset, TopicId, TopicPartition},
};

use crate::{
    checker::{History, headers_of},
    clients::batch_with,
    machine::Machine,
};

pub(crate) const TOPIC: &str = "mirrored";

/// The source's only producer. Its transaction never ends.
pub(crate) const SOURCE_PRODUCER: i64 = 1;

const SOURCE_EPOCH: LeaderEpoch = LeaderEpoch(7);
const FIRST_EPOCH: LeaderEpoch = LeaderEpoch(7 + (1 << 20));

/// The retention would delete every closed segment if it were on.
pub(crate) fn creation() -> MirrorChange {
    let configs = [("segment.ms", "100"), ("retention.ms", "1")];
    MirrorChange::Create {
        source: MirrorSource::new("source", TopicId([9; 16])),
        source_epoch: SOURCE_EPOCH,
        partitions: 1,
        replication_factor: 3,
        configs: configs.map(|(name, value)| (name.into(), value.into())).into(),
    }
}

/// The source's batch at `offset`, which is also its sequence number and its timestamp.
fn source_batch(offset: i32) -> Accepted {
    batch_with((SOURCE_PRODUCER, offset), offset.into(), |header| {
        (header.base_offset, header.partition_leader_epoch) = (Offset(offset.into()), SOURCE_EPOCH);
        header.set_transactional(true);
    })
}

fn small(offset: Offset) -> i32 {
    i32::try_from(offset.0).expect("a small offset")
}

#[derive(Default)]
pub(crate) struct Mirrors {
    /// Where each mirror continues. It does not wait for its earlier requests.
    positions: [Rc<Cell<i32>>; 2],
    acknowledged: Rc<Cell<i32>>,
}

impl Mirrors {
    pub(crate) fn acknowledged(&self) -> i32 {
        self.acknowledged.get()
    }

    /// Has the mirror whose `turn` it is send up to four batches.
    pub(crate) fn send(
        &self,
        machine: &Machine,
        partition: TopicPartition,
        history: &Rc<RefCell<History>>,
        turn: usize,
    ) {
        let Some(shard) = machine.shard() else { return };
        let position = self.positions[usize::from(turn.is_multiple_of(3))].clone();
        let offsets = position.get()..position.get() + i32::try_from(turn % 5).expect("small");
        position.set(offsets.end);
        let mut request = MirrorAppend::default();
        (request.partition, request.first_epoch) = (partition, FIRST_EPOCH);
        request.batches = offsets.clone().map(source_batch).collect();
        let (history, acknowledged) = (history.clone(), self.acknowledged.clone());
        machine.spawn(async move {
            match shard.append_mirrored(request).await.await {
                Ok(end) => {
                    let mut history = history.borrow_mut();
                    history.require(offsets.is_empty() || small(end) == offsets.end, || {
                        format!("mirror rule 2: the offsets {offsets:?} were stored up to {end}")
                    });
                    for offset in acknowledged.get()..small(end) {
                        history.commit(Offset(offset.into()), (SOURCE_PRODUCER, offset));
                    }
                    acknowledged.set(acknowledged.get().max(small(end)));
                }
                Err(refusal) => refusal.log_end.into_iter().for_each(|it| position.set(small(it))),
            }
        });
    }
}

/// Each batch must be the source's, with a leader epoch of this cluster.
pub(crate) fn check_batches(history: &mut History, batches: &Chain) {
    for header in headers_of(batches) {
        let (offset, epoch) = (header.base_offset, header.partition_leader_epoch);
        history.require(header.producer_id.0 == SOURCE_PRODUCER, || {
            format!("mirror rule 1: a producer has written offset {offset}")
        });
        let expected =
            Header { partition_leader_epoch: epoch, ..source_batch(small(offset)).header };
        history.require(header == expected && epoch >= FIRST_EPOCH, || {
            format!("mirror rule 3: offset {offset} has {header:?}")
        });
    }
}
