//! The stored share-partitions of one group.
//!
//! Invariant: only the holder of the newest token changes a snapshot, and it got the token together
//! with every earlier change. So a leader that has been replaced can confirm no acknowledgement.
//!
//! The first state of a topic comes with an empty one for each of its other partitions. So a
//! partition without any state has been added to the topic since, and starts at offset 0.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use super::{
    EpochCheck, EpochStarts, History, Opened, Opening, Snapshot, StateError,
    call::{LogEnds, Open, Position, ResetOffsets, Save},
    epochs::Origin,
    record::{StoredState, state_record},
};
use crate::{
    group::{call::Refusal, context::Context, record::Record, topics::View},
    limits::SHARE_SNAPSHOT_RUNS_RESERVED,
    planted::{Bug, is_planted},
    types::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition},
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

    fn knows(&self, topic: TopicId) -> bool {
        let first = TopicPartition { topic, partition: PartitionIndex(i32::MIN) };
        self.by_partition.range(first..).next().is_some_and(|(id, _)| id.topic == topic)
    }

    /// The partitions of `topics` that have no state.
    fn missing(&self, topics: impl Iterator<Item = TopicId>, view: &View) -> Vec<TopicPartition> {
        let all = topics.filter_map(|id| view.by_id(id)).flat_map(|it| {
            (0..it.partitions)
                .map(move |at| TopicPartition { topic: it.id, partition: PartitionIndex(at) })
        });
        all.filter(|id| !self.by_partition.contains_key(id)).collect()
    }

    /// Writes an empty state for the other partitions of the topics that are new to the group,
    /// before the `named` ones get theirs. Without room for that, they count as added later, which
    /// skips no record.
    fn note_new_topics(&mut self, named: &BTreeSet<TopicPartition>, context: &mut Context<'_>) {
        let topics: BTreeSet<_> = named.iter().map(|id| id.topic).collect();
        let mut others =
            self.missing(topics.into_iter().filter(|id| !self.knows(*id)), context.view);
        others.retain(|id| !named.contains(id));
        let bytes = self.bytes_of(named.len() + others.len());
        if bytes <= context.settings.record_bytes_max
            && context.memory.of_offsets().has_capacity(0, bytes)
        {
            for id in others {
                self.write(id, Some(StoredState::default()), &mut context.out.records);
            }
        }
    }

    /// The record that makes the new token durable also forgets the offsets that the log has lost.
    pub(in crate::group) fn open(
        &mut self,
        open: &Open,
        context: &mut Context<'_>,
    ) -> Result<Opening, StateError> {
        let Open { partition, leader_epoch, token, .. } = *open;
        // State for an unknown topic would never be deleted. The metadata may only be late.
        context.view.by_id(partition.topic).ok_or(StateError::Unavailable)?;
        let snapshot = match self.by_partition.get(&partition) {
            Some(old) if leader_epoch < old.leader_epoch => {
                return Err(StateError::Fenced);
            }
            Some(old) => match remaining(old, open.history.as_ref()) {
                Ok(snapshot) => snapshot,
                Err(check) => return Ok(Opening::Check(check)),
            },
            None if !context.memory.of_offsets().has_capacity(0, self.bytes_of(1)) => {
                return Err(StateError::Full);
            }
            None if self.knows(partition.topic) => Some(Snapshot::at(Offset(0))),
            None => {
                self.note_new_topics(&[partition].into(), context);
                None
            }
        };
        let opened = Opened { token, snapshot: snapshot.clone() };
        let epochs = open.history.as_ref().map(|it| it.epochs.latest());
        let state = StoredState { leader_epoch, token: Some(token), number: 0, snapshot, epochs };
        self.write(partition, Some(state), &mut context.out.records);
        Ok(Opening::Done(opened))
    }

    /// Forgets the offsets from `ends` on, and returns the partitions that had any.
    pub(in crate::group) fn truncate(
        &mut self,
        ends: &[LogEnds],
        records: &mut Vec<Record>,
    ) -> Vec<TopicPartition> {
        let truncated = self.by_partition.iter().filter_map(|(id, state)| {
            let (end, mut state) = (*ends.iter().filter_map(|it| it.get(id)).min()?, state.clone());
            state.snapshot.as_mut()?.cut_at(end).then_some((*id, state))
        });
        let mut partitions = Vec::new();
        for (id, state) in Vec::from_iter(truncated) {
            self.write(id, Some(state), records);
            partitions.push(id);
        }
        partitions
    }

    /// At the memory limit, a snapshot that is small or does not grow is still saved.
    pub(in crate::group) fn save(
        &mut self,
        save: Save,
        context: &mut Context<'_>,
    ) -> Result<(), StateError> {
        let Save { partition, token, number, snapshot, .. } = save;
        let old = self.by_partition.get(&partition).ok_or(StateError::Fenced)?;
        if old.token != Some(token) && !is_planted(Bug::IgnoreShareToken) {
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
        let state =
            StoredState { number, snapshot: Some(snapshot), epochs: old.epochs.clone(), ..*old };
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
        request: &ResetOffsets,
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        let ResetOffsets { starts, leader_epochs, .. } = request;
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
        self.note_new_topics(&starts.iter().map(|it| it.0).collect(), context);
        for &(id, start) in starts {
            let (old, current) = (self.by_partition.get(&id), leader_epochs.get(&id).copied());
            let state = StoredState {
                leader_epoch: old.map(|old| old.leader_epoch).max(current).unwrap_or_default(),
                snapshot: (start.0 >= 0).then(|| Snapshot::at(start)),
                epochs: current.map(|_| EpochStarts::default()),
                ..StoredState::default()
            };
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
        let mut gone: Vec<TopicPartition> = Vec::new();
        let mut after = Bound::<TopicPartition>::Unbounded;
        while let Some((&first, _)) = self.by_partition.range((after, Bound::Unbounded)).next() {
            let last = TopicPartition { topic: first.topic, partition: PartitionIndex(i32::MAX) };
            if is_gone(first.topic) {
                gone.extend(self.by_partition.range(first..=last).map(|(id, _)| *id));
            }
            after = Bound::Excluded(last);
        }
        gone.iter().for_each(|id| self.write(*id, None, records));
        gone.iter().map(|id| id.topic).collect()
    }

    /// Those of `wanted`, or of all, that have a start offset, in order.
    pub(in crate::group) fn positions(
        &self,
        wanted: Option<&BTreeSet<TopicPartition>>,
        view: &View,
    ) -> Vec<Position> {
        let is_wanted = |id: &TopicPartition| wanted.is_none_or(|it| it.contains(id));
        let stored = self.by_partition.iter().filter(|(id, _)| is_wanted(id));
        let stored = stored.filter_map(|(&partition, state)| {
            let snapshot = state.snapshot.clone()?;
            Some(Position { partition, leader_epoch: state.leader_epoch, snapshot })
        });
        let mut topics: Vec<_> = self.by_partition.keys().map(|id| id.topic).collect();
        topics.dedup();
        let added = self.missing(topics.into_iter(), view).into_iter().filter(is_wanted);
        let added = added.map(|partition| Position {
            partition,
            leader_epoch: LeaderEpoch(0),
            snapshot: Snapshot::at(Offset(0)),
        });
        let mut positions: Vec<_> = stored.chain(added).collect();
        positions.sort_unstable_by_key(|it| it.partition);
        positions
    }
}

/// The part of a snapshot that still describes the records of a log with this history.
fn remaining(
    state: &StoredState,
    history: Option<&History>,
) -> Result<Option<Snapshot>, EpochCheck> {
    let mut remaining = state.snapshot.clone();
    if let Some((snapshot, history)) = remaining.as_mut().zip(history) {
        let (leader_epoch, epochs) = (state.leader_epoch, state.epochs.as_ref());
        let origin = Origin { leader_epoch, epochs, is_reset: state.token.is_none() };
        if let Some(end) = history.lost_from(&origin, snapshot.end())? {
            snapshot.cut_at(end);
        }
    }
    Ok(remaining)
}

fn runs_bytes(state: &StoredState) -> usize {
    state.snapshot.as_ref().map_or(0, |snapshot| size_of_val(&*snapshot.runs))
}
