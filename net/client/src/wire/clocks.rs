//! Millrace's tagged field about clocks in DescribeLogDirs. In a request it is empty. In the
//! response it has a node ID (4 bytes) and milliseconds (8) for each clock that differs.

use super::{tag::Tag, typed::TaggedFields};

/// Next to the tag of share groups.
pub const TAG: Tag = Tag(0x4d55);

/// So many fit into a tagged field.
const CLOCKS_MAX: usize = 4_096;

pub fn encode(clocks: &[(i32, i64)]) -> TaggedFields {
    let mut bytes = Vec::new();
    for (node, ahead_ms) in clocks.iter().take(CLOCKS_MAX) {
        bytes.extend(node.to_be_bytes().into_iter().chain(ahead_ms.to_be_bytes()));
    }
    TAG.with(bytes)
}

pub(crate) fn decode(fields: &TaggedFields) -> Vec<(i32, i64)> {
    let bytes = TAG.contents(fields).unwrap_or_default();
    let clock = |&[a, b, c, d, ahead_ms @ ..]: &[u8; 12]| {
        (i32::from_be_bytes([a, b, c, d]), i64::from_be_bytes(ahead_ms))
    };
    bytes.as_chunks().0.iter().map(clock).collect()
}
