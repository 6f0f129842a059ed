//! Millrace's tagged field about limits in DescribeLogDirs. In a request it is empty. In the
//! response it has a line of text for each limit.

use millrace_base::types::LimitUse;

use super::typed::{TaggedField, TaggedFields};

/// Next to the tag of elections.
const TAG: u32 = 0x4d58;

pub fn encode(limits: &[LimitUse]) -> TaggedFields {
    let text: String = limits.iter().map(|it| it.to_line() + "\n").collect();
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, text.into())]).expect("one is sorted")
}

pub fn is_asked(fields: &TaggedFields) -> bool {
    fields.contains_tag(TAG)
}

pub(crate) fn decode(fields: &TaggedFields) -> Vec<LimitUse> {
    let Some(field) = fields.iter().find(|it| it.tag() == TAG) else { return Vec::new() };
    String::from_utf8_lossy(field.data()).lines().filter_map(LimitUse::from_line).collect()
}
