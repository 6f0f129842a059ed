//! Schedules the repairs of followers' logs: a truncation, or a new and empty log (rule 5).
//!
//! They are carried out in the queue of changes to the partition table.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use super::{
    NewestImage, TableChanges, copy_limits::CopyLimits, faults::Faults, hosted, proofs::Proofs,
};
use crate::{
    io::Env,
    limits::REPAIRS_AT_ONCE,
    meta::NO_LEADER,
    shard::{
        context::Context,
        partition::{Partition, events::FaultKind},
        sync::signal::Signal,
    },
    types::{LeaderEpoch, Offset, TopicPartition},
};

const KEPT: &str = "they are set aside until they are known to be safe or deleted, and \
                    `millrace log set-aside list` shows them";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::shard) enum RepairKind {
    /// Removes the records from this offset on.
    Truncate(Offset),
    /// Removes the log, and begins an empty one at this offset.
    Restart(Offset),
    /// Sets a corrupt log aside, and begins an empty one.
    Rebuild,
}

/// A repair, and the leader epoch in which it was decided. Another leader may decide otherwise.
#[derive(Clone, Copy)]
struct Repair(RepairKind, LeaderEpoch);

/// The repairs that one shard's followers wait for.
pub(in crate::shard) struct Repairs<E: Env> {
    context: Rc<Context<E>>,
    image: NewestImage,
    proofs: Rc<Proofs>,
    faults: Rc<Faults<E>>,
    scheduled: RefCell<BTreeMap<TopicPartition, Repair>>,
    copy_limits: CopyLimits,
    has_set_aside: Signal,
}

impl<E: Env> Repairs<E> {
    pub(super) fn new(
        context: Rc<Context<E>>,
        image: NewestImage,
        proofs: Rc<Proofs>,
        faults: Rc<Faults<E>>,
    ) -> Self {
        let (scheduled, copy_limits, has_set_aside) = Default::default();
        Self { context, image, proofs, faults, scheduled, copy_limits, has_set_aside }
    }

    pub(in crate::shard) fn faults(&self) -> &Faults<E> {
        &self.faults
    }

    pub(super) fn has(&self, id: TopicPartition) -> bool {
        self.scheduled.borrow().contains_key(&id)
    }

    /// Ends a follower's role, and has `queue` carry out the repair.
    pub(in crate::shard) fn schedule(
        &self,
        partition: &Partition<E>,
        kind: RepairKind,
        queue: &impl TableChanges,
    ) {
        let (id, offsets) = (partition.id, partition.log().offsets());
        if let RepairKind::Truncate(to) = kind {
            assert!(to < offsets.log_end(), "a truncation removes records");
        }
        let image = self.image.get();
        let Some(state) = hosted(&image, id) else { return };
        let is_outdated =
            partition.subscription().is_some() && partition.epoch() < state.leader_epoch;
        partition.resign();
        if is_outdated {
            return;
        }
        assert!(!partition.leads(), "a log that awaits its repair takes no writes");
        let discards =
            matches!(kind, RepairKind::Restart(_)) && offsets.log_start() < offsets.log_end();
        if discards && state.is_electable(image.node_id()) {
            return self.faults.raise(id, FaultKind::Stale);
        }
        if let RepairKind::Restart(start) = kind
            && partition.tier().gate().defers_restart(start)
        {
            return;
        }
        let mut repairs = self.scheduled.borrow_mut();
        if repairs.is_empty() {
            queue.queue_repairs();
        }
        repairs.insert(id, Repair(kind, state.leader_epoch));
    }

    /// The partitions of the next round of repairs.
    pub(in crate::shard) fn next_round(&self) -> Vec<TopicPartition> {
        self.scheduled.borrow().keys().take(REPAIRS_AT_ONCE).copied().collect()
    }

    pub(in crate::shard) fn copy_limits(&self) -> &CopyLimits {
        &self.copy_limits
    }

    /// The signal that a repair has set records aside.
    pub(in crate::shard) fn has_set_aside(&self) -> &Signal {
        &self.has_set_aside
    }

    /// Whether a follower must wait for free space, or until more of its old log has been deleted.
    pub(super) fn pauses_copy(&self, partition: &Partition<E>) -> bool {
        (self.copy_limits.is_reached(partition) && self.is_behind(partition.id))
            || self.lacks_space(partition)
    }

    /// Whether a replica that a reassignment adds would take the space of the other partitions.
    fn lacks_space(&self, partition: &Partition<E>) -> bool {
        let directory = &self.context.directories()[partition.directory()];
        let Some(space) = directory.volume.watch_scarce_space(&directory.path) else {
            return false;
        };
        let image = self.image.get();
        let lacks_space = hosted(&image, partition.id)
            .is_some_and(|state| state.adding.contains(&image.node_id()))
            && self.is_behind(partition.id)
            && !space.admits_copy(partition.log().size_bytes());
        if lacks_space && directory.volume.note_paused_copy() {
            crate::notice!(
                "millrace: {} has only {} MiB free, so reassignments to it are paused; free disk \
                 space, or run `millrace cluster reassign --cancel`",
                directory.path.display(),
                space.usable_bytes >> 20
            );
        }
        lacks_space
    }

    /// Whether this node has a replica of `id` that is not in the ISR.
    pub(in crate::shard) fn is_behind(&self, id: TopicPartition) -> bool {
        let image = self.image.get();
        hosted(&image, id).is_some_and(|state| !state.isr.contains(&image.node_id()))
    }

    /// Takes the repair of `id` off the schedule. It is `None` if its leader epoch has ended.
    pub(in crate::shard) fn take(&self, id: TopicPartition) -> Option<RepairKind> {
        let Repair(kind, epoch) = self.scheduled.borrow_mut().remove(&id)?;
        hosted(&self.image.get(), id).is_some_and(|it| it.leader_epoch == epoch).then_some(kind)
    }

    /// Whether this node's replica is not electable and another replica leads.
    pub(in crate::shard) fn is_replaceable(&self, id: TopicPartition) -> bool {
        let image = self.image.get();
        let own = image.node_id();
        hosted(&image, id)
            .is_some_and(|it| !it.is_electable(own) && it.leader != own && it.leader != NO_LEADER)
    }

    /// Whether the records that a follower's repair removes may be the last copy of committed ones.
    pub(in crate::shard) fn must_keep_records(&self, id: TopicPartition) -> bool {
        self.proofs.is_unproven(id)
    }

    pub(in crate::shard) fn report(&self, partition: &Partition<E>, kind: RepairKind) {
        let (name, log) = (self.context.name_of(partition.id), partition.log());
        let (start, end) = (log.offsets().log_start(), log.offsets().log_end());
        let unclean_epoch = hosted(&self.image.get(), partition.id).and_then(|it| it.unclean_epoch);
        let (from, last) =
            (if let RepairKind::Truncate(to) = kind { to } else { start }, end.plus(-1));
        let is_kept = self.must_keep_records(partition.id);
        match kind {
            RepairKind::Rebuild => crate::notice!(
                "millrace: copying {name} from its leader; the corrupt log stays in a directory \
                 that ends in -corrupt until the copy has its records"
            ),
            _ if from == end => {}
            _ if is_kept && unclean_epoch > log.latest_epoch() => crate::notice!(
                error: "millrace: {name} loses the offsets {from} to {last} of this replica, \
                        because of an unclean election; {KEPT}"
            ),
            RepairKind::Truncate(_) if is_kept && from < log.offsets().high_watermark() => {
                crate::notice!(
                    error: "millrace: {name} loses the offsets {from} to {last} of this replica, \
                            because its leader has lost records that it had not fsynced; {KEPT}"
                );
            }
            _ if is_kept => crate::notice!(
                "millrace: {name} drops the offsets {from} to {last} of this replica, but its \
                 leader cannot prove that no committed record is lost with them; {KEPT}"
            ),
            RepairKind::Truncate(_) => crate::notice!(
                info: "millrace: {name} drops the offsets {from} to {last}, which were never \
                       committed"
            ),
            RepairKind::Restart(_) => crate::notice!(
                info: "millrace: {name} is too far behind, and is copied from its leader again"
            ),
        }
    }
}
