//! Feeds the node's `health`, and hands the quorum over if the node is sick or its disk is full.
//!
//! A sick node may be unable to store the quorum's log. It copies the controller's metadata into
//! memory instead, so that it can still tell clients where the leaders are.

use std::{path::PathBuf, rc::Rc, time::Duration};

use super::{
    health::Observation,
    quorum::{Member, Quorum, QuorumView},
    shared::Shared,
};
use crate::{
    io::Disk,
    limits::{
        COMMAND_TIMEOUT, CONTROLLER_RETRY, HANDOVER_RETRY, METADATA_COPY_BYTES_PER_MS,
        RECENTLY_HEARD, SPACE_CHECK_INTERVAL,
    },
    peer::control::HealthReport,
    planted::{AnyBug, is_planted},
};

pub(super) struct Watchdog {
    node: Rc<Shared>,
    may_hand_over_at: Duration,
    may_ask_at: Duration,
}

impl Watchdog {
    pub(super) fn new(node: Rc<Shared>) -> Self {
        Self { node, may_hand_over_at: Duration::ZERO, may_ask_at: Duration::ZERO }
    }

    /// Judges a node that has joined its cluster.
    pub(super) fn check(&mut self, quorum: &Rc<Quorum>, view: &QuorumView) {
        if is_planted(AnyBug::KeepQuorumWhenSick) && quorum.is_leader() {
            return;
        }
        self.copy_metadata();
        let (node, peers) = (&self.node, self.node.peers());
        let sees_common_stall = self.sees_common_stall(view);
        let is_common = sees_common_stall || peers.reports().iter().any(|it| it.sees_common_stall);
        let report = node.health().check(Observation {
            now: node.runtime().now(),
            quorum_write: quorum.write_in_progress(),
            version: node.metadata().map_or(0, |metadata| metadata.image().version()),
            quorum_version: self.quorum_version(view),
            can_be_replaced: !is_common && node.hears_majority(RECENTLY_HEARD),
            is_fenced: node.registration().is_none_or(|it| it.is_fenced),
        });
        peers.set_own_report(HealthReport { sees_common_stall, ..report });
        node.options().status.set_health(report.is_sick, node.health().is_stale());
        if report.is_sick || report.is_full {
            self.hand_over(quorum, view, report);
        }
    }

    /// Only nodes with the controller role hear all others, so the rest rely on their reports.
    fn sees_common_stall(&self, view: &QuorumView) -> bool {
        let are_most_stalled = |addresses: Vec<&str>| {
            let reports = || addresses.iter().filter_map(|it| self.node.peers().report(it));
            reports().filter(|report| report.is_stalled).count() * 2 > reports().count()
        };
        let image = self.node.metadata().map(|metadata| metadata.image());
        let brokers = image.iter().flat_map(|image| image.brokers());
        let voters = view.members.iter().filter(|member| member.is_voter);
        self.node.options().config.cluster.is_controller
            && (are_most_stalled(brokers.map(|it| it.peer_address.as_str()).collect())
                || are_most_stalled(voters.map(|it| it.address.as_str()).collect()))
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
