//! Keeps the logs of coordinators short on every replica, because a new coordinator reads all of
//! its log before it serves. Without this, a log is not compacted until a segment is full.

use std::{collections::BTreeSet, rc::Rc, time::Duration};

use crate::{
    io::{Env, race},
    limits::EARLY_ROLL_WAIT,
    shard::{
        Shard,
        partition::{Partition, settings},
    },
    types::TopicPartition,
};

/// Waits until the monotonic time `from_ns`, and then for logs that have outgrown their state.
pub(super) async fn next_outgrown<E: Env>(
    shard: &Shard<E>,
    from_ns: u64,
) -> BTreeSet<TopicPartition> {
    if let Some(left_ns) = from_ns.checked_sub(shard.env().monotonic_ns()) {
        shard.env().sleep(Duration::from_nanos(left_ns)).await;
    }
    shard.inner.partitions.rounds().next_outgrown().await
}

/// Rolls these logs, and returns them. While a replica is out of sync, a log follows its settings
/// alone, so that the replica finds the records that it has missed.
pub(super) async fn roll<E: Env>(
    shard: &Shard<E>,
    ids: BTreeSet<TopicPartition>,
) -> Vec<Rc<Partition<E>>> {
    let image = shard.image();
    let is_due = |partition: &Rc<Partition<E>>| {
        let TopicPartition { topic, partition: index } = partition.id;
        settings::refresh(&shard.inner.context, topic, &partition.log());
        let state = image.topic_by_id(topic).and_then(|it| it.partition(index));
        state.is_some_and(|it| it.isr.len() == it.replicas.len())
            && partition.log().is_due_for_early_roll()
    };
    let due: Vec<_> = ids.into_iter().filter_map(|id| shard.find(id)).filter(is_due).collect();
    let rolls: Vec<_> = due.iter().map(|it| it.log().roll_early()).collect();
    let rolled = async {
        for roll in rolls {
            roll.await;
        }
    };
    race(rolled, shard.env().sleep(EARLY_ROLL_WAIT)).await;
    due.iter().for_each(|it| it.mark_changed());
    due
}
