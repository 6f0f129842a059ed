//! Log compaction (`cleanup.policy=compact`; KIP-58, KIP-354, KIP-534): of each key the last record
//! stays, at its offset.
//!
//! Owns which segments are rewritten, with what in them, and how they take the old ones' place.
//! Knows neither topics nor when to look; the shard's cleaner does. Only sealed segments are
//! cleaned, so everything here is about bytes that are durable and acknowledged: what is not
//! understood stays as it is, and ends the cleaning of its log until a restart.
//!
//! Invariants: nothing is removed before what replaces it is durable; the last batch of a segment
//! and those that the producers' state names stay, as headers at least; no open transaction is
//! touched, and no marker goes before the last batch of its transaction.
//! Memory: the keys' map, one piece of work, one buffer and one segment's indexes.

mod map;
mod output;
mod pass;
mod piece;
mod plan;
mod source;
pub(super) mod swap;
mod transactions;

use std::{io, rc::Rc};

use crate::{
    error::{Error, Kind, Result},
    io::Env,
    limits::CLEAN_FULL_PAUSE_MS,
    log::{
        state::Shared,
        write::{append::roll_segment, seal},
    },
    types::Offset,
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
pub struct Dirt {
    /// Share of the bytes that may be cleaned that have not been, 0 to 1.
    pub ratio: f64,
    /// `max.compaction.lag.ms` has passed.
    pub overdue: bool,
}

/// What a log remembers of its cleanings.
#[derive(Clone, Debug, Default)]
pub(super) struct Cleaner {
    /// All before it is clean.
    pub(super) first_dirty: Offset,
    /// A pass is at work.
    pub(super) running: bool,
    /// A swap is under way: the segments stay as they are.
    pub(super) swapping: bool,
    /// Swaps so far, which number the segments that they made.
    pub(super) swaps: u64,
    /// What was in reach when a pass found that none of it can be cleaned.
    blocked_at: Option<plan::Reach>,
    /// Monotonic time until which it is not due: a pass has found no room.
    rests_until_ns: u64,
    /// Something in the log is not understood: it is left alone.
    given_up: bool,
    /// Copies of the log that are being made: none of its files is replaced meanwhile.
    pub(super) holds: usize,
}

/// Why a pass ended early. Whole groups are done, the rest is as it was.
#[derive(Debug)]
pub(super) enum Halt {
    /// The log ends, is not compacted any more, or its segments have changed: nobody's fault.
    Over,
    /// Want of room or descriptors; tried again.
    Short(io::Error),
    /// A segment cannot be read or understood.
    Unreadable(String),
    /// A write or flush failed.
    Failed(io::Error),
}

impl Halt {
    fn of_write(error: io::Error) -> Self {
        if Error::is_shortage(&error) { Self::Short(error) } else { Self::Failed(error) }
    }
}

impl<E: Env> Shared<E> {
    /// Whether a pass may go on.
    fn clean_goes_on(&self) -> std::result::Result<(), Halt> {
        let wanted = {
            let state = self.state.borrow();
            state.settings.compact && state.cleaner.holds == 0
        };
        if wanted { self.clean_may_write() } else { Err(Halt::Over) }
    }

    /// Whether a pass may still change files.
    fn clean_may_write(&self) -> std::result::Result<(), Halt> {
        let ended = self.state.borrow().has_ended() || self.volume.health().is_failed();
        if ended { Err(Halt::Over) } else { Ok(()) }
    }
}

/// How dirty the log is at wall time `now_ms`; `None` when it is not due to be cleaned. Ends an
/// active segment that has waited for longer than `max.compaction.lag.ms`.
pub(super) fn look<E: Env>(shared: &Rc<Shared<E>>, now_ms: i64) -> Option<Dirt> {
    shared.clean_goes_on().ok()?;
    if roll_when_overdue(shared, now_ms) {
        shared.volume.request_flush(shared);
    }
    seal::start(shared);
    let state = shared.state.borrow();
    let reach = plan::reach(&state, now_ms);
    let cleaner = &state.cleaner;
    let rests = shared.env.monotonic_ns() < cleaner.rests_until_ns;
    // The marker that it waits for may never come, and each look for it reads all that is dirty.
    let blocked = rests
        || cleaner.blocked_at.is_some_and(|then| {
            then.first_dirty == reach.first_dirty && reach.dirty_bytes < 2 * then.dirty_bytes
        });
    if cleaner.running || cleaner.given_up || state.damaged || blocked || reach.dirty_bytes == 0 {
        return None;
    }
    let ratio = reach.dirty_ratio();
    let due = reach.overdue || ratio > state.settings.min_cleanable_dirty_ratio;
    due.then_some(Dirt { ratio, overdue: reach.overdue })
}

/// Returns whether the segment waits for a flush, which the topic's settings may never ask for.
fn roll_when_overdue<E: Env>(shared: &Shared<E>, now_ms: i64) -> bool {
    let mut state = shared.state.borrow_mut();
    let end = state.marks.log_end();
    let settled = state.marks.durable_end() == end && state.marks.high_watermark() == end;
    let overdue = !state.damaged && plan::is_active_overdue(&state, now_ms);
    if overdue && settled {
        roll_segment(&mut state, now_ms);
    }
    overdue && state.has_unflushed()
}

/// Marks a pass as running until it goes.
struct Running<'a, E: Env>(&'a Shared<E>);

impl<E: Env> Drop for Running<'_, E> {
    fn drop(&mut self) {
        self.0.state.borrow_mut().cleaner.running = false;
        self.0.changed.notify();
    }
}

/// Lets the log be for a while: a pass that finds no room has taken what there was, and producers
/// were refused until it gave that back.
fn rest<E: Env>(shared: &Shared<E>) {
    let until_ns = shared.env.monotonic_ns().saturating_add(CLEAN_FULL_PAUSE_MS * 1_000_000);
    shared.state.borrow_mut().cleaner.rests_until_ns = until_ns;
}

/// Cleans the log once, as [`look`] found it. Returns whether it came further.
pub(super) async fn clean<E: Env>(shared: &Rc<Shared<E>>, limits: &CleanerLimits) -> Result<bool> {
    {
        let mut state = shared.state.borrow_mut();
        if state.cleaner.running || state.cleaner.given_up || state.damaged {
            return Ok(false);
        }
        state.cleaner.running = true;
    }
    let running = Running(shared);
    let outcome = match shared.clean_goes_on() {
        Ok(()) => pass::run(shared, limits).await,
        Err(halt) => Err(halt),
    };
    drop(running);
    let path = shared.dir.display();
    match outcome {
        Ok(further) => Ok(further),
        Err(Halt::Over) => Ok(false),
        // Its tasks are refused what they ask for.
        Err(_) if shared.state.borrow().deleted => Ok(false),
        Err(Halt::Short(error)) => {
            if Error::is_full(&error) {
                rest(shared);
            }
            Err(Error::from_io(&path.to_string(), &error))
        }
        Err(Halt::Failed(error)) => {
            shared.fail_io("compact", &error);
            Err(Error::from_io(&path.to_string(), &error))
        }
        Err(Halt::Unreadable(text)) => {
            shared.state.borrow_mut().cleaner.given_up = true;
            let text = format!(
                "{path}: {text}; the log is not compacted any more until a restart, nothing was \
                 removed; restore the segment or delete the records before it"
            );
            Err(Error::new(Kind::Corrupt, text))
        }
    }
}
