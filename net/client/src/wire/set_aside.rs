//! Millrace's tagged field in DescribeLogDirs. In a request it is empty, and asks for the set-aside
//! records. In each result it then holds their count, their bytes and their budget, as three u64.

use super::typed::{TaggedField, TaggedFields};

/// Far above Kafka's tags, which count from 0. Kafka ignores it.
const TAG: u32 = 0x4d52;

/// The tagged fields with these numbers.
pub fn encode(numbers: &[u64]) -> TaggedFields {
    let bytes: Vec<_> = numbers.iter().flat_map(|number| number.to_be_bytes()).collect();
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, bytes.into())]).expect("one is sorted")
}

/// Whether a request with these fields asks for the numbers.
pub fn is_asked(fields: &TaggedFields) -> bool {
    fields.contains_tag(TAG)
}

/// The numbers in the fields of a result.
pub(crate) fn decode(fields: &TaggedFields) -> Option<[u64; 3]> {
    let (numbers, _) = fields.iter().find(|it| it.tag() == TAG)?.data().as_chunks::<8>();
    Some(numbers.first_chunk::<3>()?.map(u64::from_be_bytes))
}
