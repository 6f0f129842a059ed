//! Replication on one shard: the roles of its replicas, and its links to other nodes' shards.
//!
//! - `roles`: makes each replica a leader or a follower, as the newest metadata says.
//! - `role_updates`: the replicas that a new image affects, and their turns.
//! - `tick`: the periodic check of replicas and links.
//! - `feed`, `downstream`: a leader's side of one subscription, and of one link.
//! - `subscription`, `upstream`: a follower's side of the same.
//! - `window`: how many bytes may be on their way to a follower and to its disk.
//! - `link_queue`, `link_turns`: how many may queue on one link, and on all links to a follower.
//! - `calls`: requests about transactions, which use the same links.
//! - `throttles`: the rates at which followers that are not in sync are fed.
//! - `drains`: leaders that commit what they have appended, because their epochs are about to end.
//! - `impairments`: replicas on slow, full or hung disks, which leave their ISRs.
//! - `faults`: replicas that must not be elected, until the controller knows.
//! - `vitals`: the signs by which the control thread sees that this shard makes progress.
//! - `missing_start`: replicas whose oldest segments were removed by hand.
//! - `log_reports`: what the controller is told about partitions without a leader.
//! - `tail_checks`: the read that verifies a replica's uncommitted records before such a report.
//! - `proofs`: whether a follower deletes the records that it drops, or sets them aside.
//! - `refusals`: followers that keep committed records which their leader lacks.
//! - `repair`: the followers' logs that are to be truncated or started again.
//! - `copy_limits`: the pauses of a new copy on a disk that also holds the old one.
//!
//! The decisions are in `crate::replica`. Roles change as soon as an image arrives, ahead of the
//! queue that opens and deletes partitions, because that queue waits for disks.

mod announcements;
mod calls;
mod copy_limits;
mod downstream;
pub(super) mod drains;
pub(super) mod faults;
mod feed;
mod impairments;
mod link_queue;
mod link_turns;
mod log_reports;
mod missing_start;
mod outgoing;
mod proofs;
mod refusals;
pub(super) mod repair;
pub(super) mod role_updates;
mod roles;
mod subscribers;
mod subscription;
mod tail_checks;
mod throttles;
mod tick;
mod upstream;
mod vitals;
mod window;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

pub use self::vitals::Vitals;
use self::{
    downstream::Downstream,
    faults::Faults,
    log_reports::LogReports,
    missing_start::MissingStarts,
    proofs::Proofs,
    refusals::Refusals,
    repair::{RepairKind, Repairs},
    role_updates::RoleUpdates,
    tail_checks::TailChecks,
    throttles::Throttles,
    upstream::Upstream,
};
use super::{
    Shard,
    context::Context,
    partition::{Partition, table::Table},
};
use crate::{
    io::{
        Env,
        link::{Link, Network},
    },
    limits::{CLOCK_STEP_MAX, HEARTBEAT_INTERVAL, PEER_CONNECTIONS_MAX},
    meta::{Image, NO_LEADER, PartitionState},
    peer::control::{LogReport, PartitionAction, PartitionRequest},
    replica::{Leader, Pace},
    types::{NodeId, TopicPartition},
};

/// What a shard of a cluster member needs beyond [`super::ShardSetup`].
pub struct Replication {
    /// Opens links to leaders.
    pub network: Rc<dyn Network>,
    /// Gives requests to the control thread. It may drop them, and must not block.
    pub controller: Box<dyn Fn(ControllerRequests)>,
    /// The random number that names this run of the process.
    pub incarnation: u64,
    /// What is known about the log directories.
    pub history: History,
}

/// What the start of a member has found out about its log directories.
#[derive(Clone, Copy, Debug)]
pub struct History {
    /// What the logs may have lost.
    pub loss: Loss,
    /// Whether this node has had this metadata before, so that a missing topic was deleted.
    pub is_known_to_cluster: bool,
}

/// What the logs may have lost since the node was last online.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Nothing that was acknowledged.
    None,
    /// Records that were acknowledged without fsync: the host has rebooted without a clean stop.
    Unflushed,
    /// Anything: a directory is a copy from an earlier run.
    Any,
}

/// What a shard asks of the controller.
#[derive(Default)]
pub struct ControllerRequests {
    partitions: Vec<PartitionRequest>,
    logs: Vec<LogReport>,
}

impl ControllerRequests {
    fn push(&mut self, id: TopicPartition, action: PartitionAction) {
        self.partitions.push(PartitionRequest {
            topic: id.topic.0,
            partition: id.partition.0,
            action,
        });
    }

    pub(crate) fn into_parts(self) -> (Vec<PartitionRequest>, Vec<LogReport>) {
        (self.partitions, self.logs)
    }
}

/// The queue of changes to the partition table, as replication uses it.
pub(super) trait TableChanges {
    /// Has the scheduled repairs carried out.
    fn queue_repairs(&self);

    /// Has the offline partitions opened again.
    fn queue_reopening(&self);

    /// The version of the last image that this shard has applied completely.
    fn applied_version(&self) -> u64;
}

/// The peer address of a broker, and the number of one of its shards.
type LeaderShard = (String, u16);

/// The newest image that has arrived, which the shard may not have applied yet. Clones share it.
#[derive(Clone)]
struct NewestImage(Rc<RefCell<Arc<Image>>>);

impl NewestImage {
    fn get(&self) -> Arc<Image> {
        self.0.borrow().clone()
    }
}

/// The replication state of one shard.
pub(super) struct Replicator<E: Env> {
    options: Replication,
    vitals: Vitals,
    image: NewestImage,
    /// Those of that image.
    throttles: RefCell<Throttles>,
    /// Whether consumers may fetch from followers, which then need each new high watermark at once.
    serves_from_followers: bool,
    upstreams: RefCell<BTreeMap<LeaderShard, Rc<Upstream<E>>>>,
    downstreams: RefCell<Vec<Rc<Downstream<E>>>>,
    pace: RefCell<Pace>,
    impaired: impairments::Reports,
    last_session: Cell<u64>,
    faults: Rc<Faults<E>>,
    log_reports: LogReports,
    missing_starts: MissingStarts,
    tail_checks: Rc<TailChecks<E>>,
    proofs: Rc<Proofs>,
    refusals: Refusals<E>,
    repairs: Rc<Repairs<E>>,
    role_updates: RoleUpdates,
    /// Replicas that the image of this version has removed. Their logs are about to be deleted.
    removed: RefCell<BTreeMap<TopicPartition, u64>>,
    /// When this shard saw each broker being fenced last, by the monotonic clock.
    fenced_ns: RefCell<BTreeMap<NodeId, u64>>,
}

impl<E: Env> Replicator<E> {
    pub(super) fn new(
        options: Replication,
        vitals: Vitals,
        context: &Rc<Context<E>>,
        table: &Rc<Table<E>>,
    ) -> Self {
        let image = context.image().clone();
        let (newest, proofs) =
            (NewestImage(Rc::new(image.clone().into())), Rc::<Proofs>::default());
        let faults =
            Rc::new(Faults::new(context.clone(), table.clone(), newest.clone(), proofs.clone()));
        let tail_checks =
            TailChecks::new(context.clone(), table.clone(), newest.clone(), faults.clone());
        let repairs = Repairs::new(context.clone(), newest.clone(), proofs.clone(), faults.clone());
        Self {
            options,
            vitals,
            throttles: RefCell::new(Throttles::of(&image)),
            serves_from_followers: image.config().cluster.serves_from_followers,
            image: newest.clone(),
            upstreams: RefCell::default(),
            downstreams: RefCell::default(),
            pace: RefCell::default(),
            impaired: impairments::Reports::default(),
            last_session: Cell::new(0),
            faults,
            log_reports: LogReports::default(),
            missing_starts: MissingStarts::default(),
            tail_checks: Rc::new(tail_checks),
            proofs,
            refusals: Refusals::new(context.clone(), table.clone(), newest),
            repairs: Rc::new(repairs),
            role_updates: RoleUpdates::default(),
            removed: RefCell::default(),
            fenced_ns: RefCell::default(),
        }
    }

    fn image(&self) -> Arc<Image> {
        self.image.get()
    }

    pub(super) fn repairs(&self) -> &Rc<Repairs<E>> {
        &self.repairs
    }

    pub(super) fn refusals(&self) -> &Refusals<E> {
        &self.refusals
    }

    /// The bytes per second that a follower may be sent. One that commits wait for is not
    /// throttled.
    fn rate(&self, id: TopicPartition, follower: NodeId, leader: &Leader) -> Option<u64> {
        self.throttles.borrow().rate(id, follower).filter(|_| !leader.waits_for(follower))
    }

    /// Drops the links, which refer back to the shard.
    #[cfg(any(test, feature = "fake-io"))]
    pub(super) fn forget(&self) {
        drop((self.upstreams.take(), self.downstreams.take()));
    }
}

/// The state of a partition that has a replica on the node of `image`.
fn hosted(image: &Image, id: TopicPartition) -> Option<&PartitionState> {
    let state = image.topic_by_id(id.topic)?.partition(id.partition)?;
    state.replicas.contains(&image.node_id()).then_some(state)
}

impl<E: Env> Shard<E> {
    /// Panics on a single node, which never gets here.
    fn replicator(&self) -> &Replicator<E> {
        self.inner.replicator.get().expect("only a cluster member replicates")
    }

    /// The faults of this shard's replicas. A single node has none.
    pub(super) fn faults(&self) -> Option<&Faults<E>> {
        self.inner.replicator.get().map(|it| &*it.faults)
    }

    /// Completes when the controller knows of every fault, so that the broker may be unfenced.
    pub async fn faults_reported(&self) {
        let Some(replicator) = self.inner.replicator.get() else { return };
        while replicator.faults.are_pending() {
            self.env().sleep(Duration::from_millis(20)).await;
        }
        // With these reports, the change that unfences the broker can also elect it.
        let report =
            || self.tell_controller(&self.inner.partitions.all(), 0, ControllerRequests::default());
        report();
        while replicator.tail_checks.delays_a_report(self.env().monotonic_ns()) {
            self.env().sleep(Duration::from_millis(20)).await;
        }
        report();
    }

    /// How many of this shard's replicas refuse to drop committed records that their leader lacks.
    #[must_use]
    pub fn diverged_replicas(&self) -> usize {
        self.inner.replicator.get().map_or(0, |it| it.refusals.count())
    }

    /// What the control thread watches of this shard; `None` on a single node.
    #[must_use]
    pub fn vitals(&self) -> Option<Vitals> {
        self.inner.replicator.get().map(|it| it.vitals.clone())
    }

    /// Whether this node is so sick that it leads nothing.
    #[must_use]
    pub fn is_sick(&self) -> bool {
        let replicator = self.inner.replicator.get();
        replicator.is_some_and(|it| !it.vitals.may_lead(it.image.0.borrow().version()))
    }

    /// Whether consumers may fetch from followers (KIP-392).
    #[must_use]
    pub fn serves_from_followers(&self) -> bool {
        self.inner.replicator.get().is_some_and(|it| it.serves_from_followers)
    }

    /// Whether the newest metadata has this node's replica of `id` in the ISR.
    pub(in crate::shard) fn is_in_sync(&self, id: TopicPartition) -> bool {
        let image = self.replicator().image.0.borrow();
        hosted(&image, id).is_some_and(|state| state.isr.contains(&image.node_id()))
    }

    /// Gives the open replicas the roles that a new image assigns.
    pub(super) fn follow_image(&self, image: &Arc<Image>) {
        if let Some(replicator) = self.inner.replicator.get() {
            let before = replicator.image.0.replace(image.clone());
            assert!(image.version() >= before.version(), "roles never follow older metadata");
            let is_fenced = |node: &NodeId| image.broker(*node).is_some_and(|it| it.is_fenced);
            let fenced = before.unfenced_brokers().into_iter().filter(is_fenced);
            let now_ns = self.env().monotonic_ns();
            replicator.fenced_ns.borrow_mut().extend(fenced.map(|node| (node, now_ns)));
            replicator.throttles.replace(Throttles::of(image));
            replicator.refusals.expire(image);
            replicator.missing_starts.expire(image);
            role_updates::update_roles(self, &before, image);
        }
    }

    /// The time since this shard saw `node` being fenced, if it has.
    #[must_use]
    pub fn time_since_fenced(&self, node: NodeId) -> Option<Duration> {
        let fenced_ns = *self.inner.replicator.get()?.fenced_ns.borrow().get(&node)?;
        let now_ns = self.env().monotonic_ns();
        assert!(fenced_ns <= now_ns, "the monotonic clock never goes back");
        Some(Duration::from_nanos(now_ns - fenced_ns))
    }

    /// Serves a connection that a follower has opened, once the follower has authenticated.
    pub(super) fn accept_follower(&self, incoming: crate::io::net::Incoming) {
        let Some(replicator) = self.inner.replicator.get() else { return };
        let (shard, network) = (self.clone(), replicator.options.network.clone());
        self.env().spawn(async move {
            if let Some(link) = network.accept(incoming).await {
                shard.serve_follower(link);
            }
        });
    }

    /// Serves a replication link that a follower has opened.
    pub fn serve_follower(&self, link: Rc<dyn Link>) {
        let Some(replicator) = self.inner.replicator.get() else { return };
        if replicator.downstreams.borrow().len() >= PEER_CONNECTIONS_MAX {
            return crate::io::link::warn_of_connection_limit();
        }
        let (shard, downstream) = (self.clone(), Downstream::new(self.clone(), link));
        replicator.downstreams.borrow_mut().push(downstream.clone());
        self.env().spawn(async move {
            downstream.run().await;
            shard.replicator().downstreams.borrow_mut().retain(|it| !Rc::ptr_eq(it, &downstream));
        });
    }

    /// Checks the links and the active replicas at every heartbeat interval.
    pub(super) async fn run_replication(self) {
        let mut before_ns = self.env().monotonic_ns();
        loop {
            let now_ns = self.env().monotonic_ns();
            // A stall of this shard is not the followers' lag.
            let elapsed_ms =
                ((now_ns - before_ns) / 1_000_000).min(CLOCK_STEP_MAX.subsec_millis().into());
            before_ns = now_ns;
            if let Some(floor) = self.replicator().vitals.expiry_floor() {
                self.inner.context.set_expiry_floor(floor);
            }
            // These states concern every replica, and other threads can begin them.
            if self.is_sick()
                || self.log_directories().iter().any(|it| it.volume.health().is_failed())
            {
                self.inner.partitions.all().iter().for_each(|it| it.mark_active());
            }
            let is_impaired = |at: &usize| impairments::of_directory(&self, *at).is_some();
            for at in (0..self.log_directories().len()).filter(is_impaired) {
                let all = self.inner.partitions.all();
                all.iter().filter(|it| it.directory() == at).for_each(|it| it.mark_active());
            }
            tick::run(&self, elapsed_ms).await;
            self.env().sleep(HEARTBEAT_INTERVAL).await;
        }
    }

    /// Sends `requests`, the faults of replicas, and the logs of partitions without a leader.
    fn tell_controller(
        &self,
        open: &[Rc<Partition<E>>],
        elapsed_ms: u64,
        mut requests: ControllerRequests,
    ) {
        let (replicator, image) = (self.replicator(), self.replicator().image());
        let remedies = replicator.faults.review(&image, &replicator.log_reports, &mut requests);
        for partition in &remedies.to_rebuild {
            replicator.repairs.schedule(partition, RepairKind::Rebuild, self);
        }
        if remedies.must_create {
            self.queue_reopening();
        }
        let idle = open.iter().filter(|it| !it.leads() && it.subscription().is_none());
        for partition in idle.filter(|it| !replicator.faults.has(it.id)) {
            let id = partition.id;
            let Some(state) = hosted(&image, id).filter(|it| it.leader == NO_LEADER) else {
                continue;
            };
            // No other replica copies the tail of an only one.
            let is_intact = if state.replicas.len() > 1 {
                replicator.tail_checks.has_intact_tail(partition)
            } else {
                Some(false)
            };
            if !replicator.tail_checks.delays_report_of(id, self.env().monotonic_ns()) {
                replicator.log_reports.add_open(&image, id, &partition.log(), is_intact);
            }
        }
        replicator.tail_checks.retain_leaderless(&image);
        replicator.log_reports.end_round(elapsed_ms, &mut requests);
        if !requests.partitions.is_empty() || !requests.logs.is_empty() {
            (replicator.options.controller)(requests);
        }
    }
}
