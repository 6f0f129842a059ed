//! The `.point` file: the recovery point of the active segment.
//!
//! It holds everything that recovery would learn by scanning the segment up to some position: the
//! seal record, the indexes and the producer state. docs/design/format.md has the bytes.

use std::{io, path::Path};

use super::{
    files::read_rebuildable,
    frame::{FRAME_BYTES, Format},
    index::Indexes,
    names::{RECOVERY_POINT_SUFFIX, file_name},
    seal_record::{FileChecksum, RECORD_BYTES, SealRecord},
    snapshot,
};
use crate::{
    fields::Fields,
    io::{Disk, Spawn},
    limits::PRODUCER_SNAPSHOT_CAP_BYTES,
    log::producers::Producers,
    types::Offset,
};

const FORMAT: Format = Format { magic: *b"MRRP", version: 1 };

/// A segment as it was.
pub(crate) struct RecoveryPoint {
    /// What its seal would have said.
    pub(crate) record: SealRecord,
    pub(crate) indexes: Indexes,
    pub(crate) producers: Producers,
}

impl RecoveryPoint {
    /// The point of the segment at `base`, if it is intact and within the `length` of that file.
    pub(crate) async fn read(
        shard: &impl Spawn,
        disk: &impl Disk,
        dir: &Path,
        base: Offset,
        length: u64,
    ) -> io::Result<Option<Self>> {
        let path = dir.join(file_name(base, RECOVERY_POINT_SUFFIX));
        let bytes = read_rebuildable(disk, &path, PRODUCER_SNAPSHOT_CAP_BYTES).await?;
        let fits = |point: &Self| point.record.base == base && point.record.size <= length;
        let Some(bytes) = bytes else { return Ok(None) };
        Ok(snapshot::decode_on(shard, bytes, Self::decode).await.filter(fits))
    }

    /// The bytes of its file.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let Self { record, indexes, producers } = self;
        let (offsets, times) = (indexes.encode_offsets(), indexes.encode_times());
        let (index, time_index) = (FileChecksum::of(&offsets), FileChecksum::of(&times));
        let marked = SealRecord { index, time_index, ..*record }.encode();
        FORMAT.encode(&[marked, offsets, times, snapshot::encode(producers, record.end)].concat())
    }

    /// The point in a file's bytes; `None` if they are corrupt.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        let record = SealRecord::decode(&fields.array::<{ FRAME_BYTES + RECORD_BYTES }>()?)?;
        let (offsets, rest) = fields.rest().split_at_checked(record.index.length as usize)?;
        let (times, rest) = rest.split_at_checked(record.time_index.length as usize)?;
        let span = record.end.distance_from(record.base);
        let indexes = Indexes::decode(offsets, times, record.size, span)?;
        let (producers, end) = snapshot::decode(rest)?;
        (end == record.end).then_some(Self { record, indexes, producers })
    }
}
