//! Passes new and moved connections to the shard that serves them.

use std::{any::Any, cell::RefCell, collections::VecDeque};

use crate::{
    io::Env,
    shard::{
        Shard,
        messaging::message::{Arrival, Message},
        sync::signal::Signal,
    },
    types::ShardId,
};

/// The connections that wait to be served on this shard.
#[derive(Default)]
pub(in crate::shard) struct Connections {
    waiting: RefCell<VecDeque<Arrival>>,
    changed: Signal,
    moved: RefCell<VecDeque<Parcel>>,
    has_moved: Signal,
}

impl Connections {
    pub(in crate::shard) fn add(&self, arrival: Arrival) {
        self.waiting.borrow_mut().push_back(arrival);
        self.wake();
    }

    /// Wakes the task that waits for the next connection.
    pub(in crate::shard) fn wake(&self) {
        self.changed.fire();
    }
}

impl<E: Env> Shard<E> {
    /// Hands a connection to the shard that is to serve it; this one included.
    pub fn give_connection(&self, to: ShardId, arrival: Arrival) {
        if to == self.id() {
            self.inner.connections.add(arrival);
        } else {
            self.postbox().post_message(to, Message::Connection(arrival));
        }
    }

    /// The next connection to serve; `None` once the shard is stopping.
    pub async fn next_connection(&self) -> Option<Arrival> {
        loop {
            if self.is_stopping() {
                return None;
            }
            if let Some(arrival) = self.inner.connections.waiting.borrow_mut().pop_front() {
                return Some(arrival);
            }
            self.inner.connections.changed.rearm();
            self.inner.connections.changed.wait().await;
        }
    }
}

/// A connection with its state, which only the network layer knows.
pub type Parcel = Box<dyn Any + Send + Sync>;

/// Hands a connection that `shard` has served to the shard `to`.
pub fn move_connection<E: Env>(shard: &Shard<E>, to: ShardId, parcel: Parcel) {
    shard.run_on(to, |shard| {
        if !shard.is_stopping() {
            shard.inner.connections.moved.borrow_mut().push_back(parcel);
            shard.inner.connections.has_moved.fire();
        }
    });
}

/// The next connection that another shard has handed to `shard`.
pub async fn next_moved_connection<E: Env>(shard: &Shard<E>) -> Parcel {
    let Connections { moved, has_moved, .. } = &shard.inner.connections;
    loop {
        if let Some(parcel) = moved.borrow_mut().pop_front() {
            return parcel;
        }
        has_moved.rearm();
        has_moved.wait().await;
    }
}
