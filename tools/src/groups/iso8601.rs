//! Parses the ISO 8601 times and durations that `kafka-consumer-groups.sh` accepts.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::quantity;

const SECOND_MS: i64 = 1_000;
const MINUTE_MS: i64 = 60 * SECOND_MS;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;

/// The present time in ms since the epoch.
pub fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// Reads `2026-01-31T12:30:00.000`, with `Z` or an offset such as `+02:00` behind it; UTC without.
pub fn parse_time(text: &str) -> Result<i64, String> {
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
    let (date, rest) = text.split_once('T')?;
    let mut fields = date.splitn(3, '-').map(number);
    let (year, month, day) = (fields.next()??, fields.next()??, fields.next()??);
    let (clock, offset_ms) = match rest.find(['Z', '+', '-']) {
        Some(at) => (&rest[..at], zone(&rest[at..])?),
        None => (rest, 0),
    };
    let (clock, fraction_ms) = match clock.split_once('.') {
        Some((clock, fraction)) => (clock, milliseconds(fraction)?),
        None => (clock, 0),
    };
    let mut fields = clock.splitn(3, ':').map(number);
    let (hour, minute) = (fields.next()??, fields.next()??);
    let second = fields.next().unwrap_or(Some(0))?;
    let is_valid = (1..=12).contains(&month)
        && (1..=days_in(year, month)).contains(&day)
        && hour < 24
        && minute < 60
        && second < 60;
    let clock_ms = hour * HOUR_MS + minute * MINUTE_MS + second * SECOND_MS + fraction_ms;
    is_valid.then(|| days_since_epoch(year, month, day) * DAY_MS + clock_ms - offset_ms)
}

/// Digits alone: no sign, no space.
fn number(text: &str) -> Option<i64> {
    let is_number =
        !text.is_empty() && text.len() <= 9 && text.bytes().all(|it| it.is_ascii_digit());
    is_number.then(|| text.parse().ok()).flatten()
}

fn milliseconds(fraction: &str) -> Option<i64> {
    number(fraction)?;
    let padded: String = fraction.chars().chain("00".chars()).take(3).collect();
    number(&padded)
}

fn zone(text: &str) -> Option<i64> {
    if text == "Z" {
        return Some(0);
    }
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let digits: String = text[1..].chars().filter(|letter| *letter != ':').collect();
    let (hours, minutes) = digits.split_at_checked(2)?;
    let minutes = if minutes.is_empty() { 0 } else { number(minutes)? };
    Some(sign * (number(hours)? * HOUR_MS + minutes * MINUTE_MS))
}

fn is_leap(year: i64) -> bool {
    year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
}

fn days_in(year: i64, month: i64) -> i64 {
    match month {
        2 => 28 + i64::from(is_leap(year)),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// By the Gregorian calendar.
fn days_since_epoch(year: i64, month: i64, day: i64) -> i64 {
    let before = year - 1;
    let days_to_year = before * 365 + before / 4 - before / 100 + before / 400;
    let days_to_month: i64 = (1..month).map(|earlier| days_in(year, earlier)).sum();
    // The days before 1970.
    days_to_year + days_to_month + day - 1 - 719_162
}

/// Reads `P7DT2H30M10S`, in which each part may be left out, or a time such as `90m`, in ms.
pub fn parse_duration(text: &str) -> Result<i64, String> {
    // A bare number could mean any unit.
    let has_unit = text.ends_with(|letter: char| letter.is_ascii_lowercase());
    let short = || quantity::milliseconds(text).ok().filter(|_| has_unit)?.try_into().ok();
    read_duration(text)
        .or_else(short)
        .ok_or_else(|| "expected a duration such as 90m, 7d, P7D or PT1H30M".to_owned())
}

fn read_duration(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let (days, clock) = match text.strip_prefix('P')?.split_once('T') {
        Some((_, "")) => return None,
        Some((days, clock)) => (days.to_owned(), clock.to_owned()),
        None => (text[1..].to_owned(), String::new()),
    };
    let (mut total_ms, mut rest) = (0_i64, clock.as_str());
    if !days.is_empty() {
        total_ms = number(days.strip_suffix('D')?)?.checked_mul(DAY_MS)?;
    } else if clock.is_empty() {
        return None;
    }
    for (letter, unit_ms) in [('H', HOUR_MS), ('M', MINUTE_MS), ('S', SECOND_MS)] {
        if let Some((count, behind)) = rest.split_once(letter) {
            total_ms = total_ms.checked_add(number(count)?.checked_mul(unit_ms)?)?;
            rest = behind;
        }
    }
    rest.is_empty().then_some(total_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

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
    }

    #[test]
    fn durations_are_read_in_all_their_parts() {
        for (text, expected) in [
            ("P7D", 7 * DAY_MS),
            ("PT1H30M", 90 * MINUTE_MS),
            ("P1DT10S", DAY_MS + 10 * SECOND_MS),
            ("pt0s", 0),
            ("90m", 90 * MINUTE_MS),
        ] {
            assert_eq!(parse_duration(text), Ok(expected), "{text}");
        }
        let wrong = ["", "P", "PT", "P1H", "PT1D", "7D", "7", "PT5", "PT-5M", "P1DT"];
        assert!(wrong.iter().all(|text| parse_duration(text).is_err()));
    }
}
