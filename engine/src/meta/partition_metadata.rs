//! The mark of a partition's directory: its `partition.metadata`, in Kafka's form, which names the
//! topic that the partition is of.
//!
//! Knows the text alone; a start and each shard read the file. Only an id of its own makes a
//! directory another topic's: were a flipped bit taken for one, its partition would begin anew,
//! empty.

use crate::{
    limits::TOPIC_ID_NEAR_BITS,
    types::{TopicId, parse_uuid, uuid_text},
};

/// Name of the file in a partition's directory.
pub(crate) const FILE_NAME: &str = "partition.metadata";

/// What the topic in a mark is to the topic that is looked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Likeness {
    /// It is that topic.
    Same,
    /// The ids differ in so few bits that one must be the other, damaged.
    Damaged,
    /// It is another topic.
    Other,
}

/// What the file says of a partition of `topic`.
pub(crate) fn text_of(topic: TopicId) -> String {
    format!("version: 0\ntopic_id: {}\n", uuid_text(&topic.0))
}

/// The topic in the bytes of the file, with or without a line end behind it, as Kafka has it;
/// `None` where they name none.
pub(crate) fn parse(bytes: &[u8]) -> Option<TopicId> {
    let mut lines = std::str::from_utf8(bytes).ok()?.trim_end().lines();
    let version = lines.next()?.strip_prefix("version:")?.trim();
    let topic = lines.next()?.strip_prefix("topic_id:")?.trim();
    let topic = parse_uuid(topic).map(TopicId).filter(|topic| *topic != TopicId::NONE)?;
    (version == "0" && lines.next().is_none()).then_some(topic)
}

/// What `found` in a mark is to the topic `wanted`.
pub(crate) fn compare(found: TopicId, wanted: TopicId) -> Likeness {
    let pairs = found.0.iter().zip(&wanted.0);
    let differing: u32 = pairs.map(|(found, wanted)| (found ^ wanted).count_ones()).sum();
    match differing {
        0 => Likeness::Same,
        1..TOPIC_ID_NEAR_BITS => Likeness::Damaged,
        _ => Likeness::Other,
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
                assert_ne!(likeness, Likeness::Other, "byte {at} with bits {flips:x}: {found}");
            }
        }
        let other = TopicId(TOPIC.0.map(|byte| byte ^ 0x55));
        assert_eq!(compare(other, TOPIC), Likeness::Other);
    }
}
