//! Reads the metadata's files into a state. Nothing here changes a file or takes a lock.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{
    DIRECTORY, about, corrupt, failed,
    file_format::{FileKind, Recovered},
    file_name, read, read_identity, refuse_torn,
};
use crate::{error::Result, io::file::plain::files, meta::image::state::State, types::NodeId};

/// The files in the directory of the metadata log.
#[derive(Default)]
pub(super) struct Listing {
    /// The indexes of the logs, ascending.
    pub(super) logs: Vec<u64>,
    /// The indexes of the snapshots, ascending.
    pub(super) snapshots: Vec<u64>,
    /// What a crash has left half written.
    pub(super) unfinished: Vec<PathBuf>,
}

impl Listing {
    /// It is empty if `dir` does not exist.
    pub(super) fn of(dir: &Path) -> Result<Self> {
        let mut listing = Self::default();
        let names = match files().list(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(listing),
            other => other.map_err(|error| failed(dir, &error))?,
        };
        for name in names {
            let Some((stem, extension)) = name.split_once('.') else { continue };
            let is_index = stem.len() == 20 && stem.bytes().all(|byte| byte.is_ascii_digit());
            let index = stem.parse().ok().filter(|_| is_index);
            match (index, extension) {
                (Some(index), "log") => listing.logs.push(index),
                (Some(index), "snapshot") => listing.snapshots.push(index),
                (Some(_), "log.tmp" | "snapshot.tmp") => listing.unfinished.push(dir.join(&name)),
                _ => {}
            }
        }
        listing.logs.sort_unstable();
        listing.snapshots.sort_unstable();
        Ok(listing)
    }
}

/// The last log, and the size of the snapshot that it follows.
pub(super) struct Loaded {
    pub(super) path: PathBuf,
    pub(super) recovered: Recovered,
    pub(super) snapshot_bytes: u64,
}

/// Brings `state`, a new one, up to the end of the log in `dir`. Its settings are not settled yet.
pub(super) fn load(
    dir: &Path,
    logs: &[u64],
    snapshots: &[u64],
    state: &mut State,
) -> Result<Loaded> {
    state.settle_later();
    let mut next_index = 0;
    let mut snapshot_bytes = 0;
    if let Some(index) = snapshots.last() {
        let path = dir.join(file_name(FileKind::Snapshot, *index));
        let (recovered, length) = read(&path, FileKind::Snapshot, *index)?;
        refuse_torn(&path, &recovered, length)?;
        state.load(&recovered.records, *index).map_err(|error| about(&path, &error))?;
        next_index = *index;
        snapshot_bytes = length as u64;
    }
    let first = next_index;
    let mut logs = logs.iter().copied().filter(|index| *index >= first).peekable();
    if logs.peek() != Some(&next_index) {
        let name = file_name(FileKind::Log, next_index);
        return Err(corrupt(dir, &format!("{name} is missing")));
    }
    loop {
        let index = logs.next().expect("there is a log, as was just found");
        let path = dir.join(file_name(FileKind::Log, index));
        if index != next_index {
            return Err(corrupt(
                &path,
                &format!("the log starts at record {index} instead of record {next_index}"),
            ));
        }
        let (recovered, length) = read(&path, FileKind::Log, index)?;
        for record in &recovered.records {
            state.apply(record).map_err(|error| about(&path, &error))?;
        }
        next_index = recovered.next_index;
        if logs.peek().is_none() {
            return Ok(Loaded { path, recovered, snapshot_bytes });
        }
        refuse_torn(&path, &recovered, length)?;
    }
}

/// The metadata in `data_dir` without its settings, and the directory of its files. `None` if it
/// has no metadata log.
pub(crate) fn stored_state(data_dir: &Path) -> Result<Option<(State, PathBuf)>> {
    let dir = data_dir.join(DIRECTORY);
    let Listing { logs, snapshots, .. } = Listing::of(&dir)?;
    if logs.is_empty() && snapshots.is_empty() {
        return Ok(None);
    }
    let mut state = State::new(Arc::default());
    let Loaded { path, .. } = load(&dir, &logs, &snapshots, &mut state)?;
    if state.image().version() == 0 {
        return Err(corrupt(&path, "the log has no records"));
    }
    Ok(Some((state, dir)))
}

/// The cluster and the node that `data_dir` belongs to, and its own ID.
pub(crate) fn stored_identity(data_dir: &Path) -> Result<Option<(String, NodeId, String)>> {
    Ok(read_identity(data_dir)?.map(|it| (it.cluster_id, it.node_id, it.directory_id)))
}
