//! `mirror check`, `mirror cut-over` and `mirror back`, and what is copied beside the records.

mod changes;
mod exposure;
mod forced;
pub(crate) mod groups;
mod kafka;
mod outages;
mod planned;
mod products;
mod queues;
mod secured;
pub(crate) mod sides;
mod suspended;
mod vendor;
