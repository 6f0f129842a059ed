//! The `.seal` file: the record that a segment is complete, with the checksums of its indexes.
//!
//! Recovery trusts a seal record only if the segment file has exactly the length that the record
//! names. docs/design/format.md has the bytes.

use std::{io, path::Path};

use super::{
    files::read_rebuildable,
    frame::Format,
    index::Indexes,
    names::{INDEX_SUFFIX, SEAL_SUFFIX, TIME_INDEX_SUFFIX, file_name},
};
use crate::{
    crc::crc32c,
    fields::Fields,
    io::Disk,
    limits::{INDEX_FILE_CAP_BYTES, OFFSETS, SEGMENT_OFFSETS_MAX},
    types::Offset,
};

const FORMAT: Format = Format { magic: *b"MRSL", version: 1 };

/// Length of a record within its frame.
pub(crate) const RECORD_BYTES: usize = 64;

/// What a seal record says of its segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SealRecord {
    pub(crate) base: Offset,
    pub(crate) end: Offset,
    pub(crate) size: u64,
    pub(crate) max_timestamp_ms: i64,
    pub(crate) max_timestamp_offset: Offset,
    pub(crate) first_timestamp_ms: i64,
    pub(crate) index: FileChecksum,
    pub(crate) time_index: FileChecksum,
}

/// Length and CRC-32C of an index file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileChecksum {
    pub(crate) length: u32,
    pub(crate) crc: u32,
}

impl FileChecksum {
    /// The length and checksum of `bytes`.
    pub(crate) fn of(bytes: &[u8]) -> Self {
        let length = u32::try_from(bytes.len()).expect("an index stays far below 4 GiB");
        Self { length, crc: crc32c(bytes) }
    }
}

impl SealRecord {
    /// The same of a segment that has got other indexes.
    pub(crate) fn with_indexes(self, indexes: &Indexes) -> Self {
        let index = FileChecksum::of(&indexes.encode_offsets());
        let time_index = FileChecksum::of(&indexes.encode_times());
        Self { index, time_index, ..self }
    }

    /// The bytes of the record's file.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut content = Vec::with_capacity(RECORD_BYTES);
        content.extend_from_slice(&self.base.0.to_be_bytes());
        content.extend_from_slice(&self.end.0.to_be_bytes());
        content.extend_from_slice(&self.size.to_be_bytes());
        content.extend_from_slice(&self.max_timestamp_ms.to_be_bytes());
        content.extend_from_slice(&self.max_timestamp_offset.0.to_be_bytes());
        content.extend_from_slice(&self.first_timestamp_ms.to_be_bytes());
        for checksum in [self.index, self.time_index] {
            content.extend_from_slice(&checksum.length.to_be_bytes());
            content.extend_from_slice(&checksum.crc.to_be_bytes());
        }
        FORMAT.encode(&content)
    }

    /// The record in a file's bytes; `None` if they are corrupt.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        let record = Self {
            base: Offset(fields.i64()?),
            end: Offset(fields.i64()?),
            size: fields.u64()?,
            max_timestamp_ms: fields.i64()?,
            max_timestamp_offset: Offset(fields.i64()?),
            first_timestamp_ms: fields.i64()?,
            index: FileChecksum { length: fields.u32()?, crc: fields.u32()? },
            time_index: FileChecksum { length: fields.u32()?, crc: fields.u32()? },
        };
        record.is_plausible().then_some(record)
    }

    /// Whether there can be a segment of which this is true.
    fn is_plausible(&self) -> bool {
        let offsets = self.base..self.end;
        OFFSETS.contains(&self.base.0)
            && OFFSETS.contains(&self.end.0)
            && offsets.contains(&self.max_timestamp_offset)
            && self.end.distance_from(self.base) <= SEGMENT_OFFSETS_MAX
            && (1..=u64::MAX / 2).contains(&self.size)
    }
}

/// Writes a segment's indexes, and last the record that vouches for them, by their names with
/// `ending` behind.
pub(crate) async fn write_files<D: Disk>(
    disk: &D,
    dir: &Path,
    ending: &str,
    indexes: &Indexes,
    record: &SealRecord,
) -> io::Result<()> {
    write_files_with(disk, dir, ending, indexes, record, Vec::new()).await
}

/// As [`write_files`]. The `others` share the sync of the directory with the indexes.
pub(crate) async fn write_files_with<D: Disk>(
    disk: &D,
    dir: &Path,
    ending: &str,
    indexes: &Indexes,
    record: &SealRecord,
    mut others: Vec<(String, Vec<u8>)>,
) -> io::Result<()> {
    let name = |suffix| file_name(record.base, suffix) + ending;
    others.push((name(INDEX_SUFFIX), indexes.encode_offsets()));
    others.push((name(TIME_INDEX_SUFFIX), indexes.encode_times()));
    disk.write_files(dir, others).await?;
    disk.write_file(&dir.join(name(SEAL_SUFFIX)), &record.encode()).await
}

/// The indexes that a seal record vouches for; `None` when they are not what it says.
pub(crate) async fn load_indexes<D: Disk>(
    disk: &D,
    dir: &Path,
    record: &SealRecord,
) -> io::Result<Option<Indexes>> {
    let read = async |suffix, checksum: FileChecksum| {
        let path = dir.join(file_name(record.base, suffix));
        let bytes = read_rebuildable(disk, &path, INDEX_FILE_CAP_BYTES).await?;
        io::Result::Ok(bytes.filter(|bytes| FileChecksum::of(bytes) == checksum))
    };
    let span = record.end.distance_from(record.base);
    // A dense file has megabytes, so the first is thinned and freed before the second is read.
    let offsets = read(INDEX_SUFFIX, record.index).await?;
    let offsets = offsets.and_then(|bytes| Indexes::decode_offsets(&bytes, record.size, span));
    let Some(indexes) = offsets else { return Ok(None) };
    let times = read(TIME_INDEX_SUFFIX, record.time_index).await?;
    Ok(times.and_then(|bytes| indexes.decode_times(&bytes, span)))
}
