//! Offsets of groups as the CSV of `kafka-consumer-groups.sh`: `topic,partition,offset` of one
//! group, and the group in front where there may be more.

use std::{collections::BTreeMap, fs, path::Path, sync::Arc};

use crate::failure::{Failure, Outcome};

/// An offset for each partition.
pub type TargetOffsets = BTreeMap<(Arc<str>, i32), i64>;

/// Those of each group.
pub type Plan = BTreeMap<String, TargetOffsets>;

/// One line.
pub fn line(group: Option<&str>, topic: &str, partition: i32, offset: i64) -> String {
    let group = match group {
        None => String::new(),
        Some(id) if id.contains([',', '"', ' ']) => format!("\"{}\",", id.replace('"', "\"\"")),
        Some(id) => format!("{id},"),
    };
    format!("{group}{topic},{partition},{offset}")
}

/// Reads a file, whose lines without a group are of `only_group`.
pub fn read(path: &Path, only_group: Option<&str>) -> Outcome<Plan> {
    let at = |reason: String| Failure::line(format!("--from-file {}: {reason}", path.display()));
    let text = fs::read_to_string(path).map_err(|error| at(error.to_string()))?;
    parse(&text, only_group).map_err(at)
}

fn parse(text: &str, only_group: Option<&str>) -> Result<Plan, String> {
    let mut plan = Plan::new();
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let (group, topic, partition, offset) = fields(line, only_group).ok_or_else(|| {
            format!(
                "line {number}: expected GROUP,TOPIC,PARTITION,OFFSET; GROUP is optional with \
                a single --group"
            )
        })?;
        if plan.entry(group).or_default().insert((topic.into(), partition), offset).is_some() {
            return Err(format!("line {number}: duplicate partition"));
        }
    }
    Ok(plan)
}

/// From the right, since only a group can have a comma in its name.
fn fields(line: &str, only_group: Option<&str>) -> Option<(String, String, i32, i64)> {
    let mut fields = line.rsplitn(4, ',').map(str::trim).map(unquoted);
    let (offset, partition) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    let topic = fields.next()?;
    let group = fields.next().or_else(|| only_group.map(str::to_owned))?;
    Some((group, topic, partition, offset))
}

fn unquoted(field: &str) -> String {
    let inner = field.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    inner.map_or_else(|| field.to_owned(), |inner| inner.replace("\"\"", "\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read() {
        let plan = |group: &str| Plan::from([(group.into(), [(("t".into(), 1), 5)].into())]);
        for group in ["g", "a,\"b\" "] {
            assert_eq!(parse(&line(Some(group), "t", 1, 5), None), Ok(plan(group)));
        }
        assert_eq!(parse("\n\"t\",1,5\r\n", Some("g")), Ok(plan("g")));
        for wrong in ["t,1,5", "g,t,1,x", "1,5", "g,t,1,5\ng,t,1,6"] {
            assert!(parse(wrong, None).is_err(), "{wrong}");
        }
    }
}
