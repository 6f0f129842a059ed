//! Keeps the intact batches that follow an invalid one, before recovery truncates them. They were
//! acknowledged if the invalid batch is corrupt and not torn, which recovery cannot rule out.

use std::{io, ops::Range, path::Path};

use super::{Recovery, torn_tail::TornTail};
use crate::{
    io::{Disk, DiskFile, Env, OpenMode, buf::TailBuf},
    limits::{DIRECT_ALIGNMENT_BYTES, READ_CHUNK_BYTES, SALVAGE_SEARCH_BYTES},
    log::{
        format::{
            in_memory,
            names::{LOG_SUFFIX, file_name},
            salvage::Salvager,
            set_aside::Reason,
            stale_contents::StaleContents,
        },
        state::FileOf,
    },
};

impl<E: Env> Recovery<'_, E> {
    /// Copies `tail` up to its last intact batch, durably. It does nothing if there is none.
    pub(super) async fn set_aside(&mut self, file: &FileOf<E>, tail: &TornTail) -> io::Result<()> {
        if tail.torn_bytes == 0 && tail.stale == StaleContents::Zeros {
            return Ok(());
        }
        let (start, mut checksum) = (tail.range.start, None);
        let mut batches =
            Salvager::new(file.clone(), tail.range.clone(), tail.end, tail.stale.guard());
        let limit = |found_end: u64| found_end.max(start + tail.torn_bytes) + SALVAGE_SEARCH_BYTES;
        while let Some((_, header)) = batches.next(limit(batches.rest().start)).await? {
            checksum = Some(header.crc);
        }
        let Some(checksum) = checksum else { return Ok(()) };
        // Another attempt after an error or a crash finds the same name, and adds no second copy.
        let id = tail.end.0.cast_unsigned() << 32 | u64::from(checksum);
        let name = self.dir.file_name().unwrap_or_default().to_string_lossy();
        let name = Reason::Truncated.directory_name(&name, *self.set_aside_id.get_or_insert(id));
        let dir = self.dir.with_file_name(name);
        self.disk.create_dir(&dir).await?;
        let path = dir.join(file_name(tail.end, LOG_SUFFIX));
        copy(self.disk, file, start..batches.rest().start, &path).await?;
        self.disk.sync_dir(&dir).await?;
        self.disk.sync_dir(dir.parent().expect("it is in a log directory")).await?;
        crate::notice!(
            "millrace: {}: intact batches follow an invalid one, and are kept in {}; see \
             `millrace log set-aside`",
            self.dir.display(),
            dir.display()
        );
        Ok(())
    }
}

async fn copy(
    disk: &impl Disk,
    from: &impl DiskFile,
    range: Range<u64>,
    to: &Path,
) -> io::Result<()> {
    assert!(!range.is_empty(), "it holds a batch");
    let file = disk.open(to, OpenMode::Write).await?;
    for at in range.clone().step_by(READ_CHUNK_BYTES) {
        let length = in_memory(range.end - at).min(READ_CHUNK_BYTES);
        let (piece, mut buffer) = (from.read_at(at, length).await?, TailBuf::unpooled(length));
        if piece.len() < length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        buffer.append(&piece);
        buffer.zero_to_alignment();
        let blocks = buffer.io_range(0..length.next_multiple_of(DIRECT_ALIGNMENT_BYTES));
        file.write_at(&[blocks], at - range.start).await?;
    }
    file.set_length(range.end - range.start).await?;
    file.sync().await
}
