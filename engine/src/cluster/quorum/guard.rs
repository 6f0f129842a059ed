//! Keeps a voter whose log went back from electing a leader that lacks committed entries.
//!
//! Such a voter cannot tell by itself, so every voter judges candidates by what all nodes know to
//! be committed, and not only by its own log. That refuses no candidate that could win among intact
//! voters. After a start, a voter first listens to the other nodes.
//!
//! A voter from an earlier run may have forgotten entries that only an absent voter has. It
//! therefore makes a majority only if all voters are present.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
    time::Duration,
};

use super::{QuorumView, store::Store};
use crate::{
    cluster::{peers::Peers, runtime::Runtime},
    limits::VOTE_DELAY,
    peer::control::{
        EntryId, EntryMark, MemberId, Position, QuorumState, RaftRequest, Role, SupportedLevel,
        Vote,
    },
};

pub(super) struct Guard {
    runtime: Rc<Runtime>,
    peers: Rc<Peers>,
    store: Store,
    /// The last committed entry as the checkpoint had it at startup.
    checkpointed: Option<EntryMark>,
    started_at: Duration,
    applied_at_start: Option<EntryId>,
    last_at_start: Option<EntryId>,
    is_listening: Cell<bool>,
    voters: RefCell<Vec<MemberId>>,
    /// The end of the best log among the voters, shortly after startup or while one is an old copy.
    /// Its last entries may be committed although no checkpoint says so yet.
    best_log: Cell<Option<EntryId>>,
    /// The run that this node's directories are from.
    run: Option<(Role, u64)>,
    /// Whether the applied metadata has registered this process, so its log has caught up.
    is_registered: Cell<bool>,
    /// The nodes' runs in the log at startup, when most of it is not applied yet.
    logged_runs: BTreeMap<(i32, Role), u64>,
    blocking_old_copy: Cell<Option<i32>>,
}

impl Guard {
    pub(super) fn new(
        peers: Rc<Peers>,
        store: Store,
        checkpointed: Option<EntryMark>,
        run: Option<u64>,
    ) -> Self {
        let (runtime, log) = (Runtime::current(), store.clone());
        peers.positions().set_lookup(Box::new(move |index| log.mark_at(index)));
        let guard = Self {
            started_at: runtime.now(),
            applied_at_start: store.applied().map(|it| it.id),
            is_listening: Cell::new(store.has_log()),
            voters: RefCell::default(),
            best_log: Cell::new(None),
            run: run.map(|number| (store.role(), number)),
            last_at_start: store.last(),
            is_registered: Cell::new(false),
            logged_runs: store.logged_runs(),
            blocking_old_copy: Cell::new(None),
            runtime,
            peers,
            store,
            checkpointed,
        };
        guard.publish(QuorumState::NoMajority, None);
        guard
    }

    /// Takes in what the other nodes have reported, and updates this node's own position.
    pub(super) fn update(
        &self,
        view: &QuorumView,
        seeds: &[String],
        level: Option<SupportedLevel>,
    ) {
        let (heard, elapsed) =
            (self.peers.positions().recent(), self.runtime.now() - self.started_at);
        if self.is_listening.get() {
            let members = view.members.iter().map(|it| &it.address);
            let has_heard_all = heard.len() + 1 >= view.members.len().max(seeds.len());
            let has_tried_all = elapsed >= VOTE_DELAY.0
                && members.chain(seeds).all(|address| has_tried(&self.peers, address));
            self.is_listening.set(self.is_starting() && !has_heard_all && !has_tried_all);
        }
        self.is_registered.set(self.is_registered());
        self.voters.replace(view.members.iter().filter(|it| it.is_voter).map(|it| it.id).collect());
        let state = match (self.judge_voters(), self.has_committed()) {
            (false, _) => QuorumState::NoMajority,
            (true, false) => QuorumState::Majority,
            (true, true) => QuorumState::Working,
        };
        self.publish(state, level);
    }

    fn is_registered(&self) -> bool {
        let role = self.store.role();
        let own = self.store.applied_run(self.store.member().node, role);
        let is_this_process = |(_, incarnation)| incarnation == self.peers.own().incarnation;
        match role {
            Role::Broker => self.store.has_joined(),
            Role::OnlyController { .. } => {
                self.is_registered.get() || own.is_some_and(is_this_process)
            }
        }
    }

    /// Whether the applied metadata has replaced what the log had at startup.
    fn has_caught_up(&self) -> bool {
        self.store.has_joined() && self.store.applied().map(|it| it.id) >= self.last_at_start
    }

    fn has_committed(&self) -> bool {
        self.store.applied().map(|it| it.id) > self.applied_at_start
    }

    fn is_starting(&self) -> bool {
        !self.has_committed() && self.runtime.now() - self.started_at < VOTE_DELAY.1
    }

    /// Finds the best log and any old copy among the voters. Returns whether they can elect.
    fn judge_voters(&self) -> bool {
        let (heard, voters) = (self.peers.positions().recent(), self.voters.borrow());
        let voters = || voters.iter().copied();
        let log_of = |id| match id == self.store.member() {
            true => self.store.last(),
            false => heard.iter().find(|it| it.member == id)?.last,
        };
        let best_log = voters().filter_map(log_of).max();
        let is_old = |id| heard.iter().any(|it| it.member == id && self.is_old_copy(it));
        let old_copy = voters().find(|id| is_old(*id)).map(|id| id.node);
        self.best_log.set(best_log.filter(|_| self.is_starting() || old_copy.is_some()));
        let is_majority = |count: usize| count * 2 > voters().count();
        let is_trusted = voters().all(|id| log_of(id).is_some())
            || is_majority(voters().filter(|id| !is_old(*id)).filter_map(log_of).count());
        // If its silence ended the wait, its next vote could arrive before its next position.
        let is_silent = |node: &i32| heard.iter().all(|it| it.member.node != *node);
        let silent_copy = self.blocking_old_copy().filter(is_silent);
        self.blocking_old_copy.set(old_copy.or(silent_copy).filter(|_| !is_trusted));
        is_trusted
            && is_majority(voters().filter_map(log_of).count())
            && best_log >= self.last_committed()
    }

    /// Whether the metadata has a later run of that node than its directories do. That stops
    /// mattering once its process is registered, because all that it forgot precedes that entry.
    fn is_old_copy(&self, position: &Position) -> bool {
        let (Some((role, run)), node) = (position.run, position.member.node) else { return false };
        let logged = self.logged_runs.get(&(node, role)).copied().filter(|_| !self.has_caught_up());
        let (applied, incarnation) = self.store.applied_run(node, role).unzip();
        Some(run) < logged.max(applied)
            && incarnation != self.peers.positions().incarnation_of(node)
    }

    pub(super) fn blocking_old_copy(&self) -> Option<i32> {
        self.blocking_old_copy.get()
    }

    fn publish(&self, state: QuorumState, level: Option<SupportedLevel>) {
        let known = self.store.applied().into_iter().chain(self.checkpointed);
        self.peers.positions().set_own(Position {
            member: self.store.member(),
            last: self.store.last(),
            committed: known.max_by_key(|it| it.id),
            has_topics: self.store.has_had_topics(),
            state,
            run: self.run.filter(|_| !self.is_registered()),
            level,
        });
    }

    fn last_committed(&self) -> Option<EntryId> {
        self.peers.positions().last_committed().map(|(id, _)| id)
    }

    /// Whether this node may vote for a candidate whose log ends with `last`, itself included.
    pub(super) fn may_elect(&self, last: Option<EntryId>) -> bool {
        // A vote can follow its sender's first position before the next `update`.
        self.judge_voters();
        !self.is_listening.get()
            && self.blocking_old_copy().is_none()
            && last >= self.last_committed().max(self.best_log.get())
    }

    /// Whether `member` may be part of a majority for a log that ends with `last`. An old copy may
    /// have forgotten a later term, which only the other voters can rule out.
    fn may_count(&self, member: MemberId, last: Option<EntryId>) -> bool {
        let positions = self.peers.positions();
        if !positions.latest().iter().any(|it| it.member == member && self.is_old_copy(it)) {
            return true;
        }
        self.judge_voters();
        positions.are_newer_than_start_of(member.node)
            && self.blocking_old_copy().is_none()
            && last >= self.best_log.get()
    }

    /// Whether this node may count the vote of `member`, and replicate to it.
    pub(super) fn may_lead(&self, member: MemberId) -> bool {
        self.may_count(member, self.store.last())
    }

    /// Whether the quorum was recovered under a running broker. Its shards would take the topics
    /// that the recovered metadata lacks for deleted ones.
    pub(super) fn needs_restart(&self) -> bool {
        let own = self.store.applied().map(|it| it.id.recoveries());
        self.store.has_shards() && self.last_committed().map(EntryId::recoveries) > own
    }

    /// Whether Raft may see a request.
    pub(super) fn admits(&self, request: &RaftRequest) -> bool {
        match *request {
            _ if self.needs_restart() => false,
            RaftRequest::Vote { vote, last, .. } if !self.may_count(vote.candidate, last) => false,
            RaftRequest::Vote { last, is_transfer: false, .. } => self.may_elect(last),
            RaftRequest::Vote { last, .. } | RaftRequest::TransferLeader { last, .. } => {
                last >= self.last_committed()
            }
            RaftRequest::Append { vote, .. } | RaftRequest::Snapshot { vote, .. }
                if self.store.has_other_leader(vote) =>
            {
                self.peers.positions().refuse(vote.candidate.node);
                false
            }
            RaftRequest::Append { vote, previous, ref entries, .. } => {
                let ids = entries.iter().map(|it| it.id);
                is_contiguous(previous.map(|it| it.index), ids.clone().map(|it| it.index))
                    && self.may_follow(vote, ids.chain(previous))
            }
            RaftRequest::Snapshot { vote, ref snapshot } => {
                self.may_follow(vote, snapshot.last.into_iter())
            }
        }
    }

    /// Whether a leader whose log has these entries can have all that is committed. Raft refuses a
    /// deposed leader by itself, unless this node has forgotten its vote.
    fn may_follow(&self, vote: Vote, entries: impl Iterator<Item = EntryId> + Clone) -> bool {
        if vote.term < self.store.term() {
            return true;
        }
        let contradicts = |committed| entries.clone().any(|id| id.contradicts(committed));
        // After a divergence, the newest committed entry may come from the leader's side. So this
        // also checks the node's own, because the library panics if a snapshot contradicts that.
        let mut own = self.store.applied().into_iter().chain(self.checkpointed);
        if own.any(|it| vote.term >= it.id.term && contradicts(it.id)) {
            self.peers.positions().refuse(vote.candidate.node);
            return false;
        }
        entries.clone().all(|id| id.term <= vote.term)
            && self.last_committed().is_none_or(|it| vote.term >= it.term && !contradicts(it))
    }
}

/// Whether `indexes` follow `previous` without a gap. The library would store a gap, and a leader
/// of release 0.3.0 or earlier can send one to a restored member.
fn is_contiguous(mut previous: Option<u64>, mut indexes: impl Iterator<Item = u64>) -> bool {
    indexes.all(|index| previous.replace(index) == index.checked_sub(1))
}

/// Whether the node at `address` is unreachable, or has answered after it has read its log.
pub(super) fn has_tried(peers: &Peers, address: &str) -> bool {
    peers.contact(address).is_some_and(|contact| match contact.heartbeat {
        Some(it) => !contact.is_usable || it.cluster_id.is_some() || it.log_end == 0,
        None => !contact.failure.is_empty(),
    })
}
