//! Figures as people read them: three digits that mean something, and the unit beside them.

use crate::result::{Activity, EventFigure};

/// Between a number and its unit, which must not come apart at the end of a line.
const GAP: char = '\u{a0}';

/// What stands for a figure that was not measured, or that too few records support.
pub(crate) const MISSING: &str = "\u{2013}";

/// A duration given in microseconds, as `412 µs`, `1.93 ms` or `24.1 s`.
pub(crate) fn duration(us: f64) -> String {
    scaled(us, &[(1e6, "s"), (1e3, "ms"), (1.0, "\u{b5}s")])
}

/// Bytes, as `12.3 MB`.
pub(crate) fn bytes(bytes: f64) -> String {
    scaled(bytes, &[(1e9, "GB"), (1e6, "MB"), (1e3, "kB"), (1.0, "B")])
}

/// Bytes per second, as `1.8 GB/s`.
pub(crate) fn bytes_per_s(rate: f64) -> String {
    bytes(rate) + "/s"
}

/// The format of a `figure` of the events called `name`.
pub(crate) fn of_event(name: &str, figure: EventFigure) -> fn(f64) -> String {
    match figure {
        EventFigure::Rate if Activity::named(name).is_some_and(Activity::has_data) => bytes_per_s,
        EventFigure::Rate => |rate| number(rate) + "/s",
        _ => duration,
    }
}

/// So many per second, with decimals only below 100.
pub(crate) fn rate(per_s: f64) -> String {
    if per_s < 100.0 { number(per_s) } else { whole(per_s) }
}

/// A number where room is short, as `1,500` or `20 k`.
pub(crate) fn short(value: f64) -> String {
    if value.abs() < 9_999.5 {
        return whole(value);
    }
    scaled(value, &[(1e9, "G"), (1e6, "M"), (1e3, "k")])
}

/// A whole number with its thousands apart, as `1,200,000`.
pub(crate) fn whole(value: f64) -> String {
    let digits = format!("{:.0}", value.abs());
    let mut text = String::from(if value < -0.5 { "-" } else { "" });
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at) % 3 == 0 {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Three significant digits, without zeros that say nothing.
pub(crate) fn number(value: f64) -> String {
    if !value.is_finite() {
        return MISSING.to_owned();
    }
    let size = value.abs();
    let decimals = match size {
        _ if size >= 99.95 => 0,
        _ if size >= 9.995 => 1,
        _ => 2,
    };
    let text = format!("{value:.decimals$}");
    if !text.contains('.') {
        return text;
    }
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// A figure that may be missing.
pub(crate) fn or_missing(value: Option<f64>, format: impl Fn(f64) -> String) -> String {
    value.filter(|it| it.is_finite()).map_or_else(|| MISSING.to_owned(), format)
}

/// In the largest unit that leaves at least one in front of the point; 0 has the smallest.
fn scaled(value: f64, units: &[(f64, &str)]) -> String {
    if !value.is_finite() {
        return MISSING.to_owned();
    }
    // What three digits would round up to the next unit belongs there: no "1000 us".
    let fits = |(size, _): &&(f64, &str)| value.abs() >= size * 0.9995;
    let smallest = units.last().expect("every table of units has one");
    let (size, unit) = units.iter().find(fits).unwrap_or(smallest);
    format!("{}{GAP}{unit}", number(value / size))
}

/// A count that may be missing.
pub(crate) fn count(count: Option<u64>) -> String {
    or_missing(count.map(|it| it as f64), whole)
}

/// A count of the delivery check, which is `None` if records were not read.
pub(crate) fn checked(count: Option<f64>) -> String {
    count.map_or_else(|| "unknown".to_owned(), whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_have_three_digits_and_the_unit_that_fits() {
        let cases = [
            (duration(0.0), "0 \u{b5}s"),
            (duration(4.126), "4.13 \u{b5}s"),
            (duration(999.7), "1 ms"),
            (duration(24_100.0), "24.1 ms"),
            (duration(2_500_000.0), "2.5 s"),
            (duration(250_000_000.0), "250 s"),
            (bytes(20_480_000.0), "20.5 MB"),
            (short(20_000.0), "20 k"),
            (short(1_500.0), "1,500"),
        ];
        for (text, expected) in cases {
            assert_eq!(text.replace(GAP, " "), expected);
        }
    }

    #[test]
    fn thousands_stand_apart() {
        for (value, text) in
            [(0.0, "0"), (999.4, "999"), (1e6, "1,000,000"), (-12_345.0, "-12,345")]
        {
            assert_eq!(whole(value), text);
        }
    }

    #[test]
    fn a_missing_figure_is_never_a_zero() {
        assert_eq!(or_missing(None, duration), MISSING);
        assert_eq!(or_missing(Some(f64::NAN), duration), MISSING);
        assert_eq!(or_missing(Some(0.0), whole), "0");
    }
}
