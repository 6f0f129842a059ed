//! The local metadata log of a cluster member. It holds the node's identity and log directories,
//! and its format level makes a single node, or an older release, refuse the directory.

use std::{path::PathBuf, sync::Arc};

use super::{
    records::{levels::CLUSTER_FORMAT_LEVEL, record::Record},
    store::{
        self,
        opening::{self, Opened},
    },
    writer::{Forward, MetaHandle},
};
use crate::{
    config::BrokerConfig, error::Result, io::health::DiskHealth, limits::METADATA_FILE_BYTES_MAX,
    types::NodeId,
};

/// The opened log. It holds the locks of the log directories.
pub struct LocalMetadata(pub(super) Opened);

impl LocalMetadata {
    /// Opens the metadata in the directories of `config`; `None` if they are new.
    ///
    /// # Errors
    /// As for a start: a directory in use, of another node, or unusable.
    pub fn open(config: &Arc<BrokerConfig>, health: &DiskHealth) -> Result<Option<Self>> {
        opening::open_existing(config.clone(), health).map(|opened| opened.map(Self))
    }

    /// Begins the metadata of a new member of the cluster with this ID.
    ///
    /// # Errors
    /// As [`LocalMetadata::open`].
    pub fn create(config: &Arc<BrokerConfig>, health: &DiskHealth, id: &str) -> Result<Self> {
        opening::open_as(config.clone(), health, Some(id), CLUSTER_FORMAT_LEVEL).map(Self)
    }

    /// Whether the directories belong to a cluster member rather than to a single node.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.0.state.image().is_replicated()
    }

    /// Whether a single node has stored a topic here.
    #[must_use]
    pub fn has_topics(&self) -> bool {
        self.0.state.image().topics().next().is_some()
    }

    /// Turns a single node's directories into a member's, by one durable record.
    ///
    /// # Errors
    /// The disk's.
    pub fn convert(&mut self) -> Result<()> {
        let level = [Record::FormatLevel(CLUSTER_FORMAT_LEVEL)];
        opening::commit(&mut self.0.state, &mut self.0.store, &level)
    }

    /// The ID of the cluster.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        self.0.state.image().cluster_id()
    }

    pub(crate) fn node_id(&self) -> NodeId {
        self.0.state.image().node_id()
    }

    /// What the node had when it was converted, or the users that it was formatted with. This
    /// becomes the first metadata of the quorum that the node founds.
    pub(crate) fn founding_records(&self) -> Vec<Record> {
        let mut records = self.0.state.replicated_snapshot();
        records.retain(|record| *record != Record::ProducerIdsReserved(0));
        records
    }

    /// The directory that the quorum's file belongs in.
    #[must_use]
    pub fn directory(&self) -> PathBuf {
        self.0.store.directory().to_owned()
    }

    /// The bytes of a file in [`LocalMetadata::directory`], if it exists.
    pub(crate) fn read_file(&self, name: &str) -> Result<Option<Vec<u8>>> {
        store::read_whole(&self.directory().join(name), METADATA_FILE_BYTES_MAX)
    }

    /// Replaces such a file, atomically and durably. Only its owner can read it.
    pub(crate) fn write_file(&self, name: &str, bytes: &[u8]) -> Result<()> {
        assert!(self.is_member(), "a single node has only its log there");
        store::write_whole(&self.directory(), name, bytes, &DiskHealth::new())
    }

    /// A handle that gives each command to `forward`.
    #[must_use]
    pub fn handle(&self, forward: Forward) -> MetaHandle {
        MetaHandle::forwarding(self.0.directories.clone(), forward)
    }
}
