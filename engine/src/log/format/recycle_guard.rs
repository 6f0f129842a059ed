//! The `.fence` file: the guard that tells a segment's batches from the stale ones in a recycled
//! file. It has nothing to do with epoch fencing.
//!
//! Offsets alone cannot tell them apart. No checksum covers the base offset, so a write that tears
//! just after it makes the stale batch in that place look like the next one. The checksum does
//! cover timestamps. Every batch of such a segment must therefore be newer than all stale ones, and
//! a batch that is not starts a new segment. Appends and recovery apply the same test.

use super::frame::Format;
use crate::{batch::Header, fields::Fields, types::LeaderEpoch};

const FORMAT: Format = Format { magic: *b"MRRF", version: 1 };

/// What holds for each batch of a segment, and for none that was in its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecycleGuard {
    /// No old batch has a larger timestamp.
    pub(crate) newest_stale_ms: i64,
    pub(crate) leader_epoch: LeaderEpoch,
}

impl RecycleGuard {
    /// Whether this may be a batch of the segment. An old record's value can be made to look like a
    /// batch of any time; so none is admitted that would change epochs or transactions.
    pub(crate) fn admits(self, header: &Header) -> bool {
        header.max_timestamp_ms > self.newest_stale_ms
            && header.partition_leader_epoch == self.leader_epoch
            && !header.is_control()
            && !header.is_transactional()
            && header.last_offset_delta.checked_add(1) == Some(header.record_count)
    }

    /// The bytes of its file.
    pub(crate) fn encode(self) -> Vec<u8> {
        let (newest, epoch) =
            (self.newest_stale_ms.to_be_bytes(), self.leader_epoch.0.to_be_bytes());
        FORMAT.encode(&[&newest[..], &epoch].concat())
    }

    /// The recycle guard in a file's bytes; `None` if they are corrupt.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        Some(Self { newest_stale_ms: fields.i64()?, leader_epoch: LeaderEpoch(fields.i32()?) })
    }
}
