//! Partitions as an operator names them: on the command line, or in a file.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use millrace_engine::text::FileKind;
use millrace_net::client::{admin::Admin, group::Partitions};
use serde_json::Value;

use crate::{
    failure::{Failure, Outcome},
    settings,
};

/// Partitions, each with its offset where one is given.
pub(crate) type Offsets = BTreeMap<(Arc<str>, i32), Option<i64>>;

/// The partitions that `--topic` names: all of `TOPIC`, or those of `TOPIC:0,1`.
pub(crate) fn partitions(admin: &mut Admin, topics: &[String]) -> Outcome<Partitions> {
    let mut partitions = Partitions::new();
    for topic in topics {
        let (name, chosen) = match topic.split_once(':') {
            Some((name, list)) => (name, Some(indexes(topic, list)?)),
            None => (topic.as_str(), None),
        };
        let indexes = match chosen {
            Some(indexes) => indexes,
            None => {
                let cluster = admin.metadata(Some(&[name]))?;
                let info = cluster.topics.get(name);
                let info =
                    info.ok_or_else(|| Failure::line(format!("topic {name} does not exist")))?;
                info.failure().map_or(Ok(()), Err)?;
                info.partitions.iter().map(|it| it.partition).collect()
            }
        };
        partitions.extend(indexes.into_iter().map(|index| (name.into(), index)));
    }
    Ok(partitions)
}

fn indexes(topic: &str, list: &str) -> Outcome<Vec<i32>> {
    let index = |text: &str| {
        text.trim().parse().map_err(|_| {
            Failure::line(format!(
                "--topic {topic}: expected partition numbers, such as orders:0,1"
            ))
        })
    };
    list.split(',').map(index).collect()
}

/// The partitions in the JSON file that `flag` was given, written as Kafka's tools take it.
pub(crate) fn read_file(flag: &str, path: &Path) -> Outcome<Offsets> {
    let at = |reason: String| Failure::line(format!("{flag} {}: {reason}", path.display()));
    parse(&settings::read_text(flag, path, FileKind::Json)?).map_err(at)
}

fn parse(text: &str) -> Result<Offsets, String> {
    let json: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    if json.get("version").is_some_and(|version| version.as_i64() != Some(1)) {
        return Err("\"version\" must be 1".to_owned());
    }
    let wrong = || {
        "expected {\"partitions\": [{\"topic\": \"orders\", \"partition\": 0, \"offset\": 5}], \
         \"version\": 1}"
            .to_owned()
    };
    let entries = json.get("partitions").and_then(Value::as_array).ok_or_else(wrong)?;
    let mut places = Offsets::new();
    for (number, entry) in (1..).zip(entries) {
        let wrong = || format!("entry {number} of \"partitions\": {}", wrong());
        let topic = entry.get("topic").and_then(Value::as_str).ok_or_else(wrong)?;
        let partition = entry.get("partition").and_then(Value::as_i64);
        let partition = partition.and_then(|it| i32::try_from(it).ok()).ok_or_else(wrong)?;
        let offset = match entry.get("offset") {
            None => None,
            Some(offset) => Some(offset.as_i64().ok_or_else(wrong)?),
        };
        if places.insert((topic.into(), partition), offset).is_some() {
            return Err(format!("{topic}-{partition} is listed twice"));
        }
    }
    Ok(places)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_numbers() {
        assert_eq!(indexes("t:0,2", "0,2").expect("two"), [0, 2]);
        assert!(indexes("t:", "").is_err());
        assert!(indexes("t:x", "x").is_err());
    }

    #[test]
    fn files_are_read_as_kafkas_tools_read_them() {
        let text = "{\"partitions\": [{\"topic\": \"a\", \"partition\": 1, \"offset\": -1},\n\
                    {\"topic\": \"a\", \"partition\": 0}]}";
        let expected = Offsets::from([(("a".into(), 0), None), (("a".into(), 1), Some(-1))]);
        assert_eq!(parse(text).expect("two"), expected);
        for wrong in [
            "",
            "[]",
            "{\"partitions\": [], \"version\": 2}",
            "{\"partitions\": [{\"topic\": \"a\", \"partition\": \"0\"}]}",
            "{\"partitions\": [{\"topic\": \"a\", \"partition\": 0, \"offset\": 1.5}]}",
            "{\"partitions\": [{\"topic\": \"a\", \"partition\": 0}, \
             {\"topic\": \"a\", \"partition\": 0}]}",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
