//! The progress of all partitions, which the copier's threads share.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::admin::{Admin, Mirrors};

use crate::{
    failure::Outcome,
    groups::now_ms,
    mirror::{
        budget::lock,
        checkpoints::{self, Checkpoint, Key, copy_name},
    },
};

/// A checkpoint in which only the times have changed is stored this often.
const REFRESH_MS: i64 = 5_000;

/// The progress of one partition of one copy.
#[derive(Debug)]
pub(crate) struct Progress {
    copy: Arc<str>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    current: Option<Checkpoint>,
    /// What this process last read from the target or wrote there.
    stored: Option<Checkpoint>,
    is_checked: bool,
    denial: Option<String>,
}

impl Progress {
    pub(crate) fn checkpoint(&self) -> Option<Checkpoint> {
        lock(&self.state).current.clone()
    }

    /// Whether the target has a checkpoint.
    pub(crate) fn is_stored(&self) -> bool {
        lock(&self.state).stored.is_some()
    }

    /// Whether the copy matched the source's log at the last check, with no error since.
    pub(crate) fn is_checked(&self) -> bool {
        lock(&self.state).is_checked
    }

    pub(crate) fn is_stopped(&self) -> bool {
        lock(&self.state).stop().is_some()
    }

    /// Why the partition is stopped, or which permission it lacks.
    pub(crate) fn problem(&self) -> Option<String> {
        let state = lock(&self.state);
        state.stop().or(state.denial.as_ref()).cloned()
    }

    /// Notes a passed check or a committed append. A stopped partition keeps its checkpoint.
    pub(crate) fn advance(&self, mut checkpoint: Checkpoint) {
        let mut state = lock(&self.state);
        if state.stop().is_none() {
            state.current.iter().for_each(|known| checkpoint.absorb(known, now_ms()));
            (state.current, state.is_checked, state.denial) = (Some(checkpoint), true, None);
        }
    }

    /// Notes an error. `denial` is its text if a permission is missing.
    pub(crate) fn interrupt(&self, denial: Option<String>) {
        let mut state = lock(&self.state);
        (state.is_checked, state.denial) = (false, denial);
    }

    /// Stops the partition, also for other mirrors and later ones. The first reason is kept.
    pub(crate) fn stop(&self, reason: String) {
        lock(&self.state).current.get_or_insert_default().stop.get_or_insert(reason);
    }

    /// Takes over what another mirror has stored, including a stop or the lifting of one.
    fn merge(&self, stored: Option<Checkpoint>) {
        let mut state = lock(&self.state);
        if let Some(new) = stored.as_ref().filter(|_| stored != state.stored) {
            let was_stopped = state.stored.as_ref().is_some_and(|it| it.stop.is_some());
            let is_lifted = was_stopped && new.stop.is_none();
            match &mut state.current {
                Some(own) if own.stop.is_some() && !is_lifted => {}
                Some(own) if own.stop == new.stop && own.offset >= new.offset => {
                    own.absorb(new, now_ms())
                }
                own => *own = Some(new.clone()),
            }
            state.is_checked &= !is_lifted;
        }
        state.stored = stored;
    }
}

impl State {
    fn stop(&self) -> Option<&String> {
        self.current.as_ref()?.stop.as_ref()
    }

    fn is_urgent(&self) -> bool {
        let is_stopped = |it: &Option<Checkpoint>| it.as_ref().map(|it| it.stop.is_some());
        is_stopped(&self.current) != is_stopped(&self.stored)
    }

    fn unsaved(&self) -> Option<Checkpoint> {
        let current = self.current.as_ref()?;
        let is_recent = self.stored.as_ref().is_some_and(|it| {
            let facts =
                |it: &Checkpoint| (it.offset, it.source_end, it.tombstone_ms, it.complete_ms > 0);
            facts(it) == facts(current) && (current.seen_ms - it.seen_ms).abs() < REFRESH_MS
        });
        (!is_recent || self.is_urgent()).then(|| current.clone())
    }
}

/// The partitions that are being copied, as of one metadata refresh.
#[derive(Debug, Default)]
pub(crate) struct Table {
    partitions: BTreeMap<Key, Arc<Progress>>,
    /// Partitions that cannot be copied at present. These reasons are not stored.
    blocked: BTreeMap<Key, String>,
    mirrors: Option<Mirrors>,
}

impl Table {
    /// The table that follows this one. It reads the checkpoints of new partitions, and lifts their
    /// stops if `retries_stopped`.
    pub(crate) fn next(
        &self,
        target: &mut Admin,
        mirrors: &Mirrors,
        (keys, blocked): (Vec<Key>, BTreeMap<Key, String>),
        retries_stopped: bool,
    ) -> Outcome<Self> {
        let (mut partitions, mut new) = (BTreeMap::new(), Vec::new());
        for key in keys {
            let Some(copy) = mirrors.topics.get(&*key.0).map(copy_name) else { continue };
            match self.partitions.get(&key).filter(|it| it.copy == copy) {
                Some(known) => drop(partitions.insert(key, known.clone())),
                None => new.push((key, copy)),
            }
        }
        if !new.is_empty() {
            let mut checkpoints = checkpoints::read(target, mirrors)?;
            for (key, copy) in new {
                let stored = checkpoints.remove(&key);
                let mut current = stored.clone();
                current.iter_mut().filter(|_| retries_stopped).for_each(|it| it.stop = None);
                let state = Mutex::new(State { current, stored, ..State::default() });
                partitions.insert(key, Arc::new(Progress { copy, state }));
            }
        }
        Ok(Self { partitions, blocked, mirrors: Some(mirrors.clone()) })
    }

    pub(crate) fn partitions(&self) -> &BTreeMap<Key, Arc<Progress>> {
        &self.partitions
    }

    pub(crate) fn is_blocked(&self, key: &Key) -> bool {
        self.blocked.contains_key(key)
    }

    /// The partitions that need the operator, with the reasons.
    pub(crate) fn problems(&self) -> BTreeMap<Key, String> {
        let stopped =
            self.partitions.iter().filter_map(|(key, it)| Some((key.clone(), it.problem()?)));
        self.blocked.clone().into_iter().chain(stopped).collect_map()
    }

    /// Whether a stop or a first checkpoint has not been stored.
    pub(crate) fn is_save_urgent(&self) -> bool {
        self.partitions.values().any(|it| lock(&it.state).is_urgent())
    }

    /// Reads the checkpoints of other mirrors, and stores those that have changed here.
    pub(crate) fn save(&self, target: &mut Admin) -> Outcome {
        let Some(mirrors) = self.mirrors.as_ref().filter(|_| !self.partitions.is_empty()) else {
            return Ok(());
        };
        let (mut stored, mut changed) = (checkpoints::read(target, mirrors)?, Vec::new());
        for (key, progress) in &self.partitions {
            progress.merge(stored.remove(key));
            let unsaved = lock(&progress.state).unsaved();
            changed.extend(unsaved.map(|it| (key.clone(), progress.copy.clone(), it)));
        }
        checkpoints::write(target, &changed)?;
        for (key, _, checkpoint) in changed {
            lock(&self.partitions[&key].state).stored = Some(checkpoint);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standby_keeps_the_newer_times_of_the_mirror_that_copies() {
        let at = |offset, ms| {
            let times =
                Checkpoint { seen_ms: ms, complete_ms: ms, safe_ms: ms, ..Default::default() };
            Checkpoint { offset, source_end: offset, skipped: ms, ..times }
        };
        let standby = Progress { copy: "".into(), state: Mutex::default() };
        standby.advance(at(20, 1));
        standby.merge(Some(at(10, 5)));
        standby.advance(at(30, 1));
        standby.merge(Some(at(11, i64::MAX)));
        assert_eq!(standby.checkpoint(), Some(at(30, 5)));
    }
}
