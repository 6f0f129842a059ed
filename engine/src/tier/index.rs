//! The index of a range: where its blocks are, and which of its transactions were aborted.

use super::manifest::Range;
use crate::{
    batch::Header,
    crc::crc32c,
    fields::Fields,
    limits::{SEGMENT_BASES, TIER_OBJECT_BYTES_MAX},
    log::{Aborted, AbortedIndex, Format},
    types::{Offset, ProducerId},
};

const FORMAT: Format = Format { magic: *b"MRTI", version: 1 };

/// Whole batches that are downloaded and verified together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Block {
    /// The offset after its last batch.
    pub(crate) end: Offset,
    /// The largest record timestamp, or -1.
    pub(crate) max_timestamp_ms: i64,
    pub(crate) part: u32,
    /// Its first byte in the part.
    pub(crate) position: u32,
    pub(crate) bytes: u32,
    pub(crate) crc: u32,
}

impl Block {
    /// Whether `bytes` are this block, and are whole batches in order.
    pub(super) fn matches(&self, bytes: &[u8]) -> bool {
        let (mut rest, mut next) = (bytes, Offset(0));
        while let Some(header) = Header::from_prefix(rest).filter(Header::is_plausible) {
            let after = rest.get(header.size_bytes()..).filter(|_| header.base_offset >= next);
            let Some(after) = after else { return false };
            (rest, next) = (after, header.next_offset());
        }
        rest.is_empty() && next == self.end && crc32c(bytes) == self.crc
    }

    fn decode(fields: &mut Fields<'_>) -> Option<Self> {
        Some(Self {
            end: Offset(fields.i64()?),
            max_timestamp_ms: fields.i64()?,
            part: fields.u32()?,
            position: fields.u32()?,
            bytes: fields
                .u32()
                .filter(|it| (1..=TIER_OBJECT_BYTES_MAX).contains(&(*it as usize)))?,
            crc: fields.u32()?,
        })
    }
}

/// The batches of a verified block, each with its position.
pub(crate) fn batches_of(block: &[u8]) -> impl Iterator<Item = (usize, Header)> {
    let header_at = |at: usize| Some((at, Header::from_prefix(block.get(at..)?)?));
    std::iter::successors(header_at(0), move |(at, header)| header_at(at + header.size_bytes()))
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    blocks: Vec<Block>,
    /// Every aborted transaction that overlaps the range, so that a reader needs no later range.
    aborted: AbortedIndex,
}

impl Index {
    pub(crate) fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// The blocks that end after `offset`.
    pub(crate) fn blocks_from(&self, offset: Offset) -> &[Block] {
        &self.blocks[self.blocks.partition_point(|block| block.end <= offset)..]
    }

    pub(crate) fn aborted(&self) -> &AbortedIndex {
        &self.aborted
    }

    /// Adds the next blocks, which hold `offsets`, and those of `aborted` that overlap them.
    pub(crate) fn extend(
        &mut self,
        blocks: Vec<Block>,
        offsets: std::ops::Range<Offset>,
        aborted: &AbortedIndex,
    ) {
        self.blocks.extend(blocks);
        let mut all: Vec<_> =
            self.aborted.entries().chain(aborted.overlapping(offsets)).copied().collect();
        all.sort_by_key(|it| it.marker_offset);
        all.dedup_by_key(|it| it.marker_offset);
        self.aborted = with_stable_offsets(all);
    }

    pub(crate) fn encode(&self, range: &Range) -> Vec<u8> {
        let count = u32::try_from(self.blocks.len()).expect("the parts of a range are bounded");
        let mut out = [range.base.0, range.end.0].map(i64::to_be_bytes).concat();
        out.extend(count.to_be_bytes());
        for it in &self.blocks {
            out.extend([it.end.0, it.max_timestamp_ms].into_iter().flat_map(i64::to_be_bytes));
            let small = [it.part, it.position, it.bytes, it.crc];
            out.extend(small.into_iter().flat_map(u32::to_be_bytes));
        }
        for it in self.aborted.entries() {
            let numbers = [it.producer.0, it.first_offset.0, it.marker_offset.0];
            out.extend(numbers.into_iter().flat_map(i64::to_be_bytes));
        }
        FORMAT.encode(&out)
    }

    /// The offsets of the range whose index `bytes` are.
    pub(super) fn span_of(bytes: &[u8]) -> Option<std::ops::Range<Offset>> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        let (base, end) = (fields.i64()?, fields.i64()?);
        ((0..end).contains(&base) && SEGMENT_BASES.contains(&end))
            .then_some(Offset(base)..Offset(end))
    }

    /// `None` unless `bytes` are the index of `range`.
    pub(super) fn decode(bytes: &[u8], range: &Range) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        let is_own = [fields.i64()?, fields.i64()?] == [range.base.0, range.end.0];
        let (mut blocks, mut aborted) = (Vec::new(), Vec::new());
        for _ in 0..fields.u32()? {
            blocks.push(Block::decode(&mut fields)?);
        }
        while !fields.rest().is_empty() {
            let producer = ProducerId(fields.i64()?);
            let (first_offset, marker_offset) = (Offset(fields.i64()?), Offset(fields.i64()?));
            aborted.push(Aborted {
                producer,
                first_offset,
                marker_offset,
                stable_offset: Offset(0),
            });
        }
        let is_inside =
            |it: &Block| it.end > range.base && it.end <= range.end && it.part < range.parts;
        let is_valid = is_own
            && blocks.iter().all(is_inside)
            && blocks.is_sorted_by(|one, next| one.end < next.end)
            && aborted.iter().all(|it| (Offset(0)..it.marker_offset).contains(&it.first_offset))
            && aborted.is_sorted_by_key(|it| it.marker_offset);
        is_valid.then(|| Self { blocks, aborted: with_stable_offsets(aborted) })
    }
}

/// Gives each entry the lowest first offset of the later ones.
fn with_stable_offsets(mut entries: Vec<Aborted>) -> AbortedIndex {
    let mut lowest = Offset(i64::MAX);
    for entry in entries.iter_mut().rev() {
        entry.stable_offset = lowest;
        lowest = lowest.min(entry.first_offset);
    }
    AbortedIndex::of(entries)
}
