//! The rows of a CSV file, as a script writes it or a spreadsheet saves it.

use std::str::FromStr;

use crate::quantity::Parsed;

/// The separators, each with its name for `--csv-separator`.
const SEPARATORS: [(u8, &str); 4] = [(b',', ","), (b';', ";"), (b'\t', "tab"), (b'|', "|")];

/// The value of `--csv-separator`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Separator(u8);

impl FromStr for Separator {
    type Err = String;

    fn from_str(text: &str) -> Parsed<Self> {
        let found = SEPARATORS.iter().find(|it| it.1 == text || [it.0] == text.as_bytes());
        found.map(|it| Self(it.0)).ok_or_else(|| "expected ',', ';', '|' or tab".to_owned())
    }
}

impl Separator {
    /// The default.
    pub const COMMA: Self = Self(b',');

    /// The end of a message about `text`, if that has another separator.
    #[must_use]
    pub fn advice(self, text: &str) -> Option<String> {
        let mut others = SEPARATORS.iter().rev().filter(|it| it.0 != self.0);
        let (_, name) = others.find(|it| text.as_bytes().contains(&it.0))?;
        Some(format!("; if the file's separator is '{name}', pass --csv-separator '{name}'"))
    }
}

/// A row that has at least one cell with text.
#[derive(Clone, Debug)]
pub struct Row {
    /// The line that it starts on, from 1.
    pub line: u64,
    /// Its cells. Spaces around a cell are kept only inside quotes.
    pub cells: Vec<String>,
}

/// The rows of `text`, whose lines end in LF. An error starts with `line N`.
pub fn rows(text: &str, separator: Separator) -> impl Iterator<Item = Parsed<Row>> {
    let mut builder = csv::ReaderBuilder::new();
    builder.has_headers(false).flexible(true).delimiter(separator.0);
    let mut reader = builder.from_reader(text.as_bytes());
    let mut record = csv::StringRecord::new();
    let all = std::iter::from_fn(move || {
        let start = reader.position().clone();
        // Text in memory, with any number of cells, gives no error.
        reader.read_record(&mut record).ok().filter(|is_read| *is_read)?;
        let [from, to] = [&start, reader.position()].map(|it| usize::try_from(it.byte()));
        let source = text.get(from.ok()?..to.ok()?).unwrap_or_default();
        // The reader's position is before the empty lines that it skips.
        let line = start.line() + source.bytes().take_while(|it| *it == b'\n').count() as u64;
        // Otherwise the rest of the file would silently become one cell.
        if record.as_slice().contains('\n') && source.matches('"').count() % 2 == 1 {
            return Some(Err(format!("line {line}: a quote is not closed")));
        }
        Some(Ok(Row { line, cells: record.iter().map(|it| cell(it, source)).collect() }))
    });
    all.filter(|row| !row.as_ref().is_ok_and(|it| it.cells.iter().all(|it| it.trim().is_empty())))
}

/// The text of one `field` of the row `source`.
fn cell(field: &str, source: &str) -> String {
    let trimmed = field.trim();
    if trimmed == field || source.contains(&quoted(field)) {
        return field.to_owned();
    }
    // The reader leaves quotes that follow a space in place.
    let inner = trimmed.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    inner.map_or_else(|| trimmed.to_owned(), |inner| inner.replace("\"\"", "\""))
}

/// `text` as a cell in quotes.
#[must_use]
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\""))
}
