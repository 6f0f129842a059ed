//! Requests to the shards of other nodes. They share the replication links.
//!
//! A shard sends all its calls for a node to the shard with its own number, which forwards them to
//! the partition's owner. Links to the owners themselves would connect every pair of shards.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use super::{LeaderShard, Upstream};
use crate::{
    coordination::record::Reader,
    io::Env,
    limits::{HEARTBEAT_INTERVAL, REPLICATION_READ_BYTES, TRANSACTION_REQUESTS_PER_LINK},
    peer::replication::{CALL_FORWARDING_LEVEL, ToLeader},
    shard::{
        Shard,
        delivery::letter_write::WriteLetters,
        failure::Failure,
        requests::Request,
        routing::RemoteLeaders,
        schema_log::peer::SchemaCall,
        share_state::peer::StateRequest,
        sync::join::{Join, Slot},
        transactions::peer::PeerRequest,
        values::produce::Permit,
    },
    types::{NodeId, TopicPartition, owner::owner_in_cluster},
};

/// The encoded response to a call, which only its caller interprets.
pub(super) type Response = Result<Vec<u8>, Failure>;

/// A call from another node. Its first two bytes tell the kinds apart.
pub(super) enum Incoming {
    Transaction((TopicPartition, PeerRequest)),
    ShareState(StateRequest),
    DeadLetters(WriteLetters),
    Schemas(SchemaCall),
}

impl Incoming {
    /// The partition whose leader is asked, which follows the kind, and the call.
    pub(super) fn decode(bytes: &[u8]) -> Option<(TopicPartition, Self)> {
        let target = Reader::new(bytes.get(size_of::<i16>()..)?).partition().ok()?;
        PeerRequest::decode(bytes)
            .map(Self::Transaction)
            .or_else(|_| StateRequest::decode(bytes).map(Self::ShareState))
            .or_else(|_| WriteLetters::decode(bytes).map(Self::DeadLetters))
            .or_else(|_| SchemaCall::decode(bytes).map(Self::Schemas))
            .ok()
            .map(|call| (target, call))
    }
}

impl<E: Env> Request<E> for Incoming {
    type Response = Response;

    async fn serve(self, shard: Shard<E>) -> Response {
        match self {
            Self::Transaction((to, it)) => shard.serve_peer(to, it).await.map(Permit::encode),
            Self::ShareState(request) => Ok(request.serve(shard).await.encode()),
            Self::DeadLetters(request) => request.serve(shard).await.map(|()| Vec::new()),
            Self::Schemas(request) => request.serve(shard).await,
        }
    }
}

/// The calls of one link that have no reply yet.
#[derive(Default)]
pub(super) struct Calls {
    last: u64,
    unsent: VecDeque<(u64, Vec<u8>)>,
    waiting: BTreeMap<u64, Slot<Response>>,
}

impl Calls {
    pub(super) fn add(&mut self, request: Vec<u8>, slot: Slot<Response>) {
        if self.waiting.len() >= TRANSACTION_REQUESTS_PER_LINK {
            return slot.fulfil(Err(Failure::Busy));
        }
        self.last += 1;
        self.unsent.push_back((self.last, request));
        self.waiting.insert(self.last, slot);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Adds the calls for the next frame to its `messages`, and returns its payload.
    pub(super) fn take_unsent(&mut self, messages: &mut Vec<ToLeader>) -> Vec<u8> {
        let mut payload = Vec::new();
        while payload.len() < REPLICATION_READ_BYTES
            && let Some((call, request)) = self.unsent.pop_front()
        {
            let bytes = u32::try_from(request.len()).expect("a request is small");
            messages.push(ToLeader::Call { call, bytes });
            payload.extend(request);
        }
        payload
    }

    pub(super) fn finish(&mut self, call: u64, failure: u8, bytes: Vec<u8>) {
        if let Some(slot) = self.waiting.remove(&call) {
            slot.fulfil(Failure::from_code(failure).map_or(Ok(bytes), Err));
        }
    }

    /// Fails all calls, because the connection has broken or could not be made.
    pub(super) fn abandon(&mut self) {
        self.unsent.clear();
        self.waiting.clear();
    }
}

impl<E: Env> Shard<E> {
    fn leader_of(&self, id: TopicPartition) -> Option<NodeId> {
        Some(self.replicator().image().topic_by_id(id.topic)?.partition(id.partition)?.leader)
    }

    /// The other end of the link that carries the calls about `id`.
    fn callee(&self, id: TopicPartition) -> Option<LeaderShard> {
        let image = self.replicator().image();
        let leader = image.broker(self.leader_of(id)?).filter(|_| image.supports_transactions())?;
        assert_ne!(leader.node, image.node_id(), "a node has no link to itself");
        let number = match image.protocol_level() >= CALL_FORWARDING_LEVEL {
            true => self.id().0 % leader.shards,
            false => owner_in_cluster(id, leader.shards).0,
        };
        Some((leader.peer_address.clone(), number))
    }
}

impl<E: Env> RemoteLeaders for Shard<E> {
    fn leads_here(&self, id: TopicPartition) -> bool {
        self.inner.replicator.get().is_none() || self.leader_of(id) == Some(self.image().node_id())
    }

    async fn call_remote_leader(&self, id: TopicPartition, request: Vec<u8>) -> Response {
        let (key, join) = (self.callee(id).ok_or(Failure::NotOwner)?, Join::new(1));
        let start = || Upstream::start(self, key.clone());
        let upstreams = &self.replicator().upstreams;
        upstreams.borrow_mut().entry(key.clone()).or_insert_with(start).call(request, join.slot(0));
        join.wait().await.pop().flatten().unwrap_or(Err(Failure::NotOwner))
    }

    async fn call_timeout(&self, id: TopicPartition, timeout: Duration) {
        self.env().sleep(timeout).await;
        let key = if self.leads_here(id) { None } else { self.callee(id) };
        let link = key.and_then(|key| self.replicator().upstreams.borrow().get(&key).cloned());
        let frame_ms = || link.as_ref()?.long_frame_ms();
        let Some(mut age_ms) = frame_ms() else { return };
        while let Some(ms) = frame_ms().filter(|ms| *ms >= age_ms) {
            age_ms = ms;
            self.env().sleep(HEARTBEAT_INTERVAL).await;
        }
        self.env().sleep(timeout).await;
    }
}
