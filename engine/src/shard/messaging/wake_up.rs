//! The atomics through which the owners of partitions reach a fetch on any shard.
//!
//! An owner first publishes its news and then calls [`WaitState::notify`]. A fetch first calls
//! [`WaitState::begin_round`] and then looks for news. All accesses are sequentially consistent, so
//! either the round sees the news, or the fetch does not go to sleep, or the owner finds it asleep
//! and sends it a message. A fetch that is not asleep costs the owner no message.

use std::sync::atomic::{AtomicU8, AtomicU64, Ordering::SeqCst};

const BUSY: u8 = 0;
const NOTIFIED: u8 = 1;

/// What a fetch does when it is woken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(in crate::shard) enum Intent {
    /// It takes the records.
    Take = 2,
    /// It compares the available bytes with its `min_bytes`, and may leave the records to others.
    Measure = 3,
}

/// Whether a fetch is asleep.
#[derive(Default)]
pub(in crate::shard) struct WaitState(AtomicU8);

impl WaitState {
    pub(in crate::shard) fn begin_round(&self) {
        self.0.swap(BUSY, SeqCst);
    }

    /// Returns `false` if there has been news since the round began.
    pub(in crate::shard) fn begin_sleep(&self, intent: Intent) -> bool {
        self.0.compare_exchange(BUSY, intent as u8, SeqCst, SeqCst).is_ok()
    }

    /// Returns the intent of a sleeping fetch, which the caller must then wake.
    pub(in crate::shard) fn notify(&self) -> Option<Intent> {
        if self.0.load(SeqCst) == NOTIFIED {
            return None;
        }
        let before = self.0.swap(NOTIFIED, SeqCst);
        [Intent::Take, Intent::Measure].into_iter().find(|it| *it as u8 == before)
    }
}

/// One bit for each partition that a consumer watches. The owner sets it before it acknowledges the
/// change to anyone, so a fetch that begins after an acknowledgement finds it set.
pub(in crate::shard) struct Changes {
    words: Box<[AtomicU64]>,
    state: WaitState,
}

impl Changes {
    pub(in crate::shard) fn new(slots: usize) -> Self {
        let words = (0..slots.div_ceil(64)).map(|_| AtomicU64::new(0)).collect();
        Self { words, state: WaitState::default() }
    }

    pub(in crate::shard) fn slots(&self) -> usize {
        self.words.len() * 64
    }

    pub(in crate::shard) fn state(&self) -> &WaitState {
        &self.state
    }

    pub(in crate::shard) fn mark(&self, slot: usize) {
        self.words[slot / 64].fetch_or(1 << (slot % 64), SeqCst);
    }

    /// Clears the bits, and calls `changed` with the slot of each.
    pub(in crate::shard) fn take(&self, mut changed: impl FnMut(usize)) {
        for (index, word) in self.words.iter().enumerate() {
            let mut bits = if word.load(SeqCst) == 0 { 0 } else { word.swap(0, SeqCst) };
            while bits != 0 {
                changed(index * 64 + bits.trailing_zeros() as usize);
                bits &= bits - 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sleeping_fetch_is_woken_and_only_once() {
        let state = WaitState::default();
        state.begin_round();
        assert_eq!(state.notify(), None);
        assert!(!state.begin_sleep(Intent::Take), "the round may have missed the news");
        state.begin_round();
        assert!(state.begin_sleep(Intent::Measure));
        assert_eq!([state.notify(), state.notify()], [Some(Intent::Measure), None]);
    }

    #[test]
    fn each_change_is_taken_once() {
        let (changes, mut taken) = (Changes::new(130), Vec::new());
        [129, 0, 63, 64, 63].into_iter().for_each(|slot| changes.mark(slot));
        changes.take(|slot| taken.push(slot));
        changes.take(|slot| taken.push(slot));
        assert_eq!(taken, [0, 63, 64, 129]);
    }
}
