//! The console's view of this node's shards, with the heaviest partitions and clients of each.

use std::cmp::Reverse;

use millrace_engine::types::{Work, lean::LeanSort};
use serde_json::{Value, json};

use crate::{
    limits::HEAVIEST_SHOWN,
    monitor::{collector::ShardState, view::View},
};

pub(super) fn of(view: &View<'_>) -> Value {
    let shards = view.collector.shards().iter().map(|it| shard(view, it));
    json!({ "shards": shards.collect::<Vec<_>>() })
}

fn shard(view: &View<'_>, shard: &ShardState) -> Value {
    let mut working: Vec<_> = shard.partitions.iter().filter(|it| it.rate.cost_ns() > 0).collect();
    working.lean_sort_by_key(|it| Reverse(it.rate.cost_ns()));
    let partitions = working.iter().take(HEAVIEST_SHOWN).filter_map(|it| {
        let topic = view.image?.topic_by_id(it.partition.topic)?;
        let state = topic.partition(it.partition.partition)?;
        Some(json!({
            "topic": &*topic.name,
            "index": it.partition.partition.0,
            "isLeader": Some(state.leader) == view.node(),
            "directory": shard.feed.disks.get(it.directory)?.directory(),
            "rate": rate(it.rate),
        }))
    });
    let clients = shard.load.connections.clients.iter().map(|it| {
        json!({ "id": it.client_id, "user": it.user, "address": it.address, "rate": rate(it.rate) })
    });
    json!({
        "id": shard.feed.shard,
        "cpu": shard.cpu_share,
        "replicas": shard.partitions.len(),
        "connections": shard.feed.counters.all_connections(),
        "ofClients": rate(shard.load.connections.rate),
        "ofPartitions": rate(working.iter().map(|it| it.rate).sum()),
        "partitions": partitions.collect::<Vec<_>>(),
        "clients": clients.collect::<Vec<_>>(),
    })
}

fn rate(work: Work) -> Value {
    json!({ "requests": work.requests, "bytesIn": work.bytes_in, "bytesOut": work.bytes_out })
}
