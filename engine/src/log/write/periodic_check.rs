//! What a log does now and then, and once it is quiet: give its tail's memory back, note its
//! durable end and its recovery point on disk.

use std::{io, rc::Rc};

use super::{checkpoint, recovery_point};
use crate::{
    error::Error,
    io::Env,
    limits::{CARE_PAUSE, DURABLE_RECORD_BYTES, DURABLE_RECORD_SYNC_BYTES, TAIL_IDLE_MS},
    log::state::{Shared, State},
};

/// What is to be written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Chore {
    /// A durable-end record that the next flush takes along.
    NotedRecord,
    SyncedRecord,
    RecoveryPoint,
}

/// When a log wants the next look.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// After its next append.
    Never,
    InItsPlace,
    /// It has had its turn to sync.
    BehindAll,
}

/// One look, in a round that has so many syncs left.
pub(crate) async fn look_after<E: Env>(shared: &Rc<Shared<E>>, syncs_left: &mut usize) -> Next {
    let is_quiet = calm_down(shared);
    let wants_point = recovery_point::is_due(&shared.state.borrow(), is_quiet);
    let may_begin = || *syncs_left > 0 && recovery_point::has_its_turn(&shared.state.borrow());
    let chore = match wants_point && may_begin() {
        true => Some(Chore::RecoveryPoint),
        false => record_due(&shared.state.borrow(), is_quiet),
    };
    let mut next = Next::InItsPlace;
    if let Some(chore) = chore {
        if chore != Chore::NotedRecord {
            let Some(left) = syncs_left.checked_sub(1) else { return next };
            (*syncs_left, next) = (left, Next::BehindAll);
        }
        match carry_out(shared, chore).await {
            Err(error) if !Error::is_shortage(&error) => {
                shared.fail_io("record the durable end or recovery point", &error)
            }
            _done_or_put_off => {}
        }
    } else if is_quiet && !wants_point {
        shared.state.borrow_mut().cared_for = false;
        next = Next::Never;
    }
    next
}

/// Has a silent log flushed, and its memory given back. Returns whether it is quiet.
fn calm_down<E: Env>(shared: &Rc<Shared<E>>) -> bool {
    let now_ms = shared.env.wall_ms();
    let mut state = shared.state.borrow_mut();
    assert!(state.cared_for, "who is looked after stands in the list");
    if state.has_ended() || now_ms.saturating_sub(state.last_append_ms) < TAIL_IDLE_MS {
        return state.has_ended();
    }
    let is_settled = state.marks.durable_end() == state.marks.log_end();
    if is_settled {
        state.tail.shrink(&shared.pool, now_ms);
    } else if state.has_unflushed() {
        drop(state);
        // The settings of a relaxed log may never ask for its last records.
        shared.volume.request_flush(shared);
    }
    is_settled
}

fn record_due<E: Env>(state: &State<E>, is_quiet: bool) -> Option<Chore> {
    match state.written - state.recorded {
        _ if state.has_ended() => None,
        0 => None,
        _ if is_quiet => Some(Chore::SyncedRecord),
        DURABLE_RECORD_SYNC_BYTES.. => Some(Chore::SyncedRecord),
        // There may be no flush of the whole disk to take it along.
        DURABLE_RECORD_BYTES.. if state.recorded < state.reserved_end => Some(Chore::SyncedRecord),
        DURABLE_RECORD_BYTES.. => Some(Chore::NotedRecord),
        _ => None,
    }
}

async fn carry_out<E: Env>(shared: &Rc<Shared<E>>, chore: Chore) -> io::Result<()> {
    match chore {
        Chore::NotedRecord => return checkpoint::note(shared).await,
        Chore::SyncedRecord => checkpoint::write(shared).await?,
        Chore::RecoveryPoint => {
            recovery_point::write(shared).await?;
            // Behind the point's flush, so that the record knows as much.
            if !shared.state.borrow().has_ended() {
                checkpoint::write(shared).await?;
            }
        }
    }
    shared.env.sleep(CARE_PAUSE).await;
    Ok(())
}
