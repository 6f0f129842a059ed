//! The durable part of a share-partition. Locks are not in it.

use super::{
    records::Records,
    runs::{Entry, State},
    values::Cause,
};
use crate::{
    group::share::{RecordState, Run, Snapshot},
    types::Offset,
};

impl Records {
    /// A locked record is saved as it was before its lock.
    pub(crate) fn snapshot(&self) -> Snapshot {
        let mut runs: Vec<Run> = Vec::new();
        for (offsets, Entry { state, count }) in self.runs.known() {
            let (state, deliveries) = match state {
                State::Available => (RecordState::Available, count),
                State::Locked { .. } => (RecordState::Available, count - 1),
                State::DeadLetter(Cause::Rejected) => (RecordState::Rejected, count),
                State::DeadLetter(Cause::DeliveryLimit) => (RecordState::Exhausted, count),
                State::Finished => (RecordState::Finished, 0),
            };
            let length = offsets.end.abs_diff(offsets.start);
            match runs.last_mut().filter(|it| it.state == state && it.deliveries == deliveries) {
                Some(last) => last.length += length,
                None => runs.push(Run { length, state, deliveries }),
            }
        }
        runs.pop_if(|last| last.state == RecordState::Available && last.deliveries == 0);
        Snapshot { start: Offset(self.runs.start()), runs }
    }

    /// The snapshot may hold any numbers, because it comes from a disk or another node.
    pub(crate) fn restore(snapshot: &Snapshot) -> Self {
        let mut from = snapshot.start.0.max(0);
        let mut records = Self::new(from);
        for run in &snapshot.runs {
            let with_count = |state| Entry { state, count: run.deliveries.max(0) };
            let entry = match run.state {
                RecordState::Available => with_count(State::Available),
                RecordState::Rejected => with_count(State::DeadLetter(Cause::Rejected)),
                RecordState::Exhausted => with_count(State::DeadLetter(Cause::DeliveryLimit)),
                RecordState::Finished => Entry::FINISHED,
            };
            let end = from.saturating_add_unsigned(run.length);
            if from < end {
                records.runs.set(from..end, entry);
            }
            from = end;
        }
        records
    }
}
