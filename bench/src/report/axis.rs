//! From a figure to its place in a drawing, and the round numbers beside it.

/// Steps of one decade that people read off without reckoning.
const ROUND: [f64; 3] = [1.0, 2.0, 5.0];

/// Steps of time in seconds.
const TIME_STEPS_S: [f64; 13] =
    [1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1200.0, 3600.0, 7200.0];

/// A line with numbers on it.
#[derive(Clone, Debug)]
pub(crate) struct Axis {
    is_log: bool,
    low: f64,
    high: f64,
    from_px: f64,
    to_px: f64,
    /// Figures that get a mark, ascending.
    pub(crate) ticks: Vec<f64>,
}

impl Axis {
    /// A logarithmic one from the round number below the least of `values` to the one above the
    /// largest, with marks at least `gap_px` apart. Values that have no logarithm are left out.
    pub(crate) fn log(values: impl IntoIterator<Item = f64>, px: (f64, f64), gap_px: f64) -> Self {
        let seen = values.into_iter().filter(|it| it.is_finite() && *it > 0.0);
        let range = seen.fold(None, |range, it| {
            let (low, high): (f64, f64) = range.unwrap_or((it, it));
            Some((low.min(it), high.max(it)))
        });
        let (low, high) = range.unwrap_or((1.0, 10.0));
        let (low, high) = (round_below(low), round_above(high * 1.000_1));
        let decade_px = (px.1 - px.0).abs() / (high / low).log10();
        // From 1 to 2 it is three tenths of a decade.
        let marks = if decade_px * 0.3 >= gap_px { &ROUND[..] } else { &ROUND[..1] };
        let within = |it: &f64| *it > low * 0.999 && *it < high * 1.001;
        let ticks = round_numbers(marks).filter(within).collect();
        Self { is_log: true, low, high, from_px: px.0, to_px: px.1, ticks }
    }

    /// A linear one from 0 to a round number above `largest`, with marks at least `gap_px` apart.
    pub(crate) fn from_zero(largest: f64, px: (f64, f64), gap_px: f64) -> Self {
        let largest = if largest.is_finite() && largest > 0.0 { largest } else { 1.0 };
        let room = ((px.1 - px.0).abs() / gap_px).floor().max(1.0);
        let step = round_above(largest / room);
        let ticks = multiples(step, largest + step * 0.999);
        let high = ticks.last().copied().unwrap_or(largest);
        Self { is_log: false, low: 0.0, high, from_px: px.0, to_px: px.1, ticks }
    }

    /// One of time from 0 to exactly `seconds`.
    pub(crate) fn time(seconds: f64, px: (f64, f64), gap_px: f64) -> Self {
        let high = seconds.max(1.0);
        let least = high * gap_px / (px.1 - px.0).abs();
        let longest = TIME_STEPS_S[TIME_STEPS_S.len() - 1];
        let step = TIME_STEPS_S.into_iter().find(|step| *step >= least);
        let ticks = multiples(step.unwrap_or_else(|| longest.max(round_above(least))), high);
        Self { is_log: false, low: 0.0, high, from_px: px.0, to_px: px.1, ticks }
    }

    /// Where `value` is; what lies beyond an end is at that end.
    pub(crate) fn place(&self, value: f64) -> f64 {
        let share = if self.is_log {
            (value.max(self.low) / self.low).log10() / (self.high / self.low).log10()
        } else {
            (value - self.low) / (self.high - self.low)
        };
        self.from_px + share.clamp(0.0, 1.0) * (self.to_px - self.from_px)
    }
}

/// A moment on an axis of time, as `20 s`, or `5 min` where all marks are whole minutes.
pub(crate) fn moment(axis: &Axis, second: f64) -> String {
    let in_minutes = axis.ticks.get(1).is_some_and(|step| *step >= 60.0);
    let (value, unit) = if in_minutes { (second / 60.0, "min") } else { (second, "s") };
    format!("{value}\u{a0}{unit}")
}

fn multiples(step: f64, up_to: f64) -> Vec<f64> {
    (0..=1000_u32).map(|count| f64::from(count) * step).take_while(|it| *it <= up_to).collect()
}

fn round_numbers(marks: &[f64]) -> impl Iterator<Item = f64> {
    (-6..=15).flat_map(move |decade| marks.iter().map(move |mark| mark * 10_f64.powi(decade)))
}

fn round_below(value: f64) -> f64 {
    round_numbers(&ROUND).take_while(|it| *it <= value * 1.000_001).last().unwrap_or(value)
}

fn round_above(value: f64) -> f64 {
    round_numbers(&ROUND).find(|it| *it >= value * 0.999_999).unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_logarithmic_axis_ends_at_round_numbers_and_marks_what_there_is_room_for() {
        let roomy = Axis::log([230.0, 4_100.0, f64::NAN, 0.0], (300.0, 0.0), 20.0);
        assert_eq!(roomy.ticks.len(), 5, "{roomy:?}");
        assert!((roomy.place(200.0) - 300.0).abs() < 1e-9 && roomy.place(5_000.0).abs() < 1e-9);
        assert!((roomy.place(1_000.0) - 150.0).abs() < 1e-9, "the middle of 200 and 5,000");
        let tight = Axis::log([1.0, 1e6], (0.0, 300.0), 20.0);
        assert!(tight.ticks.windows(2).all(|pair| (pair[1] / pair[0] - 10.0).abs() < 1e-6));
    }

    #[test]
    fn a_linear_axis_has_marks_that_do_not_touch() {
        for largest in [0.0, 0.013, 1.0, 7.3, 20_000.0, f64::INFINITY] {
            let axis = Axis::from_zero(largest, (100.0, 0.0), 20.0);
            let places: Vec<f64> = axis.ticks.iter().map(|it| axis.place(*it)).collect();
            assert!(places.windows(2).all(|pair| pair[0] - pair[1] > 19.9), "{axis:?}");
            assert!(places.len() >= 2, "{axis:?}");
        }
    }

    #[test]
    fn time_is_told_in_minutes_once_the_marks_are() {
        let short = Axis::time(60.0, (0.0, 300.0), 50.0);
        assert_eq!(moment(&short, 20.0), "20\u{a0}s");
        let long = Axis::time(1_800.0, (0.0, 300.0), 50.0);
        assert_eq!(moment(&long, 600.0), "10\u{a0}min");
    }
}
