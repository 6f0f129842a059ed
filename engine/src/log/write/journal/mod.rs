//! The journals of a log directory, which turn the small appends of many logs into one sequential
//! write. Segments are written later, in large blocks. docs/design/write-path.md has the design.
//!
//! An entry says "these bytes belong at this position of that segment file". Startup writes all
//! entries into their files before it opens a log. Four invariants make that correct:
//!
//! 1. An entry starts where the log is already as durable as the entry will be, or where an earlier
//!    entry of its shard in the same file ends. It lies in space that is preallocated.
//! 2. A shard's entries are [acknowledged in order](parts), and a replay stops at the first one of
//!    them that was not written. So it leaves no gap, and at most renames a prepared file.
//! 3. A generation is emptied only after its bytes are as durable in their segments.
//! 4. Before a segment's name can stand for other bytes, its entries are durably [revoked or
//!    emptied](revocation). So a replay only ever writes what was there before.

mod checkpoint;
mod commit;
mod files;
mod growth;
mod parts;
mod records;
mod revocation;
mod route;
mod turns;

use std::rc::Rc;

use crate::{
    io::Env,
    log::{
        pacing::planner::Route,
        state::{
            Shared,
            tasks::journaled::JournalKind,
            volume::{Volume, journal::JournalOptions},
        },
    },
};
pub(crate) use revocation::{drop_entries_below, leave};

/// Sends a log's new batch of `bytes` to the journal or to its segment.
pub(crate) fn route<E: Env>(shared: &Rc<Shared<E>>, bytes: u64) {
    let (kind, usual_bytes, is_catching_up) = {
        let state = shared.state.borrow();
        let usual_bytes = state.tasks.journaled.commit_bytes();
        (JournalKind::of(&state.settings), usual_bytes, state.writer.is_catching_up())
    };
    if kind == JournalKind::Synced && !is_catching_up {
        shared.volume.planning().count_synced(bytes);
    }
    start(&shared.volume, kind);
    let journal = shared.volume.journal(kind);
    let try_enqueue = || shared.state.borrow_mut().tasks.journaled.try_enqueue(kind);
    match route::decide(shared, kind, bytes.max(usual_bytes), None) {
        Route::Segment(reason) => route::bypass(shared, kind, reason),
        Route::Journal if try_enqueue() => journal.push(shared),
        Route::JournalInTurn if try_enqueue() => journal.push_for_turn(shared),
        Route::Journal | Route::JournalInTurn => {}
    }
}

/// Creates the journal that a log with its current settings needs, before its first append.
pub(crate) fn prepare<E: Env>(shared: &Shared<E>) {
    let kind = JournalKind::of(&shared.state.borrow().settings);
    start(&shared.volume, kind);
}

/// Starts a journal's task, unless it runs or has lately failed to get its files.
fn start<E: Env>(volume: &Volume<E>, kind: JournalKind) {
    if volume.journal(kind).try_start(|| volume.env().monotonic_ns()) {
        volume.env().spawn(commit::run(volume.clone(), kind));
    }
}

/// Has everything written to the segments soon, because unwritten batches hold scarce memory.
pub(crate) fn free_memory<E: Env>(volume: &Volume<E>) {
    JournalKind::ALL.into_iter().for_each(|kind| volume.journal(kind).request_memory());
}

impl<E: Env> Volume<E> {
    /// Lets the volume use journals, and has the synced one created.
    /// [`crate::log::replay_journals`] must have run before.
    pub(crate) fn enable_journals(&self, options: JournalOptions) {
        self.set_journal_options(options);
        start(self, JournalKind::Synced);
    }

    /// Completes when no journal is being created.
    pub(crate) async fn wait_for_journals(&self) {
        for kind in JournalKind::ALL {
            self.journal(kind).wait_until_started().await;
        }
    }

    /// Checkpoints the journals and removes their files, for a clean shutdown. On a failed disk
    /// the files stay, and the next startup replays them.
    pub(crate) async fn close_journals(&self) {
        for kind in JournalKind::ALL {
            self.journal(kind).close().await;
        }
    }
}
