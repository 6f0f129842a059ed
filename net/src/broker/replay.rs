//! Replays the journals that a crash has left, before any shard opens a log.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use futures_util::future::join_all;
use millrace_engine::{
    error::{Error, Result},
    io::{
        file::RealDisk,
        runtime::{RuntimeOptions, ShardContext, run_shards},
    },
    log::{is_journal_name, replay_journals},
};

/// Replays all directories concurrently, on one temporary shard. The caller holds their locks.
pub(super) fn journals(directories: &[PathBuf], options: &RuntimeOptions) -> Result<()> {
    if !directories.iter().any(|directory| may_have_journals(directory)) {
        return Ok(());
    }
    let (directories, outcome) = (directories.to_vec(), Arc::new(OnceLock::new()));
    let shard_outcome = outcome.clone();
    let main = move |_: ShardContext<()>| {
        let (directories, outcome) = (directories.clone(), shard_outcome.clone());
        async move {
            let replayed = join_all(directories.iter().map(|directory| replay(directory))).await;
            outcome.get_or_init(|| replayed.into_iter().collect::<Result<()>>());
        }
    };
    let options =
        RuntimeOptions { shards: 1, pin: false, reduced_buffer_bytes: None, ..options.clone() };
    run_shards(&options, main)?.join()?;
    outcome.get().expect("the shard has run to its end").clone()
}

/// If the directory cannot be listed, the replay reports that.
fn may_have_journals(directory: &Path) -> bool {
    let Ok(mut entries) = std::fs::read_dir(directory) else { return true };
    entries.any(|entry| entry.map_or(true, |it| is_journal_name(&it.file_name().to_string_lossy())))
}

async fn replay(directory: &Path) -> Result<()> {
    let opened = RealDisk::open(directory).await;
    let disk = opened.map_err(|error| Error::from_io(&directory.display().to_string(), &error))?;
    replay_journals(&disk, directory).await
}
