//! Millrace's tagged field in DescribeTopicPartitions. In a request it is empty, and asks what the
//! partitions without a leader wait for. In each of those it then holds the number of awaited
//! brokers in one byte, their IDs in four bytes each, and the verdict in UTF-8.

use millrace_base::types::ElectionWait;

use super::typed::{TaggedField, TaggedFields};

/// Far above Kafka's tags, which count from 0. Kafka ignores it.
const TAG: u32 = 0x4d57;

fn fields(bytes: Vec<u8>) -> TaggedFields {
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, bytes.into())]).expect("one is sorted")
}

/// The tagged fields of a request.
pub(crate) fn asking() -> TaggedFields {
    fields(Vec::new())
}

pub fn is_asked(fields: &TaggedFields) -> bool {
    fields.contains_tag(TAG)
}

pub fn encode(wait: &ElectionWait) -> TaggedFields {
    let count = u8::try_from(wait.brokers.len()).unwrap_or(u8::MAX);
    let ids = wait.brokers.iter().take(count.into()).flat_map(|id| id.to_be_bytes());
    fields([count].into_iter().chain(ids).chain(wait.text.bytes()).collect())
}

pub(crate) fn decode(fields: &TaggedFields) -> Option<ElectionWait> {
    let (count, rest) = fields.iter().find(|it| it.tag() == TAG)?.data().split_first()?;
    let (ids, text) = rest.split_at_checked(usize::from(*count) * 4)?;
    let brokers = ids.as_chunks().0.iter().copied().map(i32::from_be_bytes).collect();
    Some(ElectionWait::new(brokers, String::from_utf8_lossy(text).into_owned()))
}
