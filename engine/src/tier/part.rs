//! Builds the parts of a range from the batches of a log.

use super::{index::Block, manifest::Range};
use crate::{
    batch::{HEADER_BYTES, Header},
    crc::crc32c,
    io::buf::Chain,
    log::{FRAME_BYTES, Format, ProducerSnapshot},
    types::{LeaderEpoch, Offset},
};

pub(super) const FORMAT: Format = Format { magic: *b"MRTP", version: 1 };

/// The new parts of one range, and the producers after them. It moves between threads.
pub(crate) struct PartBuilder {
    range: Range,
    producers: ProducerSnapshot,
    blocks: Vec<Block>,
    part: Vec<u8>,
    /// Compaction may have changed the batches below this offset.
    compacted_end: Offset,
}

impl PartBuilder {
    /// Continues `range`, at whose end the log has `producers`.
    pub(crate) fn new(range: Range, producers: ProducerSnapshot, compacted_end: Offset) -> Self {
        Self { range, producers, blocks: Vec::new(), part: Vec::new(), compacted_end }
    }

    /// The range with all blocks so far.
    pub(crate) fn range(&self) -> &Range {
        &self.range
    }

    /// Adds the next batches as one block. A part that this begins reserves `part_bytes`.
    pub(crate) fn add_block(&mut self, batches: &Chain, part_bytes: usize) {
        assert!(!batches.is_empty(), "a block has a batch");
        if self.part.is_empty() {
            self.part.reserve_exact(FRAME_BYTES + part_bytes.max(batches.len()));
            self.part.resize(FRAME_BYTES, 0);
        }
        let position = self.part.len();
        self.part.reserve_exact(batches.len());
        batches.slices().iter().for_each(|slice| self.part.extend_from_slice(slice));
        let (range, mut max_timestamp_ms) = (&mut self.range, -1);
        let mut rest = &self.part[position..];
        while let Some(header) = Header::from_prefix(rest) {
            // Only the first batch of a manifest can begin before its range, after DeleteRecords.
            range.base = range.base.min(header.base_offset);
            if range.first_epoch.0 < 0 {
                range.first_epoch = header.partition_leader_epoch;
            }
            (range.end, range.last_epoch) = (header.next_offset(), header.partition_leader_epoch);
            range.last_crc = if header.base_offset < self.compacted_end { 0 } else { header.crc };
            max_timestamp_ms = max_timestamp_ms.max(header.max_timestamp_ms);
            self.producers.add(&header, &rest[HEADER_BYTES..]);
            rest = &rest[header.size_bytes()..];
        }
        range.max_timestamp_ms = range.max_timestamp_ms.max(max_timestamp_ms);
        range.bytes += batches.len() as u64;
        let [position, bytes] =
            [position, batches.len()].map(|it| u32::try_from(it).expect("a part is below 4 GiB"));
        let (end, part, crc) = (range.end, range.parts, crc32c(&self.part[position as usize..]));
        self.blocks.push(Block { end, max_timestamp_ms, part, position, bytes, crc });
    }

    /// The bytes of the part that has been begun.
    pub(crate) fn part_bytes(&self) -> usize {
        self.part.len()
    }

    /// Ends the range at `end`, because compaction has left no batch before it.
    pub(crate) fn skip_to(&mut self, end: Offset) {
        assert!(end > self.range.end, "a gap has an offset");
        (self.range.end, self.range.last_epoch, self.range.last_crc) = (end, LeaderEpoch(-1), 0);
    }

    /// Ends the part that has been begun, and returns its number and its bytes.
    pub(crate) fn take_part(&mut self) -> (u32, Vec<u8>) {
        let mut part = std::mem::take(&mut self.part);
        FORMAT.seal(&mut part);
        self.range.parts += 1;
        (self.range.parts - 1, part)
    }

    pub(crate) fn finish(self) -> (Range, Vec<Block>, ProducerSnapshot) {
        assert!(self.part.is_empty(), "every part has been taken");
        (self.range, self.blocks, self.producers)
    }
}
