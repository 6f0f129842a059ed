//! The contents of a disk that is not in a machine: a backup, a clone or an unmounted volume.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use millrace_engine::io::{
    Disk,
    fake::{FakeDisk, Sim},
};

pub(crate) const METADATA_DIRECTORY: &str = "/data/__cluster_metadata";

#[derive(Clone, Default)]
pub(crate) struct Volume {
    files: BTreeMap<PathBuf, Vec<u8>>,
    /// Stands for the local metadata log.
    cluster_id: Option<String>,
}

impl Volume {
    /// All files at one moment, as in a snapshot.
    pub(crate) fn copy_of(disk: &FakeDisk, cluster_id: Option<String>) -> Self {
        let with_bytes = |path: PathBuf| disk.content(&path).map(|bytes| (path, bytes));
        Self { files: disk.files().into_iter().filter_map(with_bytes).collect(), cluster_id }
    }

    pub(crate) fn cluster_id(&self) -> Option<String> {
        self.cluster_id.clone()
    }

    /// An empty volume with the same cluster ID.
    pub(crate) fn formatted_again(&self) -> Self {
        Self { files: BTreeMap::new(), cluster_id: self.cluster_id() }
    }

    pub(crate) fn without(mut self, directory: impl AsRef<Path>) -> Self {
        self.files.retain(|path, _| !path.starts_with(&directory));
        self
    }

    /// A node refuses another node's volume, until an operator deletes the files that name it.
    pub(crate) fn without_identity(self) -> Self {
        Self { cluster_id: None, ..self.without(METADATA_DIRECTORY) }
    }

    pub(crate) fn write_to(&self, sim: &Sim) {
        for (path, bytes) in &self.files {
            let (disk, directory) = (sim.disk(), path.parent().expect("a file has one").to_owned());
            sim.block_on(async move { disk.create_dir(&directory).await.expect("the disk works") });
            sim.disk().edit(path, |file| file.clone_from(bytes));
        }
    }
}
