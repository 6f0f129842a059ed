//! Lets a caller write straight into a buffer.

use std::{ptr, slice};

use super::TailBuf;

impl TailBuf {
    /// Lends the next `bytes`, zeroed, to `fill`, which returns how many of them to keep.
    ///
    /// Panics if they do not fit, or if `fill` keeps more.
    pub fn append_with<E>(
        &mut self,
        bytes: usize,
        fill: impl FnOnce(&mut [u8]) -> Result<usize, E>,
    ) -> Result<(), E> {
        assert!(bytes <= self.spare(), "the buffer was chosen by the length");
        // SAFETY: the range lies in the block after every slice ever made, so no other reference
        // covers it, and the zeros initialize it.
        let target = unsafe {
            ptr::write_bytes(self.spare_pointer(), 0, bytes);
            slice::from_raw_parts_mut(self.spare_pointer(), bytes)
        };
        let kept = fill(target)?;
        assert!(kept <= bytes, "only initialized bytes are kept");
        self.advance(kept);
        Ok(())
    }
}
