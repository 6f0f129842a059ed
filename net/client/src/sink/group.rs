//! The bytes of one group commit, in aligned memory that is reused.

use std::ops::Range;

use millrace_base::{
    io::buf::{IoRange, TailBuf},
    limits::DIRECT_ALIGNMENT_BYTES,
};

/// The size of a huge page, which direct I/O pins in one step.
pub(super) const CHUNK_BYTES: usize = 2 << 20;

pub(super) fn empty_chunk() -> TailBuf {
    let mut chunk = TailBuf::zeros(CHUNK_BYTES);
    chunk.clear();
    chunk
}

#[derive(Default)]
pub(super) struct Group {
    chunks: Vec<TailBuf>,
    bytes: usize,
}

impl Group {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn append(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let index = self.bytes / CHUNK_BYTES;
            if index == self.chunks.len() {
                self.chunks.push(empty_chunk());
            }
            let copied = self.chunks[index].append(bytes);
            self.bytes += copied;
            bytes = &bytes[copied..];
        }
    }

    /// Pads the group with zeros, and returns it as `count` aligned parts of equal length.
    pub(super) fn split(&mut self, count: usize) -> Vec<Vec<IoRange>> {
        let each = self.bytes.div_ceil(count).next_multiple_of(DIRECT_ALIGNMENT_BYTES);
        while self.bytes < each * count {
            let missing = DIRECT_ALIGNMENT_BYTES.min(each * count - self.bytes);
            self.append(&[0; DIRECT_ALIGNMENT_BYTES][..missing]);
        }
        (0..count).map(|part| self.ranges(part * each..(part + 1) * each)).collect()
    }

    fn ranges(&self, Range { start, end }: Range<usize>) -> Vec<IoRange> {
        let within = |index: usize| {
            let base = index * CHUNK_BYTES;
            self.chunks[index].io_range(start.saturating_sub(base)..CHUNK_BYTES.min(end - base))
        };
        (start / CHUNK_BYTES..end.div_ceil(CHUNK_BYTES)).map(within).collect()
    }

    pub(super) fn clear(&mut self) {
        self.chunks.iter_mut().for_each(TailBuf::clear);
        self.bytes = 0;
    }
}
