//! The journals of a volume, which turn the small appends of all its logs into one sequential
//! write. Segments are written later, in large blocks. docs/design/write-path.md has the design.
//!
//! An entry says "these bytes belong at this position of that segment file". Startup writes all
//! entries into their files before it opens a log. Three invariants make that correct:
//!
//! 1. An entry starts where the log is already as durable as the entry will be, and lies in space
//!    that is preallocated. So replay leaves no gap, and at most renames a prepared file.
//! 2. A generation is emptied only after its bytes are as durable in their segments.
//! 3. Before a segment's name can stand for other bytes, its entries are durably [revoked or
//!    emptied](revocation). So a replay only ever writes what was there before.

mod checkpoint;
mod commit;
mod deferred;
mod files;
mod growth;
mod revocation;

use std::rc::Rc;

use super::{flush, writer};
use crate::{
    batch::Header,
    io::{Disk, Env, FlushScope},
    limits::{
        DIRECT_BULK_COMMIT_BYTES, DIRECT_COMMIT_BYTES, DIRECT_RECYCLED_COMMIT_BYTES,
        JOURNAL_SMALL_ENTRY_BYTES, LARGE_WRITE_BYTES,
    },
    log::state::{Shared, tasks::journaled::JournalKind, volume::Volume},
};
pub(crate) use deferred::write_soon;
pub(crate) use revocation::{drop_entries_below, leave};

/// Sends a log's new batch of `bytes` to the journal or to its segment.
pub(crate) fn route<E: Env>(shared: &Rc<Shared<E>>, bytes: u64) {
    let volume = &shared.volume;
    let kind = JournalKind::of(&shared.state.borrow().settings);
    let journal = volume.journal(kind);
    if shared.state.borrow().writer.is_catching_up() {
        return bypass(shared, kind);
    }
    if !journal.is_open() {
        if let Some((options, node)) = volume.journal_options()
            && journal.count_append(shared.env.monotonic_ns(), options.from_appends_per_s, node)
        {
            shared.env.spawn(commit::run(volume.clone(), kind, options.clone()));
        }
        return bypass(shared, kind);
    }
    if kind == JournalKind::Synced && skips_journal(shared, bytes) {
        return bypass(shared, kind);
    }
    journal.count_arrival(bytes);
    if shared.state.borrow_mut().tasks.journaled.try_enqueue(kind) {
        journal.push(shared);
    }
}

/// Whether a write of its own costs a log less than writing a batch of `bytes` twice.
fn skips_journal<E: Env>(shared: &Shared<E>, bytes: u64) -> bool {
    let state = shared.state.borrow();
    let is_recycled = state.segments.back().is_some_and(|segment| segment.guard.is_some())
        && !state.tasks.preallocator.may_be_reserved(state.tail.end());
    let least_bytes = match is_recycled.then(|| shared.disk().flush_scope()) {
        Some(FlushScope::Disk) => DIRECT_RECYCLED_COMMIT_BYTES,
        Some(FlushScope::File) => LARGE_WRITE_BYTES,
        None if shared.flow.is_bulk() => DIRECT_BULK_COMMIT_BYTES,
        None => DIRECT_COMMIT_BYTES,
    };
    state.tasks.journaled.commit_bytes().max(bytes) >= least_bytes
}

/// Tells the synced journal if the producer of a new batch can send no more until it gets a
/// response.
pub(crate) fn note_producer<E: Env>(shared: &Shared<E>, header: &Header) {
    let state = shared.state.borrow();
    if header.size_bytes() as u64 >= JOURNAL_SMALL_ENTRY_BYTES
        && state.producers.is_blocked(header.producer_id, state.offsets.ack_end())
    {
        shared.volume.journal(JournalKind::of(&state.settings)).note_blocked_producer();
    }
}

/// Has a log's appends acknowledged from its segment, instead of from this kind of journal.
fn bypass<E: Env>(shared: &Rc<Shared<E>>, kind: JournalKind) {
    let end = shared.state.borrow().tail.end();
    if shared.state.borrow_mut().writer.await_up_to(end) {
        shared.changed.notify();
    }
    match kind {
        JournalKind::Synced => flush::request(shared),
        JournalKind::Cached => writer::kick(shared),
    }
}

/// Has everything written to the segments soon, because unwritten batches hold scarce memory.
pub(crate) fn free_memory<E: Env>(volume: &Volume<E>) {
    let journals = JournalKind::ALL.map(|kind| volume.journal(kind));
    for journal in journals.into_iter().filter(|journal| journal.is_open()) {
        journal.request_checkpoint(journal.generation());
    }
}

impl<E: Env> Volume<E> {
    /// Checkpoints the journals and removes their files, for a clean shutdown. On a failed disk
    /// the files stay, and the next startup replays them.
    pub async fn close_journals(&self) {
        for kind in JournalKind::ALL {
            self.journal(kind).close().await;
        }
    }
}
