//! Millrace's tagged field in ListGroups and ListTransactions. In a request it is empty. In the
//! response it says which partitions of the coordinators' topic the list covers: their total count
//! (4 bytes), and then one bit for each, starting with the lowest bit of the first byte.

use super::{tag::Tag, typed::TaggedFields};

/// Apart from the tags of DescribeLogDirs.
pub const TAG: Tag = Tag(0x4d70);

/// `covered` has the indexes of the listed partitions, out of `count`.
pub fn encode(count: usize, covered: impl IntoIterator<Item = i32>) -> TaggedFields {
    let mut bits = vec![0_u8; count.div_ceil(8)];
    for index in covered.into_iter().filter_map(|it| usize::try_from(it).ok()) {
        if let Some(byte) = bits.get_mut(index / 8) {
            *byte |= 1 << (index % 8);
        }
    }
    let count = u32::try_from(count).unwrap_or(u32::MAX);
    TAG.with(count.to_be_bytes().into_iter().chain(bits).collect())
}

/// Whether each partition is covered. `None` for Kafka, and for Millrace before 0.8.0.
pub(crate) fn decode(fields: &TaggedFields) -> Option<Vec<bool>> {
    let (count, bytes) = TAG.contents(fields)?.split_first_chunk()?;
    let count = usize::try_from(u32::from_be_bytes(*count)).ok()?;
    let bits = bytes.iter().flat_map(|byte| (0..8).map(move |bit| (byte >> bit) & 1 == 1));
    Some(bits.take(count).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_encoded_is_decoded_and_no_count_is_trusted() {
        let covered = Vec::from_iter((0..10).map(|index| [0, 9].contains(&index)));
        assert_eq!(decode(&encode(10, [0, 9])), Some(covered));
        assert_eq!(decode(&encode(0, [])), Some(Vec::new()));
        assert_eq!(decode(&TAG.empty()), None);
        assert_eq!(decode(&TAG.with(vec![0xff; 5])), Some(vec![true; 8]));
    }
}
