//! Sends the library's requests over the control links, and answers those of other members.

use std::{
    cell::{OnceCell, RefCell},
    collections::BTreeMap,
    pin::pin,
    rc::Rc,
    time::Duration,
};

use openraft::{
    LogIdOptionExt, Raft, RaftNetworkFactory, RaftNetworkV2,
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
    type_config::alias::{SnapshotOf, VoteOf},
};

use super::{
    Types,
    convert::{from_entry, from_id, from_vote, to_entry, to_id, to_meta, to_vote},
    guard::Guard,
    store::Store,
};
use crate::{
    cluster::{peers::Peers, runtime::Runtime},
    io::race,
    limits::{HEARTBEAT_INTERVAL, VOTE_WAIT},
    peer::control::{EntryId, MemberId, RaftRequest, RaftResponse, Snapshot, Vote},
};

/// The newest address of each member. The library keeps a link when its member's address changes.
pub(super) type Addresses = Rc<RefCell<BTreeMap<MemberId, String>>>;

/// Empty until the library has started, because the guard needs the state that it has loaded.
pub(super) type GuardSlot = Rc<OnceCell<Rc<Guard>>>;

/// Makes the link to each member.
#[derive(Clone)]
pub(super) struct RaftLinks {
    peers: Rc<Peers>,
    addresses: Addresses,
    store: Store,
    guard: GuardSlot,
    timeout: Duration,
}

impl RaftLinks {
    pub(super) fn new(
        peers: Rc<Peers>,
        addresses: Addresses,
        store: Store,
        guard: GuardSlot,
        timeout: Duration,
    ) -> Self {
        Self { peers, addresses, store, guard, timeout }
    }
}

impl RaftNetworkFactory<Types> for RaftLinks {
    type Network = RaftLink;

    async fn new_client(&mut self, to: MemberId, address: &String) -> RaftLink {
        self.addresses.borrow_mut().insert(to, address.clone());
        let Self { peers, addresses, store, guard, timeout } = self.clone();
        RaftLink { peers, to, addresses, store, guard, timeout }
    }
}

/// The way to one member.
pub(super) struct RaftLink {
    peers: Rc<Peers>,
    to: MemberId,
    addresses: Addresses,
    store: Store,
    guard: GuardSlot,
    timeout: Duration,
}

impl RaftLink {
    fn address(&self) -> String {
        self.peers.locate(self.to.node, &self.addresses.borrow()[&self.to])
    }

    /// The library's time limit for an append is the heartbeat interval. That would fail a member
    /// with a slow disk, so the limit is at least the request timeout. It starts when the request
    /// has been sent.
    async fn call(&self, request: RaftRequest, option: &RPCOption) -> Option<RaftResponse> {
        let is_vote = matches!(request, RaftRequest::Vote { is_pre_vote: false, .. });
        let limit = self.timeout.max(if is_vote { VOTE_WAIT } else { option.hard_ttl() });
        let (runtime, address) = (Runtime::current(), self.address());
        let mut call = pin!(self.peers.call(&address, self.to, request));
        let sent = async {
            // A link that stops carrying bytes is closed, which ends the call.
            loop {
                runtime.sleep(HEARTBEAT_INTERVAL).await;
                if !self.peers.is_sending_long_frame(&address) {
                    break;
                }
            }
        };
        match race(call.as_mut(), sent).await {
            Some(response) => response,
            None => runtime.within(limit, call).await?,
        }
    }

    /// Sends entries or a snapshot. The member's first position can arrive during the call.
    async fn replicate(&self, request: RaftRequest, option: &RPCOption) -> Option<RaftResponse> {
        let may_lead = || self.guard.get().is_some_and(|it| it.may_lead(self.to));
        may_lead().then_some(())?;
        self.call(request, option).await.filter(|_| may_lead())
    }

    fn unreachable(&self) -> Unreachable<Types> {
        Unreachable::from_string(self.address())
    }

    async fn ask_for_vote(
        &self,
        request: VoteRequest<Types>,
        is_pre_vote: bool,
        option: &RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let (vote, last) = (from_vote(&request.vote), request.last_log_id.as_ref().map(from_id));
        let is_transfer = request.leadership_transfer;
        // The library continues an election that began before the member's position was known.
        let may_win = || {
            self.guard
                .get()
                .is_some_and(|it| it.may_lead(self.to) && (is_transfer || it.may_elect(last)))
        };
        match self.call(RaftRequest::Vote { vote, last, is_pre_vote, is_transfer }, option).await {
            Some(RaftResponse::Voted { is_granted: true, .. }) if !may_win() => {
                Err(self.unreachable().into())
            }
            Some(RaftResponse::Voted { vote, is_granted, last }) => Ok(VoteResponse {
                vote: to_vote(vote),
                vote_granted: is_granted,
                last_log_id: last.map(to_id),
            }),
            _ => Err(self.unreachable().into()),
        }
    }
}

impl RaftNetworkV2<Types> for RaftLink {
    type SnapshotData = Rc<Snapshot>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        let next = request.prev_log_id.next_index();
        if request.entries.is_empty() && self.store.take_purged_read(next) {
            // If the member accepted this, the stream would repeat it and never send an entry.
            return Err(self.unreachable().into());
        }
        let request = RaftRequest::Append {
            vote: from_vote(&request.vote),
            previous: request.prev_log_id.as_ref().map(from_id),
            commit: request.leader_commit.as_ref().map(from_id),
            entries: request.entries.into_iter().map(from_entry).collect(),
        };
        Ok(match self.replicate(request, &option).await {
            Some(RaftResponse::Done) => AppendEntriesResponse::Success,
            Some(RaftResponse::AppendedUpTo(id)) => {
                AppendEntriesResponse::PartialSuccess(id.map(to_id))
            }
            Some(RaftResponse::Conflict) => AppendEntriesResponse::Conflict,
            Some(RaftResponse::CurrentVote(vote)) => {
                AppendEntriesResponse::HigherVote(to_vote(vote))
            }
            Some(RaftResponse::Voted { .. }) | None => return Err(self.unreachable().into()),
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask_for_vote(request, false, &option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask_for_vote(request, true, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Rc<Snapshot>>,
        cancel: impl Future<Output = ReplicationClosed> + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let snapshot = Rc::unwrap_or_clone(snapshot.snapshot);
        let request = RaftRequest::Snapshot { vote: from_vote(&vote), snapshot };
        let mut response = None;
        let closed =
            race(cancel, async { response = self.replicate(request, &option).await }).await;
        match (closed, response) {
            (Some(closed), _) => Err(closed.into()),
            (_, Some(RaftResponse::CurrentVote(vote))) => {
                Ok(SnapshotResponse { vote: to_vote(vote) })
            }
            _ => Err(self.unreachable().into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let request = RaftRequest::TransferLeader {
            vote: from_vote(request.from_leader()),
            to: *request.to_node_id(),
            last: request.last_log_id().map(from_id),
        };
        self.call(request, &option).await.map(|_| Ok(())).ok_or_else(|| self.unreachable().into())
    }
}

pub(super) async fn handle(
    raft: &Raft<Types, Store>,
    store: &Store,
    request: RaftRequest,
) -> Option<RaftResponse> {
    Some(match request {
        RaftRequest::Append { vote, previous, entries, commit } => {
            let request = AppendEntriesRequest {
                vote: to_vote(vote),
                prev_log_id: previous.map(to_id),
                entries: entries.into_iter().map(to_entry).collect::<Option<_>>()?,
                leader_commit: commit.map(to_id),
            };
            match raft.append_entries(request).await.ok()? {
                AppendEntriesResponse::Success => RaftResponse::Done,
                AppendEntriesResponse::PartialSuccess(id) => {
                    RaftResponse::AppendedUpTo(id.as_ref().map(from_id))
                }
                AppendEntriesResponse::Conflict => RaftResponse::Conflict,
                AppendEntriesResponse::HigherVote(it) => RaftResponse::CurrentVote(from_vote(&it)),
            }
        }
        RaftRequest::Vote { vote, last, is_pre_vote, is_transfer } => {
            let (vote, last_log_id) = (to_vote(vote), last.map(to_id));
            let request = VoteRequest { vote, last_log_id, leadership_transfer: is_transfer };
            let response = match is_pre_vote {
                true => raft.pre_vote(request).await.ok()?,
                false => raft.vote(request).await.ok()?,
            };
            RaftResponse::Voted {
                vote: from_vote(&response.vote),
                is_granted: response.vote_granted,
                last: response.last_log_id.as_ref().map(from_id),
            }
        }
        // The library can panic if it has to apply entries while a second snapshot is queued.
        RaftRequest::Snapshot { .. } if store.would_queue_a_snapshot() => return None,
        RaftRequest::Snapshot { vote, snapshot: Snapshot { last: Some(last), .. } }
            if store.continues_after(last) =>
        {
            RaftResponse::CurrentVote(commit_instead_of_installing(raft, vote, last).await?)
        }
        RaftRequest::Snapshot { vote, snapshot } => {
            let snapshot =
                openraft::Snapshot { meta: to_meta(&snapshot)?, snapshot: Rc::new(snapshot) };
            let response = raft.install_full_snapshot(to_vote(vote), snapshot).await.ok()?;
            RaftResponse::CurrentVote(from_vote(&response.vote))
        }
        RaftRequest::TransferLeader { vote, to, last } => {
            let request = TransferLeaderRequest::new(to_vote(vote), to, last.map(to_id));
            raft.handle_transfer_leader(request).await.ok()?.ok()?;
            RaftResponse::Done
        }
    })
}

/// Answers a snapshot whose `last` entry is inside the log, and returns the current vote. After
/// installing it, the library would not apply the later entries until another one arrives.
async fn commit_instead_of_installing(
    raft: &Raft<Types, Store>,
    vote: Vote,
    last: EntryId,
) -> Option<Vote> {
    let request = AppendEntriesRequest {
        vote: to_vote(vote),
        prev_log_id: Some(to_id(last)),
        entries: Vec::new(),
        leader_commit: Some(to_id(last)),
    };
    match raft.append_entries(request).await.ok()? {
        AppendEntriesResponse::Success => Some(vote),
        AppendEntriesResponse::HigherVote(it) => Some(from_vote(&it)),
        AppendEntriesResponse::Conflict | AppendEntriesResponse::PartialSuccess(_) => None,
    }
}
