//! What the quorum's leader does: it admits members, commits the admin changes of all nodes, and
//! commits the decisions of `meta::controller`.
//!
//! Each change names the version that it was planned on. A new leader that has not yet applied all
//! committed entries, or a deposed one, can therefore do no harm.

use std::{rc::Rc, sync::Arc, time::Duration};

use super::{
    drains::drain_leaders,
    elections::Elections,
    founder::voters_needed,
    levels,
    metadata::Metadata,
    quorum::Quorum,
    shared::Shared,
    verdicts::{Waits, log_leaders},
    voters::Voters,
};
use crate::{
    group::OFFSETS_TOPIC,
    limits::{HEARTBEAT_INTERVAL, MAJORITY_HEARD},
    meta::{
        AUDIT_TOPIC, ControllerRun, Image, Record, Registration, SCHEMAS_TOPIC,
        controller::{Decisions, Liveness},
        replicated::decode_records,
    },
    peer::control::{Change, ControllerRequest, PartitionAction, PartitionRequest},
    txn::TRANSACTION_STATE_TOPIC,
    types::{LeaderEpoch, NodeId, PartitionIndex, TopicId, TopicPartition},
};

/// The inputs of a round that found nothing to do.
struct Settled {
    image: Arc<Image>,
    liveness: Vec<Liveness>,
    /// Whether a partition has no leader, so that reports of logs may change the result.
    has_elections: bool,
    has_rebalanced: bool,
}

pub(super) struct Controller {
    node: Rc<Shared>,
    quorum: Rc<Quorum>,
    metadata: Rc<Metadata>,
    /// The first metadata of a cluster that this node founds.
    converted: Vec<Record>,
    /// The last round, if it found nothing to do.
    settled: Option<Settled>,
    rebalanced_at: Duration,
    voters: Voters,
    elections: Elections,
}

impl Controller {
    pub(super) fn new(
        node: Rc<Shared>,
        quorum: Rc<Quorum>,
        metadata: Rc<Metadata>,
        converted: Vec<Record>,
    ) -> Self {
        let (rebalanced_at, voters) =
            (node.runtime().now(), Voters::new(node.clone(), quorum.clone()));
        let elections = Elections::new(node.clone());
        Self { node, quorum, metadata, converted, settled: None, rebalanced_at, voters, elections }
    }

    pub(super) async fn run(mut self) {
        let (runtime, mut seen) = (self.node.runtime().clone(), 0);
        loop {
            if !self.quorum.is_leader() {
                self.settled = None;
                self.node.set_waits(Waits::default());
            }
            runtime.wait_for(|| self.quorum.is_leader().then_some(())).await;
            let mut requests = Vec::new();
            // Changes of the members name no metadata version, so they need the current one.
            let has_caught_up = self.quorum.has_caught_up();
            for request in self.node.take_requests() {
                match request {
                    ControllerRequest::Join { .. } if !has_caught_up => {}
                    ControllerRequest::Join { member, address, is_controller } => {
                        self.voters.admit(member, address, is_controller);
                    }
                    ControllerRequest::Logs { is_old_copy, node, incarnation, reports } => {
                        let from = (NodeId(node), incarnation);
                        self.elections.note(&self.metadata.image(), from, is_old_copy, &reports);
                    }
                    other => requests.push(other),
                }
            }
            if self.is_founded().await {
                if has_caught_up {
                    self.voters.remove_departed(&self.metadata.image());
                }
                self.decide(&requests).await;
                let image = self.metadata.image();
                let change = self.node.take_change(image.version());
                if let Some((change, verdicts)) =
                    change.and_then(|it| self.elections.with_best_leaders(&image, it))
                    && self.commit(self.within_supported_level(change)).await
                {
                    log_leaders(&verdicts, &image);
                }
            }
            runtime.next_change(&mut seen, HEARTBEAT_INTERVAL).await;
        }
    }

    /// A new cluster stores nothing until the voters that its founding needs have joined. A second
    /// founder then never gets that far, and the founder's disk is not the only copy.
    async fn is_founded(&self) -> bool {
        if self.metadata.image().version() > 0 {
            return true;
        }
        let view = self.quorum.view();
        let voters = view.members.iter().filter(|it| it.is_voter).count();
        if voters >= voters_needed(self.node.founding(), self.node.first_voters().len()) {
            let level = [Record::ProtocolLevel(levels::at_founding(&self.node, &view))];
            self.commit(self.metadata.change(&[&level[..], &self.converted[..]].concat())).await;
        }
        self.metadata.image().version() > 0
    }

    /// Voids a change that raises the protocol level, if a member has stopped since it was planned.
    /// Its author then plans again, and refuses the command.
    fn within_supported_level(&self, change: Change) -> Change {
        let level = self.metadata.image().protocol_level();
        let supported = levels::of_members(&self.node, &self.quorum.view());
        let highest = supported.map_or(level, |it| it.level.max(level));
        let is_too_new = |it: &Record| matches!(it, Record::ProtocolLevel(new) if *new > highest);
        match decode_records(&change.records).is_ok_and(|records| records.iter().any(is_too_new)) {
            true => self.metadata.change(&[Record::ProtocolLevel(level)]),
            false => change,
        }
    }

    /// Returns whether the metadata has the change.
    async fn commit(&self, change: Change) -> bool {
        match self.metadata.after(&change) {
            None => false,
            Some(Err(error)) => {
                crate::notice!(error: "millrace: refusing a change: {error}");
                false
            }
            Some(Ok(planned)) => {
                drain_leaders(&self.node, &self.metadata.image(), planned.image()).await;
                let deposed =
                    self.node.runtime().wait_for(|| (!self.quorum.is_leader()).then_some(()));
                crate::io::race(self.quorum.write(change), deposed).await;
                // A new leader may have applied old changes instead.
                self.metadata.image().version() == planned.image().version()
            }
        }
    }

    async fn decide(&mut self, requests: &[ControllerRequest]) {
        let (image, peers) = (self.metadata.image(), self.node.peers().clone());
        // A controller that is cut off would propose to fence all others, and that change could
        // still be committed after the network has healed.
        let is_connected = self.node.hears_majority(MAJORITY_HEARD);
        let liveness = |it: &Registration| match peers.liveness(&it.peer_address, it.incarnation) {
            Liveness::Dead if !is_connected => Liveness::Unknown,
            other => other,
        };
        let states: Vec<_> = image.brokers().map(liveness).collect();
        let rebalance = self.is_rebalance_due();
        let settled = self.settled.as_ref().filter(|it| it.liveness == states);
        let is_current = |it: &Settled| {
            it.image.version() == image.version()
                && (!rebalance || (it.has_rebalanced && !it.has_elections))
        };
        if requests.is_empty() && settled.is_some_and(is_current) && !self.elections.take_due() {
            return;
        }
        let mut decisions = Decisions::new(&image, &liveness);
        if let Some(settled) = settled.filter(|it| !it.has_elections) {
            decisions.skip_topics_of(&settled.image);
        }
        requests.iter().for_each(|request| consider(&mut decisions, request));
        let audit = image.topic(AUDIT_TOPIC).filter(|it| image.is_audit_log(it));
        for topic in
            [image.topic(OFFSETS_TOPIC), image.topic(SCHEMAS_TOPIC), audit].iter().flatten()
        {
            decisions.grow(topic, self.node.options().config.cluster.offsets_replication_factor);
        }
        if let Some(topic) = image.topic(TRANSACTION_STATE_TOPIC) {
            decisions.grow(topic, self.node.options().config.transactions.topic_replication_factor);
        }
        self.elections.expire(&image);
        let reporters = self.elections.reporters(&image);
        let (records, verdicts) =
            decisions.finish(rebalance, &|id, it| self.elections.known_logs(id, it, &reporters));
        // The waits in old metadata, which a new controller still replays, are no news.
        let is_settled = records.is_empty() && self.quorum.has_caught_up();
        self.settled = is_settled.then(|| Settled {
            image: image.clone(),
            liveness: states,
            has_elections: !verdicts.is_empty(),
            has_rebalanced: rebalance,
        });
        if is_settled || (!records.is_empty() && self.commit(self.metadata.change(&records)).await)
        {
            log_leaders(&verdicts, &image);
            let waits = Waits::of(&verdicts);
            waits.log_changes(&self.node.waits(), &image);
            self.node.set_waits(waits);
        }
    }

    fn is_rebalance_due(&mut self) -> bool {
        let (now, cluster) = (self.node.runtime().now(), &self.node.options().config.cluster);
        let elapsed_s = (now - self.rebalanced_at).as_secs();
        let is_due = cluster.rebalance_interval_s.is_some_and(|interval_s| elapsed_s >= interval_s);
        if is_due {
            self.rebalanced_at = now;
        }
        is_due
    }
}

fn consider(decisions: &mut Decisions<'_>, request: &ControllerRequest) {
    match *request {
        ControllerRequest::Register(ref bytes) => {
            if let Ok([Record::BrokerChanged(broker)]) = decode_records(bytes).as_deref() {
                decisions.register(broker.clone());
            }
        }
        ControllerRequest::Unfence { node, incarnation, run } => {
            decisions.unfence(NodeId(node), incarnation, run);
        }
        ControllerRequest::Run { node, disk, incarnation, run: number } => {
            decisions.register_controller(ControllerRun {
                node: NodeId(node),
                disk,
                incarnation,
                number,
            });
        }
        ControllerRequest::Fence { node, incarnation } => {
            decisions.fence(NodeId(node), incarnation)
        }
        ControllerRequest::Partitions { node, incarnation, ref requests } => {
            if decisions.is_registered(NodeId(node), incarnation) {
                requests.iter().for_each(|it| consider_partition(decisions, NodeId(node), it));
            }
        }
        ControllerRequest::Join { .. }
        | ControllerRequest::Commit(_)
        | ControllerRequest::Logs { .. } => {}
    }
}

fn consider_partition(decisions: &mut Decisions<'_>, node: NodeId, request: &PartitionRequest) {
    let (topic, partition) = (TopicId(request.topic), PartitionIndex(request.partition));
    let id = TopicPartition { topic, partition };
    match request.action {
        PartitionAction::AlterIsr { partition_epoch, ref isr } => {
            let followers: Vec<_> = isr.iter().map(|(node, it)| (NodeId(*node), *it)).collect();
            decisions.alter_isr(id, node, partition_epoch, &followers);
        }
        PartitionAction::Disqualify { leader_epoch, is_empty } => {
            decisions.disqualify(id, node, LeaderEpoch(leader_epoch), is_empty);
        }
        PartitionAction::HandOver { partition_epoch, successor } => {
            decisions.hand_over(id, node, partition_epoch, NodeId(successor));
        }
        PartitionAction::Suspect { leader_epoch } => {
            decisions.suspect(id, node, LeaderEpoch(leader_epoch));
        }
    }
}
