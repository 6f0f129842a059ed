//! Finishes a compaction swap that a crash interrupted, before recovery reads any segment.

use std::{io, path::Path};

use crate::{
    io::{Disk, OpenMode},
    limits::SMALL_FILE_CAP_BYTES,
    log::format::{
        files::read_rebuildable,
        names::{CLEANED_SUFFIX, LOG_SUFFIX, SEAL_SUFFIX, SWAP_SUFFIX, file_name},
        scan::{DenseFrom, Scanner},
        seal_record::SealRecord,
        swap_record::{self, ROLL_BACK, SwapRecord},
    },
    types::Offset,
};

/// Finishes the swap that the record at `base` names, at a startup, before anything is read. The
/// new segment is read whole: few starts have a swap to finish, and none has more than one of a
/// log.
///
/// # Errors
/// The disk's; `InvalidData`, with nothing changed, for corruption of the record or of the batches.
/// No crash does that, and what was renamed by then only the record tells.
pub(super) async fn redo<D: Disk>(disk: &D, dir: &Path, base: Offset) -> io::Result<()> {
    let path = dir.join(file_name(base, SWAP_SUFFIX));
    let bytes = disk.read_file(&path, SMALL_FILE_CAP_BYTES).await?;
    let record = SwapRecord::decode(&bytes).filter(|record| record.seal.base == base);
    let Some(record) = record else {
        let path = path.display();
        let text = format!(
            "{path} is corrupt, so an interrupted compaction swap cannot be completed; no file was \
             changed; if no segment is missing, delete this file; otherwise restore the partition \
             from a backup, which loses newer records"
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    };
    if is_outdated(disk, dir, &record.seal).await? {
        disk.remove_file(&path).await?;
        return disk.sync_dir(dir).await;
    }
    check(disk, dir, &record).await?;
    swap_record::promote(disk, dir, &record).await
}

/// Whether the sealed segment of that name has all offsets of the `new` one, and reaches further or
/// is smaller. The swap is then needless. It would undo a later compaction if the directory was
/// copied over an older copy of itself that has caught the swap file.
async fn is_outdated<D: Disk>(disk: &D, dir: &Path, new: &SealRecord) -> io::Result<bool> {
    let path = |suffix| dir.join(file_name(new.base, suffix));
    let bytes = read_rebuildable(disk, &path(SEAL_SUFFIX), SMALL_FILE_CAP_BYTES).await?;
    let Some(found) = bytes.and_then(|it| SealRecord::decode(&it)) else { return Ok(false) };
    let is_later = found.end > new.end || (found.end == new.end && found.size < new.size);
    Ok(is_later && disk.file_length(&path(LOG_SUFFIX)).await.is_ok_and(|it| it == found.size))
}

/// Refuses new batches that are not all there and whole: once they have their name, the old ones
/// are removed.
async fn check<D: Disk>(disk: &D, dir: &Path, record: &SwapRecord) -> io::Result<()> {
    let SealRecord { base, end, size, .. } = record.seal;
    let named = dir.join(file_name(base, LOG_SUFFIX));
    let cleaned = dir.join(file_name(base, LOG_SUFFIX) + CLEANED_SUFFIX);
    let path = if swap_record::is_pending(disk, &cleaned, &named, record).await? {
        cleaned
    } else {
        named
    };
    let file = disk.open(&path, OpenMode::Read).await?;
    let mut scanner = Scanner::new(file, size, base, DenseFrom(end));
    let mut reached = base;
    while let Some(header) = scanner.next().await? {
        reached = header.next_offset();
    }
    if (scanner.position(), reached) == (size, end) {
        return Ok(());
    }
    let text = format!(
        "{} is corrupt at file position {}, so an interrupted compaction swap cannot be completed; \
         no file was changed; move this file out of the directory; {ROLL_BACK}",
        path.display(),
        scanner.position(),
    );
    Err(io::Error::new(io::ErrorKind::InvalidData, text))
}
