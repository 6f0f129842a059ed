//! What the records of a load hold.

use std::ops::Range;

use millrace_engine::text::{self, FileKind};
use millrace_net::client::error::{ClientError, Result};

use super::Load;
use crate::{
    payload::{MIN_BYTES, Payload, Stamp},
    random::Random,
};

/// Where values come from.
#[derive(Debug)]
pub enum Values {
    /// A stamp and noise.
    Stamped(Payload),
    /// Random capital letters, as Kafka's tool sends, in a value that is too short for a stamp.
    Letters(Vec<u8>, Random),
    /// Any of these parts of the text, of which there is at least one.
    Drawn(String, Vec<Range<usize>>, Random),
    /// The number of the record; this is the last.
    Counted(String),
}

impl Values {
    /// Those that `load` asks for, in the run `run`.
    pub fn of(load: &Load, run: u32) -> Result<Self> {
        if load.payload_monotonic {
            return Ok(Self::Counted(String::new()));
        }
        let Some(path) = &load.payload_file else {
            if load.record_size < MIN_BYTES {
                return Ok(Self::Letters(vec![0; load.record_size], Random::new(run.into())));
            }
            return Ok(Self::Stamped(Payload::new(run, load.record_size)));
        };
        let text = text::read(path, FileKind::Payload)
            .map_err(|error| ClientError::invalid(format!("--payload-file {error}")))?;
        let delimiter = unescaped(&load.payload_delimiter).ok_or_else(|| {
            ClientError::invalid("--payload-delimiter must be plain text, not a regular expression")
        })?;
        // Every line end of the text is an LF by now.
        let delimiter = delimiter.replace("\r\n", "\n").replace('\r', "\n");
        let mut start = 0;
        let parts = text.split_terminator(&delimiter).map(|value| {
            let part = start..start + value.len();
            start = part.end + delimiter.len();
            part
        });
        let parts = parts.collect();
        Ok(Self::Drawn(text, parts, Random::new(run.into())))
    }

    /// The value of the record that `stamp` describes.
    pub fn next(&mut self, stamp: Stamp) -> &[u8] {
        match self {
            Self::Stamped(payload) => payload.next(stamp),
            Self::Letters(value, random) => {
                value.fill_with(|| b'A' + u8::try_from(random.draw() % 26).expect("below 26"));
                value
            }
            Self::Drawn(text, parts, random) => {
                let at = usize::try_from(random.draw() % parts.len() as u64);
                &text.as_bytes()[parts[at.expect("below a length")].clone()]
            }
            Self::Counted(text) => {
                *text = stamp.sequence.to_string();
                text.as_bytes()
            }
        }
    }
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
