//! The messages that a shard receives from other shards and from the control thread.

use std::{any::Any, panic::AssertUnwindSafe, sync::Arc};

use crate::{
    io::{
        buf::Chain,
        net::{Accepted, Incoming},
    },
    meta::Image,
    quota::Usage,
    shard::{messaging::frame::Frame, values::produce::ClaimedBatch},
    types::ShardId,
};

/// A connection that some shard accepted and another may serve.
pub struct Arrival {
    /// The socket.
    pub accepted: Accepted,
    /// Index of the listener it came through.
    pub listener: usize,
}

/// A typed request or response on its way between two shards of this process.
pub struct Envelope(AssertUnwindSafe<Box<dyn Any + Send + Sync>>);

impl Envelope {
    pub(in crate::shard) fn new<T: Send + Sync + 'static>(contents: T) -> Self {
        Self(AssertUnwindSafe(Box::new(contents)))
    }

    pub(in crate::shard) fn open<T: 'static>(self) -> T {
        *self.0.0.downcast().expect("both shards run the same code")
    }
}

/// A message to a shard, from another shard or from the control thread.
#[expect(clippy::large_enum_variant, reason = "the hot one is the large one; no box")]
pub enum Message {
    /// A header with its payload handle (empty for most).
    Data {
        /// The sending shard.
        from: ShardId,
        /// The encoded header.
        frame: Frame,
        /// The payload, shared, never copied on the way.
        payload: Chain,
    },
    /// A new metadata image, from the control thread.
    Image(Arc<Image>),
    /// A connection to serve, from the shard that accepted it.
    Connection(Arrival),
    /// A replication link that a follower has opened, from the control thread.
    Follower(Incoming),
    /// A transactional batch. Its response is that of any other produce.
    Claimed {
        /// The requesting shard.
        from: ShardId,
        /// The asking shard's token.
        token: u64,
        /// The request.
        batch: Box<ClaimedBatch>,
    },
    /// A typed request of any kind.
    Request {
        /// The requesting shard.
        from: ShardId,
        /// The asking shard's token.
        token: u64,
        /// The request.
        request: Envelope,
    },
    /// The response to `Request`.
    Response {
        /// The asking shard's token.
        token: u64,
        /// The response.
        response: Envelope,
    },
    /// What clients with quotas have used: on one shard if it goes to the first shard, and on all
    /// shards if it comes from there.
    Usage(Arc<[Usage]>),
    /// Drain, flush, close and end, from the control thread.
    Stop,
    /// Several headers with their payloads, which count as that many `Data` messages in order.
    Frames {
        /// The sending shard.
        from: ShardId,
        /// The encoded headers and their payloads.
        frames: Vec<(Frame, Chain)>,
    },
}
