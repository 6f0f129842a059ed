//! The file `quorum.checkpoint`: the cluster's origin, and an entry that is committed.
//!
//! It lets a node remain a witness after a restart, and after its `quorum` file was truncated or
//! lost. Nothing waits for it, and an old or missing checkpoint only proves less.

use std::{
    io,
    path::{Path, PathBuf},
};

use super::file::FILE_NAME as QUORUM_FILE_NAME;
use crate::{
    cluster::{peers::Peers, runtime::Runtime},
    error::{Error, Kind},
    io::{
        Disk,
        buf::{Chain, Slice},
    },
    limits::{HEARTBEAT_INTERVAL, IDENTITY_FILE_CAP_BYTES, QUORUM_CHECKPOINT_PAUSE},
    peer::{control::Checkpoint, frame},
};

const FILE_NAME: &str = "quorum.checkpoint";
const MAGIC: &[u8] = b"MRQCHECK";

pub(in crate::cluster) struct CheckpointFile<D> {
    disk: D,
    path: PathBuf,
}

impl<D: Disk> CheckpointFile<D> {
    pub(in crate::cluster) fn new(disk: D, directory: &Path) -> Self {
        Self { disk, path: directory.join(FILE_NAME) }
    }

    /// `None` if the file is missing, unreadable or corrupt.
    pub(in crate::cluster) async fn read(&self) -> Option<Checkpoint> {
        let bytes = self.disk.read_file(&self.path, IDENTITY_FILE_CAP_BYTES).await.ok()?;
        Some(frame::decode(&Chain::from(Slice::copy_of(bytes.strip_prefix(MAGIC)?))).ok()?.0)
    }

    /// Keeps the file up to date. Completes only after the node has left an empty second cluster.
    pub(in crate::cluster) async fn maintain(&self, peers: &Peers) -> Error {
        let runtime = Runtime::current();
        // A node that cannot join changes nothing.
        let mut written = peers.positions().own().and_then(|it| it.committed).map(|it| it.id);
        loop {
            runtime.sleep(HEARTBEAT_INTERVAL).await;
            if let Some(rival) = peers.positions().rival_to_yield_to() {
                return self.leave_cluster(rival).await.unwrap_or_else(|error| {
                    Error::from_io(&self.path.display().to_string(), &error)
                });
            }
            let own = peers.positions().own().filter(|it| it.last.is_some());
            let committed = own.and_then(|it| it.committed).filter(|it| Some(it.id) > written);
            let Some(committed) = committed else { continue };
            let checkpoint = Checkpoint { origin: peers.own().origin(), committed };
            let bytes = [MAGIC, &frame::encode(&checkpoint, &Chain::new()).to_vec()].concat();
            if self.disk.write_private_file(&self.path, &bytes).await.is_ok() {
                written = Some(committed.id);
            }
            runtime.sleep(QUORUM_CHECKPOINT_PAUSE).await;
        }
    }

    /// Removes what ties this node to its cluster, and returns the reason for it to exit.
    async fn leave_cluster(&self, rival: i32) -> io::Result<Error> {
        let directory = self.path.parent().expect("it was joined to the directory");
        let quorum = directory.join(QUORUM_FILE_NAME);
        let aside = quorum.with_extension("second-cluster");
        match self.disk.remove_file(&self.path).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => self.disk.sync_dir(directory).await?,
        }
        self.disk.rename(&quorum, &aside).await?;
        self.disk.sync_dir(directory).await?;
        let text = format!(
            "this node's cluster has no topics, and was founded separately with the same cluster \
             ID as that of node {rival}, which has; its metadata is now in {}; start this node \
             again to join the cluster of node {rival}",
            aside.display()
        );
        Ok(Error::new(Kind::Invalid, text))
    }
}
