//! Plans a group of commands whose records are committed together, on a single node or in a
//! cluster. The caller supplies random topic IDs, commits the records and sends the responses.

use super::command::{Command, Outcome, Refusal};
use crate::{
    limits::METADATA_GROUP_BYTES,
    meta::{
        image::state::State,
        records::{record::Record, replicated::LENGTH_BYTES},
    },
    types::TopicId,
};

/// The records of the commands planned so far, and the state that results from them.
pub(crate) struct Planner {
    base_version: u64,
    state: State,
    records: Vec<Record>,
    record_bytes: usize,
}

impl Planner {
    pub(crate) fn new(state: State) -> Self {
        Self { base_version: state.image().version(), state, records: Vec::new(), record_bytes: 0 }
    }

    /// Whether the records are so large that no further command should join the group.
    pub(crate) fn is_full(&self) -> bool {
        // A replicated change also counts the length field of each record.
        let length_bytes = if self.state.image().is_replicated() { LENGTH_BYTES } else { 0 };
        self.record_bytes + self.records.len() * length_bytes >= METADATA_GROUP_BYTES
    }

    /// Plans `command` on the result of the earlier commands. A refused command adds no records.
    pub(crate) fn plan(
        &mut self,
        command: &Command,
        mut random_id: impl FnMut() -> Result<TopicId, Refusal>,
    ) -> Result<Outcome, Refusal> {
        let mut new_id = |state: &State| unused_id(state, &mut random_id);
        let (records, outcome) = self.state.execute_command(command, &mut new_id)?;
        self.add(records);
        Ok(outcome)
    }

    fn add(&mut self, records: Vec<Record>) {
        let mut bytes = Vec::new();
        records.iter().for_each(|record| record.encode(&mut bytes));
        self.record_bytes += bytes.len();
        self.records.extend(records);
        assert!(self.record_bytes >= self.records.len(), "no record is empty");
    }

    /// The state after all planned commands.
    #[cfg(test)]
    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// Returns the state after all planned commands, and their records in order.
    pub(crate) fn finish(self) -> (State, Vec<Record>) {
        let added = self.state.image().version() - self.base_version;
        assert_eq!(added, self.records.len() as u64, "the state holds exactly the planned records");
        (self.state, self.records)
    }
}

fn unused_id(
    state: &State,
    mut random_id: impl FnMut() -> Result<TopicId, Refusal>,
) -> Result<TopicId, Refusal> {
    loop {
        let id = random_id()?;
        if state.image().topic_by_id(id).is_none() {
            return Ok(id);
        }
    }
}
