//! Sends requests and responses to other shards.
//!
//! A request waits for space in the queue. A response that finds the queue full goes to an outbox,
//! whose size is bounded by the number of outstanding requests.
//!
//! One commit acknowledges many batches. Their results wait for the end of the current task, and
//! then travel as one message to each shard.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
};

use smallvec::SmallVec;

use super::{
    frame::{Frame, Header, ProducedCode},
    message::{Envelope, Message},
    pending::Pending,
};
use crate::{
    io::{Env, buf::Chain, mesh::Mesh},
    limits::HOP_GROUP_FRAMES_MAX,
    shard::{
        sync::{join::Slot, signal::Signal},
        values::{fetched::Fetched, produce::Produced},
    },
    types::ShardId,
};

/// The shard that collects what all shards must know, and passes it on. If each shard told all
/// others, the messages would grow with the square of the shards.
pub(in crate::shard) const COLLECTOR: ShardId = ShardId(0);

/// The receiving shard has ended, so the process is stopping.
pub(in crate::shard) struct Closed;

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
    mesh: Mesh<Message>,
    pending: RefCell<Pending<Waiter>>,
    /// The responses that found a full queue, by target shard.
    outbox: RefCell<Vec<VecDeque<Message>>>,
    /// The results of batches that are still to be sent, each with its shard and token.
    results: RefCell<Vec<(ShardId, u64, ProducedCode)>>,
    has_results: Signal,
    hops: Cell<u64>,
}

impl<E: Env> Postbox<E> {
    pub(in crate::shard) fn new(id: ShardId, count: u16, env: E, mesh: Mesh<Message>) -> Rc<Self> {
        let outbox = RefCell::new((0..count).map(|_| VecDeque::new()).collect());
        let (pending, results, has_results, hops) = Default::default();
        Rc::new(Self { id, env, mesh, pending, outbox, results, has_results, hops })
    }

    /// Sends the request that `request` builds for a token, and waits for space in the queue. If
    /// the caller is dropped or the other shard has ended first, `waiter` is dropped.
    pub(in crate::shard) async fn request(
        &self,
        to: ShardId,
        waiter: Waiter,
        request: impl FnOnce(u64) -> Message,
    ) -> Result<(), Closed> {
        let mut unsent = Unsent::new(self);
        let token = unsent.add(waiter);
        unsent.send(to, request(token)).await
    }

    /// Builds one message from `count` headers and their payloads.
    pub(in crate::shard) fn group(
        &self,
        count: usize,
        mut next: impl FnMut() -> (Header, Chain),
    ) -> Message {
        assert!((1..=HOP_GROUP_FRAMES_MAX).contains(&count), "a message is short work");
        let mut encode = || {
            let (header, payload) = next();
            (Frame::encode(&header), payload)
        };
        if count == 1 {
            let (frame, payload) = encode();
            return Message::Data { from: self.id, frame, payload };
        }
        Message::Frames { from: self.id, frames: (0..count).map(|_| encode()).collect() }
    }

    /// Sends the result of a batch, together with the others of the current task.
    pub(in crate::shard) fn post_result(
        self: &Rc<Self>,
        to: ShardId,
        token: u64,
        it: ProducedCode,
    ) {
        self.results.borrow_mut().push((to, token, it));
        self.has_results.fire();
    }

    /// Sends the results of [`Postbox::post_result`] for as long as the shard lives.
    pub(in crate::shard) async fn send_results(self: Rc<Self>) {
        let mut results = Vec::new();
        loop {
            self.has_results.wait().await;
            self.has_results.rearm();
            std::mem::swap(&mut results, &mut self.results.borrow_mut());
            results.sort_by_key(|(to, ..)| to.0);
            let shards = results.chunk_by(|one, other| one.0 == other.0);
            for some in shards.flat_map(|all| all.chunks(HOP_GROUP_FRAMES_MAX)) {
                let mut rest = some.iter();
                let message = self.group(some.len(), || {
                    let &(_, token, result) = rest.next().expect("they were counted");
                    (Header::Produced { token, result }, Chain::new())
                });
                self.count_hop();
                self.post_message(some[0].0, message);
            }
            results.clear();
        }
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
    pub(in crate::shard) fn frame(&self, header: &Header, payload: Chain) -> Message {
        Message::Data { from: self.id, frame: Frame::encode(header), payload }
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
    pub(in crate::shard) async fn send(&self, to: ShardId, message: Message) {
        self.count_hop();
        // A shard that has ended needs no message.
        let _ = self.mesh.send(to, message).await;
    }

    /// Sends a message to each other shard whose queue has space for it.
    pub(in crate::shard) fn offer_to_all(&self, message: impl Fn() -> Message) {
        for other in self.others() {
            self.count_hop();
            drop(self.mesh.try_send(other, message()));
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

    /// The number of messages with requests or responses that this shard has sent.
    pub(in crate::shard) fn hops(&self) -> u64 {
        self.hops.get()
    }

    /// As [`Postbox::post`], for a message that is not a frame. It counts no hop.
    pub(in crate::shard) fn post_message(self: &Rc<Self>, to: ShardId, message: Message) {
        let mut outbox = self.outbox.borrow_mut();
        let waiting = outbox.get_mut(usize::from(to.0)).expect("there is such a shard");
        if !waiting.is_empty() {
            waiting.push_back(message);
            return;
        }
        let Err(message) = self.mesh.try_send(to, message) else { return };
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
            let _ = self.mesh.send(to, message).await;
            self.outbox.borrow_mut()[usize::from(to.0)].pop_front();
        }
    }

    /// The next message for `to`, with a placeholder left in its place.
    fn take_outbox(&self, to: ShardId) -> Option<Message> {
        let mut outbox = self.outbox.borrow_mut();
        let front = outbox[usize::from(to.0)].front_mut()?;
        Some(std::mem::replace(front, Message::Stop))
    }
}

/// The requests of one message. Dropping them before they are sent releases their tokens.
pub(in crate::shard) struct Unsent<'a, E: Env> {
    postbox: &'a Postbox<E>,
    tokens: SmallVec<[u64; 8]>,
}

impl<'a, E: Env> Unsent<'a, E> {
    pub(in crate::shard) fn new(postbox: &'a Postbox<E>) -> Self {
        Self { postbox, tokens: SmallVec::new() }
    }

    /// Returns the token with which the response reaches `waiter`.
    pub(in crate::shard) fn add(&mut self, waiter: Waiter) -> u64 {
        let token = self.postbox.pending.borrow_mut().insert(waiter);
        self.tokens.push(token);
        token
    }

    /// Sends the message that has the requests, and waits for space in the queue.
    pub(in crate::shard) fn send(
        &mut self,
        to: ShardId,
        message: Message,
    ) -> impl Future<Output = Result<(), Closed>> {
        assert_ne!(to, self.postbox.id, "a shard handles its own requests without a message");
        self.postbox.count_hop();
        let sending = self.postbox.mesh.send(to, message);
        async move { sending.await.map(|()| self.tokens.clear()).map_err(|_| Closed) }
    }
}

impl<E: Env> Drop for Unsent<'_, E> {
    fn drop(&mut self) {
        self.tokens.iter().for_each(|token| drop(self.postbox.take_waiter(*token)));
    }
}
