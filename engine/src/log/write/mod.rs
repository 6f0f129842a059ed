//! The write path.

pub(crate) mod append;
pub(crate) mod checkpoint;
pub(crate) mod close;
pub(crate) mod flush;
pub(crate) mod out_of_space;
pub(crate) mod periodic_check;
pub(crate) mod preallocate;
pub(crate) mod producer_limit;
pub(crate) mod recovery_point;
pub(crate) mod recycle;
pub(crate) mod seal;
pub(crate) mod writer;
