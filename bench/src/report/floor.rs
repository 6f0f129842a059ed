//! The fsync floor in a report: a reference curve, a sentence, and each target's ratio to it.

use super::{percentiles::Curve, target_view::TargetView};
use crate::{
    conclusion::points::has_floor,
    result::{FsyncFloor, Repetition, RunResult},
    spread::Spread,
    units,
};

/// Its name in drawings and in the summary.
pub(crate) const NAME: &str = "fsync floor";

/// The curve of each run's floor, if it has one.
pub(crate) fn curves<'r>(runs: &[&'r RunResult]) -> Vec<Curve<'r>> {
    let curve = |(number, run): (usize, &&'r RunResult)| {
        let latency = &run.fsync_floor.as_ref()?.latency_us;
        let name = if runs.len() > 1 { format!("{NAME} ({number})") } else { NAME.to_owned() };
        Some(Curve { name, tint: "floor", is_valid: true, latency })
    };
    (1..).zip(runs).filter_map(curve).collect()
}

/// A target's p99 divided by the floor's. The floor is no reference for a target without fsync.
pub(crate) fn ratio(view: &TargetView<'_>) -> Option<f64> {
    let floor = view.run.fsync_floor.as_ref()?.latency_us.p99?;
    let flushes = has_floor(view.run, view.target);
    Some(view.target.ack_latency_us.p99? / floor).filter(|ratio| flushes && ratio.is_finite())
}

/// Its p50 and p99, each as the median over its repetitions.
pub(crate) fn medians(floor: &FsyncFloor) -> [Option<f64>; 2] {
    let both: [fn(&Repetition) -> Option<f64>; 2] = [|it| it.ack_p50_us, |it| it.ack_p99_us];
    both.map(|of| Some(Spread::of(floor.repetitions.iter().filter_map(of)).median))
}

/// What the floor is, with its figures.
pub(crate) fn explanation(floor: &FsyncFloor) -> String {
    let duration = |value| units::or_missing(value, units::duration);
    format!(
        "The {NAME} (dashed) is a bare writer that makes the same bytes durable on the same \
         schedule: p50 {}, p99 {}. One {} write with its fdatasync took a median of {}.",
        duration(floor.latency_us.p50),
        duration(floor.latency_us.p99),
        if floor.direct { "direct" } else { "buffered" },
        duration(floor.commit_us.p50),
    )
}
