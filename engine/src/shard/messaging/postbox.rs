//! Sends requests and responses to other shards.
//!
//! A request waits for space in the queue. A response that finds the queue full goes to an outbox,
//! whose size is bounded by the number of outstanding requests.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
};

use super::{
    frame::{Frame, Header},
    message::{Envelope, ShardMessage},
    outlet::{Closed, Outlet},
    pending::Pending,
};
use crate::{
    io::{Env, buf::Chain},
    shard::{
        sync::join::Slot,
        values::{fetched::Fetched, produce::Produced},
    },
    types::ShardId,
};

/// The shard that collects what all shards must know, and passes it on. If each shard told all
/// others, the messages would grow with the square of the shards.
pub(in crate::shard) const COLLECTOR: ShardId = ShardId(0);

/// The requester of an outstanding request.
pub(in crate::shard) enum Waiter {
    Produce(Slot<Produced>),
    Read(Slot<Fetched>),
    /// A typed request of any kind.
    Typed(Slot<Envelope>),
}

/// One shard's outgoing messages, and its requests that await a response.
pub(in crate::shard) struct Postbox<E: Env> {
    id: ShardId,
    env: E,
    outlet: Outlet,
    pending: RefCell<Pending<Waiter>>,
    /// The responses that found a full queue, by target shard.
    outbox: RefCell<Vec<VecDeque<ShardMessage>>>,
    hops: Cell<u64>,
}

impl<E: Env> Postbox<E> {
    pub(in crate::shard) fn new(id: ShardId, count: u16, env: E, outlet: Outlet) -> Rc<Self> {
        let outbox = RefCell::new((0..count).map(|_| VecDeque::new()).collect());
        Rc::new(Self { id, env, outlet, pending: RefCell::default(), outbox, hops: Cell::new(0) })
    }

    /// Sends the request that `request` builds for a token, and waits for space in the queue. If
    /// the caller is dropped or the other shard has ended first, `waiter` is dropped.
    pub(in crate::shard) async fn request(
        &self,
        to: ShardId,
        waiter: Waiter,
        request: impl FnOnce(u64) -> ShardMessage,
    ) -> Result<(), Closed> {
        assert_ne!(to, self.id, "a shard handles its own requests without a message");
        let token = self.pending.borrow_mut().insert(waiter);
        let mut unsent = Unsent { postbox: self, token: Some(token) };
        self.count_hop();
        self.outlet.send(to, request(token)).await?;
        unsent.token = None;
        Ok(())
    }

    /// Takes the requester of a response. It is `None` if the request was abandoned.
    pub(in crate::shard) fn take_waiter(&self, token: u64) -> Option<Waiter> {
        self.pending.borrow_mut().take(token)
    }

    /// The number of outstanding requests.
    #[cfg(test)]
    pub(in crate::shard) fn outstanding(&self) -> usize {
        self.pending.borrow().len()
    }

    /// Builds a message of this shard from a header and a payload.
    pub(in crate::shard) fn frame(&self, header: &Header, payload: Chain) -> ShardMessage {
        ShardMessage::Data { from: self.id, frame: Frame::encode(header), payload }
    }

    /// Sends a response without waiting. If the queue is full, the response goes out later.
    pub(in crate::shard) fn post(self: &Rc<Self>, to: ShardId, header: &Header, payload: Chain) {
        self.count_hop();
        self.post_message(to, self.frame(header, payload));
    }

    /// Posts `header` to all other shards.
    pub(in crate::shard) fn broadcast(self: &Rc<Self>, header: &Header) {
        self.others().for_each(|other| self.post(other, header, Chain::new()));
    }

    /// Sends a message that has no response, and waits for space in the queue.
    pub(in crate::shard) async fn send(&self, to: ShardId, message: ShardMessage) {
        self.count_hop();
        // A shard that has ended needs no message.
        let _ = self.outlet.send(to, message).await;
    }

    /// Sends a message to each other shard whose queue has space for it.
    pub(in crate::shard) fn offer_to_all(&self, message: impl Fn() -> ShardMessage) {
        for other in self.others() {
            self.count_hop();
            drop(self.outlet.try_send(other, message()));
        }
    }

    /// The number of shards, including this one.
    pub(in crate::shard) fn shards(&self) -> usize {
        self.outbox.borrow().len()
    }

    fn others(&self) -> impl Iterator<Item = ShardId> {
        (0..).map(ShardId).take(self.shards()).filter(|other| *other != self.id)
    }

    pub(in crate::shard) fn count_hop(&self) {
        self.hops.set(self.hops.get() + 1);
    }

    /// The number of requests and responses that this shard has sent.
    pub(in crate::shard) fn hops(&self) -> u64 {
        self.hops.get()
    }

    /// As [`Postbox::post`], for a message that is not a frame. It counts no hop.
    pub(in crate::shard) fn post_message(self: &Rc<Self>, to: ShardId, message: ShardMessage) {
        let mut outbox = self.outbox.borrow_mut();
        let waiting = outbox.get_mut(usize::from(to.0)).expect("there is such a shard");
        if !waiting.is_empty() {
            waiting.push_back(message);
            return;
        }
        let Some(message) = self.outlet.try_send(to, message) else { return };
        waiting.push_back(message);
        drop(outbox);
        let postbox = self.clone();
        self.env.spawn_unboxed(async move { postbox.empty_outbox(to).await });
    }

    async fn empty_outbox(&self, to: ShardId) {
        loop {
            // The entry stays in place while it is sent, so that nothing overtakes it.
            let Some(message) = self.take_outbox(to) else { return };
            // A shard that has ended needs no response.
            let _ = self.outlet.send(to, message).await;
            self.outbox.borrow_mut()[usize::from(to.0)].pop_front();
        }
    }

    /// The next message for `to`, with a placeholder left in its place.
    fn take_outbox(&self, to: ShardId) -> Option<ShardMessage> {
        let mut outbox = self.outbox.borrow_mut();
        let front = outbox[usize::from(to.0)].front_mut()?;
        Some(std::mem::replace(front, ShardMessage::Stop))
    }
}

/// A request that waits for the queue. Dropping it before it is sent releases its token.
struct Unsent<'a, E: Env> {
    postbox: &'a Postbox<E>,
    token: Option<u64>,
}

impl<E: Env> Drop for Unsent<'_, E> {
    fn drop(&mut self) {
        drop(self.token.and_then(|token| self.postbox.take_waiter(token)));
    }
}
