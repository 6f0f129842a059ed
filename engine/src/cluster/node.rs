//! [`Node`], the handle of a member's control plane, which starts its tasks.

use std::{path::PathBuf, rc::Rc, slice, sync::Arc};

use super::{
    commands::Commands,
    controller::Controller,
    controller_runs,
    membership::{self, Membership},
    metadata::Metadata,
    quorum::{CheckpointFile, DiskQuorumFile, Quorum, set_aside_if_corrupt},
    runs::Runs,
    runtime::Runtime,
    server,
    shared::{NodeOptions, Phase, Shared},
    watchdog,
};
use crate::{
    config::Founding,
    error::{Error, Result},
    io::{
        Disk, Env,
        link::{Link, Network},
        race,
    },
    limits::HANDOVER_TIMEOUT,
    meta::{Image, LocalMetadata, NO_LEADER, Record, State, writer::Submission},
    peer::control::ControllerRequest,
    shard::{ControllerRequests, History, Vitals},
};

/// The control plane of one member; clones are the same one. Call [`Node::cluster_id`],
/// [`Node::open`], [`Node::joined`] and [`Node::go_online`] in this order.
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
        let shared = Rc::new(Shared::new(Runtime::new(env), network, options, founding));
        shared.runtime().spawn(Membership::new(shared.clone()).run());
        Self(shared)
    }

    /// Serves a control link that another node has opened.
    pub fn accept(&self, link: Rc<dyn Link>) {
        let shared = self.0.clone();
        if shared.admit_connection() {
            self.0.runtime().spawn(async move {
                server::serve(shared.clone(), link).await;
                shared.release_connection();
            });
        }
    }

    /// The ID of the cluster. A new node learns it from a member, or founds a cluster.
    ///
    /// # Errors
    /// The other nodes refuse this one. Nothing has been written then.
    pub async fn cluster_id(&self) -> Result<String> {
        let learned = || self.0.peers().own().cluster().map(str::to_owned);
        self.0.until(|| self.0.options().cluster_id.clone().or_else(learned)).await
    }

    /// Opens the quorum's file, which is in `directory` on `disk`, and takes part in the quorum.
    /// If this node founds the quorum, `local` has its first metadata. `publish` gets each new
    /// image, in order.
    ///
    /// # Errors
    /// The file is corrupt or cannot be written.
    pub async fn open<D: Disk>(
        &self,
        disk: D,
        directory: PathBuf,
        local: Option<&LocalMetadata>,
        publish: Box<dyn Fn(Arc<Image>)>,
    ) -> Result<()> {
        let converted = local.map(LocalMetadata::founding_records).unwrap_or_default();
        let (shared, runtime) = (&self.0, self.0.runtime());
        let (config, node) = (shared.options().config.clone(), shared.options().member.node);
        let cluster_id = self.cluster_id().await?;
        let state = State::replicated(config, &cluster_id, node);
        let metadata = Rc::new(Metadata::new(runtime.clone(), state, publish));
        let (dirs, boot_id) = (&shared.options().config.log_dirs, shared.options().boot_id);
        let runs = Runs::read(disk.clone(), dirs, node, boot_id).await?;
        let has_topics = converted.iter().any(|it| matches!(it, Record::TopicCreated { .. }));
        let controller_runs = match shared.options().registration {
            Some(_) => None,
            None => {
                Some(Runs::read(disk.clone(), slice::from_ref(&directory), node, boot_id).await?)
            }
        };
        let was_controller = controller_runs.as_ref().is_some_and(Runs::has_been_online);
        shared.set_history(runs, has_topics, was_controller);
        runtime.spawn(watchdog::watch_space(shared.clone(), disk.clone(), dirs.clone()));
        // One or two voters have no majority without this one, so its file may be needed.
        if shared.options().member.seeds.len() > 2 || !shared.options().config.cluster.is_controller
        {
            set_aside_if_corrupt(&disk, &directory).await?;
        }
        let checkpoints = CheckpointFile::new(disk.clone(), &directory);
        // A node that has never been online has no data, and is free to join any cluster.
        let checkpoint = checkpoints.read().await.filter(|_| shared.has_been_online());
        let (peers, seeds) = (shared.peers().clone(), &shared.options().member.seeds);
        let file = Box::new(DiskQuorumFile::new(disk, &directory));
        let run = controller_runs.as_ref().map_or(shared.runs().oldest(), controller_runs::last);
        let starting = Quorum::start(file, checkpoint, run, seeds, peers, metadata.clone());
        let quorum = Rc::new(runtime.clone().enter(Box::pin(starting)).await?);
        quorum.announce(&cluster_id, None);
        membership::announce_log(shared, quorum.view().log_end);
        shared.set_started(quorum.clone(), metadata.clone());
        runtime.spawn(
            Controller::new(shared.clone(), quorum.clone(), metadata.clone(), converted).run(),
        );
        if let Some(runs) = controller_runs {
            runtime.spawn(controller_runs::register(
                shared.clone(),
                quorum,
                metadata.clone(),
                runs,
            ));
        }
        runtime.spawn(Commands::new(shared.clone(), metadata).run());
        let node = shared.clone();
        runtime.spawn(async move { node.fail(checkpoints.maintain(node.peers()).await) });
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
        let mut history = self.0.runs().history(self.registered_run());
        history.is_known_to_cluster &= self.0.quorum().is_some_and(|it| it.has_known_origin());
        Ok((metadata.image(), history))
    }

    fn registered_run(&self) -> u64 {
        self.0.registration().map_or(0, |it| it.run)
    }

    /// Makes this node sick whenever that shard or one of its disks stands still. It also tells the
    /// shard what the other nodes allow to expire, and nothing expires before that.
    pub fn watch(&self, shard: Vitals) {
        self.0.health().watch(shard);
    }

    /// Whether this node makes no progress, so that its clients should try another one.
    #[must_use]
    pub fn is_sick(&self) -> bool {
        self.0.has_given_up()
    }

    /// Whether this node has a stuck shard or stale metadata, so that a client would
    /// wait for it in vain.
    #[must_use]
    pub fn strands_clients(&self) -> bool {
        self.0.health().strands_clients() || self.0.options().status.is_cut_off()
    }

    /// Completes once [`Node::is_sick`].
    pub async fn until_sick(&self) {
        self.0.runtime().wait_for(|| self.is_sick().then_some(())).await;
    }

    /// Declares that the broker's logs are open, and waits until it is unfenced.
    ///
    /// # Errors
    /// As [`Node::joined`].
    pub async fn go_online(&self) -> Result<()> {
        // With a new run number, other voters no longer recognize an old copy of the quorum's log.
        let is_old = self.0.runs().oldest().is_some_and(|it| it < self.registered_run());
        if let Some(quorum) = self.0.quorum().filter(|_| is_old) {
            race(self.failure(), quorum.flush()).await.map_or(Ok(()), Err)?;
        }
        let is_awaited = self.0.metadata().is_some_and(|it| awaits_a_lost_log(&it.image()));
        let begun = self.0.runs().begin(self.registered_run(), is_awaited).await;
        begun.inspect_err(|error| self.0.fail(error.clone()))?;
        self.0.enter_phase(Phase::Serving);
        if self.0.runs().is_provisional() {
            self.0.runtime().spawn(settle_run(self.0.clone()));
        }
        let is_broker = self.0.options().registration.is_some();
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
        self.0.runtime().wait_for(|| self.0.failure()).await
    }

    /// Carries out an admin command through the controller.
    pub fn submit(&self, mut submission: Submission) {
        Commands::set_deadline(&self.0, &mut submission);
        self.0.push_command(submission);
    }

    /// Forwards what a shard asks of the controller.
    pub fn forward(&self, requests: ControllerRequests) {
        let (node, incarnation) = (self.0.options().member.node.0, self.0.options().incarnation);
        let (requests, reports) = requests.into_parts();
        if !requests.is_empty() {
            self.0.ask_controller(ControllerRequest::Partitions { node, incarnation, requests });
        }
        if !reports.is_empty() {
            let is_old_copy = self.0.runs().is_old_copy(self.registered_run());
            self.0.ask_controller(ControllerRequest::Logs {
                is_old_copy,
                node,
                incarnation,
                reports,
            });
        }
    }

    /// Hands this node's partitions and the quorum over to other nodes, as far as that is possible
    /// within [`HANDOVER_TIMEOUT`] for each.
    pub async fn leave(&self) {
        let (shared, runtime) = (&self.0, self.0.runtime());
        shared.enter_phase(Phase::Leaving);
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

/// Gives the run a number of its own once no partition waits for this node's earlier disks.
async fn settle_run(node: Rc<Shared>) {
    let is_awaited = || node.metadata().is_some_and(|it| awaits_a_lost_log(&it.image()));
    node.runtime().wait_for(|| (!is_awaited()).then_some(())).await;
    if node.phase() == Phase::Serving {
        let _the_next_startup_does_it = node.runs().settle().await;
    }
}

/// Whether a partition has no leader, and this node has lost its log.
fn awaits_a_lost_log(image: &Image) -> bool {
    let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
    partitions.any(|it| it.leader == NO_LEADER && it.standing(image.node_id()).has_lost_records())
}
