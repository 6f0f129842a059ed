//! The JSON files of `kafka-reassign-partitions`.

use std::{collections::BTreeSet, path::Path};

use millrace_engine::text::FileKind;
use serde_json::Value;

use super::layout::{Assignment, Partition, name};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    settings,
};

/// The log directory that leaves the choice to the broker.
const ANY: &str = "any";

/// What a reassignment file asks for.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct PlanFile {
    pub assignment: Assignment,
    /// The replicas that are to be in a certain log directory: partition, broker and path.
    pub directories: Vec<(Partition, i32, String)>,
}

fn read<T>(flag: &str, path: &Path, parse: fn(&Value) -> Result<T, String>) -> Outcome<T> {
    let text = settings::read_text(flag, path, FileKind::Json)?;
    let json = serde_json::from_str::<Value>(&text).map_err(|error| error.to_string());
    let parsed = json.and_then(|json| match json.get("version").is_none_or(|it| *it == 1) {
        true => parse(&json),
        false => Err("\"version\" must be 1".to_owned()),
    });
    parsed.map_err(|reason| Failure::line(format!("{flag} {}: {reason}", path.display())))
}

/// The topics of a `--topics-to-move-json-file`.
pub(crate) fn read_topics(path: &Path) -> Outcome<Vec<String>> {
    read("--topics-to-move-json-file", path, |json| {
        let topic = |entry: &Value| Some(entry.get("topic")?.as_str()?.to_owned());
        let topics = json["topics"].as_array().and_then(|all| all.iter().map(topic).collect());
        topics
            .ok_or_else(|| r#"expected {"topics": [{"topic": "orders"}], "version": 1}"#.to_owned())
    })
}

impl PlanFile {
    pub(crate) fn read(path: &Path) -> Outcome<Self> {
        read("--reassignment-json-file", path, Self::parse)
    }

    fn parse(json: &Value) -> Result<Self, String> {
        let expected =
            r#"expected {"partitions": [{"topic": "a", "partition": 0, "replicas": [1]}]}"#;
        let entries =
            json["partitions"].as_array().filter(|all| !all.is_empty()).ok_or(expected)?;
        let mut file = Self::default();
        for (number, entry) in (1..).zip(entries) {
            let wrong = || format!("entry {number} of \"partitions\": {expected}");
            let (id, replicas, paths) = fields(entry).ok_or_else(wrong)?;
            let refuse = |why: &str| Err(format!("{} {why}", name(&id)));
            if replicas.is_empty() {
                return refuse("has no replicas, which would remove its last copy");
            } else if BTreeSet::from_iter(&replicas).len() < replicas.len() {
                return refuse("names a broker twice");
            } else if !paths.is_empty() && paths.len() != replicas.len() {
                return refuse("needs one of \"log_dirs\" for each replica");
            } else if file.assignment.contains_key(&id) {
                return refuse("is listed twice");
            }
            let placed = replicas.iter().zip(paths).filter(|(_, path)| *path != ANY);
            file.directories
                .extend(placed.map(|(broker, path)| (id.clone(), *broker, path.into())));
            file.assignment.insert(id, replicas);
        }
        Ok(file)
    }
}

fn fields(entry: &Value) -> Option<(Partition, Vec<i32>, Vec<&str>)> {
    let number = |value: &Value| i32::try_from(value.as_i64()?).ok();
    let id = (entry["topic"].as_str()?.into(), number(&entry["partition"])?);
    let replicas = entry["replicas"].as_array()?.iter().map(number).collect::<Option<_>>()?;
    let paths = match entry.get("log_dirs") {
        Some(paths) => paths.as_array()?.iter().map(Value::as_str).collect::<Option<_>>()?,
        None => Vec::new(),
    };
    Some((id, replicas, paths))
}

/// A reassignment file that asks for `assignment`.
pub(crate) fn format(assignment: &Assignment) -> String {
    let partitions = assignment.iter().map(|((topic, partition), replicas)| {
        Json::Object(vec![
            ("topic", (&**topic).into()),
            ("partition", (*partition).into()),
            ("replicas", replicas[..].into()),
            ("log_dirs", replicas.iter().map(|_| Json::from(ANY)).collect()),
        ])
    });
    Json::Object(vec![("version", 1.into()), ("partitions", partitions.collect())]).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(entries: &str) -> Result<PlanFile, String> {
        let text = format!(r#"{{"partitions":[{entries}]}}"#);
        PlanFile::parse(&serde_json::from_str(&text).expect("JSON"))
    }

    #[test]
    fn a_file_reads_back_and_a_wrong_one_is_refused_with_the_reason() {
        let entry = |rest: &str| format!(r#"{{"topic":"t","partition":0,{rest}}}"#);
        let file = parse(&entry(r#""replicas":[2,1],"log_dirs":["any","/b"]"#)).expect("valid");
        assert_eq!(file.directories, [(("t".into(), 0), 1, "/b".to_owned())]);
        let again =
            PlanFile::parse(&serde_json::from_str(&format(&file.assignment)).expect("JSON"));
        assert_eq!(again.expect("valid").assignment, file.assignment);
        let valid = entry(r#""replicas":[1]"#);
        for (entries, reason) in [
            (String::new(), "expected {"),
            (entry(r#""replicas":["1"]"#), "entry 1 of"),
            (entry(r#""replicas":[]"#), "its last copy"),
            (entry(r#""replicas":[1,1]"#), "a broker twice"),
            (entry(r#""replicas":[1,2],"log_dirs":["any"]"#), "for each replica"),
            (format!("{valid},{valid}"), "listed twice"),
        ] {
            assert!(parse(&entries).is_err_and(|it| it.contains(reason)), "{entries}");
        }
    }
}
