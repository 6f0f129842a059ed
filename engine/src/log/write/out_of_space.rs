//! A log that is short of room or descriptors: refuses appends, looks again now and then, and goes
//! on once it has what it needs.
//!
//! What waits in memory stays and is written then; nobody was told that it is safe. Retention and
//! deletions go on meanwhile, so that a disk which the log itself has filled becomes free again.
//! Only what touched no acknowledged byte may come here; a failed flush never does. The operator
//! hears of the first log of a volume that is short and of the last that goes on, not of thousands.

use std::{cell::Cell, io, rc::Rc, time::Duration};

use super::{preallocate, seal, writer};
use crate::{
    error::{Error, Kind},
    io::Env,
    limits::{PREPARE_STEP_MIN_BYTES, SEAL_PAUSE_MAX_MS, SHORTAGE_PAUSE_MS},
    log::state::Shared,
    types::Offset,
};

const PAUSE: Duration = Duration::from_millis(SHORTAGE_PAUSE_MS);

/// What the next write of a log lacks; its volume counts the log for as long as this is there.
pub(crate) struct Shortage {
    error: Error,
    /// So many logs of the volume have one.
    count: Rc<Cell<usize>>,
}

impl Shortage {
    /// One of `error`, counted in `count`.
    pub(crate) fn new(error: Error, count: &Rc<Cell<usize>>) -> Self {
        count.set(count.get() + 1);
        Self { error, count: count.clone() }
    }

    /// What appends are refused with.
    pub(crate) fn error(&self) -> &Error {
        &self.error
    }
}

impl Drop for Shortage {
    fn drop(&mut self) {
        let count = self.count.get();
        assert!(count > 0, "each was counted once");
        self.count.set(count - 1);
    }
}

/// The next write lacks something that comes back.
pub(crate) fn missed<E: Env>(shared: &Rc<Shared<E>>, error: &io::Error) {
    let text = format!("{}: {error}; writes are refused until there is room", shared.dir.display());
    let (marks, start) = {
        let mut state = shared.state.borrow_mut();
        if state.has_failed() {
            return;
        }
        if !shared.volume.is_short() && !state.has_ended() {
            crate::notice!(error: "millrace: {text}");
        }
        let error = Error::new(Kind::Full, text);
        state.shortage = Some(Shortage::new(error, shared.volume.short_logs()));
        state.prepare_step_bytes = PREPARE_STEP_MIN_BYTES;
        (state.marks, !std::mem::replace(&mut state.awaits_room, true))
    };
    if start {
        shared.env.spawn(look_again(shared.clone()));
    }
    shared.changed.notify();
    shared.tell(&marks);
}

/// Space ahead of the writer lacks something that comes back. Nothing waits for it yet, so nobody
/// is told; it is not tried with every write.
pub(crate) fn missed_ahead<E: Env>(shared: &Rc<Shared<E>>) {
    let now_ms = preallocate::monotonic_ms(&shared.env);
    let mut state = shared.state.borrow_mut();
    state.missed_ahead_ms = now_ms;
    state.prepare_step_bytes = PREPARE_STEP_MIN_BYTES;
}

/// There is room for the next write.
pub(crate) fn found<E: Env>(shared: &Rc<Shared<E>>) {
    if shared.state.borrow_mut().shortage.take().is_some() {
        if !shared.volume.is_short() && !shared.state.borrow().has_ended() {
            crate::notice!(info: "millrace: {}: there is room again", shared.dir.display());
        }
        writer::kick(shared);
    }
}

/// The next seal lacks something that comes back; the segment is as good as one not yet sealed.
pub(crate) fn missed_seal<E: Env>(shared: &Rc<Shared<E>>) {
    let pause = {
        let mut state = shared.state.borrow_mut();
        state.seal_waits = true;
        let longer_ms = (state.seal_pause_ms * 2).min(SEAL_PAUSE_MAX_MS);
        Duration::from_millis(std::mem::replace(&mut state.seal_pause_ms, longer_ms))
    };
    let shared = shared.clone();
    let env = shared.env.clone();
    env.spawn_background(async move {
        shared.env.sleep(pause).await;
        // A stop that has begun seals the last segment itself, and waits for no other.
        if shared.state.borrow().closed.is_none() {
            shared.state.borrow_mut().seal_waits = false;
            seal::start(&shared);
        }
    });
}

async fn look_again<E: Env>(shared: Rc<Shared<E>>) {
    loop {
        shared.env.sleep(PAUSE).await;
        let Some(base) = wanting(&shared) else { break };
        preallocate::start(&shared, base);
    }
    shared.state.borrow_mut().awaits_room = false;
}

/// The segment that is to be written next, if it waits for room.
fn wanting<E: Env>(shared: &Shared<E>) -> Option<Offset> {
    let state = shared.state.borrow();
    if state.has_failed() || state.closed.is_some() || state.shortage.is_none() {
        return None;
    }
    state
        .segments
        .get(state.first_unwritten())
        .or(state.segments.back())
        .map(|segment| segment.base)
}
