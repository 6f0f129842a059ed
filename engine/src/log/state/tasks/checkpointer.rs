//! What a log knows of its `durable-end` file. The I/O is in `write/checkpoint.rs`.

/// The checkpoint state of one log.
pub(crate) struct Checkpointer {
    is_writing: bool,
    sequence: u64,
    position: u64,
    /// The volume's flush count when the last checkpoint was written, if it was not synced.
    unsynced_at_flush: Option<u64>,
    is_file_synced: bool,
    is_outdated: bool,
}

impl Checkpointer {
    /// The state of a log that ends at `position`, before any checkpoint is known.
    pub(super) fn new(position: u64) -> Self {
        let unsynced_at_flush = None;
        Self {
            is_writing: false,
            sequence: 0,
            position,
            unsynced_at_flush,
            is_file_synced: false,
            is_outdated: false,
        }
    }

    /// Continues after the checkpoint that recovery found.
    pub(crate) fn resume_after(&mut self, sequence: u64) {
        assert!(self.sequence == 0, "recovery runs before any checkpoint is written");
        self.sequence = sequence;
    }

    /// Treats the checkpoint that recovery found as unsynced: a killed process may have left it in
    /// a cache. `flushes` is the volume's flush count.
    pub(crate) fn assume_unsynced(&mut self, flushes: u64) {
        self.unsynced_at_flush = Some(flushes);
    }

    /// Notes that the checkpoint names another last segment than recovery has left.
    pub(crate) fn note_outdated(&mut self) {
        assert!(!self.is_writing, "recovery runs before any checkpoint is written");
        self.is_outdated = true;
    }

    /// Whether the found checkpoint would mislead the next recovery about a lost segment.
    pub(crate) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    /// Takes the right to write the file. Returns `false` if another task has it.
    pub(crate) fn try_lock(&mut self) -> bool {
        !std::mem::replace(&mut self.is_writing, true)
    }

    /// Gives up the right to write the file.
    pub(crate) fn unlock(&mut self) {
        assert!(self.is_writing, "the lock is released once");
        self.is_writing = false;
    }

    /// Whether a checkpoint is being written.
    pub(crate) fn is_writing(&self) -> bool {
        self.is_writing
    }

    /// The sequence number of the last checkpoint that was written or found, or 0.
    pub(crate) fn sequence(&self) -> u64 {
        self.sequence
    }

    /// The writer's position when the last checkpoint was taken.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Notes a checkpoint that was taken at `position` and has been written. If it was not synced,
    /// `unsynced_at_flush` is the volume's flush count.
    pub(crate) fn complete(
        &mut self,
        sequence: u64,
        position: u64,
        unsynced_at_flush: Option<u64>,
    ) {
        assert!(sequence == self.sequence + 1, "checkpoints alternate between the two slots");
        assert!(position >= self.position, "the writer only moves forward");
        (self.sequence, self.position) = (sequence, position);
        self.unsynced_at_flush = unsynced_at_flush;
    }

    /// Whether the last checkpoint may not be durable at the volume's flush count `flushes`. A
    /// flush that was in flight during the write does not cover it, but the next one does.
    pub(crate) fn may_be_unsynced(&self, flushes: u64) -> bool {
        self.unsynced_at_flush.is_some_and(|then| flushes < then + 2)
    }

    /// Whether this process has synced the file and its directory entry.
    pub(crate) fn is_file_synced(&self) -> bool {
        self.is_file_synced
    }

    /// Notes that the file and its directory entry have been synced.
    pub(crate) fn mark_file_synced(&mut self) {
        self.is_file_synced = true;
    }
}
