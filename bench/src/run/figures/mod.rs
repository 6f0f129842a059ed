//! From measurements to the published figures, and whether they count. It does no I/O.

pub(super) mod application;
pub(super) mod capacity;
mod events;
mod faults;
pub(super) mod findings;
mod keeping_up;
pub(super) mod note;
pub(super) mod summary;
pub(super) mod verdict;
