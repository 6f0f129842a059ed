//! The top of the console: the nodes as the metadata has them, this node's shards and its charts.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::{
    cluster::MemberStatus,
    config::address_text,
    types::{NodeId, lean::LeanCollect},
};
use serde_json::{Value, json};

use super::Viewer;
use crate::monitor::{
    collector::{Point, ShardState},
    process,
    view::View,
    wall_ms,
};

/// A user who may not describe the cluster learns only that, and whether the lists are current.
pub(super) fn of(view: &View<'_>, viewer: Option<&Viewer>) -> Value {
    if let Some(viewer) = viewer.filter(|it| !it.sees_cluster()) {
        return json!({ "restrictedUser": viewer.user(), "isLastKnown": view.is_last_known() });
    }
    let all = view.census().cluster;
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "cluster": view.image.map(|image| image.cluster_id()),
        "node": view.node().map(|node| node.0),
        "controller": view.controller().map(|node| node.0),
        "isLastKnown": view.is_last_known(),
        "whyNotReady": view.why_not_ready,
        "uptimeSeconds": (wall_ms() - view.started_ms) / 1_000,
        "memoryBytes": process::resident_bytes(),
        "topics": view.image.map_or(0, |image| image.topic_count()),
        "partitions": all.all,
        "reassigning": all.reassigning,
        "nodes": nodes(view),
        "shards": view.collector.shards().iter().map(shard).collect::<Vec<_>>(),
        "points": view.collector.points().iter().map(point).collect::<Vec<_>>(),
    })
}

/// A node's part in the partitions.
#[derive(Clone, Copy, Default)]
struct Share {
    leaders: u64,
    replicas: u64,
    in_sync: u64,
}

fn shares(view: &View<'_>) -> BTreeMap<NodeId, Share> {
    let mut shares = BTreeMap::<NodeId, Share>::new();
    for state in view.topics().flat_map(|topic| &topic.partitions) {
        for node in &state.replicas {
            let share = shares.entry(*node).or_default();
            share.leaders += u64::from(state.leader == *node);
            share.replicas += 1;
            share.in_sync += u64::from(state.isr.contains(node));
        }
    }
    shares
}

fn nodes(view: &View<'_>) -> Vec<Value> {
    let Some(image) = view.image else { return Vec::new() };
    let (shares, members) = (shares(view), view.quorum.as_ref().map_or(&[][..], |it| &it.members));
    let brokers = image.brokers().map(|broker| broker.node);
    let ids: BTreeSet<_> =
        brokers.chain(members.iter().map(|it| it.node)).chain([image.node_id()]).collect_set();
    let node = |id: NodeId| {
        let (broker, member) = (image.broker(id), members.iter().find(|it| it.node == id));
        let is_heard = id == image.node_id() || member.is_some_and(MemberStatus::is_reachable);
        let is_online = broker.map_or(is_heard, |it| !it.is_fenced);
        let endpoint = broker.and_then(|it| it.endpoints.first()?.first());
        let listener = view.config.listeners.first().filter(|_| !image.is_replicated());
        let address = endpoint
            .map(|it| address_text(&it.host, it.port))
            .or_else(|| member.map(|it| it.address.clone()))
            .or_else(|| listener.map(|it| address_text(&it.advertised_host, it.advertised_port)));
        let own_shards = (!image.is_replicated()).then(|| view.collector.shards().len());
        let share = shares.get(&id).copied().unwrap_or_default();
        json!({
            "id": id.0,
            "isOnline": is_online,
            "isVoter": member.is_some_and(|it| it.is_voter),
            "address": address,
            "rack": broker.and_then(|it| it.rack.as_ref()),
            "shards": broker.map(|it| usize::from(it.shards)).or(own_shards),
            "leaders": share.leaders,
            "replicas": share.replicas,
            "inSync": share.in_sync,
        })
    };
    ids.into_iter().map(node).collect()
}

fn shard(shard: &ShardState) -> Value {
    json!({
        "id": shard.feed.shard,
        "cpu": shard.cpu_share,
        "replicas": shard.logs.len(),
        "connections": shard.feed.counters.all_connections(),
        "bufferBytes": shard.load.buffer_bytes,
        "bufferLimitBytes": shard.load.buffer_budget_bytes,
    })
}

fn point(point: &Point) -> Value {
    json!({
        "timeMs": point.time_ms,
        "recordsIn": point.rates.records_in.round(),
        "bytesIn": point.rates.bytes_in.round(),
        "bytesOut": point.rates.bytes_out.round(),
        "produceP50": point.produce_p50,
        "produceP99": point.produce_p99,
        "fsyncP99": point.fsync_p99,
    })
}
