//! What one broker remembers of a consumer's fetches (KIP-227), so that the next one names only
//! what has changed: sans-I/O.
//!
//! Failure behaviour: a broker that knows the session no more, or has no room for one, is told of
//! all partitions again.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use crate::wire::{ErrorCode, fetch::FetchSession};

/// A partition by its topic and its index.
pub(crate) type Key = (Arc<str>, i32);

/// What a request must say.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// The partitions to name, with their offsets.
    pub(crate) named: Vec<(Key, i64)>,
    /// The partitions to drop from the session.
    pub(crate) forgotten: Vec<Key>,
}

/// The session with one broker; the first request begins it.
#[derive(Debug, Default)]
pub(crate) struct Session {
    id: i32,
    /// That of the next request. It is 0 unless the broker has confirmed the last one.
    epoch: i32,
    /// The partitions that the last request reads, with their offsets.
    asked: HashMap<Key, i64>,
    /// The partitions for which `asked` may be out of date.
    changed: BTreeSet<Key>,
}

impl Session {
    /// Makes the next request check this partition.
    pub(crate) fn change(&mut self, partition: Key) {
        self.changed.insert(partition);
    }

    /// Makes the next request check all partitions of the session.
    pub(crate) fn change_all(&mut self) {
        self.changed.extend(self.asked.keys().cloned());
    }

    /// The offset from which the last request reads a partition.
    pub(crate) fn asked(&self, partition: &Key) -> Option<i64> {
        self.asked.get(partition).copied()
    }

    /// Starts the next request, unless there is nothing to read. `wanted` returns the offset of a
    /// partition that is to be read from this broker.
    pub(crate) fn next(
        &mut self,
        wanted: impl Fn(&Key) -> Option<i64>,
    ) -> Option<(FetchSession, Changes)> {
        let mut changes = Changes::default();
        for key in std::mem::take(&mut self.changed) {
            match wanted(&key) {
                Some(offset) => {
                    let is_new = self.asked.insert(key.clone(), offset) != Some(offset);
                    changes.named.extend(is_new.then_some((key, offset)));
                }
                None => changes.forgotten.extend(self.asked.remove(&key).map(|_| key)),
            }
        }
        let session = FetchSession { id: self.id, epoch: std::mem::take(&mut self.epoch) };
        if session.is_full() {
            let named = self.asked.iter().map(|(key, offset)| (key.clone(), *offset)).collect();
            changes = Changes { named, forgotten: Vec::new() };
        }
        (!self.asked.is_empty()).then_some((session, changes))
    }

    /// The request with this `epoch` was answered in the session `id`, 0 for none.
    pub(crate) fn answered(&mut self, id: i32, epoch: i32) {
        self.id = id;
        self.epoch = if id == 0 { 0 } else { epoch.checked_add(1).unwrap_or(1) };
    }
}

/// Whether a whole request was refused for its session alone. The next one begins another, and
/// ends this one if it is still there.
pub(crate) fn is_over(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::FetchSessionIdNotFound
            | ErrorCode::InvalidFetchSessionEpoch
            | ErrorCode::FetchSessionTopicIdError
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The next request's session ID and epoch, and the partitions that it names and forgets.
    fn next(session: &mut Session, wanted: [Option<i64>; 3]) -> String {
        (0..3).for_each(|index| session.change(("t".into(), index)));
        let next = session.next(|key| wanted[key.1.unsigned_abs() as usize]);
        let Some((FetchSession { id, epoch }, changes)) = next else { return String::new() };
        let named = BTreeSet::from_iter(changes.named.iter().map(|it| it.0.1));
        let forgotten = Vec::from_iter(changes.forgotten.iter().map(|it| it.1));
        format!("{id} {epoch} {named:?} {forgotten:?}")
    }

    #[test]
    fn a_session_names_what_has_changed() {
        let session = &mut Session::default();
        let (first, second) = ([Some(5), Some(6), None], [None, Some(7), Some(0)]);
        assert_eq!(next(session, first), "0 0 {0, 1} []");
        session.answered(0, 0);
        assert_eq!(next(session, first), "0 0 {0, 1} []", "no room");
        session.answered(9, 0);
        assert_eq!(next(session, first), "9 1 {} []");
        session.answered(9, 1);
        assert_eq!(next(session, second), "9 2 {1, 2} [0]");
        assert!(!is_over(ErrorCode::NotLeaderOrFollower));
        assert!(is_over(ErrorCode::InvalidFetchSessionEpoch));
        assert_eq!(next(session, second), "9 0 {1, 2} []", "after an error");
        session.answered(8, 0);
        assert_eq!(next(session, [None; 3]), "");
        assert_eq!(next(session, first), "8 0 {0, 1} []", "the broker still had partition 2");
    }
}
