//! The empty files by which a log directory of a cluster member remembers that it may have lost
//! acknowledged records (rule 6).
//!
//! Recovery creates one before it destroys the evidence. The node removes it after the controller
//! knows, so a crash in between hides nothing. An empty file needs no free data block.

use std::{io, path::Path};

use super::files::ignore_missing;
use crate::io::{Disk, DiskFile, OpenMode};
pub(crate) use crate::types::RUN_FILE_NAME;

/// Which records may be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossMarker {
    /// Records that were acknowledged without an fsync.
    Unflushed,
    /// Records of any topic.
    Any,
}

impl LossMarker {
    const ALL: [Self; 2] = [Self::Any, Self::Unflushed];

    fn file_name(self) -> &'static str {
        match self {
            Self::Unflushed => "millrace.loss.unflushed",
            Self::Any => "millrace.loss",
        }
    }

    /// Creates the marker in a log directory, durably.
    pub(crate) async fn store(self, disk: &impl Disk, directory: &Path) -> io::Result<()> {
        disk.open(&directory.join(self.file_name()), OpenMode::Write).await?.sync().await?;
        disk.sync_dir(directory).await
    }

    /// The most serious marker of a log directory. A marker that cannot be looked up counts.
    pub(crate) async fn find(disk: &impl Disk, directory: &Path) -> Option<Self> {
        let lengths = disk.file_lengths(Self::ALL.map(|it| directory.join(it.file_name()))).await;
        let is_absent = |length: &io::Result<u64>| {
            length.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
        };
        Self::ALL.into_iter().zip(lengths).find(|(_, length)| !is_absent(length)).map(|it| it.0)
    }

    /// Removes the markers of a log directory. That is durable with the directory's next sync.
    pub(crate) async fn clear(disk: &impl Disk, directory: &Path) -> io::Result<()> {
        for marker in Self::ALL {
            ignore_missing(disk.remove_file(&directory.join(marker.file_name())).await)?;
        }
        Ok(())
    }
}
