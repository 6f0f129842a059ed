//! Takes the entries of one log out of the journals, before its files are closed, truncated, moved,
//! deleted or compacted.
//!
//! The log makes its own segments durable. The synced journal then gets an entry that revokes the
//! earlier ones, so no other log has to do anything. If a file has no room for that entry, it is
//! emptied by a checkpoint instead. So is the cached journal, whose checkpoints need no fsyncs of
//! segments, and whose blocks reach the disk in any order.

use std::{io, rc::Rc};

use super::checkpoint;
use crate::{
    io::{DiskFile, Env},
    log::state::{
        Shared,
        tasks::journaled::JournalKind,
        volume::journal::{Journal, Revocation},
    },
    planted::{AnyBug, is_planted},
    types::Offset,
};

/// Each revocation is written so many times, so that one corrupt block revives no entry.
const COPIES: usize = 2;

/// Completes when the entries of the sealed segments `below` an offset cannot be replayed any more,
/// even after a power cut. An error means that the disk has failed.
pub(crate) async fn drop_entries_below<E: Env>(
    shared: &Rc<Shared<E>>,
    below: Offset,
) -> io::Result<()> {
    // After it has left, its name may soon be that of another log.
    let has_left = shared.state.borrow().tasks.journaled.has_left();
    if has_left { leave(shared).await } else { drop_entries(shared, below).await }
}

/// As [`drop_entries_below`] for all segments, and the log gets no more entries.
pub(crate) async fn leave<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    let journaled =
        || std::cell::RefMut::map(shared.state.borrow_mut(), |it| &mut it.tasks.journaled);
    let is_first = journaled().leave();
    if journaled().furthest().is_none() {
        journaled().mark_forgotten();
    } else if is_first {
        // There is one revocation, however many callers wait for it or give up.
        let log = shared.clone();
        shared.env.spawn(async move {
            let end = log.state.borrow().tasks.journaled.position(JournalKind::Synced);
            checkpoint::make_durable(&[(log.clone(), end)]).await;
            if let Err(error) = drop_entries(&log, Offset(i64::MAX)).await {
                log.volume.fail(&error.to_string());
            }
            log.state.borrow_mut().tasks.journaled.mark_forgotten();
            log.changed.notify();
        });
    }
    shared.changed.wait_for(|| journaled().is_forgotten().then_some(())).await;
    shared.volume.health().admit()
}

async fn drop_entries<E: Env>(shared: &Shared<E>, below: Offset) -> io::Result<()> {
    for kind in JournalKind::ALL {
        // On a failed disk, the journal may have the only copy.
        shared.volume.health().admit()?;
        let journal = shared.volume.journal(kind);
        let newest = shared.state.borrow().tasks.journaled.newest(kind);
        let Some(generation) = newest.map(|entry| entry.generation) else { continue };
        if journal.is_durably_emptied(generation) || is_planted(AnyBug::KeepJournalEntries) {
            continue;
        }
        let left = match kind {
            JournalKind::Synced if journal.is_emptied(generation) => None,
            JournalKind::Synced => journal.revoke(&shared.name, below, generation).await,
            JournalKind::Cached => Some(generation),
        };
        if let Some(generation) = left {
            empty(journal, generation).await?;
        }
    }
    shared.volume.health().admit()
}

async fn empty<E: Env>(journal: &Journal<E>, generation: u64) -> io::Result<()> {
    journal.request_checkpoint(generation);
    let Some(below) = journal.wait_until_emptied(generation).await else { return Ok(()) };
    if journal.kind() == JournalKind::Cached && !journal.is_durably_emptied(generation) {
        for file in journal.files() {
            file.file.sync().await?;
        }
    }
    journal.mark_durably_emptied(below);
    Ok(())
}

/// The revocations that the journal's task is writing, one record between two commits.
#[derive(Default)]
pub(super) struct Revoking {
    revocations: Vec<Rc<Revocation>>,
    /// The generation of each record that is still to be written.
    records: Vec<u64>,
    /// The newest generation that had no room.
    failed: Option<u64>,
}

impl Revoking {
    pub(super) fn is_idle(&self) -> bool {
        self.revocations.is_empty()
    }

    /// The generation that gets the next record. The previous record must have been written.
    pub(super) fn next_generation<E: Env>(&mut self, journal: &Journal<E>) -> Option<u64> {
        if self.is_idle() {
            self.revocations = journal.take_revocations();
            let newest = self.revocations.iter().map(|it| it.generation).max()?;
            self.records = Vec::from_iter(newest.saturating_sub(1)..=newest).repeat(COPIES);
        }
        self.records.retain(|generation| !journal.is_emptied(*generation));
        self.records.pop()
    }

    /// The revocations of the logs that may have entries in `generation`.
    pub(super) fn of(&self, generation: u64) -> impl Iterator<Item = &Revocation> + Clone {
        self.revocations.iter().map(|it| &**it).filter(move |it| it.generation >= generation)
    }

    pub(super) fn note_no_room(&mut self, generation: u64) {
        self.failed = self.failed.max(Some(generation));
    }

    /// Tells the logs if all records have been written.
    pub(super) fn end_if_done<E: Env>(&mut self, journal: &Journal<E>) {
        if self.records.is_empty() && !self.is_idle() {
            let Self { revocations, failed, .. } = std::mem::take(self);
            journal.end_revocations(&revocations, failed);
        }
    }
}
