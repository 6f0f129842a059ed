//! Rebuilds the quorum offline from one survivor's file, after most voters' disks are lost.
//!
//! The survivor becomes the only voter of a quorum that starts with one snapshot. The lost voters
//! may have committed more than the survivor has, so every counter skips far ahead. No leader epoch
//! or producer ID is then used twice, and a member that returns with its old file takes the
//! snapshot like any follower that is far behind.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use super::file::{FILE_NAME, decode, whole_file};
use crate::{
    config::{BrokerConfig, address_text},
    error::{Error, Kind, Result},
    io::health::DiskHealth,
    limits::{QUORUM_RECOVERY_EPOCHS, QUORUM_RECOVERY_NUMBERS},
    meta::{
        Image, LocalMetadata, NO_LEADER, PartitionState, Record, Registration, State,
        replicated::{decode_records, encode_records},
    },
    peer::control::{EntryId, MemberId, Members, Payload, Snapshot, Stored, Vote},
    types::NodeId,
};

/// A recovery that is planned. It holds the locks of the node's log directories.
pub struct QuorumRecovery {
    local: LocalMetadata,
    old_file: Vec<u8>,
    address: String,
    found: Found,
}

/// The result of applying everything in a quorum's file, committed or not.
struct Found {
    state: State,
    disk: u64,
    last: EntryId,
    /// The highest term that the node has seen.
    term: u64,
    voters: Vec<NodeId>,
}

impl QuorumRecovery {
    /// Reads the metadata of the stopped node with these settings.
    ///
    /// # Errors
    /// The node is running, lacks the controller role, or has no intact metadata of a cluster.
    pub fn plan(config: BrokerConfig) -> Result<Self> {
        let invalid = |text: String| Error::new(Kind::Invalid, text);
        let config = Arc::new(config);
        let has_none = || {
            invalid(format!(
                "{} has no metadata of a cluster; run this on a node whose disk has survived",
                config.log_dirs[0].display()
            ))
        };
        let local = LocalMetadata::open(&config, &DiskHealth::new())?;
        let local = local.filter(LocalMetadata::is_member).ok_or_else(has_none)?;
        let member = config.member().map_err(|error| invalid(error.to_string()))?;
        if !config.cluster.is_controller {
            return Err(invalid(format!(
                "node {} would become the only voter, but lacks the controller role; add \
                 controller to process.roles, give it a controller listener and list it in \
                 controller.quorum.voters",
                member.node.0
            )));
        }
        let old_file = local.read_file(FILE_NAME)?.ok_or_else(has_none)?;
        let corrupt = |reason| {
            let path = local.directory().join(FILE_NAME);
            Error::new(Kind::Corrupt, format!("{}: {reason}; use another survivor", path.display()))
        };
        let empty = State::replicated(config.clone(), local.cluster_id(), member.node);
        let found = Found::replay(empty, decode(&old_file).map_err(corrupt)?)?;
        if found.state.image().version() == 0 {
            return Err(has_none());
        }
        let address = address_text(&member.advertised.0, member.advertised.1);
        Ok(Self { local, old_file, address, found })
    }

    /// The metadata that the survivor has.
    #[must_use]
    pub fn image(&self) -> &Image {
        self.found.state.image()
    }

    /// The term and the index of the survivor's last entry. The larger pair is the newer one.
    #[must_use]
    pub fn last_entry(&self) -> (u64, u64) {
        (self.found.last.term, self.found.last.index)
    }

    /// The voters of the old quorum.
    #[must_use]
    pub fn voters(&self) -> &[NodeId] {
        &self.found.voters
    }

    /// Replaces the quorum's file, and returns the path of a copy of the old one.
    ///
    /// # Errors
    /// The disk's. The file is then either the old or the new one.
    pub fn apply(self) -> Result<PathBuf> {
        let Found { state, disk, last, term, .. } = &self.found;
        let state = state.with_committed(&restart_records(state.image()))?;
        let term = term.saturating_add(QUORUM_RECOVERY_NUMBERS);
        let entry =
            Some(EntryId { term, index: last.index.saturating_add(QUORUM_RECOVERY_NUMBERS) });
        // The voters of the old quorum must not count this node as one of them.
        let member = MemberId { node: state.image().node_id().0, disk: disk.wrapping_add(term) };
        let snapshot = Snapshot {
            last: entry,
            members_entry: entry,
            members: Members {
                voters: vec![vec![member]],
                addresses: vec![(member, self.address)],
            },
            version: state.image().version().saturating_add(QUORUM_RECOVERY_NUMBERS),
            records: encode_records(&state.replicated_snapshot()),
        };
        let vote = Vote { term, candidate: member, is_committed: false };
        let records = vec![Stored::Member(member), Stored::Vote(vote), Stored::Snapshot(snapshot)];
        let copy = format!("{FILE_NAME}.before-recovery-{}-{}", last.term, last.index);
        self.local.write_file(&copy, &self.old_file)?;
        self.local.write_file(FILE_NAME, &whole_file(&records))?;
        Ok(self.local.directory().join(copy))
    }
}

impl Found {
    fn replay(state: State, records: Vec<Stored>) -> Result<Self> {
        let last = EntryId { term: 0, index: 0 };
        let mut found = Self { state, disk: 0, last, term: 0, voters: Vec::new() };
        let (mut entries, mut first) = (BTreeMap::new(), 0);
        for record in records {
            match record {
                Stored::Member(member) => found.disk = member.disk,
                Stored::Vote(vote) => found.term = vote.term,
                Stored::Entry(entry) => drop(entries.insert(entry.id.index, entry)),
                Stored::Truncate(from) => drop(entries.split_off(&from)),
                Stored::Snapshot(it) => {
                    found.state =
                        found.state.with_snapshot(&decode_records(&it.records)?, it.version)?;
                    (found.last, first) = it.last.map_or((last, 0), |id| (id, id.index + 1));
                    found.set_voters(&it.members);
                }
            }
        }
        for entry in entries.split_off(&first).into_values() {
            found.last = entry.id;
            match entry.payload {
                Payload::Change(it) if it.base_version == found.state.image().version() => {
                    found.state = found.state.with_committed(&decode_records(&it.records)?)?;
                }
                Payload::Members(members) => found.set_voters(&members),
                Payload::Change(_) | Payload::Blank => {}
            }
        }
        found.term = found.term.max(found.last.term);
        Ok(found)
    }

    fn set_voters(&mut self, members: &Members) {
        self.voters = members.voters.iter().flatten().map(|id| NodeId(id.node)).collect();
        self.voters.sort_unstable();
        self.voters.dedup();
    }
}

/// The records that fence every broker, and skip the numbers that lost entries may have used.
fn restart_records(image: &Image) -> Vec<Record> {
    let next_id = image.next_producer_id().saturating_add_unsigned(QUORUM_RECOVERY_NUMBERS);
    let mut records = vec![Record::ProducerIdsReserved(next_id)];
    // A broker without a run number keeps the partitions that this metadata lacks, as strays.
    let fenced = |it: &Registration| Registration { is_fenced: true, run: 0, ..it.clone() };
    records.extend(image.brokers().map(fenced).map(Record::BrokerChanged));
    records.extend(image.topics().map(|topic| Record::PartitionsChanged {
        id: topic.id,
        changes: (0..).zip(topic.partitions.iter().cloned().map(without_leader)).collect(),
    }));
    records
}

fn without_leader(mut state: PartitionState) -> PartitionState {
    state.eligible.extend(state.isr.drain(..));
    state.leader = NO_LEADER;
    state.leader_epoch.0 = state.leader_epoch.0.saturating_add(QUORUM_RECOVERY_EPOCHS);
    state.partition_epoch = state.partition_epoch.saturating_add(QUORUM_RECOVERY_EPOCHS);
    state
}
