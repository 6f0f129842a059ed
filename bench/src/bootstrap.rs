//! How well some repetitions pin a figure down: the percentile bootstrap (Efron, 1979).
//!
//! Repetitions are drawn, not records: those of one load share their stalls, and would promise a
//! certainty that the next load breaks.

use crate::{random::Random, result::Estimate, spread::Spread};

/// Repetitions below which nothing is said. The range of three holds their true median three times
/// in four, that of five 94 times in a hundred.
const LEAST: usize = 5;

const DRAWS: usize = 2_000;

/// The median of `values` with its interval of 95 %; the same for the same `seed`.
pub(crate) fn median(values: &[f64], seed: u64) -> Option<Estimate> {
    if values.len() < LEAST {
        return None;
    }
    let mut random = Random::new(seed);
    let mut any = |_| values[usize::try_from(random.bits() >> 32).unwrap_or(0) % values.len()];
    let medians = (0..DRAWS).map(|_| Spread::of((0..values.len()).map(&mut any)).median);
    let mut medians: Vec<f64> = medians.collect();
    medians.sort_by(f64::total_cmp);
    let (low, high) = (medians[DRAWS / 40], medians[DRAWS - 1 - DRAWS / 40]);
    Some(Estimate { median: Spread::of(values.iter().copied()).median, low, high })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_true_median_is_inside_about_nineteen_times_in_twenty() {
        let mut random = Random::new(1);
        let inside = (0..400).filter(|seed| {
            let values: Vec<f64> = (0..10).map(|_| random.share()).collect();
            median(&values, *seed).is_some_and(|it| it.low <= 0.5 && 0.5 <= it.high)
        });
        let inside = inside.count();
        assert!((360..=394).contains(&inside), "{inside} of 400");
        assert_eq!(median(&[1.0; 4], 1), None);
    }
}
