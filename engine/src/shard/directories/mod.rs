//! Partition directories: which log directory holds one, which topic it belongs to, and how it
//! moves.

pub(super) mod identity;
pub(super) mod moving;
pub(super) mod placement;
pub(super) mod strays;
