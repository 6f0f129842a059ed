//! Work on segments that no acknowledgement waits for: writing what a journal has, and
//! preallocating ahead.
//!
//! Logs that fill at the same pace need this at the same moment, and the commits would wait behind
//! all of it. The logs therefore queue, and each commit starts the work of the first one. A log
//! that falls too far behind does not wait for its turn.

use std::rc::Rc;

use crate::{
    io::Env,
    limits::{JOURNAL_BUSY_NS, SEGMENT_WRITE_NOW_TIMES},
    log::{
        state::{
            Shared,
            tasks::{
                journaled::{Job, JournalKind},
                preallocator::Need,
            },
            volume::journal::Journal,
        },
        write::{preallocate, writer},
    },
};

/// Queues or starts what a log needs after the journal has taken its appends.
pub(super) fn plan<E: Env>(log: &Rc<Shared<E>>, journal: &Journal<E>) {
    let unwritten_bytes = log.state.borrow().unwritten_bytes();
    let write_bytes = journal.segment_write_bytes();
    if unwritten_bytes >= SEGMENT_WRITE_NOW_TIMES * write_bytes {
        writer::kick(log);
    } else if (unwritten_bytes >= write_bytes || log.state.borrow().last_segment().file.is_none())
        && !log.state.borrow().writer.is_running()
    {
        try_queue(log, journal, Job::Write);
    }
    match preallocate::need(log) {
        Need::None => {}
        Need::Soon => _ = try_queue(log, journal, Job::Preallocate),
        Need::Now => preallocate::start_ahead(log),
    }
}

/// Has a slow log write its appends. While its journal is busy the log waits for its turn, but
/// only until the next call.
pub(crate) fn write_soon<E: Env>(log: &Rc<Shared<E>>) {
    let (kind, unwritten_bytes) = {
        let state = log.state.borrow();
        (JournalKind::of(&state.settings), state.unwritten_bytes())
    };
    let journal = log.volume.journal(kind);
    let is_busy = log.env.monotonic_ns() < journal.last_commit_ns() + JOURNAL_BUSY_NS;
    if unwritten_bytes > 0 && !(is_busy && try_queue(log, journal, Job::Write)) {
        writer::kick(log);
    }
}

/// Returns `false` if the job is queued already.
fn try_queue<E: Env>(log: &Rc<Shared<E>>, journal: &Journal<E>, job: Job) -> bool {
    let is_new = log.state.borrow_mut().tasks.journaled.try_defer(journal.kind(), job);
    if is_new {
        journal.defer(log, job);
    }
    is_new
}

/// Starts one job after a commit of `bytes`, and more after a large commit.
pub(super) fn start_next<E: Env>(journal: &Journal<E>, bytes: u64) {
    for _ in 0..=2 * bytes / journal.segment_write_bytes() {
        let Some((log, job)) = journal.take_deferred() else { return };
        log.state.borrow_mut().tasks.journaled.end_deferral(journal.kind(), job);
        // A log that is closing has started all that it needs, and its files may be gone.
        if log.state.borrow().status.has_ended() {
            continue;
        }
        match job {
            Job::Write => writer::kick(&log),
            Job::Preallocate => preallocate::start_ahead(&log),
        }
    }
}
