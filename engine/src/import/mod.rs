//! Topics out of the data directories of Apache Kafka into those of a node, while neither runs.
//!
//! Batches are copied as they lie, so offsets, timestamps and leader epochs stay. Kafka's metadata
//! is not read: a topic has the partitions that are found and the settings that are given.
//!
//! Invariant: a topic is there whole or not at all. Its copies have names that a start removes
//! until all are durable, then those of strays, which a start takes back once the record that makes
//! the topic is durable too. Kafka's files are only read.

#![expect(clippy::disallowed_methods, reason = "no shard runs, and the first failure ends all")]

mod source;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read},
    path::{Path, PathBuf},
};

use crate::{
    config::{BrokerConfig, Overrides},
    error::{Error, Kind, Result},
    io::file::sync_dir,
    log::{adoption, deleted_name, inspect::Verified, stray_name},
    meta::{NewTopic, Stopped, mark},
    types::{LeaderEpoch, TopicId},
};

/// What an imported topic has unless told otherwise: the node's defaults might delete all of it.
const KEEP_ALL: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")];

/// An import under way; holds the locks of the node's directories.
pub struct Import {
    found: BTreeMap<String, source::Partitions>,
    node: Stopped,
    log_dirs: Vec<PathBuf>,
    /// Partitions so far, which go to the directories in turn.
    placed: usize,
}

/// One partition on its way.
struct Transfer {
    seen: Verified,
    unfinished: PathBuf,
    stray: PathBuf,
    target: PathBuf,
}

impl Import {
    /// From Kafka's data directories `sources` to the node of these settings, new or stopped.
    ///
    /// # Errors
    /// Where a source cannot be read or none has a partition, and as for a start of the node.
    pub fn begin(sources: &[PathBuf], broker: BrokerConfig) -> Result<Self> {
        let (found, log_dirs) = (source::topics(sources)?, broker.log_dirs.clone());
        if found.is_empty() {
            return Err(invalid("no partition is there; name Kafka's log.dirs".to_owned()));
        }
        let is_source = |dir: &&PathBuf| {
            let same = |one: &PathBuf| one.canonicalize().ok() == dir.canonicalize().ok();
            sources.iter().any(same)
        };
        if let Some(dir) = log_dirs.iter().find(is_source) {
            return Err(invalid(format!(
                "{} is a source; choose another --data-dir",
                dir.display()
            )));
        }
        Ok(Self { found, node: Stopped::open(broker)?, log_dirs, placed: 0 })
    }

    /// The names of all topics that were found, sorted.
    pub fn topics(&self) -> impl Iterator<Item = &String> {
        self.found.keys()
    }

    /// Imports one, with `settings`. Returns the number of its partitions, and of its records.
    ///
    /// # Errors
    /// One line, and the topic is not there: it exists already, a partition is missing or damaged
    /// or has transactions, a setting is wrong, the disk is full.
    pub fn topic(&mut self, name: &str, settings: &Overrides) -> Result<(usize, u64)> {
        let partitions = self.found.get(name).cloned().unwrap_or_default();
        let count = source::count(name, &partitions)?;
        let given = settings.iter().map(|(name, value)| (&**name, &**value));
        let configs = KEEP_ALL.into_iter().chain(given).map(|it| (it.0.into(), Some(it.1.into())));
        let topic = NewTopic {
            partitions: count,
            configs: configs.collect(),
            ..NewTopic::with_defaults(name)
        };
        let id = self.node.admit(&topic)?;
        let transfers =
            partitions.iter().map(|(index, it)| self.place(&format!("{name}-{index}"), id, it));
        let transfers = transfers.collect::<Result<Vec<_>>>()?;
        let copied = transfers.iter().try_for_each(|it| it.copy(id).map_err(at(&it.target)));
        copied.inspect_err(|_| transfers.iter().for_each(Transfer::give_up))?;
        transfers.iter().try_for_each(|it| rename(&it.unfinished, &it.stray))?;
        let epochs: Vec<_> = transfers.iter().map(|it| LeaderEpoch(it.seen.leader_epoch)).collect();
        self.node.create(&topic, id, &epochs)?;
        transfers.iter().try_for_each(|it| rename(&it.stray, &it.target))?;
        Ok((transfers.len(), transfers.iter().map(|it| it.seen.records).sum()))
    }

    fn place(
        &mut self,
        name: &str,
        id: TopicId,
        partition: &source::Partition,
    ) -> Result<Transfer> {
        if let Some(other) = self.log_dirs.iter().map(|dir| dir.join(name)).find(|it| it.exists()) {
            return Err(invalid(format!("{} is in the way; move it elsewhere", other.display())));
        }
        let dir = &self.log_dirs[self.placed % self.log_dirs.len()];
        self.placed += 1;
        let (unfinished, target) = (dir.join(deleted_name(name, 0)), dir.join(name));
        Ok(Transfer {
            seen: partition.verify()?,
            unfinished,
            stray: dir.join(stray_name(name, id)),
            target,
        })
    }
}

impl Transfer {
    fn copy(&self, id: TopicId) -> io::Result<()> {
        // What an import has left that was killed.
        self.give_up();
        fs::create_dir(&self.unfinished)?;
        for (path, bytes) in &self.seen.files {
            let name = path.file_name().expect("it was found by its name");
            if self.write(name.as_ref(), File::open(path)?.take(*bytes))? != *bytes {
                return Err(io::Error::other("its source has changed; stop that broker"));
            }
        }
        for (name, bytes) in adoption(self.seen.stats.log_start, self.seen.stats.log_end) {
            self.write(name.as_ref(), &bytes[..])?;
        }
        self.write(mark::FILE_NAME.as_ref(), mark::text_of(id).as_bytes())?;
        sync_dir(&self.unfinished)
    }

    /// Makes a file of the copy durably; returns its length.
    fn write(&self, name: &Path, mut content: impl Read) -> io::Result<u64> {
        let mut file = File::create_new(self.unfinished.join(name))?;
        let bytes = io::copy(&mut content, &mut file)?;
        file.sync_all().map(|()| bytes)
    }

    fn give_up(&self) {
        let _left_to_a_start = fs::remove_dir_all(&self.unfinished);
    }
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    let dir = to.parent().expect("it lies in a data directory");
    fs::rename(from, to).and_then(|()| sync_dir(dir)).map_err(at(to))
}

fn at(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::from_io(&path.display().to_string(), &error)
}

fn invalid(line: String) -> Error {
    Error::new(Kind::Invalid, line)
}
