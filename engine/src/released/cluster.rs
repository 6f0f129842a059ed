//! Starting a [`Node`] with released records.

use std::{path::PathBuf, sync::Arc};

use super::records::Record;
use crate::{cluster::Node, error::Result, io::Disk, meta::Image};

/// Where a member keeps and publishes the metadata.
pub struct Storage<D> {
    /// The disk of `directory`.
    pub disk: D,
    /// The directory of the quorum's file.
    pub directory: PathBuf,
    /// The first metadata, if this node founds the quorum from a single node's directories.
    pub converted: Vec<Record>,
    /// Takes each new image, in order.
    pub publish: Box<dyn Fn(Arc<Image>)>,
}

impl Node {
    /// As [`Node::open`], with the parts of the local metadata given one by one.
    ///
    /// # Errors
    /// The quorum's file is corrupt or cannot be written, or a record is malformed.
    pub async fn start<D: Disk>(&self, storage: Storage<D>) -> Result<()> {
        let Storage { disk, directory, converted, publish } = storage;
        let converted = converted.into_iter().map(Record::into_current).collect::<Result<_>>()?;
        self.open_in(disk, directory, converted, publish).await
    }
}
