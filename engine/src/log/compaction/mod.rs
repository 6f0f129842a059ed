//! Log compaction (`cleanup.policy=compact`; KIP-58, KIP-354, KIP-534): keeps the last record of
//! each key, at its original offset.
//!
//! This module decides which segments are rewritten and replaces them. The shard's cleaner decides
//! when. Only sealed segments are compacted, so all input is durable and acknowledged. A batch that
//! cannot be decoded is kept, and stops compaction of its log until a restart.
//!
//! Invariants: nothing is removed before its replacement is durable. The last batch of a segment
//! and the batches in the producer state are kept, at least as headers. Open transactions are left
//! alone, and a marker outlives the batches of its transaction.
//!
//! A pass holds the offset map, three pieces, one buffer and one segment's indexes in memory.

mod map;
mod output;
mod pass;
mod piece;
mod plan;
mod source;
mod swap;
mod transactions;

use std::{io, rc::Rc};

pub(super) use self::plan::due_ms;
use crate::{
    error::{Error, Kind, Result},
    io::Env,
    log::{
        state::Shared,
        write::{flush, roll::roll_segment, seal},
    },
};

/// What one cleaning of a log may use.
#[derive(Clone, Copy, Debug)]
pub struct CleanerLimits {
    /// Memory for the keys of one pass, in bytes; where it is full the pass ends.
    pub keys_bytes: u64,
    /// Share of that memory that may be taken (`log.cleaner.io.buffer.load.factor`).
    pub load_factor: f64,
    /// Bytes read and written per second (`log.cleaner.io.max.bytes.per.second`).
    pub bytes_per_second: f64,
}

/// A log that is due to be cleaned.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct DirtyRatio {
    /// Share of the bytes that may be cleaned that have not been, 0 to 1.
    pub(crate) ratio: f64,
    /// `max.compaction.lag.ms` has passed.
    pub(crate) overdue: bool,
}

/// Why a pass ended early. Whole groups are done, the rest is as it was.
#[derive(Debug)]
pub(super) enum Halt {
    /// The log has ended, is no longer to be compacted, or its segments have changed. This is no
    /// error.
    Over,
    /// Out of space or descriptors. The pass is retried later.
    Short(io::Error),
    /// A segment cannot be read or understood.
    Unreadable(String),
    /// A write or flush failed.
    Failed(io::Error),
}

impl Halt {
    fn of_write(error: io::Error) -> Self {
        if Error::is_out_of_resources(&error) { Self::Short(error) } else { Self::Failed(error) }
    }
}

impl<E: Env> Shared<E> {
    /// Whether a pass may go on.
    fn check_may_compact(&self) -> std::result::Result<(), Halt> {
        let wanted = {
            let state = self.state.borrow();
            state.settings.compact && !state.tasks.cleaner.is_held()
        };
        if wanted { self.check_may_write() } else { Err(Halt::Over) }
    }

    /// Whether a pass may still change files.
    fn check_may_write(&self) -> std::result::Result<(), Halt> {
        let ended = self.state.borrow().status.has_ended() || self.volume.health().is_failed();
        if ended { Err(Halt::Over) } else { Ok(()) }
    }
}

/// How dirty the log is at wall time `now_ms`; `None` when it is not due to be cleaned. Ends an
/// active segment that has waited for longer than `max.compaction.lag.ms`.
pub(super) fn dirty_ratio<E: Env>(shared: &Rc<Shared<E>>, now_ms: i64) -> Option<DirtyRatio> {
    shared.check_may_compact().ok()?;
    let jump = shared.volume.clock_jump();
    if roll_when_overdue(shared, now_ms + jump.ahead_ms()) {
        flush::request(shared);
    }
    seal::start(shared);
    let state = shared.state.borrow();
    let range = plan::cleanable_range(&state, now_ms, jump);
    let now_ns = shared.env.monotonic_ns();
    let is_ready = state.tasks.cleaner.is_ready(&range, now_ns);
    if !is_ready || state.status.is_corrupt() || range.dirty_bytes == 0 {
        return None;
    }
    let ratio = range.dirty_ratio();
    let due = range.overdue || ratio > state.settings.min_cleanable_dirty_ratio;
    due.then_some(DirtyRatio { ratio, overdue: range.overdue })
}

/// Returns whether the segment waits for a flush, which the topic's settings may never ask for.
fn roll_when_overdue<E: Env>(shared: &Shared<E>, now_ms: i64) -> bool {
    let mut state = shared.state.borrow_mut();
    let end = state.offsets.log_end();
    let settled = state.offsets.durable_end() == end && state.offsets.high_watermark() == end;
    let overdue = !state.status.is_corrupt() && plan::is_active_overdue(&state, now_ms);
    if overdue && settled {
        roll_segment(&mut state, now_ms);
    }
    overdue && state.has_unflushed()
}

/// Marks a pass as running until it goes.
struct Running<'a, E: Env>(&'a Shared<E>);

impl<E: Env> Drop for Running<'_, E> {
    fn drop(&mut self) {
        self.0.state.borrow_mut().tasks.cleaner.stop();
        self.0.changed.notify();
    }
}

/// Cleans the log once, as [`dirty_ratio`] found it. Returns whether it came further.
pub(super) async fn clean<E: Env>(
    shared: &Rc<Shared<E>>,
    limits: &dyn Fn() -> CleanerLimits,
) -> Result<bool> {
    {
        let mut state = shared.state.borrow_mut();
        if state.status.is_corrupt() || !state.tasks.cleaner.try_start() {
            return Ok(false);
        }
    }
    let running = Running(shared);
    let outcome = match shared.check_may_compact() {
        Ok(()) => pass::run(shared, limits).await,
        Err(halt) => Err(halt),
    };
    drop(running);
    let path = shared.dir.display();
    match outcome {
        Ok(further) => Ok(further),
        Err(Halt::Over) => Ok(false),
        // Its tasks are refused what they ask for.
        Err(_) if shared.state.borrow().status.is_deleted() => Ok(false),
        Err(Halt::Short(error)) => {
            if Error::is_full(&error) {
                shared.state.borrow_mut().tasks.cleaner.postpone(shared.env.monotonic_ns());
            }
            Err(Error::from_io(&path.to_string(), &error))
        }
        Err(Halt::Failed(error)) => {
            shared.fail_io("compact the log", &error);
            Err(Error::from_io(&path.to_string(), &error))
        }
        Err(Halt::Unreadable(text)) => {
            shared.state.borrow_mut().tasks.cleaner.give_up();
            let text = format!(
                "{path}: {text}; no records were removed there, and compaction of this partition \
                 is off until a restart; if `millrace log verify` reports a corrupt file, restore \
                 it from a backup, or delete the records up to its end, which loses them"
            );
            Err(Error::new(Kind::Corrupt, text))
        }
    }
}
