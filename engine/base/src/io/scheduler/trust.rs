//! Decides when a learned bandwidth is put on trial. There is no I/O here.
//!
//! During a trial it counts as unknown, so appends return to the journal. A right estimate comes
//! back with the first backlog, which costs producers a moment of higher latency. Trials therefore
//! get rarer with each proof.

use crate::limits::{BANDWIDTH_TRUST_NS, DEVICE_FULL_SHARE};

/// A time of backlog earns so many times as much trust. A passed trial multiplies it by as much.
const TRUST_FACTOR: u64 = 4;
/// A trial is decided by the first period in which requests wait for this share of the time.
const DECIDING_SHARE: f64 = 0.25;

/// The trust in the bandwidth of one device.
#[derive(Default)]
pub(super) struct Trust {
    earned_ns: u64,
    /// The highest bandwidth that has earned it.
    proven: f64,
    /// The time since the last backlog in which it has kept appends from the journal, or that of
    /// the trial so far.
    unproven_ns: u64,
    on_trial: Option<f64>,
}

impl Trust {
    /// Counts a period in which the device has shown this `bandwidth`. A much lower one than before
    /// must earn its trust itself.
    pub(super) fn count_proof(&mut self, length_ns: u64, bandwidth: f64) {
        if bandwidth < DEVICE_FULL_SHARE * self.proven {
            *self = Self::default();
        }
        self.proven = self.proven.max(bandwidth);
        self.earned_ns = (self.earned_ns + TRUST_FACTOR * length_ns).min(BANDWIDTH_TRUST_NS.1);
        self.unproven_ns = 0;
    }

    /// Counts a period without a backlog in which `bandwidth` has kept appends from the journal.
    /// Takes it away if its trial is due.
    pub(super) fn doubt(&mut self, length_ns: u64, bandwidth: &mut Option<f64>) {
        self.unproven_ns += length_ns;
        if self.unproven_ns >= self.earned_ns.max(BANDWIDTH_TRUST_NS.0) {
            (self.on_trial, self.unproven_ns) = (bandwidth.take(), 0);
        }
    }

    /// Looks at a period in which the device has had this `rate` while requests were waiting.
    /// Returns the bandwidth on trial if that has proved it right.
    pub(super) fn judge(&mut self, length_ns: u64, waited_share: f64, rate: f64) -> Option<f64> {
        let bandwidth = self.on_trial?;
        self.unproven_ns += length_ns;
        let has_waited = waited_share >= DECIDING_SHARE;
        if !has_waited && self.unproven_ns < BANDWIDTH_TRUST_NS.0 {
            return None;
        }
        let is_right = has_waited && DEVICE_FULL_SHARE * rate <= bandwidth;
        let (least_ns, most_ns) = BANDWIDTH_TRUST_NS;
        let earned_ns = (TRUST_FACTOR * self.earned_ns.max(least_ns)).min(most_ns);
        *self = Self::default();
        if is_right {
            (self.earned_ns, self.proven) = (earned_ns, bandwidth);
        }
        is_right.then_some(bandwidth)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND_NS: u64 = 1_000_000_000;

    fn seconds_until_trial(trust: &mut Trust, bandwidth: f64) -> usize {
        let mut known = Some(bandwidth);
        let is_taken = |_: &usize| {
            trust.doubt(SECOND_NS, &mut known);
            known.is_none()
        };
        (1..1_000).find(is_taken).expect("every estimate is tried")
    }

    #[test]
    fn a_low_estimate_inherits_no_trust_and_each_passed_trial_earns_more() {
        let mut trust = Trust::default();
        trust.count_proof(300 * SECOND_NS, 125e6);
        trust.count_proof(SECOND_NS / 10, 40e6);
        assert_eq!(seconds_until_trial(&mut trust, 40e6), 2);
        assert_eq!(trust.judge(SECOND_NS / 10, 0.5, 41e6), Some(40e6));
        assert_eq!(seconds_until_trial(&mut trust, 40e6), 8);
        assert_eq!(trust.judge(SECOND_NS / 10, 0.5, 120e6), None);
    }
}
