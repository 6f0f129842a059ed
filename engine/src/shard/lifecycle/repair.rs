//! Truncates a follower's log, or starts a log again empty, as replication or tiering has decided.
//!
//! Repairs run in the queue of changes to the partition table, so none overlaps a deletion or a
//! move. The partition is off the table meanwhile, and subscribes again when it is reopened.

use std::rc::Rc;

use crate::{
    error::{Error, Kind, Result},
    io::{Disk, Env},
    log::{Log, corrupt_name, resumption},
    meta::Topic,
    shard::{
        Shard, directories::strays::rename, failure::Failure, lifecycle::images::Work,
        partition::Partition, replication::repair::RepairKind, sync::join::Join,
    },
    types::{LeaderEpoch, Offset, TopicPartition},
};

impl<E: Env> Shard<E> {
    /// Carries out all repairs that wait, several at a time.
    pub(super) async fn repair_all(&self) {
        loop {
            let round = self.next_repairs();
            if round.is_empty() {
                return;
            }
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
        // Measuring takes time, so it comes before the check of the leader epoch.
        let at = self.find(id).filter(|it| self.sets_aside(it)).map(|it| it.directory());
        let is_allowed = match at {
            Some(at) => self.may_set_aside(at).await,
            None => true,
        };
        if let Some(kind) = self.take_repair(id).filter(|_| is_allowed) {
            self.find(id)
                .filter(|it| self.can_repair(it, kind))
                .inspect(|it| self.report_repair(it, kind));
            self.replace_log(id, kind, self.must_keep_records(id)).await;
        }
    }

    /// Has the log of a leader that waits for the bucket started again at `start`.
    pub(in crate::shard) fn restart_from_bucket(&self, partition: &Partition<E>, start: Offset) {
        self.queue_work(Work::Restart(partition.id, partition.epoch(), start));
    }

    pub(super) async fn restart_leader(
        &self,
        id: TopicPartition,
        epoch: LeaderEpoch,
        start: Offset,
    ) {
        let partition =
            self.find(id).filter(|it| it.epoch() == epoch && it.tier().gate().is_closed());
        let Some(partition) = partition.filter(|it| it.tier().gate().is_restart_prepared(start))
        else {
            return;
        };
        let keeps_records = !partition.is_log_empty();
        if keeps_records {
            crate::notice!(
                "millrace: the log of {} lacks records of the bucket, and starts again from there; \
                 its own records are set aside",
                self.name_of(id)
            );
        }
        drop(partition);
        self.replace_log(id, RepairKind::Restart(start), keeps_records).await;
    }

    /// Lets a leader serve whose log agrees with the bucket.
    pub(in crate::shard) fn serve_reconciled(&self, partition: &Rc<Partition<E>>) {
        let (was_held, image) = (partition.tier().gate().open(), self.image());
        let is_open = self.find(partition.id).is_some_and(|it| Rc::ptr_eq(&it, partition));
        match image.topic_by_id(partition.id.topic).filter(|_| is_open) {
            Some(_) if partition.is_replicated() => self.retake_role(partition),
            Some(topic) if was_held => self.begin_coordinator(topic, partition.id),
            _ => {}
        }
    }

    /// Compaction or retention may have passed a truncation point since it was chosen. The follower
    /// then skips the repair, and compares its log with the leader's again.
    fn can_repair(&self, partition: &Partition<E>, kind: RepairKind) -> bool {
        let log = partition.log();
        let is_blocked = matches!(kind, RepairKind::Truncate(to)
            if log.is_compacting() || !log.truncation_points().contains(&to));
        !is_blocked && !self.is_stopping()
    }

    async fn replace_log(&self, id: TopicPartition, kind: RepairKind, keeps_records: bool) {
        let image = self.image();
        let Some((topic, partition)) = image.topic_by_id(id.topic).zip(self.find(id)) else {
            return;
        };
        if !self.can_repair(&partition, kind) {
            return;
        }
        assert!(!partition.leads(), "a log that is being served is not repaired (rule 4)");
        let (log, snapshot) = match kind {
            RepairKind::Restart(start) => {
                (partition.log(), partition.tier().gate().take_snapshot(start))
            }
            RepairKind::Truncate(_) | RepairKind::Rebuild => (partition.log(), None),
        };
        self.inner.partitions.remove(id);
        partition.retire();
        let (at, name) = (partition.directory(), self.name_of(id));
        drop(partition);
        let repair = self.repair_files(topic, id, &log, kind, keeps_records, snapshot);
        let repaired = self.inner.partitions.change_log(Box::pin(repair)).await;
        let directory = match repaired {
            Ok(moved_to) => Ok(moved_to.unwrap_or(at)),
            // The old log has stopped, and its files are as a crash would leave them.
            Err(error) if error.kind() == Kind::Full || error.is_resource_exhaustion() => {
                Err(error)
            }
            // The old log has stopped too. A later attempt to open it sets it aside.
            Err(error) if error.kind() == Kind::Corrupt => Err(error),
            // What is on disk is unknown, and the old log may still write there.
            Err(error) => Err(Error::until_restart(format!("cannot repair {name}: {error}"))),
        };
        if kind == RepairKind::Rebuild {
            self.replica_rebuilt(id);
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
        keeps_records: bool,
        snapshot: Option<Vec<u8>>,
    ) -> Result<Option<usize>> {
        let start = match kind {
            RepairKind::Truncate(to) if keeps_records => {
                return log.close_and_set_tail_aside(to).await.map(|()| None);
            }
            RepairKind::Restart(start) if keeps_records => {
                log.set_diverged_aside().await.map(|()| start)?
            }
            RepairKind::Truncate(to) => return log.close_and_truncate(to).await.map(|()| None),
            RepairKind::Restart(start) => log.delete().await.map(|()| start)?,
            RepairKind::Rebuild => log.set_aside().await.map(|()| Offset(0))?,
        };
        let at = self.locate(topic, id).await?;
        let directory = &self.log_directories()[at];
        for (file, bytes) in resumption(start, snapshot).into_iter().filter(|_| start > Offset(0)) {
            let path = directory.path.join(format!("{}-{}", topic.name, id.partition.0)).join(file);
            let written = directory.disk.write_file(&path, &bytes).await;
            written.map_err(|error| Error::from_io(&path.display().to_string(), &error))?;
        }
        Ok(Some(at))
    }

    /// Sets aside a replica that is too corrupt to open, once it is not electable and another
    /// replica leads. The next attempt to open it then starts an empty log.
    pub(super) async fn set_unopened_aside(&self, id: TopicPartition) {
        let is_corrupt = self.inner.unopened.failure(id) == Some(Failure::Corrupt);
        if !is_corrupt || !self.is_replaceable(id) {
            return;
        }
        assert!(self.find(id).is_none(), "no open log uses the directory");
        let name = self.name_of(id);
        for (at, directory) in self.log_directories().iter().enumerate() {
            let is_here = directory.disk.file_length(&directory.path.join(&name)).await.is_ok();
            if !is_here || !self.may_set_aside(at).await || !self.is_replaceable(id) {
                continue;
            }
            let aside = directory.path.join(corrupt_name(&name, self.env().next_u64()));
            // An error leaves the replica offline.
            if rename(&directory.disk, &directory.path.join(&name), &aside).await.is_ok() {
                crate::notice!(
                    "millrace: copying {name} from its leader; the corrupt log stays in {} until \
                     you delete it",
                    aside.display()
                );
            }
        }
    }
}
