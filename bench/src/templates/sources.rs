//! The texts that the flags of a load give for its records: their own, or those of files.

use std::path::Path;

use millrace_base::text::{self, FileKind, escape_controls};
use millrace_client::error::{ClientError, Result};

use super::{table::Table, template::columns};
use crate::{
    csv_rows::Separator,
    scenario::{Place, Scenario},
    settings::setting,
};

/// The template of a key or a header that only carries the unique value.
const UNIQUE: &str = "{{uuid}}";

/// How the name of a template's file may end.
const EXTENSIONS: [&str; 7] = ["json", "txt", "xml", "tmpl", "tpl", "template", "mustache"];

/// A template's text, and what an error calls it.
pub(crate) struct Source {
    origin: String,
    pub(crate) text: String,
}

pub(crate) fn refusal(origin: &str, cause: &str) -> ClientError {
    ClientError::invalid(escape_controls(&format!("{origin}: {cause}")))
}

impl Source {
    /// `given` is the text itself, or a file's name, which may follow an `@`.
    fn of_flag(flag: &str, given: &str) -> Result<Option<Self>> {
        let is_named = !given.contains(['{', '"', '<'])
            && (given.contains('/') || EXTENSIONS.iter().any(|it| text::has_extension(given, it)));
        let is_file = is_named || Path::new(given).is_file();
        let Some(file) = given.strip_prefix('@').or(is_file.then_some(given)) else {
            let own = || Self { origin: flag.to_owned(), text: given.to_owned() };
            return Ok((!given.is_empty()).then(own));
        };
        let text = read(flag, file, FileKind::Payload)?;
        let text = text.trim_end_matches('\n').to_owned();
        Ok(Some(Self { origin: format!("{flag} {file}"), text }))
    }

    fn unique() -> Self {
        Self { origin: "--match".to_owned(), text: UNIQUE.to_owned() }
    }

    pub(crate) fn refusal(&self, cause: &str) -> ClientError {
        refusal(&self.origin, cause)
    }
}

fn read(flag: &str, file: &str, kind: FileKind) -> Result<String> {
    text::read(Path::new(file), kind).map_err(|it| ClientError::invalid(format!("{flag} {it}")))
}

/// All templates of a load, and the columns that they name.
pub(crate) struct Sources {
    pub(crate) key: Option<Source>,
    pub(crate) value: Option<Source>,
    pub(crate) headers: Vec<(String, Source)>,
    pub(crate) table: Table,
}

impl Sources {
    /// Adds the key or the header that is to be `unique`, unless the load has its own.
    pub(crate) fn read(load: &Scenario, unique: Option<&Place>) -> Result<Self> {
        let needs_key = unique == Some(&Place::Key) && load.key_schema.is_empty();
        let key = Source::of_flag("--key-template", &load.key_template)?;
        let key = key.or(needs_key.then(Source::unique));
        let value = Source::of_flag("--value-template", &load.value_template)?;
        let mut headers = Vec::new();
        for header in &load.header {
            let (name, text) = setting("--header", header)?;
            let source = Source { origin: format!("--header {name}"), text: text.to_owned() };
            headers.push((name.to_owned(), source));
        }
        if let Some(Place::Header(name)) = unique
            && headers.iter().all(|it| it.0 != *name)
        {
            headers.push((name.clone(), Source::unique()));
        }
        let mut wanted = Vec::new();
        for source in key.iter().chain(&value).chain(headers.iter().map(|it| &it.1)) {
            wanted.extend(columns(&source.text).map_err(|why| source.refusal(&why))?);
        }
        wanted.sort_unstable();
        wanted.dedup();
        Ok(Self { key, value, headers, table: table(load, &wanted)? })
    }
}

fn table(load: &Scenario, wanted: &[String]) -> Result<Table> {
    let file = load.csv_file.as_str();
    let separator = match load.csv_separator.as_str() {
        "" => Separator::COMMA,
        name => name.parse().map_err(|why: String| refusal("--csv-separator", &why))?,
    };
    let wanted = Vec::from_iter(wanted.iter().map(String::as_str));
    match (file, wanted.first()) {
        ("", None) => Ok(Table::default()),
        ("", Some(name)) => Err(refusal(&format!("{{{{csv {name}}}}}"), "pass --csv-file FILE")),
        (_, None) => Err(refusal("--csv-file", "no template has a column, such as {{csv NAME}}")),
        _ => Table::parse(&read("--csv-file", file, FileKind::Csv)?, separator, &wanted)
            .map_err(|why| refusal(&format!("--csv-file {file}"), &why)),
    }
}
