//! Compares a log's files with what its `durable-end` record says about them. Only a replica's
//! record names the last segment and covers the leader epochs.

use std::{io, ops::Range, path::Path};

use super::inventory::Inventory;
use crate::{
    io::{Disk, OpenMode},
    log::{
        format::{
            leader_epochs::Epochs,
            names::{DELETED_SUFFIX, LOG_SUFFIX, file_name},
            scan::{DenseFrom, Scanner},
        },
        state::segment::Segment,
    },
    types::Offset,
};

/// The base of a segment before the last one whose file is gone without a deletion.
/// `segments` are the offsets of those that are there.
pub(crate) fn missing_segment(inventory: &Inventory, segments: &[Range<Offset>]) -> Option<Offset> {
    missing_by_names(inventory).or_else(|| missing_by_offsets(inventory, segments))
}

fn missing_by_offsets(inventory: &Inventory, segments: &[Range<Offset>]) -> Option<Offset> {
    let (record, names) = (&inventory.checkpoint, &inventory.names);
    let (allowed, first) = (record.between_segments?, *names.logs.first()?);
    if record.log_start < first && !names.has_outdated_start {
        return Some(record.log_start);
    }
    let gaps = segments.windows(2).map(|pair| pair[0].end..pair[1].start);
    // Elsewhere no gap is legal, and the scan finds it.
    let compacted = record.log_start.plus(1)..=record.dense_from;
    let mut gaps = gaps.filter(|gap| !gap.is_empty() && compacted.contains(&gap.end));
    let offsets: i64 = gaps.clone().map(|gap| gap.end.0 - gap.start.0).sum();
    let has_grown = u32::try_from(offsets).unwrap_or(u32::MAX) > allowed;
    gaps.next().filter(|_| has_grown).map(|gap| gap.start)
}

fn missing_by_names(inventory: &Inventory) -> Option<Offset> {
    let (witness, names) = (inventory.checkpoint.witness?, &inventory.names);
    let (first, last) = (*names.logs.first()?, *names.logs.last()?);
    assert!(first <= last, "the names are sorted");
    let start = inventory.checkpoint.log_start;
    // A replica stores its log start before it deletes a segment, and its gap limit before it
    // leaves a gap.
    let gap = (!inventory.dense_from.continues(start, first)).then_some(start);
    let lacks_start = |base: &Offset| *base < first && start < first;
    // Between compacted segments a gap is legal, so only the segment's other files show it.
    let is_lost = |base: &Offset| {
        let renamed = file_name(*base, LOG_SUFFIX) + DELETED_SUFFIX;
        (first..last).contains(base) && !names.deleted.contains(&renamed)
    };
    witness.first_segment.or(gap).filter(lacks_start).or_else(|| names.orphans().find(is_lost))
}

/// Whether the file of the newest segment is gone from a log that ends at `log_end`.
pub(super) fn lacks_last_segment(inventory: &Inventory, log_end: Offset) -> bool {
    let last = inventory.checkpoint.witness.and_then(|witness| witness.last_segment);
    last.is_some_and(|base| log_end <= base && !inventory.names.logs.contains(&base))
}

/// Whether the leader epochs differ from those that the log had. Their file has no checksum.
pub(super) fn has_wrong_epochs(inventory: &Inventory) -> bool {
    let record = &inventory.checkpoint;
    let found = inventory.epochs.checksum(record.log_start..record.durable_end);
    record.witness.is_some_and(|witness| witness.epochs_checksum != found)
}

/// The leader epochs of all batches, or `None` if a header is corrupt.
pub(super) async fn read_epochs<'a, F: 'a>(
    disk: &impl Disk,
    dir: &Path,
    segments: impl Iterator<Item = &'a Segment<F>>,
    dense_from: DenseFrom,
) -> io::Result<Option<Epochs>> {
    let mut epochs = Epochs::default();
    for segment in segments.filter(|segment| segment.size > 0) {
        let file =
            disk.open(&dir.join(file_name(segment.base, LOG_SUFFIX)), OpenMode::Read).await?;
        let mut scanner = Scanner::new(file, segment.size, segment.base, dense_from);
        while let Some(header) = scanner.next_header().await? {
            epochs.note(header.partition_leader_epoch, header.base_offset);
        }
        assert!(scanner.position() <= segment.size, "the scan stays within the batches");
        if scanner.position() < segment.size {
            return Ok(None);
        }
    }
    Ok(Some(epochs))
}
