//! Numbers with units, as people type them in flags and scenario files: `30s`, `16k`, `1MiB`.
//!
//! A number without a unit has the unit of its flag or key. Nothing is rounded: a value that is not
//! a whole number of that unit is refused.

use std::time::Duration;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use millrace_base::text::{parse_bytes, parse_count, parse_time};

/// The value, or what was expected in its place.
pub type Parsed<T> = Result<T, String>;

/// A time in whole seconds.
pub fn seconds(text: &str) -> Parsed<u64> {
    parse_time(text, Duration::from_secs(1))
        .ok_or_else(|| "expected whole seconds, such as 30, 1h30m or 36h (not 1.5d)".to_owned())
}

/// A time in whole milliseconds.
pub fn milliseconds(text: &str) -> Parsed<u64> {
    parse_time(text, Duration::from_millis(1))
        .ok_or_else(|| "expected whole milliseconds, such as 5, 5ms or 1s".to_owned())
}

/// A time in whole microseconds.
pub(crate) fn microseconds(text: &str) -> Parsed<u64> {
    parse_time(text, Duration::from_micros(1))
        .ok_or_else(|| "expected whole microseconds, such as 50, 50us or 2ms".to_owned())
}

/// A size in bytes.
pub fn bytes(text: &str) -> Parsed<usize> {
    let bytes = parse_bytes(text).and_then(|bytes| bytes.try_into().ok());
    bytes.ok_or_else(|| "expected a whole number of bytes, such as 100, 16k or 1MiB".to_owned())
}

/// A number of things.
pub fn count(text: &str) -> Parsed<u64> {
    parse_count(text).ok_or_else(|| "expected a whole number, such as 500 or 10k".to_owned())
}

/// Records per second.
pub(crate) fn rate(text: &str) -> Parsed<f64> {
    let text = text.trim().trim_end_matches("/s");
    let rate = text.parse().ok().or_else(|| Some(parse_count(text)? as f64));
    rate.ok_or_else(|| "expected records per second, such as 500, 0.5 or 20k".to_owned())
}

/// A rate per second, as it was typed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Rate {
    Records(f64),
    Bytes(u64),
}

impl Rate {
    pub(crate) fn parse(text: &str) -> Parsed<Self> {
        let text = text.trim();
        let amount =
            ["/s", "/sec", "ps"].iter().find_map(|it| text.strip_suffix(it)).unwrap_or(text);
        let bits = amount.strip_suffix("bit").or_else(|| text.strip_suffix("bps"));
        let bytes = match bits {
            Some(bits) => parse_bytes(&format!("{bits}B")).map(|it| it / 8),
            None if ["Kb", "Mb", "Gb"].iter().any(|it| amount.ends_with(it)) => {
                return Err("expected B for bytes or bit for bits, such as 50MB/s".to_owned());
            }
            None => parse_bytes(amount).filter(|_| amount.ends_with(['b', 'B'])),
        };
        bytes.map(Self::Bytes).or_else(|| rate(amount).ok().map(Self::Records)).ok_or_else(|| {
            "expected records per second, such as 500 or 20k, or bytes, such as 50MB/s".to_owned()
        })
    }

    /// The bytes per second of `text`, or 0 if it is no rate in bytes.
    pub(crate) fn bytes_in(text: &str) -> u64 {
        if let Ok(Self::Bytes(bytes)) = Self::parse(text) { bytes } else { 0 }
    }

    /// In records of this size, rounded up to whole ones from 100 on.
    pub(crate) fn records(self, record_bytes: usize) -> f64 {
        match self {
            Self::Records(rate) => rate,
            Self::Bytes(bytes) => {
                let rate = bytes as f64 / record_bytes.max(1) as f64;
                if rate < 100.0 { rate } else { rate.ceil() }
            }
        }
    }

    /// In records of 1 KiB, until their size is known.
    fn provisional(text: &str) -> Parsed<f64> {
        Ok(Self::parse(text)?.records(1_024))
    }
}

/// Flags whose `--rate` also takes bytes per second.
#[derive(Clone, Debug)]
pub struct WithByteRate<T> {
    /// Their rate is provisional if there is a `byte_rate`.
    pub flags: T,
    /// 0 unless `--rate` was given in bytes.
    pub byte_rate: u64,
}

/// The bytes per second of `--rate`, or 0.
pub(crate) fn byte_rate(matches: &ArgMatches) -> u64 {
    matches.get_raw("rate").and_then(|mut it| it.next_back()?.to_str()).map_or(0, Rate::bytes_in)
}

fn accept_bytes(flag: Arg) -> Arg {
    if flag.get_id() == "rate" {
        flag.value_name("RATE").value_parser(Rate::provisional)
    } else {
        flag
    }
}

impl<T: Args> Args for WithByteRate<T> {
    fn augment_args(command: Command) -> Command {
        T::augment_args(command).mut_args(accept_bytes)
    }

    fn augment_args_for_update(command: Command) -> Command {
        T::augment_args_for_update(command).mut_args(accept_bytes)
    }
}

impl<T: FromArgMatches> FromArgMatches for WithByteRate<T> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self { flags: T::from_arg_matches(matches)?, byte_rate: byte_rate(matches) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.byte_rate = byte_rate(matches);
        self.flags.update_from_arg_matches(matches)
    }
}

/// Kafka's `acks` in one spelling, so that results can be compared. The client checks the value.
pub(crate) fn acks(text: &str) -> Parsed<String> {
    let text = text.trim().to_ascii_lowercase();
    Ok(if text == "-1" { "all".to_owned() } else { text })
}

/// The same parsers for `#[serde(deserialize_with)]`, which take a number or a string.
pub(crate) mod field {
    use serde::{Deserialize, Deserializer, de::Error};

    use crate::quantity::{self, Parsed};

    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a number or a string")]
    enum Value {
        Signed(i64),
        Unsigned(u64),
        Fraction(f64),
        Text(String),
    }

    /// Reads a number or a string with `parse`.
    pub(crate) fn read<'de, D: Deserializer<'de>, T>(
        from: D,
        parse: fn(&str) -> Parsed<T>,
    ) -> Result<T, D::Error> {
        let text = match Value::deserialize(from)? {
            Value::Signed(number) => number.to_string(),
            Value::Unsigned(number) => number.to_string(),
            // With its point, so that 1.000 is not taken for a whole number.
            Value::Fraction(number) => format!("{number:?}"),
            Value::Text(text) => text,
        };
        parse(&text).map_err(|expected| D::Error::custom(format!("{text:?}: {expected}")))
    }

    /// See [`quantity::seconds`].
    pub(crate) fn seconds<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        read(from, quantity::seconds)
    }

    /// See [`quantity::milliseconds`].
    pub(crate) fn milliseconds<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        read(from, quantity::milliseconds)
    }

    pub(crate) fn microseconds<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        read(from, quantity::microseconds)
    }

    /// See [`quantity::bytes`].
    pub(crate) fn bytes<'de, D: Deserializer<'de>>(from: D) -> Result<usize, D::Error> {
        read(from, quantity::bytes)
    }

    /// See [`quantity::count`].
    pub(crate) fn count<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        read(from, quantity::count)
    }

    /// See [`quantity::rate`].
    pub(crate) fn rate<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
        read(from, quantity::rate)
    }

    pub(crate) fn any_rate<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
        read(from, quantity::Rate::provisional)
    }

    /// See [`quantity::acks`].
    pub(crate) fn acks<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
        read(from, quantity::acks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_scale_exactly() {
        let times = ["30", "30s", "5m", "5 min", "1h30m", "2000ms"].map(seconds);
        assert_eq!(times, [30, 30, 300, 300, 5_400, 2].map(Ok));
        assert_eq!(["5", "5ms", "1s"].map(milliseconds), [5, 5, 1_000].map(Ok));
        let sizes = ["100", "100B", "16k", "16K", "16kB", "1MiB", "1.5 KiB"].map(bytes);
        assert_eq!(sizes, [100, 100, 16_384, 16_384, 16_000, 1 << 20, 1_536].map(Ok));
        let rates = ["0.5", "2e4", "20k", "1.5M", "20k/s"].map(rate);
        assert_eq!(rates, [0.5, 2e4, 2e4, 1.5e6, 2e4].map(Ok));
    }

    #[test]
    fn a_rate_may_be_in_bytes_or_bits() {
        for text in ["50MB/s", "50 mb/sec", "0.05GB", "50MBps", "400Mbit/s", "400 Mbps"] {
            assert_eq!(Rate::parse(text), Ok(Rate::Bytes(50_000_000)), "{text}");
        }
        assert_eq!(Rate::parse("50M/s"), Ok(Rate::Records(5e7)));
        assert!(["50Mb/s", "50MB/h", "MB/s", "-1MB/s"].iter().all(|it| Rate::parse(it).is_err()));
    }

    #[test]
    fn nothing_is_rounded_or_guessed() {
        for text in ["", "s", "-1", "1.5", "500ms", "1,000", "5 parsecs", "99999999999999999999h"] {
            assert!(seconds(text).is_err(), "{text}");
        }
        for text in ["", "k", "-1k", "1.000", "1,000", "0.1k", "1kk", "99999999999999g"] {
            assert!(bytes(text).is_err(), "{text}");
        }
    }
}
