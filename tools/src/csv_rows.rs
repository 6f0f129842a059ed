//! The rows of a CSV file, as a script writes it or a spreadsheet saves it.

use millrace_engine::text::{csv_cell, csv_cell_text};

/// The separators that are recognized. The first is the default.
const SEPARATORS: [u8; 3] = *b",;\t";

/// The number of rows that decide which separator a file has.
const ROWS_SAMPLED: usize = 20;

/// A row that has at least one cell with text.
#[derive(Debug)]
pub struct Row {
    /// The line that it starts on, from 1.
    pub line: u64,
    /// Its cells, without the empty ones at the end.
    pub cells: Vec<String>,
}

/// `text` as a cell that [`rows`] reads back exactly, and that is no formula to a spreadsheet.
pub fn cell(text: &str) -> String {
    let text = csv_cell(text);
    if text.contains(|it: char| it.is_whitespace() || matches!(it, ',' | ';' | '"' | '\u{feff}')) {
        quoted(&text)
    } else {
        text.into_owned()
    }
}

/// The rows of `text`. Its separator is the one that splits off the most integers.
pub fn rows(text: &str) -> Result<Vec<Row>, String> {
    let integers = |separator: &u8| {
        let rows = split(text, *separator).take(ROWS_SAMPLED).flatten();
        rows.flat_map(|row| row.cells).filter(|cell| cell.parse::<i64>().is_ok()).count()
    };
    // Among equals, `max_by_key` takes the last.
    let separator = SEPARATORS.into_iter().rev().max_by_key(integers).unwrap_or(b',');
    split(text, separator).collect()
}

fn split(text: &str, separator: u8) -> impl Iterator<Item = Result<Row, String>> {
    let mut builder = csv::ReaderBuilder::new();
    builder.has_headers(false).flexible(true).delimiter(separator);
    let mut reader = builder.from_reader(text.as_bytes());
    let mut record = csv::StringRecord::new();
    std::iter::from_fn(move || {
        loop {
            let start = reader.position().clone();
            match reader.read_record(&mut record) {
                Ok(true) => {}
                Ok(false) => return None,
                Err(error) => return Some(Err(error.to_string())),
            }
            let [from, to] = [&start, reader.position()].map(|it| usize::try_from(it.byte()));
            let source = text.get(from.ok()?..to.ok()?).unwrap_or_default();
            // The reader's position is before the empty lines that it skips.
            let empty_lines = source.bytes().take_while(|byte| *byte == b'\n').count();
            let line = start.line() + empty_lines as u64;
            // Otherwise the rest of the file would silently become one cell.
            if record.as_slice().contains('\n') && source.matches('"').count() % 2 == 1 {
                return Some(Err(format!("line {line}: a quote is not closed")));
            }
            let mut cells: Vec<_> = record.iter().map(|field| text_of(field, source)).collect();
            while cells.pop_if(|cell| cell.is_empty()).is_some() {}
            let is_excel_hint = start.byte() == 0 && source.trim().len() <= "sep=;".len();
            if !(cells.is_empty() || is_excel_hint && source.starts_with("sep=")) {
                return Some(Ok(Row { line, cells }));
            }
        }
    })
}

/// The text of one `field` of the row `source`. Spaces count only inside quotes.
fn text_of(field: &str, source: &str) -> String {
    if source.contains(&quoted(field)) {
        return csv_cell_text(field).into_owned();
    }
    // The reader leaves quotes that follow a space in place.
    let field = field.trim();
    let inner = field.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    let field = inner.map_or_else(|| field.to_owned(), |inner| inner.replace("\"\"", "\""));
    csv_cell_text(&field).into_owned()
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\""))
}
