//! Reads the quorum's file of a stopped node, and adds to it if that node is the whole cluster.

use std::{collections::BTreeMap, io, path::Path, sync::Arc};

use super::{
    checkpoint::CheckpointFile,
    file::{FILE_NAME, decode, whole_file},
};
use crate::{
    config::BrokerConfig,
    error::{Error, Kind, Result},
    io::{Disk, file::ReadOnlyDisk},
    limits::METADATA_FILE_BYTES_MAX,
    meta::{
        Image, LocalMetadata, Record, State, StoppedQuorum,
        replicated::{decode_records, encode_records},
    },
    peer::control::{Change, Entry, EntryId, Members, Payload, Stored},
    types::NodeId,
};

/// The result of applying everything in a quorum's file, committed or not.
pub(super) struct Found {
    pub(super) state: State,
    pub(super) disk: u64,
    pub(super) last: EntryId,
    /// The highest term that the node has seen.
    pub(super) term: u64,
    pub(super) voters: Vec<NodeId>,
}

impl Found {
    pub(super) fn replay(state: State, records: Vec<Stored>) -> Result<Self> {
        let last = EntryId { term: 0, index: 0 };
        let mut found = Self { state, disk: 0, last, term: 0, voters: Vec::new() };
        let (mut entries, mut first) = (BTreeMap::new(), 0);
        for record in records {
            match record {
                Stored::Member(member) => found.disk = member.disk,
                Stored::Origin(_) => {}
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

/// The metadata in the quorum's file of a stopped member, including uncommitted changes. `None` if
/// the file is missing or unreadable, which startup then deals with.
#[must_use]
pub fn stored_image(config: Arc<BrokerConfig>, local: &LocalMetadata) -> Option<Image> {
    let records = decode(&local.read_file(FILE_NAME).ok()??).ok()?;
    let empty = State::replicated(config, local.cluster_id(), local.node_id());
    Some(Found::replay(empty, records).ok()?.state.image().clone())
}

/// As [`stored_image`], without a lock and without the node's settings, from the files in
/// `directory`. `None` for a node that has only been formatted. A file that is missing, corrupt or
/// truncated is an error.
pub(crate) fn quorum_state(
    local: &Image,
    directory: &Path,
    has_run: bool,
) -> Result<Option<State>> {
    let path = directory.join(FILE_NAME);
    let corrupt = |reason: String| {
        let effect = "the node would have to copy the cluster's metadata from the others";
        Error::new(Kind::Corrupt, format!("{}: {reason}; {effect}", path.display()))
    };
    let checkpoint = ReadOnlyDisk::wait(CheckpointFile::new(ReadOnlyDisk, directory).read());
    let bytes = match ReadOnlyDisk::wait(ReadOnlyDisk.read_file(&path, METADATA_FILE_BYTES_MAX)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return match has_run || checkpoint.is_some() {
                true => Err(corrupt("the file is missing".to_owned())),
                false => Ok(None),
            };
        }
        read => read.map_err(|error| Error::from_io(&path.display().to_string(), &error))?,
    };
    let empty = State::replicated(Arc::default(), local.cluster_id(), local.node_id());
    let found = Found::replay(empty, decode(&bytes).map_err(corrupt)?);
    let found = found.map_err(|error| corrupt(error.to_string()))?;
    match checkpoint.map(|it| it.committed.id.index).filter(|index| *index > found.last.index) {
        Some(index) => Err(corrupt(format!("the file ends before the committed entry {index}"))),
        None => Ok(Some(found.state)),
    }
}

/// The quorum of a cluster with one node. That node commits its whole log at its next start.
pub(crate) struct OnlyMember {
    records: Vec<Stored>,
    found: Found,
}

impl OnlyMember {
    /// Fails if the cluster has any other node.
    pub(crate) fn open(config: Arc<BrokerConfig>, local: &LocalMetadata) -> Result<Self> {
        let (path, node) = (local.directory().join(FILE_NAME), local.node_id());
        let corrupt = |reason| Error::new(Kind::Corrupt, format!("{}: {reason}", path.display()));
        let refusal = format!(
            "{} belongs to a member of a cluster; import into a single node, and then grow it",
            config.log_dirs[0].display()
        );
        let records = local.read_file(FILE_NAME)?.map(|bytes| decode(&bytes).map_err(corrupt));
        let records = records.transpose()?.unwrap_or_default();
        let empty = State::replicated(config, local.cluster_id(), node);
        let found = Found::replay(empty, records.clone())?;
        if found.voters != [node] || !found.state.image().brokers().map(|it| it.node).eq([node]) {
            return Err(Error::new(Kind::Invalid, refusal));
        }
        Ok(Self { records, found })
    }
}

impl StoppedQuorum for OnlyMember {
    fn state(&self) -> &State {
        &self.found.state
    }

    fn commit(&mut self, local: &LocalMetadata, records: &[Record]) -> Result<()> {
        let after = self.found.state.with_committed(records)?;
        let id = EntryId { index: self.found.last.index + 1, ..self.found.last };
        let base_version = self.found.state.image().version();
        let change = Change { id: id.index, base_version, records: encode_records(records) };
        self.records.push(Stored::Entry(Entry { id, payload: Payload::Change(change) }));
        let written = local.write_file(FILE_NAME, &whole_file(&self.records));
        written.inspect_err(|_| drop(self.records.pop()))?;
        (self.found.state, self.found.last) = (after, id);
        Ok(())
    }
}
