//! Rebuilds the quorum offline from one survivor's file, after most voters' disks are lost.
//!
//! The survivor becomes the only voter of a quorum that starts with one snapshot. The lost voters
//! may have committed more than the survivor has, so every counter skips far ahead. No leader epoch
//! or producer ID is then used twice, and a member that returns with its old file takes the
//! snapshot like any follower that is far behind. The old records stay in the file until `pending`
//! has let the recovery take effect.

use std::{path::PathBuf, sync::Arc};

use super::{
    file::{FILE_NAME, decode, whole_file},
    offline::Found,
};
use crate::{
    config::{BrokerConfig, address_text},
    error::{Error, Kind, Result},
    io::health::DiskHealth,
    limits::{QUORUM_RECOVERY_EPOCHS, QUORUM_RECOVERY_NUMBERS},
    meta::{
        Image, LocalMetadata, NO_LEADER, PartitionState, Record, Registration, State,
        replicated::encode_records,
    },
    peer::control::{EntryId, MemberId, Members, Snapshot, Stored, Vote},
    types::NodeId,
};

/// A recovery that is planned. It holds the locks of the node's log directories.
pub struct QuorumRecovery {
    local: LocalMetadata,
    old_file: Vec<u8>,
    address: String,
    found: Found,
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
        let new_file = recovered_file(&self.old_file, &self.found, self.address)?;
        let last = self.found.last;
        let copy = format!("{FILE_NAME}.before-recovery-{}-{}", last.term, last.index);
        self.local.write_file(&copy, &self.old_file)?;
        self.local.write_file(FILE_NAME, &new_file)?;
        Ok(self.local.directory().join(copy))
    }

    /// What [`QuorumRecovery::apply`] makes of the bytes of a `quorum` file, for a simulated disk.
    /// `address` is that of the node's peer listener.
    ///
    /// # Errors
    /// The bytes are corrupt.
    pub fn rewrite(file: &[u8], node: NodeId, address: String) -> Result<Vec<u8>> {
        let empty = State::replicated(Arc::default(), "simulated", node);
        recovered_file(file, &Found::replay(empty, records_of(file)?)?, address)
    }
}

fn records_of(file: &[u8]) -> Result<Vec<Stored>> {
    decode(file).map_err(|reason| Error::new(Kind::Corrupt, reason))
}

fn recovered_file(old_file: &[u8], found: &Found, address: String) -> Result<Vec<u8>> {
    let Found { state, disk, last, term, .. } = found;
    let state = state.with_committed(&restart_records(state.image()))?;
    let term = term.saturating_add(QUORUM_RECOVERY_NUMBERS);
    let entry = Some(EntryId { term, index: last.index.saturating_add(QUORUM_RECOVERY_NUMBERS) });
    // The voters of the old quorum must not count this node as one of them.
    let member = MemberId { node: state.image().node_id().0, disk: disk.wrapping_add(term) };
    let snapshot = Snapshot {
        last: entry,
        members_entry: entry,
        members: Members { voters: vec![vec![member]], addresses: vec![(member, address)] },
        version: state.image().version().saturating_add(QUORUM_RECOVERY_NUMBERS),
        records: encode_records(&state.replicated_snapshot()),
    };
    let vote = Vote { term, candidate: member, is_committed: false };
    let mut records = records_of(old_file)?;
    records.extend([Stored::Member(member), Stored::Vote(vote), Stored::Snapshot(snapshot)]);
    Ok(whole_file(&records))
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
