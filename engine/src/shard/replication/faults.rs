//! Replicas that may lack committed records (rules 4 and 6).
//!
//! Such a replica stops following at once. It asks the controller to take it out of the ISR and the
//! eligible replicas, and to begin a new leader epoch. The shard recreates or rebuilds the log only
//! after the metadata shows that change, so a crash cannot leave an empty replica electable.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};

use super::{ControllerRequests, Loss, TableChanges, hosted, repair::RepairKind};
use crate::{
    error::{Error, Kind, Result},
    io::Env,
    log::{Interruption, LossMarker},
    meta::{Image, NO_LEADER, PartitionState},
    peer::control::PartitionAction,
    planted::{Bug, is_planted},
    shard::{
        Shard,
        partition::{Partition, events::FaultKind},
    },
    types::{LeaderEpoch, NodeId, TopicPartition},
};

#[derive(Clone, Copy)]
struct Fault {
    kind: FaultKind,
    /// The last leader epoch in which the replica may have led or acknowledged.
    epoch: LeaderEpoch,
}

impl Fault {
    fn is_unreported(self, state: &PartitionState, own: NodeId) -> bool {
        // If every replica is empty, the controller elects one of them all the same.
        let is_missing = self.kind == FaultKind::Missing && state.unclean_epoch <= Some(self.epoch);
        let can_be_spared = is_missing || !state.depends_on(own);
        state.leader_epoch == self.epoch || (state.is_electable(own) && can_be_spared)
    }
}

/// The faults of one shard's replicas.
#[derive(Default)]
pub(super) struct Faults {
    known: RefCell<BTreeMap<TopicPartition, Fault>>,
    /// Replicas that were electable at the start and have not been found yet.
    expected: RefCell<BTreeSet<TopicPartition>>,
}

impl Faults {
    pub(super) fn has(&self, id: TopicPartition) -> bool {
        self.known.borrow().contains_key(&id)
    }

    /// A faulty replica leads only in a new epoch, and only if no other can.
    pub(super) fn may_lead(&self, id: TopicPartition, state: &PartitionState, own: NodeId) -> bool {
        self.known.borrow().get(&id).is_none_or(|fault| !fault.is_unreported(state, own))
    }

    pub(super) fn mark_found(&self, id: TopicPartition) {
        self.expected.borrow_mut().remove(&id);
    }

    pub(super) fn clear(&self, id: TopicPartition) {
        self.known.borrow_mut().remove(&id);
    }
}

impl<E: Env> Shard<E> {
    /// Notes which replicas must be on disk, and which may have lost records.
    pub(in crate::shard) async fn expect_replicas(&self) {
        let (replicator, image) = (self.replicator(), self.image());
        let mut loss = replicator.options.history.loss;
        if loss == Loss::Any && self.id().0 == 0 {
            crate::notice!(
                "millrace: log.dirs are a copy from an earlier run, so their replicas lead only \
                 after they have caught up, or if no other replica can"
            );
        }
        let ending = if loss == Loss::None { Interruption::Kill } else { Interruption::PowerCut };
        for directory in self.log_directories() {
            directory.volume.hold_replicas(ending);
            match LossMarker::find(&directory.disk, &directory.path).await {
                Some(LossMarker::Any) => loss = Loss::Any,
                Some(LossMarker::Unflushed) if loss == Loss::None => loss = Loss::Unflushed,
                _ => {}
            }
        }
        for topic in image.topics() {
            let is_electable =
                |id: &_| hosted(&image, *id).is_some_and(|it| it.is_electable(image.node_id()));
            for id in self.owned(topic).filter(is_electable) {
                replicator.faults.expected.borrow_mut().insert(id);
                if loss == Loss::Any || (loss == Loss::Unflushed && topic.config.flush_messages > 1)
                {
                    self.raise_fault(id, FaultKind::Stale);
                }
            }
        }
    }

    /// Refuses to create the directory of a replica that the controller takes for complete.
    pub(in crate::shard) fn refuse_missing_replica(
        &self,
        name: &str,
        id: TopicPartition,
    ) -> Result<()> {
        let replicator =
            self.inner.replicator.get().filter(|_| !is_planted(Bug::TrustMissingReplica));
        if !replicator.is_some_and(|it| it.faults.expected.borrow().contains(&id)) {
            return Ok(());
        }
        self.raise_fault(id, FaultKind::Missing);
        let text = format!(
            "{name} is not in log.dirs, so it is created empty and copied from its leader, if \
             another replica has it"
        );
        Err(Error::new(Kind::Retry, text))
    }

    /// Notes a fault of a replica, and ends its role. It does nothing on a single node.
    pub(in crate::shard) fn raise_fault(&self, id: TopicPartition, kind: FaultKind) {
        let Some(replicator) = self.inner.replicator.get() else { return };
        let image = replicator.image();
        let Some(state) = hosted(&image, id) else { return };
        let mut known = replicator.faults.known.borrow_mut();
        let is_new = !known.contains_key(&id);
        let fault = known.entry(id).or_insert(Fault { kind, epoch: state.leader_epoch });
        if kind > fault.kind {
            *fault = Fault { kind, epoch: state.leader_epoch };
        }
        drop(known);
        if let Some(partition) = self.find(id).filter(|_| is_new) {
            partition.resign();
        }
    }

    /// A read has found corruption in the log of `partition`.
    pub(in crate::shard) fn report_damage(&self, partition: &Partition<E>, error: &Error) {
        // A read of a log that has been truncated since may fail without any corruption.
        let is_served = self.find(partition.id).is_some_and(|it| std::ptr::eq(&*it, partition));
        let Some(replicator) = self.inner.replicator.get().filter(|_| is_served) else { return };
        if !replicator.faults.has(partition.id) {
            let name = self.name_of(partition.id);
            crate::notice!(error: "millrace: {name} will be rebuilt if another replica is in \
                                   sync: {error}");
        }
        self.raise_fault(partition.id, FaultKind::Damaged);
    }

    /// Raises the faults that only a log that was just opened shows.
    pub(super) fn check_recovered_log(&self, partition: &Partition<E>) {
        let (log, image) = (partition.log(), self.replicator().image());
        if log.is_suspect() {
            self.raise_fault(partition.id, FaultKind::Stale);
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
            self.raise_fault(partition.id, kind);
        }
    }

    /// Reports the faults that the controller does not know, and repairs the others.
    pub(super) fn check_faults(&self, image: &Image, requests: &mut ControllerRequests) {
        let (faults, own) = (&self.replicator().faults, image.node_id());
        let mut must_create = false;
        let known = faults.known.borrow().clone();
        for (id, fault) in known {
            let Some(state) = hosted(image, id) else {
                faults.mark_found(id);
                faults.clear(id);
                continue;
            };
            if fault.is_unreported(state, own) {
                let (leader_epoch, is_empty) =
                    (state.leader_epoch.0, fault.kind == FaultKind::Missing);
                requests.push(id, PartitionAction::Disqualify { leader_epoch, is_empty });
                continue;
            }
            let has_other_leader = state.leader != own && state.leader != NO_LEADER;
            match (fault.kind, self.find(id)) {
                (FaultKind::Missing, _) => {
                    faults.mark_found(id);
                    faults.clear(id);
                    must_create = true;
                }
                (FaultKind::Damaged, Some(it)) if has_other_leader && !state.is_electable(own) => {
                    self.schedule_repair(&it, RepairKind::Rebuild);
                }
                (FaultKind::Stale | FaultKind::Offline, Some(it))
                    if !it.log().may_have_lost_its_end() =>
                {
                    faults.clear(id);
                }
                _ => {}
            }
        }
        if must_create {
            self.queue_reopening();
        }
    }

    /// Completes when the controller knows of every fault, so that the broker may be unfenced.
    pub async fn faults_reported(&self) {
        let Some(replicator) = self.inner.replicator.get() else { return };
        let is_pending = || {
            let (image, known) = (replicator.image(), replicator.faults.known.borrow());
            known.iter().any(|(id, fault)| {
                let is_unreported = |state| fault.is_unreported(state, image.node_id());
                fault.kind == FaultKind::Missing || hosted(&image, *id).is_some_and(is_unreported)
            })
        };
        while is_pending() {
            self.env().sleep(Duration::from_millis(20)).await;
        }
    }
}
