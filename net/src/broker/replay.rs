//! Replays the journals that a crash has left, before any shard opens a log.

use std::{
    path::Path,
    sync::{Arc, OnceLock},
};

use futures_util::future::join_all;
use millrace_engine::{
    config::BrokerConfig,
    error::{Error, Kind, Result},
    io::{
        Disk,
        file::RealDisk,
        runtime::{RuntimeOptions, ShardContext, run_shards},
    },
    limits::{JOURNAL_REPLAYS_AT_ONCE, READ_CHUNK_BYTES},
    log::{
        ReplayLosses, is_journal_manifest_name, is_journal_name, replay_journals,
        replay_journals_after_kill,
    },
};

/// Replays all directories concurrently, on one temporary shard. The caller holds their locks.
/// `kept_power` says that the host is known not to have lost power since they were written. It is
/// `None` on a single node.
pub(super) fn journals(
    config: &Arc<BrokerConfig>,
    options: &RuntimeOptions,
    kept_power: Option<bool>,
) -> Result<()> {
    if !config.log_dirs.iter().any(|directory| may_have_journals(directory)) {
        return Ok(());
    }
    // The replays of all directories read at once, however small a shard's buffers are.
    let read_bytes = config.log_dirs.len() * JOURNAL_REPLAYS_AT_ONCE * READ_CHUNK_BYTES;
    let (config, outcome) = (config.clone(), Arc::new(OnceLock::new()));
    let shard_outcome = outcome.clone();
    let main = move |_: ShardContext<()>| {
        let (config, outcome) = (config.clone(), shard_outcome.clone());
        async move {
            let replays = config.log_dirs.iter().map(|it| replay(&config, it, kept_power));
            let replayed = join_all(replays).await;
            outcome.get_or_init(|| replayed.into_iter().collect::<Result<()>>());
        }
    };
    let options = RuntimeOptions {
        shards: 1,
        pin: false,
        buffer_budget_bytes: options.buffer_budget_bytes.max(2 * read_bytes),
        reduced_buffer_bytes: None,
        ..options.clone()
    };
    run_shards(&options, main)?.join()?;
    outcome.get().expect("the shard has run to its end").clone()
}

/// If the directory cannot be listed, the replay reports that.
fn may_have_journals(directory: &Path) -> bool {
    let Ok(mut entries) = std::fs::read_dir(directory) else { return true };
    let is_of_journal = |name: &str| is_journal_name(name) || is_journal_manifest_name(name);
    entries.any(|entry| entry.map_or(true, |it| is_of_journal(&it.file_name().to_string_lossy())))
}

async fn replay(config: &BrokerConfig, directory: &Path, kept_power: Option<bool>) -> Result<()> {
    let opened = RealDisk::open(directory).await;
    let disk = opened.map_err(|error| Error::from_io(&directory.display().to_string(), &error))?;
    let ReplayLosses { journals, logs } = ReplayLosses::find(&disk, directory).await?;
    if kept_power.is_none() {
        // A single node has no other copy of the records.
        let each: Vec<_> = journals.iter().map(|(name, what)| format!("{name} {what}")).collect();
        let what = format!(
            "intact journal files that may hold acknowledged records ({})",
            each.join(", ")
        );
        refuse_missing(config, directory, &what, &Vec::from_iter(journals.into_keys()))?;
    }
    // A member cannot know here that the other replicas still have their logs.
    let what = "directories or segments of partitions whose last records are in its journals";
    refuse_missing(config, directory, what, &Vec::from_iter(logs))?;
    match kept_power {
        // A kill can end a write to the page cache between two pages, and so tear the last record.
        Some(true) if disk.is_direct() => replay_journals_after_kill(&disk, directory).await,
        _ => replay_journals(&disk, directory).await,
    }
}

/// Without the files, new records could get the offsets of acknowledged ones.
fn refuse_missing(
    config: &BrokerConfig,
    directory: &Path,
    what: &str,
    names: &[String],
) -> Result<()> {
    if names.iter().all(|name| config.forgets_file(name)) {
        return Ok(());
    }
    let text = format!(
        "{} lacks {what}; put them back, or set millrace.forgotten.files={} to start without them \
         (records that no other replica has are lost)",
        directory.display(),
        names.join(",")
    );
    Err(Error::new(Kind::Invalid, text))
}
