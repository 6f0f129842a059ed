//! Compares the log directories of nodes with their own metadata, for tools that change nothing.
//!
//! Each partition's files can be intact in a copy that no node could start from: its metadata may
//! be corrupt, or name a log directory or a partition that is not there.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

use crate::{
    cluster::quorum_state,
    error::Result,
    io::{Disk, file::ReadOnlyDisk},
    limits::{IDENTITY_FILE_CAP_BYTES, PARTITION_METADATA_CAP_BYTES, SMALL_FILE_CAP_BYTES},
    log::{
        inspect::partition_named,
        partition_list::{self, Contents, is_log_file},
        transfer::moved::{self, CopyId},
    },
    meta::{
        Image, State, Topic,
        partition_metadata::{self, IdMatch},
        stored_identity, stored_state,
    },
    types::{NodeId, PartitionIndex, RUN_FILE_NAME, TopicId, TopicPartition},
};

/// Each of these shows that a directory is one of `log.dirs`.
const OWN_NAMES: [&str; 4] =
    ["millrace.meta", "__cluster_metadata", partition_list::FILE_NAME, RUN_FILE_NAME];

/// What is wrong with the directories, a line each.
#[derive(Debug, Default)]
pub struct Findings {
    /// What is corrupt or missing in them.
    pub damage: BTreeSet<String>,
    /// The log directories of their nodes that are not among them.
    pub absent: BTreeSet<String>,
}

/// Whether Millrace has used `dir` as a log directory.
#[must_use]
pub fn is_log_directory(dir: &Path) -> bool {
    let kafkas = dir.join("meta.properties");
    let kafkas = ReadOnlyDisk::wait(ReadOnlyDisk.read_file(&kafkas, IDENTITY_FILE_CAP_BYTES));
    OWN_NAMES.iter().any(|name| exists(&dir.join(name)))
        || kafkas.is_ok_and(|text| text.starts_with(b"# Written by Millrace"))
}

/// Checks log directories of any number of nodes. A finding counts only if a second look has it
/// too, because a running broker changes its metadata before its directories.
#[must_use]
pub fn check(dirs: &[PathBuf]) -> Findings {
    let first = Findings::of(dirs);
    if first.damage.is_empty() && first.absent.is_empty() {
        return first;
    }
    let second = Findings::of(dirs);
    Findings { damage: &first.damage & &second.damage, absent: &first.absent & &second.absent }
}

fn exists(path: &Path) -> bool {
    ReadOnlyDisk::wait(ReadOnlyDisk.file_length(path)).is_ok()
}

/// A log directory, and what its `millrace.meta` says.
struct Identified<'a> {
    path: &'a Path,
    cluster_id: String,
    node_id: NodeId,
    id: String,
}

impl Findings {
    fn of(dirs: &[PathBuf]) -> Self {
        let mut found = Self::default();
        let identified: Vec<_> = dirs.iter().filter_map(|dir| found.identify(dir)).collect();
        let mut orphans: BTreeSet<_> = identified.iter().map(|it| it.path).collect();
        for dir in dirs {
            match stored_state(dir) {
                Ok(None) => {}
                Ok(Some((state, files))) => {
                    let own = directories_of(state.image(), dir, &identified);
                    orphans.retain(|path| !own.values().any(|it| it == path));
                    if let Err(error) = found.check_node(&state, dir, &files, &own) {
                        found.damage.insert(error.to_string());
                    }
                }
                Err(error) => {
                    found.damage.insert(error.to_string());
                    // They may belong to this metadata.
                    orphans.clear();
                }
            }
        }
        found.absent.extend(orphans.iter().map(|path| {
            format!(
                "{}: the metadata log of its node is missing, so no missing partition can be \
                 noticed; pass all of that node's log.dirs",
                path.display()
            )
        }));
        found
    }

    fn identify<'a>(&mut self, path: &'a Path) -> Option<Identified<'a>> {
        let line = match stored_identity(path) {
            Ok(Some((cluster_id, node_id, id))) => {
                return Some(Identified { path, cluster_id, node_id, id });
            }
            Ok(None) => format!("{}: the file millrace.meta is missing", path.display()),
            Err(error) => error.to_string(),
        };
        self.damage.insert(line);
        None
    }

    /// `first` is the log directory with the `local` metadata, whose `files` are in a folder of it.
    fn check_node(
        &mut self,
        local: &State,
        first: &Path,
        files: &Path,
        own: &BTreeMap<&str, &Path>,
    ) -> Result<()> {
        let has_run = exists(&first.join(RUN_FILE_NAME));
        let replicated = match local.image().is_replicated() {
            true => quorum_state(local.image(), files, has_run)?,
            false => None,
        };
        let image = replicated.as_ref().unwrap_or(local).image();
        let mut is_whole = true;
        for absent in local.image().directories().iter().filter(|it| !own.contains_key(&*it.id)) {
            is_whole = false;
            self.absent.insert(format!(
                "{}: the log directory that node {} had at {} is missing; pass all of that node's \
                 log.dirs",
                first.display(),
                image.node_id().0,
                absent.path.display()
            ));
        }
        let dirs: BTreeSet<_> = own.values().copied().chain([first]).collect();
        dirs.iter().for_each(|dir| self.find_unknown(image, dir));
        let list = first.join(partition_list::FILE_NAME);
        let list = ReadOnlyDisk::wait(ReadOnlyDisk.read_file(&list, SMALL_FILE_CAP_BYTES));
        let list = list.ok().and_then(|bytes| Contents::decode(&bytes)).unwrap_or_default();
        for topic in image.topics().filter(|_| is_whole) {
            for (index, state) in (0..).zip(&topic.partitions) {
                if !image.is_replicated() || state.replicas.contains(&image.node_id()) {
                    let id = TopicPartition { topic: topic.id, partition: PartitionIndex(index) };
                    let name = format!("{}-{index}", topic.name);
                    self.find_partition(topic, &name, first, &dirs, list.has_had_log_file(id));
                }
            }
        }
        Ok(())
    }

    fn find_partition(
        &mut self,
        topic: &Topic,
        name: &str,
        first: &Path,
        dirs: &BTreeSet<&Path>,
        has_had_log_file: bool,
    ) {
        let mut places = Vec::new();
        for path in dirs.iter().map(|dir| dir.join(name)).filter(|path| exists(path)) {
            let what = match topic_in(&path).map(|it| partition_metadata::compare(it, topic.id)) {
                Ok(IdMatch::Same) => {
                    places.extend(after_move(path, name, dirs));
                    continue;
                }
                Ok(IdMatch::Other) => continue,
                Ok(IdMatch::Corrupt) => "its topic ID is corrupt".to_owned(),
                Err(error) => error.to_string(),
            };
            let file = path.join(partition_metadata::FILE_NAME);
            self.damage
                .insert(format!("{}: {what}; the partition would not be served", file.display()));
            return;
        }
        self.damage.extend(match &places[..] {
            [path] if has_had_log_file && lacks_log_file(path) => Some(format!(
                "{}: all segments and the durable-end file are missing; copy the partition again",
                path.display()
            )),
            [_] => None,
            [] => Some(format!(
                "{}: partition {name} is missing; its records are not in these directories, unless \
                 the node was only about to create it",
                first.display()
            )),
            [one, other, ..] => Some(format!(
                "partition {name} exists in both {} and {}; move the older copy out of log.dirs",
                one.display(),
                other.display()
            )),
        });
    }

    /// Finds the partitions that the metadata has neither created nor deleted.
    fn find_unknown(&mut self, image: &Image, dir: &Path) {
        let names = ReadOnlyDisk::wait(ReadOnlyDisk.list(dir)).unwrap_or_else(|error| {
            self.damage.insert(format!("{}: {error}", dir.display()));
            Vec::new()
        });
        for name in &names {
            let Some((_, index)) = partition_named(name) else { continue };
            let path = dir.join(name);
            let Ok(id) = topic_in(&path) else { continue };
            let known = image.topic_by_id(id).and_then(|it| it.partition(PartitionIndex(index)));
            if known.is_none() && !image.has_deleted(id) {
                self.damage.insert(format!(
                    "{}: the metadata does not know this partition, so it is truncated or older \
                     than the records; a startup may set the partition aside",
                    path.display()
                ));
            }
        }
    }
}

/// The log directories of the node whose metadata is in `first`, by their IDs. If there are several
/// copies of the node, those nearest to `first` belong together.
fn directories_of<'a>(
    image: &Image,
    first: &Path,
    all: &'a [Identified<'_>],
) -> BTreeMap<&'a str, &'a Path> {
    let is_own =
        |it: &&Identified<'_>| it.cluster_id == image.cluster_id() && it.node_id == image.node_id();
    let mut own: Vec<_> = all.iter().filter(is_own).collect();
    own.sort_by_key(|it| it.path.iter().zip(first).take_while(|(one, other)| one == other).count());
    let mut nearest = BTreeMap::new();
    nearest.extend(own.into_iter().map(|it| (it.id.as_str(), it.path)));
    nearest
}

fn lacks_log_file(partition: &Path) -> bool {
    let names = ReadOnlyDisk::wait(ReadOnlyDisk.list(partition));
    names.is_ok_and(|names| !names.iter().any(|name| is_log_file(name)))
}

fn topic_in(partition: &Path) -> io::Result<TopicId> {
    let path = partition.join(partition_metadata::FILE_NAME);
    let bytes = ReadOnlyDisk::wait(ReadOnlyDisk.read_file(&path, PARTITION_METADATA_CAP_BYTES))?;
    partition_metadata::parse(&bytes).ok_or_else(|| io::Error::other("the file is corrupt"))
}

/// Where the partition of the directory `path` is. After a move, that is its copy in another log
/// directory. `None` if no such copy is left under its temporary name.
fn after_move(path: PathBuf, name: &str, dirs: &BTreeSet<&Path>) -> Option<PathBuf> {
    if !exists(&path.join(moved::FILE_NAME)) {
        return Some(path);
    }
    let copy = ReadOnlyDisk::wait(CopyId::recorded(&ReadOnlyDisk, &path)).ok()?.directory_of(name);
    dirs.iter().map(|dir| dir.join(&copy)).find(|path| exists(path))
}
