//! Millrace's tagged field in DescribeLogDirs. In a request it is empty, and asks for the set-aside
//! records. In each result it then holds their count, their bytes and their budget, as three u64.

use super::{tag::Tag, typed::TaggedFields};

pub const TAG: Tag = Tag(0x4d52);

/// The tagged fields with these numbers.
pub fn encode(numbers: &[u64]) -> TaggedFields {
    let bytes: Vec<_> = numbers.iter().flat_map(|number| number.to_be_bytes()).collect();
    TAG.with(bytes)
}

/// The numbers in the fields of a result.
pub(crate) fn decode(fields: &TaggedFields) -> Option<[u64; 3]> {
    let (numbers, _) = TAG.contents(fields)?.as_chunks::<8>();
    Some(numbers.first_chunk::<3>()?.map(u64::from_be_bytes))
}
