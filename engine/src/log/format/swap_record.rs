//! The `.swap` file: the record that a compacted segment replaces a run of old segments, and the
//! renames that carry it out.
//!
//! The renames are idempotent. Compaction runs them after it has written the record, and recovery
//! repeats them if a crash interrupted that.

use std::{io, path::Path};

use super::{
    files::{self, ignore_missing},
    frame::Format,
    names::{
        CLEANED_SUFFIX, DELETED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, PRODUCERS_SUFFIX, SEAL_SUFFIX,
        SWAP_SUFFIX, TIME_INDEX_SUFFIX, file_name,
    },
    seal_record::SealRecord,
};
use crate::{fields::Fields, io::Disk, types::Offset};

const FORMAT: Format = Format { magic: *b"MRSR", version: 1 };

const CANNOT_SWAP: &str = "the compaction cannot be completed; no file was changed";

/// What an operator can do about a swap that cannot be completed.
pub(crate) const ROLL_BACK: &str = "to go back to the original segments without losing records, \
    remove the `.deleted` suffix from each segment that the compaction replaces, unless a .log of \
    that name exists, then delete the .swap file and restart the broker; only if the originals \
    are gone, restore the partition's directory from a backup, which loses newer records";

/// Which segments a new one replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SwapRecord {
    /// Bases of the old segments, ascending; the first is the new one's.
    pub(crate) replaced: Vec<Offset>,
    pub(crate) seal: SealRecord,
}

impl SwapRecord {
    /// The bytes of its file.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let count = u32::try_from(self.replaced.len()).expect("far fewer than 2^32 segments");
        let mut content = count.to_be_bytes().to_vec();
        for base in &self.replaced {
            content.extend_from_slice(&base.0.to_be_bytes());
        }
        content.extend_from_slice(&self.seal.encode());
        FORMAT.encode(&content)
    }

    /// The record in a file's bytes; `None` if they are corrupt.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        let mut replaced = Vec::new();
        for _ in 0..fields.u32()? {
            replaced.push(Offset(fields.i64()?));
        }
        let seal = SealRecord::decode(fields.rest())?;
        let inside = replaced.iter().all(|base| (seal.base..seal.end).contains(base));
        let begins = replaced.first() == Some(&seal.base) && seal.base.0 >= 0;
        let good = begins && inside && replaced.is_sorted_by(|earlier, later| earlier < later);
        good.then_some(Self { replaced, seal })
    }
}

/// Gives the new files their names. May be repeated after any part of it.
pub(crate) async fn promote<D: Disk>(disk: &D, dir: &Path, record: &SwapRecord) -> io::Result<()> {
    let base = record.seal.base;
    let path = |suffix| dir.join(file_name(base, suffix));
    let cleaned = |suffix| dir.join(file_name(base, suffix) + CLEANED_SUFFIX);
    let is_pending = is_pending(disk, &cleaned(LOG_SUFFIX), &path(LOG_SUFFIX), record).await?;
    for other in record.replaced.iter().filter(|other| **other != base) {
        files::rename_aside(disk, dir, *other).await?;
        // No segment ends there any more.
        ignore_missing(disk.remove_file(&dir.join(file_name(*other, PRODUCERS_SUFFIX))).await)?;
    }
    if is_pending {
        let aside = dir.join(file_name(base, LOG_SUFFIX) + DELETED_SUFFIX);
        ignore_missing(disk.rename(&path(LOG_SUFFIX), &aside).await)?;
        disk.rename(&cleaned(LOG_SUFFIX), &path(LOG_SUFFIX)).await?;
    }
    for suffix in [INDEX_SUFFIX, TIME_INDEX_SUFFIX, SEAL_SUFFIX] {
        ignore_missing(disk.rename(&cleaned(suffix), &path(suffix)).await)?;
    }
    disk.sync_dir(dir).await?;
    ignore_missing(disk.remove_file(&path(SWAP_SUFFIX)).await)?;
    disk.sync_dir(dir).await
}

/// Whether the new batches wait at `cleaned` for their name; where not, they have it. Refused are
/// others than the record names at both, before anything is renamed.
pub(crate) async fn is_pending<D: Disk>(
    disk: &D,
    cleaned: &Path,
    named: &Path,
    record: &SwapRecord,
) -> io::Result<bool> {
    let size = record.seal.size;
    for (path, is_pending) in [(cleaned, true), (named, false)] {
        match disk.file_length(path).await {
            Ok(length) if length == size => return Ok(is_pending),
            Ok(length) => {
                let (path, cleaned) = (path.display(), cleaned.display());
                let text = if is_pending {
                    format!(
                        "{path} has {length} bytes, but its swap file expects {size}; \
                         {CANNOT_SWAP}; {ROLL_BACK}"
                    )
                } else {
                    format!(
                        "{cleaned} is missing, and {path} has {length} bytes instead of the {size} \
                         that the swap file expects; {CANNOT_SWAP}; that .log is the original \
                         segment, unless the compaction has renamed the original to .log.deleted; \
                         in that case move the .log out of the directory first; {ROLL_BACK}"
                    )
                };
                return Err(io::Error::new(io::ErrorKind::InvalidData, text));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    let path = cleaned.display();
    let text =
        format!("{path} is missing, but its swap file refers to it; {CANNOT_SWAP}; {ROLL_BACK}");
    Err(io::Error::new(io::ErrorKind::InvalidData, text))
}
