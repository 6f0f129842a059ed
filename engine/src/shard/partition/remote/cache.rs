//! The memory budget of downloaded blocks or indexes. There is no disk cache.
//!
//! A download is charged before it starts. What a reader waits for is never evicted before it has
//! been read to its end, unless that reader pauses. So readers make progress however many there
//! are, and download each block once.

use std::collections::BTreeMap;

use crate::{
    limits::{TIER_CACHE_IDLE, TIER_CACHE_IDLE_MAX, TIER_CACHED_BYTES_MIN},
    tier::Name,
    types::{PartitionIndex, TierId},
};

/// An object of a partition, and the position in it.
pub(super) type Key = (TierId, PartitionIndex, Name, u32);

#[derive(Clone)]
pub(super) enum Content<T> {
    Loading,
    Ready(T),
    /// The object is corrupt or missing.
    Corrupt,
}

/// An entry can displace those of a lower priority, except one that a reader has just begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    /// A reader has passed its end.
    Passed,
    /// A reader will probably come.
    Expected,
    /// A reader has stopped before its end.
    Begun,
    /// A reader waits for it.
    Awaited,
}

struct Entry<T> {
    content: Content<T>,
    bytes: usize,
    priority: Priority,
    used_ns: u64,
}

impl<T> Entry<T> {
    fn is_loading(&self) -> bool {
        matches!(self.content, Content::Loading)
    }
}

pub(super) struct Cache<T> {
    entries: BTreeMap<Key, Entry<T>>,
    budget_bytes: usize,
    used_bytes: usize,
    /// How long a reader may pause before its entries count as passed.
    pause_ns: u64,
    /// Until then, there is no room for read-ahead.
    crowded_until_ns: u64,
}

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            budget_bytes: 0,
            used_bytes: 0,
            pause_ns: 0,
            crowded_until_ns: 0,
        }
    }
}

impl<T: Clone> Cache<T> {
    pub(super) fn set_budget(&mut self, bytes: usize, pause_ns: u64) {
        (self.budget_bytes, self.pause_ns) = (bytes, pause_ns);
    }

    pub(super) fn used_bytes(&self) -> usize {
        self.used_bytes
    }

    /// Looks an entry up, and raises it to `priority`. Retries do not keep a corrupt one alive.
    ///
    /// Read-ahead does not renew another reader's hold on an entry. That reader may have left, and
    /// the one that reads ahead may be waiting for this very memory.
    pub(super) fn get(&mut self, key: &Key, priority: Priority, now_ns: u64) -> Option<Content<T>> {
        let entry = self.entries.get_mut(key)?;
        if !matches!(entry.content, Content::Corrupt) && priority >= entry.priority {
            (entry.priority, entry.used_ns) = (priority, now_ns);
        }
        Some(entry.content.clone())
    }

    pub(super) fn lower(&mut self, key: &Key, priority: Priority) {
        self.entries.get_mut(key).into_iter().for_each(|entry| entry.priority = priority);
    }

    /// Adds an entry that is loading, if there is room. Read-ahead leaves a quarter of the budget
    /// free, and an entry that exceeds the whole budget is admitted alone.
    pub(super) fn admit(
        &mut self,
        key: Key,
        bytes: usize,
        priority: Priority,
        now_ns: u64,
    ) -> bool {
        let (bytes, is_awaited) = (bytes.max(TIER_CACHED_BYTES_MIN), priority == Priority::Awaited);
        let limit = self.budget_bytes - if is_awaited { 0 } else { self.budget_bytes / 4 };
        if !is_awaited && now_ns < self.crowded_until_ns {
            return false;
        }
        while self.used_bytes + bytes > limit && !(is_awaited && self.entries.is_empty()) {
            let victim = self.victim(priority, now_ns);
            if is_awaited && victim.is_none_or(|(_, rank)| rank > Priority::Passed) {
                self.crowded_until_ns = now_ns + self.pause_ns;
            }
            let Some((key, _)) = victim else { return false };
            self.remove(&key);
        }
        let entry = Entry { content: Content::Loading, bytes, priority, used_ns: now_ns };
        assert!(self.entries.insert(key, entry).is_none(), "an object is downloaded once");
        self.used_bytes += bytes;
        assert!(self.used_bytes <= limit || self.entries.len() == 1, "the budget holds");
        true
    }

    /// The entry that is to make room for one of this `priority`, and the priority that it has now.
    fn victim(&self, priority: Priority, now_ns: u64) -> Option<(Key, Priority)> {
        let rank = |entry: &Entry<T>| {
            let is_left =
                entry.priority != Priority::Awaited && now_ns - entry.used_ns > self.pause_ns;
            if is_left { Priority::Passed } else { entry.priority }
        };
        let ready = self.entries.iter().filter(|(_, entry)| !entry.is_loading());
        let lower = ready.filter(|(_, entry)| rank(entry) < priority.min(Priority::Begun));
        let (key, entry) = lower.min_by_key(|(_, it)| (rank(it), it.priority, it.used_ns))?;
        assert!(entry.priority != Priority::Awaited, "what a reader waits for stays");
        Some((*key, rank(entry)))
    }

    /// Ends a download. Without `content`, the next reader tries again.
    pub(super) fn finish(&mut self, key: &Key, content: Option<Content<T>>, now_ns: u64) {
        let entry = self.entries.get_mut(key).expect("a download keeps its entry");
        assert!(entry.is_loading(), "a download ends once");
        match content {
            Some(content) => (entry.content, entry.used_ns) = (content, now_ns),
            None => self.remove(key),
        }
    }

    fn remove(&mut self, key: &Key) {
        self.used_bytes -= self.entries.remove(key).expect("it was found").bytes;
    }

    /// Drops what nobody reads, and what was corrupt, because an operator may have repaired it.
    pub(super) fn expire(&mut self, now_ns: u64) {
        self.entries.retain(|_, entry| match entry.content {
            Content::Loading => true,
            Content::Ready(_) => {
                let idle = std::time::Duration::from_nanos(now_ns - entry.used_ns);
                if idle >= TIER_CACHE_IDLE {
                    entry.priority = entry.priority.min(Priority::Expected);
                }
                idle < if entry.priority == Priority::Passed {
                    TIER_CACHE_IDLE
                } else {
                    TIER_CACHE_IDLE_MAX
                }
            }
            Content::Corrupt => now_ns - entry.used_ns < 1_000_000_000,
        });
        self.used_bytes = self.entries.values().map(|entry| entry.bytes).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::{Priority::*, *};
    use crate::tier::{ObjectKind, RangeId};

    const UNIT: usize = TIER_CACHED_BYTES_MIN;

    fn key(number: u32) -> Key {
        (TierId([0; 16]), PartitionIndex(0), RangeId::default().object(ObjectKind::Part, 0), number)
    }

    #[test]
    fn awaited_blocks_displace_read_ahead_but_not_each_other() {
        let mut cache = Cache::default();
        cache.set_budget(4 * UNIT, 0);
        let mut load = |number, priority| {
            let is_admitted = cache.admit(key(number), UNIT, priority, 0);
            is_admitted.then(|| cache.finish(&key(number), Some(Content::Ready(())), 0)).is_some()
        };
        assert_eq!([0, 1, 2, 3].map(|it| load(it, Expected)), [true, true, true, false]);
        assert_eq!([4, 5, 6, 7, 8].map(|it| load(it, Awaited)), [true, true, true, true, false]);
        assert_eq!(cache.used_bytes(), 4 * UNIT);
        cache.lower(&key(4), Passed);
        assert!(cache.admit(key(8), UNIT, Awaited, 0));
        cache.expire(600_000_000_000);
        assert_eq!(cache.used_bytes(), UNIT, "only the download is left");
    }

    #[test]
    fn a_block_that_is_half_read_stays_until_its_reader_pauses() {
        let mut cache = Cache::default();
        cache.set_budget(UNIT, 100);
        assert!(cache.admit(key(0), UNIT, Awaited, 0));
        cache.finish(&key(0), Some(Content::Ready(())), 0);
        cache.lower(&key(0), Begun);
        assert!(!cache.admit(key(1), UNIT, Awaited, 100));
        cache.expire(12_000_000_000);
        assert_eq!(cache.used_bytes(), UNIT, "nothing needs its place");
        assert!(cache.admit(key(1), UNIT, Awaited, 12_000_000_000));
    }

    #[test]
    fn read_ahead_does_not_keep_an_abandoned_block() {
        const LATER_NS: u64 = 12_000_000_000;
        for abandoned in [Begun, Awaited] {
            let mut cache = Cache::default();
            cache.set_budget(UNIT, 100);
            assert!(cache.admit(key(1), UNIT, Awaited, 0));
            cache.finish(&key(1), Some(Content::Ready(())), 0);
            cache.lower(&key(1), abandoned);
            assert!(cache.get(&key(1), Expected, LATER_NS).is_some());
            cache.expire(LATER_NS);
            assert!(cache.admit(key(0), UNIT, Awaited, LATER_NS), "{abandoned:?}");
        }
    }

    #[test]
    fn a_block_beyond_the_budget_is_admitted_alone() {
        let mut cache = Cache::<()>::default();
        cache.set_budget(UNIT, 0);
        assert!(!cache.admit(key(0), 9 * UNIT, Expected, 0));
        assert!(cache.admit(key(0), 9 * UNIT, Awaited, 0));
        assert!(!cache.admit(key(1), UNIT, Awaited, 0));
    }
}
