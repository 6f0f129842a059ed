//! Recognizes segments that retention or compaction has deleted, and that have come back. Copying
//! a directory over an older copy of itself leaves such files.

use super::inventory::{FoundSegment, Names};
use crate::{log::format::durable_end::Checkpoint, types::Offset};

/// Takes the superseded segments out of `segments`, and returns their base offsets in order.
pub(super) fn extract(
    segments: &mut Vec<FoundSegment>,
    names: &Names,
    record: &Checkpoint,
) -> Vec<Offset> {
    assert!(segments.is_sorted_by_key(|it| it.base), "the names are sorted");
    let mut bases = extract_compacted(segments, record);
    let deleted = count_deleted(segments, names, record);
    bases.extend(segments.drain(..deleted).map(|it| it.base));
    bases.sort_unstable();
    bases
}

/// Compaction merges segments under the name of the first, whose seal then covers the others.
fn extract_compacted(segments: &mut Vec<FoundSegment>, record: &Checkpoint) -> Vec<Offset> {
    let (compacted_end, mut covered_end) = (record.dense_from.min(record.durable_end), Offset(0));
    let is_covered = |found: &mut FoundSegment| {
        let end = found.seal.map(|seal| seal.end);
        if found.base < covered_end && end.is_none_or(|end| end <= covered_end) {
            return true;
        }
        covered_end = end.filter(|end| *end <= compacted_end).unwrap_or_default();
        false
    };
    segments.extract_if(.., is_covered).map(|it| it.base).collect()
}

/// The number of segments below the log start that are not known to lead on to the rest. A segment
/// stays if no later snapshot has the state of its producers.
fn count_deleted(segments: &[FoundSegment], names: &Names, record: &Checkpoint) -> usize {
    let below = record.log_start.min(names.snapshots.last().copied().unwrap_or_default());
    let is_break = |pair: &[FoundSegment]| {
        pair[1].base <= below && pair[0].seal.is_none_or(|seal| seal.end < pair[1].base)
    };
    segments.windows(2).rposition(is_break).map_or(0, |at| at + 1)
}
