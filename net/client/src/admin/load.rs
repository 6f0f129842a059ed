//! The load of a broker's shards, and its recent traffic.

use super::{Admin, checked};
use crate::{
    error::Result,
    wire::{
        load::{self, ShardLoad},
        traffic,
        typed::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResult},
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

    /// What the node of the broker `node_id` has received in each second of the last minutes. A
    /// node without a metrics listener, Kafka, and Millrace up to 0.7.0 report nothing.
    ///
    /// # Errors
    /// As [`Admin::set_aside_usage`], but without retries.
    #[doc(hidden)]
    pub fn recent_traffic(&mut self, node_id: i32) -> Result<Vec<traffic::Point>> {
        let mut request = DescribeLogDirsRequest::default();
        request.topics = Some(Vec::new());
        request.unknown_tagged_fields = traffic::TAG.empty();
        let deadline = self.links.deadline();
        let response = self.links.call_node(node_id, &request, deadline)?;
        checked(response.error_code, None)?;
        Ok(traffic::decode(&response.unknown_tagged_fields))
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
