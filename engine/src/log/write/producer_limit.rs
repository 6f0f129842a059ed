//! The bound on what the logs of one volume remember of producers together: clients choose their
//! ids, so nothing else bounds them.
//!
//! The logs are counted again once as many new producers were met as there was room for; a producer
//! that is known costs nothing here. Beyond the bound the logs that know most forget an eighth
//! each, those silent longest. So whoever makes up ids has those forgotten that write to the same
//! partitions, and no others: by the time of their last batch, everybody's would go within seconds.

use std::{
    cell::Cell,
    rc::{Rc, Weak},
};

use crate::{
    io::Env,
    limits::{PRODUCERS_ENCODED_IN_PLACE, PRODUCERS_PER_VOLUME},
    log::state::{Shared, volume::Volume},
};

/// Room that a count leaves at least, so that counts are rare.
const LEAST_ROOM: usize = PRODUCERS_PER_VOLUME / 16;

/// How many producers the logs of a volume may still meet before they are counted.
pub(crate) struct Headcount {
    room: Cell<usize>,
    counting: Cell<bool>,
}

impl Default for Headcount {
    fn default() -> Self {
        Self { room: Cell::new(PRODUCERS_PER_VOLUME), counting: Cell::new(false) }
    }
}

/// Takes note of `met` producers that a log did not know before.
pub(crate) fn note<E: Env>(shared: &Shared<E>, met: usize) {
    let headcount = shared.volume.headcount();
    let room = headcount.room.get().saturating_sub(met);
    headcount.room.set(room);
    if room == 0 && !headcount.counting.replace(true) {
        shared.env.spawn(count(shared.env.clone(), shared.volume.clone()));
    }
}

/// Counts, and has producers forgotten until there is room.
async fn count<E: Env>(env: E, volume: Volume<E>) {
    let headcount = volume.headcount();
    loop {
        let logs = volume.members();
        let counts = || logs.iter().filter_map(Weak::upgrade).map(|log| known(&log));
        let all: usize = counts().sum();
        let room = PRODUCERS_PER_VOLUME.saturating_sub(all);
        if room >= LEAST_ROOM {
            headcount.room.set(room);
            break;
        }
        // Logs with half of the mean or more know half of all producers at least.
        let many = all / counts().filter(|count| *count > 0).count().max(1) / 2;
        if forget(&env, &logs, many).await == 0 {
            // All are in transactions, which end.
            headcount.room.set(LEAST_ROOM);
            break;
        }
    }
    headcount.counting.set(false);
}

fn known<E: Env>(log: &Rc<Shared<E>>) -> usize {
    log.state.borrow().producers.len()
}

/// Has each log that knows at least `many` producers forget an eighth; returns how many went.
async fn forget<E: Env>(env: &E, logs: &[Weak<Shared<E>>], many: usize) -> usize {
    let (mut forgotten, mut looked_at) = (0, 0);
    for log in logs {
        let Some(log) = log.upgrade() else { continue };
        let before = known(&log);
        if before == 0 || before < many {
            continue;
        }
        log.state.borrow_mut().producers.forget_oldest();
        forgotten += before - known(&log);
        looked_at += before;
        if looked_at >= PRODUCERS_ENCODED_IN_PLACE {
            looked_at = 0;
            drop(log);
            env.yield_now().await;
        }
    }
    forgotten
}
