//! Estimates of memory, for the budgets of groups and of responses.

use super::{
    call::{DescribedGroup, DescribedMember, Profile, TaskOffsets},
    topology::Topology,
};

/// The memory of a list element or a map entry, without its texts.
const ENTRY_BYTES: usize = 128;

fn pairs_bytes(pairs: &[(String, String)]) -> usize {
    pairs.iter().map(|(key, value)| ENTRY_BYTES + key.len() + value.len()).sum()
}

pub(super) fn offsets_bytes(offsets: &TaskOffsets) -> usize {
    offsets.keys().map(|(id, _)| ENTRY_BYTES + id.len()).sum()
}

impl Profile {
    pub(super) fn bytes(&self) -> usize {
        let texts = [&self.client_id, &self.client_host, &self.process_id].into_iter();
        let host = self.endpoint.as_ref().map(|(host, _)| host);
        let texts = texts.chain(&self.instance_id).chain(&self.rack_id).chain(host);
        texts.map(String::len).sum::<usize>() + pairs_bytes(&self.client_tags)
    }
}

impl Topology {
    pub(super) fn bytes(&self) -> usize {
        let texts = self.subtopologies.iter().map(|it| {
            let configs = it.internal_topics().map(|topic| pairs_bytes(&topic.configs));
            it.id.len() + it.topics().map(str::len).chain(configs).sum::<usize>()
        });
        ENTRY_BYTES * self.entries() + texts.sum::<usize>()
    }
}

impl DescribedGroup {
    /// The approximate memory of the response.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        let member_bytes = |member: &DescribedMember| {
            let tasks = member.assigned.iter().chain(&*member.target);
            let tasks = tasks.map(|((_, id), it)| ENTRY_BYTES + id.len() + 8 * it.len());
            let offsets = offsets_bytes(&member.offsets) + offsets_bytes(&member.end_offsets);
            let texts = member.member_id.len() + member.profile.bytes();
            4 * ENTRY_BYTES + texts + offsets + tasks.sum::<usize>()
        };
        self.members.iter().map(member_bytes).chain(self.topology.iter().map(Topology::bytes)).sum()
    }
}
