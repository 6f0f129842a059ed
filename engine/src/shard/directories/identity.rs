//! Reads the `partition.metadata` of a partition directory to find out which topic it belongs to.
//!
//! A malformed file, or a topic ID that is nearly the expected one, is a `Corrupt` error.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use crate::{
    error::{Error, Kind, Result},
    io::{Disk, TEMPORARY_SUFFIX},
    limits::PARTITION_METADATA_CAP_BYTES,
    log::transfer::moved::{self, CopyId},
    meta::partition_metadata::{self, IdMatch},
    types::{TopicId, uuid_text},
};

/// What lies where a partition's directory would.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::shard) enum Found {
    /// No directory.
    Nothing,
    /// A directory that names no topic: begun ([`is_begun`]), or nobody knows whose.
    Unidentified,
    /// A directory of this topic.
    Identified(TopicId),
    /// One whose partition has moved to that copy.
    Moved(TopicId, CopyId),
}

impl Found {
    /// The topic that the directory names.
    pub(in crate::shard) fn topic(self) -> Option<TopicId> {
        match self {
            Self::Nothing | Self::Unidentified => None,
            Self::Identified(topic) | Self::Moved(topic, _) => Some(topic),
        }
    }
}

/// The file that names the topic of the partition in `dir`.
pub(in crate::shard) fn path_in(dir: &Path) -> PathBuf {
    dir.join(partition_metadata::FILE_NAME)
}

/// Where that file's bytes are before they have its name.
pub(in crate::shard) fn temporary_in(dir: &Path) -> PathBuf {
    dir.join(format!("{}{TEMPORARY_SUFFIX}", partition_metadata::FILE_NAME))
}

/// Whether `dir`, which has no `partition.metadata`, was only just created. Millrace makes that
/// file durable before it writes anything else into a partition directory.
///
/// # Errors
/// An I/O error.
pub(in crate::shard) async fn is_begun<D: Disk>(disk: &D, dir: &Path) -> Result<bool> {
    let names = disk.list(dir).await;
    let names = names.map_err(|error| Error::from_io(&dir.display().to_string(), &error))?;
    let temporary = temporary_in(dir);
    Ok(names.iter().all(|name| dir.join(name) == temporary))
}

/// Whose directory `dir` is.
///
/// An unreadable directory is no absent one: taken for absent, its partition would begin anew,
/// empty, somewhere else.
///
/// # Errors
/// `Corrupt` when the file is there and names no topic, else the disk's.
pub(in crate::shard) async fn find<D: Disk>(disk: &D, dir: &Path) -> Result<Found> {
    let failed = |error| Error::from_io(&dir.display().to_string(), &error);
    // No look takes a descriptor, so absence shows though there is none.
    let paths = [path_in(dir), dir.join(moved::FILE_NAME), dir.to_owned()];
    let [metadata, moved, directory] = disk.file_lengths(paths).await;
    match metadata {
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return match directory {
                Ok(_) => Ok(Found::Unidentified),
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(Found::Nothing),
                Err(error) => Err(failed(error)),
            };
        }
        Err(error) => return Err(failed(error)),
    }
    let bytes = match disk.read_file(&path_in(dir), PARTITION_METADATA_CAP_BYTES).await {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::InvalidData => Vec::new(),
        Err(error) => return Err(failed(error)),
    };
    let topic = partition_metadata::parse(&bytes)
        .ok_or_else(|| corrupt(dir, "it contains no valid topic ID"))?;
    match moved {
        Ok(_) => Ok(Found::Moved(topic, CopyId::recorded(disk, dir).await?)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Found::Identified(topic)),
        Err(error) => Err(failed(error)),
    }
}

/// Whether a directory of `found` is one of `wanted`.
///
/// # Errors
/// `Corrupt` when the ids differ in so few bits that one must be the other, damaged.
pub(in crate::shard) fn is_same(dir: &Path, found: TopicId, wanted: TopicId) -> Result<bool> {
    match partition_metadata::compare(found, wanted) {
        IdMatch::Same => Ok(true),
        IdMatch::Corrupt => {
            let text = format!("its last line should be `topic_id: {}`", uuid_text(&wanted.0));
            Err(corrupt(dir, &text))
        }
        IdMatch::Other => Ok(false),
    }
}

fn corrupt(dir: &Path, what: &str) -> Error {
    let path = path_in(dir);
    let text = format!(
        "{} is corrupt: {what}; repair the file or restore it from a backup; nothing was changed",
        path.display()
    );
    Error::new(Kind::Corrupt, text)
}
