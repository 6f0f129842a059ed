//! DescribeLogDirs (key 35): the size of each partition in each log directory (KIP-113), and the
//! free space (KIP-827).
//!
//! Tools query all nodes and add up the responses. So each node reports its own partitions, and
//! only the first node reports the disk space.

use std::{
    collections::{BTreeMap, HashSet},
    path::{self, Path},
};

use millrace_engine::{
    meta::Image,
    shard::{
        self,
        query::{OpenLog, faulty_logs},
    },
};

use crate::{
    handler::shared::{Broker, Context, Steps, errors::code_of_failure, filled},
    wire::typed::describe_log_dirs::{
        DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
        DescribeLogDirsResult, DescribeLogDirsTopic,
    },
    wire::{
        audit_backlog, clocks, limit_use, load, log_faults, queues, set_aside, slow_disks,
        tier_status, traffic, typed::TaggedFields,
    },
};

/// The partitions that a request names; `None` for all.
type Wanted<'a> = Option<HashSet<(&'a str, i32)>>;

pub(in crate::handler) async fn describe_log_dirs(
    Context { broker, peer, .. }: Context<'_>,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    if log_faults::TAG.is_in(&request.unknown_tagged_fields) {
        return describe_faults(broker).await;
    }
    if load::TAG.is_in(&request.unknown_tagged_fields) {
        return describe_load(broker).await;
    }
    if audit_backlog::TAG.is_in(&request.unknown_tagged_fields) {
        // The nodes of one host share their audit log.
        let is_first = broker.nodes.index_of(broker.shard.id()) == 0;
        let fields = is_first.then(|| audit_backlog::encode(peer.audit().backlog().1));
        return filled!(DescribeLogDirsResponse {
            unknown_tagged_fields: fields.unwrap_or_default()
        });
    }
    if traffic::TAG.is_in(&request.unknown_tagged_fields) {
        let fields = traffic::encode(&broker.loads.recent_traffic());
        return filled!(DescribeLogDirsResponse { unknown_tagged_fields: fields });
    }
    let wanted: Wanted<'_> = request.topics.as_ref().map(|topics| {
        let named = topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| (topic.topic.as_str(), *partition))
        });
        named.collect()
    });
    let mut logs = match &wanted {
        Some(wanted) if wanted.is_empty() => Vec::new(),
        _ => broker.shard.open_logs().await,
    };
    logs.retain(|log| broker.is_asked_about(log.partition));
    let is_first = broker.nodes.index_of(broker.shard.id()) == 0;
    let image = broker.image();
    let mut results = Vec::new();
    for (at, path) in broker.shard.directories().enumerate() {
        let mut result = filled!(DescribeLogDirsResult { log_dir: name_of(path).into() });
        match broker.shard.space_of_directory(at).await {
            Ok(space) => {
                if is_first {
                    let bytes = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
                    result.total_bytes = bytes(space.total_bytes);
                    result.usable_bytes = bytes(space.usable_bytes);
                }
                let inside = logs.iter().filter(|log| log.directory == at);
                result.topics =
                    describe(&image, inside, &wanted, Steps::new(broker.shard.env())).await;
            }
            // Its records may still be read, but Kafka tells no more of a failed directory.
            Err(failure) => result.error_code = code_of_failure(failure).code(),
        }
        if is_first
            && set_aside::TAG.is_in(&request.unknown_tagged_fields)
            && let Some(it) = broker.shard.set_aside_usage(at).await
        {
            result.unknown_tagged_fields = set_aside::encode(&[it.entries, it.bytes, it.max_bytes]);
        }
        if is_first
            && slow_disks::TAG.is_in(&request.unknown_tagged_fields)
            && broker.shard.disk_metrics()[at].is_slow()
        {
            result.unknown_tagged_fields = slow_disks::TAG.empty();
        }
        results.push(result);
    }
    let fields = status_fields(broker, &request.unknown_tagged_fields, is_first).await;
    filled!(DescribeLogDirsResponse { results: results, unknown_tagged_fields: fields })
}

/// The status of the bucket, the clocks, the queues or the limits, whichever is `asked` for.
async fn status_fields(broker: &Broker, asked: &TaggedFields, is_first: bool) -> TaggedFields {
    if tier_status::TAG.is_in(asked) {
        let mut status = broker.shard.tier_status().await;
        // The nodes of one host share their bucket.
        status.problems.retain(|_| is_first);
        tier_status::encode(&status)
    } else if let Some(status) = &broker.quorum
        && is_first
        && clocks::TAG.is_in(asked)
    {
        clocks::encode(&status.clock_differences())
    } else if is_first && queues::TAG.is_in(asked) {
        queues::encode_stalls(&broker.shard.stalled_queues().await)
    } else if is_first && limit_use::TAG.is_in(asked) {
        limit_use::encode(&shard::limit_use::of_node(&broker.shard).await)
    } else {
        TaggedFields::default()
    }
}

/// The faulty logs of this node, in one result without a directory.
async fn describe_faults(broker: &Broker) -> DescribeLogDirsResponse {
    let (faults, image) = (faulty_logs(&broker.shard).await, broker.image());
    let own = faults.into_iter().filter(|(id, _)| broker.is_asked_about(*id));
    let topics = own.filter_map(|(id, fault)| {
        let name: &str = &image.topic_by_id(id.topic)?.name;
        let partition = filled!(DescribeLogDirsPartition {
            partition_index: id.partition.0,
            unknown_tagged_fields: log_faults::encode(fault),
        });
        Some(filled!(DescribeLogDirsTopic { name: name.into(), partitions: vec![partition] }))
    });
    let result = filled!(DescribeLogDirsResult { topics: topics.collect() });
    filled!(DescribeLogDirsResponse { results: vec![result] })
}

/// The shards of this node, each in one result without a directory.
async fn describe_load(broker: &Broker) -> DescribeLogDirsResponse {
    let (shard, mut results) = (&broker.shard, Vec::new());
    let mut steps = Steps::new(shard.env());
    for id in broker.nodes.shards_at(broker.nodes.index_of(shard.id()), shard.count()) {
        let (replicas, image) = (shard::load::partitions(shard, id).await, broker.image());
        let mut topics = BTreeMap::<&str, Vec<DescribeLogDirsPartition>>::new();
        for replica in replicas {
            steps.count(1).await;
            let Some(topic) = image.topic_by_id(replica.partition.topic) else { continue };
            topics.entry(&topic.name).or_default().push(filled!(DescribeLogDirsPartition {
                partition_index: replica.partition.partition.0,
                unknown_tagged_fields: load::encode_replica(replica.directory, replica.rate),
            }));
        }
        let topics = topics.into_iter().map(|(name, partitions)| {
            filled!(DescribeLogDirsTopic { name: name.into(), partitions: partitions })
        });
        results.push(filled!(DescribeLogDirsResult {
            topics: topics.collect(),
            unknown_tagged_fields: load::encode_shard(&broker.loads.describe(id)),
        }));
    }
    filled!(DescribeLogDirsResponse { results: results })
}

/// What clients know a directory by: its absolute path, as the protocol has it.
pub(in crate::handler) fn name_of(directory: &Path) -> String {
    path::absolute(directory).as_deref().unwrap_or(directory).to_string_lossy().into_owned()
}

/// Those of `logs` that are wanted, by topic. A log whose topic has just been deleted is none.
async fn describe<'a>(
    image: &Image,
    logs: impl Iterator<Item = &'a OpenLog>,
    wanted: &Wanted<'_>,
    mut steps: Steps<'_>,
) -> Vec<DescribeLogDirsTopic> {
    let mut topics = BTreeMap::<&str, Vec<DescribeLogDirsPartition>>::new();
    for log in logs {
        steps.count(1).await;
        let Some(topic) = image.topic_by_id(log.partition.topic) else { continue };
        let index = log.partition.partition.0;
        if wanted.as_ref().is_some_and(|wanted| !wanted.contains(&(&*topic.name, index))) {
            continue;
        }
        let size = i64::try_from(log.size_bytes).unwrap_or(i64::MAX);
        let described = filled!(DescribeLogDirsPartition {
            partition_index: index,
            partition_size: size,
            // The only replica is the leader, so a copy alone can lag behind.
            offset_lag: log.copy_lag.unwrap_or(0),
            is_future_key: log.copy_lag.is_some(),
        });
        topics.entry(&topic.name).or_default().push(described);
    }
    let topics = topics.into_iter().map(|(name, partitions)| {
        filled!(DescribeLogDirsTopic { name: name.into(), partitions: partitions })
    });
    topics.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_was_given_from_the_working_one_is_named_from_the_root() {
        let here = std::env::current_dir().expect("there is one");
        assert_eq!(Path::new(&name_of("./data".as_ref())), here.join("data"));
    }
}
