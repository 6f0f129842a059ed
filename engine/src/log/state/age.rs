//! The age of a segment, by which `retention.ms` deletes it.
//!
//! A segment is as old as its largest timestamp. If one of its batches has no usable maximum
//! timestamp, the segment is at most as old as its last append. Such batches have records without
//! timestamps, or come from sarama before 1.45.1 and were stored before the broker corrected them.
//!
//! No file records either fact. For a segment found at startup, the file's modification time stands
//! for the last append, and the batch headers are read if the two ages disagree about its deletion.
//! Until both are known, the segment counts as young.

use std::{io, path::Path};

use crate::{
    batch::Header,
    io::{Disk, OpenMode},
    log::format::scan::{DenseFrom, Scanner},
    types::Offset,
};

/// What a segment's age depends on, apart from its largest timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Age {
    /// No batch was appended after this wall time.
    last_append_ms: i64,
    /// Whether the file's modification time could not improve on `last_append_ms`.
    is_last_append_known: bool,
    has_untimed_batch: bool,
    /// This process has not seen the batch headers before this file position.
    unseen_bytes: u64,
}

impl Age {
    /// The age of a segment whose first `unseen_bytes` were appended at or before `now_ms`.
    pub(crate) fn new(unseen_bytes: u64, now_ms: i64) -> Self {
        Self {
            last_append_ms: now_ms,
            is_last_append_known: false,
            has_untimed_batch: false,
            unseen_bytes,
        }
    }

    /// The age of a segment of `size` bytes that compaction made. `self` is its newest source.
    pub(crate) fn after_compaction(self, size: u64) -> Self {
        Self { has_untimed_batch: false, unseen_bytes: size, ..self }
    }

    /// Takes note of a batch of the segment.
    pub(crate) fn note_batch(&mut self, header: &Header) {
        self.has_untimed_batch |= header.record_count > 0 && !header.has_usable_max_timestamp();
    }

    /// Takes note of an append by this process.
    pub(crate) fn note_append(&mut self, now_ms: i64) {
        (self.last_append_ms, self.is_last_append_known) = (now_ms, true);
    }

    /// Whether the segment, whose largest timestamp is `newest_ms`, is older than `cutoff_ms`.
    pub(crate) fn is_expired(self, newest_ms: i64, cutoff_ms: i64) -> bool {
        let may_be_untimed = newest_ms < 0 || self.has_untimed_batch || self.unseen_bytes > 0;
        newest_ms < cutoff_ms && (!may_be_untimed || self.last_append_ms < cutoff_ms)
    }

    /// Whether both the largest timestamp and the last append are older than `cutoff_ms`.
    pub(crate) fn is_idle_since(self, newest_ms: i64, cutoff_ms: i64) -> bool {
        newest_ms.max(self.last_append_ms) < cutoff_ms
    }

    /// Whether [`Age::read`] might find that the segment has expired.
    pub(crate) fn is_in_doubt(self, newest_ms: i64, cutoff_ms: i64) -> bool {
        let can_learn = !self.is_last_append_known || self.needs_headers();
        can_learn && newest_ms < cutoff_ms && !self.is_expired(newest_ms, cutoff_ms)
    }

    /// Adds the result of [`Age::read`], and keeps what appends have changed since it began.
    pub(crate) fn merge(&mut self, read: Self) {
        if !self.is_last_append_known {
            self.note_append(read.last_append_ms);
        }
        self.has_untimed_batch |= read.has_untimed_batch;
        self.unseen_bytes = self.unseen_bytes.min(read.unseen_bytes);
    }

    fn needs_headers(self) -> bool {
        self.unseen_bytes > 0 && !self.has_untimed_batch
    }

    /// Returns this age with what the segment's file at `path` tells about it.
    ///
    /// # Errors
    /// The disk's.
    pub(crate) async fn read(
        mut self,
        disk: &impl Disk,
        path: &Path,
        base: Offset,
        cutoff_ms: i64,
    ) -> io::Result<Self> {
        if !self.is_last_append_known {
            self.note_append(self.last_append_ms.min(disk.modified_ms(path).await?));
        }
        if self.last_append_ms >= cutoff_ms && self.needs_headers() {
            let file = disk.open(path, OpenMode::Read).await?;
            let mut scanner = Scanner::new(file, self.unseen_bytes, base, DenseFrom::NEVER);
            while let Some(header) = scanner.next_header().await? {
                self.note_batch(&header);
            }
            // Corruption hides the remaining batches.
            self.has_untimed_batch |= scanner.position() < self.unseen_bytes;
            self.unseen_bytes = 0;
        }
        Ok(self)
    }
}
