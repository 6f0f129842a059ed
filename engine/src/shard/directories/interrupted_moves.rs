//! Completes or rolls back moves that a shutdown, a crash or a disk failure interrupted.
//!
//! If the old directory has a move record, the copy that it names is authoritative. A copy that no
//! record names was never completed and is deleted. If a log directory cannot be read, it may hold
//! a record, so all copies are kept.

use std::{collections::BTreeSet, io::ErrorKind, path::PathBuf};

use super::{
    Directories,
    identity::{self, Found},
    strays,
};
use crate::{
    error::{Error, Kind, Result},
    io::{Disk, Env},
    log::{
        delete_directory, remove_later,
        transfer::moved::{self, CopyId},
    },
    types::TopicPartition,
};

/// A directory that its partition has moved from.
pub(in crate::shard) struct Moved {
    /// Index of the log directory that it is in.
    pub(in crate::shard) at: usize,
    pub(in crate::shard) path: PathBuf,
    /// Where the partition is.
    pub(in crate::shard) to: CopyId,
}

/// A copy that is in no partition's place.
pub(in crate::shard) struct LeftCopy {
    at: usize,
    name: String,
    id: CopyId,
}

impl LeftCopy {
    /// Those among the `names` in the log directory `at`.
    pub(in crate::shard) fn among(at: usize, names: &[String]) -> Vec<Self> {
        let copy = |name: &String| {
            let id = CopyId::of_directory(name)?;
            Some(Self { at, name: name.clone(), id })
        };
        names.iter().filter_map(copy).collect()
    }
}

impl<E: Env> Directories<E> {
    /// Gives the copy that one of `moved` names the place of the partition `name`. Returns the log
    /// directory that it is in, or `None` where nothing has moved.
    ///
    /// # Errors
    /// `Corrupt` where the copy is nowhere: it has records that `moved` has not. Else the disk's.
    pub(super) async fn finish_move(
        &self,
        name: &str,
        partition: TopicPartition,
        moved: &[Moved],
    ) -> Result<Option<usize>> {
        for from in moved {
            let copy = from.to.directory_of(name);
            for (at, directory) in self.context.directories().iter().enumerate() {
                let (copy, path) = (directory.path.join(&copy), directory.path.join(name));
                if !self.may_lie_in(at, partition)
                    || identity::find(&directory.disk, &copy).await?
                        != Found::Identified(partition.topic)
                {
                    continue;
                }
                self.clear_destination(at, name, partition).await?;
                strays::rename(&directory.disk, &copy, &path).await?;
                let to = directory.path.display();
                crate::notice!(info: "millrace: finished the interrupted move of {name} to {to}");
                self.leave_moved(moved).await;
                return Ok(Some(at));
            }
        }
        let Some(from) = moved.first() else { return Ok(None) };
        let text = format!(
            "the partition was moved from {} to a directory that is missing from log.dirs; add \
             that directory back, or remove the file {} from the old directory to use the old copy \
             (records written after the move are lost); nothing was changed",
            from.path.display(),
            moved::FILE_NAME
        );
        Err(Error::new(Kind::Corrupt, text))
    }

    /// Removes directories that a partition has moved from, or says why they stay.
    pub(in crate::shard) async fn leave_moved(&self, moved: &[Moved]) {
        for from in moved {
            if let Err(error) = self.remove_moved(from).await {
                crate::notice!(
                    "millrace: cannot delete the old directory of a moved partition: {error}; it \
                     stays until the next startup"
                );
            }
        }
    }

    /// Removes a directory that a partition has moved from; its name is free when it completes.
    pub(super) async fn remove_moved(&self, from: &Moved) -> Result<()> {
        let volume = &self.context.directories()[from.at].volume;
        let deleted = delete_directory(volume, &from.path).await;
        deleted.map_err(|error| Error::from_io(&from.path.display().to_string(), &error))
    }

    /// Removes those of `copies` that no record names. Looked for before the first client, so that
    /// no move of this process is met.
    pub(super) async fn remove_copies(&self, copies: Vec<LeftCopy>) {
        if copies.is_empty() {
            return;
        }
        let recorded = self.recorded_copies().await;
        for copy in copies {
            let directory = &self.context.directories()[copy.at];
            let path = directory.path.join(&copy.name);
            match &recorded {
                Ok(recorded) if recorded.contains(&copy.id) => {}
                Ok(_) => {
                    crate::notice!(
                        "millrace: deleting {}, the incomplete copy of an interrupted move; the \
                         partition stays in its original log directory, and no records are lost",
                        path.display()
                    );
                    remove_later(&directory.volume, path);
                }
                Err(error) => crate::notice!(
                    "millrace: keeping {}, a copy from an interrupted move that may still be \
                     needed: {error}",
                    path.display()
                ),
            }
        }
    }

    /// The copies that partitions have moved to, by the records in all directories.
    async fn recorded_copies(&self) -> Result<BTreeSet<CopyId>> {
        if let Some(absent) = self.context.at_start().absent() {
            let text = format!("log directory {} is missing from log.dirs", absent.path.display());
            return Err(Error::new(Kind::Retry, text));
        }
        let mut recorded = BTreeSet::new();
        for directory in self.context.directories() {
            let failed = |error| Error::from_io(&directory.path.display().to_string(), &error);
            for name in directory.disk.list(&directory.path).await.map_err(failed)? {
                let path = directory.path.join(name);
                match directory.disk.file_length(&path.join(moved::FILE_NAME)).await {
                    Ok(_) => {
                        recorded.insert(CopyId::recorded(&directory.disk, &path).await?);
                    }
                    Err(error)
                        if [ErrorKind::NotFound, ErrorKind::NotADirectory]
                            .contains(&error.kind()) => {}
                    Err(error) => return Err(failed(error)),
                }
            }
        }
        Ok(recorded)
    }
}
