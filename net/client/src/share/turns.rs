//! Which leader is asked next if records are limited. Asking all at once would lock too many.

use crate::security::scram::new_salt;

/// How long a leader without records may delay one that has some.
const BUSY_WAIT_MS: i32 = 10;

#[derive(Debug)]
pub(super) struct Turns {
    next: usize,
    /// The fetches since the last record.
    empty: usize,
}

impl Turns {
    /// The first leader is random, so that short-lived consumers starve no partition.
    pub(super) fn new() -> Self {
        Self { next: new_salt()[0].into(), empty: 0 }
    }

    /// The one of `nodes` whose turn it is, and its part of `wait_ms`.
    pub(super) fn current(&self, nodes: &[i32], wait_ms: i32) -> Option<(i32, i32)> {
        let node = nodes[self.next.checked_rem(nodes.len())?];
        let part_ms = wait_ms / i32::try_from(nodes.len()).ok()?;
        let is_busy = nodes.len() > 1 && self.empty < nodes.len();
        Some((node, if is_busy { part_ms.min(BUSY_WAIT_MS) } else { part_ms }))
    }

    pub(super) fn note_fetch(&mut self) {
        (self.next, self.empty) = (self.next + 1, self.empty + 1);
    }

    pub(super) fn note_records(&mut self) {
        self.empty = 0;
    }
}
