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

/// The offsets before the first segment whose files are gone without a deletion.
pub(crate) fn missing_start(inventory: &Inventory) -> Option<Range<Offset>> {
    let (record, names) = (&inventory.checkpoint, &inventory.names);
    let (start, first) = (record.log_start, *names.logs.first()?);
    let is_start_exact = record.between_segments.is_some() && !names.has_outdated_start;
    // A replica stores its log start before it deletes a segment, and its gap limit before it
    // leaves a gap.
    let gap = (!inventory.dense_from.continues(start, first)).then_some(start);
    let named = record.witness.and_then(|witness| witness.first_segment.or(gap));
    (start < first && (is_start_exact || named.is_some_and(|it| it < first)))
        .then_some(start..first)
}

/// The base of a segment between two others whose file is gone without a deletion.
/// `segments` are the offsets of those that are there.
pub(crate) fn missing_segment(inventory: &Inventory, segments: &[Range<Offset>]) -> Option<Offset> {
    missing_by_names(inventory).or_else(|| missing_by_offsets(inventory, segments))
}

fn missing_by_offsets(inventory: &Inventory, segments: &[Range<Offset>]) -> Option<Offset> {
    let record = &inventory.checkpoint;
    let allowed = record.between_segments?;
    let gaps = segments.windows(2).map(|pair| pair[0].end..pair[1].start);
    // Elsewhere no gap is legal, and the scan finds it.
    let compacted = record.log_start.plus(1)..=record.dense_from;
    let mut gaps = gaps.filter(|gap| !gap.is_empty() && compacted.contains(&gap.end));
    let offsets: i64 = gaps.clone().map(|gap| gap.end.0 - gap.start.0).sum();
    let has_grown = u32::try_from(offsets).unwrap_or(u32::MAX) > allowed;
    gaps.next().filter(|_| has_grown).map(|gap| gap.start)
}

fn missing_by_names(inventory: &Inventory) -> Option<Offset> {
    let names = inventory.checkpoint.witness.map(|_| &inventory.names)?;
    let (first, last) = (*names.logs.first()?, *names.logs.last()?);
    assert!(first <= last, "the names are sorted");
    // Between compacted segments a gap is legal, so only the segment's other files show it.
    let is_lost = |base: &Offset| {
        let renamed = file_name(*base, LOG_SUFFIX) + DELETED_SUFFIX;
        (first..last).contains(base) && !names.deleted.contains(&renamed)
    };
    names.orphans().find(is_lost)
}

/// Tells the operator that the log in `dir` starts after the `missing` offsets.
pub(super) fn report_missing_start(dir: &Path, missing: &Range<Offset>) {
    let (dir, first, last) = (dir.display(), missing.start, missing.end.plus(-1));
    assert!(first <= last, "an offset is missing");
    crate::notice!(
        error: "millrace: {dir}: the segments with the offsets {first} to {last} are missing; \
         unless another replica has them, the partition goes on without these records; to put \
         them back or to accept the loss, see \"Missing files\" in docs/reference/failures.md"
    );
}

/// Whether the file of the newest segment is gone from a log that ends at `log_end`.
pub(crate) fn lacks_last_segment(inventory: &Inventory, log_end: Offset) -> bool {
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
