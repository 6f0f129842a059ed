//! The requests of a share session to the shards that own its partitions.

use std::{future::ready, rc::Rc, sync::Arc};

use super::{
    Key,
    receipt::Receipt,
    share_partition::SharePartition,
    values::{DeliveryError, Visited},
    waiters::Availability,
};
use crate::{
    io::Env,
    planted::{Bug, is_planted},
    shard::{Shard, messaging::wake_up::WaitState, requests::Request, routing::Router},
    share::{Acknowledgement, Acquisition, SessionId},
    types::TopicPartition,
};

/// The share-partition to which the session is attached. It is `Fenced` if that one has ended.
fn attached<E: Env>(
    shard: &Shard<E>,
    key: &Key,
    session: SessionId,
) -> Result<Rc<SharePartition<E>>, DeliveryError> {
    assert_eq!(shard.owner(key.0), shard.id(), "a request comes to the partition's shard");
    let deliveries = &shard.inner.deliveries;
    let share = deliveries.get(key).filter(|it| it.serves(session));
    share.ok_or_else(|| deliveries.led(key.0).map_or_else(Into::into, |_| DeliveryError::Fenced))
}

/// Adds a session to a share-partition, which is opened if necessary.
pub(super) struct Attach(pub(super) Key, pub(super) SessionId);

impl<E: Env> Request<E> for Attach {
    type Response = Result<Availability, DeliveryError>;

    /// The session is added at once, so that its [`Detach`] cannot come first.
    fn serve(self, shard: Shard<E>) -> impl Future<Output = Self::Response> + 'static {
        let (Self(key, session), deliveries) = (self, shard.inner.deliveries.clone());
        let share = deliveries.led(key.0).map(|partition| {
            let share = deliveries.get(&key).unwrap_or_else(|| {
                SharePartition::begin(&deliveries, Router::new(shard), &partition, key)
            });
            (share.add_session(session), share)
        });
        async move {
            let (availability, share) = share?;
            share.confirmed().await.map(|()| availability)
        }
    }
}

/// Removes a session, and releases its locks.
pub(super) struct Detach(pub(super) Key, pub(super) SessionId);

impl<E: Env> Request<E> for Detach {
    type Response = ();

    async fn serve(self, shard: Shard<E>) {
        if let Some(share) = shard.inner.deliveries.get(&self.0) {
            share.remove_session(self.1);
            // If this fails, the records come again with a lower delivery count.
            let _ = share.saved().await;
        }
    }
}

pub(super) struct Acknowledge(
    pub(super) Key,
    pub(super) SessionId,
    pub(super) Vec<Acknowledgement>,
);

impl<E: Env> Request<E> for Acknowledge {
    type Response = Result<(), DeliveryError>;

    /// They take effect at once, so that those of one session keep their order.
    fn serve(self, shard: Shard<E>) -> impl Future<Output = Self::Response> + 'static {
        let Self(key, session, acknowledgements) = self;
        let changed = match attached(&shard, &key, session) {
            Err(DeliveryError::Fenced) => Err(DeliveryError::NotLocked),
            share => share.and_then(|it| it.acknowledge(session, acknowledgements).map(|()| it)),
        };
        async move {
            let share = changed?;
            if is_planted(Bug::AcknowledgeBeforeSave) { Ok(()) } else { share.saved().await }
        }
    }
}

/// The partitions of a fetch that one shard owns.
#[derive(Clone)]
pub(super) struct Visit {
    pub(super) group: Arc<str>,
    pub(super) session: SessionId,
    pub(super) state: Arc<WaitState>,
    pub(super) partitions: Vec<TopicPartition>,
}

impl Visit {
    fn shares<E: Env>(
        &self,
        shard: &Shard<E>,
    ) -> impl Iterator<Item = Result<Rc<SharePartition<E>>, DeliveryError>> {
        self.partitions.iter().map(|id| {
            shard.inner.partitions.watches().count_visit();
            attached(shard, &(*id, self.group.clone()), self.session)
        })
    }
}

/// Locks records in each partition in turn, until the fetch is full.
pub(super) struct Acquire {
    pub(super) visit: Visit,
    pub(super) acquisition: Acquisition,
    pub(super) receipt: Receipt,
}

impl<E: Env> Request<E> for Acquire {
    /// There is a result for each partition that was visited.
    type Response = (Acquisition, Vec<Visited>);

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        let (mut acquisition, mut results) = (self.acquisition, Vec::new());
        for share in self.visit.shares(&shard) {
            results.push(match share {
                Ok(share) => {
                    share.acquire(&mut acquisition, &self.receipt, &self.visit.state).await
                }
                Err(error) => Visited { outcome: Err(error), is_waiter: false },
            });
            if acquisition.is_full() {
                break;
            }
        }
        (acquisition, results)
    }
}

/// Estimates the available bytes, for a fetch with a `min_bytes`.
pub(super) struct Measure(pub(super) Visit);

impl<E: Env> Request<E> for Measure {
    type Response = Result<usize, DeliveryError>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        self.0.shares(&shard).map(|share| share?.measure(self.0.session, &self.0.state)).sum()
    }
}

/// Takes the session out of the waiters, and wakes the next one in its place.
pub(super) struct StopWaiting(pub(super) Visit);

impl<E: Env> Request<E> for StopWaiting {
    type Response = ();

    /// It takes effect at once, so that it cannot affect the session's next fetch.
    fn serve(self, shard: Shard<E>) -> impl Future<Output = ()> + 'static {
        self.0.shares(&shard).flatten().for_each(|share| share.stop_waiting(self.0.session));
        ready(())
    }
}
