//! The controller's part in elections that compare logs.
//!
//! Each replica of a partition without a leader reports its log again and again, so the reports
//! are only kept in memory. A report counts for one leader epoch and one incarnation.

use std::{collections::BTreeMap, rc::Rc, time::Duration};

use super::shared::Shared;
use crate::{
    limits::{LOG_REPORT_WAIT, UNCLEAN_LOG_REPORT_WAIT},
    meta::{
        Image, NO_LEADER, PartitionState, Record, Registration,
        controller::Verdicts,
        election::{Election, KnownLogs, ReplicaLog},
        replicated::{decode_records, encode_records},
    },
    peer::control::{Change, LOG_REPORT_LEVEL, LogReport, ReportedLog},
    types::{LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId, TopicPartition},
};

#[derive(Clone, Copy, PartialEq, Eq)]
struct Report {
    incarnation: u64,
    leader_epoch: LeaderEpoch,
    log: ReplicaLog,
    is_old_copy: bool,
}

/// A broker that runs, even if it is still starting, and whose release reports logs.
pub(super) struct Reporter {
    node: NodeId,
    is_sick: bool,
    /// When the controller first saw this incarnation.
    since: Duration,
}

pub(super) struct Elections {
    node: Rc<Shared>,
    /// Each replica's report, and when it first arrived.
    reports: BTreeMap<(TopicPartition, NodeId), (Report, Duration)>,
    /// The incarnation of each broker that has responded, and when it was first seen.
    seen: BTreeMap<NodeId, (u64, Duration)>,
    /// When the last wait for further reports ends.
    waits_until: Option<Duration>,
}

impl Elections {
    pub(super) fn new(node: Rc<Shared>) -> Self {
        Self { node, reports: BTreeMap::new(), seen: BTreeMap::new(), waits_until: None }
    }

    /// Keeps the reports of one broker about its own replicas.
    pub(super) fn note(
        &mut self,
        image: &Image,
        from: (NodeId, u64),
        is_old_copy: bool,
        reports: &[LogReport],
    ) {
        let ((node, incarnation), now) = (from, self.node.runtime().now());
        for &LogReport { topic, partition, leader_epoch, log } in reports {
            let id = TopicPartition { topic: TopicId(topic), partition: PartitionIndex(partition) };
            let leader_epoch = LeaderEpoch(leader_epoch);
            let report = Report { incarnation, leader_epoch, log: replica_log(log), is_old_copy };
            let is_new = self.reports.get(&(id, node)).is_none_or(|(known, _)| *known != report);
            if is_new && is_current(image, id, node, &report) {
                self.reports.insert((id, node), (report, now));
                self.waits_until = Some(now + UNCLEAN_LOG_REPORT_WAIT);
            }
        }
    }

    /// Forgets the reports of past leader epochs and incarnations.
    pub(super) fn expire(&mut self, image: &Image) {
        self.reports.retain(|(id, node), (report, _)| is_current(image, *id, *node, report));
        self.seen.retain(|node, _| image.has_broker(*node));
    }

    /// Whether new reports, or the end of a wait for them, may decide an election.
    pub(super) fn take_due(&mut self) -> bool {
        let (is_due, now) = (self.waits_until.is_some(), self.node.runtime().now());
        self.waits_until.take_if(|until| now >= *until || self.reports.is_empty());
        is_due
    }

    pub(super) fn reporters(&mut self, image: &Image) -> Vec<Reporter> {
        let (peers, now) = (self.node.peers(), self.node.runtime().now());
        let reporter = |broker: &Registration| {
            let heartbeat = peers.contact(&broker.peer_address)?.heartbeat?;
            let is_sick = peers.report(&broker.peer_address)?.is_sick;
            if heartbeat.node != broker.node.0 || heartbeat.max_level < LOG_REPORT_LEVEL {
                return None;
            }
            if self.seen.get(&broker.node).is_none_or(|it| it.0 != heartbeat.incarnation) {
                self.seen.insert(broker.node, (heartbeat.incarnation, now));
                self.waits_until = Some(now + UNCLEAN_LOG_REPORT_WAIT);
            }
            Some(Reporter { node: broker.node, is_sick, since: self.seen[&broker.node].1 })
        };
        image.brokers().filter_map(reporter).collect()
    }

    pub(super) fn known_logs(
        &self,
        id: TopicPartition,
        state: &PartitionState,
        reporters: &[Reporter],
    ) -> KnownLogs {
        let (mut known, mut newest) = (KnownLogs::default(), None);
        for node in &state.replicas {
            let found = self.reports.get(&(id, *node));
            if let Some((report, at)) = found.filter(|it| it.0.leader_epoch == state.leader_epoch) {
                known.reported.push((*node, report.log));
                known.old_copies.extend(report.is_old_copy.then_some(*node));
                newest = newest.max(Some(*at));
            }
        }
        let now = self.node.runtime().now();
        for reporter in reporters.iter().filter(|it| state.replicas.contains(&it.node)) {
            if !reporter.is_sick && newest.is_none_or(|at| now < at + LOG_REPORT_WAIT) {
                known.awaited.push(reporter.node);
            }
            // A broker that starts long after the others' reports gets the whole wait too.
            if newest.is_none_or(|at| now < at.max(reporter.since) + UNCLEAN_LOG_REPORT_WAIT) {
                known.responding.push(reporter.node);
            }
        }
        known
    }

    /// The node that plans an operator's unclean election knows no logs, so the controller chooses
    /// those leaders again. Returns `None` while it waits for reports. The author then retries.
    pub(super) fn with_best_leaders(
        &mut self,
        image: &Image,
        change: Change,
    ) -> Option<(Change, Verdicts)> {
        let mut verdicts = Verdicts::new();
        let records = decode_records(&change.records).ok();
        let Some(mut records) = records.filter(|_| change.base_version == image.version()) else {
            return Some((change, verdicts));
        };
        self.expire(image);
        let (alive, reporters) = (image.unfenced_brokers(), self.reporters(image));
        for record in &mut records {
            let Record::PartitionsChanged { id, changes } = record else { continue };
            let Some(topic) = image.topic_by_id(*id) else { continue };
            for (index, planned) in changes.iter_mut().filter(|it| it.1.leader != NO_LEADER) {
                let partition = PartitionIndex(index.cast_signed());
                let stored = topic.partition(partition).filter(|it| it.leader == NO_LEADER);
                let Some(mut state) = stored.cloned() else { continue };
                let id = TopicPartition { topic: topic.id, partition };
                let logs = &self.known_logs(id, &state, &reporters);
                let election = Election { image, topic, alive: &alive, logs, allows_unclean: true };
                verdicts.push((id, election.decide(&state).apply(&mut state)));
                planned.leader = Some(state.leader).filter(|leader| *leader != NO_LEADER)?;
                (planned.isr, planned.eligible) = (state.isr, state.eligible);
                (planned.emptied, planned.unclean_epoch) = (state.emptied, state.unclean_epoch);
            }
        }
        Some((Change { records: encode_records(&records), ..change }, verdicts))
    }
}

fn is_current(image: &Image, id: TopicPartition, node: NodeId, report: &Report) -> bool {
    let state = image.topic_by_id(id.topic).and_then(|topic| topic.partition(id.partition));
    image.broker(node).is_some_and(|broker| broker.incarnation == report.incarnation)
        && state
            .is_some_and(|it| it.leader_epoch == report.leader_epoch && it.replicas.contains(&node))
}

fn replica_log(reported: ReportedLog) -> ReplicaLog {
    match reported {
        ReportedLog::Unusable => ReplicaLog::Unusable,
        ReportedLog::Missing => ReplicaLog::Missing,
        ReportedLog::Present {
            last_epoch,
            start,
            requested_start,
            end,
            committed,
            earlier_epochs,
            has_intact_tail,
            has_recorded_start,
        } => ReplicaLog::Present {
            last_epoch: last_epoch.map(LeaderEpoch),
            start: Offset(start),
            requested_start: Offset(requested_start),
            end: Offset(end),
            committed: Offset(committed),
            earlier_epochs: earlier_epochs
                .map(|it| it.map(|(epoch, end)| (LeaderEpoch(epoch), Offset(end)))),
            has_intact_tail,
            has_recorded_start,
        },
    }
}
