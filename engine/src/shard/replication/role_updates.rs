//! Finds the replicas whose role a new image may change, and updates them in short turns.
//!
//! A replica that awaits its turn acts as if the image were still on its way. Invariant: it gets
//! its new role before anything combines that role with the newest image, such as a message from
//! its leader, a new follower or the periodic check.

use std::{cell::RefCell, collections::VecDeque, rc::Rc};

use super::roles::COORDINATOR_TOPICS;
use crate::{
    io::Env,
    limits::REPLICAS_PER_TURN,
    meta::{Image, Topic},
    shard::{Shard, partition::Partition},
    types::TopicPartition,
};

/// The replicas that await their turn. A task works through them while there are any.
#[derive(Default)]
pub(super) struct RoleUpdates(RefCell<VecDeque<TopicPartition>>);

pub(super) fn update_roles<E: Env>(shard: &Shard<E>, before: &Image, image: &Image) {
    note_removals(shard, before, image);
    let topics: Vec<_> = match before.brokers().eq(image.brokers()) {
        true => image.topics_changed_from(before).collect(),
        false => image.topics().collect(),
    };
    let (mut updated, mut later) = (0, Vec::new());
    for topic in topics {
        let may_wait = may_wait(image, topic);
        for id in shard.owned(topic) {
            if may_wait && updated >= REPLICAS_PER_TURN {
                later.push(id);
            } else if let Some(partition) = shard.find(id) {
                shard.update_role(&partition, image);
                updated += 1;
            }
        }
    }
    let waiting = &shard.replicator().role_updates.0;
    if waiting.borrow().is_empty() && !later.is_empty() {
        shard.env().spawn(update_waiting(shard.clone()));
    }
    waiting.borrow_mut().extend(later);
    shard.admit_waiting_followers();
}

/// Whether some replicas still await their turn.
pub(super) fn are_pending<E: Env>(shard: &Shard<E>) -> bool {
    !shard.replicator().role_updates.0.borrow().is_empty()
}

/// Gives a replica its new role now, if it may still await its turn.
pub(in crate::shard) fn refresh_role<E: Env>(shard: &Shard<E>, partition: &Rc<Partition<E>>) {
    let replicator = shard.inner.replicator.get();
    if let Some(replicator) = replicator.filter(|it| !it.role_updates.0.borrow().is_empty()) {
        shard.update_role(partition, &replicator.image());
    }
}

/// Coordinators, mirrors and tiers compare a replica's role with the image at any time.
fn may_wait(image: &Image, topic: &Topic) -> bool {
    !COORDINATOR_TOPICS.contains(&&*topic.name)
        && !image.has_mirror_record(topic.id)
        && !image.is_tiered(topic)
}

/// Notes the replicas that have left this node.
fn note_removals<E: Env>(shard: &Shard<E>, before: &Image, image: &Image) {
    let (replicator, own) = (shard.replicator(), image.node_id());
    assert_eq!(before.node_id(), own, "a node keeps its ID");
    for (old, new) in before.topic_changes_from(image) {
        for id in shard.owned(old) {
            let hosts = |topic: &Topic| {
                topic.partition(id.partition).is_some_and(|it| it.replicas.contains(&own))
            };
            if !new.is_some_and(|it| hosts(it)) && hosts(old) {
                replicator.proofs.forget(id);
                if new.is_some() {
                    replicator.removed.borrow_mut().insert(id, image.version());
                }
            }
        }
    }
}

async fn update_waiting<E: Env>(shard: Shard<E>) {
    let (replicator, waiting) = (shard.replicator(), &shard.replicator().role_updates.0);
    assert!(!waiting.borrow().is_empty(), "only this task takes replicas off the queue");
    while !waiting.borrow().is_empty() {
        shard.env().yield_now().await;
        let image = replicator.image();
        let ids = std::iter::from_fn(|| waiting.borrow_mut().pop_front()).take(REPLICAS_PER_TURN);
        ids.filter_map(|id| shard.find(id)).for_each(|it| shard.update_role(&it, &image));
    }
    shard.admit_waiting_followers();
}
