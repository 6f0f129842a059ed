//! What the data directories of Apache Kafka hold: which partitions, and where each begins.

#![expect(clippy::disallowed_methods, reason = "Kafka's files are only read, and no shard runs")]

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use super::{at, invalid};
use crate::{
    error::{Error, Kind, Result},
    io::{Disk, file::ReadOnlyDisk, probe},
    log::inspect::{self, Verified},
    meta::partition_metadata,
    types::Offset,
};

/// Where Kafka notes what DeleteRecords has taken that segments still have.
const LOG_STARTS: &str = "log-start-offset-checkpoint";

/// Where it notes how far each log was durable.
const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";

/// The directory of a partition.
#[derive(Clone, Debug)]
pub(super) struct Partition {
    dir: PathBuf,
    log_start: Offset,
    recovery_point: Offset,
}

/// The partitions of a topic, by index.
pub(super) type Partitions = BTreeMap<i32, Partition>;

/// The topics in `dirs`, by name; an error for a partition that is twice there, or in use.
pub(super) fn topics(dirs: &[PathBuf]) -> Result<BTreeMap<String, Partitions>> {
    let mut topics = BTreeMap::<String, Partitions>::new();
    for data_dir in dirs {
        if probe::is_in_use(data_dir) {
            return Err(invalid(format!(
                "{} is in use by a running broker; stop it first",
                data_dir.display()
            )));
        }
        let names = list(data_dir)?;
        let noted =
            [offsets(&data_dir.join(LOG_STARTS))?, offsets(&data_dir.join(RECOVERY_POINTS))?];
        for name in names {
            let dir = data_dir.join(&name);
            let named = inspect::partition_named(&name).filter(|_| dir.is_dir());
            let Some((topic, index)) = named else { continue };
            let [log_start, recovery_point] =
                noted.each_ref().map(|it| it.get(&name).copied().unwrap_or_default());
            let partition = Partition { dir, log_start, recovery_point };
            if let Some(other) =
                topics.entry(topic.to_owned()).or_default().insert(index, partition)
            {
                let (one, other) = (other.dir.display(), data_dir.display());
                return Err(invalid(format!(
                    "partition {one} also exists in {other}; import only the leader's replica"
                )));
            }
        }
    }
    Ok(topics)
}

/// How many partitions the topic `name` has; an error where they are not all of one topic.
pub(super) fn count(name: &str, partitions: &Partitions) -> Result<i32> {
    let count = (0..i32::MAX).find(|index| !partitions.contains_key(index)).unwrap_or(0);
    if partitions.keys().last().is_none_or(|last| *last > count) {
        return Err(invalid(format!(
            "partition {name}-{count} is missing; add the directory that contains it"
        )));
    }
    let id = |it: &Partition| {
        partition_metadata::parse(&fs::read(it.dir.join(partition_metadata::FILE_NAME)).ok()?)
    };
    if partitions.values().filter_map(id).collect::<BTreeSet<_>>().len() > 1 {
        return Err(invalid(format!(
            "the partitions of {name} have different topic IDs; move away those of deleted topics \
             with the same name"
        )));
    }
    Ok(count)
}

fn list(dir: &Path) -> Result<Vec<String>> {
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

impl Partition {
    /// Reads all of it; an error where consumers would get anything else here than from Kafka.
    pub(super) fn verify(&self) -> Result<Verified> {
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
        if self.log_start.max(self.recovery_point) > seen.stats.log_end {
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
