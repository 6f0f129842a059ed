//! Shards on queues of `Message`, which [`ShardMessage`] replaced.
//!
//! Such a shard converts each message that it sends or receives. It also serves the requests that
//! no shard sends any more, because a program that holds one end of the mesh can send them.

#![expect(deprecated, reason = "released requests get released responses")]

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use crate::{
    group::{
        self,
        call::{Call, Outcome, Refusal},
    },
    io::{
        Env,
        buf::{Chain, Pool},
        mesh::Mesh,
        net::Incoming,
    },
    meta::{Directory, Image},
    quota::{self, Usage},
    shard::{
        ActiveProducer, ClaimedBatch, Closed, ConvertingMesh, GroupCall, LogDirectory,
        OfflinePartitions, OpenLogs, Outlet, Replication, Request, Shard, ShardSetup,
        calls::CallResponse,
        failure::Failure,
        frame::{CallResultCode, Frame, Header, key_of, partition_of},
        message::{Arrival, Envelope, ShardMessage},
        query::OpenLog,
    },
    types::{PartitionIndex, ShardId, TopicId, TopicPartition},
};

#[expect(clippy::large_enum_variant, reason = "the hot one is the large one; no box")]
/// A message to a shard, from another shard or from the control thread.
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
    /// A request to a group coordinator.
    #[deprecated(note = "shards no longer send it")]
    GroupCall {
        /// The requesting shard.
        from: ShardId,
        /// The asking shard's token.
        token: u64,
        /// The coordinator's partition.
        partition: TopicPartition,
        /// The request.
        call: Box<Call>,
    },
    /// The response to `GroupCall`.
    #[deprecated(note = "shards no longer send it")]
    GroupAnswer {
        /// The asking shard's token.
        token: u64,
        /// The coordinator's response.
        outcome: Box<Outcome>,
    },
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
    TransactionRequest {
        /// The requesting shard.
        from: ShardId,
        /// The asking shard's token.
        token: u64,
        /// Unused: the request itself names its partition.
        partition: TopicPartition,
        /// The request.
        request: Box<Envelope>,
    },
    /// The response to `TransactionRequest`.
    TransactionResponse {
        /// The asking shard's token.
        token: u64,
        /// The response.
        response: Box<Envelope>,
    },
    /// A cross-shard query, whose response can have any size.
    #[deprecated(note = "shards no longer send it")]
    Question {
        /// The requesting shard.
        from: ShardId,
        /// The asking shard's token.
        token: u64,
        /// The request.
        question: Query,
    },
    /// The response to `Question`.
    #[deprecated(note = "shards no longer send it")]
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

/// The query of the deprecated `Message::Question`.
#[derive(Clone, Copy, Debug)]
pub enum Query {
    /// The logs that it has open, and the copies that are to take their place.
    Logs,
    /// The producers that the log of a partition of its knows.
    Producers(TopicPartition),
}

/// The response to a [`Query`].
#[derive(Clone, Debug)]
pub enum QueryResponse {
    /// To `Logs`.
    Logs(Vec<OpenLog>),
    /// To `Producers`, by ascending id.
    Producers(Result<Vec<ActiveProducer>, Failure>),
}

/// What a shard is made of; see [`Shard::start`].
pub struct Parts<E: Env> {
    /// Which shard this is.
    pub id: ShardId,
    /// How many there are.
    pub count: u16,
    /// The world.
    pub env: E,
    /// The shard's buffers.
    pub pool: Pool,
    /// The queues to and from the other shards.
    pub mesh: Mesh<Message>,
    /// The disks.
    pub directories: Vec<LogDirectory<E>>,
    /// Data directories that the node had and that are gone: a partition that is nowhere at the
    /// start may be in them.
    pub absent: Vec<Directory>,
    /// The offline partitions. All shards share this set.
    pub offline: OfflinePartitions,
    /// The metadata to start from.
    pub image: Arc<Image>,
    /// What the coordinators of consumer groups go by.
    pub groups: group::Settings,
    /// What the rates of clients with quotas are measured with; the same for all shards.
    pub quotas: quota::Settings,
}

impl<E: Env> Parts<E> {
    fn split(self) -> (ShardSetup<E>, Mesh<Message>) {
        let Self { id, count, env, pool, mesh, directories, image, .. } = self;
        let mut setup = ShardSetup::new(id, count, env, pool, directories, image);
        (setup.absent, setup.offline) = (self.absent, self.offline);
        (setup.groups, setup.quotas) = (self.groups, self.quotas);
        (setup, mesh)
    }
}

/// Fills the unused field of `Message::TransactionRequest`.
const NO_PARTITION: TopicPartition =
    TopicPartition { topic: TopicId([0; 16]), partition: PartitionIndex(-1) };

impl Message {
    fn of(message: ShardMessage) -> Self {
        match message {
            ShardMessage::Data { from, frame, payload } => Self::Data { from, frame, payload },
            ShardMessage::Image(image) => Self::Image(image),
            ShardMessage::Connection(arrival) => Self::Connection(arrival),
            ShardMessage::Follower(link) => Self::Follower(link),
            ShardMessage::Claimed { from, token, batch } => Self::Claimed { from, token, batch },
            ShardMessage::Usage(used) => Self::Usage(used),
            ShardMessage::Stop => Self::Stop,
            ShardMessage::Frames { .. } => unreachable!("these queues get each frame alone"),
            // These queues have no strict read. The asking shard drops a batch that is too large.
            ShardMessage::StrictRead { from, token, partition, read, watch } => {
                let (partition, counts) = (key_of(partition), false);
                let frame = Frame::encode(&Header::Read { token, partition, read, counts, watch });
                Self::Data { from, frame, payload: Chain::new() }
            }
            ShardMessage::Request { from, token, request } => {
                let (partition, request) = (NO_PARTITION, Box::new(request));
                Self::TransactionRequest { from, token, partition, request }
            }
            ShardMessage::Response { token, response } => {
                Self::TransactionResponse { token, response: Box::new(response) }
            }
        }
    }

    /// The inverse of [`Message::of`]. `None` for the kinds that no shard sends.
    fn into_current(self) -> Option<ShardMessage> {
        Some(match self {
            Self::Data { from, frame, payload } => ShardMessage::Data { from, frame, payload },
            Self::Image(image) => ShardMessage::Image(image),
            Self::Connection(arrival) => ShardMessage::Connection(arrival),
            Self::Follower(link) => ShardMessage::Follower(link),
            Self::Claimed { from, token, batch } => ShardMessage::Claimed { from, token, batch },
            Self::Usage(used) => ShardMessage::Usage(used),
            Self::Stop => ShardMessage::Stop,
            Self::TransactionRequest { from, token, request, .. } => {
                ShardMessage::Request { from, token, request: *request }
            }
            Self::TransactionResponse { token, response } => {
                ShardMessage::Response { token, response: *response }
            }
            Self::GroupCall { .. }
            | Self::GroupAnswer { .. }
            | Self::Question { .. }
            | Self::Answer { .. } => return None,
        })
    }
}

impl ConvertingMesh for Mesh<Message> {
    fn try_send(&self, to: ShardId, message: ShardMessage) -> Option<ShardMessage> {
        Mesh::try_send(self, to, Message::of(message)).err().and_then(Message::into_current)
    }

    fn poll_send(
        &self,
        cx: &mut Context<'_>,
        to: ShardId,
        message: &mut Option<ShardMessage>,
    ) -> Poll<Result<(), Closed>> {
        let mut unsent = message.take().map(Message::of);
        let progress = Mesh::poll_send(self, cx, to, &mut unsent);
        *message = unsent.and_then(Message::into_current);
        progress.map_err(|_| Closed)
    }
}

impl<E: Env> Shard<E> {
    /// As [`Shard::start_with`] on a single node.
    pub async fn start(parts: Parts<E>) -> Self {
        Self::start_converting(parts, None).await
    }

    /// As [`Shard::start_with`] on a cluster member.
    pub async fn start_replicated(parts: Parts<E>, replication: Replication) -> Self {
        Self::start_converting(parts, Some(replication)).await
    }

    /// The same without a mailbox, for a simulation with one shard per node.
    #[deprecated(note = "use `start_replicated` with `io::fake::simulated_mesh`")]
    #[cfg(feature = "fake-io")]
    pub async fn start_simulated(parts: Parts<E>, replication: Replication) -> Self {
        let (setup, mesh) = parts.split();
        Self::without_mailbox(setup, Outlet::Converted(Box::new(mesh)), Some(replication)).await
    }

    async fn start_converting(parts: Parts<E>, replication: Option<Replication>) -> Self {
        let (setup, mesh) = parts.split();
        let outlet = Outlet::Converted(Box::new(mesh.clone()));
        let shard = Box::pin(Self::without_mailbox(setup, outlet, replication)).await;
        shard.env().spawn(Mailbox { shard: shard.clone(), mesh }.run());
        shard
    }
}

struct Mailbox<E: Env> {
    shard: Shard<E>,
    mesh: Mesh<Message>,
}

impl<E: Env> Mailbox<E> {
    async fn run(self) {
        loop {
            match self.mesh.recv().await {
                Message::Data { from, frame, payload } => {
                    let header = frame.decode().expect("frames are made in this process");
                    self.take_frame(from, header, payload);
                }
                Message::GroupCall { from, token, partition, call } => {
                    let serving = GroupCall(partition, *call).serve(self.shard.clone());
                    self.respond(from, async move {
                        let outcome = serving.await.unwrap_or(Err(Refusal::NotCoordinator));
                        Message::GroupAnswer { token, outcome: Box::new(outcome) }
                    });
                }
                Message::Question { from, token, question } => self.query(from, token, question),
                other => {
                    other.into_current().into_iter().for_each(|it| self.shard.take_message(it))
                }
            }
        }
    }

    fn take_frame(&self, from: ShardId, header: Header, payload: Chain) {
        let Header::Call { token, partition, call, argument } = header else {
            return self.shard.take_frame(from, header, payload);
        };
        let shard = self.shard.clone();
        self.respond(from, async move {
            let response = shard.call(partition_of(partition), call, argument).await;
            let failure = Failure::code_of(&response);
            let CallResponse { offset, timestamp_ms, leader_epoch } =
                response.unwrap_or(CallResponse::NONE);
            let result = CallResultCode { failure, offset, timestamp_ms, leader_epoch };
            let frame = Frame::encode(&Header::CallDone { token, result });
            Message::Data { from: shard.id(), frame, payload: Chain::new() }
        });
    }

    fn query(&self, from: ShardId, token: u64, query: Query) {
        let shard = self.shard.clone();
        self.respond(from, async move {
            let answer = Box::new(match query {
                Query::Logs => QueryResponse::Logs(OpenLogs.serve(shard).await),
                Query::Producers(id) => QueryResponse::Producers(shard.active_producers(id).await),
            });
            Message::Answer { token, answer }
        });
    }

    /// Sends `response` to the shard `to` once it is ready, without delaying the mailbox.
    fn respond(&self, to: ShardId, response: impl Future<Output = Message> + 'static) {
        assert_ne!(to, self.shard.id(), "a shard serves its own requests without a message");
        let (shard, mesh) = (self.shard.clone(), self.mesh.clone());
        self.shard.env().spawn(async move {
            let response = response.await;
            shard.count_hop();
            // A shard that has ended needs no response.
            let _ = mesh.send(to, response).await;
        });
    }
}
