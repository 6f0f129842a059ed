//! The columns of a CSV file, as a script writes it or a spreadsheet saves it.
//!
//! The header is the first row that has all wanted columns.

use crate::{
    csv_rows::{Row, Separator, rows},
    quantity::Parsed,
};

/// The header is looked for in so many rows.
const TITLE_ROWS_MAX: usize = 20;

/// The wanted columns of the rows after the header. There is at least one row.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    names: Vec<String>,
    rows: Vec<Row>,
}

impl Table {
    /// An error may start with `line N`, and quotes no cell but those of the header.
    pub(crate) fn parse(text: &str, separator: Separator, wanted: &[&str]) -> Parsed<Self> {
        let mut all = rows(text, separator).map(|row| row.map(trimmed));
        let mut top = all.by_ref().take(TITLE_ROWS_MAX).flatten();
        let Some((places, header)) = top.find_map(|it| Some((places(&it.cells, wanted)?, it)))
        else {
            let top = Vec::from_iter(text.trim_start().lines().take(TITLE_ROWS_MAX));
            let first = top.first().unwrap_or(&"");
            let advice = top.iter().find_map(|it| separator.advice(it)).unwrap_or_default();
            let wanted = wanted.join(", ");
            return Err(format!(
                "no header has the columns {wanted}; the file starts with {first:.100}{advice}"
            ));
        };
        let is_twice = |at: &&usize| header.cells[**at + 1..].contains(&header.cells[**at]);
        if let Some(at) = places.iter().find(is_twice) {
            let name = &header.cells[*at];
            return Err(format!("line {}: two columns are called {name}; rename one", header.line));
        }
        let mut rows = Vec::new();
        for row in all {
            let Row { line, cells } = row?;
            // Files that were joined repeat their header.
            if cells == header.cells {
                continue;
            }
            if cells.iter().skip(header.cells.len()).any(|it| !it.is_empty()) {
                return Err(format!(
                    "line {line}: the row has more cells than the header; put a cell that has the \
                     separator in quotes, without a space before them, or pass --csv-separator"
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
    pub(crate) fn column(&self, name: &str) -> impl Iterator<Item = (u64, &str)> {
        let at = self.names.iter().position(|it| it == name);
        self.rows.iter().filter_map(move |row| Some((row.line, row.cells[at?].as_str())))
    }

    /// The line of the row that the record with `index` gets.
    pub(crate) fn line_of(&self, index: usize) -> Option<u64> {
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

fn trimmed(row: Row) -> Row {
    Row { cells: row.cells.iter().map(|it| it.trim().to_owned()).collect(), ..row }
}
