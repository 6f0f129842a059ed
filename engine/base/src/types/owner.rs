//! Maps each partition to the shard that owns it.

use super::{ShardId, TopicPartition};

/// The shard that owns `partition` on a single node with `count` shards. Topic IDs are random, so
/// they need no hash.
pub fn owner_of(partition: TopicPartition, count: u16) -> ShardId {
    let [low, high, ..] = partition.topic.0;
    let index = u64::from(partition.partition.0.unsigned_abs());
    assert!(count > 0, "there is a shard");
    let shard = (u64::from(u16::from_le_bytes([low, high])) + index) % u64::from(count);
    ShardId(u16::try_from(shard).expect("a shard number is below the count"))
}

/// The shard that owns `partition` on a cluster member with `count` shards. Other nodes compute
/// this too, so it is part of the peer protocol. The rounds over the shards shift by one each
/// time that they come back into step with three brokers, which would otherwise each lead on only
/// a third of 6 or 12 shards. For other clusters, the controller's placement evens the shards out.
#[must_use]
pub fn owner_in_cluster(partition: TopicPartition, count: u16) -> ShardId {
    let [low, high, ..] = partition.topic.0;
    let (first, count) = (u64::from(u16::from_le_bytes([low, high])), u64::from(count));
    let index = u64::from(partition.partition.0.unsigned_abs());
    let period = if count.is_multiple_of(3) { count } else { count * 3 };
    ShardId(u16::try_from((first + index + index / period) % count).expect("it is below the count"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{PartitionIndex, TopicId};

    #[test]
    fn each_of_three_brokers_leads_equally_on_all_its_shards() {
        for (count, broker) in (1..=32).flat_map(|count| [0, 1, 2].map(|it| (count, it))) {
            let owner = |index| {
                let partition = PartitionIndex(i32::from(index));
                owner_in_cluster(TopicPartition { topic: TopicId([7; 16]), partition }, count).0
            };
            let mut owners: Vec<_> = (broker..count * 3).step_by(3).map(owner).collect();
            owners.sort_unstable();
            assert!(owners.into_iter().eq(0..count), "{count} shards");
        }
    }
}
