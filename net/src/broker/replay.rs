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
    log::{is_journal_manifest_name, is_journal_name, replay_journals, replay_journals_after_kill},
};

/// Replays all directories concurrently, on one temporary shard. The caller holds their locks.
/// `kept_power` says that the host is known not to have lost power since they were written.
pub(super) fn journals(
    directories: &[PathBuf],
    options: &RuntimeOptions,
    kept_power: bool,
) -> Result<()> {
    if !directories.iter().any(|directory| may_have_journals(directory)) {
        return Ok(());
    }
    let (directories, outcome) = (directories.to_vec(), Arc::new(OnceLock::new()));
    let shard_outcome = outcome.clone();
    let main = move |_: ShardContext<()>| {
        let (directories, outcome) = (directories.clone(), shard_outcome.clone());
        async move {
            let replayed = join_all(directories.iter().map(|it| replay(it, kept_power))).await;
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
    let is_of_journal = |name: &str| is_journal_name(name) || is_journal_manifest_name(name);
    entries.any(|entry| entry.map_or(true, |it| is_of_journal(&it.file_name().to_string_lossy())))
}

async fn replay(directory: &Path, kept_power: bool) -> Result<()> {
    let opened = RealDisk::open(directory).await;
    let disk = opened.map_err(|error| Error::from_io(&directory.display().to_string(), &error))?;
    match kept_power {
        true => replay_journals_after_kill(&disk, directory).await,
        false => replay_journals(&disk, directory).await,
    }
}
