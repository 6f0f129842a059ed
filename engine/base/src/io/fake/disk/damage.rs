//! Corruption and loss of files, which a test causes without the code under test taking part.

use std::path::{Path, PathBuf};

use super::{FakeDisk, NameChange};

impl FakeDisk {
    /// The paths of all files, sorted.
    #[must_use]
    pub fn files(&self) -> Vec<PathBuf> {
        self.state.borrow().names.keys().cloned().collect()
    }

    /// Flips one bit of the byte at `at`. A reader that has the file open sees the change too.
    ///
    /// Panics if there is no such file.
    pub fn flip_bit(&self, path: &Path, at: usize, bit: usize) {
        let state = &mut *self.state.borrow_mut();
        state.inodes.get_mut(&state.names[path]).expect("a name has a file").flip_bit(at, bit);
    }

    /// Removes a file durably, as a file system check may.
    pub fn lose(&self, path: &Path) {
        let mut state = self.state.borrow_mut();
        state.name_changes.retain(|it| !matches!(it, NameChange::Link(name, _) if name == path));
        state.names.remove(path);
        state.durable_names.remove(path);
    }
}
