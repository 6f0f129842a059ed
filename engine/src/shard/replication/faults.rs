//! Replicas that may lack committed records (rules 4 and 6).
//!
//! Such a replica stops following at once. It asks the controller to take it out of the ISR and the
//! eligible replicas, and to begin a new leader epoch. The shard recreates or rebuilds the log only
//! after the metadata shows that change, so a crash cannot leave an empty replica electable.
//!
//! A missing directory stays missing while its partition has no leader. An empty one in its place
//! would look like a log that has come back, for example on a volume that was not mounted.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use super::{
    ControllerRequests, Loss, NewestImage, hosted, log_reports::LogReports, proofs::Proofs,
};
use crate::{
    error::{Error, Kind, Result},
    io::Env,
    log::{Interruption, LossMarker},
    meta::{Image, NO_LEADER, PartitionState, Topic},
    peer::control::{LOG_REPORT_LEVEL, PartitionAction, ReportedLog},
    planted::{Bug, is_planted},
    shard::{
        context::Context,
        partition::{Partition, events::FaultKind, table::Table},
    },
    types::{LeaderEpoch, NodeId, TopicPartition},
};

#[derive(Clone, Copy)]
struct Fault {
    kind: FaultKind,
    /// The last leader epoch in which the replica may have led or acknowledged.
    epoch: LeaderEpoch,
    /// The worst kind so far that takes acknowledged records. A later failure must not hide it.
    loss: Option<FaultKind>,
}

impl Fault {
    fn new(kind: FaultKind, epoch: LeaderEpoch) -> Self {
        Self { kind, epoch, loss: None }
    }

    fn add(&mut self, kind: FaultKind, epoch: LeaderEpoch) {
        if kind > self.kind {
            (self.kind, self.epoch) = (kind, epoch);
        }
        let is_loss =
            matches!(kind, FaultKind::Truncated | FaultKind::OldCopy | FaultKind::Missing);
        if is_loss && Some(kind) > self.loss {
            (self.loss, self.epoch) = (Some(kind), epoch);
        }
    }

    /// Whether even the last electable replica loses its eligibility.
    fn is_lost(self) -> bool {
        self.loss >= Some(FaultKind::OldCopy) && self.kind != FaultKind::Uncreated
    }

    /// Whether the partition depends on a truncated log, and does not wait for the others yet.
    fn needs_comparison(self, state: &PartitionState, own: NodeId) -> bool {
        self.loss == Some(FaultKind::Truncated)
            && state.replicas.len() > 1
            && state.depends_on(own)
            && state.suspect().is_none()
    }

    fn is_unreported(self, state: &PartitionState, own: NodeId) -> bool {
        // An unclean election may choose a replica that has lost its log.
        let is_lost = self.is_lost() && state.unclean_epoch <= Some(self.epoch);
        let can_be_spared = is_lost || !state.depends_on(own);
        state.leader_epoch == self.epoch
            || (state.is_electable(own) && can_be_spared)
            || self.needs_comparison(state, own)
    }

    fn report(self, state: &PartitionState, own: NodeId) -> PartitionAction {
        let leader_epoch = state.leader_epoch.0;
        match self.needs_comparison(state, own) {
            true => PartitionAction::Suspect { leader_epoch },
            false => PartitionAction::Disqualify { leader_epoch, is_empty: self.is_lost() },
        }
    }
}

/// The fault of a log whose end recovery may have dropped. A topic without fsync accepts that loss,
/// and older releases cannot compare logs.
fn lost_end(image: &Image, topic: &Topic) -> FaultKind {
    match topic.config.flush_messages <= 1 && image.protocol_level() >= LOG_REPORT_LEVEL {
        true => FaultKind::Truncated,
        false => FaultKind::Stale,
    }
}

/// What the faulty replicas need, now that the controller knows of them.
pub(super) struct Remedies<E: Env> {
    /// The corrupt logs that can be copied from their leaders.
    pub(super) to_rebuild: Vec<Rc<Partition<E>>>,
    /// Whether a missing directory may now be created.
    pub(super) must_create: bool,
}

/// The faults of one shard's replicas.
pub(in crate::shard) struct Faults<E: Env> {
    context: Rc<Context<E>>,
    partitions: Rc<Table<E>>,
    image: NewestImage,
    proofs: Rc<Proofs>,
    known: RefCell<BTreeMap<TopicPartition, Fault>>,
    /// Replicas that an election could choose at the start, and that have not been found yet.
    /// Each has the fault that its absence would be.
    expected: RefCell<BTreeMap<TopicPartition, FaultKind>>,
}

impl<E: Env> Faults<E> {
    pub(super) fn new(
        context: Rc<Context<E>>,
        partitions: Rc<Table<E>>,
        image: NewestImage,
        proofs: Rc<Proofs>,
    ) -> Self {
        Self {
            context,
            partitions,
            image,
            proofs,
            known: RefCell::default(),
            expected: RefCell::default(),
        }
    }

    pub(in crate::shard) fn has(&self, id: TopicPartition) -> bool {
        self.known.borrow().contains_key(&id)
    }

    /// A faulty replica leads only in a new epoch, and only if no other can.
    pub(super) fn may_lead(&self, id: TopicPartition, state: &PartitionState, own: NodeId) -> bool {
        self.known.borrow().get(&id).is_none_or(|fault| !fault.is_unreported(state, own))
    }

    pub(super) fn mark_found(&self, id: TopicPartition) {
        self.expected.borrow_mut().remove(&id);
    }

    pub(in crate::shard) fn clear(&self, id: TopicPartition) {
        self.known.borrow_mut().remove(&id);
    }

    /// Notes which replicas must be on disk, and which may have lost records.
    pub(in crate::shard) async fn expect_replicas(
        &self,
        mut loss: Loss,
        owned: impl Fn(&Topic) -> Vec<TopicPartition>,
        was_never_created: impl Fn(TopicPartition) -> bool,
    ) {
        let image = self.context.image().clone();
        let is_old_copy = loss == Loss::Any;
        if is_old_copy && self.context.id().0 == 0 {
            crate::notice!(
                "millrace: log.dirs are from an earlier run or another node, so their replicas \
                 lead only after they have caught up, or if no other replica has more committed \
                 records"
            );
        }
        let ending = if loss == Loss::None { Interruption::Kill } else { Interruption::PowerCut };
        for directory in self.context.directories() {
            directory.volume.hold_replicas(ending);
            match LossMarker::find(&directory.disk, &directory.path).await {
                Some(LossMarker::Any) => loss = Loss::Any,
                Some(LossMarker::Unflushed) if loss == Loss::None => loss = Loss::Unflushed,
                _ => {}
            }
        }
        let own = image.node_id();
        for topic in image.topics() {
            let is_stale =
                loss == Loss::Any || (loss == Loss::Unflushed && topic.config.flush_messages > 1);
            for id in owned(topic) {
                let Some(state) = hosted(&image, id) else { continue };
                let is_awaited = state.leader == NO_LEADER && state.emptied.contains(&own);
                if state.is_electable(own) || is_awaited {
                    let is_new = !is_awaited && was_never_created(id);
                    let kind = if is_new { FaultKind::Uncreated } else { FaultKind::Missing };
                    self.expected.borrow_mut().insert(id, kind);
                }
                if state.is_electable(own) && is_stale {
                    let kind =
                        if is_old_copy { FaultKind::OldCopy } else { lost_end(&image, topic) };
                    self.raise(id, kind);
                }
            }
        }
    }

    /// Whether a replica's directory was missing at the start and must not be created yet. It is
    /// not opened either if it appears, because it may be half copied or lack its journal.
    pub(in crate::shard) fn is_missing(&self, id: TopicPartition) -> bool {
        self.known.borrow().get(&id).is_some_and(|fault| fault.kind == FaultKind::Missing)
    }

    /// Refuses to create the directory of a replica that the controller takes for complete.
    pub(in crate::shard) fn refuse_missing(&self, name: &str, id: TopicPartition) -> Result<()> {
        let kind = self.expected.borrow().get(&id).copied();
        let Some(kind) = kind.filter(|_| !is_planted(Bug::TrustMissingReplica)) else {
            return Ok(());
        };
        self.raise(id, kind);
        let text = format!(
            "{name} is not in log.dirs, and is created empty once the partition has a leader; if \
             its volume is not mounted, mount it and restart the broker"
        );
        Err(Error::new(Kind::Retry, text))
    }

    /// Notes a fault of a replica, and ends its role.
    pub(in crate::shard) fn raise(&self, id: TopicPartition, kind: FaultKind) {
        let image = self.image.get();
        let Some(state) = hosted(&image, id) else { return };
        let mut known = self.known.borrow_mut();
        let is_new = !known.contains_key(&id);
        let epoch = state.leader_epoch;
        known.entry(id).or_insert(Fault::new(kind, epoch)).add(kind, epoch);
        drop(known);
        self.proofs.withdraw(id);
        if let Some(partition) = self.partitions.find(id).filter(|_| is_new) {
            partition.resign();
        }
    }

    /// A read has found corruption in the log of `partition`.
    pub(in crate::shard) fn report_damage(&self, partition: &Partition<E>, error: &Error) {
        // A read of a log that has been truncated since may fail without any corruption.
        let is_served =
            self.partitions.find(partition.id).is_some_and(|it| std::ptr::eq(&*it, partition));
        if !is_served {
            return;
        }
        if !self.has(partition.id) {
            let name = self.context.name_of(partition.id);
            crate::notice!(error: "millrace: {name} will be rebuilt if another replica is in \
                                   sync: {error}");
        }
        self.raise(partition.id, FaultKind::Damaged);
    }

    /// Raises the faults that only a log that was just opened shows.
    pub(super) fn check_recovered_log(&self, partition: &Partition<E>) {
        let (log, image) = (partition.log(), self.image.get());
        if let Some(topic) = image.topic_by_id(partition.id.topic).filter(|_| log.is_suspect()) {
            self.raise(partition.id, lost_end(&image, topic));
        }
        if hosted(&image, partition.id).is_some_and(|it| log.latest_epoch() > Some(it.leader_epoch))
        {
            let text = "its log has a leader epoch that the cluster has not reached";
            self.report_damage(partition, &Error::new(Kind::Corrupt, text));
        }
    }

    pub(super) fn check_log(&self, partition: &Rc<Partition<E>>) {
        let log = partition.log();
        if log.may_have_lost_its_end() {
            let kind = if log.is_corrupt() { FaultKind::Damaged } else { FaultKind::Offline };
            self.raise(partition.id, kind);
        } else if log.missing_start().is_some() {
            let image = self.image.get();
            let (state, own) = (hosted(&image, partition.id), image.node_id());
            if state.is_some_and(|it| it.is_electable(own) && !it.depends_on(own)) {
                self.raise(partition.id, FaultKind::Stale);
            }
        }
    }

    /// Reports the faults that the controller does not know, and clears those that are over.
    pub(super) fn review(
        &self,
        image: &Image,
        log_reports: &LogReports,
        requests: &mut ControllerRequests,
    ) -> Remedies<E> {
        let own = image.node_id();
        let mut remedies = Remedies { to_rebuild: Vec::new(), must_create: false };
        let known = self.known.borrow().clone();
        for (id, fault) in known {
            let Some(state) = hosted(image, id) else {
                self.mark_found(id);
                self.clear(id);
                continue;
            };
            if fault.is_unreported(state, own) {
                requests.push(id, fault.report(state, own));
                continue;
            }
            if fault.loss == Some(FaultKind::Truncated) {
                // A fault that outlasts the election must not ask for another one.
                self.known.borrow_mut().insert(id, Fault { loss: None, ..fault });
            }
            let has_other_leader = state.leader != own && state.leader != NO_LEADER;
            match (fault.kind, self.partitions.find(id)) {
                (FaultKind::Missing, _) if state.leader == NO_LEADER => {
                    log_reports.add(image, id, ReportedLog::Missing);
                }
                (FaultKind::Missing | FaultKind::Uncreated, _) => {
                    self.mark_found(id);
                    self.clear(id);
                    remedies.must_create = true;
                }
                (FaultKind::Damaged, Some(it)) if has_other_leader && !state.is_electable(own) => {
                    remedies.to_rebuild.push(it);
                }
                (kind, Some(it))
                    if kind < FaultKind::Damaged && !it.log().may_have_lost_its_end() =>
                {
                    self.clear(id);
                }
                _ => log_reports.add(image, id, ReportedLog::Unusable),
            }
        }
        remedies
    }

    /// Whether the controller does not know of a fault yet, or a directory is still to be created.
    pub(super) fn are_pending(&self) -> bool {
        let image = self.image.get();
        self.known.borrow().iter().any(|(id, fault)| {
            hosted(&image, *id).is_some_and(|state| {
                let awaits_creation = fault.kind == FaultKind::Uncreated
                    || (fault.kind == FaultKind::Missing && state.leader != NO_LEADER);
                awaits_creation || fault.is_unreported(state, image.node_id())
            })
        })
    }
}
