//! One shard's checkpoint of one journal generation: its logs write their segments, and the shard
//! releases the file. The last shard to do so empties it for the generation after the next.
//!
//! Commits would wait behind a burst of writes and fsyncs. The logs therefore start one after the
//! other, as the next generation fills. [`Checkpoint::finish`] does whatever is left, so it alone
//! is responsible for durability.

use std::rc::Rc;

use crate::{
    io::{Disk, Env, FlushScope},
    limits::CHECKPOINT_SPAN,
    log::{
        state::{Shared, State, tasks::journaled::JournalKind, volume::Volume},
        write::{flush, writer},
    },
    planted::{Bug, is_planted},
};

/// A log, and the position up to which the generation has its bytes.
pub(super) type Member<E> = (Rc<Shared<E>>, u64);

/// A checkpoint that has begun.
pub(super) struct Checkpoint<E: Env> {
    volume: Volume<E>,
    kind: JournalKind,
    generation: u64,
    members: Vec<Member<E>>,
    /// The number of members whose writes have been started.
    started: usize,
    /// The number of members whose fsyncs have been started, or that need none of their own.
    synced: usize,
    /// A random share of one step, so that the shards do not take their steps together.
    lead: f64,
}

impl<E: Env> Checkpoint<E> {
    /// The checkpoint of these `logs`, which have no entry after `generation` yet.
    pub(super) fn new(
        volume: Volume<E>,
        kind: JournalKind,
        generation: u64,
        logs: Vec<Rc<Shared<E>>>,
    ) -> Self {
        let members = members(logs, kind);
        let lead = volume.env().next_u64() as f64 / u64::MAX as f64;
        Self { volume, kind, generation, members, started: 0, synced: 0, lead }
    }

    /// Starts the work that is due when `used_share` of the next generation's file is used. Returns
    /// whether it is time to finish.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is bounded")]
    pub(super) fn advance(&mut self, used_share: f64) -> bool {
        let written = &self.members[self.synced..self.started];
        for (log, end) in written.iter().filter(|member| self.needs_own_sync(member)) {
            flush::request_up_to(log, *end);
        }
        self.synced = self.started;
        let due = (self.members.len() as f64 * used_share / CHECKPOINT_SPAN + self.lead) as usize;
        let due = due.clamp(self.started, self.members.len());
        for (log, end) in &self.members[self.started..due] {
            if log.state.borrow().writer.position() < *end {
                writer::kick(log);
            }
        }
        self.started = due;
        used_share >= CHECKPOINT_SPAN
    }

    /// Whether the one device flush at the end would not cover a member.
    fn needs_own_sync(&self, (log, end): &Member<E>) -> bool {
        let flusher = &log.state.borrow().tasks.flusher;
        self.kind == JournalKind::Synced
            && flusher.durable_position() < *end
            && (flusher.needs_file_sync() || log.disk().flush_scope() == FlushScope::File)
    }

    /// Makes the members' bytes as durable in their segments as they are in the file, and then
    /// releases it.
    pub(super) async fn finish(self) {
        if self.kind == JournalKind::Synced && !is_planted(Bug::EmptyJournalBeforeFlush) {
            make_durable(&self.members).await;
        } else {
            write(&self.members).await;
        }
        let journal = self.volume.journal(self.kind);
        journal.ledger(|it| it.release(journal.shard(), self.generation));
        journal.wake();
    }
}

/// Pairs each log with the end of its entries so far.
pub(super) fn members<E: Env>(logs: Vec<Rc<Shared<E>>>, kind: JournalKind) -> Vec<Member<E>> {
    let member = |log: Rc<Shared<E>>| {
        let end = log.state.borrow().tasks.journaled.position(kind);
        (log, end)
    };
    logs.into_iter().map(member).collect()
}

/// Completes when the members' bytes are written to their segments, or their logs have failed.
pub(super) async fn write<E: Env>(members: &[Member<E>]) {
    let start = |log: &Rc<Shared<E>>| {
        let awaits_file = log.state.borrow().is_journaled_without_file();
        if awaits_file { flush::request(log) } else { writer::kick(log) }
    };
    reach(members, |state| state.writer.position(), start).await;
}

/// Completes when the members' bytes are durable in their segments, or their logs have failed.
pub(super) async fn make_durable<E: Env>(members: &[Member<E>]) {
    write(members).await;
    reach(members, |state| state.tasks.flusher.durable_position(), flush::request_written).await;
}

/// Calls `start` for the members that are behind, and waits until `position` has caught up.
async fn reach<E: Env>(
    members: &[Member<E>],
    position: impl Fn(&State<E>) -> u64,
    start: impl Fn(&Rc<Shared<E>>),
) {
    let is_done = |(log, end): &Member<E>| {
        let state = log.state.borrow();
        position(&state) >= *end || state.status.has_failed()
    };
    members.iter().filter(|member| !is_done(member)).for_each(|(log, _)| start(log));
    for member in members {
        member.0.changed.wait_for(|| is_done(member).then_some(())).await;
    }
}
