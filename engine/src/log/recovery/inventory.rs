//! Lists a partition directory and reads its small files, before any batch is read.
//!
//! [`take`] changes nothing, so the offline tools use it too. [`settle`] first completes an
//! interrupted compaction swap.

use std::{collections::BTreeSet, io, path::Path};

use super::{superseded, swap};
use crate::{
    io::{Disk, DiskFile, Env},
    limits::{
        DIRECT_ALIGNMENT_BYTES, NAMES_PARSED_IN_PLACE, PRODUCER_SNAPSHOT_CAP_BYTES,
        SMALL_FILE_CAP_BYTES,
    },
    log::{
        format::{
            cleaner_offset,
            durable_end::{self, Checkpoint, CheckpointFile},
            files::read_rebuildable,
            leader_epochs::{self, Epochs},
            names::{
                CORRUPT_SUFFIX, DELETED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, PRODUCERS_SUFFIX,
                RECOVERY_POINT_SUFFIX, RECYCLE_GUARD_SUFFIX, SEAL_SUFFIX, SWAP_SUFFIX,
                TIME_INDEX_SUFFIX, file_name, is_unfinished, parse_name,
            },
            scan::{DenseFrom, Scanner},
            seal_record::{FileChecksum, SealRecord},
            stale_contents::StaleContents,
        },
        producers::Producers,
    },
    types::Offset,
};

/// The entries of a partition's directory, by kind.
#[derive(Debug, Default)]
pub(crate) struct Names {
    pub(crate) logs: Vec<Offset>,
    pub(crate) seals: BTreeSet<Offset>,
    pub(crate) guards: BTreeSet<Offset>,
    pub(crate) points: BTreeSet<Offset>,
    /// Segments in which an earlier run has met a corrupt batch.
    pub(crate) corrupt: Vec<Offset>,
    /// Bases with an index or a time index.
    indexes: BTreeSet<Offset>,
    pub(crate) snapshots: Vec<Offset>,
    pub(crate) deleted: Vec<String>,
    /// Swaps that a crash may have interrupted.
    pub(crate) swaps: Vec<Offset>,
    /// What is left of cleanings that did not come to their swap.
    pub(crate) unfinished: Vec<String>,
    /// Segments that were deleted and have come back. They are not among `logs`.
    pub(crate) superseded: Vec<Offset>,
    has_progress: bool,
    pub(crate) has_checkpoint: bool,
    has_epochs: bool,
    /// The stored log start may be below segments that retention has removed.
    pub(crate) has_outdated_start: bool,
}

impl Names {
    /// Sorts the names of a directory out; unknown ones are left alone.
    pub(crate) fn of(entries: Vec<String>) -> Self {
        let mut names = Self::default();
        for name in entries {
            if name.ends_with(DELETED_SUFFIX) {
                names.deleted.push(name);
            } else if is_unfinished(&name) {
                names.unfinished.push(name);
            } else if let Some(base) = parse_name(&name, SWAP_SUFFIX) {
                names.swaps.push(base);
            } else if let Some(base) = parse_name(&name, LOG_SUFFIX) {
                names.logs.push(base);
            } else if let Some(base) = parse_name(&name, SEAL_SUFFIX) {
                names.seals.insert(base);
            } else if let Some(base) = parse_name(&name, RECYCLE_GUARD_SUFFIX) {
                names.guards.insert(base);
            } else if let Some(base) = parse_name(&name, RECOVERY_POINT_SUFFIX) {
                names.points.insert(base);
            } else if let Some(base) = parse_name(&name, CORRUPT_SUFFIX) {
                names.corrupt.push(base);
            } else if let Some(base) =
                parse_name(&name, INDEX_SUFFIX).or_else(|| parse_name(&name, TIME_INDEX_SUFFIX))
            {
                names.indexes.insert(base);
            } else if let Some(offset) = parse_name(&name, PRODUCERS_SUFFIX) {
                names.snapshots.push(offset);
            } else {
                names.has_progress |= name == cleaner_offset::FILE_NAME;
                names.has_checkpoint |= name == durable_end::FILE_NAME;
                names.has_outdated_start |= name == durable_end::OUTDATED_FILE_NAME;
                names.has_epochs |= name == leader_epochs::FILE_NAME;
            }
        }
        names.logs.sort_unstable();
        names.snapshots.sort_unstable();
        names
    }

    fn set_superseded(&mut self, bases: Vec<Offset>) {
        assert!(bases.is_sorted(), "they are searched");
        self.logs.retain(|base| bases.binary_search(base).is_err());
        for base in &bases {
            self.seals.remove(base);
            self.indexes.remove(base);
        }
        self.superseded = bases;
    }

    /// Bases of which there is something left but no batches: a removal that a crash interrupted.
    pub(crate) fn orphans(&self) -> impl Iterator<Item = Offset> + '_ {
        let has_batches = |base: &Offset| self.logs.binary_search(base).is_ok();
        self.seals.union(&self.indexes).copied().filter(move |base| !has_batches(base))
    }

    /// Whether the segments and `durable-end` are gone, while files that come after them remain.
    pub(crate) fn is_only_remains(&self) -> bool {
        let has_remains = self.has_epochs || !self.points.is_empty() || self.orphans().count() > 0;
        self.logs.is_empty() && !self.has_checkpoint && has_remains
    }

    /// Snapshots of the producers that no start will need, in a log whose producers were read from
    /// the one at `used`: those that are at no border of a segment (the log has grown since a clean
    /// stop, or was cut), and all before the last one before `used`. A replica also keeps those
    /// that a truncation to its `committed` offset would need.
    pub(crate) fn spent_snapshots(
        &self,
        borders: &BTreeSet<Offset>,
        used: Offset,
        committed: Option<Offset>,
    ) -> impl Iterator<Item = Offset> {
        let at_border = self.snapshots.iter().filter(|offset| borders.contains(offset));
        let second = at_border.filter(|offset| **offset < used).max().copied();
        let needed = committed.map_or(used, |committed| {
            borders.range(..=committed).next_back().map_or(Offset(0), |border| used.min(*border))
        });
        self.snapshots.iter().copied().filter(move |offset| {
            let kept = *offset >= needed || Some(*offset) == second;
            !kept || !borders.contains(offset)
        })
    }

    /// Whether we made this log or took it over. A directory with batches but without a durable-end
    /// record, which is there before the first segment, is Kafka's.
    fn is_ours(&self, found: CheckpointFile) -> bool {
        self.logs.is_empty() || found != CheckpointFile::Unwritten
    }
}

/// A segment's file as found, before a batch is read. Not open: a log may have more segments than a
/// process may have files open.
pub(crate) struct FoundSegment {
    pub(crate) base: Offset,
    pub(crate) length: u64,
    /// Its record, when it has one that vouches for exactly this length.
    pub(crate) seal: Option<SealRecord>,
    /// Both index files have the lengths that the record names.
    pub(crate) indexes_fit: bool,
    pub(crate) stale: StaleContents,
}

impl FoundSegment {
    /// Whether the file may end in preallocated zeros: it is whole blocks, unsealed and not
    /// recycled.
    pub(crate) fn has_preallocated_zeros(&self) -> bool {
        let is_blocks =
            self.length > 0 && self.length.is_multiple_of(DIRECT_ALIGNMENT_BYTES as u64);
        is_blocks && self.seal.is_none() && self.stale == StaleContents::Zeros
    }

    /// Walks over its `file`, and takes nothing for a batch that an earlier segment has left there.
    pub(crate) fn scanner<F: DiskFile>(&self, file: F, dense_from: DenseFrom) -> Scanner<F> {
        Scanner::new(file, self.length, self.base, dense_from).within(self.stale.guard())
    }
}

/// All that is known before batches are read.
pub(crate) struct Inventory {
    pub(crate) names: Names,
    pub(crate) segments: Vec<FoundSegment>,
    pub(crate) checkpoint: Checkpoint,
    /// The durable-end record is corrupt: what it said is not known.
    pub(crate) record_lost: bool,
    /// We made this log or took it over before.
    pub(crate) is_ours: bool,
    pub(crate) dense_from: DenseFrom,
    /// Where the part of the log that compaction has cleaned ends, at most.
    pub(crate) first_dirty: Offset,
    pub(crate) epochs: Epochs,
    /// Producers at `replay_from`, where the batches to replay begin.
    pub(crate) producers: Producers,
    pub(crate) replay_from: Offset,
}

/// The names in `dir`, once each swap of segments that was decided is done.
pub(crate) async fn settle<E: Env, D: Disk>(env: &E, disk: &D, dir: &Path) -> io::Result<Names> {
    let names = sort_out(env, disk.list(dir).await?).await;
    if names.swaps.is_empty() {
        return Ok(names);
    }
    for base in names.swaps {
        swap::redo(disk, dir, base).await?;
    }
    Ok(sort_out(env, disk.list(dir).await?).await)
}

/// As [`Names::of`], but off the shard for a large directory.
pub(crate) async fn sort_out<E: Env>(env: &E, entries: Vec<String>) -> Names {
    if entries.len() <= NAMES_PARSED_IN_PLACE {
        return Names::of(entries);
    }
    env.run_long(move || Names::of(entries)).await
}

/// Takes stock of `dir`, whose names these are.
pub(crate) async fn take<D: Disk>(
    disk: &D,
    dir: &Path,
    mut names: Names,
    decode_snapshot: impl AsyncFn(Vec<u8>) -> Option<(Producers, Offset)>,
) -> io::Result<Inventory> {
    let found = read_checkpoint(disk, dir, &names).await?;
    let checkpoint = match found {
        CheckpointFile::Good(record) => record,
        CheckpointFile::Unwritten | CheckpointFile::Corrupt => Checkpoint::default(),
    };
    let record_lost = found == CheckpointFile::Corrupt;
    let epochs = read_epochs(disk, dir, &names).await?;
    let first_dirty =
        if names.has_progress { cleaner_offset::read(disk, dir).await? } else { Offset(0) };
    let mut segments = Vec::with_capacity(names.logs.len());
    for base in &names.logs {
        segments.push(find_segment(disk, dir, &names, *base).await?);
    }
    if names.swaps.is_empty() {
        names.set_superseded(superseded::extract(&mut segments, &names, &checkpoint));
    }
    let (producers, replay_from) =
        read_producers(disk, dir, &names, &segments, &checkpoint, decode_snapshot).await?;
    let is_ours = names.is_ours(found);
    // Where the record is lost, whatever can be read is to be read.
    let is_dense = is_ours && !record_lost;
    let dense_from = if is_dense { DenseFrom(checkpoint.dense_from) } else { DenseFrom::NEVER };
    let inventory = Inventory {
        names,
        segments,
        checkpoint,
        record_lost,
        is_ours,
        dense_from,
        first_dirty,
        epochs,
        producers,
        replay_from,
    };
    Ok(inventory)
}

async fn find_segment<D: Disk>(
    disk: &D,
    dir: &Path,
    names: &Names,
    base: Offset,
) -> io::Result<FoundSegment> {
    let path = |suffix| dir.join(file_name(base, suffix));
    let files = [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX].map(path);
    let [length, index, time_index] = disk.file_lengths(files).await;
    let length = length?;
    let mut seal = None;
    if names.seals.contains(&base) {
        let bytes = read_rebuildable(disk, &path(SEAL_SUFFIX), SMALL_FILE_CAP_BYTES).await?;
        seal = bytes
            .and_then(|bytes| SealRecord::decode(&bytes))
            .filter(|record| record.base == base && record.size == length);
    }
    let fits = |found: io::Result<u64>, checksum: FileChecksum| {
        found.is_ok_and(|length| length == u64::from(checksum.length))
    };
    let indexes_fit =
        seal.is_some_and(|record| fits(index, record.index) && fits(time_index, record.time_index));
    let stale = if names.guards.contains(&base) {
        StaleContents::read(disk, dir, base).await?
    } else {
        StaleContents::Zeros
    };
    Ok(FoundSegment { base, length, seal, indexes_fit, stale })
}

async fn read_checkpoint<D: Disk>(
    disk: &D,
    dir: &Path,
    names: &Names,
) -> io::Result<CheckpointFile> {
    if !names.has_checkpoint {
        return Ok(CheckpointFile::Unwritten);
    }
    let bytes = disk.read_file(&dir.join(durable_end::FILE_NAME), SMALL_FILE_CAP_BYTES).await?;
    Ok(Checkpoint::find(&bytes))
}

async fn read_epochs<D: Disk>(disk: &D, dir: &Path, names: &Names) -> io::Result<Epochs> {
    if !names.has_epochs {
        return Ok(Epochs::default());
    }
    let bytes = disk.read_file(&dir.join(leader_epochs::FILE_NAME), SMALL_FILE_CAP_BYTES).await?;
    let text = String::from_utf8(bytes).unwrap_or_default();
    Ok(Epochs::decode(&text).unwrap_or_default())
}

/// The newest good snapshot taken at a boundary between segments. Without one, everything is
/// replayed.
async fn read_producers<D: Disk>(
    disk: &D,
    dir: &Path,
    names: &Names,
    segments: &[FoundSegment],
    checkpoint: &Checkpoint,
    decode_snapshot: impl AsyncFn(Vec<u8>) -> Option<(Producers, Offset)>,
) -> io::Result<(Producers, Offset)> {
    let ends = segments.iter().filter_map(|found| found.seal.map(|record| record.end));
    let mut boundaries: BTreeSet<Offset> =
        segments.iter().map(|found| found.base).chain(ends).collect();
    let Checkpoint { log_start, durable_end, .. } = *checkpoint;
    if segments.last().is_none_or(|last| last.base < log_start && log_start >= durable_end) {
        // Retention has taken everything: the log goes on where it starts.
        boundaries.insert(log_start);
    }
    for offset in names.snapshots.iter().rev().filter(|offset| boundaries.contains(offset)) {
        let path = dir.join(file_name(*offset, PRODUCERS_SUFFIX));
        let bytes = read_rebuildable(disk, &path, PRODUCER_SNAPSHOT_CAP_BYTES).await?;
        if let Some(bytes) = bytes
            && let Some((producers, end)) = decode_snapshot(bytes).await
            && end == *offset
        {
            return Ok((producers, end));
        }
    }
    Ok((Producers::default(), Offset(0)))
}
