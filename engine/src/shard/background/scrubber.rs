//! Schedules scrubbing, which reads the shard's logs to find corruption: in rounds, one log at a
//! time.
//!
//! Progress is not persisted. The first round therefore starts soon, and each round starts at a
//! random log, so a broker that restarts often still covers all logs. Corruption is reported in
//! every round until it is repaired.

use std::time::Duration;

use crate::{
    io::{Env, race},
    limits::SCRUB_FIRST_AFTER,
    log::REMEDY,
    shard::Shard,
};

impl<E: Env> Shard<E> {
    /// Scrubs all logs at `bytes_per_second` at most, with `interval` between two rounds, until the
    /// shard stops. The rate covers all shards with the same [`crate::shard::ShardSetup::rates`].
    pub async fn run_scrubber(self, interval: Duration, bytes_per_second: f64) {
        let mut pause = interval.min(SCRUB_FIRST_AFTER);
        while race(self.stopped(), self.env().sleep(pause)).await.is_none() {
            self.scrub_all(bytes_per_second).await;
            pause = interval;
        }
    }

    async fn scrub_all(&self, bytes_per_second: f64) {
        let mut ids = self.inner.partitions.ids();
        let first = self.env().next_u64().checked_rem(ids.len() as u64).unwrap_or(0);
        ids.rotate_left(usize::try_from(first).expect("below a length"));
        for id in ids {
            let Some(partition) = self.find(id) else { continue };
            for damage in partition.log().scrub(bytes_per_second).await {
                crate::notice!(error: "millrace: scrubbing found corruption: {damage}; {REMEDY}");
                self.faults().inspect(|faults| faults.report_damage(&partition, &damage));
            }
            self.env().yield_now().await;
        }
    }
}
