//! Writing at the end of the metadata log, and the room ahead of it.
//!
//! Zeros are written ahead, so that a disk that has run full still takes what gives room back: the
//! deletion of a topic, or a shorter retention. They count for nothing at a start.
//!
//! Invariant: nothing but zeros lies behind the end when a write that found no room has returned,
//! so no bytes that a client chose are ever found where a frame is looked for.

use std::io;

use super::{
    Store, failed,
    file_format::{self, Recovered},
};
use crate::{
    error::{Error, Kind, Result},
    limits::METADATA_PREALLOCATE_BYTES,
    meta::records::record::Record,
    planted::{Bug, is_planted},
};

/// `start`, the first bytes of a new log, with the room ahead of them.
pub(super) fn with_preallocation(start: &[u8]) -> Vec<u8> {
    let mut bytes = start.to_vec();
    bytes.resize(start.len() + METADATA_PREALLOCATE_BYTES, 0);
    bytes
}

impl Store {
    /// Clears the torn rest of a write, puts back a missing seal, and sees to the room ahead.
    pub(super) fn mend(&mut self, recovered: &Recovered) -> Result<()> {
        if !recovered.is_clear_behind {
            self.clear_ahead().map_err(|error| failed(&self.path, &error))?;
        }
        if !recovered.sealed {
            // Read back is not durable: the process may have been killed before its flush, and a
            // seal that reaches the disk before its frame makes a torn write look like damage.
            if !is_planted(Bug::SealWhatWasFound) {
                self.flush()?;
            }
            self.write_seal()?;
        }
        if !(recovered.is_clear_behind && recovered.sealed) {
            self.flush()?;
        }
        self.preallocate()
    }

    /// Appends a group of records; durable when it returns. Once it is flushed it counts, so want
    /// of room for its seal is no failure of it.
    pub(super) fn append_frame(&mut self, records: &[Record]) -> Result<()> {
        self.pay_seal()?;
        let mut bytes = Vec::new();
        file_format::put_frame(&mut bytes, self.next_index, records);
        self.put(&bytes)?;
        if !is_planted(Bug::AnswerUnflushedMetadata) {
            self.flush()?;
        }
        self.next_index += records.len() as u64;
        self.owes_seal = true;
        self.pay_seal().or_else(|error| match error.kind() {
            Kind::Full => Ok(()),
            _ => Err(error),
        })?;
        self.preallocate()
    }

    /// Writes the seal that the last frame still wants.
    pub(super) fn pay_seal(&mut self) -> Result<()> {
        if self.owes_seal {
            self.write_seal()?;
            self.owes_seal = false;
        }
        Ok(())
    }

    /// Gives up the room ahead of a log that nothing is appended to any more.
    pub(super) fn close_end(&self) -> Result<()> {
        self.file.set_length(self.length).map_err(|error| failed(&self.path, &error))
    }

    fn write_seal(&mut self) -> Result<()> {
        let mut bytes = Vec::with_capacity(file_format::SEAL_BYTES);
        file_format::put_seal(&mut bytes, self.salt, self.length, self.next_index);
        self.put(&bytes)
    }

    /// Writes `bytes` at the end; for want of room nothing of them, which is of kind `Full`.
    fn put(&mut self, bytes: &[u8]) -> Result<()> {
        if let Err(error) = self.file.write_all_at(bytes, self.length) {
            let error = failed(&self.path, &error);
            if error.kind() == Kind::Full {
                let cleared = self.clear_ahead();
                cleared.map_err(|e| {
                    Error::new(
                        Kind::Fatal,
                        format!("{error}; removing the partial write failed too: {e}"),
                    )
                })?;
            }
            return Err(error);
        }
        self.length += bytes.len() as u64;
        self.ahead_end = self.ahead_end.max(self.length);
        Ok(())
    }

    /// Leaves zeros alone behind the end: the space that is there already stays, as far as it is
    /// wanted, since a disk without room would not give it back. What is written next is flushed
    /// with them, before its seal says that it counts.
    pub(super) fn clear_ahead(&mut self) -> io::Result<()> {
        let end = self.file.length()?.min(self.length + METADATA_PREALLOCATE_BYTES as u64);
        let Some(bytes) = end.checked_sub(self.length) else { return Ok(()) };
        self.file.set_length(end)?;
        let zeros = [0; METADATA_PREALLOCATE_BYTES];
        let count = usize::try_from(bytes).unwrap_or(zeros.len());
        self.ahead_end = end;
        self.file.write_all_at(&zeros[..count], self.length).or_else(|error| {
            // A file system that writes elsewhere than where the bytes were.
            if !Error::is_out_of_resources(&error) {
                return Err(error);
            }
            self.ahead_end = self.length;
            self.file.set_length(self.length)
        })
    }

    /// Writes zeros ahead where less than half of them are left. Want of room is nothing yet.
    fn preallocate(&mut self) -> Result<()> {
        let left = self.ahead_end.saturating_sub(self.length);
        if left >= METADATA_PREALLOCATE_BYTES as u64 / 2 {
            return Ok(());
        }
        let zeros = [0; METADATA_PREALLOCATE_BYTES];
        let missing = zeros.len() - usize::try_from(left).unwrap_or(zeros.len());
        match self.file.write_all_at(&zeros[..missing], self.ahead_end) {
            Ok(()) => self.ahead_end += missing as u64,
            Err(error) if Error::is_out_of_resources(&error) => {}
            Err(error) => return Err(failed(&self.path, &error)),
        }
        Ok(())
    }
}
