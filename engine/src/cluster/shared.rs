//! The state that the tasks of a member's control plane share.

use std::{
    cell::{Cell, OnceCell, RefCell, RefMut},
    collections::VecDeque,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use super::{
    contact::Contact, health::Health, metadata::Metadata, peers::Peers, quorum::Quorum, runs::Runs,
    runtime::Runtime, status::SharedStatus, turns::Turns, verdicts::Waits,
};
use crate::{
    config::{BrokerConfig, Founding, MemberConfig},
    error::{Error, Result},
    io::link::Network,
    limits::{CONTROLLER_QUEUE_MAX, PEER_CONNECTIONS_MAX, STALL_MIN},
    meta::{PROTOCOL_LEVEL_MAX, Registration, writer::Submission},
    peer::control::{Change, ControllerRequest, Heartbeat},
    types::NodeId,
};

/// What a member is started with.
pub struct NodeOptions {
    /// All its settings.
    pub config: Arc<BrokerConfig>,
    /// Its checked cluster settings.
    pub member: MemberConfig,
    /// Its peer listener as other nodes reach it, as `HOST:PORT`.
    pub address: String,
    /// A random number that is new at every start.
    pub incarnation: u64,
    /// Identifies this boot of the host.
    pub boot_id: u64,
    /// The cluster that its directories belong to; `None` if they are new.
    pub cluster_id: Option<String>,
    /// What it registers as; `None` without the broker role.
    pub registration: Option<Registration>,
    /// Where it publishes the quorum's status.
    pub status: SharedStatus,
}

/// Where a member is between startup and shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Starting,
    /// Its logs are open, so it may be unfenced.
    Serving,
    Leaving,
}

/// The state of one member. Its fields change only through its methods.
pub(super) struct Shared {
    options: NodeOptions,
    founding: Founding,
    runtime: Rc<Runtime>,
    peers: Rc<Peers>,
    started: OnceCell<(Rc<Quorum>, Rc<Metadata>)>,
    runs: OnceCell<Runs>,
    phase: Cell<Phase>,
    /// Whether its directories were a single node's, with topics.
    is_converted: Cell<bool>,
    /// Whether the directories have been online in a cluster, with or without the broker role.
    has_been_online: Cell<bool>,
    health: RefCell<Health>,
    /// The queued requests, if this node is the controller.
    requests: RefCell<VecDeque<ControllerRequest>>,
    turns: RefCell<Turns>,
    /// The partitions without a leader, if this node is the controller.
    waits: RefCell<Waits>,
    commands: RefCell<VecDeque<Submission>>,
    connections: Cell<usize>,
    failure: RefCell<Option<Error>>,
}

impl Shared {
    pub(super) fn new(
        runtime: Rc<Runtime>,
        network: Rc<dyn Network>,
        options: NodeOptions,
        founding: Founding,
    ) -> Self {
        let cluster = &options.config.cluster;
        let own = Heartbeat {
            node: options.member.node.0,
            incarnation: options.incarnation,
            cluster_id: None,
            voters: options.member.voters.iter().map(|node| node.0).collect(),
            is_controller: cluster.is_controller,
            max_level: PROTOCOL_LEVEL_MAX,
            // A node with a cluster ID may have a log, which is known only once that is opened.
            log_end: options.cluster_id.is_some().into(),
        };
        let silence = Duration::from_millis(cluster.silence_max_ms);
        let stall_max = Duration::from_millis(cluster.blocking_max_ms).max(STALL_MIN);
        Self {
            health: RefCell::new(Health::new(stall_max)),
            peers: Peers::new(runtime.clone(), network, silence, options.address.clone(), own),
            options,
            founding,
            runtime,
            started: OnceCell::new(),
            runs: OnceCell::new(),
            phase: Cell::new(Phase::Starting),
            is_converted: Cell::new(false),
            has_been_online: Cell::new(false),
            requests: RefCell::default(),
            turns: RefCell::default(),
            waits: RefCell::default(),
            commands: RefCell::default(),
            connections: Cell::new(0),
            failure: RefCell::default(),
        }
    }

    pub(super) fn options(&self) -> &NodeOptions {
        &self.options
    }

    pub(super) fn founding(&self) -> &Founding {
        &self.founding
    }

    /// The addresses of the voters of a new cluster.
    pub(super) fn first_voters(&self) -> &[String] {
        match &self.founding {
            Founding::Initial(voters) => voters,
            _ => &self.options.member.seeds,
        }
    }

    /// What is known of those voters, and then of the other listed controllers.
    pub(super) fn seeds(&self) -> Vec<(&str, Contact)> {
        let first = self.first_voters();
        let others = self.options.member.seeds.iter().filter(|it| !first.contains(it));
        let contact = |address| self.peers.contact(address).unwrap_or_default();
        first.iter().chain(others).map(|address| (address.as_str(), contact(address))).collect()
    }

    pub(super) fn runtime(&self) -> &Rc<Runtime> {
        &self.runtime
    }

    pub(super) fn peers(&self) -> &Rc<Peers> {
        &self.peers
    }

    pub(super) fn quorum(&self) -> Option<Rc<Quorum>> {
        self.started.get().map(|(quorum, _)| quorum.clone())
    }

    pub(super) fn metadata(&self) -> Option<&Rc<Metadata>> {
        self.started.get().map(|(_, metadata)| metadata)
    }

    pub(super) fn set_started(&self, quorum: Rc<Quorum>, metadata: Rc<Metadata>) {
        assert!(self.started.set((quorum, metadata)).is_ok(), "it starts once");
    }

    /// Keeps what startup found in the log directories.
    pub(super) fn set_history(&self, runs: Runs, is_converted: bool, was_controller: bool) {
        self.has_been_online.set(was_controller || runs.has_been_online());
        self.runs.get_or_init(|| runs);
        self.is_converted.set(is_converted);
    }

    pub(super) fn has_been_online(&self) -> bool {
        self.has_been_online.get()
    }

    /// Panics before the node has started.
    pub(super) fn runs(&self) -> &Runs {
        self.runs.get().expect("it is read before the quorum starts")
    }

    /// Whether it has topics that no quorum knows yet, and that only its own founding keeps.
    pub(super) fn brings_topics(&self) -> bool {
        self.is_converted.get() && !self.runs().has_been_online()
    }

    pub(super) fn health(&self) -> RefMut<'_, Health> {
        self.health.borrow_mut()
    }

    /// Whether the requests that wait at this node may never complete.
    pub(super) fn has_given_up(&self) -> bool {
        self.peers.own_report().is_sick || self.options.status.is_cut_off()
    }

    /// Whether most voters have answered within this time.
    pub(super) fn hears_majority(&self, within: Duration) -> bool {
        let members = self.quorum().map(|quorum| quorum.view().members).unwrap_or_default();
        let voters = || members.iter().filter(|member| member.is_voter);
        voters().filter(|it| self.peers.has_heard(&it.address, within)).count() * 2
            > voters().count()
    }

    pub(super) fn phase(&self) -> Phase {
        self.phase.get()
    }

    pub(super) fn enter_phase(&self, phase: Phase) {
        self.phase.set(phase);
        self.runtime.notify();
    }

    /// The registration of this incarnation, once it is committed.
    pub(super) fn registration(&self) -> Option<Registration> {
        let image = self.metadata()?.image();
        let found = image.broker(self.options.member.node)?;
        (found.incarnation == self.options.incarnation).then(|| found.clone())
    }

    /// Whether an operator has removed `node` from the voters.
    pub(super) fn is_removed_voter(&self, node: i32) -> bool {
        let image = self.metadata().map(|metadata| metadata.image());
        image.is_some_and(|it| it.config().cluster.nodes.is_removed_voter(NodeId(node)))
    }

    /// Whether this node is meant to be a voter.
    pub(super) fn should_vote(&self) -> bool {
        self.options.config.cluster.is_controller
            && !self.is_removed_voter(self.options.member.node.0)
    }

    /// Queues a request of the node `from`, if this node is the controller.
    pub(super) fn enqueue(&self, from: i32, request: ControllerRequest) {
        let mut requests = self.requests.borrow_mut();
        if self.quorum().is_some_and(|it| it.is_leader()) && requests.len() < CONTROLLER_QUEUE_MAX {
            match request {
                ControllerRequest::Commit(change) => self.turns.borrow_mut().push(from, change),
                other => requests.push_back(other),
            }
            self.runtime.notify();
        }
    }

    /// The admin change to commit on the metadata with this version, if one is due.
    pub(super) fn take_change(&self, version: u64) -> Option<Change> {
        self.turns.borrow_mut().take(version, self.runtime.now())
    }

    pub(super) fn waits(&self) -> Waits {
        self.waits.borrow().clone()
    }

    /// An unchanged table is kept, so that each link's comparison with it costs nothing.
    pub(super) fn set_waits(&self, waits: Waits) {
        if *self.waits.borrow() != waits {
            self.waits.replace(waits);
        }
    }

    pub(super) fn take_requests(&self) -> VecDeque<ControllerRequest> {
        self.requests.take()
    }

    /// Sends a request to the controller, whichever node that is. It may get lost.
    pub(super) fn ask_controller(&self, request: ControllerRequest) {
        // On a hung disk, Raft cannot store the vote that deposes this node.
        let leads = self.quorum().is_some_and(|quorum| quorum.is_leader());
        if !leads || self.peers.own_report().is_sick {
            self.peers.broadcast(&request);
        }
        self.enqueue(self.options.member.node.0, request);
    }

    /// Queues an admin command, or refuses it if the queue is full.
    pub(super) fn push_command(&self, submission: Submission) {
        if self.commands.borrow().len() >= CONTROLLER_QUEUE_MAX {
            return submission.refuse_as_busy();
        }
        self.commands.borrow_mut().push_back(submission);
        self.runtime.notify();
    }

    pub(super) fn next_command(&self) -> Option<Submission> {
        self.commands.borrow_mut().pop_front()
    }

    /// Counts an incoming control link. Returns `false` if there are too many already.
    pub(super) fn admit_connection(&self) -> bool {
        let is_admitted = self.connections.get() < PEER_CONNECTIONS_MAX;
        self.connections.set(self.connections.get() + usize::from(is_admitted));
        if !is_admitted {
            crate::io::link::warn_of_connection_limit();
        }
        is_admitted
    }

    pub(super) fn release_connection(&self) {
        self.connections.set(self.connections.get() - 1);
    }

    pub(super) fn failure(&self) -> Option<Error> {
        self.failure.borrow().clone()
    }

    /// Ends the node. Only the first failure counts.
    pub(super) fn fail(&self, error: Error) {
        if self.failure.borrow().is_none() {
            self.failure.replace(Some(error));
            self.runtime.notify();
        }
    }

    /// Waits until `condition` gives a value or the node fails.
    pub(super) async fn until<T>(&self, condition: impl Fn() -> Option<T>) -> Result<T> {
        let outcome = || self.failure().map(Err).or_else(|| condition().map(Ok));
        self.runtime.wait_for(outcome).await
    }
}
