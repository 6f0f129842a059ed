//! Numbers with units, as people type them: `30s`, `16k`, `1MiB`. Nothing is rounded.

use std::time::Duration;

/// Units of size in lower case. As in GNU's tools, `k` and `KiB` are binary, and `kB` is decimal.
const SIZES: [(&str, u64); 13] = [
    ("b", 1),
    ("k", 1 << 10),
    ("ki", 1 << 10),
    ("kib", 1 << 10),
    ("kb", 1_000),
    ("m", 1 << 20),
    ("mi", 1 << 20),
    ("mib", 1 << 20),
    ("mb", 1_000_000),
    ("g", 1 << 30),
    ("gi", 1 << 30),
    ("gib", 1 << 30),
    ("gb", 1_000_000_000),
];

/// Multipliers of counts and rates, in lower case.
const COUNTS: [(&str, u64); 2] = [("k", 1_000), ("m", 1_000_000)];

/// The most digits of a time with units. With more, a sum can overflow, and humantime panics.
const TIME_DIGITS_MAX: usize = 13;

/// A whole number of bytes, such as `100`, `16k` or `1MiB`.
#[must_use]
pub fn parse_bytes(text: &str) -> Option<u64> {
    scaled(text, &SIZES)
}

/// A whole number of things, such as `500` or `10k`.
#[must_use]
pub fn parse_count(text: &str) -> Option<u64> {
    scaled(text, &COUNTS)
}

/// A time as a whole number of `unit`, which is also the unit of a bare number.
#[must_use]
pub fn parse_time(text: &str, unit: Duration) -> Option<u64> {
    text.trim().parse().ok().or_else(|| {
        let (nanos, unit) = (with_units(text)?.as_nanos(), unit.as_nanos());
        u64::try_from(nanos.checked_div(unit)?).ok().filter(|_| nanos.is_multiple_of(unit))
    })
}

/// Months and years are refused: they have no fixed length, and `5M` is easily meant as minutes.
fn with_units(text: &str) -> Option<Duration> {
    let mut units = text.split(|letter: char| !letter.is_alphabetic());
    let is_of_calendar =
        units.any(|it| ["M", "month", "y"].iter().any(|unit| it.starts_with(unit)));
    if is_of_calendar || text.bytes().filter(u8::is_ascii_digit).count() > TIME_DIGITS_MAX {
        return None;
    }
    humantime::parse_duration(text).ok()
}

fn scaled(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let Some(at) = text.find(|letter: char| letter.is_ascii_alphabetic()) else {
        return text.parse().ok();
    };
    let (_, factor) = units.iter().find(|(name, _)| *name == &text[at..])?;
    let number = text[..at].trim_end();
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u64 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_u64.checked_pow(fraction.len().try_into().ok()?)?;
    let value = digits.checked_mul(*factor)?;
    value.is_multiple_of(divisor).then_some(value / divisor)
}
