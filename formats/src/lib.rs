//! The schema formats of Millrace's registry: Avro, Protobuf and JSON Schema.
//!
//! It identifies, validates and compares schemas, and turns records into JSON and back. It knows
//! nothing of brokers, and opens no file and no connection. The parsers that it uses can overflow
//! the stack or run for long, so a broker runs it only in a child process: see [`serve`].

mod avro;
mod fields;
mod invention;
mod json_schema;
mod json_tape;
mod json_text;
mod number;
mod protobuf;
mod worker;

use serde::Deserialize;

pub use self::worker::serve;

/// The error is a clause for a person, without a capital letter or a full stop.
pub type Result<T> = std::result::Result<T, String>;

/// A step into a record as JSON: an object's key, or `None` for an array's item.
pub type Step = Option<String>;

/// The most problems that a comparison lists.
const PROBLEMS_MAX: usize = 20;

/// The most words in an [`Identity`].
const WORDS_MAX: usize = 16;

/// A schema with the schemas that it refers to.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Source {
    #[serde(rename = "type")]
    kind: String,
    text: String,
    imports: Vec<Import>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct Import {
    name: String,
    text: String,
}

/// What tells a schema from others of its type with the same references.
#[derive(Debug)]
struct Identity {
    /// It is the same for every spelling.
    canonical: String,
    /// The text to store and to serve.
    text: String,
    /// Names that every spelling contains.
    words: Vec<String>,
}

impl Identity {
    /// Of many `names`, it keeps some from all parts of the schema. Versions differ mostly at the
    /// end, so the last comes first.
    fn new(canonical: String, text: String, names: &[&str]) -> Self {
        let is_plain =
            |name: &&&str| name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
        let step = names.len().div_ceil(WORDS_MAX).max(1);
        let words = names.iter().rev().step_by(step).filter(is_plain).map(|it| (*it).to_owned());
        Self { canonical, text, words: words.collect() }
    }
}

enum Format {
    Avro,
    Json,
    Protobuf,
}

impl Source {
    /// `kind` is `AVRO`, `JSON` or `PROTOBUF`.
    #[must_use]
    pub fn new(kind: &str, text: &str) -> Self {
        Self { kind: kind.to_owned(), text: text.to_owned(), imports: Vec::new() }
    }

    /// Adds a reference under its name. It must come after those that it refers to itself.
    pub fn import(&mut self, name: &str, text: &str) {
        self.imports.push(Import { name: name.to_owned(), text: text.to_owned() });
    }

    fn format(&self) -> Result<Format> {
        match self.kind.as_str() {
            "AVRO" => Ok(Format::Avro),
            "JSON" => Ok(Format::Json),
            "PROTOBUF" => Ok(Format::Protobuf),
            other => Err(format!("the schema type {other} is not supported")),
        }
    }

    /// It takes whatever another registry may have accepted.
    fn identify(&self) -> Result<Identity> {
        match self.format()? {
            Format::Avro => avro::identify(self),
            Format::Json => json_schema::identify(self),
            Format::Protobuf => protobuf::identify(self),
        }
    }

    /// The text that Confluent's registry stores if it is asked to normalize.
    fn normalize(&self) -> Result<String> {
        match self.format()? {
            Format::Avro => avro::normalize(self),
            Format::Json => json_schema::normalize(self),
            Format::Protobuf => protobuf::normalize(self),
        }
    }

    /// The text in the `form` that a request's `format` names.
    fn formatted(&self, form: &str) -> Result<String> {
        match self.format()? {
            Format::Avro => avro::formatted(self, form),
            Format::Json => json_schema::formatted(self),
            Format::Protobuf => protobuf::formatted(self, form),
        }
    }

    /// The strict check of a new schema.
    fn validate(&self) -> Result<()> {
        match self.format()? {
            Format::Avro => avro::validate(self),
            Format::Json => json_schema::Codec::new(self).map(drop),
            Format::Protobuf => protobuf::validate(self),
        }
    }

    /// The same, but the defaults of Avro's fields may be invalid.
    fn validate_without_defaults(&self) -> Result<()> {
        match self.format()? {
            Format::Avro => avro::validate_without_defaults(self),
            Format::Json | Format::Protobuf => self.validate(),
        }
    }

    /// Why a reader with this schema cannot read all that `writer` can write. `is_lenient` is
    /// Confluent's policy `LENIENT`, which concerns only JSON Schema.
    fn problems_reading(&self, writer: &Self, is_lenient: bool) -> Result<Vec<String>> {
        if self.kind != writer.kind {
            return Ok(vec![format!("the type is {}, and the data is {}", self.kind, writer.kind)]);
        }
        let mut problems = match self.format()? {
            Format::Avro => avro::compare(self, writer),
            Format::Json => json_schema::compare(self, writer, is_lenient),
            Format::Protobuf => protobuf::compare(self, writer),
        }?;
        problems.truncate(PROBLEMS_MAX);
        Ok(problems)
    }
}

/// Turns the records of one schema into JSON and back. A record is what follows the schema's ID.
pub struct Codec(Codecs);

enum Codecs {
    Avro(Box<avro::Codec>),
    Json(json_schema::Codec),
    Protobuf(protobuf::Codec),
    /// Reading JSON needs nothing from its schema.
    UncheckedJson,
}

impl Codec {
    /// A codec that decodes.
    pub fn for_reading(source: &Source) -> Result<Self> {
        match source.format()? {
            Format::Json => Ok(Self(Codecs::UncheckedJson)),
            _ => Self::for_writing(source, None),
        }
    }

    /// A codec that also encodes. With Protobuf it writes `message`, or else the first one.
    pub fn for_writing(source: &Source, message: Option<&str>) -> Result<Self> {
        Ok(Self(match (source.format()?, message) {
            (Format::Protobuf, _) => Codecs::Protobuf(protobuf::Codec::new(source, message)?),
            (_, Some(_)) => return Err("only a Protobuf schema has messages".to_owned()),
            (Format::Avro, None) => Codecs::Avro(Box::new(avro::Codec::new(source)?)),
            (Format::Json, None) => Codecs::Json(json_schema::Codec::new(source)?),
        }))
    }

    /// One line of JSON.
    pub fn decode(&self, record: &[u8]) -> Result<String> {
        match &self.0 {
            Codecs::Avro(codec) => codec.decode(record),
            Codecs::Protobuf(codec) => codec.decode(record),
            Codecs::Json(_) | Codecs::UncheckedJson => {
                let text = str::from_utf8(record).map_err(|_| "the record is not UTF-8")?;
                json_text::check(text).map(|()| json_text::minify(text))
            }
        }
    }

    /// A valid record as JSON for [`Codec::encode`], made from the numbers of `random`.
    pub fn invent(&self, random: &mut dyn FnMut() -> u64) -> Result<String> {
        let dice = &mut invention::Dice::new(random);
        match &self.0 {
            Codecs::Avro(codec) => codec.invent(dice),
            Codecs::Protobuf(codec) => codec.invent(dice),
            Codecs::Json(codec) => codec.invent(dice),
            Codecs::UncheckedJson => Err("this codec only reads".to_owned()),
        }
    }

    /// The inverse of [`Codec::decode`].
    pub fn encode(&self, json: &str) -> Result<Vec<u8>> {
        match &self.0 {
            Codecs::Avro(codec) => codec.encode(json),
            Codecs::Protobuf(codec) => codec.encode(json),
            Codecs::Json(codec) => codec.encode(json),
            Codecs::UncheckedJson => Err("this codec only reads".to_owned()),
        }
    }

    /// Whether a record is its JSON, so that [`Codec::encode`] only validates it.
    #[must_use]
    pub fn is_json(&self) -> bool {
        matches!(self.0, Codecs::Json(_) | Codecs::UncheckedJson)
    }

    /// What each record starts with, although its format lacks it: Protobuf's message indexes.
    #[must_use]
    pub fn prefix(&self) -> Vec<u8> {
        if let Codecs::Protobuf(codec) = &self.0 { codec.indexes() } else { Vec::new() }
    }

    /// Whether the field at `path` takes the value `json`, whatever the rest of the record is.
    ///
    /// # Errors
    /// If it certainly does not. `false` may also mean that the rest of the record decides.
    pub fn takes(&self, path: &[Step], json: &str) -> Result<bool> {
        match &self.0 {
            Codecs::Avro(codec) => codec.takes(path, json),
            Codecs::Protobuf(codec) => Ok(codec.takes(path, json)),
            Codecs::Json(codec) => Ok(codec.takes(path, json)),
            Codecs::UncheckedJson => Ok(false),
        }
    }
}

/// `text` without the byte order mark that Windows editors put first.
fn without_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

#[cfg(test)]
mod tests;
