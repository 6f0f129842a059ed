//! `max.connections` and `listener.name.NAME.max.connections`. The shards count together, because a
//! shard's part of a limit could be used up while the node has few connections.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use millrace_engine::config::BrokerConfig;

/// The connections of a node. Clones share the counts.
#[derive(Clone)]
pub(crate) struct ConnectionCounts {
    all: Arc<AtomicUsize>,
    /// The count and the limit of each listener, in the order of `listeners`.
    listeners: Vec<(Arc<AtomicUsize>, usize)>,
}

/// A connection's place within a limit. Dropping it frees the place.
pub(crate) struct Place(Option<Arc<AtomicUsize>>);

impl ConnectionCounts {
    pub(crate) fn new(config: &BrokerConfig) -> Self {
        let listeners = config.listeners.iter().map(|listener| {
            let limit = config.listener_max_connections(listener);
            (Arc::default(), limit.map_or(usize::MAX, |(limit, _)| limit))
        });
        Self { all: Arc::default(), listeners: listeners.collect() }
    }

    /// A place for a new connection, or `None` if the node has `limit` of them.
    pub(super) fn take_of_node(&self, limit: usize) -> Option<Place> {
        Place::take(&self.all, limit)
    }

    /// A place for a new connection, or `None` if the listener with this index is full.
    pub(super) fn take_of_listener(&self, listener: usize) -> Option<Place> {
        match self.listeners.get(listener) {
            Some((count, limit)) => Place::take(count, *limit),
            None => Some(Place(None)),
        }
    }
}

impl Place {
    fn take(count: &Arc<AtomicUsize>, limit: usize) -> Option<Self> {
        let one_more = |count: usize| (count < limit).then(|| count + 1);
        count.fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_more).ok()?;
        Some(Self(Some(count.clone())))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if let Some(count) = &self.0 {
            count.fetch_sub(1, Ordering::Relaxed);
        }
    }
}
