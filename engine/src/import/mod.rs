//! Topics out of the data directories of Apache Kafka into those of a node, while neither runs.
//!
//! Batches are copied as they lie, so offsets, timestamps and leader epochs stay. Kafka's metadata
//! log gives the topic settings, and reveals missing partitions.
//!
//! Invariant: a topic is there whole or not at all. Its copies have names that a start removes
//! until all are durable, then those of strays, which a start takes back once the record that makes
//! the topic is durable too. Kafka's files are only read. A failed flush ends all imports of
//! the process.

mod batches;
mod kraft;
mod replicas;
mod settings;
mod source;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use settings::KEEP_ALL;
pub use settings::{PORTABLE_SETTINGS, portable_value};

use crate::{
    cluster::OnlyMember,
    config::{BrokerConfig, Overrides},
    error::{Error, FlushFailed, Kind, Result},
    io::{
        file::plain::{Opening, PlainFile, files},
        health::DiskHealth,
    },
    log::{adoption, deleted_name, inspect::Verified, stray_name},
    meta::{CLUSTER_METADATA, NewTopic, Stopped, partition_metadata},
    planted::{Bug, is_planted},
    txn::TRANSACTION_STATE_TOPIC,
    types::{LeaderEpoch, TopicId, lean::LeanCollect},
};

/// What is said of a topic whose record could not be written.
const IN_DOUBT: &str = "is either imported completely or not at all; start the broker to see which";

/// An import under way; holds the locks of the node's directories.
pub struct Import {
    found: BTreeMap<String, source::Topic>,
    node: Stopped,
    log_dirs: Vec<PathBuf>,
    /// One for all directories.
    health: DiskHealth,
    /// Partitions so far, which go to the directories in turn.
    placed: usize,
}

/// One partition on its way.
struct Transfer {
    seen: Verified,
    unfinished: PathBuf,
    stray: PathBuf,
    target: PathBuf,
    health: DiskHealth,
}

impl Import {
    /// From Kafka's data directories `sources` to the node of these settings, new or stopped.
    ///
    /// # Errors
    /// Where a source cannot be read or none has a partition, and as for a start of the node.
    pub fn begin(sources: &[PathBuf], broker: BrokerConfig) -> Result<Self> {
        let (mut found, log_dirs) = (source::topics(sources)?, broker.log_dirs.clone());
        // Kafka's transactional IDs are not imported, because no producer state is.
        found.remove(TRANSACTION_STATE_TOPIC);
        if found.values().all(|topic| topic.partitions.is_empty()) {
            return Err(invalid(
                "no partitions found; pass the directories of Kafka's log.dirs".to_owned(),
            ));
        }
        let is_source = |dir: &&PathBuf| {
            let same = |one: &PathBuf| one.canonicalize().ok() == dir.canonicalize().ok();
            sources.iter().any(same)
        };
        if let Some(dir) = log_dirs.iter().find(is_source) {
            return Err(invalid(format!(
                "{} is both a source and the destination; choose another --data-dir",
                dir.display()
            )));
        }
        let health = DiskHealth::new();
        Ok(Self {
            found,
            node: Stopped::open_with(broker, &health, OnlyMember::open)?,
            log_dirs,
            health,
            placed: 0,
        })
    }

    /// The names of all topics in the directories or in Kafka's metadata log, sorted.
    pub fn topics(&self) -> impl Iterator<Item = &String> {
        self.found.keys()
    }

    /// Imports one, with `settings` over Kafka's. Returns the numbers of partitions and records.
    ///
    /// # Errors
    /// One line, and the topic is not there: it exists already, a partition is missing or damaged
    /// or has an open transaction, its replicas conflict, a setting is wrong, the disk is full or
    /// has failed. Only where the metadata log fails it may be there, whole, and the line says so.
    pub fn topic(&mut self, name: &str, settings: &Overrides) -> Result<(usize, u64)> {
        self.health.failure().map_or(Ok(()), Err)?;
        if [CLUSTER_METADATA, TRANSACTION_STATE_TOPIC].contains(&name) {
            return Err(invalid(format!("{name} is internal to Kafka and is never imported")));
        }
        let found = self.found.get(name).cloned().unwrap_or_default();
        let count = found.count(name)?;
        let carried = found.settings(name, settings)?;
        let given = carried.kept.iter().chain(settings).map(|(name, value)| (&**name, &**value));
        let configs = KEEP_ALL.into_iter().chain(given).map(|it| (it.0.into(), Some(it.1.into())));
        let topic = NewTopic {
            partitions: count,
            configs: configs.collect_map(),
            ..NewTopic::with_defaults(name)
        };
        let id = self.node.admit(&topic)?;
        let transfers = found
            .partitions
            .iter()
            .map(|(index, it)| self.plan_transfer(&format!("{name}-{index}"), id, it));
        let transfers = transfers.collect::<Result<Vec<_>>>()?;
        // Followers learn Kafka's producers from the batches, and would take new ones for those. An
        // ID in the upper half is made up, and reserving it could leave none.
        let used = transfers.iter().map(|it| it.seen.next_producer_id);
        self.node
            .reserve_producer_ids(used.filter(|next| *next < i64::MAX / 2).max().unwrap_or(0))?;
        let copied = transfers.iter().try_for_each(|it| it.copy(id).map_err(at(&it.target)));
        copied
            .and_then(|()| transfers.iter().try_for_each(|it| it.rename(&it.unfinished, &it.stray)))
            .inspect_err(|_| transfers.iter().for_each(Transfer::give_up))?;
        let epochs: Vec<_> = transfers.iter().map(|it| LeaderEpoch(it.seen.leader_epoch)).collect();
        // Its record may be on the disk whatever the error is, so the copies stay.
        self.node.create(&topic, id, &epochs).map_err(|error| {
            Error::new(error.kind(), format!("{error}; topic {name} {IN_DOUBT}"))
        })?;
        if let Err(error) = transfers.iter().try_for_each(|it| it.rename(&it.stray, &it.target)) {
            crate::notice!(
                "millrace: {error}; topic {name} is imported, and the broker renames its partition \
                 directories at the next startup"
            );
        }
        found.warn_if_incomplete(name);
        carried.report(name);
        Ok((transfers.len(), transfers.iter().map(|it| it.seen.records).sum()))
    }

    fn plan_transfer(
        &mut self,
        name: &str,
        id: TopicId,
        replicas: &[source::Replica],
    ) -> Result<Transfer> {
        for other in self.log_dirs.iter().map(|dir| dir.join(name)) {
            if files().exists(&other).map_err(at(&other))? {
                let other = other.display();
                return Err(invalid(format!(
                    "{other} already exists; move it out of the log directory"
                )));
            }
        }
        let dir = &self.log_dirs[self.placed % self.log_dirs.len()];
        self.placed += 1;
        let (unfinished, target) = (dir.join(deleted_name(name, 0)), dir.join(name));
        Ok(Transfer {
            seen: replicas::choose(name, replicas)?,
            unfinished,
            stray: dir.join(stray_name(name, id)),
            target,
            health: self.health.clone(),
        })
    }
}

impl Transfer {
    fn copy(&self, id: TopicId) -> io::Result<()> {
        // What an import has left that was killed.
        self.give_up();
        files().create_dir(&self.unfinished)?;
        for (path, bytes) in &self.seen.files {
            let name = path.file_name().expect("it was found by its name");
            if self.write(name.as_ref(), |file| file.copy_from(path, *bytes))? != *bytes {
                return Err(io::Error::other(
                    "a source file changed during the import; stop the Kafka broker",
                ));
            }
        }
        let metadata = (
            partition_metadata::FILE_NAME.to_owned(),
            partition_metadata::text_of(id).into_bytes(),
        );
        let Verified { stats, aborted, .. } = &self.seen;
        let ours = adoption(stats.log_start, stats.log_end, aborted.clone());
        for (name, bytes) in ours.into_iter().chain([metadata]) {
            self.write(name.as_ref(), |file| file.write_all_at(&bytes, 0))?;
        }
        self.sync_dir(&self.unfinished)
    }

    /// Makes a file of the copy durably, with what `fill` writes.
    fn write<T>(
        &self,
        name: &Path,
        fill: impl FnOnce(&dyn PlainFile) -> io::Result<T>,
    ) -> io::Result<T> {
        let path = self.unfinished.join(name);
        let file = files().open(&path, Opening::New)?;
        let filled = fill(&*file)?;
        self.sync(&path, &*file).map(|()| filled)
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        let dir = to.parent().expect("it lies in a data directory");
        self.health.admit().and_then(|()| files().rename(from, to)).map_err(at(to))?;
        if is_planted(Bug::ImportUnsyncedNames) {
            return Ok(());
        }
        self.sync_dir(dir).map_err(at(to))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.sync(dir, &*files().open(dir, Opening::Directory)?)
    }

    fn sync(&self, path: &Path, file: &dyn PlainFile) -> io::Result<()> {
        self.health.admit()?;
        self.health.judge(path, file.sync_all().map_err(FlushFailed::mark))
    }

    /// Removes the copy of a topic that has no record.
    fn give_up(&self) {
        if self.health.is_failed() {
            return;
        }
        for dir in [&self.unfinished, &self.stray] {
            let _absent_or_left = files().remove_dir_all(dir);
        }
    }
}

fn at(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::from_io(&path.display().to_string(), &error)
}

fn invalid(line: String) -> Error {
    Error::new(Kind::Invalid, line)
}
