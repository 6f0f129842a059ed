//! What no two brokers have in common, and no two starts of one: ids that they make up, times, the
//! room on a disk, and how far their metadata has got.
//!
//! Within one answer each id is known by its place among them, so that who leads a group is still
//! one of its members; the order of lists does not count for that. That there is none is never
//! masked.

use millrace_net::wire::ErrorCode;

use crate::{batches, names::all_names, value::Value};

/// A field: the message, or none for all of them, its name, and what it says where there is no
/// value.
type Field = (&'static str, &'static str, &'static str);

/// Ids that a broker makes up.
const IDS: [Field; 10] = [
    ("", "client_instance_id", "0"),
    ("", "cluster_id", ""),
    ("", "log_dir", ""),
    ("", "member_id", ""),
    ("", "producer_id", "-1"),
    ("", "replica_directory_id", "0"),
    ("", "session_id", "0"),
    ("", "subscription_id", "0"),
    ("", "topic_id", "0"),
    ("JoinGroupResponse", "leader", ""),
];

/// Numbers that grow by themselves.
const COUNTS: [Field; 5] = [
    ("", "total_bytes", "-1"),
    ("", "usable_bytes", "-1"),
    ("ApiVersionsResponse", "finalized_features_epoch", "-1"),
    ("DescribeQuorumResponse", "high_watermark", "-1"),
    ("DescribeQuorumResponse", "log_end_offset", "-1"),
];

/// Times from here on, in ms since 1970, are those of a broker's clock. The script has none.
const CLOCK_FROM_MS: i64 = 1_600_000_000_000;

/// What stands for such a time.
const NOW: &str = "<now>";

/// The answer of that message without what differs by nature, and with errors by their names.
pub(crate) fn masked(message: &str, answer: Value) -> Value {
    Masks { message, seen: Vec::new() }.value("", answer)
}

struct Masks<'a> {
    message: &'a str,
    /// The ids of this answer, in the order in which they were seen.
    seen: Vec<String>,
}

impl Masks<'_> {
    /// The value of the field `name`, masked.
    fn value(&mut self, name: &str, value: Value) -> Value {
        match value {
            Value::Fields(fields) => {
                let fields = fields.into_iter().filter(|(_, value)| !is_without_tags(value));
                let masked = fields.map(|(name, value)| {
                    let value = self.value(&name, value);
                    (name, value)
                });
                Value::Fields(masked.collect())
            }
            Value::List(items) => Value::List(self.list(name, items)),
            Value::Bytes(bytes) if name == "records" => {
                self.value("", batches::taken_apart(&bytes))
            }
            Value::Bytes(bytes) => Value::Bytes(bytes),
            Value::Word(word) => self.single(name, &word).map_or(Value::Word(word), Value::Word),
            Value::Text(text) => self.single(name, &text).map_or(Value::Text(text), Value::Word),
        }
    }

    /// The elements of the field `name`, masked in the order of what they are without their ids,
    /// and told in their own.
    fn list(&mut self, name: &str, items: Vec<Value>) -> Vec<Value> {
        let message = self.message;
        let mut items: Vec<(usize, Value)> = items.into_iter().enumerate().collect();
        items.sort_by_cached_key(|(_, item)| {
            let alone = Masks { message, seen: Vec::new() }.value(name, item.clone());
            (all_names(&alone), alone.to_string())
        });
        let masked = items.into_iter().map(|(place, item)| (place, self.value(name, item)));
        let mut masked: Vec<(usize, Value)> = masked.collect();
        masked.sort_by_key(|(place, _)| *place);
        masked.into_iter().map(|(_, item)| item).collect()
    }

    /// What stands for the value of that field, if not the value itself.
    fn single(&mut self, name: &str, value: &str) -> Option<String> {
        let is_it = |(message, field, _): &&Field| {
            *field == name && (message.is_empty() || *message == self.message)
        };
        if let Some((_, _, none)) = IDS.iter().find(is_it) {
            return (value != "null" && value != *none).then(|| self.numbered(value));
        }
        if let Some((_, _, none)) = COUNTS.iter().find(is_it) {
            return (value != *none).then(|| "<some>".to_owned());
        }
        if name.ends_with("error_code") {
            let code = value.parse().ok()?;
            let known = ErrorCode::from_i16(code);
            return (known.code() == code).then(|| known.to_string());
        }
        if name.ends_with("message") {
            return Some(without_clock(value)).filter(|text| text != value);
        }
        let is_time = name.ends_with("timestamp") || name.ends_with("time_ms");
        (is_time && is_of_clock(value)).then(|| NOW.to_owned())
    }

    fn numbered(&mut self, value: &str) -> String {
        let place = self.seen.iter().position(|seen| seen == value).unwrap_or(self.seen.len());
        if place == self.seen.len() {
            self.seen.push(value.to_owned());
        }
        format!("<{}>", place + 1)
    }
}

fn is_of_clock(digits: &str) -> bool {
    digits.parse::<i64>().is_ok_and(|ms| ms >= CLOCK_FROM_MS)
}

/// A text for people, which may tell times.
fn without_clock(text: &str) -> String {
    let pieces = text.split_inclusive(|letter: char| !letter.is_ascii_digit());
    let masked = pieces.map(|piece| {
        let digits = piece.trim_end_matches(|letter: char| !letter.is_ascii_digit());
        let number = if is_of_clock(digits) { NOW } else { digits };
        format!("{number}{}", &piece[digits.len()..])
    });
    masked.collect()
}

/// Whether this is the list of a struct's unknown tagged fields, without any.
fn is_without_tags(value: &Value) -> bool {
    let Value::Fields(fields) = value else { return false };
    matches!(&fields[..], [(name, Value::List(tags))] if name == "fields" && tags.is_empty())
}

#[cfg(test)]
mod tests {
    use kafka_wire::{
        JoinGroupResponse, ListOffsetsResponse, MetadataResponse,
        join_group_response::JoinGroupResponseMember,
        list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse},
        metadata_response::MetadataResponseTopic,
    };
    use kafka_wire_core::Uuid;

    use super::*;
    use crate::filled::filled;

    #[test]
    fn ids_are_numbered_whatever_the_order_of_a_list() {
        let topic = |name: &str, id| {
            filled!(MetadataResponseTopic {
                name: Some(name.into()),
                topic_id: Uuid::from_bytes([id; 16]),
            })
        };
        let ids = |topics: Vec<MetadataResponseTopic>| {
            let answer = Value::of(&filled!(MetadataResponse { topics: topics }));
            let answer = masked("MetadataResponse", answer);
            let Some(Value::List(topics)) = answer.field("topics") else { panic!("{answer}") };
            let ids = topics.iter().filter_map(|topic| topic.field("topic_id"));
            ids.map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(ids(vec![topic("a", 7), topic("b", 8)]), ["<1>", "<2>"]);
        assert_eq!(ids(vec![topic("b", 7), topic("a", 8)]), ["<2>", "<1>"]);
    }

    fn joined(me: &str, leader: &str, others: &[&str]) -> Value {
        let member = |id: &&str| filled!(JoinGroupResponseMember { member_id: (*id).into() });
        let answer = filled!(JoinGroupResponse {
            error_code: 27,
            leader: leader.into(),
            member_id: me.into(),
            members: others.iter().map(member).collect(),
        });
        masked("JoinGroupResponse", Value::of(&answer))
    }

    #[test]
    fn ids_are_known_by_their_places_and_none_is_none() {
        assert_eq!(joined("a", "b", &["b", "a"]), joined("x", "y", &["y", "x"]));
        assert_ne!(joined("a", "b", &["b", "a"]), joined("x", "y", &["x", "y"]));
        assert_ne!(joined("a", "a", &[]), joined("a", "b", &[]));
        assert_ne!(joined("a", "a", &[]), joined("", "a", &[]));
        let text = joined("", "a", &[]).to_string();
        assert!(text.contains("error_code: REBALANCE_IN_PROGRESS (27)"), "{text}");
        assert!(!text.contains("tagged"), "{text}");
    }

    #[test]
    fn only_times_of_a_clock_are_masked() {
        let answer = |timestamp| {
            let partition = filled!(ListOffsetsPartitionResponse { timestamp: timestamp });
            let topic = filled!(ListOffsetsTopicResponse { partitions: vec![partition] });
            let answer = filled!(ListOffsetsResponse { topics: vec![topic] });
            masked("ListOffsetsResponse", Value::of(&answer))
        };
        assert_eq!(answer(1_700_000_000_000), answer(1_800_000_000_000));
        assert_ne!(answer(1_000), answer(1_001));
        assert_ne!(answer(-1), answer(1_700_000_000_000));
        let text = "between 1700000000000 and 17, now.";
        assert_eq!(without_clock(text), "between <now> and 17, now.");
    }
}
