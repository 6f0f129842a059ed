//! The log directories of a node. Each has an identity file (`millrace.meta`), belongs to this node
//! only, and is recorded in the metadata log.
//!
//! As in KIP-858, the log records every directory that the node has had, so a missing directory is
//! noticed. Its partitions are not recreated empty until the operator says so. Any inconsistency
//! fails the startup with one line for the operator.

use std::path::{Path, PathBuf};

use super::{
    identity::Identity,
    partition_metadata::{self, IdMatch},
};
use crate::{
    config::{BrokerConfig, Founding, Mode},
    error::{Error, Kind, Result},
    io::{file::plain::files, health::DiskHealth},
    limits,
    meta::{
        image::Image,
        records::record::{Directory, Record},
        store,
    },
    types::{NodeId, RUN_FILE_NAME, TopicId, uuid_text},
};

/// The directories of a started node.
#[derive(Clone, Debug, Default)]
pub(in crate::meta) struct Directories {
    /// Those of `log.dirs`, in its order.
    pub(crate) present: Vec<Directory>,
    /// Those that the node had and that are gone, and not for good.
    pub(crate) absent: Vec<Directory>,
}

/// The identity file is written after the metadata log holds the node's identity. An identity file
/// without a log therefore means that the log is lost or elsewhere. A new log would give the
/// topics of a single node new IDs. A cluster member gets its topics from the quorum, so the ID of
/// its cluster is returned for a new log. The result is `None` if all directories are new.
pub(super) fn check_lost_log(
    broker: &BrokerConfig,
    found: &[Option<Identity>],
) -> Result<Option<String>> {
    let dirs = &broker.log_dirs;
    let Some(at) = found.iter().position(Option::is_some) else { return Ok(None) };
    let cluster_id = &found[at].as_ref().expect("it was just found").cluster_id;
    let is_own = |it: &Identity| Some(it.node_id) == broker.node_id && it.cluster_id == *cluster_id;
    let has_peers = broker.mode(Some(&Founding::Unanimous)) == Mode::Member
        && broker.member().is_ok_and(|it| !it.lists_only_itself());
    // This file also keeps the node from founding a second cluster.
    let was_member = dirs.iter().any(|it| files().exists(&it.join(RUN_FILE_NAME)).unwrap_or(false));
    let is_elsewhere = dirs[1..].iter().any(|dir| store::Store::exists(dir).unwrap_or(true));
    if was_member && has_peers && !is_elsewhere && found.iter().flatten().all(is_own) {
        return Ok(Some(cluster_id.clone()));
    }
    let otherwise = match was_member {
        true => "start the node with its own node.id and with the other voters in its settings",
        false => "restore it from a backup",
    };
    let message = format!(
        "{} belongs to a node, but there is no metadata log in {}; list the directory with the \
         metadata log first in log.dirs, or {otherwise}",
        dirs[at].display(),
        dirs[0].display()
    );
    Err(Error::new(Kind::Invalid, message))
}

/// Checks the directories of `log.dirs` and gives new ones an identity file. A former directory
/// that is not among them counts as absent until every partition is known to be in a present one.
pub(in crate::meta) fn find(
    image: &Image,
    broker: &BrokerConfig,
    found: Vec<Option<Identity>>,
    health: &DiskHealth,
) -> Result<Directories> {
    let dirs = &broker.log_dirs;
    let mut absent = absent(image, broker, &found);
    let new = found.iter().position(Option::is_none);
    // A metadata log that names no directory is of a time when none did.
    // A member's partitions are not in this log. It copies missing ones from its peers.
    let suspect = !image.is_replicated() && (!absent.is_empty() || image.directories().is_empty());
    let scan = if suspect { PartitionScan::of(image, dirs) } else { PartitionScan::default() };
    match (&scan.lost, new) {
        (Some(lost), Some(at)) => return Err(lost.refuse(&dirs[at], absent.first())),
        (Some(_), None) => {}
        (None, _) if scan.in_doubt => {}
        (None, _) => absent.clear(),
    }
    let present = identify(image, broker.node_id, dirs, found, health)?;
    Ok(Directories { present, absent })
}

/// The records by which the metadata log names the `directories` that there are now.
pub(in crate::meta) fn changes(image: &Image, directories: &Directories) -> Vec<Record> {
    let Directories { present, absent } = directories;
    let is_here = |known: &Directory| present.iter().chain(absent).any(|here| here.id == known.id);
    let gone = image.directories().iter().filter(|known| !is_here(known));
    let new = present.iter().filter(|directory| !image.directories().contains(directory));
    let removed = gone.map(|directory| Record::DirectoryRemoved(directory.id.clone()));
    removed.chain(new.cloned().map(Record::DirectoryAdded)).collect()
}

/// Directories that the node had, and that are neither found nor given up by the operator.
fn absent(image: &Image, broker: &BrokerConfig, found: &[Option<Identity>]) -> Vec<Directory> {
    let is_found = |id: &String| found.iter().flatten().any(|here| here.directory_id == *id);
    let is_absent = |known: &&Directory| {
        !is_found(&known.id) && !broker.forgotten_directories.contains(&known.id)
    };
    image.directories().iter().filter(is_absent).cloned().collect()
}

/// The result of searching the log directories for each partition's `partition.metadata`.
#[derive(Default)]
struct PartitionScan {
    lost: Option<Lost>,
    /// A `partition.metadata` is corrupt or unreadable. Its partition may be in that directory or
    /// in a missing one.
    in_doubt: bool,
}

/// Partitions that are in no directory.
struct Lost {
    first: String,
    count: usize,
}

impl PartitionScan {
    fn of(image: &Image, dirs: &[PathBuf]) -> Self {
        let mut scan = Self::default();
        for topic in image.topics() {
            for index in 0..topic.partitions.len() {
                scan.look_for(&format!("{}-{index}", topic.name), topic.id, dirs);
            }
        }
        scan
    }

    fn look_for(&mut self, name: &str, topic: TopicId, dirs: &[PathBuf]) {
        let found: Vec<_> = dirs.iter().map(|dir| holds(dir, name, topic)).collect();
        if found.contains(&Presence::Yes) {
            return;
        }
        if found.contains(&Presence::Perhaps) {
            self.in_doubt = true;
            return;
        }
        let first = || Lost { first: name.to_owned(), count: 0 };
        self.lost.get_or_insert_with(first).count += 1;
    }
}

impl Lost {
    /// A directory without an identity file is either new or stands in for a lost one: an unmounted
    /// disk leaves an empty mount point. Starting on it would lose acknowledged records.
    fn refuse(&self, new: &Path, absent: Option<&Directory>) -> Error {
        let Self { first, count } = self;
        let gone = absent.map_or_else(
            || "start once without the new directory in log.dirs".to_owned(),
            |gone| format!("set millrace.forgotten.directory.ids={}", gone.id),
        );
        let message = format!(
            "log directory {} is new to this node, and {count} partition(s), including {first}, \
             were not found in log.dirs; mount or restore the missing directory, or {gone} to \
             recreate these partitions empty (their records are lost)",
            new.display(),
        );
        Error::new(Kind::Invalid, message)
    }
}

/// Checks that all directories belong to this node, and gives new ones an identity file.
fn identify(
    image: &Image,
    wanted: Option<NodeId>,
    dirs: &[PathBuf],
    found: Vec<Option<Identity>>,
    health: &DiskHealth,
) -> Result<Vec<Directory>> {
    let (cluster_id, node_id) = (image.cluster_id(), image.node_id());
    let refuse = |message| Err(Error::new(Kind::Invalid, message));
    if let Some(wanted) = wanted.filter(|wanted| *wanted != node_id) {
        return refuse(format!(
            "node.id is {}, but {} belongs to node {}; set node.id={} or choose another directory",
            wanted.0,
            dirs[0].display(),
            node_id.0,
            node_id.0
        ));
    }
    let mut directories: Vec<Directory> = Vec::new();
    for (path, identity) in dirs.iter().zip(found) {
        let identity = match identity {
            Some(identity) => identity,
            None => {
                let directory_id = uuid_text(&store::random_uuid()?);
                let cluster_id = cluster_id.to_owned();
                let identity = Identity { cluster_id, node_id, directory_id };
                store::write_identity(path, &identity, health)?;
                identity
            }
        };
        if identity.cluster_id != cluster_id || identity.node_id != node_id {
            return refuse(format!(
                "{} belongs to node {} of cluster {}, but the metadata log belongs to node {} of \
                 cluster {cluster_id}; remove the directory from log.dirs",
                path.display(),
                identity.node_id.0,
                identity.cluster_id,
                node_id.0
            ));
        }
        let id = identity.directory_id.clone();
        if let Some(other) = directories.iter().find(|other| other.id == id) {
            return refuse(format!(
                "{} is a copy of {} (both have the same directory ID); remove one of them from \
                 log.dirs",
                path.display(),
                other.path.display()
            ));
        }
        store::write_kafka_identity(path, &identity, health);
        // That must not hide a failed fsync.
        health.failure().map_or(Ok(()), Err)?;
        directories.push(Directory { path: path.clone(), id });
    }
    Ok(directories)
}

/// Whether a data directory holds a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    /// It holds the partition.
    Yes,
    /// The partition's `partition.metadata` is corrupt or unreadable.
    Perhaps,
    /// It does not hold the partition.
    No,
}

/// Whether `dir` holds the partition `name` of `topic`. The directory's name proves nothing:
/// without `partition.metadata` it may be an incomplete copy, and with another topic ID it belongs
/// to an older topic.
fn holds(dir: &Path, name: &str, topic: TopicId) -> Presence {
    let path = dir.join(name).join(partition_metadata::FILE_NAME);
    let bytes = match store::read_whole(&path, limits::PARTITION_METADATA_CAP_BYTES) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => return Presence::No,
        Err(_) => return Presence::Perhaps,
    };
    match partition_metadata::parse(&bytes).map(|found| partition_metadata::compare(found, topic)) {
        Some(IdMatch::Same) => Presence::Yes,
        Some(IdMatch::Other) => Presence::No,
        Some(IdMatch::Corrupt) | None => Presence::Perhaps,
    }
}
