//! Records that an application accepts: from templates, a CSV file and the schemas of a registry.
//!
//! Such a record has no stamp. Invariant: whatever can be wrong with the templates is refused when
//! they are loaded, so a later error needs to quote no value, and none gets into a result.

mod field;
mod identity;
mod placeholder;
mod schemas;
mod sources;
mod table;
mod template;

use std::time::{SystemTime, UNIX_EPOCH};

use millrace_base::text::escape_controls;
use millrace_client::error::{ClientError, Result};

use self::{
    field::{Field, Made},
    placeholder::Draw,
    sources::{Source, Sources, refusal},
    table::Table,
    template::Template,
};
use crate::{
    random::Random,
    scenario::{Path, Place, Scenario},
};

pub(crate) use identity::Identity;
pub use schemas::{Encoder, Schemas};

/// The least number of records that are made for a check.
const CHECKED: usize = 100;

/// The error names the part of the record that failed, and may quote its values.
type Filled = std::result::Result<(), (&'static str, String)>;

/// How the keys, values and headers of a load are made.
#[derive(Debug)]
pub(crate) struct Templates {
    key: Option<Field>,
    value: Option<Field>,
    headers: Vec<(String, Field)>,
    seed: u64,
}

/// One record. A key or a value is `None` if the load has no template for it.
#[derive(Debug, Default)]
pub(crate) struct Record {
    key: Option<Made>,
    value: Option<Made>,
    headers: Vec<Made>,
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
    let random = Random::new(Random::new(seed).bits() ^ index);
    Draw { identity, index, now, random, is_check: false }
}

/// The key or the value, from its template and its schema. A generated one is `unique` there.
fn field(
    source: Option<&Source>,
    encoder: Option<Box<dyn Encoder>>,
    unique: Option<&Path>,
    table: &Table,
) -> Result<Option<Field>> {
    let draw = &mut draw(Identity::fresh(), 0, 0);
    let Some(source) = source else {
        return Ok(encoder.map(|it| Field::invented(it, unique, draw)));
    };
    let field = match encoder {
        Some(it) => Template::json(&source.text, table, draw).map(|json| Field::Encoded(json, it)),
        None => Template::guessed(&source.text, table, draw).map(Field::Text),
    };
    field.map(Some).map_err(|why| source.refusal(&why))
}

impl Templates {
    /// Reads the files and schemas of `load`, and checks that they give valid records.
    pub(crate) fn load(load: &Scenario, schemas: Option<&dyn Schemas>) -> Result<Self> {
        let unique = load.match_places()?.map(|it| it.0);
        let Sources { key, value, headers, table } = Sources::read(load, unique.as_ref())?;
        let encoder = |flag: &str, subject: &str, message: &str| {
            let message = Some(message).filter(|it| !it.is_empty());
            let find = || schemas.ok_or("no schema registry is set")?.encoder(subject, message);
            let found = (!subject.is_empty()).then(find).transpose();
            found.map_err(|why: String| refusal(&format!("{flag} {subject}"), &why))
        };
        let key_encoder = encoder("--key-schema", &load.key_schema, "")?;
        let value_encoder = encoder("--schema", &load.schema, &load.message)?;
        let whole_key = (unique == Some(Place::Key)).then(Path::default);
        let path = if let Some(Place::Field(path)) = &unique { Some(path) } else { None };
        let header = |(name, source): (String, Source)| {
            let template = Template::plain(&source.text, &table);
            Ok((name, Field::Text(template.map_err(|why| source.refusal(&why))?)))
        };
        let templates = Self {
            key: field(key.as_ref(), key_encoder, whole_key.as_ref(), &table)?,
            value: field(value.as_ref(), value_encoder, path, &table)?,
            headers: headers.into_iter().map(header).collect::<Result<_>>()?,
            seed: load.seed,
        };
        templates.check(unique.as_ref(), &table).map(|()| templates)
    }

    /// Makes a record for each choice and each row, and finds its `unique` value again.
    fn check(&self, unique: Option<&Place>, table: &Table) -> Result<()> {
        let cases = self.key.iter().chain(&self.value).map(Field::cases).fold(CHECKED, usize::max);
        let identity = Identity::fresh();
        let mut record = Record::default();
        for index in 0..cases {
            let draw = Draw { is_check: true, ..draw(identity, self.seed, index as u64) };
            self.fill(draw, &mut record).map_err(|(part, why)| {
                let row = table.line_of(index).map(|it| format!(" with line {it} of --csv-file"));
                refusal(
                    &format!("the {part}{} does not fit its schema", row.unwrap_or_default()),
                    &why,
                )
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
        match place {
            Place::Key => Some(record.key.as_ref()?.text().to_owned()),
            Place::Header(name) => {
                let at = self.headers.iter().rposition(|it| it.0 == *name)?;
                Some(record.headers[at].text().to_owned())
            }
            Place::Field(path) => path.text_in(record.value.as_ref()?.text().as_bytes()),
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
        record.headers.resize_with(self.headers.len(), Made::default);
        for ((_, field), made) in self.headers.iter().zip(&mut record.headers) {
            field.make(&mut draw, made).map_err(|why| ("header", why))?;
        }
        Ok(())
    }

    /// Makes the record with `index` in the load that has `identity`.
    pub(crate) fn make(&self, identity: Identity, index: u64, record: &mut Record) -> Result<()> {
        self.fill(draw(identity, self.seed, index), record).map_err(|(part, _)| {
            ClientError::invalid(format!("the {part} of record {index} does not fit its schema"))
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
            let parts = (record.key.iter().map(|it| ("key".to_owned(), it)))
                .chain(names.zip(&record.headers))
                .chain(record.value.iter().map(|it| ("value".to_owned(), it)));
            lines.extend(parts.map(|(name, made)| format!("  {name}: {}", made.text())));
        }
        Ok(lines.iter().map(|it| escape_controls(it).into_owned()).collect())
    }
}

#[cfg(test)]
mod tests;
