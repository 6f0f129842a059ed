//! The file in a partition's directory that says that its log agrees with the bucket. It goes
//! wherever the log goes, so a directory that was lost and created again has none.

use std::path::PathBuf;

use super::worker::Worker;
use crate::{
    io::{Disk, Env},
    limits::SMALL_FILE_CAP_BYTES,
    shard::{
        context::log_directory::LogDirectory,
        partition::{Partition, remote::gate::Agreement},
    },
};

const FILE_NAME: &str = "bucket-agreement";

fn file<'a, E: Env>(
    worker: &'a Worker<E>,
    partition: &Partition<E>,
) -> Option<(&'a LogDirectory<E>, PathBuf)> {
    let directory = &worker.context().directories()[partition.directory()];
    let name = worker.context().directory_name(partition.id)?;
    Some((directory, directory.path.join(name).join(FILE_NAME)))
}

/// Whether the file is about the log as it is now.
pub(super) async fn is_noted<E: Env>(worker: &Worker<E>, partition: &Partition<E>) -> bool {
    let wanted = partition.tier().gate().agreement();
    let Some((wanted, (directory, path))) = wanted.zip(file(worker, partition)) else {
        return false;
    };
    let read = directory.disk.read_file(&path, SMALL_FILE_CAP_BYTES).await;
    let is_same = read.is_ok_and(|bytes| Agreement::decode(&bytes) == Some(wanted));
    is_same && partition.tier().gate().agreement() == Some(wanted)
}

/// Writes the file if the log needs it. Without it, the log only has to wait for the bucket.
pub(super) async fn note<E: Env>(worker: &Worker<E>, partition: &Partition<E>) {
    let Some(agreement) = partition.tier().gate().unnoted_agreement() else { return };
    partition.tier().gate().set_noted(agreement);
    if is_noted(worker, partition).await {
        return;
    }
    let _change = partition.append_pause.change().await;
    let is_open = worker.table().find(partition.id).is_some_and(|it| std::ptr::eq(&*it, partition));
    if let Some((directory, path)) = file(worker, partition).filter(|_| is_open) {
        let _it_only_saves_a_wait = directory.disk.write_file(&path, &agreement.encode()).await;
    }
}
