//! [`Node`], the handle of a member's control plane, and the state that its tasks share.

use std::{
    cell::{Cell, OnceCell, RefCell, RefMut},
    collections::VecDeque,
    path::PathBuf,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use super::{
    commands::Commands,
    controller::Controller,
    health::Health,
    membership::{self, Membership},
    metadata::Metadata,
    peers::{Contact, Peers},
    quorum::{DiskQuorumFile, Quorum, set_aside_if_corrupt},
    runs::Runs,
    runtime::Runtime,
    server,
    status::SharedStatus,
    watchdog,
};
use crate::{
    config::{BrokerConfig, Founding, MemberConfig},
    error::{Error, Result},
    io::{
        Disk, Env,
        link::{Link, Network},
    },
    limits::{CONTROLLER_QUEUE_MAX, HANDOVER_TIMEOUT, PEER_CONNECTIONS_MAX, STALL_MIN},
    meta::{Image, PROTOCOL_LEVEL_MAX, Record, Registration, State, writer::Submission},
    peer::control::{ControllerRequest, Heartbeat},
    shard::{ControllerRequests, History, Vitals},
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

/// Where a member keeps and publishes the metadata.
pub struct Storage<D> {
    /// The disk of `directory`.
    pub disk: D,
    /// The directory of the quorum's file.
    pub directory: PathBuf,
    /// The first metadata, if this node founds the quorum from a single node's directories.
    pub converted: Vec<Record>,
    /// Takes each new image, in order.
    pub publish: Box<dyn Fn(Arc<Image>)>,
}

/// How far a member has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Starting,
    /// Its logs are open, so it may be unfenced.
    Serving,
    Leaving,
}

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
    health: RefCell<Health>,
    /// What waits for this node, if it is the controller.
    requests: RefCell<VecDeque<ControllerRequest>>,
    commands: RefCell<VecDeque<Submission>>,
    connections: Cell<usize>,
    failure: RefCell<Option<Error>>,
}

impl Shared {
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

    /// Queues a request if this node is the controller.
    pub(super) fn enqueue(&self, request: ControllerRequest) {
        let mut requests = self.requests.borrow_mut();
        if self.quorum().is_some_and(|it| it.is_leader()) && requests.len() < CONTROLLER_QUEUE_MAX {
            requests.push_back(request);
            self.runtime.notify();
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
        self.enqueue(request);
    }

    pub(super) fn next_command(&self) -> Option<Submission> {
        self.commands.borrow_mut().pop_front()
    }

    /// Ends the node. Only the first failure counts.
    pub(super) fn fail(&self, error: Error) {
        if self.failure.borrow().is_none() {
            self.failure.replace(Some(error));
            self.runtime.notify();
        }
    }

    /// Waits until `condition` gives a value or the node fails.
    async fn until<T>(&self, condition: impl Fn() -> Option<T>) -> Result<T> {
        let outcome = || self.failure.borrow().clone().map(Err).or_else(|| condition().map(Ok));
        self.runtime.wait_for(outcome).await
    }
}

/// The control plane of one member; clones are the same one. Call [`Node::cluster_id`],
/// [`Node::start`], [`Node::joined`] and [`Node::go_online`] in this order.
#[derive(Clone)]
pub struct Node(Rc<Shared>);

impl Node {
    /// Begins to exchange heartbeats with the voters.
    pub fn new<E: Env>(env: E, network: Rc<dyn Network>, options: NodeOptions) -> Self {
        Self::formatted(env, network, options, Founding::Unanimous)
    }

    /// The same for a node whose directories were formatted with `founding`.
    pub fn formatted<E: Env>(
        env: E,
        network: Rc<dyn Network>,
        options: NodeOptions,
        founding: Founding,
    ) -> Self {
        let (runtime, cluster) = (Runtime::new(env), &options.config.cluster);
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
        let shared = Rc::new(Shared {
            health: RefCell::new(Health::new(stall_max)),
            peers: Peers::new(runtime.clone(), network, silence, options.address.clone(), own),
            options,
            founding,
            runtime,
            started: OnceCell::new(),
            runs: OnceCell::new(),
            phase: Cell::new(Phase::Starting),
            is_converted: Cell::new(false),
            requests: RefCell::default(),
            commands: RefCell::default(),
            connections: Cell::new(0),
            failure: RefCell::default(),
        });
        shared.runtime.spawn(Membership::new(shared.clone()).run());
        Self(shared)
    }

    /// Serves a control link that another node has opened.
    pub fn accept(&self, link: Rc<dyn Link>) {
        let shared = self.0.clone();
        if shared.connections.get() < PEER_CONNECTIONS_MAX {
            shared.connections.set(shared.connections.get() + 1);
            self.0.runtime.spawn(async move {
                server::serve(shared.clone(), link).await;
                shared.connections.set(shared.connections.get() - 1);
            });
        }
    }

    /// The ID of the cluster. A new node learns it from a member, or founds a cluster.
    ///
    /// # Errors
    /// The other nodes refuse this one. Nothing has been written then.
    pub async fn cluster_id(&self) -> Result<String> {
        let learned = || self.0.peers.own().cluster().map(str::to_owned);
        self.0.until(|| self.0.options.cluster_id.clone().or_else(learned)).await
    }

    /// Opens the quorum's file and takes part in the quorum.
    ///
    /// # Errors
    /// The file is corrupt or cannot be written.
    pub async fn start<D: Disk>(&self, storage: Storage<D>) -> Result<()> {
        let Storage { disk, directory, converted, publish } = storage;
        let (shared, runtime) = (&self.0, &self.0.runtime);
        let (config, node) = (shared.options.config.clone(), shared.options.member.node);
        let cluster_id = self.cluster_id().await?;
        let state = State::replicated(config, &cluster_id, node);
        let metadata = Rc::new(Metadata::new(runtime.clone(), state, publish));
        let (dirs, boot_id) = (&shared.options.config.log_dirs, shared.options.boot_id);
        let runs = Runs::read(disk.clone(), dirs, boot_id).await?;
        shared.runs.get_or_init(|| runs);
        shared
            .is_converted
            .set(converted.iter().any(|it| matches!(it, Record::TopicCreated { .. })));
        runtime.spawn(watchdog::watch_space(shared.clone(), disk.clone(), dirs.clone()));
        // One or two voters have no majority without this one, so its file may be needed.
        if shared.options.member.seeds.len() > 2 || !shared.options.config.cluster.is_controller {
            set_aside_if_corrupt(&disk, &directory).await?;
        }
        let file = Box::new(DiskQuorumFile::new(disk, &directory));
        let starting = Quorum::start(node, file, shared.peers.clone(), metadata.clone());
        let quorum = Rc::new(runtime.clone().enter(Box::pin(starting)).await?);
        quorum.announce(&cluster_id, None);
        membership::announce_log(shared, quorum.view().log_end);
        assert!(shared.started.set((quorum.clone(), metadata.clone())).is_ok(), "it starts once");
        runtime.spawn(Controller::new(shared.clone(), quorum, metadata.clone(), converted).run());
        runtime.spawn(Commands::new(shared.clone(), metadata).run());
        runtime.notify();
        Ok(())
    }

    /// Waits until this node is in the quorum and, if it is a broker, registered. Returns metadata
    /// that is at least as new as its registration, and what follows for its logs.
    ///
    /// # Errors
    /// The other nodes refuse this one, or the quorum's file has failed.
    pub async fn joined(&self) -> Result<(Arc<Image>, History)> {
        let metadata =
            self.0.until(|| self.0.metadata().filter(|_| membership::has_joined(&self.0)));
        let metadata = metadata.await?;
        metadata.mark_current();
        let history = self.0.runs().history(self.0.registration().map_or(0, |it| it.run));
        Ok((metadata.image(), history))
    }

    /// Makes this node sick whenever that shard or one of its disks stands still.
    pub fn watch(&self, shard: Vitals) {
        self.0.health().watch(shard);
    }

    /// Whether this node has given up its partitions because it makes no progress.
    #[must_use]
    pub fn is_sick(&self) -> bool {
        self.0.peers.own_report().is_sick
    }

    /// Whether this node is sick and has a stuck shard or stale metadata, so that a client would
    /// wait for it in vain.
    #[must_use]
    pub fn strands_clients(&self) -> bool {
        self.0.health().strands_clients()
    }

    /// Completes once [`Node::is_sick`].
    pub async fn until_sick(&self) {
        self.0.runtime.wait_for(|| self.is_sick().then_some(())).await;
    }

    /// Declares that the broker's logs are open, and waits until it is unfenced.
    ///
    /// # Errors
    /// As [`Node::joined`].
    pub async fn go_online(&self) -> Result<()> {
        let begun = self.0.runs().begin(self.0.registration().map_or(0, |it| it.run)).await;
        begun.inspect_err(|error| self.0.fail(error.clone()))?;
        self.0.phase.set(Phase::Serving);
        self.0.runtime.notify();
        let is_broker = self.0.options.registration.is_some();
        let is_online = || !is_broker || self.0.registration().is_some_and(|it| !it.is_fenced);
        self.0.until(|| is_online().then_some(())).await
    }

    /// Records that every log has been flushed and closed, so that a reboot costs nothing.
    ///
    /// # Errors
    /// The disk's.
    pub async fn mark_clean_stop(&self) -> Result<()> {
        self.0.runs().end().await
    }

    /// Completes only if the node cannot go on.
    pub async fn failure(&self) -> Error {
        self.0.runtime.wait_for(|| self.0.failure.borrow().clone()).await
    }

    /// Carries out an admin command through the controller.
    pub fn submit(&self, mut submission: Submission) {
        Commands::set_deadline(&self.0, &mut submission);
        if self.0.commands.borrow().len() >= CONTROLLER_QUEUE_MAX {
            return submission.refuse_as_busy();
        }
        self.0.commands.borrow_mut().push_back(submission);
        self.0.runtime.notify();
    }

    /// Forwards what a shard asks of the controller.
    pub fn forward(&self, requests: ControllerRequests) {
        self.0.ask_controller(ControllerRequest::Partitions {
            node: self.0.options.member.node.0,
            incarnation: self.0.options.incarnation,
            requests: requests.into_inner(),
        });
    }

    /// Hands this node's partitions and the quorum over to other nodes, as far as that is possible
    /// within [`HANDOVER_TIMEOUT`] for each.
    pub async fn leave(&self) {
        let (shared, runtime) = (&self.0, &self.0.runtime);
        shared.phase.set(Phase::Leaving);
        runtime.notify();
        let is_done = || {
            let is_fenced = shared.registration().is_none_or(|it| it.is_fenced);
            (is_fenced || !membership::has_majority(shared)).then_some(())
        };
        runtime.within(HANDOVER_TIMEOUT, shared.until(is_done)).await;
        let handing_over = runtime.clone().enter(membership::hand_over_quorum(shared));
        runtime.within(HANDOVER_TIMEOUT, handing_over).await;
        shared.health().forget_shards();
    }
}
