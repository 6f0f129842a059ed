//! Checks the batches that a mirror copies from another cluster's log.
//!
//! Unlike a producer's batch, such a batch has offsets, and may be a marker, compacted or empty.
//! The topic's limits on sizes and timestamps do not apply, and no byte is changed.

use super::{Accepted, HEADER_BYTES, Header, Rejection, checksum, validate};
use crate::{io::buf::Chain, limits::OFFSETS, types::Offset};

/// Splits bytes into whole batches without gaps between their offsets. It ends after an error.
#[derive(Debug)]
pub struct MirroredBatches<'a> {
    records: &'a Chain,
    at: usize,
    next_offset: Option<Offset>,
}

impl<'a> MirroredBatches<'a> {
    /// The batches of `records`. Each must still pass [`check_mirrored`].
    #[must_use]
    pub fn new(records: &'a Chain) -> Self {
        Self { records, at: 0, next_offset: None }
    }

    fn take_batch(&mut self) -> Result<Accepted, Rejection> {
        let start = std::mem::replace(&mut self.at, self.records.len());
        let header = Header::from_chain(self.records, start).filter(Header::is_plausible);
        let header = header.ok_or(Rejection::Corrupt)?;
        let end = start.saturating_add(header.size_bytes());
        if end > self.records.len() || !OFFSETS.contains(&header.next_offset().0) {
            return Err(Rejection::Corrupt);
        }
        if let Some(expected) = self.next_offset.filter(|it| *it != header.base_offset) {
            return Err(Rejection::invalid(format!("No batch starts at offset {expected}.")));
        }
        (self.at, self.next_offset) = (end, Some(header.next_offset()));
        Ok(Accepted { header, payload: self.records.sub(start.saturating_add(HEADER_BYTES)..end) })
    }
}

impl Iterator for MirroredBatches<'_> {
    type Item = Result<Accepted, Rejection>;

    fn next(&mut self) -> Option<Self::Item> {
        (self.at < self.records.len()).then(|| self.take_batch())
    }
}

/// Checks the CRC of a batch and, with `cap_bytes`, that consumers can read its records.
///
/// # Errors
/// [`Rejection::TooLarge`] if that needs more work than decompressing `cap_bytes`.
pub fn check_mirrored(batch: &Accepted, cap_bytes: Option<usize>) -> Result<(), Rejection> {
    let Accepted { header, payload } = batch;
    if checksum(&header.encode(), payload.slices().iter().map(|slice| &**slice)) != header.crc {
        return Err(Rejection::Corrupt);
    }
    let needs_sequence = !header.is_transactional() && !header.is_control();
    if header.is_idempotent() && needs_sequence && header.base_sequence < 0 {
        return Err(Rejection::invalid("The record batch has a producer id but no sequence."));
    }
    Ok(cap_bytes.map_or(Ok(()), |cap_bytes| validate(header, payload, cap_bytes))?)
}
