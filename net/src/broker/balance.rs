//! Chooses the least busy shard for a new connection.
//!
//! A new connection shows in its shard's CPU use only later, so it counts with an assumed load at
//! first. A burst therefore spreads evenly. Shards that are about equally busy take turns.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use millrace_engine::types::ShardId;

use crate::limits::{NEW_CONNECTION_PERCENT, SHARD_LOAD_PERIOD_NS};

/// The recent CPU use of each shard, in percent. Clones share it.
#[derive(Clone)]
pub(super) struct ShardLoads {
    percents: Arc<[AtomicU64]>,
    /// A shard that waits for a shared CPU looks idle, so such shards report nothing.
    shares_cpus: bool,
}

impl ShardLoads {
    pub(super) fn new(shards: usize, shares_cpus: bool) -> Self {
        Self { percents: (0..shards).map(|_| AtomicU64::new(0)).collect(), shares_cpus }
    }

    fn of(&self, shard: ShardId) -> &AtomicU64 {
        &self.percents[usize::from(shard.0)]
    }

    /// A function that `shard` calls regularly with the monotonic time and its thread's CPU time.
    pub(super) fn reporter(self, shard: ShardId) -> impl FnMut(u64, u64) {
        let mut sample = None;
        move |now_ns, cpu_ns| {
            let (then_ns, used_ns) = *sample.get_or_insert((now_ns, cpu_ns));
            if !self.shares_cpus && now_ns >= then_ns + SHARD_LOAD_PERIOD_NS {
                self.of(shard).store((cpu_ns - used_ns) * 100 / (now_ns - then_ns), Relaxed);
                sample = Some((now_ns, cpu_ns));
            }
        }
    }
}

/// Picks among the shards of one node.
pub(super) struct Balancer {
    loads: ShardLoads,
    /// Each shard with its connections of this burst. The one that was picked last is at the back.
    shards: VecDeque<(ShardId, u64)>,
    burst_end_ns: u64,
}

impl Balancer {
    /// `shards` is not empty.
    pub(super) fn among(shards: impl Iterator<Item = ShardId>, loads: ShardLoads) -> Self {
        Self { loads, shards: shards.map(|shard| (shard, 0)).collect(), burst_end_ns: 0 }
    }

    pub(super) fn pick(&mut self, now_ns: u64) -> ShardId {
        if now_ns >= self.burst_end_ns {
            self.burst_end_ns = now_ns + SHARD_LOAD_PERIOD_NS;
            self.shards.iter_mut().for_each(|(_, added)| *added = 0);
        }
        let percent = |shard| self.loads.of(shard).load(Relaxed);
        let least = self.shards.iter().map(|(shard, _)| percent(*shard)).min().unwrap_or(0);
        let best = (0..self.shards.len()).min_by_key(|at| {
            let (shard, added) = self.shards[*at];
            percent(shard).saturating_sub(least) / NEW_CONNECTION_PERCENT + added
        });
        let (shard, added) =
            best.and_then(|at| self.shards.remove(at)).expect("a node has a shard");
        self.shards.push_back((shard, added + 1));
        shard
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The shards that get `count` connections, which arrive `apart_ms` from each other.
    fn picks(percents: [u64; 3], count: u64, apart_ms: u64) -> Vec<u16> {
        picks_with(ShardLoads::new(3, false), percents, count, apart_ms)
    }

    fn picks_with(loads: ShardLoads, percents: [u64; 3], count: u64, apart_ms: u64) -> Vec<u16> {
        for (shard, percent) in (0..3).zip(percents) {
            let mut report = loads.clone().reporter(ShardId(shard));
            report(5, 7);
            report(5 + SHARD_LOAD_PERIOD_NS, 7 + SHARD_LOAD_PERIOD_NS / 100 * percent);
        }
        let mut balancer = Balancer::among((0..3).map(ShardId), loads);
        (0..count).map(|number| balancer.pick(number * apart_ms * 1_000_000).0).collect()
    }

    #[test]
    fn similar_shards_take_turns() {
        for apart_ms in [0, 300, 600, 5_000] {
            assert_eq!(picks([60, 40, 55], 7, apart_ms), [0, 1, 2, 0, 1, 2, 0]);
        }
    }

    #[test]
    fn shards_that_share_cpus_always_take_turns() {
        assert_eq!(picks_with(ShardLoads::new(3, true), [90, 10, 5], 6, 400), [0, 1, 2, 0, 1, 2]);
    }

    #[test]
    fn single_connections_avoid_a_busy_shard() {
        assert_eq!(picks([90, 10, 5], 6, 400), [1, 2, 1, 2, 1, 2]);
        assert_eq!(picks([90, 50, 5], 3, 2_000), [2; 3]);
    }

    #[test]
    fn a_burst_spreads_evenly() {
        let picks = picks([90, 10, 5], 300, 1);
        let counts = [0, 1, 2].map(|shard| picks.iter().filter(|it| **it == shard).count());
        assert_eq!(counts, [98, 101, 101]);
    }
}
