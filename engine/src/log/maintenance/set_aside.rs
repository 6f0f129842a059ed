//! Keeps the batches that a truncation removes, in a directory that ends in `-diverged`.
//!
//! Whole segments are moved there, so at most one segment is copied. Each batch is durable in that
//! directory before it leaves the log.

use std::{
    io,
    path::{Path, PathBuf},
};

use crate::{
    io::{Disk, DiskFile},
    limits::{PARTITION_METADATA_CAP_BYTES, SET_ASIDE_FILE_BYTES},
    log::format::{
        files,
        names::{LOG_SUFFIX, file_name},
        scan::{self, DenseFrom, Scanner},
        set_aside::Reason,
    },
    types::Offset,
};

/// The file that names the topic of a partition's directory.
const TOPIC_FILE: &str = "partition.metadata";

/// The directory that receives the end of one log.
pub(super) struct KeptTail<'a, D> {
    disk: &'a D,
    source: &'a Path,
    target: PathBuf,
}

impl<'a, D: Disk> KeptTail<'a, D> {
    pub(super) fn new(disk: &'a D, source: &'a Path, id: u64) -> Self {
        let name = source.file_name().unwrap_or_default().to_string_lossy();
        Self {
            disk,
            source,
            target: source.with_file_name(Reason::Diverged.directory_name(&name, id)),
        }
    }

    /// Creates the directory with the batches of `offsets`, which start at `position` of `segment`.
    /// A failed attempt is removed, because the log still has these batches.
    pub(super) async fn create(
        &self,
        segment: &D::File,
        position: u64,
        offsets: std::ops::Range<Offset>,
    ) -> io::Result<()> {
        let copied = self.copy(segment, position, offsets).await;
        if copied.is_err() {
            for name in self.disk.list(&self.target).await.unwrap_or_default() {
                let _it_is_only_a_copy = self.disk.remove_file(&self.target.join(name)).await;
            }
            let _it_is_only_a_copy = self.disk.remove_dir(&self.target).await;
        }
        copied
    }

    async fn copy(
        &self,
        segment: &D::File,
        position: u64,
        offsets: std::ops::Range<Offset>,
    ) -> io::Result<()> {
        let (disk, topic_file) = (self.disk, self.source.join(TOPIC_FILE));
        let topic = disk.read_file(&topic_file, PARTITION_METADATA_CAP_BYTES).await?;
        disk.create_dir(&self.target).await?;
        disk.write_file(&self.target.join(TOPIC_FILE), &topic).await?;
        let (length, start) = (segment.length().await?, offsets.start);
        let scanner = Scanner::new(segment.clone(), length, start, DenseFrom(offsets.end));
        let mut scanner = scanner.behind(position, start);
        let has_more = |it: &Scanner<D::File>| it.end() < offsets.end && it.position() < length;
        while has_more(&scanner) {
            let (base, mut bytes) = (scanner.end(), Vec::new());
            while has_more(&scanner) && bytes.len() < SET_ASIDE_FILE_BYTES {
                let (offset, position) = (scanner.end(), scanner.position());
                let header =
                    scanner.next().await?.ok_or_else(|| scan::no_batch(offset, position))?;
                bytes.extend(header.encode());
                bytes.extend(scanner.payload(&header).await?.to_vec());
            }
            disk.write_file(&self.target.join(file_name(base, LOG_SUFFIX)), &bytes).await?;
        }
        Ok(())
    }

    /// Moves the batches of a whole segment here, and deletes its other files.
    pub(super) async fn take_segment(&self, base: Offset) -> io::Result<()> {
        let name = file_name(base, LOG_SUFFIX);
        self.disk.rename(&self.source.join(&name), &self.target.join(&name)).await?;
        self.disk.sync_dir(&self.target).await?;
        self.disk.sync_dir(self.source).await?;
        files::remove_segment_files(self.disk, self.source, base).await
    }
}
