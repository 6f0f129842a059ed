//! Truncates a follower's log, or starts it again empty (rule 5).
//!
//! Repairs run in the queue of changes to the partition table, so none overlaps a deletion or a
//! move. The partition is off the table meanwhile, and subscribes again when it is reopened.

use std::rc::Rc;

use super::{FaultKind, hosted};
use crate::{
    error::{Error, Kind, Result},
    io::{Disk, Env},
    limits::REPAIRS_AT_ONCE,
    log::{AbortedIndex, Log, adoption, corrupt_name},
    meta::{NO_LEADER, Topic},
    shard::{
        Shard, directories::strays::rename, failure::Failure, lifecycle::images::Work,
        partition::Partition, sync::join::Join,
    },
    types::{LeaderEpoch, Offset, TopicPartition},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RepairKind {
    /// Removes the records from this offset on.
    Truncate(Offset),
    /// Deletes the log, and begins an empty one at this offset.
    Restart(Offset),
    /// Sets a corrupt log aside, and begins an empty one.
    Rebuild,
}

/// A repair, and the leader epoch in which it was decided. Another leader may decide otherwise.
#[derive(Clone, Copy)]
pub(super) struct Repair(RepairKind, LeaderEpoch);

impl<E: Env> Shard<E> {
    pub(super) fn schedule_repair(&self, partition: &Partition<E>, kind: RepairKind) {
        let (replicator, id, offsets) =
            (self.replicator(), partition.id, partition.log().offsets());
        let image = replicator.image();
        let Some(state) = hosted(&image, id) else { return };
        partition.resign();
        let discards =
            matches!(kind, RepairKind::Restart(_)) && offsets.log_start() < offsets.log_end();
        if discards && state.is_electable(image.node_id()) {
            return self.raise_fault(id, FaultKind::Stale);
        }
        let mut repairs = replicator.repairs.borrow_mut();
        if repairs.is_empty() {
            self.queue_work(Work::Repair);
        }
        repairs.insert(id, Repair(kind, state.leader_epoch));
    }

    /// Carries out all repairs that wait, several at a time.
    pub(in crate::shard) async fn repair_all(&self) {
        let Some(repairs) = self.inner.replicator.get().map(|it| &it.repairs) else { return };
        while !repairs.borrow().is_empty() {
            let round: Vec<_> = repairs.borrow().keys().take(REPAIRS_AT_ONCE).copied().collect();
            let join = Join::new(round.len());
            for (index, id) in round.into_iter().enumerate() {
                let (shard, slot) = (self.clone(), join.slot(index));
                self.env().spawn(async move {
                    Box::pin(shard.repair(id)).await;
                    slot.fulfil(());
                });
            }
            join.wait().await;
        }
    }

    async fn repair(&self, id: TopicPartition) {
        let (replicator, image) = (self.replicator(), self.image());
        let Some(Repair(kind, epoch)) = replicator.repairs.borrow_mut().remove(&id) else { return };
        let is_current = hosted(&replicator.image(), id).is_some_and(|it| it.leader_epoch == epoch);
        let Some((topic, partition)) = image.topic_by_id(id.topic).zip(self.find(id)) else {
            return;
        };
        let log = partition.log();
        let is_blocked = matches!(kind, RepairKind::Truncate(_)) && log.is_compacting();
        if !is_current || is_blocked || self.is_stopping() {
            return;
        }
        assert!(!partition.leads(), "only a follower's log is repaired (rule 4)");
        self.report_repair(&partition, kind);
        self.inner.partitions.borrow_mut().remove(&id);
        partition.retire();
        let (at, name) = (partition.directory(), self.name_of(id));
        drop(partition);
        let directory = match self.repair_files(topic, id, &log, kind).await {
            Ok(moved_to) => Ok(moved_to.unwrap_or(at)),
            // The old log has stopped, and its files are as a crash would leave them.
            Err(error) if error.kind() == Kind::Full || error.is_resource_exhaustion() => {
                Err(error)
            }
            // What is on disk is unknown, and the old log may still write there.
            Err(error) => Err(Error::until_restart(format!("cannot repair {name}: {error}"))),
        };
        if kind == RepairKind::Rebuild {
            replicator.faults.clear(id);
        }
        if let Err(error) = self.open_in_or_note(topic, id, directory).await {
            self.report_unopened(&error);
        }
    }

    /// Returns the log directory of the new log, if there is one.
    async fn repair_files(
        &self,
        topic: &Topic,
        id: TopicPartition,
        log: &Rc<Log<E>>,
        kind: RepairKind,
    ) -> Result<Option<usize>> {
        let start = match kind {
            RepairKind::Truncate(to) => return log.close_and_truncate(to).await.map(|()| None),
            RepairKind::Restart(start) => log.delete().await.map(|()| start)?,
            RepairKind::Rebuild => log.set_aside().await.map(|()| Offset(0))?,
        };
        let at = self.locate(topic, id).await?;
        if start > Offset(0) {
            let (directory, [(file, bytes), ..]) =
                (&self.inner.directories[at], adoption(start, start, AbortedIndex::default()));
            let path = directory.path.join(format!("{}-{}", topic.name, id.partition.0)).join(file);
            let written = directory.disk.write_file(&path, &bytes).await;
            written.map_err(|error| Error::from_io(&path.display().to_string(), &error))?;
        }
        Ok(Some(at))
    }

    /// Sets aside a replica that is too corrupt to open, once it is not electable and another
    /// replica leads. The next attempt to open it then starts an empty log.
    pub(in crate::shard) async fn set_unopened_aside(&self, id: TopicPartition) {
        let Some(image) = self.inner.replicator.get().map(|it| it.image()) else { return };
        let own = image.node_id();
        let is_spare = hosted(&image, id)
            .is_some_and(|it| !it.is_electable(own) && it.leader != own && it.leader != NO_LEADER);
        if !is_spare || !matches!(self.inner.unopened.failure(id), Some(Failure::Corrupt)) {
            return;
        }
        assert!(self.find(id).is_none(), "no open log uses the directory");
        let name = self.name_of(id);
        for directory in &self.inner.directories {
            let aside = directory.path.join(corrupt_name(&name, self.env().next_u64()));
            // Most log directories do not have it. Any other error leaves the replica offline.
            if rename(&directory.disk, &directory.path.join(&name), &aside).await.is_ok() {
                crate::notice!(
                    "millrace: copying {name} from its leader; the corrupt log stays in {} until \
                     you delete it",
                    aside.display()
                );
            }
        }
    }

    fn report_repair(&self, partition: &Partition<E>, kind: RepairKind) {
        let (name, log) = (self.name_of(partition.id), partition.log());
        let (start, end) = (log.offsets().log_start(), log.offsets().log_end());
        let unclean_epoch =
            hosted(&self.replicator().image(), partition.id).and_then(|it| it.unclean_epoch);
        let (from, last) =
            (if let RepairKind::Truncate(to) = kind { to } else { start }, end.plus(-1));
        match kind {
            RepairKind::Rebuild => crate::notice!(
                "millrace: copying {name} from its leader; the corrupt log stays in a directory \
                 that ends in -corrupt until you delete it"
            ),
            _ if from == end => {}
            _ if unclean_epoch > log.latest_epoch() => crate::notice!(
                error: "millrace: {name} loses the offsets {from} to {last} of this replica, \
                        because of an unclean election"
            ),
            RepairKind::Truncate(_) if from < log.offsets().high_watermark() => crate::notice!(
                error: "millrace: {name} loses the offsets {from} to {last} of this replica, \
                        because its leader has lost records that it had not fsynced"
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
