//! Millrace's tagged field in ListGroups. In a request it is empty, and asks for no groups. The
//! response then has a u64 that changes whenever the node's list does, unless a coordinator loads.

use super::{tag::Tag, typed::TaggedFields};

/// Next to the tag of limits.
pub const TAG: Tag = Tag(0x4d59);

pub fn encode(version: Option<u64>) -> TaggedFields {
    let bytes: Vec<_> = version.into_iter().flat_map(u64::to_be_bytes).collect();
    TAG.with(bytes)
}

pub(crate) fn decode(fields: &TaggedFields) -> Option<u64> {
    TAG.contents(fields)?.first_chunk().copied().map(u64::from_be_bytes)
}
