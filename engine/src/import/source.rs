//! What the data directories of Apache Kafka hold: topics, partitions and their replicas.

#![expect(clippy::disallowed_methods, reason = "Kafka's files are only read, and no shard runs")]

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use super::{at, invalid, kraft, settings::Carried};
use crate::{
    config::Overrides,
    error::{Error, Kind, Result},
    io::{Disk, file::ReadOnlyDisk, probe},
    log::inspect::{self, Verified},
    meta::{CLUSTER_METADATA, partition_metadata},
    types::{LeaderEpoch, Offset, TopicId},
};

/// Where Kafka notes what DeleteRecords has taken that segments still have.
const LOG_STARTS: &str = "log-start-offset-checkpoint";

/// Where it notes how far each log was durable.
const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";

/// Where it notes how far each log was committed.
const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";

/// Where it notes how far each compacted log was cleaned.
const CLEANED: &str = "cleaner-offset-checkpoint";

/// Where a replica notes the start offset of each leader epoch.
const LEADER_EPOCHS: &str = "leader-epoch-checkpoint";

/// The endings of directories that Kafka does not serve, after `<topic>-<partition>.<id>`.
const SET_ASIDE: [&str; 3] = ["-delete", "-future", "-stray"];

/// One directory of a partition, with its entries in Kafka's checkpoint files.
#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) dir: PathBuf,
    pub(super) log_start: Offset,
    pub(super) high_watermark: Option<Offset>,
    recovery_point: Offset,
}

/// What was found of a topic.
#[derive(Clone, Debug, Default)]
pub(super) struct Topic {
    /// The replicas of each partition, by index.
    pub(super) partitions: BTreeMap<i32, Vec<Replica>>,
    /// Directories that are never imported, but show that a partition exists.
    set_aside: Vec<(i32, PathBuf)>,
    /// The topic of this name in Kafka's metadata log.
    metadata: Option<kraft::Topic>,
    /// Whether Kafka's cleaner lists one of its partitions, or that list is unreadable.
    may_be_compacted: bool,
}

/// The topics in `dirs` and in their metadata log, by name; an error if a directory is in use.
pub(super) fn topics(dirs: &[PathBuf]) -> Result<BTreeMap<String, Topic>> {
    let (mut topics, mut seen) = (BTreeMap::new(), BTreeSet::new());
    for data_dir in dirs {
        if seen.insert(data_dir.canonicalize().map_err(at(data_dir))?) {
            add_directory(data_dir, &mut topics)?;
        }
    }
    let copies = topics.remove(CLUSTER_METADATA).unwrap_or_default().partitions.into_values();
    let copies: Vec<_> = copies.flatten().map(|copy| copy.dir).collect();
    topics.retain(|_, topic| !topic.partitions.is_empty() || topic.is_being_moved());
    for known in kraft::topics(&copies) {
        let topic: &mut Topic = topics.entry(known.name.clone()).or_default();
        topic.metadata = Some(known);
    }
    Ok(topics)
}

fn add_directory(data_dir: &Path, topics: &mut BTreeMap<String, Topic>) -> Result<()> {
    if probe::is_in_use(data_dir) {
        return Err(invalid(format!(
            "{} is in use by a running broker; stop it first",
            data_dir.display()
        )));
    }
    let names = list(data_dir)?;
    if names.iter().any(|name| crate::log::is_journal_name(name)) {
        return Err(invalid(format!(
            "{} has journals with records that its segments may lack; start its broker and stop \
             it with SIGTERM first",
            data_dir.display()
        )));
    }
    let read = |name: &str| offsets(&data_dir.join(name));
    let noted = [read(LOG_STARTS)?, read(HIGH_WATERMARKS)?, read(RECOVERY_POINTS)?];
    let cleaned = read(CLEANED).ok();
    for name in names {
        let dir = data_dir.join(&name);
        let aside = SET_ASIDE.iter().find_map(|end| name.strip_suffix(end)?.rsplit_once('.'));
        let named = inspect::partition_named(aside.map_or(name.as_str(), |it| it.0));
        let Some((topic, index)) = named.filter(|_| dir.is_dir()) else { continue };
        let topic = topics.entry(topic.to_owned()).or_default();
        if aside.is_some() {
            topic.set_aside.push((index, dir));
            continue;
        }
        topic.may_be_compacted |= cleaned.as_ref().is_none_or(|it| it.contains_key(&name));
        let [log_start, high_watermark, recovery_point] =
            noted.each_ref().map(|it| it.get(&name).copied());
        let [log_start, recovery_point] =
            [log_start, recovery_point].map(Option::unwrap_or_default);
        let replica = Replica { dir, log_start, high_watermark, recovery_point };
        topic.partitions.entry(index).or_default().push(replica);
    }
    Ok(())
}

impl Topic {
    /// A future replica is the incomplete copy of a live partition in another log directory.
    fn is_being_moved(&self) -> bool {
        self.set_aside.iter().any(|(_, dir)| dir.to_string_lossy().ends_with("-future"))
    }

    /// The number of its partitions; an error if one is missing or belongs to another topic.
    pub(super) fn count(&self, name: &str) -> Result<i32> {
        let id = self.id(name)?;
        let is_own = |dir: &Path| id.is_none() || topic_id(dir) == id;
        let aside: Vec<_> = self.set_aside.iter().filter(|(_, dir)| is_own(dir)).collect();
        let known = self.known(id).and_then(|it| it.replicas.keys().last());
        let indexes = self.partitions.keys().chain(aside.iter().map(|it| &it.0)).chain(known);
        let count = (0..i32::MAX).find(|index| !self.partitions.contains_key(index)).unwrap_or(0);
        if indexes.max().is_some_and(|last| *last < count) {
            return Ok(count);
        }
        let unused = aside.iter().find(|it| it.0 == count).map(|(_, dir)| {
            format!(" ({} is not used, because it may be incomplete)", dir.display())
        });
        Err(invalid(format!(
            "partition {name}-{count} is missing{}; add the directory that contains it",
            unused.unwrap_or_default()
        )))
    }

    /// The settings that it takes along, except those that the user has `given`.
    pub(super) fn settings(&self, name: &str, given: &Overrides) -> Result<Carried> {
        let Some(known) = self.known(self.id(name)?) else { return Ok(Carried::default()) };
        let has_policy =
            [&known.settings, given].iter().any(|it| it.contains_key("cleanup.policy"));
        let doubt = if known.may_be_stale {
            Some("an unreadable copy of the metadata may have a newer value")
        } else {
            // With log.cleanup.policy=compact in its server.properties, Kafka ignored retention.
            (self.may_be_compacted && !has_policy).then_some("Kafka may have compacted the topic")
        };
        Ok(Carried::new(&known.settings, given, doubt))
    }

    /// Warns about the partitions and replicas that the directories may lack.
    pub(super) fn warn_if_incomplete(&self, name: &str) {
        let Some(known) = self.id(name).ok().and_then(|id| self.known(id)) else {
            return crate::notice!(
                "millrace: found no KRaft metadata for topic {name}, so its settings are not \
                 imported and a missing last partition cannot be detected; check that its \
                 partition count in Kafka was {}",
                self.partitions.len()
            );
        };
        let found = |index: &i32| self.partitions.get(index).map_or(0, Vec::len);
        let mut lacking = known.replicas.iter().filter(|(index, all)| found(index) < **all);
        if let Some((index, all)) = lacking.next() {
            let (found, others) = (found(index), lacking.count());
            let more = format!(", and too few of {others} more partition(s)");
            crate::notice!(
                "millrace: found only {found} of the {all} replicas of {name}-{index}{}; records \
                 that only the other replicas have were not imported",
                if others > 0 { more.as_str() } else { "" }
            );
        }
    }

    /// The topic ID that its replicas have, if any has one.
    fn id(&self, name: &str) -> Result<Option<TopicId>> {
        let replicas = self.partitions.values().flatten();
        let mut ids = replicas.filter_map(|it| Some((topic_id(&it.dir)?, it.dir.display())));
        let Some((id, one)) = ids.next() else { return Ok(None) };
        match ids.find(|it| it.0 != id) {
            None => Ok(Some(id)),
            Some((_, other)) => Err(invalid(format!(
                "the partitions of {name} have different topic IDs, such as {one} and {other}; \
                 move away those of deleted topics with the same name"
            ))),
        }
    }

    /// Its metadata, unless that is of another topic with the same name.
    fn known(&self, id: Option<TopicId>) -> Option<&kraft::Topic> {
        self.metadata.as_ref().filter(|it| id.is_none_or(|id| id == it.id))
    }
}

fn topic_id(dir: &Path) -> Option<TopicId> {
    partition_metadata::parse(&fs::read(dir.join(partition_metadata::FILE_NAME)).ok()?)
}

pub(super) fn list(dir: &Path) -> Result<Vec<String>> {
    ReadOnlyDisk::wait(ReadOnlyDisk.list(dir)).map_err(at(dir))
}

/// By the name of the partition's directory. The file is a version, a count, and so many lines.
fn offsets(path: &Path) -> Result<BTreeMap<String, Offset>> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read.map_err(at(path))?,
    };
    let entry = |line: &str| {
        let (partition, offset) = line.rsplit_once(' ')?;
        Some((partition.replace(' ', "-"), Offset(offset.parse().ok()?)))
    };
    let count = text.lines().nth(1).map_or(Ok(0), str::parse);
    let entries: Option<BTreeMap<_, _>> = text.lines().skip(2).map(entry).collect();
    entries.filter(|entries| count == Ok(entries.len())).ok_or_else(|| {
        invalid(format!(
            "{} is corrupt; start the Kafka broker and shut it down cleanly, then import again",
            path.display()
        ))
    })
}

impl Replica {
    /// The offset that its log has reached according to the checkpoint files.
    pub(super) fn noted_end(&self) -> Offset {
        self.log_start.max(self.recovery_point).max(self.high_watermark.unwrap_or_default())
    }

    /// The newest leader epoch that it has noted, and the offset at which that epoch starts.
    pub(super) fn last_epoch(&self) -> Option<(LeaderEpoch, Offset)> {
        let text = fs::read_to_string(self.dir.join(LEADER_EPOCHS)).ok()?;
        let (epoch, offset) = text.lines().skip(2).last()?.split_once(' ')?;
        Some((LeaderEpoch(epoch.parse().ok()?), Offset(offset.parse().ok()?)))
    }

    /// Reads all of it. Fails if it ends before `end`, or if consumers would get anything else
    /// here than from Kafka.
    pub(super) fn verify(&self, end: Offset) -> Result<Verified> {
        let dir = &self.dir;
        let mut seen = ReadOnlyDisk::wait(inspect::verify(&ReadOnlyDisk, dir)).map_err(at(dir))?;
        let refuse = |why: &str| Err(invalid(format!("{}: {why}", dir.display())));
        if let Some(damage) = seen.damage.first() {
            return Err(Error::new(Kind::Corrupt, damage));
        }
        if !seen.remarks.is_empty() || list(dir)?.iter().any(|name| name.ends_with(".swap")) {
            return refuse(
                "the end of the log is corrupt, or the log was not closed cleanly; start the Kafka \
                 broker and shut it down cleanly, then import again",
            );
        }
        if seen.has_open_transaction {
            return refuse(
                "the log has an open transaction, which nobody could end after an import; let the \
                 producer finish or abort it with kafka-transactions.sh, then import again",
            );
        }
        if end > seen.stats.log_end {
            return refuse(
                "the log ends before the offset in Kafka's checkpoint files, so a segment is \
                 missing; restore it or import another replica",
            );
        }
        // Kafka serves these batches too, so they do not prevent the import.
        seen.invalid_batches.iter().for_each(|line| crate::notice!("millrace: {line}"));
        seen.stats.log_start = self.log_start.max(seen.stats.log_start);
        Ok(seen)
    }
}
