//! One partition's log: segments on disk in Kafka's names and bytes, its end in memory, and the
//! group flush that makes appends durable.
//!
//! Owns the files of a partition's directory. Knows neither replicas, nor connections, nor API
//! versions. [`Log`] is the handle, [`Volume`] the flush domain that the logs of one disk and shard
//! share; both live on one shard and are not `Send`.
//!
//! Invariant: what `ack_end` has passed survives what `flush.messages` promises. A failed write is
//! final for its log, a failed flush for its disk: appends are refused, reads go on. Want of room
//! is neither: appends are refused until there is some.

mod compaction;
mod event;
mod format;
mod handle;
pub mod inspect;
mod maintenance;
mod pacing;
mod producers;
mod read;
mod recovery;
mod settings;
mod state;
#[cfg(test)]
mod tests;
pub mod transfer;
mod write;

pub use compaction::{CleanerLimits, DirtyRatio};
pub(crate) use event::Event;
pub(crate) use format::adoption::adoption;
pub use format::scan::REMEDY;
pub use handle::Log;
pub use maintenance::delete::{delete_directory, is_deleted_name, name_aside, remove_later};
pub(crate) use maintenance::delete::{deleted_name, stray_name};
pub use producers::ActiveProducer;
pub use read::{ColdRead, Read};
pub use recovery::RecoveryReport;
pub use settings::Settings;
pub use state::{offsets::LogOffsets, volume::Volume};
pub use write::append::{AppendError, Appended};

/// The former name of [`LogOffsets`].
pub type Marks = LogOffsets;

/// The former name of [`DirtyRatio`].
pub type Dirt = DirtyRatio;
