//! How long records took, from the quickest to the slowest, in the manner of HdrHistogram: the
//! further right, the rarer.

use super::{
    axis::Axis,
    chart::{Frame, Size, line, trace},
    key::{Key, legend},
    markup::{Element, LINE_PX, element, label},
    target_view::{TargetView, wrapped},
};
use crate::{
    result::{CurvePoint, Latency, TargetResult},
    units,
};

/// How to read a plot.
pub(crate) const NOTE: &str = "Each step to the right is ten times rarer. A dotted line means \
    that fewer than ten records lie above that percentile.";

/// Percentiles with a mark, as they are called.
const MARKS: [(f64, &str); 7] = [
    (0.5, "p50"),
    (0.9, "p90"),
    (0.99, "p99"),
    (0.999, "p99.9"),
    (0.9999, "p99.99"),
    (0.99999, "p99.999"),
    (0.999_999, "p99.9999"),
];

/// Records that must lie beyond a percentile for it to be reliable.
const SUPPORT: f64 = 10.0;

/// The longest line of a name at the right edge, and the room that a letter of it needs.
const NAME_LETTERS: usize = 24;
const LETTER_PX: f64 = 8.5;

/// Where a target has a latency, if it has it.
pub(crate) type Pick = for<'t> fn(&'t TargetResult) -> Option<&'t Latency>;

/// A distribution with its name and colour.
pub(crate) struct Curve<'r> {
    pub(crate) name: String,
    pub(crate) tint: &'static str,
    pub(crate) is_valid: bool,
    pub(crate) latency: &'r Latency,
}

impl<'r> Curve<'r> {
    /// The curves that `pick` finds in `views`.
    pub(crate) fn all(views: &[TargetView<'r>], pick: Pick) -> Vec<Self> {
        let curve = |view: &TargetView<'r>| {
            let (name, is_valid) = (view.name.clone(), view.invalid().is_none());
            Some(Self { name, tint: view.tint, is_valid, latency: pick(view.target)? })
        };
        views.iter().filter_map(curve).collect()
    }
}

/// A line of the plot.
struct Placed<'e> {
    curve: &'e Curve<'e>,
    /// In pixels, with whether enough records support the place.
    points: Vec<(f64, f64, bool)>,
}

/// Draws the distributions; names stand beside the lines if there is room.
pub(crate) fn plot(title: &str, curves: &[Curve<'_>], size: Size) -> Element {
    let is_wide = size == Size::Wide;
    let lines = curves.iter().flat_map(|it| wrapped(&it.name, NAME_LETTERS));
    let letters = lines.map(|line| line.chars().count()).max().unwrap_or(0);
    let names_px = (16.0 + letters as f64 * LETTER_PX).max(130.0);
    let tall = (curves.len() as f64 * name_height(curves.iter()) + 42.0).max(400.0);
    let (height, right) = if is_wide { (tall, names_px) } else { (280.0, 14.0) };
    let (width, left) = (size.width(), 58.0);
    let frame = Frame { width, height, left, right, top: 12.0, bottom: 30.0 };
    let durations = curves.iter().flat_map(|it| whole(it.latency).map(|point| point.us));
    let up = Axis::log(durations, frame.upwards(), 22.0);
    let most = curves.iter().map(|it| it.latency.count).max().unwrap_or(0);
    let across = Rarity::new(most, frame.across());
    let placed =
        curves.iter().map(|it| Placed { curve: it, points: place(it.latency, &across, &up) });
    let curves: Vec<Placed<'_>> = placed.collect();
    let drawing = frame
        .drawing(&format!("{title} by percentile"))
        .child(frame.rows(&up, units::duration))
        .child(marks(&frame, &across));
    let drawing = drawing.children(curves.iter().flat_map(draw));
    if is_wide { drawing.children(names(&curves, &frame)) } else { drawing }
}

/// The horizontal axis: each step of the same length is ten times as rare.
struct Rarity {
    decades: f64,
    px: (f64, f64),
}

impl Rarity {
    fn new(records: u64, px: (f64, f64)) -> Self {
        Self { decades: (records.max(10) as f64).log10(), px }
    }

    fn place(&self, quantile: f64) -> f64 {
        let decades = if quantile >= 1.0 { self.decades } else { -(1.0 - quantile).log10() };
        self.px.0 + (decades / self.decades).clamp(0.0, 1.0) * (self.px.1 - self.px.0)
    }
}

/// The distribution up to the longest of all, also where it is told only as far as it is supported.
fn whole(latency: &Latency) -> impl Iterator<Item = CurvePoint> {
    let ends = latency.curve.last().is_none_or(|it| it.quantile >= 1.0);
    let max = latency.max.filter(|_| !ends).map(|us| CurvePoint { quantile: 1.0, us });
    let points = latency.curve.iter().copied().chain(max);
    points.filter(|it| it.us.is_finite() && it.us > 0.0)
}

fn place(latency: &Latency, across: &Rarity, up: &Axis) -> Vec<(f64, f64, bool)> {
    let count = latency.count as f64;
    let point = |it: CurvePoint| {
        // A hair more than the bound: 1 - 0.99 is not quite a hundredth.
        let is_supported = (1.0 - it.quantile) * count >= SUPPORT * 0.999_999;
        (across.place(it.quantile), up.place(it.us), is_supported)
    };
    whole(latency).map(point).collect()
}

fn marks(frame: &Frame, across: &Rarity) -> Element {
    let (bottom, top) = frame.upwards();
    let mut marks = element("g");
    let mut free_from = f64::MIN;
    for (quantile, name) in MARKS {
        let x = across.place(quantile);
        let half = 3.6 * name.len() as f64;
        // A rarer percentile than the records allow would be drawn at the end of the axis.
        let is_beyond = -(1.0 - quantile).log10() > across.decades + 1e-6;
        if is_beyond || x - half < free_from || x + half > frame.width {
            continue;
        }
        free_from = x + half;
        marks = marks.child(line("grid", (x, top), (x, bottom)));
        marks = marks.child(label(x, bottom + 19.0, "middle", name));
    }
    marks
}

/// The line, thin and dotted where too few records make it unreliable.
fn draw(curve: &Placed<'_>) -> [Element; 2] {
    let reached = curve.points.iter().take_while(|(_, _, is_supported)| *is_supported).count();
    let (told, rest) = (&curve.points[..reached], &curve.points[reached.saturating_sub(1)..]);
    let draw = |class, points: &[(f64, f64, bool)]| {
        let line = trace(class, points.iter().map(|(x, y, _)| Some((*x, *y))));
        element("g").with("class", curve.curve.tint).child(line)
    };
    [draw("few", rest), draw("line", told)]
}

/// Each name with its maximum at the right edge, level with the end of its line, or as near to it
/// as the others let it be.
fn names(curves: &[Placed<'_>], frame: &Frame) -> Vec<Element> {
    let (bottom, top) = frame.upwards();
    let mut ends: Vec<_> = curves
        .iter()
        .filter_map(|it| it.points.last().map(|end| (it.curve, end.0, end.1)))
        .collect();
    ends.sort_by(|one, other| one.2.total_cmp(&other.2));
    let height = name_height(curves.iter().map(|it| it.curve));
    let room = (top + 4.0, bottom + LINE_PX - height);
    let places = spread(ends.iter().map(|it| it.2).collect(), room, height);
    let x = frame.across().1 + 16.0;
    let name = |((curve, end_x, end_y), y): ((&Curve<'_>, f64, f64), f64)| {
        let max = format!("max {}", units::or_missing(curve.latency.max, units::duration));
        let said = if curve.is_valid { max } else { "invalid".to_owned() };
        let lines = wrapped(&curve.name, NAME_LETTERS);
        let text = |row: usize, text: &str| label(x, y + 4.0 + row as f64 * LINE_PX, "start", text);
        element("g")
            .with("class", curve.tint)
            .child(line("leader", (end_x, end_y), (x - 4.0, y)))
            .children((0..).zip(&lines).map(|(row, it)| text(row, it).with("class", "name")))
            .child(text(lines.len(), &said))
    };
    ends.into_iter().zip(places).map(name).collect()
}

/// The room for the longest of the names, with its maximum below it.
fn name_height<'e>(curves: impl Iterator<Item = &'e Curve<'e>>) -> f64 {
    let lines = curves.map(|it| wrapped(&it.name, NAME_LETTERS).len()).max().unwrap_or(1);
    (lines + 1) as f64 * LINE_PX + 4.0
}

/// Moves ascending places `gap` apart, and back up where the last would leave the room.
fn spread(mut places: Vec<f64>, (top, bottom): (f64, f64), gap: f64) -> Vec<f64> {
    let mut free = top;
    for place in &mut places {
        *place = place.max(free);
        free = *place + gap;
    }
    let mut free = bottom;
    for place in places.iter_mut().rev() {
        *place = place.min(free);
        free = *place - gap;
    }
    places
}

/// The key of a plot, with the percentile that people ask for first.
pub(crate) fn key(curves: &[Curve<'_>]) -> Key {
    let entry = |it: &Curve<'_>| {
        let name = format!("{}{}", it.name, if it.is_valid { "" } else { " (invalid)" });
        Some((it.tint, name, format!("p99 {}", units::duration(it.latency.p99?))))
    };
    legend(curves.iter().filter_map(entry))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_never_lie_on_one_another() {
        for places in [vec![10.0, 11.0, 12.0], vec![290.0, 295.0, 300.0], vec![5.0, 150.0, 152.0]] {
            let spread = spread(places, (0.0, 300.0), 36.0);
            assert!(spread.windows(2).all(|pair| pair[1] - pair[0] > 36.0 - 1e-9), "{spread:?}");
            assert!(spread[0] >= 0.0 && spread[2] <= 300.0, "{spread:?}");
        }
    }

    #[test]
    fn no_percentile_is_marked_that_the_records_do_not_reach() {
        let frame =
            Frame { width: 880.0, height: 99.0, left: 0.0, right: 99.0, top: 0.0, bottom: 0.0 };
        let drawn = |records| marks(&frame, &Rarity::new(records, frame.across())).to_string();
        assert!(drawn(2_400).contains(">p99.9<") && !drawn(2_400).contains("p99.99"));
        assert!(drawn(10_000).contains("p99.99"));
    }

    #[test]
    fn a_line_is_solid_only_as_far_as_ten_records_support_it() {
        let quantiles = [0.5, 0.9, 0.99, 0.999];
        let curve = quantiles.map(|quantile| CurvePoint { quantile, us: 10.0 }).to_vec();
        let latency = Latency { count: 1_000, max: Some(11.0), curve, ..Latency::default() };
        let up = Axis::log([10.0], (100.0, 0.0), 20.0);
        let points = place(&latency, &Rarity::new(1_000, (0.0, 300.0)), &up);
        let solid = points.iter().filter(|it| it.2).count();
        assert_eq!((solid, points.len()), (3, 5), "the rest goes on to the maximum: {points:?}");
        assert!((points[2].0 - 200.0).abs() < 1e-9, "p99 of a thousand: two of three decades");
    }
}
