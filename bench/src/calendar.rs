//! Points in time as people and other programs write them, in UTC.

use std::time::Duration;

/// A time since 1970 as `2026-01-31 12:30:05:250`.
pub fn java(since: Duration) -> String {
    let ([year, month, day], [hour, minute, second]) = fields(since);
    let ms = since.subsec_millis();
    format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}:{ms:03}")
}

/// A time since 1970 in the form of ISO 8601, `2026-01-31T12:30:05Z`.
pub fn iso(since: Duration) -> String {
    let ([year, month, day], [hour, minute, second]) = fields(since);
    format!("{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
}

/// The same with milliseconds, `2026-01-31T12:30:05.250Z`.
pub fn iso_with_ms(since: Duration) -> String {
    format!("{}.{:03}Z", iso(since).trim_end_matches('Z'), since.subsec_millis())
}

/// Year, month, day; hour, minute, second.
fn fields(since: Duration) -> ([u64; 3], [u64; 3]) {
    let seconds = since.as_secs();
    (date(seconds / 86_400), [seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60])
}

/// Year, month and day of the Gregorian calendar, so many days after 1970 began.
fn date(mut day: u64) -> [u64; 3] {
    let is_leap = |year: u64| {
        year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400))
    };
    let mut year = 1970;
    while day >= 365 + u64::from(is_leap(year)) {
        day -= 365 + u64::from(is_leap(year));
        year += 1;
    }
    let february = 28 + u64::from(is_leap(year));
    let mut month = 1;
    for days in [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31] {
        if day < days {
            break;
        }
        day -= days;
        month += 1;
    }
    [year, month, day + 1]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_written_as_others_write_them() {
        for (ms, expected) in [
            (0, "1970-01-01 00:00:00:000"),
            (951_868_799_999, "2000-02-29 23:59:59:999"),
            (1_769_862_605_250, "2026-01-31 12:30:05:250"),
            (1_798_761_600_000, "2027-01-01 00:00:00:000"),
        ] {
            assert_eq!(java(Duration::from_millis(ms)), expected);
        }
        assert_eq!(iso(Duration::from_millis(1_769_862_605_250)), "2026-01-31T12:30:05Z");
    }
}
