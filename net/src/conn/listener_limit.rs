//! `listener.name.NAME.max.connections`: the connections that one listener may have.

use std::{cell::Cell, rc::Rc};

use crate::handler::Broker;

/// One shard's free places for each listener, in the order of `listeners`.
pub(super) struct ListenerLimits(Vec<Rc<Cell<usize>>>);

/// A connection's place within its listener's limit. Dropping it frees the place.
pub(super) struct Place(Option<Rc<Cell<usize>>>);

impl ListenerLimits {
    /// Divides each limit among the shards, like `max.connections`.
    pub(super) fn of(broker: &Broker) -> Self {
        let places = broker.config.listeners.iter().map(|listener| {
            let limit = broker.config.listener_max_connections(listener);
            let limit = limit.map_or(usize::MAX, |(limit, _)| limit);
            Rc::new(Cell::new(limit.div_ceil(usize::from(broker.shard.count()))))
        });
        Self(places.collect())
    }

    /// A place for a new connection, or `None` if the listener with this index is full.
    pub(super) fn take(&self, listener: usize) -> Option<Place> {
        let free = self.0.get(listener);
        if let Some(free) = free {
            free.set(free.get().checked_sub(1)?);
        }
        Some(Place(free.cloned()))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if let Some(free) = &self.0 {
            free.update(|free| free + 1);
        }
    }
}
