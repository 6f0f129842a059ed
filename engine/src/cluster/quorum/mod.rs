//! The metadata quorum: Raft by the openraft library, which no other module names.
//!
//! The library runs on the node's own executor (`runtime`, `channels`), stores its log in one file
//! (`file`, `writer`, `store`), and sends its messages over the control links (`network`,
//! `convert`). `guard` and `checkpoint` protect it from logs that went back, and `recovery` and
//! `pending` replace a quorum that is lost.

mod channels;
mod checkpoint;
mod convert;
mod file;
mod guard;
mod network;
mod offline;
mod pending;
mod recovery;
mod runtime;
mod salvage;
mod store;
#[cfg(test)]
mod tests;
mod timing;
mod writer;

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use openraft::{
    ChangeMembers, Config, Raft, ServerState, SnapshotPolicy, async_runtime::WatchReceiver,
    impls::leader_id_std::LeaderId,
};

pub(crate) use self::offline::{OnlyMember, quorum_state};
pub(super) use self::{
    checkpoint::CheckpointFile, file::DiskQuorumFile, salvage::set_aside_if_corrupt,
};
use self::{
    file::QuorumFile,
    guard::Guard,
    network::{Addresses, GuardSlot, RaftLinks},
    runtime::RaftRuntime,
    store::Store,
    timing::Timeouts,
};
pub use self::{offline::stored_image, recovery::QuorumRecovery};
use super::{metadata::Metadata, peers::Peers, runtime::Runtime};
use crate::{
    error::{Error, Kind, Result},
    limits::QUORUM_HEARTBEAT_MS,
    peer::control::{Change, Checkpoint, MemberId, RaftRequest, RaftResponse, SupportedLevel},
};

openraft::declare_raft_types!(
    pub(crate) Types:
        D = Change,
        R = (),
        NodeId = MemberId,
        Node = String,
        LeaderId = LeaderId<u64, MemberId>,
        AsyncRuntime = RaftRuntime,
);

/// How many entries a learner may lack when it becomes a voter.
const PROMOTION_LAG_MAX: u64 = 16;

/// Raft's timer stops once Raft has waited this long for a write, because its ticks would pile up.
const TICKS_STOP_AFTER: Duration = Duration::from_secs(60);

/// A voter or a learner.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) id: MemberId,
    /// Where it answers, which is `stored_address` unless it has moved.
    pub(super) address: String,
    pub(super) stored_address: String,
    pub(super) is_voter: bool,
}

/// The quorum as this node sees it.
#[derive(Clone, Debug, Default)]
pub(super) struct QuorumView {
    pub(super) leader: Option<MemberId>,
    pub(super) term: u64,
    /// The numbers of entries that this node has had, and that it knows to be committed.
    pub(super) log_end: u64,
    pub(super) committed: u64,
    pub(super) members: Vec<Member>,
    /// Why Raft has stopped.
    pub(super) failure: Option<String>,
}

/// This node's part in the quorum.
pub(super) struct Quorum {
    member: MemberId,
    raft: Raft<Types, Store>,
    addresses: Addresses,
    peers: Rc<Peers>,
    store: Store,
    guard: Rc<Guard>,
    checkpoint: Option<Checkpoint>,
    has_known_origin: bool,
    timeouts: Timeouts,
}

fn config(snapshot_entries: u64, timeouts: Timeouts) -> Config {
    Config {
        election_timeout_min: timeouts.range_ms().0,
        election_timeout_max: timeouts.range_ms().1,
        heartbeat_interval: QUORUM_HEARTBEAT_MS,
        install_snapshot_timeout: 60_000,
        max_payload_entries: 32,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_entries),
        max_in_snapshot_log_to_keep: 0,
        enable_pre_vote: Some(true),
        // A leader that resumed its old term after a restart could use a log ID twice.
        enable_leader_restore: Some(false),
        // `Guard` decides when this node may be a candidate.
        enable_elect: false,
        // The leader sends a restored member its entries again. `Guard` makes that safe.
        allow_log_reversion: Some(true),
        // Raft's task sends to this queue and is its only reader, so a full queue is a deadlock.
        notification_channel_size: Some(u32::MAX.into()),
        backoff: "20ms 50ms 100ms 100ms 100ms".to_owned(),
        ..Config::default()
    }
}

impl Quorum {
    /// Recovers the quorum's file, or begins one for a new member, and starts Raft.
    pub(super) async fn start(
        file: Box<dyn QuorumFile>,
        checkpoint: Option<Checkpoint>,
        run: Option<u64>,
        seeds: &[String],
        peers: Rc<Peers>,
        metadata: Rc<Metadata>,
    ) -> Result<Self> {
        let timeouts = Timeouts::of(&metadata.image().config().cluster);
        let config = config(metadata.image().config().cluster.snapshot_entries, timeouts);
        let (records, image) = (store::read(&*file).await?, metadata.image());
        let records = pending::settle(records, &peers, image.cluster_id(), seeds).await;
        let store = Store::open(image.node_id(), file, records, metadata).await?;
        let fits = |it: &Checkpoint| !store.has_log() || it.origin == store.origin();
        let has_known_origin = checkpoint.as_ref().map_or(store.has_log(), fits);
        let checkpoint = checkpoint.filter(fits);
        let (addresses, slot) = (Addresses::default(), GuardSlot::default());
        let member = store.member();
        let links = RaftLinks::new(
            peers.clone(),
            addresses.clone(),
            store.clone(),
            slot.clone(),
            timeouts.request(),
        );
        let config = Arc::new(config.validate().expect("the constants are valid together"));
        let raft = Raft::new(member, config, links, store.clone(), store.clone()).await;
        let raft = raft.map_err(|e| Error::new(Kind::Fatal, format!("cannot start Raft: {e}")))?;
        let (runtime, mut metrics) = (Runtime::current(), raft.server_metrics());
        runtime.clone().spawn(async move {
            while metrics.changed().await.is_ok() {
                runtime.notify();
            }
        });
        // The first metrics come from Raft's task, and until then the log would look empty.
        let _failure_is_in_the_view = raft.is_initialized().await;
        let guard =
            Guard::new(peers.clone(), store.clone(), checkpoint.map(|it| it.committed), run);
        Ok(Self {
            member,
            raft,
            addresses,
            peers,
            store,
            guard: slot.get_or_init(|| Rc::new(guard)).clone(),
            checkpoint,
            has_known_origin,
            timeouts,
        })
    }

    /// Whether the files showed at startup which cluster this node was in. Otherwise its data may
    /// be that of another cluster with the same ID.
    pub(super) fn has_known_origin(&self) -> bool {
        self.has_known_origin
    }

    /// Whether a node that has lost its log may take that of the cluster with this origin.
    pub(super) fn may_join(&self, origin: Option<u64>) -> bool {
        self.checkpoint.is_none_or(|it| it.origin == origin)
    }

    /// Updates what this node tells the others about its log, and what it knows of theirs.
    pub(super) fn update_position(
        &self,
        view: &QuorumView,
        seeds: &[String],
        level: Option<SupportedLevel>,
    ) {
        if let Some(last) =
            self.store.last().filter(|it| self.is_leader() && self.store.has_won(it.term))
        {
            self.peers.positions().refuse_beyond(last);
        }
        self.guard.update(view, seeds, level);
    }

    /// Whether the quorum was recovered while this node was running as a broker.
    pub(super) fn needs_restart(&self) -> bool {
        self.guard.needs_restart()
    }

    /// Completes when the entries that this node has applied are on its disk.
    pub(super) async fn flush(&self) {
        self.store.flush().await;
    }

    /// A voter that runs on an old copy of its disk, if that makes elections wait.
    pub(super) fn blocking_old_copy(&self) -> Option<i32> {
        self.guard.blocking_old_copy()
    }

    pub(super) fn member(&self) -> MemberId {
        self.member
    }

    /// Whether this node has an entry or a snapshot, durable or not.
    pub(super) fn has_log(&self) -> bool {
        self.store.has_log()
    }

    /// Tells the other nodes which cluster this one is in. A node without a log takes `origin`.
    pub(super) fn announce(&self, cluster_id: &str, origin: Option<u64>) {
        if let Some(origin) = origin.filter(|_| !self.has_log()) {
            self.store.set_origin(origin);
        }
        self.peers.update_own(|own| own.set_cluster(cluster_id, self.store.origin()));
    }

    /// A number that names the write to the quorum's file that is in progress, if there is one.
    pub(super) fn write_in_progress(&self) -> Option<u64> {
        self.store.writer().in_progress()
    }

    /// How long the last completed write to the quorum's file took.
    pub(super) fn last_write_time(&self) -> Duration {
        self.store.writer().last_time()
    }

    pub(super) fn timeouts(&self) -> Timeouts {
        self.timeouts
    }

    /// Whether Raft waits for a vote to become durable, so that its view is out of date.
    pub(super) fn is_voting(&self) -> bool {
        self.store.backoff().is_voting()
    }

    fn may_campaign(&self) -> bool {
        self.store.backoff().may_campaign(Runtime::current().now(), self.timeouts)
            && self.guard.may_elect(self.store.last())
    }

    /// Keeps the library from starting an election while this node may not be a candidate, and
    /// stops its timer while it is stuck.
    pub(super) fn pace_elections(&self) {
        self.raft.runtime_config().elect(self.may_campaign());
        self.raft.runtime_config().tick(self.store.blocked_for() < TICKS_STOP_AFTER);
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raft.server_metrics().borrow_watched().state == ServerState::Leader
    }

    /// Whether this node has applied an entry of the current term, and so all earlier ones.
    pub(super) fn has_caught_up(&self) -> bool {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let applied = metrics.last_applied.as_ref().map(convert::from_id);
        applied.is_some_and(|id| id.term == metrics.current_term)
    }

    pub(super) fn view(&self) -> QuorumView {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let membership = metrics.membership_config.membership();
        let members = membership.nodes().map(|(id, address)| Member {
            id: *id,
            address: self.peers.locate(id.node, address),
            stored_address: address.clone(),
            is_voter: membership.get_joint_config().iter().any(|voters| voters.contains(id)),
        });
        QuorumView {
            leader: metrics.current_leader,
            term: metrics.current_term,
            log_end: metrics.last_log_index.map_or(0, |index| index + 1),
            committed: metrics.local_committed.as_ref().map_or(0, |id| id.index + 1),
            members: members.collect(),
            failure: metrics.running_state.as_ref().err().map(ToString::to_string),
        }
    }

    /// Founds a quorum whose only voter is this node.
    pub(super) async fn found(&self, address: &str) {
        let members = BTreeMap::from([(self.member, address.to_owned())]);
        let _refused_if_there_is_a_log = self.raft.initialize(members).await;
    }

    /// Appends a change, and waits until it is applied or this node is known not to lead.
    pub(super) async fn write(&self, change: Change) {
        let _the_metadata_shows_the_result = self.raft.client_write(change).await;
    }

    /// Whether `member` is the only one with its node ID, and has this address and role.
    pub(super) fn has_admitted(&self, member: MemberId, address: &str, is_voter: bool) -> bool {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let membership = metrics.membership_config.membership();
        let mut same_node = membership.nodes().filter(|(id, _)| id.node == member.node);
        let is_there =
            same_node.next().is_some_and(|it| (*it.0, it.1.as_str()) == (member, address));
        let votes =
            matches!(&membership.get_joint_config()[..], [voters] if voters.contains(&member));
        is_there && same_node.next().is_none() && (votes || !is_voter)
    }

    /// Takes the next step that brings `member` into the quorum. It replaces an older member with
    /// its node ID, which is the same node before its disk was wiped.
    pub(super) async fn admit(&self, member: MemberId, address: String, is_controller: bool) {
        let view = self.view();
        let node = BTreeMap::from([(member, address.clone())]);
        let same_node = || view.members.iter().filter(|it| it.id.node == member.node);
        let old: BTreeSet<_> = same_node().map(|it| it.id).filter(|id| *id != member).collect();
        let change = match same_node().find(|it| it.id == member) {
            None => ChangeMembers::AddNodes(node),
            Some(known) if known.stored_address != address => {
                self.addresses.borrow_mut().insert(member, address);
                ChangeMembers::SetNodes(node)
            }
            Some(_) if !is_controller => ChangeMembers::RemoveNodes(old),
            Some(_) if self.lag_of(member).is_none_or(|lag| lag > PROMOTION_LAG_MAX) => return,
            Some(_) if self.is_sole_voter_of_its_node(member) => ChangeMembers::RemoveNodes(old),
            Some(_) => {
                let others =
                    view.members.iter().filter(|it| it.is_voter && it.id.node != member.node);
                ChangeMembers::ReplaceAllVoters(others.map(|it| it.id).chain([member]).collect())
            }
        };
        let _the_member_asks_again = self.raft.change_membership(change, false).await;
    }

    /// Makes a voter a learner.
    pub(super) async fn demote(&self, member: MemberId) {
        let change = ChangeMembers::RemoveVoters([member].into());
        let _the_next_round_tries_again = self.raft.change_membership(change, true).await;
    }

    /// Removes a learner. It joins again if it still runs.
    pub(super) async fn remove_learner(&self, member: MemberId) {
        let change = ChangeMembers::RemoveNodes([member].into());
        let _the_next_round_tries_again = self.raft.change_membership(change, false).await;
    }

    fn is_sole_voter_of_its_node(&self, member: MemberId) -> bool {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let [voters] = &metrics.membership_config.get_joint_config()[..] else { return false };
        voters.iter().filter(|id| id.node == member.node).eq([&member])
    }

    /// How many entries `member` lacks, if this node leads and has heard from it in this term.
    pub(super) fn lag_of(&self, member: MemberId) -> Option<u64> {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let matched = metrics.replication.as_ref().and_then(|all| all.get(&member)?.as_ref());
        Some(metrics.last_log_index?.saturating_sub(matched?.index))
    }

    /// Asks for pre-votes now, unless the last election still has time.
    pub(super) async fn campaign(&self) {
        if self.may_campaign() {
            let _failure_is_in_the_view = self.raft.trigger().elect(true).await;
        }
    }

    pub(super) async fn transfer_to(&self, member: MemberId) {
        let _failure_is_in_the_view = self.raft.trigger().transfer_leader(member).await;
    }

    /// Answers another member. `None` if the request is invalid or unsafe, or Raft has stopped.
    pub(super) async fn handle(&self, request: RaftRequest) -> Option<RaftResponse> {
        self.guard.admits(&request).then_some(())?;
        network::handle(&self.raft, &self.store, request).await
    }
}
