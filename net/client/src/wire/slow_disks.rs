//! Millrace's tagged field about slow disks in DescribeLogDirs. It is always empty. In a request it
//! asks for them, and in a result it says that this log directory is slow.

use super::typed::{TaggedField, TaggedFields};

/// Next to the tag of list versions.
const TAG: u32 = 0x4d5a;

pub fn encode() -> TaggedFields {
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, Vec::new().into())])
        .expect("one is sorted")
}

pub fn is_set(fields: &TaggedFields) -> bool {
    fields.contains_tag(TAG)
}
