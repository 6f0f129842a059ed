//! Passes accepted connections to the shard that serves them.

use crate::{
    io::Env,
    shard::{
        Shard,
        messaging::message::{Arrival, Message},
    },
    types::ShardId,
};

impl<E: Env> Shard<E> {
    /// Hands a connection to the shard that is to serve it; this one included.
    pub fn give_connection(&self, to: ShardId, arrival: Arrival) {
        if to == self.id() {
            self.connection_came(arrival);
        } else {
            self.post_message(to, Message::Connection(arrival));
        }
    }

    /// The next connection to serve; `None` once the shard is stopping.
    pub async fn next_connection(&self) -> Option<Arrival> {
        loop {
            if self.inner.stopping.get() {
                return None;
            }
            if let Some(arrival) = self.inner.connections.borrow_mut().pop_front() {
                return Some(arrival);
            }
            self.inner.connection_came.rearm();
            self.inner.connection_came.wait().await;
        }
    }

    pub(in crate::shard) fn connection_came(&self, arrival: Arrival) {
        self.inner.connections.borrow_mut().push_back(arrival);
        self.inner.connection_came.fire();
    }
}
