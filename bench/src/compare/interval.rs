//! How much of a change may be noise: each repetition of one run against each of the other.

/// Repetitions on either side below which nothing can be said.
const LEAST: usize = 3;

/// Standard deviations that hold 95 % of a normal distribution.
const DEVIATIONS: f64 = 1.96;

/// The range in which the true ratio of `after` to `before` lies, 95 times in a hundred (90 with
/// three repetitions each). `None` with too few.
///
/// Hodges and Lehmann's interval: of all ratios between one and the other, sorted, as many are
/// dropped from both ends as Mann and Whitney's test allows. It supposes no shape of the noise and
/// uses no chance, so the same files get the same answer.
pub(super) fn of_ratio(before: &[f64], after: &[f64]) -> Option<(f64, f64)> {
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
        assert_eq!(of_ratio(&[1.0, 2.0], &[1.0, 2.0, 4.0]), None);
        assert_eq!(of_ratio(&[1.0, 2.0, 4.0], &[2.0, 4.0, 8.0]), Some((0.5, 8.0)));
    }

    #[test]
    fn five_runs_of_one_thing_differ_from_five_more_about_once_in_twenty() {
        let mut random = Random::new(7);
        let mut runs = || -> Vec<f64> { (0..5).map(|_| 1.0 + random.below(1000) as f64).collect() };
        let is_change = |(low, high): (f64, f64)| low > 1.0 || high < 1.0;
        let found = (0..2000).filter(|_| of_ratio(&runs(), &runs()).is_some_and(is_change)).count();
        assert!((20..=120).contains(&found), "{found} of 2000");
    }
}
