//! The shortest recent round trip to one node, which the links of all shards share.
//!
//! A link that starts during a backlog would otherwise take the queue of the others for distance,
//! and add its own queue to theirs. If no sample comes near the shortest for long, either the route
//! has become longer or the queue has never drained. As in BBR, all links then send less for a
//! moment, and the shortest sample of that probe is the new round trip.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::limits::{LINK_SHORT_QUEUE_NS, ROUND_TRIP_MEMORY_NS, ROUND_TRIP_PROBE_NS};

/// Shards that race may lose a sample, which does no harm.
#[derive(Debug)]
pub struct RoundTrip {
    ns: AtomicU64,
    /// When the next probe starts, and its shortest sample so far.
    probe_from_ns: AtomicU64,
    probed_ns: AtomicU64,
}

impl Default for RoundTrip {
    fn default() -> Self {
        let [ns, probe_from_ns, probed_ns] = [u64::MAX, 0, u64::MAX].map(AtomicU64::new);
        Self { ns, probe_from_ns, probed_ns }
    }
}

impl RoundTrip {
    /// Adds a sample. Returns the round trip, and whether a probe is running.
    pub fn update(&self, sample_ns: u64, now_ns: u64) -> (u64, bool) {
        let (known_ns, from_ns) = (self.ns.load(Relaxed), self.probe_from_ns.load(Relaxed));
        let ns = if sample_ns <= known_ns.saturating_add(LINK_SHORT_QUEUE_NS) {
            // Most samples write nothing that shards share.
            if sample_ns >= known_ns && now_ns + ROUND_TRIP_MEMORY_NS / 2 < from_ns {
                return (known_ns, false);
            }
            sample_ns.min(known_ns)
        } else if now_ns < from_ns {
            return (known_ns, false);
        } else if now_ns < from_ns + ROUND_TRIP_PROBE_NS {
            self.probed_ns.fetch_min(sample_ns, Relaxed);
            return (known_ns, true);
        } else {
            sample_ns.min(self.probed_ns.load(Relaxed))
        };
        self.ns.store(ns, Relaxed);
        self.probe_from_ns.store(now_ns + ROUND_TRIP_MEMORY_NS, Relaxed);
        self.probed_ns.store(u64::MAX, Relaxed);
        (ns, false)
    }
}
