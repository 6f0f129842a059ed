//! Partition directories: which log directory holds one, and which topic it belongs to.

pub(super) mod identity;
pub(super) mod interrupted_moves;
pub(super) mod partition_list;
mod placement;
mod set_aside;
pub(super) mod strays;
