//! The checkpoint of one journal generation: its logs write their segments, and its file is
//! emptied for the generation after the next.

use std::{io, rc::Rc};

use super::files;
use crate::{
    io::Env,
    limits::JOURNAL_CHECKPOINT_STEPS,
    log::{
        format::journal::Header,
        state::{Shared, State, tasks::journaled::JournalKind, volume::journal::JournalFile},
        write::{flush, writer},
    },
    planted::{AnyBug, is_planted},
};

/// A log, and the position up to which the generation has its bytes.
pub(super) type Member<E> = (Rc<Shared<E>>, u64);

/// Makes the members' bytes as durable in their segments as they are in `file`, and then gives it
/// the new `header`.
///
/// A member that fails before has failed its disk, which then refuses the header.
pub(super) async fn run<E: Env>(
    members: Vec<Member<E>>,
    file: &JournalFile<E>,
    kind: JournalKind,
    header: Header,
) -> io::Result<()> {
    // In steps, because commits would wait behind a burst of writes.
    for step in members.chunks(members.len().div_ceil(JOURNAL_CHECKPOINT_STEPS).max(1)) {
        reach(step, |state| state.writer.position(), writer::kick).await;
    }
    if kind == JournalKind::Synced && !is_planted(AnyBug::EmptyJournalBeforeFlush) {
        reach(&members, |state| state.tasks.flusher.durable_position(), flush::request_written)
            .await;
    }
    files::write_header(file, kind, header).await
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
