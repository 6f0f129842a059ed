//! Splits fetched bytes into whole v2 batches. The bytes are untrusted.

use std::ops::Range;

use millrace_engine::{
    batch::{HEADER_BYTES, Header, MAGIC_AT, upgrade_messages},
    io::buf::{Chain, Slice},
    types::Offset,
};

use super::budget::lock_decompression;

/// One of [`Batches`].
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    pub header: Header,
    /// Its position in the bytes.
    pub span: Range<usize>,
}

/// Whole batches with increasing offsets. The CRCs of v2 batches are not checked.
#[derive(Debug)]
pub(crate) struct Batches {
    bytes: Chain,
    list: Vec<Batch>,
    is_upgraded: bool,
}

impl Batches {
    /// The batches that have offsets from `from` on. They end before a corrupt batch or a change of
    /// format, which the next fetch then starts with. Fails if the first batch is corrupt.
    pub(crate) fn split(records: &Chain, from: i64) -> Result<Self, &'static str> {
        let is_upgraded = is_old_format(records, 0);
        let (mut bytes, mut result) = (records.clone(), Ok(()));
        if is_upgraded {
            let _alone = lock_decompression();
            let mut upgraded = Vec::new();
            result = upgrade_messages(&records.to_vec(), Offset(from), &mut upgraded);
            bytes = Slice::copy_of(&upgraded).into();
        }
        let mut list = Vec::new();
        let result = list_batches(&bytes, &mut list).and(result);
        list.retain(|batch| batch.header.next_offset().0 > from);
        match result {
            Err(reason) if list.is_empty() => Err(reason),
            _ => Ok(Self { bytes, list, is_upgraded }),
        }
    }

    pub(crate) fn list(&self) -> &[Batch] {
        &self.list
    }

    /// The offset after the last batch.
    pub(crate) fn end(&self) -> Option<i64> {
        self.list.last().map(|batch| batch.header.next_offset().0)
    }

    /// Whether they were made from messages of format v0 or v1.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.is_upgraded
    }

    /// The bytes in `span`, without a copy.
    pub(crate) fn bytes(&self, span: Range<usize>) -> Chain {
        self.bytes.sub(span)
    }

    /// The bytes after the header of `batch`.
    pub(crate) fn payload(&self, batch: &Batch) -> Chain {
        self.bytes(batch.span.start + HEADER_BYTES..batch.span.end)
    }
}

fn is_old_format(bytes: &Chain, at: usize) -> bool {
    let mut magic = [u8::MAX];
    if at + MAGIC_AT < bytes.len() {
        bytes.copy_to(at + MAGIC_AT, &mut magic);
    }
    magic[0] < 2
}

fn list_batches(bytes: &Chain, list: &mut Vec<Batch>) -> Result<(), &'static str> {
    let mut at = 0;
    while let Some(header) = Header::from_chain(bytes, at) {
        if !header.is_plausible() {
            return if is_old_format(bytes, at) {
                Ok(())
            } else {
                Err("a batch header is invalid")
            };
        }
        // The CRC does not cover the base offset, so either of the two may be the corrupt one.
        if list.pop_if(|last| last.header.next_offset() > header.base_offset).is_some() {
            return Err("the offsets of two batches overlap");
        }
        let span = at..at + header.size_bytes();
        if span.end > bytes.len() {
            break;
        }
        at = span.end;
        list.push(Batch { header, span });
    }
    Ok(())
}
