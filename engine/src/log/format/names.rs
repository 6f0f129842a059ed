//! The names of the files in a partition directory.
//!
//! Segment files are named as in Kafka: the base offset in 20 digits, a dot and a suffix.

use crate::{
    io::TEMPORARY_SUFFIX,
    limits::{FILE_NAME_BYTES_MAX, SEGMENT_BASES},
    types::Offset,
};

/// Kafka's name of a segment's batches: 20 digits and `.log`.
pub(crate) const LOG_SUFFIX: &str = "log";
/// Kafka's offset index.
pub(crate) const INDEX_SUFFIX: &str = "index";
/// Kafka's time index.
pub(crate) const TIME_INDEX_SUFFIX: &str = "timeindex";
/// Our record that a segment is complete and what its indexes' checksums are.
pub(crate) const SEAL_SUFFIX: &str = "seal";
/// Our snapshot of the producers' state at an offset.
pub(crate) const PRODUCERS_SUFFIX: &str = "producers";
/// Our record that a cleaned segment takes the place of others.
pub(crate) const SWAP_SUFFIX: &str = "swap";
/// Our record that a segment's file has held another one's batches.
pub(crate) const RECYCLE_GUARD_SUFFIX: &str = "fence";
/// Our record of a growing segment, from which a startup reads on.
pub(crate) const RECOVERY_POINT_SUFFIX: &str = "point";
/// An empty file that is ready to become the first segment at or after the offset in its name.
pub(crate) const NEXT_SUFFIX: &str = "next";
/// An empty file that says that the segment had a corrupt or unreadable batch.
pub(crate) const CORRUPT_SUFFIX: &str = "corrupt";
/// Added to the name of a file of a segment that a cleaning makes.
pub(crate) const CLEANED_SUFFIX: &str = ".cleaned";
/// Added to the name of a file that is to be removed.
pub(crate) const DELETED_SUFFIX: &str = ".deleted";

/// The name of a file of the segment (or state) at `base`.
pub(crate) fn file_name(base: Offset, suffix: &str) -> String {
    assert!(base.0 >= 0, "a segment starts at an offset");
    format!("{:020}.{suffix}", base.0)
}

/// The base offset in a file name with this suffix; `None` for any other name, and for an offset
/// that no log reaches.
pub(crate) fn parse_name(name: &str, suffix: &str) -> Option<Offset> {
    // Recovery tries each suffix on each name, so the cheap comparisons come first.
    let (digits, rest) = name.split_at_checked(20)?;
    if rest.strip_prefix('.') != Some(suffix) || !digits.bytes().all(|it| it.is_ascii_digit()) {
        return None;
    }
    digits.parse::<i64>().ok().filter(|base| SEGMENT_BASES.contains(base)).map(Offset)
}

/// Whether a file of this name is part of a cleaning that did not come to its swap, or of another
/// small file that was being written when the process ended, or has not become a segment.
pub(crate) fn is_unfinished(name: &str) -> bool {
    const SMALL: [&str; 7] = [
        INDEX_SUFFIX,
        TIME_INDEX_SUFFIX,
        SEAL_SUFFIX,
        PRODUCERS_SUFFIX,
        SWAP_SUFFIX,
        RECYCLE_GUARD_SUFFIX,
        RECOVERY_POINT_SUFFIX,
    ];
    match name.strip_suffix(TEMPORARY_SUFFIX) {
        Some(whole) => {
            let is_small = SMALL.iter().any(|suffix| parse_name(whole, suffix).is_some());
            is_small || whole.ends_with(CLEANED_SUFFIX)
        }
        None => name.ends_with(CLEANED_SUFFIX) || parse_name(name, NEXT_SUFFIX).is_some(),
    }
}

/// The name of a partition's directory with `suffix` (ASCII), and of its topic as much as fits into
/// a name, as Kafka's `LocalLog.logDirNameWithSuffixCappedLength` has it.
pub(crate) fn name_aside(name: &str, suffix: &str) -> String {
    let (topic, partition) = name.split_at(name.rfind('-').unwrap_or(name.len()));
    let available = FILE_NAME_BYTES_MAX.saturating_sub(partition.len() + suffix.len());
    format!("{}{partition}{suffix}", &topic[..topic.floor_char_boundary(available)])
}
