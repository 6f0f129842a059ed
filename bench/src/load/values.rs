//! What the records of a load hold.

use std::{ops::Range, path::Path};

use millrace_client::error::{ClientError, Result};

use super::{KeyDistribution, Load, Mode, PerfOptions};
use crate::{
    payload::{MIN_BYTES, Payload, Stamp},
    payload_file::PayloadFile,
    random::Random,
    records::append_letters,
};

/// The most letters that values are cut from. They far exceed a batch, so that none repeats in it.
const LETTERS_MAX: usize = 8 << 20;

/// Where values come from.
#[derive(Debug)]
pub(crate) enum Values {
    /// A stamp and noise.
    Stamped(Payload),
    /// Random capital letters, as Kafka's tool sends, and the part that was the last value.
    Letters(Vec<u8>, Range<usize>),
    /// Any of these parts of the bytes, of which there is at least one.
    Drawn(Vec<u8>, Vec<Range<usize>>, Random),
    /// The number of the record; this is the last.
    Counted(String),
}

impl Values {
    /// Those that `load` asks for, in the run `run`.
    pub(crate) fn of(load: &Load, options: PerfOptions, run: u32) -> Result<Self> {
        let mut random = Random::new(options.random_seed.cast_unsigned());
        if load.payload_monotonic {
            return Ok(Self::Counted(String::new()));
        }
        let Some(path) = &load.payload_file else {
            if load.record_size < MIN_BYTES || options.is_as_kafka && load.mode == Mode::Produce {
                let records = load
                    .records
                    .and_then(|it| usize::try_from(it).ok())
                    .filter(|_| load.warmup == 0);
                let needed = records.map_or(LETTERS_MAX, |it| it.saturating_mul(load.record_size));
                let mut letters = Vec::new();
                append_letters(
                    needed.min(LETTERS_MAX) + load.record_size,
                    &mut random,
                    &mut letters,
                );
                return Ok(Self::Letters(letters, 0..load.record_size));
            }
            return Ok(Self::Stamped(Payload::new(run, load.record_size)));
        };
        let (bytes, parts) = of_file(load, path)?;
        Ok(Self::Drawn(bytes, parts, random))
    }

    /// The value of the record that `stamp` describes.
    pub(crate) fn next(&mut self, stamp: Stamp) -> &[u8] {
        match self {
            Self::Stamped(payload) => payload.next(stamp),
            Self::Letters(letters, last) => {
                let start = if last.end + last.len() > letters.len() { 0 } else { last.end };
                *last = start..start + last.len();
                &letters[last.clone()]
            }
            Self::Drawn(text, parts, random) => {
                let at = usize::try_from(random.bits() % parts.len() as u64);
                &text[parts[at.expect("below a length")].clone()]
            }
            Self::Counted(text) => {
                *text = stamp.sequence.to_string();
                text.as_bytes()
            }
        }
    }
}

/// The bytes of the payload file, and the place of each value in them. There is at least one.
pub(crate) fn of_file(load: &Load, path: &Path) -> Result<(Vec<u8>, Vec<Range<usize>>)> {
    let file = PayloadFile::read(path)?;
    let delimiter = unescaped(&load.payload_delimiter).ok_or_else(|| {
        ClientError::invalid("--payload-delimiter must be plain text, not a regular expression")
    })?;
    let values = match file {
        // Every line end of the text is an LF by now.
        PayloadFile::Text(text) => {
            return Ok(split(text.into(), &delimiter.replace("\r\n", "\n").replace('\r', "\n")));
        }
        PayloadFile::Binary(bytes) if delimiter != "\n" => return Ok(split(bytes, &delimiter)),
        PayloadFile::Binary(bytes) => vec![bytes],
        PayloadFile::Directory(values) => values,
    };
    let mut end = 0;
    let place = |value: &Vec<u8>| {
        end += value.len();
        end - value.len()..end
    };
    Ok((values.concat(), values.iter().map(place).collect()))
}

fn split(bytes: Vec<u8>, delimiter: &str) -> (Vec<u8>, Vec<Range<usize>>) {
    let (mut parts, mut start) = (Vec::new(), 0);
    while start < bytes.len() {
        let length =
            bytes[start..].windows(delimiter.len()).position(|it| it == delimiter.as_bytes());
        let end = length.map_or(bytes.len(), |it| start + it);
        parts.push(start..end);
        start = end + delimiter.len();
    }
    (bytes, parts)
}

/// The key of record `number`, as text.
pub(crate) fn key(options: PerfOptions, number: u64) -> Option<String> {
    let drawn = match options.key_distribution {
        KeyDistribution::None => return None,
        KeyDistribution::Range => number,
        KeyDistribution::Random => {
            Random::new(Random::new(options.random_seed.cast_unsigned()).bits() ^ number).bits()
        }
    };
    Some(drawn.checked_rem(options.record_key_range?)?.to_string())
}

/// Kafka's tool takes a regular expression, so scripts write `\|` for a bar. `None` for what is
/// empty or has a class such as `\s`.
fn unescaped(delimiter: &str) -> Option<String> {
    let (mut text, mut rest) = (String::new(), delimiter.chars());
    while let Some(letter) = rest.next() {
        text.push(match letter {
            '\\' => match rest.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                sign => sign.is_ascii_punctuation().then_some(sign)?,
            },
            other => other,
        });
    }
    (!text.is_empty()).then_some(text)
}
