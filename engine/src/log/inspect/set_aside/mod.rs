//! The records that a broker has set aside in a log directory. The names are the only catalogue, so
//! an operator may move or delete the files at any time.

mod reader;
mod transactions;

use std::{
    io,
    path::{Path, PathBuf},
};

pub use self::{
    reader::{Item, Reader},
    transactions::{Fate, Fates},
};
use super::partition_named;
pub use crate::log::format::set_aside::Reason;
use crate::{
    io::{Disk, Env},
    log::{
        maintenance::delete::{deleted_name, remove_segment},
        recovery::inventory,
        state::volume::Volume,
    },
    types::Offset,
};

/// A set-aside directory, or a whole journal file.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Where it is.
    pub path: PathBuf,
    /// Why it is there.
    pub reason: Reason,
    /// The topic and the partition, or `None` for a journal. A very long topic name is shortened.
    pub partition: Option<(String, i32)>,
}

impl Entry {
    /// `None` unless `path` has the name of set-aside records.
    #[must_use]
    pub fn at(path: PathBuf) -> Option<Self> {
        let (reason, name) = Reason::parse(path.file_name()?.to_str()?)?;
        let partition = match name {
            Some(name) => Some(partition_named(name).map(|it| (it.0.to_owned(), it.1))?),
            None => None,
        };
        Some(Self { path, reason, partition })
    }

    /// All entries of a log directory, by name.
    ///
    /// # Errors
    /// The disk's.
    pub async fn all_in(disk: &impl Disk, directory: &Path) -> io::Result<Vec<Self>> {
        let names = disk.list(directory).await?;
        let names = names.iter().filter(|name| Reason::parse(name).is_some());
        Ok(names.filter_map(|name| Self::at(directory.join(name))).collect())
    }

    /// The size of its files of batches. A file that is gone or unreadable counts as empty.
    pub async fn bytes(&self, disk: &impl Disk) -> u64 {
        if self.partition.is_none() {
            return disk.file_length(&self.path).await.unwrap_or(0);
        }
        let (names, mut bytes) = (disk.list(&self.path).await.unwrap_or_default(), 0_u64);
        for name in names.iter().filter(|name| name.contains(".log")) {
            bytes =
                bytes.saturating_add(disk.file_length(&self.path.join(name)).await.unwrap_or(0));
        }
        bytes
    }

    /// Whether it has the ID of zeros, which operators give to copies that they want to restore.
    pub(crate) fn is_operators_copy(&self) -> bool {
        self.path.to_string_lossy().ends_with(&format!(".{:016x}-{}", 0, self.reason.word()))
    }

    /// Deletes the segments that end at or before `end`, oldest first. The last one always stays.
    pub(crate) async fn remove_segments_before<E: Env>(
        &self,
        volume: &Volume<E>,
        end: Offset,
    ) -> io::Result<()> {
        let names = inventory::sort_out(volume.env(), volume.disk().list(&self.path).await?).await;
        assert!(names.logs.is_sorted(), "a segment ends where the next one starts");
        for pair in names.logs.windows(2).take_while(|pair| pair[1] <= end) {
            remove_segment(volume, &self.path, pair[0]).await?;
        }
        Ok(())
    }

    /// A path under which no broker uses the directory, and the next startup removes it.
    #[must_use]
    pub fn deleted_path(&self, id: u64) -> Option<PathBuf> {
        let (topic, index) = self.partition.as_ref()?;
        let name = deleted_name(&format!("{topic}-{index}"), id);
        assert!(Reason::parse(&name).is_none(), "it leaves the catalogue at once");
        Some(self.path.with_file_name(name))
    }
}
