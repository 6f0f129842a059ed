//! Requests to the shard that owns a partition, or to any other shard.
//!
//! A new kind of request needs only a type that implements [`Request`]. Produce and read have
//! messages of their own: frames, alone or in groups, and `Claimed` for a transactional batch.

use crate::{
    io::Env,
    shard::{
        Shard,
        messaging::{
            message::{Envelope, Message},
            postbox::Waiter,
        },
        sync::{join::Join, signal::Signal},
    },
    types::ShardId,
};

/// A request that any shard can send to any other, or to itself.
pub(crate) trait Request<E: Env>: Send + Sync + 'static {
    type Response: Send + Sync + 'static;

    /// Serves the request on the shard that was asked. A shard's requests arrive here in the
    /// order in which it sent them, but the returned futures run in any order. Work that must keep
    /// its order therefore belongs before the future, which rules out an `async fn`.
    fn serve(self, shard: Shard<E>) -> impl Future<Output = Self::Response> + 'static;
}

/// What a shard does when it finds that another one has ended.
pub(super) trait Stop {
    /// Stops taking connections, and wakes the tasks that wait for the shutdown.
    fn begin_stop(&self);
}

/// A request whose type is erased. It takes the serving shard, the requester and its token.
type Handler<E> = Box<dyn FnOnce(&Shard<E>, ShardId, u64) + Send + Sync>;

/// As [`Shard::ask`], and fires `placed` when the request has its place in the order of that shard.
pub(super) async fn ask_in_order<E: Env, R: Request<E>>(
    shard: &Shard<E>,
    to: ShardId,
    request: R,
    placed: &Signal,
) -> Option<R::Response> {
    if to == shard.id() {
        let serving = request.serve(shard.clone());
        placed.fire();
        return Some(serving.await);
    }
    let response = shard.begin_request(to, request).await;
    placed.fire();
    response.await
}

impl<E: Env> Shard<E> {
    /// Has the shard `to` serve `request`. The response is `None` if that shard has ended.
    pub(super) async fn ask<R: Request<E>>(&self, to: ShardId, request: R) -> Option<R::Response> {
        if to == self.id() {
            return Some(request.serve(self.clone()).await);
        }
        self.send_to_other(to, request).await.wait().await.pop().flatten().map(Envelope::open)
    }

    /// As [`Shard::ask`], in two steps. This completes when the request has its place in the order
    /// of that shard, and the returned future when there is a response.
    pub(super) async fn begin_request<R: Request<E>>(
        &self,
        to: ShardId,
        request: R,
    ) -> impl Future<Output = Option<R::Response>> + use<E, R> {
        let join = if to == self.id() {
            let (join, serving) = (Join::new(1), request.serve(self.clone()));
            let slot = join.slot(0);
            self.env().spawn(async move { slot.fulfil(Envelope::new(serving.await)) });
            join
        } else {
            self.send_to_other(to, request).await
        };
        async move { join.wait().await.pop().flatten().map(Envelope::open) }
    }

    /// Runs `work` on the shard `to`, after the requests that are in its queue. It has no response,
    /// and a later request may overtake it.
    pub(super) fn run_on(&self, to: ShardId, work: impl FnOnce(&Self) + Send + Sync + 'static) {
        if to == self.id() {
            return work(self);
        }
        let handler: Handler<E> = Box::new(|shard, _, _| work(shard));
        let (from, request) = (self.id(), Envelope::new(handler));
        self.postbox().count_hop();
        self.postbox().post_message(to, Message::Request { from, token: 0, request });
    }

    async fn send_to_other(&self, to: ShardId, request: impl Request<E>) -> Join<Envelope> {
        let handler: Handler<E> =
            Box::new(|shard, from, token| shard.respond(from, token, request));
        let (join, from, request) = (Join::new(1), self.id(), Envelope::new(handler));
        let message = |token| Message::Request { from, token, request };
        self.send_request(to, Waiter::Typed(join.slot(0)), message).await;
        join
    }

    /// Sends a message that expects a response. It completes when the message is in the queue.
    pub(super) async fn send_request(
        &self,
        to: ShardId,
        waiter: Waiter,
        message: impl FnOnce(u64) -> Message,
    ) {
        if self.postbox().request(to, waiter, message).await.is_err() {
            self.begin_stop();
        }
    }

    /// Serves a request that another shard has sent with [`Shard::ask`].
    pub(super) fn take_request(&self, from: ShardId, token: u64, request: Envelope) {
        request.open::<Handler<E>>()(self, from, token);
    }

    /// Sends the response to the shard `to` once it is ready, without delaying the mailbox.
    fn respond(&self, to: ShardId, token: u64, request: impl Request<E>) {
        assert_ne!(to, self.id(), "a shard serves its own requests without a message");
        let (serving, postbox) = (request.serve(self.clone()), self.postbox().clone());
        self.env().spawn(async move {
            let response = Envelope::new(serving.await);
            postbox.count_hop();
            postbox.post_message(to, Message::Response { token, response });
        });
    }

    /// Delivers the response of another shard to the task that waits for it.
    pub(super) fn take_response(&self, token: u64, response: Envelope) {
        if let Some(Waiter::Typed(slot)) = self.postbox().take_waiter(token) {
            slot.fulfil(response);
        }
    }
}
