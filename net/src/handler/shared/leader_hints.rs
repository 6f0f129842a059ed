//! Leader hints (KIP-951). An error that redirects a client includes the current leader, which
//! saves the client a Metadata request.

use std::borrow::Cow;

use millrace_engine::types::TopicPartition;

use super::{Broker, Peer};
use crate::wire::{LeaderIdAndEpoch, NodeEndpoint};

/// The node id of nobody.
pub(in crate::handler) const NO_LEADER: i32 = -1;

/// Who leads `partition` now; -1 for what is not known.
pub(in crate::handler) fn leader_of(
    broker: &Broker,
    peer: &Peer,
    partition: TopicPartition,
) -> LeaderIdAndEpoch {
    let image = broker.image();
    let topic = image.topic_by_id(partition.topic);
    match topic.and_then(|topic| topic.partition(partition.partition)) {
        None => LeaderIdAndEpoch { leader_id: NO_LEADER, leader_epoch: -1 },
        Some(state) => {
            let leader_id = broker.leader_id(&image, peer, partition, state);
            LeaderIdAndEpoch { leader_id, leader_epoch: state.leader_epoch.0 }
        }
    }
}

/// Where those of `leaders` listen that a client can be sent to, each once.
pub(in crate::handler) fn endpoints_of<'a>(
    broker: &'a Broker,
    peer: &Peer,
    leaders: impl Iterator<Item = LeaderIdAndEpoch>,
) -> Vec<NodeEndpoint<'a>> {
    // Without a leader to tell of, as nearly always, this takes no memory.
    let mut endpoints: Vec<NodeEndpoint<'a>> = Vec::new();
    for LeaderIdAndEpoch { leader_id, .. } in leaders {
        if endpoints.iter().any(|known| known.node_id == leader_id) {
            continue;
        }
        let node = broker.online_nodes(peer).into_iter().find(|node| node.id == leader_id);
        endpoints.extend(node.map(|node| NodeEndpoint {
            node_id: node.id,
            host: Cow::Owned(node.host),
            port: node.port,
            rack: node.rack.map(Cow::Owned),
        }));
    }
    endpoints
}
