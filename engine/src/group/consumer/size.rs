//! What a group's members take in memory and in the group's records.
//!
//! Members say as much of themselves as fits into a request, and a regular expression may stand
//! for all topics that there are. What a member is assigned is bounded by the partitions of the
//! cluster.

use std::sync::Arc;

use super::{
    super::{
        Memory,
        call::Refusal,
        context::Context,
        memory::{Held, protocols_bytes},
        record::consumer::{Matches, Part, Profile, record},
    },
    Group, Matched, Member,
};

/// Of each topic that is named, beside its name, in bytes, about.
const NAME_BYTES: usize = 64;

/// Of each partition of a member, in its assignment and in its group, in bytes, about.
const PARTITION_BYTES: usize = 128;

impl Profile {
    /// Memory of what a member says of itself, in bytes, about.
    fn said_bytes(&self) -> usize {
        let optional = [&self.instance_id, &self.rack_id, &self.assignor];
        let optional_bytes: usize = optional.into_iter().flatten().map(String::len).sum();
        let texts_bytes = self.client_id.len() + self.client_host.len() + self.expression.len();
        let classic = self.classic.as_ref();
        optional_bytes
            + texts_bytes
            + names_bytes(&self.topics)
            + classic.map_or(0, |classic| protocols_bytes(&classic.protocols))
    }
}

/// Memory of the names of topics, in bytes, about.
pub(super) fn names_bytes<'a>(names: impl IntoIterator<Item = &'a String>) -> usize {
    names.into_iter().map(|name| NAME_BYTES + name.len()).sum()
}

impl Member {
    /// Counts what is kept of this member of `group`, instead of what was counted before.
    fn count(&mut self, memory: &Memory, group: &str, id: &str) {
        let partitions_bytes = PARTITION_BYTES * super::partitions(&self.standing).count();
        let own_bytes = id.len() + self.profile.said_bytes() + partitions_bytes;
        self.held = Held::new(memory, group, own_bytes);
    }
}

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
    /// Whether a member that said `before` may say `profile` of itself from now on.
    pub(super) fn check_profile(
        &self,
        id: &str,
        before: Option<&Arc<Profile>>,
        profile: &Arc<Profile>,
        context: &Context<'_>,
    ) -> Result<(), Refusal> {
        if before == Some(profile) {
            return Ok(());
        }
        let had_bytes = before.map_or(0, |before| before.said_bytes());
        if !context.memory.has_capacity(had_bytes, profile.said_bytes()) {
            return Err(Refusal::NoMemory);
        }
        let part = Part::Member(id.to_owned(), Some((**profile).clone()));
        let written = record(&self.id, &part);
        let is_too_large = written.bytes() > context.settings.record_bytes_max;
        if is_too_large { Err(Refusal::GroupTooLarge) } else { Ok(()) }
    }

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

    /// Counts a member anew.
    pub(super) fn count(&mut self, id: &str, memory: &Memory) {
        let member = self.members.get_mut(id).expect("was checked to be a member");
        member.count(memory, &self.id, id);
    }

    /// Counts all that was not counted as it came.
    pub(in super::super) fn count_all(&mut self, memory: &Memory) {
        for (id, member) in &mut self.members {
            member.count(memory, &self.id, id);
        }
        for (text, matched) in &mut self.matches {
            let matches = std::mem::take(&mut matched.matches);
            *matched = Matched::new(memory, &self.id, text, matches);
        }
    }
}
