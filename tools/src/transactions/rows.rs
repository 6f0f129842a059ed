//! Results as JSON, or as the tab-separated tables of `kafka-transactions.sh`.

use millrace_engine::text::escape_controls;
use serde_json::Value;

use crate::{failure::Outcome, json::Json, output::Output};

/// A column's name in the table and its key in JSON.
pub(crate) type Column = (&'static str, &'static str);

/// Prints `rows` as a table, or as a JSON array of objects.
pub(crate) fn print<const N: usize>(
    columns: [Column; N],
    rows: Vec<[Json; N]>,
    json: bool,
) -> Outcome {
    if json {
        return rows.into_iter().map(|row| object(columns, row)).collect::<Json>().print();
    }
    let mut output = Output::new();
    lines(columns, &rows).iter().try_for_each(|line| output.line(line))?;
    output.flush()
}

/// One row as a JSON object.
pub(crate) fn object<const N: usize>(columns: [Column; N], row: [Json; N]) -> Json {
    Json::Object(columns.iter().map(|(_, key)| *key).zip(row).collect())
}

/// As in Kafka, every cell is padded to its column's width and followed by a tab.
fn lines<const N: usize>(columns: [Column; N], rows: &[[Json; N]]) -> Vec<String> {
    let mut table = vec![columns.map(|(name, _)| name.to_owned())];
    table.extend(rows.iter().map(|row| row.each_ref().map(cell)));
    let width = |at: usize| table.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..N).map(width).collect();
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:<width$}\t"));
        cells.collect::<Vec<_>>().concat()
    };
    table.iter().map(line).collect()
}

fn cell(value: &Json) -> String {
    match value {
        Json::Plain(Value::Null) => "None".to_owned(),
        Json::Plain(Value::String(text)) => escape_controls(text).into_owned(),
        Json::List(values) => values.iter().map(cell).collect::<Vec<_>>().join(","),
        // A topic and a partition.
        Json::Object(fields) => fields.iter().map(|it| cell(&it.1)).collect::<Vec<_>>().join("-"),
        Json::Plain(_) => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_padded_and_a_tab_in_a_name_is_escaped() {
        let lines = lines([("Id", "id"), ("Start", "start")], &[["a\tb".into(), Json::NULL]]);
        assert_eq!(lines, ["Id  \tStart\t", "a\\tb\tNone \t"]);
    }
}
