//! Limits the producer state of all logs of a volume. Clients choose producer IDs, so nothing else
//! bounds it.
//!
//! The producers are recounted after enough new ones have appeared to reach the limit. Over the
//! limit, each of the logs with the most producers evicts its longest idle eighth. Eviction is per
//! log: with a global LRU, a client that invents IDs could evict all other producers within
//! seconds.

use std::rc::{Rc, Weak};

use crate::{
    io::Env,
    limits::{PRODUCERS_ENCODED_IN_PLACE, PRODUCERS_PER_VOLUME},
    log::state::{Shared, volume::Volume},
};

/// The smallest allowance after a count, so that counts are rare.
const ALLOWANCE_MIN: usize = PRODUCERS_PER_VOLUME / 16;

/// Takes note of `new_producers` producers that a log did not know before.
pub(crate) fn note<E: Env>(shared: &Shared<E>, new_producers: usize) {
    if shared.volume.producer_count().admit(new_producers) {
        shared.env.spawn(count(shared.env.clone(), shared.volume.clone()));
    }
}

/// Counts the producers, and evicts some until the allowance is large enough.
async fn count<E: Env>(env: E, volume: Volume<E>) {
    let allowance = loop {
        let logs = volume.members();
        let counts = || logs.iter().filter_map(Weak::upgrade).map(|log| known(&log));
        let all: usize = counts().sum();
        let allowance = PRODUCERS_PER_VOLUME.saturating_sub(all);
        if allowance >= ALLOWANCE_MIN {
            break allowance;
        }
        // Logs with half of the mean or more know half of all producers at least.
        let many = all / counts().filter(|count| *count > 0).count().max(1) / 2;
        if evict(&env, &logs, many).await == 0 {
            // All are in transactions, which end.
            break ALLOWANCE_MIN;
        }
    };
    volume.producer_count().finish_count(allowance);
}

fn known<E: Env>(log: &Rc<Shared<E>>) -> usize {
    log.state.borrow().producers.len()
}

/// Evicts an eighth from each log that has at least `many` producers. Returns the number evicted.
async fn evict<E: Env>(env: &E, logs: &[Weak<Shared<E>>], many: usize) -> usize {
    let (mut evicted, mut looked_at) = (0, 0);
    for log in logs {
        let Some(log) = log.upgrade() else { continue };
        let before = known(&log);
        if before == 0 || before < many {
            continue;
        }
        log.state.borrow_mut().producers.evict_oldest();
        evicted += before - known(&log);
        looked_at += before;
        if looked_at >= PRODUCERS_ENCODED_IN_PLACE {
            looked_at = 0;
            drop(log);
            env.yield_now().await;
        }
    }
    evicted
}
