//! The load of a broker's shards.

use super::Admin;
use crate::{
    error::Result,
    wire::{
        load::{self, ShardLoad},
        typed::describe_log_dirs::DescribeLogDirsResult,
    },
};

impl Admin {
    /// What each shard of the broker `node_id` has done in the last seconds. Kafka, and Millrace up
    /// to 0.6.0, report no shards.
    ///
    /// # Errors
    /// As [`Admin::set_aside_usage`].
    pub fn shard_loads(&mut self, node_id: i32) -> Result<Vec<ShardLoad>> {
        Ok(self.ask_with(load::TAG, node_id)?.results.iter().filter_map(shard_of).collect())
    }
}

fn shard_of(result: &DescribeLogDirsResult) -> Option<ShardLoad> {
    let mut shard = load::decode_shard(&result.unknown_tagged_fields)?;
    for topic in &result.topics {
        shard.replicas.extend(topic.partitions.iter().filter_map(|it| {
            load::decode_replica(topic.name.as_str(), it.partition_index, &it.unknown_tagged_fields)
        }));
    }
    Some(shard)
}
