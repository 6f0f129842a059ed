//! The files of a partition directory: names, encodings and the segment scanner.

pub(crate) mod adoption;
pub(crate) mod cleaner_offset;
pub(crate) mod frame;
pub(crate) mod index;
pub(crate) mod leader_epochs;
pub(crate) mod recycle_guard;
pub(crate) mod scan;
pub(crate) mod snapshot;
pub(crate) mod stale_contents;
