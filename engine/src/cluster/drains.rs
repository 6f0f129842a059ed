//! Lets leaders commit what they have appended before the controller ends their leader epochs.
//!
//! No request in flight then fails after its append, and no replica has to truncate its log. This
//! only saves work: the controller waits briefly, and a leader pauses its appends for a short time.
//! The other brokers get the same request, and hold the requests of clients that are ahead of them.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};

use futures_util::future::join_all;

use super::shared::Shared;
use crate::{
    limits::{DRAIN_PAUSE_NS, DRAIN_WAIT},
    meta::{Image, NO_LEADER, Registration, controller::Liveness},
    peer::control::Leadership,
    types::NodeId,
};

/// Announces the epochs of live leaders that end with the change from `before` to `after`. It waits
/// for those leaders and their successors, and not for the other brokers.
pub(super) async fn drain_leaders(node: &Rc<Shared>, before: &Image, after: &Image) {
    let is_alive = |it: &&Registration| {
        node.peers().liveness(&it.peer_address, it.incarnation) == Liveness::Alive
    };
    let (mut epochs, mut awaited) = (Vec::new(), BTreeSet::new());
    for (leader, ending) in ending_epochs(before, after) {
        if before.broker(leader).filter(is_alive).is_some() {
            awaited.extend(ending.iter().map(|it| it.1).chain([leader]));
            epochs.extend(ending.into_iter().map(|it| it.0));
        }
    }
    if epochs.is_empty() {
        return;
    }
    let mut drains = Vec::new();
    for broker in before.brokers().filter(is_alive) {
        let drain = drain_broker(node.clone(), broker.peer_address.clone(), epochs.clone());
        match awaited.contains(&broker.node) {
            true => drains.push(drain),
            false => node.runtime().spawn(drain),
        }
    }
    join_all(drains).await;
}

async fn drain_broker(node: Rc<Shared>, address: String, epochs: Vec<Leadership>) {
    if address == node.peers().own_address() {
        drain_shards(&node, epochs).await;
    } else {
        node.runtime().within(longest_wait(&node), node.peers().drain(&address, epochs)).await;
    }
}

/// The request takes one round trip, and the leader's last commit another. The wait must end before
/// the leader's pause does.
fn longest_wait(node: &Shared) -> Duration {
    let most = Duration::from_nanos(DRAIN_PAUSE_NS) * 3 / 4;
    (DRAIN_WAIT + 2 * node.peers().longest_round_trip()).min(most)
}

/// The epochs that end, by their leaders, each with the next leader.
fn ending_epochs(before: &Image, after: &Image) -> BTreeMap<NodeId, Vec<(Leadership, NodeId)>> {
    let mut ending = BTreeMap::<_, Vec<_>>::new();
    for (old, new) in before.topic_changes_from(after) {
        let Some(new) = new.filter(|new| new.id == old.id) else { continue };
        for (partition, (was, is)) in (0..).zip(old.partitions.iter().zip(&new.partitions)) {
            if was.leader_epoch != is.leader_epoch && was.leader != NO_LEADER {
                let (topic, leader_epoch) = (old.id.0, was.leader_epoch.0);
                let epochs = ending.entry(was.leader).or_default();
                epochs.push((Leadership { topic, partition, leader_epoch }, is.leader));
            }
        }
    }
    ending
}

/// Completes when this node's shards have drained, or after a short time.
pub(super) async fn drain_shards(node: &Shared, epochs: Vec<Leadership>) {
    let epochs = epochs.into();
    let drains: Vec<_> = node.health().shards().iter().map(|it| it.drains().ask(&epochs)).collect();
    node.runtime().within(longest_wait(node), join_all(drains)).await;
}
