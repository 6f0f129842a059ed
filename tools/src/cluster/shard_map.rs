//! The shards of a cluster's brokers: their loads, and which of them a replica would be on.

use std::{collections::BTreeMap, sync::Arc};

use millrace_engine::{
    shard::owner_in_cluster,
    types::{PartitionIndex, TopicId, TopicPartition},
};
use millrace_net::client::{
    admin::{Admin, ShardLoad},
    error::Kind,
};

use super::layout::{Layout, Partition};
use crate::failure::Outcome;

/// The shards of each online broker. Kafka, and Millrace up to 0.6.0, report none.
pub(crate) type ShardLoads = BTreeMap<i32, Vec<ShardLoad>>;

pub(crate) fn read_loads(admin: &mut Admin, layout: &Layout) -> Outcome<ShardLoads> {
    let mut loads = ShardLoads::new();
    for (id, node) in layout.nodes.iter().filter(|(_, node)| node.is_online) {
        let shards = loads.entry(*id).or_default();
        for listed in &node.listed_as {
            match admin.shard_loads(*listed) {
                // The broker is too old for tagged fields.
                Err(error) if error.kind() == Kind::Invalid => {}
                response => shards.extend(response?),
            }
        }
        shards.sort_unstable_by_key(|it| it.shard);
    }
    Ok(loads)
}

/// A broker that it does not know has one shard.
#[derive(Clone, Debug, Default)]
pub(crate) struct ShardMap {
    counts: BTreeMap<i32, u16>,
    topics: BTreeMap<Arc<str>, TopicId>,
    /// The replicas of a single node, which follows another rule.
    exceptions: BTreeMap<i32, BTreeMap<Partition, u16>>,
}

impl ShardMap {
    pub(crate) fn new(counts: BTreeMap<i32, u16>, topics: BTreeMap<Arc<str>, TopicId>) -> Self {
        Self { counts, topics, exceptions: BTreeMap::new() }
    }

    pub(crate) fn of_loads(layout: &Layout, loads: &ShardLoads) -> Self {
        let counts = loads.iter().filter_map(|(id, all)| Some((*id, all.first()?.shards)));
        let mut map = Self::new(counts.collect(), layout.topic_ids.clone());
        for (broker, shard) in loads.iter().flat_map(|(id, all)| all.iter().map(|it| (*id, it))) {
            for id in shard.replicas.iter().map(|it| (it.topic.as_str().into(), it.partition)) {
                if map.shard(&id, broker) != shard.shard {
                    map.exceptions.entry(broker).or_default().insert(id, shard.shard);
                }
            }
        }
        map
    }

    pub(crate) fn read(admin: &mut Admin, layout: &Layout) -> Outcome<Self> {
        Ok(Self::of_loads(layout, &read_loads(admin, layout)?))
    }

    pub(crate) fn count(&self, broker: i32) -> u16 {
        self.counts.get(&broker).copied().unwrap_or(1)
    }

    /// The shard that a replica of the partition has on `broker`.
    pub(crate) fn shard(&self, id: &Partition, broker: i32) -> u16 {
        let exception = self.exceptions.get(&broker).and_then(|it| it.get(id));
        exception.copied().unwrap_or_else(|| {
            let topic = self.topics.get(&id.0).copied().unwrap_or_default();
            let partition = TopicPartition { topic, partition: PartitionIndex(id.1) };
            owner_in_cluster(partition, self.count(broker)).0
        })
    }
}
