//! The leader epochs of an open log, and whether `leader-epoch-checkpoint` is up to date.

use crate::{
    log::format::leader_epochs::Epochs,
    types::{LeaderEpoch, Offset},
};

/// The leader epoch cache of one log.
#[derive(Default)]
pub(crate) struct EpochCache {
    epochs: Epochs,
    /// The file differs from `epochs`, or may.
    is_dirty: bool,
}

impl EpochCache {
    /// The cache after recovery found `epochs` and a log that ends at `log_end`.
    pub(crate) fn recovered(epochs: Epochs, log_end: Offset) -> Self {
        let mut cache = Self { epochs, is_dirty: true };
        cache.truncate_from(log_end);
        cache
    }

    /// The epochs, for look-ups.
    pub(crate) fn entries(&self) -> &Epochs {
        &self.epochs
    }

    /// Notes that a batch of `epoch` was appended at `offset`.
    pub(crate) fn note(&mut self, epoch: LeaderEpoch, offset: Offset) {
        self.is_dirty |= self.epochs.note(epoch, offset);
    }

    /// Removes the epochs that began at or after `end`.
    pub(crate) fn truncate_from(&mut self, end: Offset) {
        self.epochs.truncate_from(end);
        self.is_dirty = true;
    }

    /// Removes the epochs that ended before `log_start`.
    pub(crate) fn start_at(&mut self, log_start: Offset) {
        self.epochs.start_at(log_start);
        self.is_dirty = true;
    }

    /// The text to write to the file, unless the file is up to date.
    pub(crate) fn unsaved_text(&self) -> Option<String> {
        self.is_dirty.then(|| self.epochs.encode())
    }

    /// Notes that the file holds `text`. The epochs may have changed during the write.
    pub(crate) fn saved(&mut self, text: &str) {
        self.is_dirty = self.epochs.encode() != text;
    }
}
