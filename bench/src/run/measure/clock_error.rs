//! Withholds end-to-end latencies that the error of the workers' clocks swamps.

use std::{cmp::Reverse, time::Duration};

use crate::run::measurement::{Measurement, end_to_end};

/// The notice of a load without those latencies.
pub(crate) const WITHHELD: &str = "end-to-end latency is withheld, because the error of the \
    workers' clocks is over half of its median, or over 1 % of the records seemed to arrive before \
    they were due; lead the loads from the workers' network, or use one worker";

/// `errors` has that of each client set. A record passes at most two of their clocks.
pub(crate) fn withhold_if_swamped(load: &mut Measurement, errors: impl Iterator<Item = Duration>) {
    let mut errors: Vec<_> = errors.collect();
    errors.sort_unstable_by_key(|it| Reverse(*it));
    let ([one, other, ..], Some(latency)) = (&errors[..], end_to_end(std::slice::from_ref(load)))
    else {
        return;
    };
    let early: u64 = load.read.iter().map(|read| read.early).sum();
    if (*one + *other) * 2 > latency.at(0.5) || early * 100 > latency.count() {
        load.is_end_to_end_withheld = true;
        load.read.iter_mut().for_each(|read| read.drop_latencies());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::clients::consumers::Read;

    #[test]
    fn only_an_error_between_two_clocks_or_negative_latencies_withhold_the_figure() {
        let is_published = |errors_us: &[u64], early| {
            let mut read = Read { early, ..Read::default() };
            (0..1_000).for_each(|_| read.latency.record(Duration::from_millis(1)));
            let mut load = Measurement { read: vec![read], ..Measurement::default() };
            withhold_if_swamped(&mut load, errors_us.iter().map(|us| Duration::from_micros(*us)));
            let is_published = end_to_end(std::slice::from_ref(&load)).is_some();
            assert_ne!(is_published, load.is_end_to_end_withheld);
            is_published
        };
        assert!(is_published(&[30_000], 0) && is_published(&[200, 200, 200], 10));
        assert!(!is_published(&[10, 300, 300], 0) && !is_published(&[10, 10], 11));
    }
}
