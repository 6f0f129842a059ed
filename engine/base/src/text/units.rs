//! Times and numbers with units, as people write them: `30s`, `PT1H`, `16k`, `1MiB`.

use std::time::Duration;

use jiff::{
    Span, SpanRelativeTo, Timestamp,
    fmt::{friendly, temporal},
};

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

/// A time as a whole number of `unit`, which is also the unit of a bare number. Nothing is rounded.
#[must_use]
pub fn parse_time(text: &str, unit: Duration) -> Option<u64> {
    text.trim().parse().ok().or_else(|| {
        let (nanos, unit) = (with_units(text)?.as_nanos(), unit.as_nanos());
        u64::try_from(nanos.checked_div(unit)?).ok().filter(|_| nanos.is_multiple_of(unit))
    })
}

fn with_units(text: &str) -> Option<Duration> {
    // jiff takes a comma for a decimal point, so `1,000ms` would be one millisecond.
    length(
        friendly::SpanParser::new().parse_span(text.trim()).ok().filter(|_| !text.contains(','))?,
    )
}

/// An ISO 8601 duration as Java's `Duration.parse` reads it, such as `P1DT2H0.5S`, in whole ms. It
/// may not be negative, and its parts may not have signs. Stored settings of groups may also have
/// fractions of hours and minutes.
#[must_use]
pub fn parse_iso_duration_ms(text: &str) -> Option<i64> {
    // Java has no years, months or weeks.
    let text = text.to_ascii_uppercase();
    let is_java = !text.split('T').next()?.contains(['Y', 'M', 'W']);
    let span = temporal::SpanParser::new().parse_span(text).ok().filter(|_| is_java)?;
    length(span)?.as_millis().try_into().ok()
}

/// Fails for months and years, which have no fixed length.
fn length(span: Span) -> Option<Duration> {
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

/// The time so long after 1970 began, at most in the year 9999. `{:.3}` writes it as
/// `2026-01-31T12:30:05.250Z`, and `{:.0}` without the fraction.
#[must_use]
pub fn utc(since: Duration) -> Timestamp {
    let since = since.try_into().ok();
    since.and_then(|it| Timestamp::from_duration(it).ok()).unwrap_or(Timestamp::MAX)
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
