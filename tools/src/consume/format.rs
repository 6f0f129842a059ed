//! How a record is printed: kcat's format strings.
//!
//! `%t` topic, `%p` partition, `%o` offset, `%k` key, `%v` or `%s` value, `%T` timestamp in ms,
//! `%h` headers as `name=value,...`, `%K` and `%S` the lengths of key and value in bytes (-1 for
//! null), `%%` a percent sign; `\n`, `\t`, `\r`, `\\`, `\xNN`.
//!
//! Two letters are our own: `%H`, the headers as `kafka-console-consumer.sh` prints them, that is
//! `name:value,...` or `NO_HEADERS`, and `%d`, the delivery count in a share group.

use std::{io::Write, rc::Rc};

use millrace_net::client::consumer::RecordView;

use super::deserializer::Deserializer;
use crate::{
    failure::{Failure, Outcome},
    schemas::Decoder,
};

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(Vec<u8>),
    Topic,
    Partition,
    Offset,
    DeliveryCount,
    Key,
    Value,
    Timestamp,
    Headers,
    KafkaHeaders,
    KeyLength,
    ValueLength,
    Commit,
}

/// How each part of a record is shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Deserializers {
    /// For keys.
    pub key: Deserializer,
    /// For values.
    pub value: Deserializer,
    /// For the values of headers.
    pub headers: Deserializer,
}

/// A format, understood.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Format {
    pieces: Vec<Piece>,
    null: Vec<u8>,
    deserializers: Deserializers,
    decoder: Option<Rc<Decoder>>,
}

impl Format {
    /// Understands `text`; null keys and values will print as `null`.
    pub(crate) fn parse(text: &str, null: &str) -> Outcome<Self> {
        let mut pieces = Vec::new();
        let mut literal = Vec::new();
        let mut rest = text.chars();
        while let Some(next) = rest.next() {
            match next {
                '%' => match placeholder(rest.next())? {
                    Piece::Text(text) => literal.extend(text),
                    piece => {
                        push_text(&mut pieces, &mut literal);
                        pieces.push(piece);
                    }
                },
                '\\' => literal.push(escape(&mut rest)?),
                other => literal.extend(other.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        push_text(&mut pieces, &mut literal);
        Ok(Self {
            pieces,
            null: null.as_bytes().to_vec(),
            deserializers: Deserializers::default(),
            decoder: None,
        })
    }

    /// The same format with other deserializers.
    pub(crate) fn with(self, deserializers: Deserializers) -> Self {
        Self { deserializers, ..self }
    }

    /// The same format, in which keys and values with a schema are JSON.
    pub(crate) fn decoding(self, decoder: Decoder) -> Self {
        Self { decoder: Some(Rc::new(decoder)), ..self }
    }

    /// The one for records of `__consumer_offsets`.
    pub(crate) fn commits() -> Self {
        Self {
            pieces: vec![Piece::Commit],
            null: Vec::new(),
            deserializers: Deserializers::default(),
            decoder: None,
        }
    }

    /// Adds `record` to `out`, formatted. If a deserializer fails, adds nothing and says why.
    pub(crate) fn print(
        &self,
        record: &RecordView<'_>,
        delivery_count: Option<i16>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let start = out.len();
        self.print_pieces(record, delivery_count, out).map_err(|reason| {
            out.truncate(start);
            let RecordView { topic, partition, offset, .. } = record;
            format!("cannot print offset {offset} of {topic}-{partition}: {reason}")
        })
    }

    fn print_pieces(
        &self,
        record: &RecordView<'_>,
        delivery_count: Option<i16>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        for piece in &self.pieces {
            match piece {
                Piece::Text(text) => out.extend_from_slice(text),
                Piece::Topic => out.extend_from_slice(record.topic.as_bytes()),
                Piece::Partition => number(record.partition, out),
                Piece::Offset => number(record.offset, out),
                Piece::DeliveryCount => match delivery_count {
                    Some(count) => number(count, out),
                    None => out.extend_from_slice(b"NOT_PRESENT"),
                },
                Piece::Timestamp => number(record.timestamp_ms, out),
                Piece::Key => match self.decoder.as_ref().map_or(Ok(None), |it| it.key(record))? {
                    Some(json) => out.extend_from_slice(json.as_bytes()),
                    None => self.field(self.deserializers.key, record.key, out)?,
                },
                Piece::Value => {
                    match self.decoder.as_ref().map_or(Ok(None), |it| it.value(record))? {
                        Some(json) => out.extend_from_slice(json.as_bytes()),
                        None => self.field(self.deserializers.value, record.value, out)?,
                    }
                }
                Piece::KeyLength => length(record.key, out),
                Piece::ValueLength => length(record.value, out),
                Piece::Commit => super::commits::print(record, out),
                Piece::Headers => self.headers(record, b'=', out)?,
                Piece::KafkaHeaders if record.headers.len() == 0 => {
                    out.extend_from_slice(b"NO_HEADERS");
                }
                Piece::KafkaHeaders => self.headers(record, b':', out)?,
            }
        }
        Ok(())
    }

    fn field(
        &self,
        deserializer: Deserializer,
        bytes: Option<&[u8]>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        match bytes {
            Some(bytes) => deserializer.print(bytes, out),
            None => Deserializer::Raw.print(&self.null, out),
        }
    }

    fn headers(
        &self,
        record: &RecordView<'_>,
        between: u8,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        for (index, (name, value)) in record.headers.enumerate() {
            if index > 0 {
                out.push(b',');
            }
            out.extend_from_slice(name);
            out.push(between);
            self.field(self.deserializers.headers, value, out)?;
        }
        Ok(())
    }
}

fn placeholder(letter: Option<char>) -> Outcome<Piece> {
    Ok(match letter {
        Some('t') => Piece::Topic,
        Some('p') => Piece::Partition,
        Some('o') => Piece::Offset,
        Some('d') => Piece::DeliveryCount,
        Some('k') => Piece::Key,
        Some('v' | 's') => Piece::Value,
        Some('T') => Piece::Timestamp,
        Some('h') => Piece::Headers,
        Some('H') => Piece::KafkaHeaders,
        Some('K') => Piece::KeyLength,
        Some('S') => Piece::ValueLength,
        Some('%') => Piece::Text(b"%".to_vec()),
        Some(other) => {
            return Err(Failure::line(format!(
                "--format: unknown placeholder %{other}; use %t %p %o %k %v %T %h %H %K %S %d or %%"
            )));
        }
        None => {
            return Err(Failure::line(
                "--format ends with a single %; write %% for a percent sign",
            ));
        }
    })
}

fn escape(rest: &mut std::str::Chars<'_>) -> Outcome<u8> {
    Ok(match rest.next() {
        Some('n') => b'\n',
        Some('t') => b'\t',
        Some('r') => b'\r',
        Some('0') => 0,
        Some('\\') => b'\\',
        Some('x') => {
            let digits: String = rest.by_ref().take(2).collect();
            u8::from_str_radix(&digits, 16).map_err(|_| {
                Failure::line(format!("--format: \\x{digits} is not a hex byte such as \\x41"))
            })?
        }
        other => {
            let shown = other.map(String::from).unwrap_or_default();
            let message =
                format!("--format: unknown escape \\{shown}; use \\n \\t \\r \\0 \\xNN or \\\\");
            return Err(Failure::line(message));
        }
    })
}

fn push_text(pieces: &mut Vec<Piece>, literal: &mut Vec<u8>) {
    if !literal.is_empty() {
        pieces.push(Piece::Text(std::mem::take(literal)));
    }
}

fn number(value: impl std::fmt::Display, out: &mut Vec<u8>) {
    let _a_vector_takes_all = write!(out, "{value}");
}

fn length(field: Option<&[u8]>, out: &mut Vec<u8>) {
    match field {
        Some(bytes) => number(bytes.len(), out),
        None => out.extend_from_slice(b"-1"),
    }
}

#[cfg(test)]
mod tests {
    use millrace_engine::batch::{BatchBuilder, BatchOptions, HEADER_BYTES, NewRecord, Records};

    use super::*;

    fn printed(format: &str, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let mut builder = BatchBuilder::new();
        let headers: &[(&[u8], Option<&[u8]>)] = &[(b"a", Some(b"1")), (b"b", None)];
        builder.push(&NewRecord { timestamp_ms: 5, key, value, headers }).expect("small");
        let mut bytes = Vec::new();
        let header = builder.finish(&BatchOptions::default(), &mut bytes).expect("a record");
        let mut records = Records::new(&header, &bytes[HEADER_BYTES..]);
        let record = records.next().expect("one").expect("sound");
        let view = RecordView {
            topic: "t",
            partition: 3,
            offset: 42,
            timestamp_ms: 5,
            key: record.key,
            value: record.value,
            headers: record.headers,
        };
        let mut out = Vec::new();
        Format::parse(format, "NULL")
            .expect("a good format")
            .print(&view, None, &mut out)
            .expect("raw");
        String::from_utf8(out).expect("text")
    }

    #[test]
    fn prints_what_the_letters_say() {
        let all = r"%t-%p@%o %k=%v (%K,%S) %T %h %H 100%%\x21\n";
        assert_eq!(
            printed(all, Some(b"key"), Some(b"value")),
            "t-3@42 key=value (3,5) 5 a=1,b=NULL a:1,b:NULL 100%!\n"
        );
    }

    #[test]
    fn null_is_told_from_empty() {
        assert_eq!(printed("%k|%v|%K|%S", None, Some(b"")), "NULL||-1|0");
    }

    #[test]
    fn says_what_there_is_when_a_letter_is_unknown() {
        for bad in ["%q", "%", r"\q", r"\xzz"] {
            assert!(Format::parse(bad, "").is_err(), "{bad}");
        }
    }
}
