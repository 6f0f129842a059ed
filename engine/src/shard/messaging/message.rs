//! The messages that a shard receives from other shards and from the control thread.

use std::sync::Arc;

use crate::{
    group::call::{Call, Outcome},
    io::{
        buf::Chain,
        net::{Accepted, Incoming},
    },
    meta::Image,
    quota::Usage,
    shard::{
        api::{
            produce::ClaimedBatch,
            query::{Query, QueryResponse},
        },
        messaging::frame::Frame,
        transactions::{Request, Response},
    },
    types::{ShardId, TopicPartition},
};

/// A connection that some shard accepted and another may serve.
pub struct Arrival {
    /// The socket.
    pub accepted: Accepted,
    /// Index of the listener it came through.
    pub listener: usize,
}

#[expect(clippy::large_enum_variant, reason = "the hot one is the large one; no box")]
/// A message to a shard, from another shard or from the control thread.
pub enum Message {
    /// A header with its payload handle (empty for most).
    Data {
        /// Who sent it.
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
    /// A request to a group coordinator. It and its response are not frames, because they are off
    /// the hot path.
    GroupCall {
        /// Who asks.
        from: ShardId,
        /// The asking shard's token.
        token: u64,
        /// The coordinator's partition.
        partition: TopicPartition,
        /// The request.
        call: Box<Call>,
    },
    /// The response to `GroupCall`.
    GroupAnswer {
        /// The asking shard's token.
        token: u64,
        /// What the coordinator answers.
        outcome: Box<Outcome>,
    },
    /// A transactional batch. Its response is that of any other produce.
    Claimed {
        /// Who asks.
        from: ShardId,
        /// The asking shard's token.
        token: u64,
        /// The request.
        batch: Box<ClaimedBatch>,
    },
    /// Any other request about a transaction.
    TransactionRequest {
        /// Who asks.
        from: ShardId,
        /// The asking shard's token.
        token: u64,
        /// The partition that is asked, or whose coordinator is.
        partition: TopicPartition,
        /// The request.
        request: Box<Request>,
    },
    /// The response to `TransactionRequest`.
    TransactionResponse {
        /// The asking shard's token.
        token: u64,
        /// The response.
        response: Box<Response>,
    },
    /// A cross-shard query, whose response can have any size.
    Question {
        /// Who asks.
        from: ShardId,
        /// The asking shard's token.
        token: u64,
        /// The request.
        question: Query,
    },
    /// The response to `Question`.
    Answer {
        /// The asking shard's token.
        token: u64,
        /// What there is.
        answer: Box<QueryResponse>,
    },
    /// What clients with quotas have used on another shard.
    Usage(Arc<[Usage]>),
    /// Drain, flush, close and end, from the control thread.
    Stop,
}
