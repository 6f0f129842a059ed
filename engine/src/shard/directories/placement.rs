//! Finds the log directory that holds a partition, or chooses one for a new partition.
//!
//! A partition is found by its directory name and its `partition.metadata`. Invariants: a partition
//! that may be in a missing or unreadable log directory is not recreated, and no partition is
//! created over another's files. A new partition goes to the log directory with the fewest
//! partitions of its topic, and then of all. Failed and full disks are avoided.

use std::io::ErrorKind;

use super::{
    Directories,
    identity::{self, Found},
    interrupted_moves::Moved,
    topic_marker,
};
use crate::{
    error::{Error, Kind, Result},
    io::{DirChange, Disk, Env},
    log::{DURABLE_END_FILE_NAME, Fullness, Names, partition_list::is_log_file},
    meta::partition_metadata,
    shard::replication::faults::Faults,
    types::{TopicPartition, uuid_text},
};

/// In which log directories the name of a partition is, but for other topics' directories.
#[derive(Default)]
struct Locations {
    /// Its own directory.
    own: Option<usize>,
    /// Directories without `partition.metadata`.
    unidentified: Vec<usize>,
    /// Those that it has moved from.
    moved: Vec<Moved>,
}

impl<E: Env> Directories<E> {
    /// Returns the log directory of a partition that is not open, and creates the partition's
    /// directory if it has none. `faults` are those of a cluster member.
    pub(in crate::shard) async fn locate(
        &self,
        name: &str,
        partition: TopicPartition,
        faults: Option<&Faults<E>>,
    ) -> Result<usize> {
        if let Some(faults) = faults.filter(|it| it.is_missing(partition)) {
            faults.refuse_missing(name, partition)?;
        }
        let at = self.find_or_create(name, partition, faults).await?;
        if self.unopened.holds(partition) {
            self.sync_names(at, name).await?;
        }
        Ok(at)
    }

    async fn find_or_create(
        &self,
        name: &str,
        partition: TopicPartition,
        faults: Option<&Faults<E>>,
    ) -> Result<usize> {
        let mut locations = self.search_directories(name, partition).await?;
        if locations.own.is_none() && self.take_back(name, partition).await? {
            locations = self.search_directories(name, partition).await?;
        }
        if let Some(at) = locations.own {
            self.check_files(at, name, partition).await?;
            self.leave_moved(&locations.moved).await;
            return Ok(at);
        }
        if let Some(at) = self.finish_move(name, partition, &locations.moved).await? {
            self.check_files(at, name, partition).await?;
            return Ok(at);
        }
        self.refuse_lost(name, partition)?;
        for at in &locations.unidentified {
            self.refuse_files(*at, name, partition).await?;
        }
        self.list.refuse_listed(name, partition)?;
        faults.map_or(Ok(()), |it| it.refuse_missing(name, partition))?;
        match locations.unidentified.first() {
            Some(at) => {
                self.sync_names(*at, name).await?;
                self.begin(*at, name, partition).await
            }
            None => self.begin(self.emptiest_directory(partition).await, name, partition).await,
        }
    }

    /// Refuses a partition's own directory if it has another topic's files, or has lost its log.
    async fn check_files(&self, at: usize, name: &str, partition: TopicPartition) -> Result<()> {
        let directory = &self.context.directories()[at];
        let (disk, path) = (&directory.disk, directory.path.join(name));
        let failed = |error| Error::from_io(&path.display().to_string(), &error);
        let names = disk.list(&path).await.map_err(failed)?;
        topic_marker::check(disk, &path, &names, partition.topic).await?;
        // Recovery reports a log of which other files remain.
        if names.iter().any(|it| is_log_file(it)) || Names::of(names).is_only_remains() {
            return Ok(());
        }
        self.list.refuse_emptied(name, partition)?;
        disk.change_dir(&path, new_log_marker()).await.map_err(failed)
    }

    /// Looks into all log directories where the partition can be. What is another topic's is set
    /// aside.
    async fn search_directories(&self, name: &str, partition: TopicPartition) -> Result<Locations> {
        let mut locations = Locations::default();
        for (at, directory) in self.context.directories().iter().enumerate() {
            if !self.may_lie_in(at, partition) {
                continue;
            }
            let path = directory.path.join(name);
            match identity::find(&directory.disk, &path).await? {
                Found::Nothing => {}
                Found::Unidentified => locations.unidentified.push(at),
                Found::Identified(found) if identity::is_same(&path, found, partition.topic)? => {
                    if let Some(other) = locations.own.replace(at) {
                        return Err(self.is_in_both(name, [other, at]));
                    }
                }
                Found::Moved(found, to) if identity::is_same(&path, found, partition.topic)? => {
                    locations.moved.push(Moved { at, path, to });
                }
                // It is in nobody's way there, and set aside by the next start.
                Found::Identified(_) | Found::Moved(..) if directory.has_failed() => {}
                Found::Identified(found) | Found::Moved(found, _) => {
                    self.set_aside(at, name, found).await?;
                }
            }
        }
        Ok(locations)
    }

    /// Whether a partition can be in the log directory `at`. One that there was not at the start
    /// can only be where it was tried: nobody need look for it on a disk that has failed, which may
    /// not even say that nothing is there.
    pub(super) fn may_lie_in(&self, at: usize, partition: TopicPartition) -> bool {
        !self.context.directories()[at].has_failed()
            || self.context.at_start().had(partition)
            || self.unopened.tries_in(at, partition) > 0
    }

    /// One of the two is a copy, and whichever were served, records could be missing.
    fn is_in_both(&self, name: &str, locations: [usize; 2]) -> Error {
        let [one, other] =
            locations.map(|at| self.context.directories()[at].path.display().to_string());
        let text = format!(
            "partition {name} exists in both {one} and {other}; move the older copy out of \
             log.dirs"
        );
        Error::new(Kind::Corrupt, text)
    }

    /// Refuses a directory that has files but no `partition.metadata`. The files may be an
    /// incomplete copy or a deleted topic's, and must not be served as this partition.
    async fn refuse_files(&self, at: usize, name: &str, partition: TopicPartition) -> Result<()> {
        let directory = &self.context.directories()[at];
        let path = directory.path.join(name);
        if identity::is_begun(&directory.disk, &path).await? {
            return Ok(());
        }
        let text = format!(
            "{} contains files but no {}, so its topic is unknown; move the directory out of \
             log.dirs, or, if it is a complete copy of this partition, create that file with the \
             lines `version: 0` and `topic_id: {}`; nothing was changed",
            path.display(),
            partition_metadata::FILE_NAME,
            uuid_text(&partition.topic.0)
        );
        Err(Error::new(Kind::Corrupt, text))
    }

    /// Frees the place of the directory `name` in the log directory `at` for a partition that is
    /// moved there: one that was begun, and is empty, goes with the move, and so does one that the
    /// partition itself has moved from before. Any other is in the way.
    pub(in crate::shard) async fn clear_destination(
        &self,
        at: usize,
        name: &str,
        partition: TopicPartition,
    ) -> Result<()> {
        let directory = &self.context.directories()[at];
        let path = directory.path.join(name);
        match identity::find(&directory.disk, &path).await? {
            Found::Nothing => return Ok(()),
            Found::Unidentified => self.refuse_files(at, name, partition).await?,
            Found::Moved(topic, to) if topic == partition.topic => {
                return self.remove_moved(&Moved { at, path, to }).await;
            }
            Found::Identified(_) | Found::Moved(..) => {
                let text = format!("{} already exists; move it out of log.dirs", path.display());
                return Err(Error::new(Kind::Corrupt, text));
            }
        }
        let file = identity::temporary_in(&path);
        match directory.disk.remove_file(&file).await {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(Error::from_io(&file.display().to_string(), &error))
            }
            _gone => Ok(()),
        }
    }

    /// With a data directory gone since before the start, a partition that there was then and that
    /// is nowhere may be in it, whenever it is looked for.
    fn refuse_lost(&self, name: &str, partition: TopicPartition) -> Result<()> {
        let start = self.context.at_start();
        let Some(gone) = start.absent().filter(|_| start.had(partition)) else {
            return Ok(());
        };
        let text = format!(
            "partition {name} with its {} was not found, and log directory {} is missing from \
             log.dirs; add it back, or set millrace.forgotten.directory.ids={} to recreate missing \
             partitions empty (their records are lost)",
            partition_metadata::FILE_NAME,
            gone.path.display(),
            gone.id
        );
        Err(Error::until_restart(text))
    }

    /// An earlier try or process may have left names that no directory sync covered; they would be
    /// taken for durable now that they are found.
    async fn sync_names(&self, at: usize, name: &str) -> Result<()> {
        let directory = &self.context.directories()[at];
        for path in [&directory.path, &directory.path.join(name)] {
            let synced = directory.disk.sync_dir(path).await;
            synced.map_err(|error| Error::from_io(&path.display().to_string(), &error))?;
        }
        Ok(())
    }

    /// Makes the directory of a partition that is nowhere, in the log directory `at`.
    async fn begin(&self, at: usize, name: &str, partition: TopicPartition) -> Result<usize> {
        // Whatever fails from here on, its directory may be there: it is looked for in this place,
        // also on a disk that has failed by then, until the partition is open.
        self.unopened.note_try(at, partition);
        let begun = self.identify(at, name, partition).await;
        if begun.as_ref().is_err_and(Error::is_resource_exhaustion) {
            // Lets the next attempt choose another disk. A non-empty directory stays.
            let directory = &self.context.directories()[at];
            let _may_stay = directory.disk.remove_dir(&directory.path.join(name)).await;
        }
        begun
    }

    async fn identify(&self, at: usize, name: &str, partition: TopicPartition) -> Result<usize> {
        let directory = &self.context.directories()[at];
        let path = directory.path.join(name);
        let text = partition_metadata::text_of(partition.topic);
        let mut changes = vec![
            DirChange::Create,
            DirChange::WriteFile(partition_metadata::FILE_NAME, text.into_bytes()),
            DirChange::Touch(topic_marker::name_of(partition.topic)),
        ];
        changes.extend(new_log_marker());
        let changed = directory.disk.change_dir(&path, changes).await;
        changed.map(|()| at).map_err(|error| Error::from_io(&path.display().to_string(), &error))
    }

    /// Chooses the log directory for a new partition. It avoids failed disks, then cordoned ones,
    /// then full ones, then disks on which this partition has failed more often, then nearly full
    /// ones. Creating the directory is no test for free space, because it succeeds on a disk that
    /// is too full for an append.
    async fn emptiest_directory(&self, partition: TopicPartition) -> usize {
        let fullness = self.fullness().await;
        let locations = self.context.directories().iter().enumerate();
        let healthy = locations.filter(|(_, directory)| !directory.has_failed());
        let image = self.context.image();
        let candidates = healthy.map(|(at, directory)| {
            let is_cordoned = image.config().is_cordoned(&directory.path);
            let tries = self.unopened.tries_in(at, partition);
            (at, (is_cordoned, fullness[at] == Fullness::Full, tries, fullness[at]))
        });
        self.context.disk_use().choose(partition, candidates)
    }

    /// How full each log directory is. A disk is asked only if it could be chosen among several.
    async fn fullness(&self) -> Vec<Fullness> {
        let directories = self.context.directories();
        let mut all = Vec::with_capacity(directories.len());
        for directory in directories {
            all.push(match directories.len() == 1 || directory.has_failed() {
                true => Fullness::Ample,
                false => directory.volume.fullness(&directory.path).await,
            });
        }
        all
    }
}

/// Creates an empty `durable-end`, which tells a log without records from one that has lost them.
fn new_log_marker() -> Vec<DirChange> {
    vec![DirChange::Touch(DURABLE_END_FILE_NAME.into()), DirChange::Sync]
}
