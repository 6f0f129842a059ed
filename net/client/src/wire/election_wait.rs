//! Millrace's tagged field in DescribeTopicPartitions. In a request it is empty, and asks what the
//! partitions without a leader wait for. In each of those it then holds the number of awaited
//! brokers in one byte, their IDs in four bytes each, and the verdict in UTF-8.

use millrace_base::types::ElectionWait;

use super::{tag::Tag, typed::TaggedFields};

pub const TAG: Tag = Tag(0x4d57);

pub fn encode(wait: &ElectionWait) -> TaggedFields {
    let count = u8::try_from(wait.brokers.len()).unwrap_or(u8::MAX);
    let ids = wait.brokers.iter().take(count.into()).flat_map(|id| id.to_be_bytes());
    TAG.with([count].into_iter().chain(ids).chain(wait.text.bytes()).collect())
}

pub(crate) fn decode(fields: &TaggedFields) -> Option<ElectionWait> {
    let (count, rest) = TAG.contents(fields)?.split_first()?;
    let (ids, text) = rest.split_at_checked(usize::from(*count) * 4)?;
    let brokers = ids.as_chunks().0.iter().copied().map(i32::from_be_bytes).collect();
    Some(ElectionWait { brokers, text: String::from_utf8_lossy(text).into_owned() })
}
