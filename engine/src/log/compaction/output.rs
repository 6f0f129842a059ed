//! Writes a compacted segment: the batches to `<base>.log.cleaned` with direct I/O, then its
//! indexes and its seal record. All of it is durable before the swap.

use std::{io, path::PathBuf, rc::Rc};

use super::{Halt, piece::Cleaned};
use crate::{
    io::{Disk, DiskFile, Env, OpenMode, buf::TailBuf, scheduler::IoClass},
    limits::{CLEAN_BUFFER_BYTES, DIRECT_ALIGNMENT_BYTES},
    log::{
        format::{
            index::Indexes,
            names::{
                CLEANED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, SEAL_SUFFIX, TIME_INDEX_SUFFIX, file_name,
            },
            seal_record::{self, SealRecord},
        },
        state::{FileOf, Shared, segment::Segment},
    },
    types::Offset,
};

/// All files of a segment that is being made.
const SUFFIXES: [&str; 4] = [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, SEAL_SUFFIX];

/// A segment being written.
pub(super) struct Output<E: Env> {
    shared: Rc<Shared<E>>,
    file: FileOf<E>,
    buffer: TailBuf,
    /// File position of the buffer's first byte.
    at: u64,
    segment: Segment<FileOf<E>>,
}

/// A segment that is complete and durable under its `.cleaned` names.
pub(super) struct CleanedSegment<F> {
    pub(super) file: F,
    pub(super) indexes: Indexes,
    pub(super) seal: SealRecord,
}

/// Where a file of a segment lies before it takes its place.
pub(super) fn cleaned_path<E: Env>(shared: &Shared<E>, base: Offset, suffix: &str) -> PathBuf {
    shared.dir.join(file_name(base, suffix) + CLEANED_SUFFIX)
}

/// Removes what there is of a segment that was not finished. What cannot be removed the next
/// cleaning overwrites, or the next startup removes.
pub(super) async fn discard<E: Env>(shared: &Shared<E>, base: Offset) {
    for suffix in SUFFIXES {
        let _may_stay = shared.disk().remove_file(&cleaned_path(shared, base, suffix)).await;
    }
}

impl<E: Env> Output<E> {
    /// An empty segment at `base`.
    pub(super) async fn create(shared: &Rc<Shared<E>>, base: Offset) -> Result<Self, Halt> {
        let path = cleaned_path(shared, base, LOG_SUFFIX);
        let file = shared.disk().open(&path, OpenMode::Write).await.map_err(Halt::of_write)?;
        // Of an earlier cleaning that was interrupted.
        file.set_length(0).await.map_err(Halt::of_write)?;
        let segment = Segment::empty(base, 0, 0);
        let buffer = TailBuf::unpooled(CLEAN_BUFFER_BYTES);
        Ok(Self { shared: shared.clone(), file, buffer, at: 0, segment })
    }

    /// Adds what is left of a piece.
    pub(super) async fn write(&mut self, cleaned: &Cleaned) -> Result<(), Halt> {
        let interval = self.shared.state.borrow().settings.index_interval_bytes;
        let size = self.segment.size + cleaned.bytes.len() as u64;
        if size > i32::MAX as u64 {
            let text = format!(
                "segment {} is not corrupt, but would exceed 2 GiB after recompression",
                self.segment.base
            );
            return Err(Halt::Unreadable(text));
        }
        for header in &cleaned.headers {
            self.segment.add(header, interval);
        }
        assert!(self.segment.size == size, "the headers are those of the bytes");
        let mut rest = &cleaned.bytes[..];
        while !rest.is_empty() {
            let count = self.buffer.append(rest);
            rest = &rest[count..];
            if self.buffer.spare() == 0 {
                self.flush_buffer().await.map_err(Halt::of_write)?;
            }
        }
        Ok(())
    }

    async fn flush_buffer(&mut self) -> io::Result<()> {
        let length = self.buffer.len();
        if length > 0 {
            self.buffer.zero_to_alignment();
            let range = self.buffer.io_range(0..length.next_multiple_of(DIRECT_ALIGNMENT_BYTES));
            self.file.scheduled(IoClass::Background).write_at(&[range], self.at).await?;
            self.at += length as u64;
            self.buffer.clear();
        }
        Ok(())
    }

    /// Makes the segment durable, with its indexes and its seal.
    pub(super) async fn finish(mut self) -> Result<CleanedSegment<FileOf<E>>, Halt> {
        assert!(self.segment.size > 0, "the last batch of a group stays");
        self.flush_buffer().await.map_err(Halt::of_write)?;
        assert!(self.at == self.segment.size, "every batch has been written");
        self.file.set_length(self.segment.size).await.map_err(Halt::of_write)?;
        self.file.sync().await.map_err(Halt::of_write)?;
        let Self { shared, file, segment, .. } = self;
        let cleaned = complete(file, segment);
        let (disk, dir) = (shared.disk(), &shared.dir);
        let written =
            seal_record::write_files(disk, dir, CLEANED_SUFFIX, &cleaned.indexes, &cleaned.seal)
                .await;
        written.map_err(Halt::of_write)?;
        Ok(cleaned)
    }
}

fn complete<F>(file: F, mut segment: Segment<F>) -> CleanedSegment<F> {
    segment.complete(None);
    let seal = segment.describe(segment.indexes());
    CleanedSegment { file, indexes: segment.into_indexes(), seal }
}
