//! The rate limits of background transfers, which all shards of a node share.
//!
//! A limit is one atomic counter: the time up to which its rate is used. A shard that works alone
//! therefore gets the whole rate, and several take turns.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{
        Arc, Mutex, PoisonError, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use super::shared_link::SharedLink;
use crate::types::NodeId;

/// A rate from this many bytes per second on limits nothing, and its pauses would round to none.
const UNLIMITED: f64 = 1e12;

/// The number of limits for followers that catch up. Followers whose node IDs differ by a multiple
/// of this prime share one.
const FOLLOWER_LIMITS: usize = 61;

/// One rate limit. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct SharedRate(Arc<Used>);

#[derive(Debug, Default)]
struct Used {
    until_ns: AtomicU64,
    /// The bits of the rate that was last asked for.
    rate: AtomicU64,
}

impl SharedRate {
    /// Reserves the next free monotonic time in which `bytes` pass at `bytes_per_second`, which
    /// counts as at least 1. Idle time is not saved up. A changed rate cancels the reservations at
    /// the previous one, so that a mistaken setting can be corrected at once.
    pub fn reserve(&self, bytes: usize, bytes_per_second: f64, now_ns: u64) -> Range<u64> {
        let (used, rate) = (&*self.0, bytes_per_second.max(1.0));
        if used.rate.load(Ordering::Relaxed) != rate.to_bits() {
            used.rate.store(rate.to_bits(), Ordering::Relaxed);
            used.until_ns.store(0, Ordering::Relaxed);
        }
        if rate >= UNLIMITED {
            return now_ns..now_ns;
        }
        let takes = Duration::try_from_secs_f64(bytes as f64 / rate).unwrap_or(Duration::MAX);
        let takes_ns = u64::try_from(takes.as_nanos()).unwrap_or(u64::MAX);
        let end = |until_ns: u64| until_ns.max(now_ns).saturating_add(takes_ns);
        let (Ok(until_ns) | Err(until_ns)) =
            used.until_ns.try_update(Ordering::Relaxed, Ordering::Relaxed, |it| Some(end(it)));
        until_ns.max(now_ns)..end(until_ns)
    }
}

/// The kinds of transfer that have one limit per node.
#[derive(Clone, Copy, Debug)]
pub enum Traffic {
    Compaction,
    Scrubbing,
    /// Moves between log directories.
    Moves,
    Uploads,
    Downloads,
}

/// The rate limits of one node. Clones share them.
#[derive(Clone, Debug)]
pub struct NodeRates(Arc<Limits>);

#[derive(Debug)]
struct Limits {
    traffic: [SharedRate; 5],
    followers: [SharedRate; FOLLOWER_LIMITS],
    /// It is locked once for each link that opens.
    links: Mutex<BTreeMap<NodeId, Weak<SharedLink>>>,
}

impl Default for NodeRates {
    fn default() -> Self {
        let (traffic, links) = Default::default();
        let followers = std::array::from_fn(|_| SharedRate::default());
        Self(Arc::new(Limits { traffic, followers, links }))
    }
}

impl NodeRates {
    pub fn of(&self, traffic: Traffic) -> &SharedRate {
        &self.0.traffic[traffic as usize]
    }

    /// The limit on the reads for a follower that is not in sync.
    pub fn catch_up(&self, follower: NodeId) -> &SharedRate {
        &self.0.followers[follower.0.unsigned_abs() as usize % FOLLOWER_LIMITS]
    }

    /// What the links to a follower share, for as long as any of them holds it.
    pub fn link_to(&self, follower: NodeId) -> Arc<SharedLink> {
        let mut all = self.0.links.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, it| it.strong_count() > 0);
        let known = all.get(&follower).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(follower, Arc::downgrade(&known));
        known
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Runs shards that each transfer 100 bytes whenever they may. Returns the bytes of each.
    fn transfer_for_a_minute(shards: usize) -> Vec<usize> {
        let node = NodeRates::default();
        let mut shards = vec![(0, 0, node); shards];
        loop {
            let (now_ns, bytes, rates) = shards.iter_mut().min_by_key(|it| it.0).expect("a shard");
            *now_ns = rates.catch_up(NodeId(2)).reserve(100, 6_400.0, *now_ns).end;
            if *now_ns > 60 * SECOND {
                return shards.iter().map(|it| it.1).collect();
            }
            *bytes += 100;
        }
    }

    #[test]
    fn the_busy_shards_divide_the_whole_rate() {
        for shards in [1, 2, 64] {
            assert_eq!(transfer_for_a_minute(shards), vec![60 * 6_400 / shards; shards]);
        }
    }

    #[test]
    fn each_follower_and_each_kind_of_traffic_has_its_own_limit() {
        use Traffic::{Compaction, Downloads, Moves, Scrubbing, Uploads};
        let node = NodeRates::default();
        let kinds = [Compaction, Scrubbing, Moves, Uploads, Downloads].map(|it| node.of(it));
        for limit in kinds.into_iter().chain((0..50).map(|id| node.catch_up(NodeId(id)))) {
            assert_eq!(limit.reserve(10, 10.0, 7), 7..7 + SECOND);
        }
    }

    #[test]
    fn a_changed_rate_cancels_the_reservations() {
        let limit = SharedRate::default();
        assert_eq!(limit.reserve(1_000, 0.0, 0), 0..1_000 * SECOND);
        assert_eq!(limit.reserve(1_000, 1_000.0, 5), 5..5 + SECOND);
        assert_eq!(limit.reserve(1_000, f64::MAX, 6), 6..6);
        assert_eq!(limit.reserve(1_000, 1_000.0, 7), 7..7 + SECOND);
    }
}
