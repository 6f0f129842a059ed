//! Parses the ISO 8601 times and durations that `kafka-consumer-groups.sh` accepts.

use std::time::{SystemTime, UNIX_EPOCH};

use jiff::{fmt::temporal::Pieces, tz::Offset};
use millrace_engine::text::parse_iso_duration_ms;

use crate::quantity;

/// The present time in ms since the epoch.
pub(crate) fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// Reads `2026-01-31T12:30:00.000`, with `Z` or an offset such as `+02:00` behind it; UTC without.
pub(crate) fn parse_time(text: &str) -> Result<i64, String> {
    let time_ms = read_time(text).ok_or(
        "expected a time such as 2026-01-31T12:30:00.000, optionally followed by Z or +02:00",
    )?;
    // To a broker, times below zero are other questions: -1 asks for the end.
    if time_ms < 0 {
        return Err("the time is before 1970; use a later time or --to-earliest".to_owned());
    }
    Ok(time_ms)
}

fn read_time(text: &str) -> Option<i64> {
    // The name of a zone, as in `[Europe/Paris]`, would need a database.
    let pieces = Pieces::parse(text).ok().filter(|it| it.time_zone_annotation().is_none())?;
    let offset = pieces.to_numeric_offset().unwrap_or(Offset::UTC);
    Some(offset.to_timestamp(pieces.date().to_datetime(pieces.time()?)).ok()?.as_millisecond())
}

/// Reads `P7DT2H30M10S`, in which each part may be left out, or a time such as `90m`, in ms.
pub(crate) fn parse_duration(text: &str) -> Result<i64, String> {
    // A bare number could mean any unit.
    let has_unit = text.ends_with(|letter: char| letter.is_ascii_lowercase());
    let short = || quantity::milliseconds(text).ok().filter(|_| has_unit)?.try_into().ok();
    parse_iso_duration_ms(text)
        .or_else(short)
        .ok_or_else(|| "expected a duration such as 1h30m, 7d or PT36H (not 1.5d)".to_owned())
}

/// Reads a time, a date for its start in UTC, or a duration for that long ago.
pub(crate) fn parse_moment(text: &str) -> Result<i64, String> {
    let ago = || Some(now_ms().saturating_sub(parse_duration(text).ok()?));
    let time_ms = read_time(text).or_else(|| read_time(&format!("{text}T00:00"))).or_else(ago);
    let expected = "expected a time such as 2026-01-31T12:30, a date, or a duration such as 2h";
    time_ms.map(|it| it.max(0)).ok_or_else(|| expected.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND_MS: i64 = 1_000;
    const MINUTE_MS: i64 = 60 * SECOND_MS;
    const DAY_MS: i64 = 24 * 60 * MINUTE_MS;

    #[test]
    fn times_are_read_in_their_zone() {
        for (text, expected) in [
            ("1970-01-01T00:00:00.000", 0),
            ("1970-01-01T00:00:00Z", 0),
            ("2000-03-01T00:00:00.000", 951_868_800_000),
            ("2026-01-31T12:30:05.25Z", 1_769_862_605_250),
            ("2026-01-31T12:30:05+02:00", 1_769_855_405_000),
            ("2026-01-31T12:30-0130", 1_769_868_000_000),
        ] {
            assert_eq!(parse_time(text), Ok(expected), "{text}");
        }
        let wrong = ["", "yesterday", "2026-02-29T00:00:00", "2026-13-01T00:00:00", "2026-01-01"];
        assert!(wrong.iter().all(|text| parse_time(text).is_err()));
        assert!(parse_time("2026-01-31T12:30[Europe/Paris]").is_err());
    }

    #[test]
    fn durations_are_read_in_all_their_parts() {
        for (text, expected) in [
            ("P7D", 7 * DAY_MS),
            ("PT1H30M", 90 * MINUTE_MS),
            ("P1DT10S", DAY_MS + 10 * SECOND_MS),
            ("pt0s", 0),
            ("PT0.5S", 500),
            ("PT1M0,2509S", MINUTE_MS + 250),
            ("2w", 14 * DAY_MS),
            ("90m", 90 * MINUTE_MS),
        ] {
            assert_eq!(parse_duration(text), Ok(expected), "{text}");
        }
        let wrong = ["", "P", "PT", "P1H", "PT1D", "7D", "7", "PT5", "PT-5M", "P1DT"];
        for text in wrong.into_iter().chain(["P1W", "P0M1D", "-PT5M", "5M", "1,000ms"]) {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
