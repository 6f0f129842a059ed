//! Records that an application accepts: from templates, a CSV file and schemas.
//!
//! Such a record has no stamp. Invariant: whatever can be wrong with the templates is refused when
//! they are loaded, so a later error needs to quote no value, and none gets into a result.

mod field;
mod files;
mod identity;
mod numbers;
mod placeholder;
mod schemas;
mod sources;
mod syntax;
mod table;
mod template;

use std::time::{SystemTime, UNIX_EPOCH};

use millrace_base::text::escape_controls;
use millrace_client::{
    consumer::RecordView,
    error::{ClientError, Result},
    registry::Frame,
};

use self::{
    field::{Field, Made},
    placeholder::Draw,
    sources::{Source, Sources, refusal, schema_files},
    table::Table,
    template::{Shared, Template, has_json_syntax},
};
use crate::{
    random::Random,
    scenario::{Format, Path, Place, Scenario},
};

pub(crate) use files::Files;
pub(crate) use identity::Identity;
pub use schemas::{Encoder, Registries, RegistryUrls, Schemas, Step};

/// The least number of records that are made for a check. A load validates one in so many.
const CHECKED: usize = 100;

/// The name of the random number that makes a record a tombstone. No placeholder has it.
const TOMBSTONE: u64 = u64::MAX;

/// The error names the part of the record that failed, and may quote its values.
type Filled = std::result::Result<(), (&'static str, String)>;

/// How the keys, values and headers of a load are made.
#[derive(Debug)]
pub(crate) struct Templates {
    key: Option<Field>,
    value: Option<Field>,
    headers: Vec<(String, Field)>,
    /// The schema of the replies' values, and whether they start with an ID.
    of_replies: Option<(Box<dyn Encoder>, bool)>,
    /// The share of records without a value.
    tombstones: f64,
    seed: u64,
    files: Files,
}

/// One record. A key or a value is `None` if the load has no template for it.
#[derive(Debug, Default)]
pub(crate) struct Record {
    key: Option<Made>,
    value: Option<Made>,
    headers: Vec<Made>,
    /// Whether it is sent without its value.
    pub(crate) is_tombstone: bool,
}

impl Record {
    pub(crate) fn key(&self) -> Option<&[u8]> {
        self.key.as_ref().map(Made::bytes)
    }

    pub(crate) fn value(&self) -> Option<&[u8]> {
        self.value.as_ref().map(Made::bytes)
    }
}

fn draw(identity: Identity, seed: u64, index: u64) -> Draw {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let seed = Random::new(seed).bits() ^ index;
    let is_validated = index.is_multiple_of(CHECKED as u64);
    Draw { identity, index, now, seed, random: Random::new(seed), is_check: false, is_validated }
}

/// The `part` that is `key` or `value`, from its template and its schema. A generated one is
/// `unique` there.
fn field(
    (part, source): (&str, Option<&Source>),
    encoder: Option<Box<dyn Encoder>>,
    unique: Option<&Path>,
    shared: &Shared,
) -> Result<Option<Field>> {
    let draw = &mut draw(Identity::fresh(), 0, 0);
    let Some(source @ Source { text, format, .. }) = source else {
        return Ok(encoder.map(|it| Field::invented(it, unique, draw)));
    };
    let plain = || Template::plain(text, shared);
    let field = match (encoder, format) {
        (Some(it), _) => {
            Template::json(text, shared, Some(&*it), draw).map(|json| Field::Encoded(json, it))
        }
        (None, Format::Json) => Template::json(text, shared, None, draw).map(Field::Json),
        (None, Format::Long) => plain().map(|it| Field::Integer(it, 8)),
        (None, Format::Int) => plain().map(|it| Field::Integer(it, 4)),
        // It never falls back to text, in which nothing would be escaped.
        (None, Format::Auto) if has_json_syntax(text) == Ok(true) => {
            let advice = |why| format!("{why}; if it is no JSON, pass --{part}-format text");
            Template::json(text, shared, None, draw).map(Field::Json).map_err(advice)
        }
        (None, Format::Auto | Format::Text) => plain().map(Field::Text),
    };
    field.map(Some).map_err(|why| source.refusal(&why))
}

/// The schema that `flag` names by its `subject`, or that its flag for `files` names.
fn encoder(
    (schemas, sources): (Option<&dyn Schemas>, &mut Files),
    flag: &str,
    [subject, files, message]: [&str; 3],
    id: i32,
) -> Result<Option<Box<dyn Encoder>>> {
    let message = Some(message).filter(|it| !it.is_empty());
    let schemas = schemas.ok_or_else(|| "no schema registry is set".to_owned());
    let (origin, found) = match (subject, files) {
        ("", "") => return Ok(None),
        (_, "") => {
            let advice = if std::path::Path::new(subject).is_file() {
                format!("; for a local file, pass {flag}-file")
            } else {
                String::new()
            };
            let found = schemas.and_then(|it| it.encoder(subject, message));
            (format!("{flag} {subject}"), found.map_err(|why| why + &advice))
        }
        _ => {
            let texts = schema_files(&format!("{flag}-file"), files, sources)?;
            let id = Some(id).filter(|it| *it > 0);
            let found = schemas.and_then(|it| it.encoder_of_files(&texts, message, id));
            (format!("{flag}-file {files}"), found)
        }
    };
    found.map(Some).map_err(|why| refusal(&origin, &why))
}

impl Templates {
    /// Reads the files and schemas of `load`, and checks that they give valid records.
    pub(crate) fn load(load: &Scenario, schemas: Option<&dyn Schemas>) -> Result<Self> {
        Self::of_files(load, schemas, Files::local())
    }

    /// The same from the `files` that another process has read.
    pub(crate) fn of_files(
        load: &Scenario,
        schemas: Option<&dyn Schemas>,
        mut files: Files,
    ) -> Result<Self> {
        let unique = load.match_places()?.map(|it| it.0);
        let Sources { key, value, headers, shared } =
            Sources::read(load, unique.as_ref(), &mut files)?;
        let of_key = [&*load.key_schema, &load.key_schema_file, ""];
        let key_encoder =
            encoder((schemas, &mut files), "--key-schema", of_key, load.key_schema_id)?;
        let of_value = [&*load.schema, &load.schema_file, &load.message];
        let value_encoder = encoder((schemas, &mut files), "--schema", of_value, load.schema_id)?;
        let has_id = !load.schema.is_empty() || load.schema_id > 0;
        let of_replies = ["", &load.reply_schema_file, &load.reply_message];
        let of_replies =
            encoder((schemas, &mut files), "--reply-schema", of_replies, has_id.into())?;
        let whole_key = (unique == Some(Place::Key)).then(Path::default);
        let path = if let Some(Place::Field(path)) = &unique { Some(path) } else { None };
        let header = |(name, source): (String, Source)| {
            let template = Template::plain(&source.text, &shared);
            Ok((name, Field::Text(template.map_err(|why| source.refusal(&why))?)))
        };
        let templates = Self {
            key: field(("key", key.as_ref()), key_encoder, whole_key.as_ref(), &shared)?,
            value: field(("value", value.as_ref()), value_encoder, path, &shared)?,
            headers: headers.into_iter().map(header).collect::<Result<_>>()?,
            of_replies: of_replies.map(|it| (it, has_id)),
            tombstones: load.tombstones,
            seed: load.seed,
            files,
        };
        templates.check(unique.as_ref(), &shared.table).map(|()| templates)
    }

    /// Makes a record for each choice and each row, and the first ones of the load. It finds the
    /// `unique` value of each again.
    fn check(&self, unique: Option<&Place>, table: &Table) -> Result<()> {
        let cases = self.key.iter().chain(&self.value).map(Field::cases).fold(CHECKED, usize::max);
        let identity = Identity::fresh();
        let mut record = Record::default();
        let of_load = (0..CHECKED).map(|index| (index, false));
        for (index, is_check) in (0..cases).map(|index| (index, true)).chain(of_load) {
            let draw = draw(identity, self.seed, index as u64);
            let draw = Draw { is_check, is_validated: true, ..draw };
            self.fill(draw, &mut record).map_err(|(part, why)| {
                let row = table.line_of(index).map(|it| format!(" with line {it} of --csv-file"));
                refusal(&format!("the {part}{} cannot be encoded", row.unwrap_or_default()), &why)
            })?;
            let Some(place) = unique else { continue };
            let found = self.text_at(place, &record).and_then(|it| identity.find(it.as_bytes()));
            if found != Some(index as u64) {
                let place = match place {
                    Place::Key => "key",
                    Place::Header(_) => "header of --match",
                    Place::Field(_) => "field of --match",
                };
                return Err(ClientError::invalid(format!(
                    "the {place} has no unique value, so replies could not be told apart; put \
                     {{{{uuid}}}} or {{{{id}}}} in it, or choose another --match"
                )));
            }
        }
        Ok(())
    }

    fn text_at(&self, place: &Place, record: &Record) -> Option<String> {
        let text = self.part_with(place, record)?;
        if let Place::Field(path) = place {
            path.text_in(text.as_bytes())
        } else {
            Some(text.into())
        }
    }

    /// The key, the header or the value of `record` that has `place`, before it was encoded.
    pub(crate) fn part_with<'r>(&self, place: &Place, record: &'r Record) -> Option<&'r str> {
        let made = match place {
            Place::Key => record.key.as_ref(),
            Place::Header(name) => {
                record.headers.get(self.headers.iter().rposition(|it| it.0 == *name)?)
            }
            Place::Field(_) => record.value.as_ref().filter(|_| !record.is_tombstone),
        };
        made.map(Made::text)
    }

    pub(crate) fn files(&self) -> &Files {
        &self.files
    }

    /// The schemas of the keys and of the values.
    pub(crate) fn encoders(&self) -> [Option<&dyn Encoder>; 2] {
        [&self.key, &self.value].map(|field| match field {
            Some(Field::Encoded(_, it) | Field::Invented(it, _)) => Some(&**it),
            _ => None,
        })
    }

    /// The value of `reply` as JSON, if it fits the load's schema for replies.
    pub(crate) fn decode_reply(&self, reply: &RecordView<'_>) -> Option<String> {
        match self.of_replies.as_ref()? {
            (schema, true) => schema.decode(&Frame::of_value(reply)?.data()).ok(),
            (schema, false) => schema.decode(reply.value?).ok(),
        }
    }

    fn fill(&self, mut draw: Draw, record: &mut Record) -> Filled {
        let parts =
            [("key", &self.key, &mut record.key), ("value", &self.value, &mut record.value)];
        for (part, field, made) in parts {
            if let Some(field) = field {
                field.make(&mut draw, made.get_or_insert_default()).map_err(|why| (part, why))?;
            }
        }
        record.is_tombstone = draw.named(TOMBSTONE).random.share() <= self.tombstones;
        record.headers.resize_with(self.headers.len(), Made::default);
        for ((_, field), made) in self.headers.iter().zip(&mut record.headers) {
            field.make(&mut draw, made).map_err(|why| ("header", why))?;
        }
        Ok(())
    }

    /// Makes the record with `index` in the load that has `identity`.
    pub(crate) fn make(&self, identity: Identity, index: u64, record: &mut Record) -> Result<()> {
        self.fill(draw(identity, self.seed, index), record).map_err(|(part, _)| {
            ClientError::invalid(format!("the {part} of record {index} cannot be encoded"))
        })
    }

    /// Whether any part of a record has its ID.
    pub(crate) fn have_id(&self) -> bool {
        let headers = self.headers.iter().map(|it| &it.1);
        self.key.iter().chain(&self.value).chain(headers).any(Field::has_id)
    }

    /// The names and values of the headers of `record`.
    pub(crate) fn headers<'r>(&'r self, record: &'r Record) -> Vec<(&'r [u8], Option<&'r [u8]>)> {
        let named = self.headers.iter().zip(&record.headers);
        named.map(|((name, _), made)| (name.as_bytes(), Some(made.bytes()))).collect()
    }

    fn first(&self, count: usize) -> Result<Vec<Record>> {
        let identity = Identity::fresh();
        let make = |index| {
            let mut record = Record::default();
            self.make(identity, index, &mut record).map(|()| record)
        };
        (0..count as u64).map(make).collect()
    }

    /// Some values, from which their mean size follows.
    pub(crate) fn sample_values(&self) -> Result<Vec<Vec<u8>>> {
        Ok(self.first(CHECKED)?.iter().filter_map(|it| Some(it.value()?.to_vec())).collect())
    }

    /// The first `count` records for a terminal, before they are encoded.
    pub(crate) fn preview(&self, count: usize) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        for (number, record) in (1..).zip(self.first(count)?) {
            lines.push(format!("Record {number}"));
            let names = self.headers.iter().map(|it| format!("header {}", it.0));
            let value = record.value.iter().filter(|_| !record.is_tombstone);
            let parts = (record.key.iter().map(|it| ("key".to_owned(), it)))
                .chain(names.zip(&record.headers))
                .chain(value.map(|it| ("value".to_owned(), it)));
            lines.extend(parts.map(|(name, made)| format!("  {name}: {}", made.text())));
            lines.extend(record.is_tombstone.then(|| "  no value: a tombstone".to_owned()));
        }
        Ok(lines.iter().map(|it| escape_controls(it).into_owned()).collect())
    }
}

#[cfg(test)]
mod tests;
