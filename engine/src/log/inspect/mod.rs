//! A partition's directory as seen from outside: ours or Kafka's, served meanwhile or not.
//!
//! Judges by the rules of a start, with its code. Changes nothing and takes no lock, so any file
//! may go while it is looked at; that is not corruption.

mod dump;
pub mod set_aside;
mod verify;

use std::{io, path::Path};

use crate::{
    io::{Disk, OpenMode},
    log::{
        format::names::{LOG_SUFFIX, file_name, parse_name},
        recovery::{
            inventory::{self, FoundSegment, Inventory, Names},
            known_durable_end,
        },
    },
    types::Offset,
};

pub use dump::dump;
pub use verify::{Verified, verify};

/// How often a directory is looked at whose files go meanwhile.
const LOOKS_MAX: usize = 20;

/// The figures of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Its first offset.
    pub log_start: Offset,
    /// The offset before which everything is known to have been durable.
    pub durable_end: Offset,
    /// The offset behind its last batch.
    pub log_end: Offset,
    /// Files of batches.
    pub segments: usize,
    /// Bytes of batches.
    pub batch_bytes: u64,
    /// Bytes of those files, with the space that is preallocated for appends.
    pub file_bytes: u64,
}

/// Topic and partition of a directory of this name; `None` where it is no partition's.
#[must_use]
pub fn partition_named(name: &str) -> Option<(&str, i32)> {
    let (topic, digits) = name.rsplit_once('-')?;
    let index = digits.parse::<i32>().ok().filter(|index| index.to_string() == digits)?;
    (!topic.is_empty()).then_some((topic, index))
}

/// Whether a file of this name holds batches.
#[must_use]
pub fn is_segment(name: &str) -> bool {
    parse_name(name, LOG_SUFFIX).is_some()
}

/// The figures of the log in `dir`. Reads the headers of segments that are not sealed.
///
/// # Errors
/// The disk's.
pub async fn stats(disk: &impl Disk, dir: &Path) -> io::Result<Stats> {
    while_files_go(async || {
        let inventory = take_stock(disk, dir).await?;
        let mut stats = Stats::before_batches(&inventory);
        for found in &inventory.segments {
            if let Some(record) = found.seal {
                stats.add(found, record.size, record.end);
                continue;
            }
            let file =
                disk.open(&dir.join(file_name(found.base, LOG_SUFFIX)), OpenMode::Read).await?;
            let mut scanner = found.scanner(file, inventory.dense_from);
            while scanner.next_header().await?.is_some() {}
            stats.add(found, scanner.position(), scanner.end());
        }
        Ok(stats)
    })
    .await
}

impl Stats {
    fn before_batches(inventory: &Inventory) -> Self {
        let first = inventory.segments.first().map(|found| found.base).unwrap_or_default();
        let log_start = inventory.checkpoint.log_start.max(first);
        Self {
            log_start,
            durable_end: known_durable_end(inventory),
            log_end: log_start,
            ..Self::default()
        }
    }

    fn add(&mut self, found: &FoundSegment, batch_bytes: u64, end: Offset) {
        assert!(batch_bytes <= found.length, "batches lie within their file");
        assert!(end >= found.base, "a segment does not end before it begins");
        self.segments += 1;
        self.batch_bytes += batch_bytes;
        self.file_bytes += found.length;
        self.log_end = self.log_end.max(end);
    }
}

async fn take_stock(disk: &impl Disk, dir: &Path) -> io::Result<Inventory> {
    let decode = async |bytes: Vec<u8>| super::format::snapshot::decode(&bytes);
    inventory::take(disk, dir, Names::of(disk.list(dir).await?), decode).await
}

/// Has another `look` where a file that it had seen was gone.
async fn while_files_go<T>(look: impl AsyncFn() -> io::Result<T>) -> io::Result<T> {
    for _ in 1..LOOKS_MAX {
        match look().await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            done => return done,
        }
    }
    look().await
}
