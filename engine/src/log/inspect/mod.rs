//! A partition's directory as seen from outside: ours or Kafka's, served meanwhile or not.
//!
//! Judges by the rules of a start, with its code. Changes nothing and takes no lock, so any file
//! may go while it is looked at; that is not corruption.

mod dump;
mod journals;
pub mod set_aside;
mod verify;

use std::{io, ops::Range, path::Path};

use crate::{
    io::{Disk, OpenMode},
    log::{
        format::names::{LOG_SUFFIX, NEXT_SUFFIX, file_name, parse_name},
        recovery::{
            inventory::{self, FoundSegment, Inventory, Names},
            known_durable_end,
            witness::{missing_segment, missing_start},
        },
    },
    types::Offset,
};

pub use dump::dump;
pub use journals::{Journals, Replayed};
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
    /// The first offset of records that the log should have, but lacks. Only [`stats`] sets it.
    pub missing_from: Option<Offset>,
    /// Whether it has a file that is prepared for a segment, or no file of a log at all.
    has_open_end: bool,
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

/// The figures that the log in `dir` has after a startup. Reads the segments that are not sealed.
///
/// # Errors
/// The disk's.
pub async fn stats(disk: &impl Disk, dir: &Path) -> io::Result<Stats> {
    let look = async || measure(disk, dir).await;
    let mut stats = while_files_go(look).await?;
    // A broker at work makes a log look incomplete for moments, but not twice in the same way.
    for _ in 1..LOOKS_MAX {
        if stats.missing_from.is_none()
            || std::mem::replace(&mut stats, while_files_go(look).await?) == stats
        {
            break;
        }
    }
    Ok(stats)
}

async fn measure(disk: &impl Disk, dir: &Path) -> io::Result<Stats> {
    let inventory = take_stock(disk, dir).await?;
    let is_amid_a_swap = !inventory.names.swaps.is_empty();
    let mut stats = Stats::before_batches(&inventory);
    let mut segments: Vec<Range<Offset>> = Vec::new();
    for found in &inventory.segments {
        let before = segments.last().filter(|_| !is_amid_a_swap);
        if before.is_some_and(|it| !inventory.dense_from.continues(it.end, found.base)) {
            break;
        }
        let (mut size, mut end) = found.seal.map_or((0, found.base), |it| (it.size, it.end));
        if found.seal.is_none() {
            let file =
                disk.open(&dir.join(file_name(found.base, LOG_SUFFIX)), OpenMode::Read).await?;
            let mut scanner = found.scanner(file, inventory.dense_from);
            while scanner.next_judged().await?.is_some_and(|it| it.1 || end < stats.durable_end) {
                (size, end) = (scanner.position(), scanner.end());
            }
        }
        stats.add(found, size, end);
        segments.push(found.base..end);
    }
    if !is_amid_a_swap {
        let is_short = stats.log_end < stats.durable_end || inventory.names.is_only_remains();
        stats.missing_from = missing_start(&inventory)
            .map(|missing| missing.start)
            .or_else(|| missing_segment(&inventory, &segments))
            .or(is_short.then_some(stats.log_end));
    }
    Ok(stats)
}

impl Stats {
    /// Whether the files show that no journal has further records. A journal takes only batches
    /// for which a file has space, and a clean shutdown normally frees that space.
    #[must_use]
    pub fn is_self_contained(&self) -> bool {
        !self.has_open_end && self.batch_bytes == self.file_bytes
    }

    fn before_batches(inventory: &Inventory) -> Self {
        let first = inventory.segments.first().map(|found| found.base).unwrap_or_default();
        let log_start = inventory.checkpoint.log_start.max(first);
        let names = &inventory.names;
        Self {
            log_start,
            durable_end: known_durable_end(inventory),
            log_end: log_start,
            has_open_end: names.unfinished.iter().any(|it| parse_name(it, NEXT_SUFFIX).is_some())
                || (names.logs.is_empty() && !names.has_checkpoint),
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
