//! Converts between the library's types and those of the peer protocol and the quorum's file.

use openraft::{
    EntryPayload, LogId, Membership, SnapshotMeta, StoredMembership,
    impls::leader_id_std::LeaderId,
    type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, VoteOf},
    vote::leader_id_std::CommittedLeaderId,
};

use super::Types;
use crate::{
    peer::control::{Entry, EntryId, MemberId, Members, Payload, Snapshot, Vote},
    types::lean::LeanCollect,
};

pub(super) fn to_vote(vote: Vote) -> VoteOf<Types> {
    let leader_id = LeaderId { term: vote.term, voted_for: vote.candidate };
    openraft::Vote { leader_id, committed: vote.is_committed }
}

pub(super) fn from_vote(vote: &VoteOf<Types>) -> Vote {
    let LeaderId { term, voted_for } = vote.leader_id;
    Vote { term, candidate: voted_for, is_committed: vote.committed }
}

pub(super) fn to_id(id: EntryId) -> LogIdOf<Types> {
    LogId { leader_id: CommittedLeaderId::new(id.term), index: id.index }
}

pub(super) fn from_id(id: &LogIdOf<Types>) -> EntryId {
    EntryId { term: id.leader_id.term, index: id.index }
}

/// `None` if a voter has no address.
fn to_members(members: &Members) -> Option<Membership<MemberId, String>> {
    if members.voters.is_empty() {
        return Some(Membership::default());
    }
    let voters = members.voters.iter().map(|set| set.iter().copied().collect()).collect();
    Membership::new(voters, members.addresses.iter().cloned().collect_map()).ok()
}

pub(super) fn from_members(membership: &Membership<MemberId, String>) -> Members {
    let sets = membership.get_joint_config().iter();
    Members {
        voters: sets.map(|set| set.iter().copied().collect()).collect(),
        addresses: membership.nodes().map(|(id, address)| (*id, address.clone())).collect(),
    }
}

pub(super) fn to_entry(entry: Entry) -> Option<EntryOf<Types>> {
    let payload = match entry.payload {
        Payload::Blank => EntryPayload::Blank,
        Payload::Change(change) => EntryPayload::Normal(change),
        Payload::Members(members) => EntryPayload::Membership(to_members(&members)?),
    };
    Some(openraft::Entry { log_id: to_id(entry.id), payload })
}

pub(super) fn from_entry(entry: EntryOf<Types>) -> Entry {
    let payload = match entry.payload {
        EntryPayload::Blank => Payload::Blank,
        EntryPayload::Normal(change) => Payload::Change(change),
        EntryPayload::Membership(membership) => Payload::Members(from_members(&membership)),
    };
    Entry { id: from_id(&entry.log_id), payload }
}

pub(super) fn to_meta(snapshot: &Snapshot) -> Option<SnapshotMetaOf<Types>> {
    let members = to_members(&snapshot.members)?;
    let last_membership = StoredMembership::new(snapshot.members_entry.map(to_id), members);
    Some(SnapshotMeta { last_log_id: snapshot.last.map(to_id), last_membership })
}
