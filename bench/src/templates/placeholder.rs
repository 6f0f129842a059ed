//! The placeholders of a template, such as `{{number 1 100}}`, and the text that each gives.

use std::{fmt::Write, time::Duration};

use jiff::{
    Timestamp,
    fmt::{StdFmtWrite, strtime::BrokenDownTime},
    tz::Offset,
};
use millrace_base::text::utc;
use millrace_client::murmur2::murmur2;

use super::{
    Identity,
    numbers::{Digits, Range},
};
use crate::{quantity::Parsed, random::Random};

/// The words with which a placeholder starts.
pub(crate) const KINDS: [&str; 8] =
    ["seq", "uuid", "id", "time", "number", "choice", "weighted", "csv"];

const KNOWN: &str = "expected {{seq}}, {{uuid}}, {{id}}, {{time}}, {{number 1 100}}, \
    {{choice a,b,c}}, {{weighted a:9,b:1}}, {{csv COLUMN}}, or a name that a placeholder such as \
    {{user = number 1 100}} defines";

/// What the placeholders of one record are made from.
pub(crate) struct Draw {
    pub(crate) identity: Identity,
    /// The record's place in its load, from 0.
    pub(crate) index: u64,
    /// The time since 1970.
    pub(crate) now: Duration,
    /// That of the record.
    pub(crate) seed: u64,
    pub(crate) random: Random,
    /// Whether choices come in turn and numbers are at their bounds, so that a check meets all.
    pub(crate) is_check: bool,
    /// Whether JSON is validated, although sending it would not need that.
    pub(crate) is_validated: bool,
}

impl Draw {
    /// The same record, with random numbers that only `name` gets, and gets each time.
    pub(crate) fn named(&self, name: u64) -> Self {
        Self { random: Random::new(Random::new(self.seed).bits() ^ name), ..*self }
    }
}

#[derive(Debug)]
pub(crate) enum Placeholder {
    Sequence {
        first: i64,
        digits: Option<Digits>,
    },
    Uuid {
        kind: u64,
    },
    Id,
    IsoTime,
    UnixTime {
        unit: Duration,
    },
    /// As for `strftime`.
    FormattedTime(String),
    Number(Range),
    Choice {
        /// They are ready for their place in the template, as are the cells of a column.
        texts: Vec<String>,
        /// The sum of the weights up to each text. It is empty if all are equally likely.
        sums: Vec<f64>,
    },
    Column {
        name: String,
        cells: Vec<String>,
    },
}

impl Placeholder {
    /// Reads what stands between the braces. A column has no cells yet.
    pub(crate) fn parse(inside: &str) -> Parsed<Self> {
        let inside = inside.trim();
        let (name, rest) = inside.split_once(char::is_whitespace).unwrap_or((inside, ""));
        let words = Vec::from_iter(rest.split_whitespace());
        let list = || rest.split(if rest.contains('|') { '|' } else { ',' }).map(str::trim);
        Ok(match (name, rest.trim()) {
            ("seq", _) => sequence(&words).ok_or(
                "expected the first number or a format, as in {{seq 1000}} or {{seq %06d}}",
            )?,
            ("uuid", name) => Self::Uuid { kind: murmur2(name.as_bytes()).into() },
            ("id", "") => Self::Id,
            ("time", "" | "iso") => Self::IsoTime,
            ("time", "s") => Self::UnixTime { unit: Duration::from_secs(1) },
            ("time", "ms") => Self::UnixTime { unit: Duration::from_millis(1) },
            ("time", "us") => Self::UnixTime { unit: Duration::from_micros(1) },
            ("time", format) if format.contains('%') => {
                push_time(Timestamp::UNIX_EPOCH, format, &mut String::new())
                    .map_err(|_| "expected a format of strftime, as in {{time %Y-%m-%d %H:%M}}")?;
                Self::FormattedTime(format.to_owned())
            }
            ("time", _) => {
                return Err(
                    "expected {{time}}, or s, ms or us after it, or a format such as %Y-%m-%d"
                        .to_owned(),
                );
            }
            ("number", _) => Self::Number(Range::parse(&words).ok_or(
                "expected the least and the greatest number, as in {{number 1 100}} or \
                 {{number 0.50 99.99}}; a skew up to 10 may follow, and for whole numbers a \
                 format, as in {{number 1 100 skew 1 %06d}}",
            )?),
            ("choice", "") => return Err("expected a list, as in {{choice a,b,c}}".to_owned()),
            ("choice", _) => {
                Self::Choice { texts: list().map(str::to_owned).collect(), sums: Vec::new() }
            }
            ("weighted", _) => weighted(list())
                .ok_or("expected a weight after each choice, as in {{weighted card:70,cash:30}}")?,
            ("csv", "") => return Err("expected a column, as in {{csv customer}}".to_owned()),
            ("csv", name) => Self::Column { name: name.to_owned(), cells: Vec::new() },
            _ => return Err(KNOWN.to_owned()),
        })
    }

    /// Whether JSON needs quotes around it.
    pub(crate) fn is_string(&self) -> bool {
        match self {
            Self::Sequence { digits, .. } | Self::Number(Range { digits, .. }) => digits.is_some(),
            _ => matches!(self, Self::Uuid { .. } | Self::IsoTime | Self::FormattedTime(_)),
        }
    }

    /// How many records a check needs to meet all its cases.
    pub(crate) fn cases(&self) -> usize {
        match self {
            Self::Choice { texts: all, .. } | Self::Column { cells: all, .. } => all.len(),
            _ => 2,
        }
    }

    pub(crate) fn push(&self, draw: &mut Draw, out: &mut String) {
        let in_turn = |count: usize| usize::try_from(draw.index % count as u64).unwrap_or(0);
        match self {
            Self::Sequence { first, digits } => {
                Digits::push(*digits, i128::from(*first) + i128::from(draw.index), out);
            }
            Self::Uuid { kind } => draw.identity.push_uuid(draw.index, *kind, out),
            Self::Id => _ = write!(out, "{}", draw.identity.id(draw.index)),
            Self::IsoTime => {
                // This runs for each record, and is faster than jiff's own printer.
                let at = Offset::UTC.to_datetime(utc(draw.now));
                let ms = at.millisecond();
                _ = write!(out, "{}-{:02}-{:02}T", at.year(), at.month(), at.day());
                _ = write!(out, "{:02}:{:02}:{:02}.{ms:03}Z", at.hour(), at.minute(), at.second());
            }
            Self::UnixTime { unit } => _ = write!(out, "{}", draw.now.as_nanos() / unit.as_nanos()),
            Self::FormattedTime(format) => _ = push_time(utc(draw.now), format, out),
            Self::Number(range) if draw.is_check => {
                range.push(range.span() * (draw.index % 2), out)
            }
            Self::Number(range) => range.push(range.draw(&mut draw.random), out),
            Self::Choice { texts, .. } if draw.is_check => {
                out.push_str(&texts[in_turn(texts.len())])
            }
            Self::Choice { texts, sums } => {
                let at = match sums.last() {
                    None => draw.random.below(texts.len()),
                    Some(total) => {
                        let drawn = draw.random.share() * total;
                        sums.partition_point(|sum| *sum < drawn)
                    }
                };
                out.push_str(&texts[at]);
            }
            Self::Column { cells, .. } => out.push_str(&cells[in_turn(cells.len())]),
        }
    }
}

fn push_time(at: Timestamp, format: &str, out: &mut String) -> Result<(), jiff::Error> {
    BrokenDownTime::from(at).format(format, StdFmtWrite(out))
}

fn sequence(words: &[&str]) -> Option<Placeholder> {
    match Digits::split(words)? {
        ([], digits) => Some(Placeholder::Sequence { first: 1, digits }),
        ([first], digits) => Some(Placeholder::Sequence { first: first.parse().ok()?, digits }),
        _ => None,
    }
}

fn weighted<'t>(list: impl Iterator<Item = &'t str>) -> Option<Placeholder> {
    let mut texts = Vec::new();
    let mut sums = Vec::new();
    let mut total = 0.0_f64;
    for choice in list {
        let (text, weight) = choice.rsplit_once(':')?;
        total += weight.trim_end_matches('%').trim().parse().ok().filter(|it: &f64| *it >= 0.0)?;
        texts.push(text.trim().to_owned());
        sums.push(total);
    }
    total.is_normal().then_some(Placeholder::Choice { texts, sums })
}
