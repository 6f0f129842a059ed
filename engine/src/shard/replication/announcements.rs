//! Keeps an announced leader change open until the replicas of all shards have their new roles.

use std::{collections::BTreeSet, time::Duration};

use super::role_updates;
use crate::{
    io::{Env, race},
    limits::DRAIN_PAUSE_NS,
    shard::{Shard, requests::Request},
    types::{LeaderEpoch, TopicPartition},
};

/// The change is given up when the leaders that have drained for it append again.
const LONGEST_WAIT: Duration = Duration::from_nanos(DRAIN_PAUSE_NS);

/// Notes that these leader epochs are about to end.
pub(super) fn expect<E: Env>(
    shard: &Shard<E>,
    epochs: impl Iterator<Item = (TopicPartition, LeaderEpoch)>,
) {
    let announcement = shard.inner.context.handovers().announce(&shard.image(), epochs);
    let (env, shard) = (shard.env(), shard.clone());
    env.spawn(async move {
        let handovers = shard.inner.context.handovers();
        let applied = async {
            handovers.until(|| announcement.is_in(&shard.image())).await;
            let owners: BTreeSet<_> = announcement.partitions().map(|it| shard.owner(it)).collect();
            let version = shard.image().version();
            for owner in owners {
                shard.ask(owner, RolesFollow(version)).await;
            }
        };
        race(applied, shard.env().sleep(LONGEST_WAIT)).await;
        handovers.withdraw(&announcement);
    });
}

/// Completes when a shard's replicas have their roles under this version of the metadata.
struct RolesFollow(u64);

impl<E: Env> Request<E> for RolesFollow {
    type Response = ();

    async fn serve(self, shard: Shard<E>) {
        let followed = async {
            shard.inner.context.handovers().until(|| shard.image().version() >= self.0).await;
            while role_updates::are_pending(&shard) {
                shard.env().yield_now().await;
            }
        };
        race(followed, shard.env().sleep(LONGEST_WAIT)).await;
    }
}
