//! A log that is short of room or descriptors: refuses appends, looks again now and then, and goes
//! on once it has what it needs.
//!
//! What waits in memory stays and is written then; nobody was told that it is safe. Retention and
//! deletions go on meanwhile, so that a disk which the log itself has filled becomes free again.
//! Only what touched no acknowledged byte may come here; a failed flush never does. The operator
//! hears of the first log of a volume that is short and of the last that goes on, not of thousands.

use std::{io, rc::Rc, time::Duration};

use super::{preallocate, writer};
use crate::{
    error::{Error, Kind},
    io::Env,
    limits::SHORTAGE_PAUSE_MS,
    log::state::{Shared, volume::clock_guard::monotonic_ms},
    types::Offset,
};

const PAUSE: Duration = Duration::from_millis(SHORTAGE_PAUSE_MS);

/// The next write lacks something that comes back.
pub(crate) fn begin<E: Env>(shared: &Rc<Shared<E>>, error: &io::Error) {
    let text = format!(
        "{}: {error}; writes are refused until this is resolved; free disk space, or raise the \
         open file limit if that is the cause",
        shared.dir.display()
    );
    let (offsets, start) = {
        let mut state = shared.state.borrow_mut();
        if state.status.has_failed() {
            return;
        }
        if !shared.volume.is_out_of_space() && !state.status.has_ended() {
            crate::notice!(error: "millrace: {text}");
        }
        let error = Error::new(Kind::Full, text);
        state.tasks.preallocator.reset_step();
        (state.offsets, state.tasks.out_of_space.begin(error, shared.volume.out_of_space_logs()))
    };
    if start {
        shared.env.spawn(retry(shared.clone()));
    }
    shared.changed.notify();
    shared.notify_listener(&offsets);
}

/// Space ahead of the writer lacks something that comes back. Nothing waits for it yet, so nobody
/// is told; it is not tried with every write.
pub(crate) fn postpone_preallocation<E: Env>(shared: &Rc<Shared<E>>) {
    let now_ms = monotonic_ms(&shared.env);
    shared.state.borrow_mut().tasks.preallocator.postpone(now_ms);
}

/// There is room for the next write.
pub(crate) fn end<E: Env>(shared: &Rc<Shared<E>>) {
    if shared.state.borrow_mut().tasks.out_of_space.end() {
        if !shared.volume.is_out_of_space() && !shared.state.borrow().status.has_ended() {
            let dir = shared.dir.display();
            crate::notice!(info: "millrace: {dir}: space is available again; writes resume");
        }
        writer::kick(shared);
    }
}

async fn retry<E: Env>(shared: Rc<Shared<E>>) {
    loop {
        shared.env.sleep(PAUSE).await;
        let Some(base) = waiting_segment(&shared) else { break };
        preallocate::start(&shared, base);
    }
    shared.state.borrow_mut().tasks.out_of_space.stop_retrying();
}

/// The segment that is to be written next, if it waits for room.
fn waiting_segment<E: Env>(shared: &Shared<E>) -> Option<Offset> {
    let state = shared.state.borrow();
    if state.status.has_failed() || !state.status.is_open() || !state.tasks.out_of_space.is_active()
    {
        return None;
    }
    state
        .segments
        .get(state.first_unwritten())
        .or(state.segments.back())
        .map(|segment| segment.base)
}
