//! The middle of some runs, and how far apart they are.

/// Repetitions on either side below which nothing can be said.
const LEAST: usize = 3;

/// Standard deviations that hold 95 % of a normal distribution.
const DEVIATIONS: f64 = 1.96;

/// Of the values of one figure over several runs; "not a number" where there was no run.
#[derive(Clone, Copy, Debug)]
pub struct Spread {
    /// The middle one, or the mean of the middle two.
    pub median: f64,
    /// The smallest.
    pub lowest: f64,
    /// The largest.
    pub highest: f64,
}

impl Spread {
    /// That of `values`, in any order.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Self {
        let mut values: Vec<f64> = values.into_iter().collect();
        values.sort_by(f64::total_cmp);
        let at = |place: usize| values.get(place).copied().unwrap_or(f64::NAN);
        let (low, high) = (values.len().saturating_sub(1) / 2, values.len() / 2);
        let median = f64::midpoint(at(low), at(high));
        Self { median, lowest: at(0), highest: at(values.len().saturating_sub(1)) }
    }

    /// From lowest to highest, in percent of the median.
    #[must_use]
    pub fn percent(&self) -> f64 {
        (self.highest - self.lowest) / self.median * 100.0
    }
}

/// How far the same thing is from itself: of the runs in the order in which they were made, the
/// median of every other one over that of the rest, as a factor from 1 up.
///
/// A ratio of two things that lies no farther from its bound than this may be noise.
pub fn against_itself(values: &[f64]) -> f64 {
    let half = |first| Spread::of(values.iter().skip(first).step_by(2).copied()).median;
    let ratio = half(0) / half(1);
    ratio.max(1.0 / ratio)
}

/// The range in which the true ratio of `after` to `before` lies, 95 times in a hundred (90 with
/// three repetitions each). `None` with too few.
///
/// Hodges and Lehmann's interval: of all ratios between one and the other, sorted, as many are
/// dropped from both ends as Mann and Whitney's test allows. It supposes no shape of the noise and
/// uses no chance, so the same files get the same answer.
pub(crate) fn ratio_range(before: &[f64], after: &[f64]) -> Option<(f64, f64)> {
    if before.len().min(after.len()) < LEAST {
        return None;
    }
    let ratios = before.iter().flat_map(|one| after.iter().map(move |other| other / one));
    let mut ratios: Vec<f64> = ratios.collect();
    ratios.sort_by(f64::total_cmp);
    let (pairs, all) = (ratios.len() as f64, (before.len() + after.len()) as f64);
    let rank = pairs / 2.0 - DEVIATIONS * (pairs * (all + 1.0) / 12.0).sqrt();
    let dropped = (1..ratios.len() / 2).take_while(|it| *it as f64 <= rank - 1.0).count();
    Some((ratios[dropped], ratios[ratios.len() - 1 - dropped]))
}

#[cfg(test)]
mod tests {
    use millrace_base::io::fake::Random;

    use super::*;

    #[test]
    fn few_repetitions_say_nothing_and_three_all_that_they_have() {
        assert_eq!(ratio_range(&[1.0, 2.0], &[1.0, 2.0, 4.0]), None);
        assert_eq!(ratio_range(&[1.0, 2.0, 4.0], &[2.0, 4.0, 8.0]), Some((0.5, 8.0)));
    }

    #[test]
    fn five_runs_of_one_thing_differ_from_five_more_about_once_in_twenty() {
        let mut random = Random::new(7);
        let mut runs = || -> Vec<f64> { (0..5).map(|_| 1.0 + random.below(1000) as f64).collect() };
        let is_change = |(low, high): (f64, f64)| low > 1.0 || high < 1.0;
        let found =
            (0..2000).filter(|_| ratio_range(&runs(), &runs()).is_some_and(is_change)).count();
        assert!((20..=120).contains(&found), "{found} of 2000");
    }

    #[test]
    fn the_middle_of_an_even_number_lies_between_two() {
        for (values, median) in [(&[3.0, 1.0, 2.0][..], 2.0), (&[4.0, 1.0, 2.0, 3.0], 2.5)] {
            let spread = Spread::of(values.iter().copied());
            assert!((spread.median - median).abs() < 1e-9, "{spread:?}");
        }
        let spread = Spread::of([5.0, 4.0, 6.0]);
        assert!((spread.percent() - 40.0).abs() < 1e-9, "{spread:?}");
        assert!(Spread::of([]).median.is_nan());
    }

    #[test]
    fn a_thing_that_drifts_is_far_from_itself_only_as_far_as_its_halves_are() {
        for (values, factor) in [(&[2.0, 1.0, 2.0, 1.0][..], 2.0), (&[1.0, 2.0, 1.0, 2.0], 2.0)] {
            assert!((against_itself(values) - factor).abs() < 1e-9);
        }
        assert!((against_itself(&[1.0, 1.0, 9.0, 9.0]) - 1.0).abs() < 1e-9, "a host that slowed");
        assert!(against_itself(&[1.0]).is_nan());
    }
}
