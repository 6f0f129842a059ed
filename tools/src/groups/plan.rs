//! Offsets of groups as the CSV of `kafka-consumer-groups.sh`: `topic,partition,offset` of one
//! group, and the group in front where there may be more. A header row may give another order.

use std::{collections::BTreeMap, fmt, path::Path, str::FromStr, sync::Arc};

use millrace_bench::csv_rows::{self, Row, Separator};
use millrace_engine::text::{FileKind, csv_cell, csv_cell_text, escape_controls};

use crate::{
    failure::{Failure, Outcome},
    settings,
};

/// An offset for each partition.
pub(crate) type TargetOffsets = BTreeMap<(Arc<str>, i32), i64>;

/// Those of each group.
pub(crate) type Plan = BTreeMap<String, TargetOffsets>;

const EXPECTED: &str =
    "expected GROUP,TOPIC,PARTITION,OFFSET; GROUP is optional with a single --group";

/// One row of a file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Its line, from 1.
    pub line: u64,
    /// The group's id.
    pub group: String,
    /// Topic and partition.
    pub place: (Arc<str>, i32),
    /// The offset to reset to.
    pub offset: i64,
}

impl fmt::Display for Entry {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { group, place: (topic, partition), .. } = self;
        out.write_str(&escape_controls(&format!("{topic}-{partition} of group {group}")))
    }
}

/// One line.
pub(crate) fn line(group: Option<&str>, topic: &str, partition: i32, offset: i64) -> String {
    let group = group.map(|id| cell(id) + ",").unwrap_or_default();
    format!("{group}{},{partition},{offset}", cell(topic))
}

/// `text` as a cell that [`read`] reads back exactly, and that is no formula to a spreadsheet.
fn cell(text: &str) -> String {
    let text = csv_cell(text);
    let is_special = |it: char| it.is_whitespace() || matches!(it, ',' | ';' | '"' | '\u{feff}');
    if text.contains(is_special) { csv_rows::quoted(&text) } else { text.into_owned() }
}

/// Reads a file, whose lines without a group are of `only_group`.
pub(crate) fn read(
    path: &Path,
    separator: Separator,
    only_group: Option<&str>,
) -> Outcome<Vec<Entry>> {
    let text = settings::read_text("--from-file", path, FileKind::Csv)?;
    parse(&text, separator, only_group).map_err(|reason| {
        Failure::line(escape_controls(&format!("--from-file {}: {reason}", path.display())))
    })
}

fn parse(text: &str, separator: Separator, only_group: Option<&str>) -> Result<Vec<Entry>, String> {
    let rows = csv_rows::rows(text, separator).map(|row| row.map(restored));
    let mut rows = rows.collect::<Result<Vec<_>, _>>()?.into_iter().peekable();
    // Excel's own hint at the separator, such as `sep=;`, is no row.
    rows.next_if(|row| matches!(&row.cells[..], [only] if only.starts_with("sep=")));
    let at = |row: &Row, reason: String| {
        let advice = separator.advice(&row.cells.concat()).unwrap_or_default();
        format!("line {}: {reason}{advice}", row.line)
    };
    let header = rows.next_if(Columns::is_header);
    let header = header.map(|row| Columns::of(&row).map_err(|why| at(&row, why))).transpose()?;
    let (mut entries, mut lines) = (Vec::new(), BTreeMap::new());
    for row in rows {
        let entry = entry(&row, header.as_ref(), only_group).map_err(|why| at(&row, why))?;
        if let Some(first) = lines.insert((entry.group.clone(), entry.place.clone()), row.line) {
            return Err(at(&row, format!("duplicate partition; line {first} also has {entry}")));
        }
        entries.push(entry);
    }
    if entries.is_empty() { Err("the file has no rows of offsets".to_owned()) } else { Ok(entries) }
}

/// The row with the names that [`cell`] was given, and without empty cells at its end.
fn restored(mut row: Row) -> Row {
    while row.cells.pop_if(|cell| cell.is_empty()).is_some() {}
    Row { cells: row.cells.iter().map(|cell| csv_cell_text(cell).into_owned()).collect(), ..row }
}

fn entry(row: &Row, header: Option<&Columns>, only_group: Option<&str>) -> Result<Entry, String> {
    let (group, [topic, partition, offset]) = match header {
        Some(columns) => columns.cells(row)?,
        None => {
            // From the right, since only a group can have a comma in its name.
            let (group, cells) = row.cells.split_last_chunk::<3>().ok_or(EXPECTED)?;
            ((!group.is_empty()).then(|| group.join(",")), cells.each_ref().map(String::as_str))
        }
    };
    let (partition, offset) = (integer("partition", partition)?, integer("offset", offset)?);
    let group = group.or_else(|| only_group.map(str::to_owned)).ok_or(EXPECTED)?;
    if topic.is_empty() {
        return Err("the topic is missing".to_owned());
    }
    // Otherwise `orders;0;1,500,000` would be partition 500 of a topic.
    if topic.contains([';', '\t', '|']) {
        return Err(format!("`{topic:.40}` is not the name of a topic"));
    }
    Ok(Entry { line: row.line, group, place: (topic.into(), partition), offset })
}

fn integer<T: FromStr>(column: &str, cell: &str) -> Result<T, String> {
    cell.trim().parse().map_err(|_| {
        let start: String = cell.chars().take(40).collect();
        format!("the {column} `{start}` is not an integer in plain digits; {EXPECTED}")
    })
}

/// The positions of the columns that a header row names. Other columns are not read.
struct Columns {
    group: Option<usize>,
    topic_partition_offset: [usize; 3],
    count: usize,
}

impl Columns {
    const GROUP: &[&str] = &["group", "groupid", "consumergroup"];
    const TOPIC: &[&str] = &["topic", "topicname"];
    const PARTITION: &[&str] = &["partition", "partitionid"];
    const OFFSET: &[&str] = &["offset", "newoffset", "currentoffset"];

    /// A topic may be called `partition`, but its row has numbers.
    fn is_header(row: &Row) -> bool {
        row.cells.iter().any(|cell| Self::is_one_of(cell, Self::PARTITION))
            && !row.cells.iter().any(|cell| cell.parse::<i64>().is_ok())
    }

    fn is_one_of(cell: &str, names: &[&str]) -> bool {
        names.contains(&cell.to_ascii_lowercase().replace([' ', '-', '_', '.'], "").as_str())
    }

    fn of(header: &Row) -> Result<Self, String> {
        let find = |names: &[&str]| {
            let cells = header.cells.iter().enumerate();
            let mut found = cells.filter(|(_, cell)| Self::is_one_of(cell, names));
            match (found.next(), found.next()) {
                (Some((_, one)), Some((_, other))) => {
                    Err(format!("the header has both {one} and {other}; remove one column"))
                }
                (first, _) => Ok(first.map(|(at, _)| at)),
            }
        };
        let need = |names: &[&str]| {
            find(names)?.ok_or_else(|| format!("the header has no column called {}", names[0]))
        };
        let group = find(Self::GROUP)?;
        // Without a group column, every row would count for the group of `--group`.
        if group.is_none() && header.cells.len() > 3 {
            let is_like_group = |cell: &&String| cell.to_ascii_lowercase().contains("group");
            if let Some(cell) = header.cells.iter().find(is_like_group) {
                return Err(format!("the column {cell} is ambiguous; call it group or remove it"));
            }
        }
        let positions = [need(Self::TOPIC)?, need(Self::PARTITION)?, need(Self::OFFSET)?];
        Ok(Self { group, topic_partition_offset: positions, count: header.cells.len() })
    }

    fn cells<'a>(&self, row: &'a Row) -> Result<(Option<String>, [&'a str; 3]), String> {
        if row.cells.len() > self.count {
            return Err(format!("{} cells, but the header has {}", row.cells.len(), self.count));
        }
        let cell = |at: usize| row.cells.get(at).map_or("", String::as_str);
        Ok((self.group.map(|at| cell(at).to_owned()), self.topic_partition_offset.map(cell)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read() {
        let parse = |text: &str, group| parse(text, Separator::COMMA, group);
        let entries = |line, group: &str| {
            Ok(vec![Entry { line, group: group.into(), place: ("t".into(), 1), offset: 5 }])
        };
        for group in ["g", "a,\"b\" ", "", "=1+1", "'", "a\r\nb", "1;2;3;4", "sep=", "partition"] {
            assert_eq!(parse(&line(Some(group), "t", 1, 5), None), entries(1, group));
        }
        assert_eq!(parse("\n\"t\",1,5\r\n", Some("g")), entries(2, "g"));
        assert_eq!(parse("a,b, \"t\", 1, 5", None), entries(1, "a,b"));
        for wrong in ["t,1,5", "g,t,1,x", "1,5", "g,t,1,5\ng,t,1,6"] {
            assert!(parse(wrong, None).is_err(), "{wrong}");
        }
    }
}
