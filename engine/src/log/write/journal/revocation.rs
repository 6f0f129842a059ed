//! Takes the entries of one log out of the journals, before its files are closed, truncated, moved,
//! deleted or compacted.
//!
//! The log makes its own segments durable. The synced journal then gets an entry that revokes the
//! earlier ones, so no other log has to do anything. If a file has no room for that entry, it is
//! emptied by a checkpoint instead. So is the cached journal, whose checkpoints need no fsyncs of
//! segments, and whose blocks reach the disk in any order.

use std::{io, rc::Rc};

use super::{checkpoint, parts::Parts};
use crate::{
    io::{DiskFile, Env},
    log::state::{
        Shared,
        tasks::journaled::JournalKind,
        volume::journal::{Journal, Revocation},
    },
    planted::{Bug, is_planted},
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
        if journal.is_durably_emptied(generation) || is_planted(Bug::KeepJournalEntries) {
            continue;
        }
        let left = match kind {
            JournalKind::Synced if journal.is_emptied(generation) => None,
            JournalKind::Synced => journal.revoke(shared.name.clone(), below, generation).await,
            JournalKind::Cached => Some(generation),
        };
        if let Some(generation) = left {
            empty(journal, generation).await?;
        }
    }
    shared.volume.health().admit()
}

async fn empty<E: Env>(journal: &Journal<E>, generation: u64) -> io::Result<()> {
    journal.ledger(|it| it.request_checkpoint(generation));
    let Some(below) = journal.wait_until_emptied(generation).await else { return Ok(()) };
    if journal.kind() == JournalKind::Cached && !journal.is_durably_emptied(generation) {
        for file in journal.files() {
            file.file.sync().await?;
        }
    }
    journal.mark_durably_emptied(below);
    Ok(())
}

/// The revocations that the journal's task is writing. Their parts follow one another, so that each
/// copy is in another record.
#[derive(Default)]
pub(super) struct Revoking {
    revocations: Vec<Rc<Revocation>>,
    /// The generation of each part that is still to be queued.
    generations: Vec<u64>,
    /// The next step waits until the shard has acknowledged so many parts.
    awaited_parts: u64,
    /// The newest generation that had no room.
    failed: Option<u64>,
}

impl Revoking {
    /// Takes the steps that are due. Returns whether it has queued a part.
    pub(super) fn advance<E: Env>(&mut self, journal: &Journal<E>, parts: &mut Parts<E>) -> bool {
        while parts.acknowledged() >= self.awaited_parts {
            if let Some(generation) = self.generations.pop() {
                // These logs may have entries there.
                let due = self.revocations.iter().filter(|it| it.generation >= generation);
                let entries = due.map(|it| (it.directory.clone(), it.below));
                if parts.submit_empty(journal, generation, entries) {
                    self.awaited_parts = parts.submitted();
                    return true;
                }
                self.failed =
                    self.failed.max(Some(generation).filter(|it| !journal.is_emptied(*it)));
                continue;
            }
            if !self.revocations.is_empty() {
                journal.end_revocations(&self.revocations, self.failed.take());
            }
            self.revocations = journal.take_revocations();
            let Some(newest) = self.revocations.iter().map(|it| it.generation).max() else { break };
            self.generations = Vec::from_iter(newest.saturating_sub(1)..=newest).repeat(COPIES);
        }
        false
    }
}
