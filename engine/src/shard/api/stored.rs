//! Tells when batches are stored whose producers did not ask to wait for that.

use crate::{
    io::{Env, race},
    limits::{HEARTBEAT_INTERVAL, IDLE_FOLLOWER_MS},
    replica::Leader,
    shard::{Shard, partition::reply::ProduceReply, requests::Request, sync::join::Join},
    types::TopicPartition,
};

struct UntilStored(TopicPartition);

impl<E: Env> Request<E> for UntilStored {
    type Response = ();

    fn serve(self, shard: Shard<E>) -> impl Future<Output = ()> + 'static {
        let is_stuck = |leader: &Leader| leader.has_idle_follower(IDLE_FOLLOWER_MS);
        let find = move |shard: &Shard<E>| {
            shard.find(self.0).filter(|it| it.ask_leader(is_stuck) != Some(true))
        };
        let stored = Join::new(1);
        let reply = ProduceReply::Local(stored.slot(0));
        if let Some(partition) = find(&shard) {
            partition.acknowledge_end(reply);
        }
        async move {
            let pause = || shard.env().sleep(HEARTBEAT_INTERVAL);
            while race(stored.settled(), pause()).await.is_none() && find(&shard).is_some() {}
        }
    }
}

/// Completes when all in-sync replicas have stored what `shard` has produced to `partition`. It
/// gives up if a follower stands still, or if the partition cannot commit.
pub async fn until_stored<E: Env>(shard: &Shard<E>, partition: TopicPartition) {
    shard.ask(shard.owner(partition), UntilStored(partition)).await;
}
