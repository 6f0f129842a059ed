//! Opening a node's metadata: the directories locked and checked, the log recovered or begun.
//!
//! Failure behaviour: every error is one line for the operator and ends the start.

use std::sync::Arc;

use super::{
    directories::{self, Directories},
    record::Record,
    state::{FORMAT_LEVEL, State},
    store::{self, Lock, Store},
    writer::Journal,
};
use crate::{
    config::BrokerConfig,
    error::Result,
    io::health::DiskHealth,
    types::{NodeId, uuid_text},
};

/// Node id of a new data directory where `node.id` is not set.
const FIRST_NODE_ID: NodeId = NodeId(1);

/// What a start finds, and holds from then on.
pub(super) struct Opened {
    pub state: State,
    pub store: Store,
    pub directories: Directories,
    pub locks: Vec<Lock>,
}

/// A cluster id that nobody has: the text of a random UUID, as Kafka's are.
///
/// # Errors
/// When the system gives no random numbers.
pub fn new_cluster_id() -> Result<String> {
    Ok(uuid_text(&store::random_uuid()?))
}

/// Begins the metadata of a new node in the directories of `broker`, for the cluster with this id.
/// A node that is there already stays as it is, and its cluster's id is returned.
///
/// # Errors
/// As for a start: a directory in use, of something else, or unusable.
pub fn begin(broker: BrokerConfig, cluster_id: &str) -> Result<Option<String>> {
    let first = broker.log_dirs.first().expect("the configuration has a directory");
    if let Some(identity) = store::read_identity(first)? {
        return Ok(Some(identity.cluster_id));
    }
    let opened = open_as(Arc::new(broker), &DiskHealth::new(), Some(cluster_id))?;
    let found = opened.state.image().cluster_id();
    Ok((found != cluster_id).then(|| found.to_owned()))
}

/// Locks the directories of `broker`, recovers the metadata from the first of them or begins it
/// there, and brings what the log says of its format and of directories up to date.
pub(super) fn open(broker: Arc<BrokerConfig>, health: &DiskHealth) -> Result<Opened> {
    open_as(broker, health, None)
}

/// The same; a new cluster gets this id, or a random one.
fn open_as(
    broker: Arc<BrokerConfig>,
    health: &DiskHealth,
    cluster_id: Option<&str>,
) -> Result<Opened> {
    let dirs = broker.log_dirs.clone();
    let locks = dirs.iter().map(|dir| store::lock(dir, health)).collect::<Result<Vec<_>>>()?;
    let found = dirs.iter().map(|dir| store::read_identity(dir)).collect::<Result<Vec<_>>>()?;
    let first = dirs.first().expect("the configuration has a directory");
    let mut state = State::new(broker.clone());
    let mut store = match Store::exists(first)? {
        true => Store::open(first, health, &mut state)?,
        false => {
            directories::refuse_lost_log(&dirs, &found)?;
            Store::create(first, health)?
        }
    };
    if state.image().version() == 0 {
        directories::refuse_lost_log(&dirs, &found)?;
        let cluster_id = cluster_id.map_or_else(new_cluster_id, |id| Ok(id.to_owned()))?;
        format(&mut state, &mut store, broker.node_id, cluster_id)?;
    }
    let directories = directories::find(state.image(), &broker, found, health)?;
    // An older program is to refuse what it would not understand by the first of them.
    let raised = state.image().format_level() < FORMAT_LEVEL;
    let level = raised.then_some(Record::FormatLevel(FORMAT_LEVEL));
    let changes = directories::changes(state.image(), &directories);
    let records: Vec<_> = level.into_iter().chain(changes).collect();
    commit(&mut state, &mut store, &records)?;
    Ok(Opened { state, store, directories, locks })
}

/// The first records of a new cluster.
fn format(
    state: &mut State,
    store: &mut Store,
    node: Option<NodeId>,
    cluster_id: String,
) -> Result<()> {
    let records = [
        Record::FormatLevel(FORMAT_LEVEL),
        Record::Identity { cluster_id, node_id: node.unwrap_or(FIRST_NODE_ID) },
    ];
    commit(state, store, &records)
}

/// Makes `records` durable, then part of `state`.
pub(super) fn commit(state: &mut State, store: &mut Store, records: &[Record]) -> Result<()> {
    if records.is_empty() {
        return Ok(());
    }
    store.append(records)?;
    records.iter().try_for_each(|record| state.apply(record))
}

#[cfg(test)]
mod tests;
