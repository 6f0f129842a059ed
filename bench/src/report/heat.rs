//! Latency over time: how many records took how long in which second. A stall is a slope that falls
//! from its length to nothing, as each record waited for the rest of it.

use std::fmt::Write;

use super::{
    axis::Axis,
    chart::{Frame, Size},
    markup::{Element, Pixels, element},
    target_view::TargetView,
    time_axis::{marks, warm_up},
};
use crate::{result::HeatMap, units};

/// Class of a cell, the least share of its second's records that it has, and how that is said. A
/// single record must be seen, so the steps grow tenfold rather than evenly.
const LEVELS: [(&str, f64, &str); 5] = [
    ("h0", 0.0, "under 0.1 %"),
    ("h1", 0.001, "0.1 %"),
    ("h2", 0.01, "1 %"),
    ("h3", 0.03, "3 %"),
    ("h4", 0.1, "10 % or more"),
];

/// Narrowest column that can still be seen.
const COLUMN_PX: f64 = 2.0;

/// Draws the map of one target; `all` share the scale, so that their maps can be laid side by side.
pub(crate) fn map(view: &TargetView<'_>, all: &[TargetView<'_>], size: Size) -> Element {
    let map = &view.target.ack_heat_map;
    let height = if size == Size::Wide { 210.0 } else { 190.0 };
    let frame =
        Frame { width: size.width(), height, left: 58.0, right: 14.0, top: 10.0, bottom: 30.0 };
    let used = all.iter().flat_map(|it| used_us(&it.target.ack_heat_map));
    let up = Axis::log(used, frame.upwards(), 20.0);
    let longest = all.iter().map(|it| it.target.ack_heat_map.columns.len()).max().unwrap_or(0);
    let across = Axis::time(longest as f64, frame.across(), 52.0);
    frame
        .drawing(&format!("Latency over time for {}", view.name))
        .child(frame.rows(&up, units::duration))
        .child(frame.moments(&across))
        .children(cells(map, &across, &up))
        .children(warm_up(view, &frame, &across))
        .children(marks(view, &frame, &across))
        .child(stalls(view, &across, &up))
}

/// A stroke at the length of each second's longest stall of the host.
fn stalls(view: &TargetView<'_>, across: &Axis, up: &Axis) -> Element {
    let (seconds, mut path) = (&view.target.seconds, String::new());
    let merged = seconds.len().div_ceil(200).max(1);
    for (at, run) in seconds.chunks(merged).enumerate() {
        let longest = run.iter().filter_map(|it| it.host_stall_us).fold(0.0, f64::max);
        let [from, to] =
            [at * merged, at * merged + run.len()].map(|it| Pixels(across.place(it as f64)));
        if longest > 0.0 {
            write!(path, "M{from} {}H{to}", Pixels(up.place(longest))).expect("a string");
        }
    }
    element("path").with("class", "stall").with("d", path)
}

/// What the colours say.
pub(crate) fn key() -> Element {
    let intro = element("li").text("share of the records in each second");
    let entry = |(class, _, said): (&'static str, f64, &str)| {
        element("li").child(element("i").with("class", class)).text(said)
    };
    element("ul").with("class", "key heat").child(intro).children(LEVELS.map(entry)).child(
        element("li").child(element("i").with("class", "stall")).text("longest stall of the host"),
    )
}

/// Bounds of a row in microseconds. The first may begin at 0, which is infinitely far away on a
/// logarithmic scale, and the last has no end: both are drawn as high as their neighbour.
fn bounds(map: &HeatMap, row: usize) -> Option<(f64, f64)> {
    let low = *map.rows_us.get(row)?;
    let next = map.rows_us.get(row + 1).copied();
    let ratio = |at: usize| Some(map.rows_us.get(at + 1)? / map.rows_us.get(at)?);
    match next {
        Some(next) if low > 0.0 => Some((low, next)),
        Some(next) => Some((next / ratio(row + 1).unwrap_or(2.0), next)),
        None => {
            let ratio = row.checked_sub(1).and_then(ratio).filter(|it| it.is_finite());
            Some((low, low * ratio.unwrap_or(2.0)))
        }
    }
}

/// Both ends of the latencies that occurred.
fn used_us(map: &HeatMap) -> Vec<f64> {
    let is_used = |row: &usize| map.columns.iter().any(|it| it.get(*row).is_some_and(|it| *it > 0));
    let used: Vec<usize> = (0..map.rows_us.len()).filter(is_used).collect();
    let ends = [used.first(), used.last()].into_iter().flatten();
    ends.filter_map(|row| bounds(map, *row)).flat_map(|(low, high)| [low, high]).collect()
}

/// Which of [`LEVELS`] so many of `all` records are; none where there is not one.
fn level(count: u64, all: f64) -> Option<usize> {
    let share = count as f64 / all;
    LEVELS.iter().rposition(|(_, least, _)| share >= *least).filter(|_| count > 0)
}

/// One path for each colour, as thousands of rectangles would make the page slow.
fn cells(map: &HeatMap, across: &Axis, up: &Axis) -> Vec<Element> {
    let second_px = across.place(1.0) - across.place(0.0);
    let merged = (1..=100_000).find(|it| f64::from(*it) * second_px >= COLUMN_PX).unwrap_or(1);
    let merged = usize::try_from(merged).unwrap_or(1);
    let mut paths = LEVELS.map(|_| String::new());
    for (at, seconds) in map.columns.chunks(merged).enumerate() {
        let from = across.place((at * merged) as f64);
        let to = across.place((at * merged + seconds.len()) as f64);
        let counts: Vec<u64> = (0..map.rows_us.len())
            .map(|row| seconds.iter().filter_map(|it| it.get(row)).sum())
            .collect();
        let all = counts.iter().sum::<u64>() as f64;
        let levels: Vec<Option<usize>> = counts.iter().map(|it| level(*it, all)).collect();
        let mut row = 0;
        for run in levels.chunk_by(PartialEq::eq) {
            let (first, last) = (bounds(map, row), bounds(map, row + run.len() - 1));
            row += run.len();
            let (Some(level), Some((low, _)), Some((_, high))) = (run[0], first, last) else {
                continue;
            };
            // Both ends as places: lengths would be rounded for themselves, and leave gaps.
            let (left, right) = (Pixels(from), Pixels(to));
            let (top, bottom) = (Pixels(up.place(high)), Pixels(up.place(low)));
            write!(paths[level], "M{left} {top}H{right}V{bottom}H{left}z").expect("a string");
        }
    }
    let colour = |((class, _, _), path): ((&'static str, f64, &str), String)| {
        element("path").with("class", class).with("d", path)
    };
    LEVELS.into_iter().zip(paths).map(colour).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_without_an_end_are_as_high_as_their_neighbours() {
        let map = HeatMap { rows_us: vec![0.0, 10.0, 20.0, 40.0], columns: vec![vec![0, 1, 0, 2]] };
        assert_eq!(bounds(&map, 0), Some((5.0, 10.0)));
        assert_eq!(bounds(&map, 1), Some((10.0, 20.0)));
        assert_eq!(bounds(&map, 3), Some((40.0, 80.0)));
        assert_eq!(bounds(&map, 4), None);
        assert_eq!(used_us(&map), [10.0, 20.0, 40.0, 80.0]);
    }

    #[test]
    fn a_long_run_has_no_more_columns_than_can_be_seen() {
        let column = vec![0, 99, 1];
        let map = HeatMap { rows_us: vec![0.0, 10.0, 20.0], columns: vec![column; 3_600] };
        let across = Axis::time(3_600.0, (0.0, 300.0), 50.0);
        let paths = cells(&map, &across, &Axis::log([5.0, 40.0], (100.0, 0.0), 20.0));
        let drawn = |level: usize| paths[level].to_string().matches('M').count();
        assert_eq!((drawn(4), drawn(2), drawn(0)), (150, 150, 0));
    }
}
