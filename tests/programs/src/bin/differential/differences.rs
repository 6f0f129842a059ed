//! Where two answers to the same call differ, field by field.
//!
//! Elements of a list are found by what names them, so that their order does not count. Nor does it
//! in a list of single values, which is compared as a whole.

use crate::{names::labels, value::Value};

/// What stands for a part that one side does not have.
const ABSENT: &str = "absent";

/// What is behind the path of a text for people that both have, each in words of its own.
const IN_WORDS: &str = " in words";

/// One field of one answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Difference {
    /// Its path, such as `topics[orders].partitions[0].error_code`; empty for the whole answer.
    pub field: String,
    /// What the broker under test says.
    pub ours: String,
    /// What Apache Kafka says.
    pub kafkas: String,
}

/// All differences between two answers; of a part that one side lacks, the outermost alone.
pub(crate) fn between(ours: &Value, kafkas: &Value) -> Vec<Difference> {
    let mut found = Vec::new();
    walk("", ours, kafkas, &mut found);
    found
}

fn walk(path: &str, ours: &Value, kafkas: &Value, found: &mut Vec<Difference>) {
    let Some((our_parts, their_parts)) = parts(ours, kafkas) else {
        let end = if are_worded(path, ours, kafkas) { IN_WORDS } else { "" };
        return push(&format!("{path}{end}"), &ours.unordered(), &kafkas.unordered(), found);
    };
    for (label, ours) in &our_parts {
        let path = format!("{path}{label}");
        match part(&their_parts, label) {
            Some(kafkas) => walk(&path, ours, kafkas, found),
            None => push(&path, &ours.to_string(), ABSENT, found),
        }
    }
    for (label, kafkas) in &their_parts {
        if part(&our_parts, label).is_none() {
            push(&format!("{path}{label}"), ABSENT, &kafkas.to_string(), found);
        }
    }
}

fn push(path: &str, ours: &str, kafkas: &str, found: &mut Vec<Difference>) {
    if ours != kafkas {
        // A path begins with the name of a field, and that with a dot.
        let field = path.trim_start_matches('.').to_owned();
        found.push(Difference { field, ours: ours.to_owned(), kafkas: kafkas.to_owned() });
    }
}

/// Whether both say something to people there.
fn are_worded(path: &str, ours: &Value, kafkas: &Value) -> bool {
    let is_text = |value: &Value| value.single().is_some_and(|text| !["", "null"].contains(&text));
    let is_for_people = path.ends_with("message") || path.ends_with("documentation");
    is_for_people && is_text(ours) && is_text(kafkas)
}

/// Parts of a value by what is added to its path for each.
type Parts<'a> = Vec<(String, &'a Value)>;

fn part<'a>(parts: &[(String, &'a Value)], label: &str) -> Option<&'a Value> {
    parts.iter().find(|(other, _)| other == label).map(|(_, value)| *value)
}

/// The parts of both values, unless these are to be compared as a whole.
fn parts<'a>(ours: &'a Value, kafkas: &'a Value) -> Option<(Parts<'a>, Parts<'a>)> {
    match (ours, kafkas) {
        (Value::Fields(ours), Value::Fields(kafkas)) => Some((fields(ours), fields(kafkas))),
        (Value::List(ours), Value::List(kafkas)) => {
            if ours.iter().chain(kafkas).any(|item| !matches!(item, Value::Fields(_))) {
                return None;
            }
            let [our_labels, their_labels] = labels([ours, kafkas]);
            Some((items(our_labels, ours), items(their_labels, kafkas)))
        }
        _ => None,
    }
}

fn fields(fields: &[(String, Value)]) -> Parts<'_> {
    fields.iter().map(|(name, value)| (format!(".{name}"), value)).collect()
}

fn items(labels: Vec<String>, items: &[Value]) -> Parts<'_> {
    labels.into_iter().map(|label| format!("[{label}]")).zip(items).collect()
}

#[cfg(test)]
mod tests {
    use kafka_wire::{
        MetadataResponse,
        metadata_response::{MetadataResponsePartition, MetadataResponseTopic},
    };

    use super::*;
    use crate::filled::filled;

    fn partition(index: i32, replicas: &[i32]) -> MetadataResponsePartition {
        filled!(MetadataResponsePartition {
            partition_index: index,
            replica_nodes: replicas.to_vec(),
        })
    }

    fn topic(name: &str, partitions: Vec<MetadataResponsePartition>) -> MetadataResponseTopic {
        filled!(MetadataResponseTopic { name: Some(name.into()), partitions: partitions })
    }

    /// Path, ours and Kafka's, of all differences.
    fn compared(
        ours: Vec<MetadataResponseTopic>,
        kafkas: Vec<MetadataResponseTopic>,
    ) -> Vec<[String; 3]> {
        let value = |topics| Value::of(&filled!(MetadataResponse { topics: topics }));
        let found = between(&value(ours), &value(kafkas));
        found.into_iter().map(|it| [it.field, it.ours, it.kafkas]).collect()
    }

    #[test]
    fn the_order_of_elements_does_not_count() {
        let both = || (partition(0, &[1, 2]), partition(1, &[1]));
        let (first, second) = both();
        let ours = vec![topic("a", vec![first, second]), topic("b", vec![])];
        let first = partition(0, &[2, 1]);
        let kafkas = vec![topic("b", vec![]), topic("a", vec![both().1, first])];
        assert!(compared(ours, kafkas).is_empty());
    }

    #[test]
    fn a_planted_difference_is_told_by_its_path() {
        let kafkas = || vec![topic("a", vec![partition(0, &[1]), partition(1, &[1])])];
        let mut ours = kafkas();
        ours[0].partitions[1].error_code = 3;
        let path = "topics[a].partitions[1].error_code";
        assert_eq!(compared(ours, kafkas()), [[path, "3", "0"]]);
        let mut ours = kafkas();
        ours[0].partitions[0].replica_nodes.push(2);
        ours[0].name = None;
        let found = compared(ours, kafkas());
        let paths: Vec<_> = found.iter().map(|[path, ..]| &**path).collect();
        assert_eq!(paths, ["topics[null]", "topics[a]"]);
    }

    #[test]
    fn what_one_side_lacks_is_one_difference() {
        let one = || topic("a", vec![partition(0, &[1])]);
        let two = || topic("a", vec![partition(0, &[1]), partition(7, &[1])]);
        for (ours, kafkas, absent) in [(one(), two(), 1), (two(), one(), 2)] {
            let found = compared(vec![ours], vec![kafkas]);
            let [difference] = &found[..] else { panic!("one: {found:?}") };
            assert_eq!(difference[0], "topics[a].partitions[7]");
            assert_eq!(difference[absent], "absent");
        }
        let twice = vec![one(), one()];
        assert_eq!(compared(vec![one()], twice)[0][0], "topics[a #2]");
    }

    #[test]
    fn texts_that_both_have_differ_in_words() {
        let said = |text: &str| {
            let text = Value::Text(text.to_owned());
            Value::Fields(vec![("error_message".to_owned(), text)])
        };
        for (ours, kafkas, expected) in [
            ("a", "b", Some("error_message in words")),
            ("", "b", Some("error_message")),
            ("a", "", Some("error_message")),
            ("a", "a", None),
        ] {
            let found = between(&said(ours), &said(kafkas));
            assert_eq!(found.first().map(|it| &*it.field), expected, "{ours} {kafkas}");
        }
    }

    #[test]
    fn answers_of_another_kind_differ_as_a_whole() {
        let ended = Value::Word("the connection ends".to_owned());
        let found = between(&ended, &Value::of(&MetadataResponse::default()));
        assert_eq!((found.len(), &*found[0].field), (1, ""));
        assert!(between(&ended, &ended).is_empty());
    }
}
