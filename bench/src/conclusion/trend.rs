//! Repetitions that rise or fall one after another, so that their median depends on their number.

use crate::{
    figure::{BROKER_CPU, Figure, RATE, Span},
    result::{Repetition, TargetResult},
    spread::Spread,
};

/// The least factor between the medians of the first and the last third.
const FACTOR_MIN: f64 = 1.1;

/// The least Kendall's tau. Three or four values must all be in order, and five may have one swap.
const TAU_MIN: f64 = 0.7;

type Pick = fn(&Repetition) -> Option<f64>;

const FIGURES: [(Figure, Pick); 3] = [
    (RATE, |it| Some(it.throughput_records_per_s)),
    (BROKER_CPU, |it| it.broker_cpu_us_per_record),
    (Span::Ack.p(50.0), |it| it.ack_p50_us),
];

/// The medians of the first and the last third, if `values` have a trend.
fn ends(values: &[f64]) -> Option<(f64, f64)> {
    let (count, third) = (values.len(), Some(values.len() / 3).filter(|it| *it > 0)?);
    let pairs =
        (0..count).flat_map(|at| values[..at].iter().map(move |it| values[at].total_cmp(it)));
    let tau = pairs.map(|it| f64::from(it as i8)).sum::<f64>() / (count * (count - 1) / 2) as f64;
    let [first, last] = [&values[..third], &values[count - third..]]
        .map(|it| Spread::of(it.iter().copied()).median);
    (tau.abs() >= TAU_MIN && first.max(last) >= first.min(last) * FACTOR_MIN)
        .then_some((first, last))
}

/// The first figure of `target` that has a trend, in words.
pub(super) fn of(target: &TargetResult) -> Option<String> {
    FIGURES.iter().filter(|it| it.0.of(target).is_some()).find_map(|(name, pick)| {
        let format = name.format();
        let values: Vec<f64> = target.repetitions.iter().map(pick).collect::<Option<_>>()?;
        let ((first, last), count) = (ends(&values)?, values.len());
        let verb = if last > first { "rose" } else { "fell" };
        Some(format!(
            "{name} {verb} from {} to {} over {count} repetitions",
            format(first),
            format(last)
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trend_is_both_steady_and_large() {
        assert_eq!(ends(&[10.0, 11.0, 12.0]), Some((10.0, 12.0)));
        assert_eq!(ends(&[20.0, 17.0, 18.0, 15.0, 12.0]), Some((20.0, 12.0)));
        for values in [&[1.0, 9.0][..], &[10.0, 10.1, 10.2], &[10.0, 20.0, 15.0], &[0.0; 4], &[]] {
            assert_eq!(ends(values), None, "{values:?}");
        }
    }
}
