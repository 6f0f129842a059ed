//! Truncates a follower's log, or starts a log again empty, as replication or tiering has decided.
//!
//! Repairs run in the queue of changes to the partition table, so none overlaps a deletion or a
//! move. The partition is off the table meanwhile, and subscribes again when it is reopened.

use std::rc::Rc;

use crate::{
    error::{Error, Kind, Result},
    io::{Disk, Env, link::LocalFuture},
    log::{Log, corrupt_name, resumption},
    meta::Topic,
    shard::{
        context::Context,
        directories::{Directories, strays::rename},
        failure::Failure,
        partition::{Partition, table::Table, unopened::Unopened},
        replication::repair::{RepairKind, Repairs},
        sync::join::Join,
    },
    types::{LeaderEpoch, Offset, TopicPartition},
};

/// Puts a repaired partition back on the table.
pub(super) trait Opener {
    /// Opens the partition in the log directory `at`, or takes it offline with that error.
    fn open_repaired<'a>(
        &'a self,
        topic: &'a Topic,
        id: TopicPartition,
        at: Result<usize>,
    ) -> LocalFuture<'a, ()>;
}

/// Changes the files of logs that need a repair.
#[derive(Clone)]
pub(super) struct Repairer<E: Env> {
    context: Rc<Context<E>>,
    partitions: Rc<Table<E>>,
    unopened: Rc<Unopened>,
    directories: Rc<Directories<E>>,
    /// A single node has no followers, and therefore no schedule.
    schedule: Option<Rc<Repairs<E>>>,
    opener: Rc<dyn Opener>,
}

impl<E: Env> Repairer<E> {
    pub(super) fn new(
        context: Rc<Context<E>>,
        partitions: Rc<Table<E>>,
        unopened: Rc<Unopened>,
        directories: Rc<Directories<E>>,
        schedule: Option<Rc<Repairs<E>>>,
        opener: Rc<dyn Opener>,
    ) -> Self {
        Self { context, partitions, unopened, directories, schedule, opener }
    }

    /// Carries out all repairs that wait, several at a time.
    pub(super) async fn repair_all(&self) {
        let Some(schedule) = &self.schedule else { return };
        loop {
            let round = schedule.next_round();
            if round.is_empty() {
                return;
            }
            let join = Join::new(round.len());
            for (index, id) in round.into_iter().enumerate() {
                let (repairer, schedule, slot) = (self.clone(), schedule.clone(), join.slot(index));
                self.context.env().spawn(async move {
                    Box::pin(repairer.repair(&schedule, id)).await;
                    slot.fulfil(());
                });
            }
            join.wait().await;
        }
    }

    async fn repair(&self, schedule: &Repairs<E>, id: TopicPartition) {
        if let Some(kind) = schedule.take(id) {
            self.partitions
                .find(id)
                .filter(|it| self.can_repair(it, kind))
                .inspect(|it| schedule.report(it, kind));
            self.replace_log(id, kind, schedule.must_keep_records(id)).await;
        }
    }

    /// Starts the log of a leader that waits for the bucket again at `start`.
    pub(super) async fn restart_leader(
        &self,
        id: TopicPartition,
        epoch: LeaderEpoch,
        start: Offset,
    ) {
        let partition = self
            .partitions
            .find(id)
            .filter(|it| it.epoch() == epoch && it.tier().gate().is_closed());
        let Some(partition) = partition.filter(|it| it.tier().gate().is_restart_prepared(start))
        else {
            return;
        };
        let keeps_records = !partition.is_log_empty();
        if keeps_records {
            crate::notice!(
                "millrace: the log of {} lacks records of the bucket, and starts again from there; \
                 its own records are set aside",
                self.context.name_of(id)
            );
        }
        drop(partition);
        self.replace_log(id, RepairKind::Restart(start), keeps_records).await;
    }

    /// Compaction or retention may have passed a truncation point since it was chosen. The follower
    /// then skips the repair, and compares its log with the leader's again.
    fn can_repair(&self, partition: &Partition<E>, kind: RepairKind) -> bool {
        let log = partition.log();
        let is_blocked = matches!(kind, RepairKind::Truncate(to)
            if log.is_compacting() || !log.truncation_points().contains(&to));
        !is_blocked && !self.context.stop().is_fired()
    }

    async fn replace_log(&self, id: TopicPartition, kind: RepairKind, keeps_records: bool) {
        let image = self.context.image().clone();
        let Some((topic, partition)) = image.topic_by_id(id.topic).zip(self.partitions.find(id))
        else {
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
        self.partitions.remove(id);
        partition.retire();
        let (at, name) = (partition.directory(), self.context.name_of(id));
        drop(partition);
        let repair = self.repair_files(topic, id, &log, kind, keeps_records, snapshot);
        let repaired = self.partitions.change_log(Box::pin(repair)).await;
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
        if let Some(schedule) = self.schedule.as_ref().filter(|_| kind == RepairKind::Rebuild) {
            schedule.faults().clear(id);
        }
        if keeps_records || kind == RepairKind::Rebuild {
            self.note_set_aside(id, at, !matches!(kind, RepairKind::Truncate(_))).await;
        }
        self.opener.open_repaired(topic, id, directory).await;
    }

    /// Tells the releaser of new records in the log directory `at`. If a whole log does not fit
    /// there twice, its new copy waits for the releaser.
    async fn note_set_aside(&self, id: TopicPartition, at: usize, is_whole: bool) {
        let Some(schedule) = &self.schedule else { return };
        if is_whole && self.directories.lacks_space_for_copies(at).await {
            schedule.copy_limits().set(id, Some(Offset(0)));
        }
        schedule.has_set_aside().fire();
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
        let name = format!("{}-{}", topic.name, id.partition.0);
        let faults = self.schedule.as_deref().map(Repairs::faults);
        let at = self.directories.locate(&name, id, faults).await?;
        let directory = &self.context.directories()[at];
        for (file, bytes) in resumption(start, snapshot).into_iter().filter(|_| start > Offset(0)) {
            let path = directory.path.join(&name).join(file);
            let written = directory.disk.write_file(&path, &bytes).await;
            written.map_err(|error| Error::from_io(&path.display().to_string(), &error))?;
        }
        Ok(Some(at))
    }

    /// Sets aside a replica that is too corrupt to open, once it is not electable and another
    /// replica leads. The next attempt to open it then starts an empty log.
    pub(super) async fn set_unopened_aside(&self, id: TopicPartition) {
        let Some(schedule) = &self.schedule else { return };
        let is_corrupt = self.unopened.failure(id) == Some(Failure::Corrupt);
        if !is_corrupt || !schedule.is_replaceable(id) {
            return;
        }
        assert!(self.partitions.find(id).is_none(), "no open log uses the directory");
        let name = self.context.name_of(id);
        for (at, directory) in self.context.directories().iter().enumerate() {
            let is_here = directory.disk.file_length(&directory.path.join(&name)).await.is_ok();
            if !is_here || !schedule.is_replaceable(id) {
                continue;
            }
            let aside = directory.path.join(corrupt_name(&name, self.context.env().next_u64()));
            // An error leaves the replica offline.
            if rename(&directory.disk, &directory.path.join(&name), &aside).await.is_ok() {
                crate::notice!(
                    "millrace: copying {name} from its leader; the corrupt log stays in {} until \
                     the copy has its records",
                    aside.display()
                );
                self.note_set_aside(id, at, true).await;
            }
        }
    }
}
