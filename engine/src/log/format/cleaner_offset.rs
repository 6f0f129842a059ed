//! The `cleaner-offset` file: the offset before which the log is compacted. If the file is lost,
//! compaction starts again from the beginning of the log.

use std::{io, path::Path};

use super::{files::read_rebuildable, frame::Format};
use crate::{
    fields::Fields,
    io::Disk,
    limits::{OFFSETS, SMALL_FILE_CAP_BYTES},
    types::Offset,
};

const FORMAT: Format = Format { magic: *b"MRCO", version: 1 };

/// The file's name.
pub(crate) const FILE_NAME: &str = "cleaner-offset";

/// Writes that all before `first_dirty` is clean.
pub(crate) async fn write(disk: &impl Disk, dir: &Path, first_dirty: Offset) -> io::Result<()> {
    let bytes = FORMAT.encode(&first_dirty.0.to_be_bytes());
    disk.write_file(&dir.join(FILE_NAME), &bytes).await
}

/// The first dirty offset by the file, which is there; 0 where it is corrupt.
pub(crate) async fn read(disk: &impl Disk, dir: &Path) -> io::Result<Offset> {
    let bytes = read_rebuildable(disk, &dir.join(FILE_NAME), SMALL_FILE_CAP_BYTES).await?;
    Ok(bytes.as_deref().and_then(decode).unwrap_or_default())
}

/// The offset in the file's bytes; `None` if they are corrupt.
pub(crate) fn decode(bytes: &[u8]) -> Option<Offset> {
    let mut fields = Fields::new(FORMAT.decode(bytes)?);
    let offset = fields.i64()?;
    (fields.rest().is_empty() && OFFSETS.contains(&offset)).then_some(Offset(offset))
}
