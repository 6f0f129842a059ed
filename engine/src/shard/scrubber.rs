//! When the shard's logs are read for rot: in rounds, one log at a time.
//!
//! Nothing of a round is kept over a restart. So the first comes soon and each begins with a log
//! drawn by lot: a node that never lives through a whole one still gets to all of them. Damage is
//! told in every round, for as long as it is there.

use std::time::Duration;

use super::Shard;
use crate::{
    io::{Env, race},
    limits::SCRUB_FIRST_AFTER,
    log::REMEDY,
};

impl<E: Env> Shard<E> {
    /// Scrubs all logs at `bytes_per_second` at most, with `interval` between two rounds, until the
    /// shard stops.
    pub async fn run_scrubber(self, interval: Duration, bytes_per_second: f64) {
        let mut pause = interval.min(SCRUB_FIRST_AFTER);
        while race(self.stopped(), self.inner.env.sleep(pause)).await.is_none() {
            self.scrub_all(bytes_per_second).await;
            pause = interval;
        }
    }

    async fn scrub_all(&self, bytes_per_second: f64) {
        let mut ids: Vec<_> = self.inner.partitions.borrow().keys().copied().collect();
        let first = self.inner.env.next_u64().checked_rem(ids.len() as u64).unwrap_or(0);
        ids.rotate_left(usize::try_from(first).expect("below a length"));
        for id in ids {
            let partition = self.inner.partitions.borrow().get(&id).cloned();
            let Some(partition) = partition else { continue };
            for damage in partition.log().scrub(bytes_per_second).await {
                crate::notice!(error: "millrace: scrubbing {damage}; {REMEDY}");
            }
            self.inner.env.yield_now().await;
        }
    }
}
