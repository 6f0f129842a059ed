//! Partition directories: which log directory holds one, and which topic it belongs to.

pub(super) mod identity;
pub(super) mod interrupted_moves;
mod placement;
pub(super) mod strays;
