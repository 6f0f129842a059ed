//! Schedules scrubbing, which reads the shard's logs to find corruption: in rounds, one log at a
//! time.
//!
//! Progress is not persisted. The first round therefore starts soon, and each round starts at a
//! random log, so a broker that restarts often still covers all logs. Corruption is reported in
//! every round until it is repaired.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use crate::{
    io::{Env, race},
    limits::{SCRUB_FIRST_AFTER, SCRUB_RATE_POLL, SCRUB_RATES, SCRUB_ROUND},
    log::REMEDY,
    shard::Shard,
};

impl<E: Env> Shard<E> {
    /// Scrubs all logs at `bytes_per_second` at most, with `interval` between two rounds, until the
    /// shard stops. The rate covers all shards with the same [`crate::shard::ShardSetup::rates`].
    pub async fn run_scrubber(self, interval: Duration, bytes_per_second: f64) {
        run_rounds(&self, interval, &AtomicU64::new(0), |_| bytes_per_second).await;
    }
}

/// Scrubs at a rate that follows the size of a node's logs. Each shard runs a clone.
#[derive(Clone, Debug, Default)]
pub struct Scrubber {
    stored_bytes: Arc<AtomicU64>,
}

impl Scrubber {
    /// Scrubs the logs of `shard`, with `interval` between two rounds, until it stops.
    pub async fn run<E: Env>(self, shard: Shard<E>, interval: Duration) {
        run_rounds(&shard, interval, &self.stored_bytes, |bytes| rate_for(bytes, interval) as f64)
            .await;
    }
}

/// The bytes per second for a node. It is a power of two, so that it rarely changes.
fn rate_for(stored_bytes: u64, interval: Duration) -> u64 {
    let needed = stored_bytes.div_ceil(interval.max(SCRUB_ROUND).as_secs());
    needed.next_power_of_two().clamp(SCRUB_RATES.0, SCRUB_RATES.1)
}

/// Each round first updates this shard's part of `node_bytes`, from which `rate` follows.
async fn run_rounds<E: Env>(
    shard: &Shard<E>,
    interval: Duration,
    node_bytes: &AtomicU64,
    rate: impl Fn(u64) -> f64,
) {
    let (mut pause, mut counted) = (interval.min(SCRUB_FIRST_AFTER), 0);
    while race(shard.stopped(), shard.env().sleep(pause)).await.is_none() {
        let mut bytes = 0_u64;
        shard.inner.partitions.visit_all(|it| bytes += it.log().size_bytes()).await;
        node_bytes.fetch_add(bytes.wrapping_sub(counted), Relaxed);
        scrub_all(shard, || rate(node_bytes.load(Relaxed))).await;
        (pause, counted) = (interval, bytes);
    }
}

async fn scrub_all<E: Env>(shard: &Shard<E>, rate: impl Fn() -> f64) {
    let mut ids = shard.inner.partitions.ids();
    let first = shard.env().next_u64().checked_rem(ids.len() as u64).unwrap_or(0);
    ids.rotate_left(usize::try_from(first).expect("below a length"));
    for id in ids {
        let Some(partition) = shard.find(id) else { continue };
        // Shards share the limit only at the same rate, so a new rate starts the log again.
        let found = loop {
            let used = rate();
            let changed = async {
                while rate().to_bits() == used.to_bits() {
                    shard.env().sleep(SCRUB_RATE_POLL).await;
                }
            };
            if let Some(found) = race(Box::pin(partition.log().scrub(used)), changed).await {
                break found;
            }
        };
        for damage in found {
            crate::notice!(error: "millrace: scrubbing found corruption: {damage}; {REMEDY}");
            partition.report_corruption(&damage);
        }
        shard.env().yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_of_scrubbing_covers_the_stored_bytes() {
        for stored in [1, 2, 5, 20].map(|tib: u64| tib << 40) {
            let read = rate_for(stored, SCRUB_ROUND) * SCRUB_ROUND.as_secs();
            assert!((stored..2 * stored).contains(&read), "{read} of {stored}");
        }
    }

    #[test]
    fn the_rate_is_bounded_and_only_a_longer_interval_changes_it() {
        assert_eq!([0, u64::MAX].map(|bytes| rate_for(bytes, SCRUB_ROUND) >> 20), [8, 256]);
        let intervals = [Duration::from_millis(1), SCRUB_ROUND, 4 * SCRUB_ROUND];
        assert_eq!(intervals.map(|it| rate_for(10 << 40, it) >> 20), [128, 128, 32]);
    }
}
