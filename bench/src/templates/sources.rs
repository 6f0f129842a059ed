//! The texts that the flags of a load give for its records: their own, or those of files.

use std::path::Path;

use millrace_base::text::{self, FileKind, escape_controls};
use millrace_client::error::{ClientError, Result};

use super::{
    Files,
    syntax::Names,
    table::Table,
    template::{Shared, Template},
};
use crate::{
    csv_rows::Separator,
    scenario::{Format, Place, Scenario},
    settings::setting,
};

/// The extensions that give a template's format.
const FORMATS: [(&str, Format); 3] =
    [("json", Format::Json), ("txt", Format::Text), ("xml", Format::Text)];

/// The extensions that may follow them, as in `order.json.tmpl`.
const SUFFIXES: [&str; 4] = ["tmpl", "tpl", "template", "mustache"];

/// A template's text, and what an error calls it.
pub(crate) struct Source {
    pub(crate) origin: String,
    pub(crate) text: String,
    /// As it is stated, or as the file's name says.
    pub(crate) format: Format,
}

pub(crate) fn refusal(origin: &str, cause: &str) -> ClientError {
    ClientError::invalid(escape_controls(&format!("{origin}: {cause}")))
}

/// The format that the name of a template's file gives.
fn format_of(file: &Path) -> Option<Format> {
    if SUFFIXES.iter().any(|it| text::has_extension(file, it)) {
        return format_of(&file.with_extension("")).or(Some(Format::Auto));
    }
    FORMATS.iter().find(|it| text::has_extension(file, it.0)).map(|it| it.1)
}

impl Source {
    /// `given` is the text itself, or a file's name, which may follow an `@`.
    fn of_flag(flag: &str, given: &str, format: Format, files: &mut Files) -> Result<Option<Self>> {
        let is_named = !given.contains(['{', '"', '<'])
            && (given.contains('/') || format_of(given.as_ref()).is_some());
        let is_file = is_named || files.has(given);
        let Some(file) = given.strip_prefix('@').or(is_file.then_some(given)) else {
            let own = || Self { origin: flag.to_owned(), text: given.to_owned(), format };
            return Ok((!given.is_empty()).then(own));
        };
        let text = files.read(flag, file, FileKind::Payload)?;
        let text = text.trim_end_matches('\n').to_owned();
        let format = format_of(file.as_ref()).filter(|_| format == Format::Auto).unwrap_or(format);
        Ok(Some(Self { origin: format!("{flag} {file}"), text, format }))
    }

    /// The template of a key or a header that only carries the unique value.
    fn unique(format: Format) -> Self {
        let text = if matches!(format, Format::Long | Format::Int) { "{{id}}" } else { "{{uuid}}" };
        Self { origin: "--match".to_owned(), text: text.to_owned(), format }
    }

    pub(crate) fn refusal(&self, cause: &str) -> ClientError {
        refusal(&self.origin, cause)
    }
}

/// All templates of a load, and the names and columns that they share.
pub(crate) struct Sources {
    pub(crate) key: Option<Source>,
    pub(crate) value: Option<Source>,
    pub(crate) headers: Vec<(String, Source)>,
    pub(crate) shared: Shared,
}

impl Sources {
    /// Adds the key or the header that is to be `unique`, unless the load has its own.
    pub(crate) fn read(load: &Scenario, unique: Option<&Place>, files: &mut Files) -> Result<Self> {
        let needs_key = unique == Some(&Place::Key) && !load.has_key_schema();
        let key = Source::of_flag("--key-template", &load.key_template, load.key_format, files)?;
        let key = key.or(needs_key.then(|| Source::unique(load.key_format)));
        let value =
            Source::of_flag("--value-template", &load.value_template, load.value_format, files)?;
        let mut headers = Vec::new();
        for header in &load.header {
            let (name, text) = setting("--header", header)?;
            let origin = format!("--header {name}");
            headers.push((
                name.to_owned(),
                Source { origin, text: text.into(), format: Format::Text },
            ));
        }
        if let Some(Place::Header(name)) = unique
            && headers.iter().all(|it| it.0 != *name)
        {
            headers.push((name.clone(), Source::unique(Format::Text)));
        }
        let all = || key.iter().chain(&value).chain(headers.iter().map(|it| &it.1));
        let mut names = Names::default();
        all().try_for_each(|it| names.add(&it.text).map_err(|why| it.refusal(&why)))?;
        let mut wanted = Vec::new();
        for it in all() {
            wanted.extend(Template::columns(&it.text, &names).map_err(|why| it.refusal(&why))?);
        }
        wanted.sort_unstable();
        wanted.dedup();
        Ok(Self {
            key,
            value,
            headers,
            shared: Shared { names, table: table(load, &wanted, files)? },
        })
    }
}

/// The path and the text of each file in a list with commas.
pub(crate) fn schema_files(
    flag: &str,
    list: &str,
    files: &mut Files,
) -> Result<Vec<(String, String)>> {
    let named = |file: &str| Ok((file.to_owned(), files.read(flag, file, FileKind::Json)?));
    list.split(',').map(str::trim).map(named).collect()
}

fn table(load: &Scenario, wanted: &[String], files: &mut Files) -> Result<Table> {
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
        _ => Table::parse(&files.read("--csv-file", file, FileKind::Csv)?, separator, &wanted)
            .map_err(|why| refusal(&format!("--csv-file {file}"), &why)),
    }
}
