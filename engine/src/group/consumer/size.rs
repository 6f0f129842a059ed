//! The memory of the topics that regular expressions match. One may match every topic.

use std::sync::Arc;

use super::{
    super::{
        context::Context,
        memory::{Held, Memory, names_bytes},
        record::consumer::Matches,
    },
    Group, Matched,
};

impl Matched {
    /// Counts what an expression of `group` stands for.
    pub(super) fn new(memory: &Memory, group: &str, text: &str, matches: Arc<Matches>) -> Self {
        let held = Held::new(memory, group, text.len() + names_bytes(&matches.topics));
        Self { matches, _held: held }
    }

    /// As they come from the log, not counted yet.
    pub(super) fn stored(matches: Matches) -> Self {
        Self { matches: Arc::new(matches), _held: Held::default() }
    }
}

impl Group {
    /// Whether there is room for what an expression stands for by now.
    pub(super) fn has_capacity_for(
        &self,
        text: &str,
        matches: &Matches,
        context: &Context<'_>,
    ) -> bool {
        let had = self.matches.get(text);
        let had_bytes = had.map_or(0, |had| names_bytes(&had.matches.topics));
        context.memory.has_capacity(had_bytes, names_bytes(&matches.topics))
    }

    /// Counts all that was not counted as it came.
    pub(in super::super) fn count_all(&mut self, memory: &Memory) {
        self.members.count_all(memory);
        for (text, matched) in &mut self.matches {
            let matches = std::mem::take(&mut matched.matches);
            *matched = Matched::new(memory, self.members.group(), text, matches);
        }
    }
}
