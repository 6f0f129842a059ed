//! Millrace's tagged field in ListGroups. In a request it is empty, and asks for no groups. The
//! response then has a u64 that changes whenever the node's list does, unless a coordinator loads.

use super::typed::{TaggedField, TaggedFields};

/// Next to the tag of limits.
const TAG: u32 = 0x4d59;

pub fn encode(version: Option<u64>) -> TaggedFields {
    let bytes: Vec<_> = version.into_iter().flat_map(u64::to_be_bytes).collect();
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, bytes.into())]).expect("one is sorted")
}

pub fn is_asked(fields: &TaggedFields) -> bool {
    fields.contains_tag(TAG)
}

pub(crate) fn decode(fields: &TaggedFields) -> Option<u64> {
    fields.iter().find(|it| it.tag() == TAG)?.data().first_chunk().copied().map(u64::from_be_bytes)
}
