//! Millrace's tagged field about the audit log in DescribeLogDirs, since 0.8.0. In a request it is
//! empty. In the response it has the milliseconds (8 bytes) for which the oldest event has waited.

use std::time::Duration;

use super::{tag::Tag, typed::TaggedFields};

pub const TAG: Tag = Tag(0x4d6a);

pub fn encode(delay: Duration) -> TaggedFields {
    TAG.with(u64::try_from(delay.as_millis()).unwrap_or(u64::MAX).to_be_bytes().into())
}

pub(crate) fn decode(fields: &TaggedFields) -> Option<Duration> {
    Some(Duration::from_millis(u64::from_be_bytes(*TAG.contents(fields)?.first_chunk()?)))
}
