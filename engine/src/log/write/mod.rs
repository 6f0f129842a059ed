//! The write path, from an append to a sealed segment.
//!
//! [`append`] copies a batch into the tail. Under load, [`journal`] acknowledges small appends
//! before they reach their segments. [`roll`] decides when a segment ends. [`writer`] writes the
//! tail into space that [`preallocate`], [`next_file`] or [`recycle`] provides. [`flush`] decides
//! when to fsync a segment and moves the durable end.
//! [`seal`], [`checkpoint`] and [`recovery_point`] then record what is durable, so that recovery
//! has little to scan. These tasks start and wait for one another, so they import one another.

pub(crate) mod append;
pub(crate) mod checkpoint;
pub(crate) mod close;
pub(crate) mod displaced;
pub(crate) mod early_roll;
pub(crate) mod flush;
pub(crate) mod journal;
pub(crate) mod next_file;
pub(crate) mod out_of_space;
pub(crate) mod periodic_check;
mod pieces;
pub(crate) mod preallocate;
pub(crate) mod producer_expiry;
pub(crate) mod recovery_point;
pub(crate) mod recycle;
pub(crate) mod replicate;
pub(crate) mod roll;
pub(crate) mod seal;
pub(crate) mod writer;
