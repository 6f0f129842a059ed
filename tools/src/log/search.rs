//! Finds the partitions and the log directories in the directories of a command line.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
};

use clap::Args;
use millrace_engine::{
    io::{Disk, file::ReadOnlyDisk},
    log::inspect,
    node_files::is_log_directory,
};

use super::at;
use crate::failure::{Failure, Outcome};

/// How far below a given directory the commands look for log directories.
const SEARCH_LEVELS: usize = 4;

/// Partitions by where they lie.
#[derive(Debug, Args)]
pub(crate) struct Partitions {
    /// All log directories of a node, their parent, or partition directories; a running broker may
    /// use them
    #[arg(required = true)]
    directories: Vec<PathBuf>,
}

/// What the given directories hold.
#[derive(Default)]
pub(super) struct Found {
    pub(super) partitions: Vec<PathBuf>,
    /// Only those of Millrace.
    pub(super) log_dirs: Vec<PathBuf>,
}

impl Found {
    /// What to tell the reader if some partition was found without the metadata of its node.
    pub(super) fn caveat(&self) -> Option<&'static str> {
        let is_covered = |dir: &PathBuf| self.log_dirs.iter().any(|it| dir.parent() == Some(it));
        (!self.partitions.iter().all(is_covered)).then_some(
            "No metadata of a Millrace node was read, so a missing partition goes unnoticed.",
        )
    }
}

impl Partitions {
    pub(super) fn find(&self) -> Outcome<Found> {
        let mut found = Found::default();
        for dir in &self.directories {
            if dir.is_file() {
                return Err(no_log(dir));
            }
            // Log directories and their parents may be named like partitions, such as `data-1`.
            let mut own = partitions_in(dir)?;
            let mut log_dirs = log_dirs_below(dir, SEARCH_LEVELS)?;
            own.retain(|path| !log_dirs.iter().any(|log_dir| log_dir.starts_with(path)));
            if own.is_empty() && log_dirs.is_empty() && !is_log_directory(dir) {
                return Err(no_log(dir));
            }
            found.partitions.extend(own);
            for log_dir in &log_dirs {
                found.partitions.extend(partitions_in(log_dir)?);
            }
            log_dirs.push(dir.clone());
            found.log_dirs.extend(log_dirs.into_iter().filter(|it| is_log_directory(it)));
        }
        let mut seen = BTreeSet::new();
        found
            .log_dirs
            .retain(|dir| seen.insert(dir.canonicalize().unwrap_or_else(|_| dir.clone())));
        Ok(found)
    }
}

/// The log directories up to so many `levels` below `dir`. A log directory has none.
fn log_dirs_below(dir: &Path, levels: usize) -> Outcome<Vec<PathBuf>> {
    if levels == 0 || is_log_dir(dir) {
        return Ok(Vec::new());
    }
    let names = match ReadOnlyDisk::wait(ReadOnlyDisk.list(dir)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        // A directory that cannot be read may hide a node.
        listed => listed.map_err(at(dir))?,
    };
    let mut found = Vec::new();
    let inside = names.iter().filter(|name| *name != "lost+found").map(|name| dir.join(name));
    for path in inside.filter(|path| path.is_dir()) {
        match is_log_dir(&path) {
            true => found.push(path),
            false => found.extend(log_dirs_below(&path, levels - 1)?),
        }
    }
    Ok(found)
}

/// Whether it is one of Millrace or of Kafka.
fn is_log_dir(path: &Path) -> bool {
    path.join("meta.properties").exists() || is_log_directory(path)
}

/// The partition directories in `dir`, and `dir` if it is one.
fn partitions_in(dir: &Path) -> Outcome<Vec<PathBuf>> {
    let names = ReadOnlyDisk::wait(ReadOnlyDisk.list(dir)).map_err(at(dir))?;
    let mut inside: Vec<_> = names.iter().filter_map(|it| inspect::partition_named(it)).collect();
    inside.sort_unstable();
    let inside = inside.iter().map(|(topic, index)| dir.join(format!("{topic}-{index}")));
    let mut found: Vec<_> = inside.filter(|path| path.is_dir()).collect();
    let is_of_partition = |name: &String| name == "partition.metadata" || inspect::is_segment(name);
    if !dir.ends_with("__cluster_metadata") && names.iter().any(is_of_partition) {
        found.push(dir.to_owned());
    }
    Ok(found)
}

fn no_log(path: &Path) -> Failure {
    let advice = "pass a log directory or a partition directory";
    Failure::line(format!("no partition found in {}; {advice}", path.display()))
}
