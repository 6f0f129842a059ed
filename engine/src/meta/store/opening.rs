//! Opening a node's metadata: the directories locked and checked, the log recovered or begun.
//!
//! Failure behaviour: every error is one line for the operator and ends the start.

use std::sync::Arc;

use super::{
    Lock, MetadataLog, Store,
    directories::{self, Directories},
};
use crate::{
    config::BrokerConfig,
    error::{Error, Kind, Result},
    io::{file::EssentialFile, health::DiskHealth},
    meta::{
        image::state::State,
        records::{
            levels::{CLUSTER_FORMAT_LEVEL, FORMAT_LEVEL},
            record::Record,
        },
        store,
    },
    types::{NodeId, uuid_text},
};

/// Node id of a new data directory where `node.id` is not set.
const FIRST_NODE_ID: NodeId = NodeId(1);

/// What a start finds, and holds from then on.
pub(in crate::meta) struct Opened {
    pub(crate) state: State,
    pub(crate) store: Store,
    pub(crate) directories: Directories,
    pub(crate) locks: Vec<Lock>,
}

/// A cluster id that nobody has: the text of a random UUID, as Kafka's are.
///
/// # Errors
/// When the system gives no random numbers.
pub fn new_cluster_id() -> Result<String> {
    Ok(uuid_text(&store::random_uuid()?))
}

/// Locks the directories of `broker`, recovers the metadata from the first of them or begins it
/// there, and brings what the log says of its format and of directories up to date.
pub(in crate::meta) fn open(broker: Arc<BrokerConfig>, health: &DiskHealth) -> Result<Opened> {
    let opened = open_as(broker.clone(), health, None, FORMAT_LEVEL)?;
    if opened.state.image().is_replicated() {
        let message = format!(
            "{} belongs to a member of a cluster; start it with the cluster's \
             controller.quorum.voters or controller.quorum.bootstrap.servers",
            broker.log_dirs[0].display()
        );
        return Err(Error::new(Kind::Invalid, message));
    }
    Ok(opened)
}

/// The same for a single node or a member. New directories get this format level, and this cluster
/// ID or a random one.
pub(in crate::meta) fn open_as(
    broker: Arc<BrokerConfig>,
    health: &DiskHealth,
    cluster_id: Option<&str>,
    level: u16,
) -> Result<Opened> {
    let opened = open_or_begin(broker, health, Some((cluster_id, level, &[])))?;
    Ok(opened.expect("new directories are formatted"))
}

/// The same, but `None` for new directories, which stay unformatted.
pub(in crate::meta) fn open_existing(
    broker: Arc<BrokerConfig>,
    health: &DiskHealth,
) -> Result<Option<Opened>> {
    open_or_begin(broker, health, None)
}

pub(in crate::meta) fn open_or_begin(
    broker: Arc<BrokerConfig>,
    health: &DiskHealth,
    new: Option<(Option<&str>, u16, &[Record])>,
) -> Result<Option<Opened>> {
    let dirs = broker.log_dirs.clone();
    let mut locks = dirs.iter().map(|dir| store::lock(dir, health)).collect::<Result<Vec<_>>>()?;
    let found = dirs.iter().map(|dir| store::read_identity(dir)).collect::<Result<Vec<_>>>()?;
    let first = dirs.first().expect("the configuration has a directory");
    let mut state = State::new(broker.clone());
    let mut store = match Store::exists(first)? {
        true => Store::open(first, health, &mut state)?,
        false => {
            if directories::check_lost_log(&broker, &found)?.is_none() && new.is_none() {
                return Ok(None);
            }
            Store::create(first, health)?
        }
    };
    if state.image().version() == 0 {
        let former_cluster = directories::check_lost_log(&broker, &found)?;
        if let Some(id) = &former_cluster {
            crate::notice!(
                "millrace: {} has no metadata log; this node copies the metadata of cluster {id} \
                 from the other nodes, and keeps the partitions that it has",
                first.display()
            );
        }
        let rejoining =
            former_cluster.as_deref().map(|id| (Some(id), CLUSTER_FORMAT_LEVEL, &[][..]));
        let Some((cluster_id, level, first)) = rejoining.or(new) else { return Ok(None) };
        let cluster_id = cluster_id.map_or_else(new_cluster_id, |id| Ok(id.to_owned()))?;
        let identity =
            Record::Identity { cluster_id, node_id: broker.node_id.unwrap_or(FIRST_NODE_ID) };
        let records = [&[Record::FormatLevel(level), identity], first].concat();
        commit(&mut state, &mut store, &records)?;
    }
    let directories = directories::find(state.image(), &broker, found, health)?;
    // An older program is to refuse what it would not understand by the first of them.
    let raised = state.image().format_level() < FORMAT_LEVEL;
    let level = raised.then_some(Record::FormatLevel(FORMAT_LEVEL));
    let changes = directories::changes(state.image(), &directories);
    let records: Vec<_> = level.into_iter().chain(changes).collect();
    commit(&mut state, &mut store, &records)?;
    store.watch_file();
    for (lock, dir) in locks.iter_mut().zip(&dirs) {
        let path = dir.join(store::identity::FILE_NAME);
        lock.identity = Some(EssentialFile::open(&path).map_err(|it| store::failed(&path, &it))?);
    }
    Ok(Some(Opened { state, store, directories, locks }))
}

/// Makes `records` durable, then part of `state`.
pub(in crate::meta) fn commit(
    state: &mut State,
    store: &mut Store,
    records: &[Record],
) -> Result<()> {
    if records.is_empty() {
        return Ok(());
    }
    store.append(records)?;
    records.iter().try_for_each(|record| state.apply(record))
}

#[cfg(test)]
mod tests;
