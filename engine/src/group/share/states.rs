//! The stored share-partitions of one group.
//!
//! Invariant: only the holder of the newest token changes a snapshot, and it got the token together
//! with every earlier change. So a leader that has been replaced can confirm no acknowledgement.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Opened, Snapshot, StateError,
    call::{Open, Position, Save},
    record::{StoredState, state_record},
};
use crate::{
    group::{call::Refusal, context::Context, record::Record},
    limits::SHARE_SNAPSHOT_RUNS_RESERVED,
    planted::{AnyBug, is_planted},
    types::{Offset, TopicId, TopicPartition},
};

/// The approximate memory of a share-partition without its runs.
const OWN_BYTES: usize = 128;

/// See the module.
#[derive(Debug)]
pub(in crate::group) struct States {
    group: String,
    by_partition: BTreeMap<TopicPartition, StoredState>,
    runs_bytes: usize,
}

impl States {
    pub(super) fn new(group: &str) -> Self {
        Self { group: group.to_owned(), by_partition: BTreeMap::new(), runs_bytes: 0 }
    }

    /// Their approximate memory, which is 0 only if there are none.
    pub(in crate::group) fn bytes(&self) -> usize {
        self.bytes_of(self.by_partition.len()) + self.runs_bytes
    }

    /// The group's ID counts for each, because each tombstone repeats it.
    fn bytes_of(&self, partitions: usize) -> usize {
        partitions * (OWN_BYTES + self.group.len())
    }

    /// Changes the memory only.
    pub(super) fn set(&mut self, id: TopicPartition, state: Option<StoredState>) {
        let bytes = |state: &Option<StoredState>| state.as_ref().map_or(0, runs_bytes);
        self.runs_bytes += bytes(&state);
        self.runs_bytes -= bytes(&match state {
            Some(state) => self.by_partition.insert(id, state),
            None => self.by_partition.remove(&id),
        });
    }

    fn write(&mut self, id: TopicPartition, state: Option<StoredState>, records: &mut Vec<Record>) {
        records.push(state_record(&self.group, id, state.as_ref()));
        self.set(id, state);
    }

    pub(in crate::group) fn open(
        &mut self,
        open: &Open,
        context: &mut Context<'_>,
    ) -> Result<Opened, StateError> {
        let Open { partition, leader_epoch, token, .. } = *open;
        // State for an unknown topic would never be deleted. The metadata may only be late.
        context.view.by_id(partition.topic).ok_or(StateError::Unavailable)?;
        let snapshot = match self.by_partition.get(&partition) {
            Some(old) if leader_epoch < old.leader_epoch => {
                return Err(StateError::Fenced);
            }
            Some(old) => old.snapshot.clone(),
            None if context.memory.of_offsets().has_capacity(0, self.bytes_of(1)) => None,
            None => return Err(StateError::Full),
        };
        let opened = Opened { token, snapshot: snapshot.clone() };
        let state = StoredState { leader_epoch, token: Some(token), number: 0, snapshot };
        self.write(partition, Some(state), &mut context.out.records);
        Ok(opened)
    }

    /// At the memory limit, a snapshot that is small or does not grow is still saved.
    pub(in crate::group) fn save(
        &mut self,
        save: Save,
        context: &mut Context<'_>,
    ) -> Result<(), StateError> {
        let Save { partition, token, number, snapshot, .. } = save;
        let old = self.by_partition.get(&partition).ok_or(StateError::Fenced)?;
        if old.token != Some(token) && !is_planted(AnyBug::IgnoreShareToken) {
            return Err(StateError::Fenced);
        }
        let Some(snapshot) = snapshot.filter(|_| number > old.number) else { return Ok(()) };
        let has_room = snapshot.runs.len() <= SHARE_SNAPSHOT_RUNS_RESERVED
            || context
                .memory
                .of_offsets()
                .has_capacity(runs_bytes(old), size_of_val(&*snapshot.runs));
        // A record that cannot be read again would make all groups of this log unavailable.
        let is_valid = snapshot.is_valid();
        let state = StoredState { number, snapshot: Some(snapshot), ..*old };
        let record = state_record(&self.group, partition, Some(&state));
        if !has_room || !is_valid || record.bytes() > context.settings.record_bytes_max {
            return Err(StateError::Full);
        }
        context.out.records.push(record);
        self.set(partition, Some(state));
        Ok(())
    }

    /// Sets start offsets, forgets all delivery counts, and voids the tokens.
    pub(super) fn reset(
        &mut self,
        starts: &[(TopicPartition, Offset)],
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        if self.bytes_of(starts.len()) > context.settings.record_bytes_max {
            return Err(Refusal::CommitTooLarge);
        }
        if starts.iter().any(|(id, _)| context.view.by_id(id.topic).is_none()) {
            return Err(Refusal::Unavailable);
        }
        let new = starts.iter().filter(|(id, _)| !self.by_partition.contains_key(id)).count();
        if !context.memory.of_offsets().has_capacity(0, self.bytes_of(new)) {
            return Err(Refusal::NoMemory);
        }
        for &(id, start) in starts {
            let old = self.by_partition.get(&id);
            let leader_epoch = old.map(|old| old.leader_epoch).unwrap_or_default();
            let snapshot = (start.0 >= 0).then(|| Snapshot { start, runs: Vec::new() });
            let state = StoredState { leader_epoch, token: None, number: 0, snapshot };
            self.write(id, Some(state), &mut context.out.records);
        }
        Ok(())
    }

    /// Deletes the state of the topics that `is_gone` names, and returns those that had any.
    pub(in crate::group) fn remove_topics(
        &mut self,
        is_gone: impl Fn(TopicId) -> bool,
        records: &mut Vec<Record>,
    ) -> BTreeSet<TopicId> {
        let all = self.by_partition.keys().copied();
        let gone: Vec<_> = all.filter(|id| is_gone(id.topic)).collect();
        gone.iter().for_each(|id| self.write(*id, None, records));
        gone.iter().map(|id| id.topic).collect()
    }

    /// Those of `wanted`, or of all, that have a start offset.
    pub(in crate::group) fn positions(
        &self,
        wanted: Option<&BTreeSet<TopicPartition>>,
    ) -> Vec<Position> {
        let all =
            self.by_partition.iter().filter(|(id, _)| wanted.is_none_or(|it| it.contains(id)));
        let positions = all.filter_map(|(&partition, state)| {
            let snapshot = state.snapshot.clone()?;
            Some(Position { partition, leader_epoch: state.leader_epoch, snapshot })
        });
        positions.collect()
    }
}

fn runs_bytes(state: &StoredState) -> usize {
    state.snapshot.as_ref().map_or(0, |snapshot| size_of_val(&*snapshot.runs))
}
