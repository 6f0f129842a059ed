//! Tables as Kafka's tools print them: an empty line, names, rows, columns side by side. Scripts
//! cut them at the spaces, so an empty cell is a dash.

use millrace_engine::text::escape_controls;

use crate::{failure::Outcome, output::Output};

/// What stands in a cell that has no value.
pub(crate) const NOTHING: &str = "-";

/// A table that is being filled.
#[derive(Debug)]
pub(crate) struct Table {
    widths: Vec<usize>,
    rows: Vec<Vec<String>>,
}

impl Table {
    /// One with these columns, each with its least width.
    pub(crate) fn new(columns: &[(&str, usize)]) -> Self {
        let mut table =
            Self { widths: columns.iter().map(|(_, width)| *width).collect(), rows: Vec::new() };
        table.row(columns.iter().map(|(name, _)| (*name).to_owned()).collect());
        table
    }

    /// Adds a row, with a cell for each column. Control characters are escaped.
    pub(crate) fn row(&mut self, cells: Vec<String>) {
        let cells: Vec<String> = cells
            .into_iter()
            .map(|cell| {
                if cell.is_empty() {
                    NOTHING.to_owned()
                } else {
                    escape_controls(&cell).into_owned()
                }
            })
            .collect();
        for (width, cell) in self.widths.iter_mut().zip(&cells) {
            *width = (*width).max(cell.chars().count());
        }
        self.rows.push(cells);
    }

    /// Whether it has no row.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.len() == 1
    }

    /// Prints it.
    pub(crate) fn print(&self, output: &mut Output) -> Outcome {
        output.line("")?;
        self.print_lines(output)
    }

    /// As [`Table::print_lines`], if it is all that a command prints.
    pub(crate) fn print_alone(&self) -> Outcome {
        let mut output = Output::new();
        self.print_lines(&mut output)?;
        output.flush()
    }

    /// Prints it without the empty line in front.
    pub(crate) fn print_lines(&self, output: &mut Output) -> Outcome {
        self.lines().iter().try_for_each(|line| output.line(line))
    }

    fn lines(&self) -> Vec<String> {
        let line = |cells: &Vec<String>| {
            let cells = cells.iter().zip(&self.widths);
            let padded: Vec<String> =
                cells.map(|(cell, &width)| format!("{cell:<width$}")).collect();
            padded.join(" ").trim_end().to_owned()
        };
        self.rows.iter().map(line).collect()
    }
}

/// A value as a cell; a dash where there is none.
pub(crate) fn cell<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| NOTHING.to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_longest_cell() {
        let mut table = Table::new(&[("GROUP", 7), ("LAG", 0), ("HOST", 10)]);
        assert!(table.is_empty());
        table.row(vec!["a-longer-one".to_owned(), cell(Some(5)), String::new()]);
        assert_eq!(table.lines(), ["GROUP        LAG HOST", "a-longer-one 5   -"]);
    }
}
