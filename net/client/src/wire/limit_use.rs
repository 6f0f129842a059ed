//! Millrace's tagged field about limits in DescribeLogDirs. In a request it is empty. In the
//! response it has a line of text for each limit.

use millrace_base::types::LimitUse;

use super::{tag::Tag, typed::TaggedFields};

/// Next to the tag of elections.
pub const TAG: Tag = Tag(0x4d58);

pub fn encode(limits: &[LimitUse]) -> TaggedFields {
    let text: String = limits.iter().map(|it| it.to_line() + "\n").collect();
    TAG.with(text.into())
}

pub(crate) fn decode(fields: &TaggedFields) -> Vec<LimitUse> {
    let bytes = TAG.contents(fields).unwrap_or_default();
    String::from_utf8_lossy(bytes).lines().filter_map(LimitUse::from_line).collect()
}
