//! The log of one partition: segment files in Kafka's format, the newest batches in memory, and the
//! group commit that makes appends durable.
//!
//! [`Log`] is the handle of one log. [`Volume`] is what the logs of one disk share on one shard.
//! Neither is `Send`. The log knows nothing of replicas, connections or API versions.
//!
//! Invariant: every record before [`LogOffsets::ack_end`] is as durable as `flush.messages`
//! promises. A failed write is final for its log, and a failed flush is final for its disk: appends
//! are refused, and reads continue. If the disk is only full, appends resume when there is space.
//!
//! Each part imports only from parts above it in this table, which the `tidy` suite checks.
//!
//! | part | contents |
//! |---|---|
//! | `event`, `settings` | a condition variable for one shard; the topic settings |
//! | `producers` | sequence numbers of idempotent producers |
//! | `format` | file names, encodings and the segment scanner |
//! | `pacing` | the planner of commits, bulk topics and throttling, as policies without I/O |
//! | `state` | what a log, each of its tasks and a volume keep in memory |
//! | `recovery` | opening a log after a crash or shutdown; rebuilding indexes |
//! | `write` | append, journal, write, fsync, preallocation, sealing, checkpoints, closing |
//! | `read` | reads from memory and disk; look-ups by timestamp |
//! | `maintenance` | retention, scrubbing, truncation, deletion |
//! | `compaction` | `cleanup.policy=compact` |
//! | `handle`, `replica`, `tiered` | [`Log`], and its methods for replicated and tiered logs |
//! | `transfer`, `inspect` | copying a log to another disk; offline tools |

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
mod replica;
mod settings;
mod state;
#[cfg(test)]
mod tests;
mod tiered;
pub(crate) mod transfer;
mod write;

pub use compaction::CleanerLimits;
pub(crate) use compaction::DirtyRatio;
pub(crate) use event::Event;
pub(crate) use format::adoption::{adoption, resumption};
pub(crate) use format::frame::{FRAME_BYTES, Format};
pub(crate) use format::loss_marker::{LossMarker, RUN_FILE_NAME};
#[cfg(test)]
pub(crate) use format::names::name_aside;
pub(crate) use format::scan::REMEDY;
pub use format::{
    clock_record::ClockRecord, journal::is_journal_name, journal_manifest::is_journal_manifest_name,
};
pub(crate) use format::{durable_end::FILE_NAME as DURABLE_END_FILE_NAME, partition_list};
pub use handle::Log;
pub(crate) use maintenance::delete::{corrupt_name, deleted_name, stray_name};
pub(crate) use maintenance::delete::{delete_directory, is_deleted_name, remove_later};
pub(crate) use maintenance::retention::{Binding, LocalRetention};
pub use producers::ActiveProducer;
pub(crate) use producers::aborted::Aborted;
pub(crate) use producers::aborted::AbortedIndex;
pub use read::cache_check::CacheStatistics;
pub use read::{ColdRead, Read};
pub(crate) use recovery::inventory::Names;
pub use recovery::{
    RecoveryReport,
    journal::{ReplayLosses, replay_journals, replay_journals_after_kill},
};
pub use settings::Settings;
pub(crate) use state::volume::{Interruption, free_space::Fullness};
pub use state::{
    offsets::LogOffsets,
    volume::{Volume, journal::JournalOptions},
};
pub(crate) use tiered::{OpenTransaction, ProducerSnapshot, SegmentSpan};
pub use write::append::{AppendError, Appended};
