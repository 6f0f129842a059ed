//! The producers and consumers of one process: what they note, their libraries and their threads.

pub(super) mod client_set;
pub(super) mod consumers;
pub(super) mod driver;
pub(super) mod producers;
