//! Sets a corrupt quorum file aside, so that the node rejoins as a new member.
//!
//! That is as safe as a wiped disk. The new member has never voted, and only a majority of the old
//! voters can put it in the place of the old one.

use std::{io, path::Path};

use super::file::{DiskQuorumFile, QuorumFile};
use crate::{
    error::{Error, Result},
    io::Disk,
};

/// Renames the quorum's file in `directory` if it is corrupt.
pub(in crate::cluster) async fn set_aside_if_corrupt<D: Disk>(
    disk: &D,
    directory: &Path,
) -> Result<()> {
    let file = DiskQuorumFile::new(disk.clone(), directory);
    let error = match file.read().await {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => error,
        _ => return Ok(()),
    };
    let (path, aside) = (file.path(), file.path().with_extension("corrupt"));
    crate::notice!(
        error: "millrace: {}: {error}; renaming it to {} and rejoining the quorum as a new member, \
         which needs most of the other voters; check the disk",
        path.display(),
        aside.display()
    );
    let renamed = async {
        disk.rename(path, &aside).await?;
        disk.sync_dir(directory).await
    };
    renamed.await.map_err(|error| Error::from_io(&path.display().to_string(), &error))
}
