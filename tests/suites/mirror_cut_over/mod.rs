//! `mirror check`, `mirror cut-over` and `mirror back`, and what is copied beside the records.

mod forced;
mod kafka;
mod planned;
mod secured;
mod sides;
