//! Repetitions that rise or fall one after another, so that their median depends on their number.

use super::target_view::TargetView;
use crate::{
    result::{Repetition, RunResult, TargetResult},
    spread::Spread,
    units,
};

/// The least factor between the medians of the first and the last third.
const FACTOR_MIN: f64 = 1.1;

/// The least Kendall's tau. Three or four values must all be in order, and five may have one swap.
const TAU_MIN: f64 = 0.7;

type Figure = (&'static str, fn(&Repetition) -> Option<f64>, fn(f64) -> String);

const FIGURES: [Figure; 3] = [
    ("records/s", |it| Some(it.throughput_records_per_s), units::whole),
    ("broker CPU per record", |it| it.broker_cpu_us_per_record, units::duration),
    ("ack p50", |it| it.ack_p50_us, units::duration),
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
pub(crate) fn of(target: &TargetResult) -> Option<String> {
    FIGURES.iter().find_map(|(name, pick, format)| {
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

/// A line for each target with a trend. An exploration's short loads promise nothing anyway.
pub(crate) fn lines(runs: &[&RunResult]) -> Vec<String> {
    let views = TargetView::all(runs).into_iter().filter(|it| it.run.advice.is_none());
    views.filter_map(|it| Some(format!("{}: {}.", it.name, of(it.target)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::{render_html, render_markdown, render_summary};

    #[test]
    fn a_trend_is_both_steady_and_large() {
        assert_eq!(ends(&[10.0, 11.0, 12.0]), Some((10.0, 12.0)));
        assert_eq!(ends(&[20.0, 17.0, 18.0, 15.0, 12.0]), Some((20.0, 12.0)));
        for values in [&[1.0, 9.0][..], &[10.0, 10.1, 10.2], &[10.0, 20.0, 15.0], &[0.0; 4], &[]] {
            assert_eq!(ends(values), None, "{values:?}");
        }
    }

    #[test]
    fn every_report_for_people_flags_it() {
        let repetition = |throughput_records_per_s| Repetition {
            throughput_records_per_s,
            ..Default::default()
        };
        let target = TargetResult {
            repetitions: [100.0, 120.0, 150.0].map(repetition).into(),
            ..Default::default()
        };
        let runs = [RunResult { targets: vec![target], ..Default::default() }];
        for text in [render_html(&runs), render_markdown(&runs), render_summary(&runs[0])] {
            assert!(text.contains("records/s rose from 100 to 150 over 3 repetitions"), "{text}");
        }
    }
}
