//! A consumer's registration with the shards that own its partitions.

use std::{future::ready, rc::Rc, sync::Arc};

use super::positions::Position;
use crate::{
    io::Env,
    shard::{
        Shard,
        messaging::wake_up::Changes,
        partition::watches::{Watches, watch_id},
        requests::Request,
        sync::signal::Signal,
    },
    types::{ShardId, TopicPartition},
};

/// What the owners know a consumer by. It must be ended with [`Registration::end`].
pub(super) struct Registration {
    token: u64,
    changes: Arc<Changes>,
    woken: Rc<Signal>,
    /// Whether each shard has admitted the consumer.
    is_admitted: Vec<bool>,
}

impl Registration {
    pub(super) fn new<E: Env>(shard: &Shard<E>, slots: usize) -> Self {
        let woken = Rc::<Signal>::default();
        Self {
            token: watches(shard).add(woken.clone()),
            changes: Arc::new(Changes::new(slots)),
            woken,
            is_admitted: vec![false; usize::from(shard.count())],
        }
    }

    pub(super) fn changes(&self) -> &Changes {
        &self.changes
    }

    pub(super) fn woken(&self) -> &Signal {
        &self.woken
    }

    pub(super) fn watch_id(&self, slot: usize) -> u64 {
        watch_id(self.token, slot)
    }

    pub(super) fn is_admitted(&self, owner: ShardId) -> bool {
        self.is_admitted[usize::from(owner.0)]
    }

    /// Completes when `owner` will admit the consumer before any later read of this shard.
    pub(super) async fn apply_to<E: Env>(&mut self, shard: &Shard<E>, owner: ShardId) {
        let request = Admit { from: shard.id(), token: self.token, changes: self.changes.clone() };
        drop(shard.begin_request(owner, request).await);
        self.is_admitted[usize::from(owner.0)] = true;
    }

    /// Removes the watches of `positions`, with one message to each owner.
    pub(super) fn end<E: Env>(&mut self, shard: &Shard<E>, positions: &[Position]) {
        let (from, token) = (shard.id(), self.token);
        watches(shard).remove(token);
        let mut by_owner = vec![Vec::<(TopicPartition, u64)>::new(); self.is_admitted.len()];
        for (slot, it) in positions.iter().enumerate().take(self.changes.slots()) {
            by_owner[usize::from(it.owner.0)].push((it.wanted.partition, self.watch_id(slot)));
        }
        for ((owner, list), is_admitted) in (0..).zip(by_owner).zip(&mut self.is_admitted) {
            if !std::mem::take(is_admitted) {
                continue;
            }
            shard.run_on(ShardId(owner), move |shard| {
                for (partition, watch) in list {
                    shard.find(partition).inspect(|found| found.unwatch(from, watch));
                }
                watches(shard).dismiss(from, token);
            });
        }
    }
}

fn watches<E: Env>(shard: &Shard<E>) -> &Watches {
    shard.inner.partitions.watches()
}

struct Admit {
    from: ShardId,
    token: u64,
    changes: Arc<Changes>,
}

impl<E: Env> Request<E> for Admit {
    type Response = ();

    fn serve(self, shard: Shard<E>) -> impl Future<Output = ()> + 'static {
        watches(&shard).admit(self.from, self.token, self.changes);
        ready(())
    }
}
