//! What a segment file contains after its last batch, and how to measure a torn write there.

use std::{io, ops::Range, path::Path};

use super::{
    in_memory,
    names::{RECYCLE_GUARD_SUFFIX, file_name},
    recycle_guard::RecycleGuard,
    scan::{DenseFrom, Scanner},
};
use crate::{
    batch::{HEADER_BYTES, Header},
    io::{Disk, DiskFile},
    limits::{DIRECT_ALIGNMENT_BYTES, READ_CHUNK_BYTES, SMALL_FILE_CAP_BYTES},
    types::Offset,
};

/// What appends overwrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StaleContents {
    Zeros,
    /// Those of an earlier segment. Where the recycle guard is corrupt, their offsets have to tell
    /// them.
    OldBatches(Option<RecycleGuard>),
}

impl StaleContents {
    /// That of the segment at `base` in `dir`.
    pub(crate) async fn read(disk: &impl Disk, dir: &Path, base: Offset) -> io::Result<Self> {
        let path = dir.join(file_name(base, RECYCLE_GUARD_SUFFIX));
        match disk.read_file(&path, SMALL_FILE_CAP_BYTES).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::Zeros),
            read => Ok(Self::OldBatches(RecycleGuard::decode(&read?))),
        }
    }

    /// What the segment's own batches keep to.
    pub(crate) fn guard(self) -> Option<RecycleGuard> {
        match self {
            Self::Zeros => None,
            Self::OldBatches(guard) => guard,
        }
    }

    /// How much was written to the `rest` of a file, behind batches that end at offset `end`.
    /// Among old batches that is a lower bound.
    pub(crate) async fn torn_bytes(
        self,
        file: &impl DiskFile,
        rest: Range<u64>,
        end: Offset,
    ) -> io::Result<u64> {
        assert!(rest.start <= rest.end, "batches lie within their file");
        if self == Self::Zeros {
            return nonzero_bytes(file, rest.start, rest.end).await;
        }
        let mut scanner =
            Scanner::new(file.clone(), rest.end, end, DenseFrom(end)).behind(rest.start, end);
        while scanner.next_header().await?.is_some() {}
        // A write fills its last block with zeros, but the replay of a journal leaves old bytes.
        let block_end = rest.start.next_multiple_of(DIRECT_ALIGNMENT_BYTES as u64).min(rest.end);
        let in_block = match self.looks_new(&file.read_at(rest.start, HEADER_BYTES).await?, end) {
            true => nonzero_bytes(file, rest.start, block_end).await?,
            false => 0,
        };
        Ok(in_block.max(scanner.position() - rest.start))
    }

    /// Whether `bytes` start like a batch that was appended at offset `end`, whole or in part.
    fn looks_new(self, bytes: &[u8], end: Offset) -> bool {
        let is_written_or_not = |(found, next): (&u8, u8)| *found == next || *found == 0;
        let header = bytes.first_chunk().map(Header::parse).filter(Header::is_plausible);
        bytes.iter().zip(end.0.to_be_bytes()).all(is_written_or_not)
            || header.zip(self.guard()).is_some_and(|(header, guard)| guard.admits(&header))
    }
}

/// Whether all bytes are zero. It has no early exit, so that it compiles to vector instructions.
pub(crate) fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().fold(0, |all, byte| all | byte) == 0
}

/// Bytes of a file from `from` up to the last one before `to` that is not zero: what is not just
/// space preallocated for writes to come.
async fn nonzero_bytes<F: DiskFile>(file: &F, from: u64, to: u64) -> io::Result<u64> {
    let (mut at, mut torn) = (from, 0);
    while at < to {
        let wanted = in_memory(to - at).min(READ_CHUNK_BYTES);
        let piece = file.read_at(at, wanted).await?;
        if piece.is_empty() {
            break;
        }
        if !is_zero(&piece)
            && let Some(last) = piece.iter().rposition(|byte| *byte != 0)
        {
            torn = at + last as u64 + 1 - from;
        }
        at += piece.len() as u64;
    }
    Ok(torn)
}
