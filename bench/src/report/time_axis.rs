//! What the drawings over time share: the places of seconds, repetitions, warm-ups and faults.

use super::{
    axis::Axis,
    chart::{Frame, bar, line},
    markup::{Element, element},
    target_view::TargetView,
};
use crate::result::{FaultResult, Second, TargetResult};

/// Points of a line that can still be told apart.
const POINTS: usize = 320;

/// The second at which a repetition, counted from 1, starts on the time axis.
pub(crate) fn start_of(target: &TargetResult, repetition: u32) -> Option<f64> {
    let mut starts = target.seconds.iter().enumerate().filter(|(_, second)| second.at_s == 0);
    Some(starts.nth(usize::try_from(repetition).ok()?.checked_sub(1)?)?.0 as f64)
}

/// The middle of each second with its value; of a long run, means of several seconds.
pub(crate) fn points(
    seconds: &[Second],
    value: &dyn Fn(&Second) -> Option<f64>,
) -> Vec<(f64, Option<f64>)> {
    let merged = seconds.len().div_ceil(POINTS).max(1);
    let point = |(at, run): (usize, &[Second])| {
        let middle = (at * merged) as f64 + run.len() as f64 / 2.0;
        (middle, mean_of(run.iter().filter_map(value)))
    };
    seconds.chunks(merged).enumerate().map(point).collect()
}

pub(crate) fn mean_of(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (sum, count) = values.fold((0.0, 0.0), |(sum, count), it| (sum + it, count + 1.0));
    (count > 0.0).then(|| sum / count)
}

/// Darkens the seconds that no figure includes.
pub(crate) fn warm_up(view: &TargetView<'_>, frame: &Frame, across: &Axis) -> Vec<Element> {
    let (bottom, top) = frame.upwards();
    let (mut at, mut shades) = (0, Vec::new());
    for run in view.target.seconds.chunk_by(|one, next| one.warm_up == next.warm_up) {
        let (from, to) = (across.place(at as f64), across.place((at + run.len()) as f64));
        at += run.len();
        if run[0].warm_up {
            shades.push(bar("warm", (from, top), to - from, bottom - top));
        }
    }
    shades
}

/// Each fault with the second at which its repetition starts on the time axis.
pub(crate) fn placed(target: &TargetResult) -> Vec<(&FaultResult, f64)> {
    let start = |it: &FaultResult| start_of(target, it.repetition);
    target.faults.iter().filter_map(|it| Some((it, start(it)?))).collect()
}

/// A vertical line at the start of each fault of a target.
pub(crate) fn marks(view: &TargetView<'_>, frame: &Frame, across: &Axis) -> Vec<Element> {
    let (bottom, top) = frame.upwards();
    let mark = |(fault, start): (&FaultResult, f64)| {
        let x = across.place(start + fault.at_s);
        element("g").with("class", view.tint).child(line("fault", (x, top), (x, bottom)))
    };
    placed(view.target).into_iter().map(mark).collect()
}
