//! Rolls a compacted log whose active segment has outgrown all others, so that compaction keeps
//! the log in proportion to its live keys.
//!
//! Each pass then reads at most twice the bytes that were appended since the last one. If nothing
//! can be removed, the segments double in size, and so stay few.

use std::rc::Rc;

use super::next_file;
use crate::{
    io::Env,
    limits::EARLY_ROLL_BYTES,
    log::state::{Shared, State},
};

pub(crate) fn is_due<E: Env>(state: &State<E>) -> bool {
    let size = state.last_segment().size;
    size >= EARLY_ROLL_BYTES
        && state.settings.compact
        && 2 * size > state.segments.iter().map(|it| it.size).sum()
}

/// Has the active segment rolled as one whose `segment.ms` is over, which holds up no append.
/// The future completes when it can be compacted, which may be never.
pub(crate) fn start<E: Env>(shared: Rc<Shared<E>>) -> impl Future<Output = ()> {
    let base = shared.state.borrow().last_segment().base;
    shared.state.borrow_mut().tasks.next_file.end_early(base);
    next_file::start_if_near(&shared);
    let is_cleanable = move |state: &State<E>| {
        let next = state.last_segment().base;
        let is_stable = next > base && next <= state.offsets.last_stable_offset();
        (is_stable && state.first_unsealed().is_none()).then_some(())
    };
    async move { shared.changed.wait_for(|| is_cleanable(&shared.state.borrow())).await }
}
