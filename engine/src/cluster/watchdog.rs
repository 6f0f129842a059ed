//! Feeds the node's `health`, and hands the quorum over if the node is sick or its disk is full.
//!
//! A sick node may be unable to store the quorum's log. It copies the controller's metadata into
//! memory instead, so that it can still tell clients where the leaders are.

use std::{path::PathBuf, rc::Rc, time::Duration};

use super::{
    health::Observation,
    impairments::Impairments,
    quorum::{Member, Quorum, QuorumView},
    shared::Shared,
    slow_disks::Thresholds,
};
use crate::{
    io::Disk,
    limits::{
        COMMAND_TIMEOUT, CONTROLLER_RETRY, CUT_OFF_REDIRECT, HANDOVER_RETRY,
        METADATA_COPY_BYTES_PER_MS, RECENTLY_HEARD, SPACE_CHECK_INTERVAL, STALL_MIN,
    },
    peer::control::HealthReport,
    planted::{Bug, is_planted},
};

pub(super) struct Watchdog {
    node: Rc<Shared>,
    impairments: Impairments,
    may_hand_over_at: Duration,
    may_ask_at: Duration,
    /// A metadata version, and whether it has a partition that needs this node.
    needed: (u64, bool),
    /// Whether the hosts of most voters have fallen silent, and have not answered since.
    is_cut_off: bool,
    /// When this node began to send its clients away because of that.
    redirected_at: Option<Duration>,
}

impl Watchdog {
    pub(super) fn new(node: Rc<Shared>) -> Self {
        let (may_hand_over_at, may_ask_at, needed, is_cut_off, redirected_at) = Default::default();
        let cluster = &node.options().config.cluster;
        let impairments = Impairments::new(Thresholds {
            commit: Duration::from_millis(cluster.slow_commit_ms),
            lasting: Duration::from_millis(cluster.blocking_max_ms).max(STALL_MIN),
        });
        Self { node, impairments, may_hand_over_at, may_ask_at, needed, is_cut_off, redirected_at }
    }

    /// Judges a node that has joined its cluster.
    pub(super) fn check(&mut self, quorum: &Rc<Quorum>, view: &QuorumView) {
        if is_planted(Bug::KeepQuorumWhenSick) && quorum.is_leader() {
            return;
        }
        self.copy_metadata();
        let has_majority = self.node.hears_majority(RECENTLY_HEARD);
        let (is_needed, redirects) = (self.is_needed(), self.redirects(view, has_majority));
        let (node, peers) = (&self.node, self.node.peers());
        let common_stall = self.of_most_nodes(view, |it| Duration::from(it.stall));
        let sees_common_stall = self.of_most_nodes(view, |it| it.is_stalled);
        let reported = peers.reports().into_iter().map(|it| it.common_stall.into());
        let had_given_up = node.has_given_up();
        let report = node.health().check(Observation {
            now: node.runtime().now(),
            quorum_write: quorum.write_in_progress(),
            last_quorum_write: quorum.last_write_time(),
            version: node.metadata().map_or(0, |metadata| metadata.image().version()),
            quorum_version: self.quorum_version(view),
            common_stall: reported.fold(common_stall, Duration::max),
            has_majority,
            is_needed,
            is_fenced: node.registration().is_none_or(|it| it.is_fenced),
        });
        let common_stall = common_stall.into();
        peers.set_own_report(HealthReport { sees_common_stall, common_stall, ..report });
        node.options().status.set_health(report.is_sick, node.health().is_stale(), redirects);
        if node.has_given_up() != had_given_up {
            node.runtime().notify();
        }
        if report.is_sick || report.is_full {
            self.hand_over(quorum, view, report);
        }
        self.check_disks();
    }

    fn check_disks(&mut self) {
        let (node, runtime) = (&self.node, self.node.runtime());
        let (own, loads) = (node.options().member.node.0, node.peers().readings().disk_loads());
        let (now, health) = ((runtime.now(), runtime.monotonic_ns()), node.health());
        let peers = loads.of_others(own, now.0);
        let load = self.impairments.check(now, health.shards(), &peers, |it| health.is_hung(it));
        loads.publish(load.map(|it| (own, it)), node.options().config.cluster.is_controller);
    }

    /// The value that most brokers or most voters reach. Only nodes with the controller role hear
    /// all others, so the rest rely on their reports.
    fn of_most_nodes<T: Copy + Default + Ord>(
        &self,
        view: &QuorumView,
        value: impl Fn(HealthReport) -> T,
    ) -> T {
        if !self.node.options().config.cluster.is_controller {
            return T::default();
        }
        let median = |addresses: Vec<&str>| {
            let reports = addresses.iter().filter_map(|it| self.node.peers().report(it));
            let mut values: Vec<_> = reports.map(&value).collect();
            values.sort_unstable();
            values.get(values.len().saturating_sub(1) / 2).copied().unwrap_or_default()
        };
        let image = self.node.metadata().map(|metadata| metadata.image());
        let brokers = image.iter().flat_map(|image| image.brokers());
        let voters = view.members.iter().filter(|member| member.is_voter);
        median(brokers.map(|it| it.peer_address.as_str()).collect())
            .max(median(voters.map(|it| it.address.as_str()).collect()))
    }

    /// Whether the node may have a healthy disk, or has a replica that leads or that the minimum
    /// ISR needs. The partitions are checked only while it is sick.
    fn is_needed(&mut self) -> bool {
        let has_one_disk = self.node.options().config.log_dirs.len() == 1;
        let is_in_doubt = has_one_disk && self.node.peers().own_report().is_sick;
        let Some(metadata) = self.node.metadata().filter(|_| is_in_doubt) else { return true };
        let (image, own) = (metadata.image(), self.node.options().member.node);
        if self.needed.0 != image.version() {
            let is_needed = image.topics().any(|topic| {
                topic.partitions.iter().filter(|it| it.replicas.contains(&own)).any(|state| {
                    let others = state.isr.iter().filter(|node| **node != own).count();
                    state.leader == own || others < state.min_isr(topic.config.min_insync_replicas)
                })
            });
            self.needed = (image.version(), is_needed);
        }
        self.needed.1
    }

    /// Whether to send clients to other brokers. A leader that hears neither most voters nor a
    /// follower has probably been replaced. The others may be down instead, so this ends soon.
    fn redirects(&mut self, view: &QuorumView, has_majority: bool) -> bool {
        let voters = || view.members.iter().filter(|member| member.is_voter);
        let silent = voters().filter(|it| self.node.peers().has_silent_host(&it.address)).count();
        self.is_cut_off = silent * 2 > voters().count() || (self.is_cut_off && !has_majority);
        let now = self.node.runtime().now();
        if !self.is_cut_off {
            self.redirected_at = None;
        } else if self.redirected_at.is_none() && self.node.health().has_blocked_leader() {
            crate::notice!(
                "millrace: this node is cut off from most voters, so it sends its clients to \
                 other brokers for {CUT_OFF_REDIRECT:?}; check the network"
            );
            self.redirected_at = Some(now);
        }
        self.redirected_at.is_some_and(|at| now < at + CUT_OFF_REDIRECT)
    }

    fn copy_metadata(&mut self) {
        let (peers, now) = (self.node.peers(), self.node.runtime().now());
        let offered = peers.take_metadata();
        let Some(metadata) = self.node.metadata().filter(|_| peers.own_report().is_sick) else {
            return;
        };
        if let Some((version, records)) = offered {
            let pause_ms = records.len() as u64 / METADATA_COPY_BYTES_PER_MS;
            self.may_ask_at = now + Duration::from_millis(pause_ms);
            if let Err(error) = metadata.install(version, &records) {
                crate::notice!(error: "millrace: cannot use the controller's metadata: {error}");
                self.may_ask_at = now + COMMAND_TIMEOUT;
            }
        }
        let version = metadata.image().version();
        if now >= self.may_ask_at && peers.reports().iter().any(|it| it.metadata_version > version)
        {
            self.may_ask_at = now + CONTROLLER_RETRY * 2;
            peers.ask_for_metadata(version);
        }
    }

    /// The metadata version of the quorum's leader or, if that is out of reach, of another voter.
    fn quorum_version(&self, view: &QuorumView) -> u64 {
        let version = |it: &Member| Some(self.node.peers().report(&it.address)?.metadata_version);
        let leader = view.members.iter().find(|member| Some(member.id) == view.leader);
        let voters = view.members.iter().filter(|member| member.is_voter);
        leader.and_then(version).or_else(|| voters.filter_map(version).max()).unwrap_or(0)
    }

    fn hand_over(&mut self, quorum: &Rc<Quorum>, view: &QuorumView, own: HealthReport) {
        let (node, now) = (&self.node, self.node.runtime().now());
        if !quorum.is_leader() || now < self.may_hand_over_at {
            return;
        }
        let is_better =
            |it: HealthReport| !it.is_stalled && !it.is_sick && (own.is_sick || !it.is_full);
        let can_lead = |it: &&Member| {
            it.is_voter
                && !node.is_removed_voter(it.id.node)
                && node.peers().report(&it.address).is_some_and(is_better)
                && quorum.lag_of(it.id) == Some(0)
        };
        if let Some(&Member { id, .. }) = view.members.iter().find(can_lead) {
            self.may_hand_over_at = now + HANDOVER_RETRY;
            let quorum = quorum.clone();
            node.runtime().spawn(async move { quorum.transfer_to(id).await });
        }
    }
}

/// Keeps the node's health informed of whether a log directory is full.
pub(super) async fn watch_space<D: Disk>(node: Rc<Shared>, disk: D, dirs: Vec<PathBuf>) {
    loop {
        // Clearing the state takes more space than setting it, so that leaders do not flap.
        let eighths = if node.health().is_full() { 12 } else { 9 };
        let mut is_full = false;
        for dir in &dirs {
            let Ok(space) = disk.space(dir).await else { continue };
            is_full |= space.usable_bytes < space.headroom_bytes() / 8 * eighths;
        }
        node.health().set_full(is_full);
        node.runtime().sleep(SPACE_CHECK_INTERVAL).await;
    }
}
