//! What tests can count on a fake disk.

use std::rc::Rc;

use super::FakeDisk;

impl FakeDisk {
    /// Flushes begun so far, and flushes begun after one of them failed.
    #[must_use]
    pub fn flushes(&self) -> (u64, u64) {
        let state = self.state.borrow();
        (state.flushes, state.failed_flushes)
    }

    /// Flushes of any kind begun so far: of the device, of a file, of a directory.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.state.borrow().syncs
    }

    /// Reads of open files begun so far.
    #[must_use]
    pub fn reads(&self) -> u64 {
        self.state.borrow().reads
    }

    /// Most files that were open at once since this was last asked, at most; and files open now.
    #[must_use]
    pub fn open_files(&self) -> (usize, usize) {
        let mut state = self.state.borrow_mut();
        let now = Rc::strong_count(&state.descriptor) - 1;
        (std::mem::replace(&mut state.open_files_peak, now), now)
    }
}
