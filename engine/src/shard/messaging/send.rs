//! Sends requests and responses to other shards.
//!
//! A request waits for space in the queue. A response that finds the queue full goes to an outbox,
//! whose size is bounded by the number of outstanding requests.

use std::collections::VecDeque;

use crate::{
    io::{Env, buf::Chain},
    shard::{
        Shard,
        messaging::{
            frame::{Frame, Header},
            message::Message,
        },
    },
    types::ShardId,
};

impl<E: Env> Shard<E> {
    /// Sends the request of `token`, waiting for space in the queue. If the caller goes away or the
    /// other shard has ended first, the request is abandoned and its slot is dropped.
    pub(in crate::shard) async fn send_request(
        &self,
        to: ShardId,
        token: u64,
        header: &Header,
        payload: Chain,
    ) {
        self.send_request_message(to, token, self.data(header, payload)).await;
    }

    /// Like [`Shard::send_request`], for a request that is not a frame.
    pub(in crate::shard) async fn send_request_message(
        &self,
        to: ShardId,
        token: u64,
        message: Message,
    ) {
        assert_ne!(to, self.id(), "a shard handles its own requests without a message");
        let mut unsent = Unsent { shard: self, token: Some(token) };
        match self.inner.mesh.send(to, message).await {
            Ok(()) => unsent.token = None,
            // The process is stopping, and this shard ends as well.
            Err(_) => self.begin_stop(),
        }
    }

    /// Sends a response without waiting. If the queue is full, the response goes out later.
    pub(in crate::shard) fn post(&self, to: ShardId, header: &Header, payload: Chain) {
        let message = self.data(header, payload);
        self.post_message(to, message);
    }

    pub(in crate::shard) fn count_hop(&self) {
        self.inner.hops.set(self.inner.hops.get() + 1);
    }

    fn data(&self, header: &Header, payload: Chain) -> Message {
        self.count_hop();
        Message::Data { from: self.id(), frame: Frame::encode(header), payload }
    }

    pub(in crate::shard) fn post_message(&self, to: ShardId, message: Message) {
        assert!(to.0 < self.count(), "there is such a shard");
        let mut outbox = self.inner.outbox.borrow_mut();
        let waiting: &mut VecDeque<_> = &mut outbox[usize::from(to.0)];
        if !waiting.is_empty() {
            waiting.push_back(message);
            return;
        }
        let Err(message) = self.inner.mesh.try_send(to, message) else { return };
        waiting.push_back(message);
        drop(outbox);
        let shard = self.clone();
        self.inner.env.spawn(async move { shard.empty_outbox(to).await });
    }

    async fn empty_outbox(&self, to: ShardId) {
        loop {
            // The entry stays in place while it is sent, so that nothing overtakes it.
            let Some(message) = self.take_outbox(to) else { return };
            // An answer to a shard that has ended is wanted by nobody.
            let _ = self.inner.mesh.send(to, message).await;
            self.inner.outbox.borrow_mut()[usize::from(to.0)].pop_front();
        }
    }

    /// The next message for `to`, with a placeholder left in its place.
    fn take_outbox(&self, to: ShardId) -> Option<Message> {
        let mut outbox = self.inner.outbox.borrow_mut();
        let front = outbox[usize::from(to.0)].front_mut()?;
        Some(std::mem::replace(front, Message::Stop))
    }
}

/// A request that waits for the queue. Dropping it before it is sent releases its token.
struct Unsent<'a, E: Env> {
    shard: &'a Shard<E>,
    token: Option<u64>,
}

impl<E: Env> Drop for Unsent<'_, E> {
    fn drop(&mut self) {
        if let Some(token) = self.token {
            let forgotten = self.shard.inner.pending_requests.borrow_mut().take(token);
            drop(forgotten);
        }
    }
}
