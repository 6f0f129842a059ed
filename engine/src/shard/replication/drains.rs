//! Pauses the appends of leaders whose epochs are about to end, and tells the control thread when
//! all earlier appends are committed. The same request announces the change to the other brokers.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::announcements;
use crate::{
    io::{Env, oneshot},
    limits::{DRAIN_PAUSE_NS, DRAIN_POLL, REPLICAS_PER_TURN},
    peer::control::Leadership,
    shard::Shard,
    types::{LeaderEpoch, PartitionIndex, TopicId, TopicPartition},
};

/// The leader epochs that end. The shard drops the sender when it is done.
type Request = (Arc<[Leadership]>, oneshot::Sender<()>);

#[derive(Debug, Default)]
struct Inbox {
    requests: Vec<Request>,
    /// Dropping it wakes the shard.
    wake: Option<oneshot::Sender<()>>,
}

/// The control thread's requests to one shard. The lock is held only to move them.
#[derive(Debug, Default)]
pub(crate) struct Drains(Mutex<Inbox>);

impl Drains {
    fn inbox(&self) -> MutexGuard<'_, Inbox> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The result completes when the shard has drained those of the `epochs` that it leads.
    pub(crate) fn ask(&self, epochs: &Arc<[Leadership]>) -> oneshot::Receiver<()> {
        let ((done, result), mut inbox) = (oneshot::channel(), self.inbox());
        // A stuck shard takes no requests.
        inbox.requests.retain(|(_, done)| done.is_awaited());
        inbox.requests.push((epochs.clone(), done));
        let wake = inbox.wake.take();
        drop((inbox, wake));
        result
    }

    async fn next(&self) -> Request {
        loop {
            let (wake, woken) = oneshot::channel();
            {
                let mut inbox = self.inbox();
                if let Some(request) = inbox.requests.pop() {
                    return request;
                }
                inbox.wake = Some(wake);
            }
            let _nothing_is_sent = woken.await;
        }
    }
}

/// Serves the requests for as long as the shard lives.
pub(in crate::shard) async fn run<E: Env>(shard: Shard<E>) {
    loop {
        let (epochs, done) = shard.replicator().vitals.drains().next().await;
        announcements::expect(&shard, epochs.iter().map(ending));
        drain(&shard, &epochs, &done).await;
    }
}

fn ending(it: &Leadership) -> (TopicPartition, LeaderEpoch) {
    let (topic, partition) = (TopicId(it.topic), PartitionIndex(it.partition));
    (TopicPartition { topic, partition }, LeaderEpoch(it.leader_epoch))
}

async fn drain<E: Env>(shard: &Shard<E>, epochs: &[Leadership], done: &oneshot::Sender<()>) {
    let (env, mut draining) = (shard.env(), Vec::new());
    for some in epochs.chunks(REPLICAS_PER_TURN).take_while(|_| done.is_awaited()) {
        for (id, epoch) in some.iter().map(ending) {
            if let Some(leader) = shard.find(id).filter(|it| it.led_epoch() == Some(epoch)) {
                leader.hold_appends(env.monotonic_ns() + DRAIN_PAUSE_NS);
                draining.push(leader);
            }
        }
        env.yield_now().await;
    }
    loop {
        draining.retain(|partition| partition.is_draining());
        if draining.is_empty() || !done.is_awaited() {
            return;
        }
        env.sleep(DRAIN_POLL).await;
    }
}
