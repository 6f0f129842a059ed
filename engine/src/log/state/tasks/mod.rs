//! The state of each background task of a log.
//!
//! Each type here has private fields, does no I/O and knows no other task. The tasks themselves are
//! in `write`, `recovery`, `maintenance` and `compaction`. A task changes another task's state only
//! through these methods, and notifies [`super::Shared::changed`] if another task may be waiting.

pub(crate) mod checkpointer;
pub(crate) mod cleaner;
pub(crate) mod flusher;
pub(crate) mod journaled;
pub(crate) mod next_file;
pub(crate) mod out_of_space;
pub(crate) mod periodic_check;
pub(crate) mod preallocator;
pub(crate) mod recycler;
pub(crate) mod reindexer;
pub(crate) mod retention;
pub(crate) mod sealer;

use crate::types::Offset;
use checkpointer::Checkpointer;
use cleaner::Cleaner;
use flusher::Flusher;
use journaled::Journaled;
use next_file::NextFile;
use out_of_space::OutOfSpace;
use periodic_check::PeriodicCheck;
use preallocator::Preallocator;
use recycler::Recycler;
use reindexer::Reindexer;
use retention::Retention;
use sealer::Sealer;

/// The background tasks of one log, other than the writer.
pub(crate) struct Tasks {
    pub(crate) flusher: Flusher,
    pub(crate) journaled: Journaled,
    pub(crate) preallocator: Preallocator,
    pub(crate) next_file: NextFile,
    pub(crate) recycler: Recycler,
    pub(crate) out_of_space: OutOfSpace,
    pub(crate) sealer: Sealer,
    pub(crate) checkpointer: Checkpointer,
    pub(crate) periodic_check: PeriodicCheck,
    pub(crate) reindexer: Reindexer,
    pub(crate) retention: Retention,
    pub(crate) cleaner: Cleaner,
}

impl Tasks {
    /// The idle tasks of a log that is durable up to `position` and offset `end`.
    pub(super) fn new(position: u64, end: Offset) -> Self {
        Self {
            flusher: Flusher::new(position, end),
            journaled: Journaled::default(),
            preallocator: Preallocator::new(position),
            next_file: NextFile::default(),
            recycler: Recycler::default(),
            out_of_space: OutOfSpace::default(),
            sealer: Sealer::new(),
            checkpointer: Checkpointer::new(position),
            periodic_check: PeriodicCheck::default(),
            reindexer: Reindexer::default(),
            retention: Retention::default(),
            cleaner: Cleaner::default(),
        }
    }
}
