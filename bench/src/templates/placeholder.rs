//! The placeholders of a template, such as `{{number 1 100}}`, and the text that each gives.

use std::{fmt::Write, time::Duration};

use jiff::tz::Offset;
use millrace_base::text::utc;
use millrace_client::murmur2::murmur2;

use super::Identity;
use crate::{quantity::Parsed, random::Random};

const KNOWN: &str = "expected {{seq}}, {{uuid}}, {{id}}, {{time}}, {{number 1 100}}, \
    {{choice a,b,c}} or {{csv COLUMN}}";

/// What the placeholders of one record are made from.
pub(crate) struct Draw {
    pub(crate) identity: Identity,
    /// The record's place in its load, from 0.
    pub(crate) index: u64,
    /// The time since 1970.
    pub(crate) now: Duration,
    pub(crate) random: Random,
    /// Whether choices come in turn and numbers are at their bounds, so that a check meets all.
    pub(crate) is_check: bool,
}

#[derive(Debug)]
pub(crate) enum Placeholder {
    Sequence {
        first: i64,
    },
    Uuid {
        kind: u64,
    },
    Id,
    IsoTime,
    UnixTime {
        unit: Duration,
    },
    /// The bounds are multiplied by ten for each decimal.
    Number {
        least: i64,
        most: i64,
        decimals: usize,
    },
    /// Its texts are ready for their place in the template, as are those of a column.
    Choice(Vec<String>),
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
        Ok(match (name, rest.trim()) {
            ("seq", "") => Self::Sequence { first: 1 },
            ("seq", first) => Self::Sequence {
                first: first
                    .parse()
                    .map_err(|_| "expected the first number, as in {{seq 1000}}")?,
            },
            ("uuid", name) => Self::Uuid { kind: murmur2(name.as_bytes()).into() },
            ("id", "") => Self::Id,
            ("time", "" | "iso") => Self::IsoTime,
            ("time", "s") => Self::UnixTime { unit: Duration::from_secs(1) },
            ("time", "ms") => Self::UnixTime { unit: Duration::from_millis(1) },
            ("time", "us") => Self::UnixTime { unit: Duration::from_micros(1) },
            ("time", _) => return Err("expected {{time}}, or s, ms or us after it".to_owned()),
            ("number", bounds) => number(bounds).ok_or(
                "expected the least and the greatest number, as in {{number 1 100}} or \
                 {{number 0.50 99.99}}",
            )?,
            ("choice", "") => return Err("expected a list, as in {{choice a,b,c}}".to_owned()),
            ("choice", list) => {
                let choices = list.split(if list.contains('|') { '|' } else { ',' });
                Self::Choice(choices.map(|it| it.trim().to_owned()).collect())
            }
            ("csv", "") => return Err("expected a column, as in {{csv customer}}".to_owned()),
            ("csv", name) => Self::Column { name: name.to_owned(), cells: Vec::new() },
            _ => return Err(KNOWN.to_owned()),
        })
    }

    /// Whether JSON needs quotes around it.
    pub(crate) fn is_string(&self) -> bool {
        matches!(self, Self::Uuid { .. } | Self::IsoTime)
    }

    /// How many records a check needs to meet all its cases.
    pub(crate) fn cases(&self) -> usize {
        match self {
            Self::Choice(all) | Self::Column { cells: all, .. } => all.len(),
            _ => 2,
        }
    }

    pub(crate) fn push(&self, draw: &mut Draw, out: &mut String) {
        let in_turn = |count: usize| usize::try_from(draw.index % count as u64).unwrap_or(0);
        let _a_string_takes_all = match self {
            Self::Sequence { first } => {
                write!(out, "{}", i128::from(*first) + i128::from(draw.index))
            }
            Self::Uuid { kind } => return draw.identity.push_uuid(draw.index, *kind, out),
            Self::Id => write!(out, "{}", draw.identity.id(draw.index)),
            Self::IsoTime => {
                // This runs for each record, and a release does not optimize jiff's own printer.
                let at = Offset::UTC.to_datetime(utc(draw.now));
                let _ = write!(out, "{}-{:02}-{:02}T", at.year(), at.month(), at.day());
                let ms = at.millisecond();
                write!(out, "{:02}:{:02}:{:02}.{ms:03}Z", at.hour(), at.minute(), at.second())
            }
            Self::UnixTime { unit } => write!(out, "{}", draw.now.as_nanos() / unit.as_nanos()),
            Self::Number { least, most, decimals } => {
                let span = u128::from(most.abs_diff(*least));
                let above = match draw.is_check {
                    true => span * u128::from(draw.index % 2),
                    false => (u128::from(draw.random.bits()) * (span + 1)) >> 64,
                };
                return push_number(i128::from(*least) + above.cast_signed(), *decimals, out);
            }
            Self::Choice(all) if draw.is_check => out.write_str(&all[in_turn(all.len())]),
            Self::Choice(all) => out.write_str(&all[draw.random.below(all.len())]),
            Self::Column { cells, .. } => out.write_str(&cells[in_turn(cells.len())]),
        };
    }
}

/// Two bounds, of which the one with more decimals decides how many the numbers have.
fn number(bounds: &str) -> Option<Placeholder> {
    let bounds = bounds.split_whitespace().map(|it| it.split_once('.').unwrap_or((it, "")));
    let [least, most] = <[_; 2]>::try_from(Vec::from_iter(bounds)).ok()?;
    let decimals = least.1.len().max(most.1.len());
    let scaled = |(whole, fraction): (&str, &str)| format!("{whole}{fraction:0<decimals$}").parse();
    let [least, most]: [i64; 2] = [scaled(least).ok()?, scaled(most).ok()?];
    (least <= most && decimals <= 18).then_some(Placeholder::Number { least, most, decimals })
}

fn push_number(scaled: i128, decimals: usize, out: &mut String) {
    let sign = if scaled < 0 { "-" } else { "" };
    let _a_string_takes_all = write!(out, "{sign}{:01$}", scaled.unsigned_abs(), decimals + 1);
    if decimals > 0 {
        out.insert(out.len() - decimals, '.');
    }
}
