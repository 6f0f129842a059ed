//! The `partition.metadata` file, in Kafka's format. It names the topic that a partition directory
//! belongs to.
//!
//! This module handles only the text. Startup and the shards read the file. A directory counts as
//! another topic's only if its topic ID is clearly different: if a flipped bit were taken for
//! another ID, the partition would be recreated empty.

use crate::{
    limits::TOPIC_ID_NEAR_BITS,
    types::{TopicId, parse_uuid, uuid_text},
};

/// Name of the file in a partition's directory.
pub(crate) const FILE_NAME: &str = "partition.metadata";

/// How the topic ID in the file compares with the expected one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdMatch {
    /// It is that topic.
    Same,
    /// The ids differ in so few bits that one must be a corrupt copy of the other.
    Corrupt,
    /// It is another topic.
    Other,
}

/// The contents of the file for a partition of `topic`.
pub(crate) fn text_of(topic: TopicId) -> String {
    format!("version: 0\ntopic_id: {}\n", uuid_text(&topic.0))
}

/// The topic ID in the file, or `None` if the file is malformed. The final line feed is optional,
/// because Kafka does not write one.
pub(crate) fn parse(bytes: &[u8]) -> Option<TopicId> {
    let mut lines = std::str::from_utf8(bytes).ok()?.trim_end().lines();
    let version = lines.next()?.strip_prefix("version:")?.trim();
    let topic = lines.next()?.strip_prefix("topic_id:")?.trim();
    let topic = parse_uuid(topic).map(TopicId).filter(|topic| *topic != TopicId::NONE)?;
    (version == "0" && lines.next().is_none()).then_some(topic)
}

/// Compares the ID `found` in the file with the ID `wanted`.
pub(crate) fn compare(found: TopicId, wanted: TopicId) -> IdMatch {
    let pairs = found.0.iter().zip(&wanted.0);
    let differing: u32 = pairs.map(|(found, wanted)| (found ^ wanted).count_ones()).sum();
    match differing {
        0 => IdMatch::Same,
        1..TOPIC_ID_NEAR_BITS => IdMatch::Corrupt,
        _ => IdMatch::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPIC: TopicId =
        TopicId([0, 255, 18, 52, 86, 120, 154, 188, 222, 240, 17, 34, 51, 68, 85, 102]);

    #[test]
    fn kafkas_file_and_ours_name_their_topic() {
        let ours = text_of(TOPIC);
        assert_eq!(parse(ours.as_bytes()), Some(TOPIC));
        assert_eq!(parse(ours.trim_end().as_bytes()), Some(TOPIC), "Kafka ends no line behind it");
        assert_eq!(parse(b""), None);
    }

    /// The directory was set aside as another topic's and the partition began anew at offset 0.
    #[test]
    fn no_flipped_bits_make_a_directory_another_topics() {
        let text = text_of(TOPIC);
        for at in 0..text.len() {
            for flips in 1..=255_u8 {
                let mut bytes = text.clone().into_bytes();
                bytes[at] ^= flips;
                let Some(found) = parse(&bytes) else { continue };
                let likeness = compare(found, TOPIC);
                assert_ne!(likeness, IdMatch::Other, "byte {at} with bits {flips:x}: {found}");
            }
        }
        let other = TopicId(TOPIC.0.map(|byte| byte ^ 0x55));
        assert_eq!(compare(other, TOPIC), IdMatch::Other);
    }
}
