//! The host's share of a result: whether its stalls explain the tail, and the load of each
//! partition.

use super::{
    axis::Axis,
    chart::{Frame, Size, bar, half},
    key::name,
    markup::{Element, label},
    target_view::TargetView,
};
use crate::{
    conclusion::host_blame,
    figure::Span,
    result::{PartitionFigures, TargetResult},
    units,
};

/// The most bars of a chart of partitions. With more partitions, it has the busiest.
const BARS: usize = 100;

/// What the timer saw during the loads of `target`, in full sentences.
pub(crate) fn verdict(target: &TargetResult) -> Option<String> {
    let host = target.host?;
    let which = if target.hosts.len() > 1 { "The worst host" } else { "The host" };
    let seen = match host.stalls {
        0 => format!("{which} never stalled for more than 1\u{a0}ms"),
        1 => format!("{which} stalled once, for {}", units::duration(host.longest_stall_us)),
        count => format!(
            "{which} stalled {count} times, for up to {}",
            units::duration(host.longest_stall_us)
        ),
    };
    Some(match host_blame(target) {
        Some(blame) => format!("{seen}. Here {blame}."),
        None if host.stalls == 0 || Span::judged(target).p(99.0).of(target).is_none() => {
            format!("{seen}.")
        }
        None => format!("{seen}. That does not explain the tail."),
    })
}

/// The records and the latency of each partition, for targets with several.
pub(crate) fn partitions(views: &[TargetView<'_>]) -> Vec<Element> {
    let charts = |view: &TargetView<'_>| {
        [
            bars(view, "Records by partition", |it| it.records as f64, units::short),
            bars(view, "Mean end-to-end latency by partition", |it| it.mean_us, units::duration),
        ]
    };
    views.iter().filter(|it| it.target.partitions.len() > 1).flat_map(charts).collect()
}

fn bars(
    view: &TargetView<'_>,
    title: &str,
    of: fn(&PartitionFigures) -> f64,
    format: fn(f64) -> String,
) -> Element {
    let mut shown = view.target.partitions.clone();
    shown.sort_by_key(|it| std::cmp::Reverse(it.records));
    let note = if shown.len() > BARS { "the 100 busiest partitions" } else { "" };
    shown.truncate(BARS);
    shown.sort_by_key(|it| it.partition);
    let frame = Frame {
        width: Size::Narrow.width(),
        height: 170.0,
        left: 58.0,
        right: 14.0,
        top: 8.0,
        bottom: 30.0,
    };
    let up = Axis::from_zero(shown.iter().map(of).fold(0.0, f64::max), frame.upwards(), 26.0);
    let ((left, right), (bottom, _)) = (frame.across(), frame.upwards());
    let step = (right - left) / shown.len() as f64;
    let mut drawing = frame.drawing(title).with("class", view.tint).child(frame.rows(&up, format));
    for (at, partition) in shown.iter().enumerate() {
        let (x, y) = (left + at as f64 * step, up.place(of(partition)));
        drawing = drawing.child(bar("fill", (x + step * 0.1, y), step * 0.8, bottom - y));
        if at % shown.len().div_ceil(12) == 0 {
            drawing =
                drawing.child(label(x + step / 2.0, bottom + 19.0, "middle", partition.partition));
        }
    }
    half(title, note, name(view), drawing)
}
