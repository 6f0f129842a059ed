//! The files of a partition directory: their names, their encodings, and the scanner that validates
//! a segment. docs/design/format.md describes the bytes.
//!
//! Nothing here knows an open log, so recovery and the offline tools share this code.

pub(crate) mod adoption;
pub(crate) mod cleaner_offset;
pub(crate) mod clock_record;
pub(crate) mod durable_end;
pub(crate) mod files;
pub(crate) mod frame;
pub(crate) mod index;
pub(crate) mod journal;
pub(crate) mod journal_manifest;
pub(crate) mod leader_epochs;
pub(crate) mod loss_marker;
pub(crate) mod names;
pub(crate) mod partition_list;
pub(crate) mod point_record;
pub(crate) mod recycle_guard;
pub(crate) mod salvage;
pub(crate) mod scan;
pub(crate) mod seal_record;
pub(crate) mod set_aside;
pub(crate) mod snapshot;
pub(crate) mod stale_contents;
pub(crate) mod swap_record;

/// A file position or length as a size in memory.
///
/// Panics where that does not fit, which no supported machine knows.
pub(crate) fn in_memory(bytes: u64) -> usize {
    usize::try_from(bytes).expect("a file range fits a 64-bit address space")
}
