//! The columns of a CSV file, as a script writes it or a spreadsheet saves it.
//!
//! The header is the first row that has all wanted columns, which also decides the separator.

use crate::quantity::Parsed;

const SEPARATORS: [u8; 4] = *b",;\t|";

/// The header is looked for in so many rows.
const TITLE_ROWS_MAX: usize = 20;

/// The wanted columns of the rows after the header. There is at least one row.
#[derive(Debug, Default)]
pub struct Table {
    names: Vec<String>,
    rows: Vec<Row>,
}

#[derive(Debug)]
struct Row {
    line: usize,
    cells: Vec<String>,
}

impl Table {
    /// An error may start with `line N`, and quotes no cell but those of the header.
    pub fn parse(text: &str, wanted: &[&str]) -> Parsed<Self> {
        let header_of = |separator: u8| {
            let mut top = rows(text, separator).take(TITLE_ROWS_MAX).flatten();
            let header = top.find(|it| places(&it.cells, wanted).is_some())?;
            Some((separator, header))
        };
        let mut headers: Vec<(u8, Row)> = SEPARATORS.into_iter().filter_map(header_of).collect();
        // A single column has no separator in its header, so each is tried.
        let widest = headers.iter().map(|it| it.1.cells.len()).max();
        headers.retain(|it| Some(it.1.cells.len()) == widest);
        let tables = headers.iter().map(|it| Self::below(&it.1, rows(text, it.0), wanted));
        tables.reduce(|first, next| first.or_else(|why| next.or(Err(why)))).unwrap_or_else(|| {
            let first = text.lines().find(|it| !it.trim().is_empty()).unwrap_or_default();
            let wanted = wanted.join(", ");
            Err(format!("no header has the columns {wanted}; the file starts with {first:.100}"))
        })
    }

    fn below(
        header: &Row,
        all: impl Iterator<Item = Parsed<Row>>,
        wanted: &[&str],
    ) -> Parsed<Self> {
        let places = places(&header.cells, wanted).unwrap_or_default();
        let is_twice = |at: &&usize| header.cells[**at + 1..].contains(&header.cells[**at]);
        if let Some(at) = places.iter().find(is_twice) {
            let name = &header.cells[*at];
            return Err(format!("line {}: two columns are called {name}; rename one", header.line));
        }
        let mut rows = Vec::new();
        for row in all {
            let Row { line, cells } = row?;
            // Files that were joined repeat their header.
            if line <= header.line || cells == header.cells {
                continue;
            }
            if cells.iter().skip(header.cells.len()).any(|it| !it.is_empty()) {
                return Err(format!(
                    "line {line}: the row has more cells than the header; put a cell that has the \
                     separator in quotes, without a space before them"
                ));
            }
            let cells = places.iter().map(|at| cells.get(*at).cloned()).collect::<Option<_>>();
            let short = || format!("line {line}: the row has fewer cells than the header");
            rows.push(Row { line, cells: cells.ok_or_else(short)? });
        }
        if rows.is_empty() {
            return Err("the file has no row below its header".to_owned());
        }
        Ok(Self { names: wanted.iter().map(|it| (*it).to_owned()).collect(), rows })
    }

    /// Each cell of a wanted column, with its line.
    pub fn column(&self, name: &str) -> impl Iterator<Item = (usize, &str)> {
        let at = self.names.iter().position(|it| it == name);
        self.rows.iter().filter_map(move |row| Some((row.line, row.cells[at?].as_str())))
    }

    /// The line of the row that the record with `index` gets.
    pub fn line_of(&self, index: usize) -> Option<usize> {
        Some(self.rows[index.checked_rem(self.rows.len())?].line)
    }
}

/// Where `header` has each of the `wanted` columns. Case counts only between namesakes.
fn places(header: &[String], wanted: &[&str]) -> Option<Vec<usize>> {
    let place = |name: &&str| {
        let similar = || header.iter().position(|it| it.to_lowercase() == name.to_lowercase());
        header.iter().position(|it| it == name).or_else(similar)
    };
    wanted.iter().map(place).collect()
}

/// The rows that have any text.
fn rows(text: &str, separator: u8) -> impl Iterator<Item = Parsed<Row>> {
    let mut builder = csv::ReaderBuilder::new();
    builder.has_headers(false).flexible(true).delimiter(separator);
    let mut reader = builder.from_reader(text.as_bytes());
    let mut record = csv::StringRecord::new();
    let mut next_line = 1;
    let all = std::iter::from_fn(move || {
        let from = usize::try_from(reader.position().byte()).ok()?;
        reader.read_record(&mut record).ok().filter(|is_read| *is_read)?;
        let source = text.get(from..usize::try_from(reader.position().byte()).ok()?)?;
        let line = next_line + source.bytes().take_while(|it| *it == b'\n').count();
        next_line += source.matches('\n').count();
        // Otherwise the rest of the file would silently become one cell.
        if record.as_slice().contains('\n') && source.matches('"').count() % 2 == 1 {
            return Some(Err(format!("line {line}: a quote is not closed")));
        }
        Some(Ok(Row { line, cells: record.iter().map(cell).collect() }))
    });
    all.filter(|row| !row.as_ref().is_ok_and(|it| it.cells.iter().all(String::is_empty)))
}

/// The reader leaves quotes that follow a space in place.
fn cell(field: &str) -> String {
    let inner = field.trim().strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    let inner = inner.filter(|_| field.starts_with(' '));
    inner.map_or_else(|| field.trim().to_owned(), |it| it.replace("\"\"", "\""))
}
