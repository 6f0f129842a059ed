//! Second by second: what came through, and what it cost the host. Small drawings of one size, so
//! that the same moment stands in the same place in all of them.

use std::collections::BTreeSet;

use super::{
    axis::Axis,
    chart::{Frame, Size, half, trace},
    key::key,
    markup::{Element, element},
    target_view::TargetView,
    time_axis::{marks, mean_of, points, warm_up},
};
use crate::{
    result::{Second, TargetResult},
    units,
};

/// One figure of each second.
pub(crate) struct Panel<'p> {
    pub(crate) title: &'p str,
    pub(crate) note: &'static str,
    pub(crate) value: &'p dyn Fn(&Second) -> Option<f64>,
    pub(crate) format: fn(f64) -> String,
}

const PANELS: [Panel<'static>; 12] = [
    Panel {
        title: "Throughput",
        note: "records acknowledged per second",
        value: &|it| Some(it.acknowledged_records as f64),
        format: units::short,
    },
    Panel {
        title: "Broker CPU",
        note: "cores in use",
        value: &|it| it.broker_cpu_cores,
        format: units::number,
    },
    Panel {
        title: "Broker memory",
        note: "resident",
        value: &|it| it.broker_resident_bytes.map(|it| it as f64),
        format: units::bytes,
    },
    Panel {
        title: "Broker context switches",
        note: "per second",
        value: &|it| it.broker_context_switches.map(|it| it as f64),
        format: units::short,
    },
    Panel {
        title: "Disk writes",
        note: "whole host, per second",
        value: &|it| it.disk_written_bytes.map(|it| it as f64),
        format: units::bytes,
    },
    Panel {
        title: "Disk flushes",
        note: "whole host, per second",
        value: &|it| it.disk_flushes.map(|it| it as f64),
        format: units::short,
    },
    Panel {
        title: "Load generator CPU",
        note: "cores in use; a saturated generator limits the result",
        value: &|it| it.client_cpu_cores,
        format: units::number,
    },
    Panel {
        title: "Network",
        note: "bytes sent by the whole host, per second",
        value: &|it| it.network_sent_bytes.map(|it| it as f64),
        format: units::bytes,
    },
    Panel {
        title: "Busiest core",
        note: "utilization in percent",
        value: &|it| it.core_loads.iter().map(|load| load * 100.0).reduce(f64::max),
        format: units::number,
    },
    Panel {
        title: "Host CPU",
        note: "cores in use by all processes and kernel threads",
        value: &|it| {
            let busy = it.core_loads.iter().copied().reduce(|one, next| one + next)?;
            Some((busy - it.steal_cores.unwrap_or(0.0)).max(0.0))
        },
        format: units::number,
    },
    Panel {
        title: "Host stalls",
        note: "the longest in each second",
        value: &|it| it.host_stall_us,
        format: units::duration,
    },
    Panel {
        title: "CPU steal",
        note: "cores withheld by the hypervisor",
        value: &|it| it.steal_cores,
        format: units::number,
    },
];

/// Removes the second after each load, in which only the last acknowledgements arrived. It would
/// look like a collapse of throughput, and lower the mean.
pub(crate) fn drop_partial_seconds(target: &mut TargetResult) {
    let seconds = &target.seconds;
    let is_partial = |at: &usize| {
        let is_last = seconds.get(at + 1).is_none_or(|next| next.at_s == 0);
        is_last && seconds[*at].at_s > 0 && seconds[*at].due_records == 0
    };
    let partial: Vec<usize> = (0..seconds.len()).filter(is_partial).collect();
    for at in partial.into_iter().rev() {
        target.seconds.remove(at);
        if at < target.ack_heat_map.columns.len() {
            target.ack_heat_map.columns.remove(at);
        }
    }
}

/// The drawings of all figures that at least one target has.
pub(crate) fn panels(views: &[TargetView<'_>]) -> Vec<Element> {
    let seconds = views.iter().flat_map(|it| &it.target.seconds);
    let metrics: BTreeSet<&String> = seconds.flat_map(|it| it.metrics.keys()).collect();
    let scraped = metrics.into_iter().map(|title| {
        let value = &|it: &Second| it.metrics.get(title).copied();
        let format = |it| if it < 100.0 { units::number(it) } else { units::short(it) };
        draw(&Panel { title, note: "scraped from Prometheus", value, format }, views)
    });
    drawings(&PANELS, views).into_iter().chain(scraped).collect()
}

/// Those of the `panels` that at least one target has.
pub(crate) fn drawings(panels: &[Panel<'_>], views: &[TargetView<'_>]) -> Vec<Element> {
    let has = |panel: &&Panel<'_>| {
        views.iter().any(|it| it.target.seconds.iter().any(|it| (panel.value)(it).is_some()))
    };
    panels.iter().filter(has).map(|panel| draw(panel, views)).collect()
}

fn draw(panel: &Panel<'_>, views: &[TargetView<'_>]) -> Element {
    let width = Size::Narrow.width();
    let frame = Frame { width, height: 170.0, left: 58.0, right: 14.0, top: 8.0, bottom: 30.0 };
    let values = || views.iter().flat_map(|it| &it.target.seconds).filter_map(panel.value);
    let up = value_axis(values().fold(0.0, f64::max), &frame, panel.format);
    let longest = views.iter().map(|it| it.target.seconds.len()).max().unwrap_or(0);
    let across = Axis::time(longest as f64, frame.across(), 52.0);
    let longest = views.iter().find(|it| it.target.seconds.len() == longest);
    let lines = views.iter().map(|it| {
        let points = points(&it.target.seconds, panel.value);
        let place = |(at, value): (f64, Option<f64>)| Some((across.place(at), up.place(value?)));
        element("g").with("class", it.tint).child(trace("thin", points.into_iter().map(place)))
    });
    let drawing = frame
        .drawing(&format!("{} over time", panel.title))
        .child(frame.rows(&up, panel.format))
        .child(frame.moments(&across))
        .children(longest.map(|it| warm_up(it, &frame, &across)).unwrap_or_default())
        .children(views.iter().flat_map(|it| marks(it, &frame, &across)))
        .children(lines);
    half(panel.title, panel.note, key(views, |it| mean(it, panel)), drawing)
}

/// An axis up to `largest`, or higher if two marks would otherwise be rounded to the same label.
fn value_axis(largest: f64, frame: &Frame, format: fn(f64) -> String) -> Axis {
    let axis = |top| Axis::from_zero(top, frame.upwards(), 26.0);
    let is_clear = |it: &Axis| it.ticks.windows(2).all(|two| format(two[0]) != format(two[1]));
    let tops = [0.0, 0.05, 5.0].map(|least| largest.max(least));
    tops.into_iter().map(axis).find(is_clear).unwrap_or_else(|| axis(largest))
}

/// The mean after the warm-up.
fn mean(view: &TargetView<'_>, panel: &Panel<'_>) -> Option<String> {
    let counted = view.target.seconds.iter().filter(|it| !it.warm_up);
    mean_of(counted.filter_map(panel.value)).map(|it| format!("mean {}", (panel.format)(it)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_that_nobody_has_gets_no_drawing_and_a_gap_stays_one() {
        let second = |cores| Second { broker_cpu_cores: cores, ..Second::default() };
        let seconds = [second(Some(1.0)), second(None), second(Some(3.0))];
        let points = points(&seconds, &|it| it.broker_cpu_cores);
        assert_eq!(points, [(0.5, Some(1.0)), (1.5, None), (2.5, Some(3.0))]);
    }

    #[test]
    fn small_values_get_marks_with_different_labels() {
        let frame =
            Frame { width: 99.0, height: 132.0, left: 0.0, right: 0.0, top: 0.0, bottom: 0.0 };
        let labels = |largest, format: fn(f64) -> String| {
            value_axis(largest, &frame, format).ticks.into_iter().map(format).collect::<Vec<_>>()
        };
        assert_eq!(labels(0.011, units::number)[..3], ["0", "0.01", "0.02"]);
        assert_eq!(labels(1.0, units::short)[..3], ["0", "1", "2"]);
    }

    #[test]
    fn an_hour_is_drawn_as_means() {
        let second = |at: u32| Second { acknowledged_records: u64::from(at), ..Second::default() };
        let seconds: Vec<_> = (0..3_600).map(second).collect();
        let points = points(&seconds, &|it| Some(it.acknowledged_records as f64));
        assert_eq!((points.len(), points[0]), (300, (6.0, Some(5.5))));
    }
}
