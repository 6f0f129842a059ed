//! The wait for an idle disk before each load, so that no broker pays for another's write-back.
//!
//! Owns what counts as idle and how long it is waited for. Knows the brokers on this host by their
//! log directories. Failure behaviour: if the disk stays busy, the load starts anyway and says so.

use std::{
    fs::{self, DirEntry},
    path::PathBuf,
    process::{Command, Stdio},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use millrace_client::error::Result;
use serde::{Deserialize, Serialize};

use crate::{
    accounting::DiskActivity,
    hosts::interrupted,
    scenario::{Mode, Scenario},
    target::Target,
    topic::TEMPORARY_TOPIC,
};

/// The time between two readings of the disks' counters, or of the deleted files' size.
const WINDOW: Duration = Duration::from_millis(200);

/// The most that idle disks do in a window. Kafka's idle controller fsyncs twice a second.
const IDLE_BYTES_MAX: u64 = 256 << 10;
const IDLE_BUSY_MAX: Duration = Duration::from_millis(20);

/// The most dirty memory of an idle host.
const IDLE_DIRTY_BYTES_MAX: u64 = 8 << 20;

/// Deleted files that do not shrink for this long are scheduled for later: by default, Kafka keeps
/// them for a minute.
const REMOVAL_STALL: Duration = Duration::from_secs(5);

/// The bounds of each wait. Between them, the wait for idle disks lasts as long as a slow disk
/// needs for a load's bytes, so that small loads on a busy host are not held up.
const WAIT_MIN: Duration = Duration::from_millis(400);
const WAIT_MAX: Duration = Duration::from_secs(30);
const SLOW_DISK_BYTES_PER_S: f64 = 20e6;

/// What the wait needs of a host. Tests replace it.
trait Host {
    /// The time since the wait began.
    fn now(&self) -> Duration;
    /// Lets a [`WINDOW`] pass; fails if the run is interrupted.
    fn pause(&mut self) -> Result<()>;
    /// The size of the files of deleted topics; `None` once their directories are gone.
    fn deleted_bytes(&self) -> Option<u64>;
    /// Starts to write back dirty pages at the first call. Returns whether that has finished.
    fn sync(&mut self) -> bool;
    /// The disks' counters.
    fn activity(&self) -> DiskActivity;
    /// The longest that each wait may take.
    fn most(&self) -> Duration {
        WAIT_MAX
    }
}

/// The disks of this host, between the loads of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Disks {
    /// Whether a broker or the fsync floor uses them.
    are_used: bool,
    /// The directories that these write to, as far as this process can see them.
    directories: Vec<PathBuf>,
    /// How the names of the last load's topics start, if they were deleted.
    deleted: Option<String>,
    /// The wait that the last load's bytes justify.
    last_limit: Duration,
    /// A shorter bound on each wait, for a run of very many loads.
    most: Option<Duration>,
}

impl Disks {
    /// Asks the `targets` on this host for their log directories. `floor` is the fsync floor's.
    pub(crate) fn of(
        targets: &[Target],
        scenario: &Scenario,
        floor: Option<PathBuf>,
    ) -> Result<Self> {
        let mut are_used = floor.is_some();
        let mut directories = Vec::from_iter(floor);
        for target in targets.iter().filter(|target| target.is_local()) {
            are_used = true;
            directories.extend(target.log_directories(&scenario.producer_security().build()?)?);
        }
        Ok(Self { are_used, directories, ..Self::default() })
    }

    /// Waits before a load of `scenario`, for as long as `go_on` agrees. Returns whether the disks
    /// became idle, or `None` if nothing that is measured uses them.
    pub(crate) fn wait(
        &self,
        scenario: &Scenario,
        go_on: &dyn Fn() -> bool,
    ) -> Result<Option<bool>> {
        let mut host = ThisHost { disks: self, began: Instant::now(), syncing: None, go_on };
        let limit = limit(scenario).max(self.last_limit).min(host.most());
        self.are_used.then(|| wait(&mut host, limit)).transpose()
    }

    /// The same wait on another host, whose brokers write to `directories`.
    pub(crate) fn with_directories(self, directories: Vec<PathBuf>) -> Self {
        Self { are_used: !directories.is_empty(), directories, ..self }
    }

    /// Makes each wait end after `most`.
    pub(crate) fn shorten(&mut self, most: Duration) {
        self.most = Some(most);
    }

    /// Notes what a load of `scenario` leaves behind. `deleted` starts the names of its topics, if
    /// they were deleted.
    pub(crate) fn note(&mut self, scenario: &Scenario, deleted: Option<String>) {
        self.deleted = deleted;
        self.last_limit = limit(scenario);
    }

    /// A broker renames the directories of a deleted topic, but not before it answers the request.
    fn is_deleted(&self, name: &str) -> bool {
        let is_renamed = name.starts_with(TEMPORARY_TOPIC) && name.ends_with("-delete");
        is_renamed || self.deleted.as_ref().is_some_and(|prefix| name.starts_with(prefix))
    }

    fn deleted_bytes(&self) -> Option<u64> {
        let list = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
        let size = |file: DirEntry| file.metadata().map_or(0, |it| it.len());
        let partitions = self.directories.iter().cloned().flat_map(list);
        partitions
            .filter(|partition| self.is_deleted(&partition.file_name().to_string_lossy()))
            .map(|partition| list(partition.path()).map(size).sum::<u64>())
            .reduce(u64::saturating_add)
    }
}

/// How long idle disks are waited for, before and after a load of `scenario`.
fn limit(scenario: &Scenario) -> Duration {
    let records = scenario.rate.max(scenario.ramp_from) * scenario.end().as_secs_f64();
    let bytes = match (scenario.mode, scenario.write_limit_bytes) {
        (Mode::Saturate, 0) => return WAIT_MAX,
        (Mode::Saturate, limit) => limit as f64,
        _ => records * scenario.record_size_bytes as f64,
    };
    let seconds = bytes / SLOW_DISK_BYTES_PER_S;
    Duration::try_from_secs_f64(seconds).unwrap_or(WAIT_MAX).clamp(WAIT_MIN, WAIT_MAX)
}

/// Removal comes first, because it drops dirty pages and starts discards.
fn wait(host: &mut impl Host, limit: Duration) -> Result<bool> {
    let is_removed = await_removal(host)?;
    let deadline = host.now() + limit;
    while host.now() < deadline {
        let before = host.activity();
        host.sync();
        host.pause()?;
        if host.sync() && is_idle(&before, &host.activity()) {
            return Ok(is_removed);
        }
    }
    Ok(false)
}

/// Returns whether the files of deleted topics are gone.
fn await_removal(host: &mut impl Host) -> Result<bool> {
    let (mut least, mut shrunk_at) = (u64::MAX, host.now());
    while let Some(bytes) = host.deleted_bytes() {
        if bytes < least {
            (least, shrunk_at) = (bytes, host.now());
        }
        if host.now() >= host.most().min(shrunk_at + REMOVAL_STALL) {
            return Ok(false);
        }
        host.pause()?;
    }
    Ok(true)
}

/// A long discard shows only as a request in flight until it completes.
fn is_idle(before: &DiskActivity, after: &DiskActivity) -> bool {
    after.in_flight == 0
        && after.dirty_bytes <= IDLE_DIRTY_BYTES_MAX
        && after.moved_bytes.saturating_sub(before.moved_bytes) <= IDLE_BYTES_MAX
        && after.busy.saturating_sub(before.busy) <= IDLE_BUSY_MAX
}

struct ThisHost<'h> {
    disks: &'h Disks,
    began: Instant,
    syncing: Option<JoinHandle<()>>,
    go_on: &'h dyn Fn() -> bool,
}

impl Host for ThisHost<'_> {
    fn most(&self) -> Duration {
        self.disks.most.unwrap_or(WAIT_MAX)
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn pause(&mut self) -> Result<()> {
        thread::sleep(WINDOW);
        if (self.go_on)() { Ok(()) } else { Err(interrupted()) }
    }

    fn deleted_bytes(&self) -> Option<u64> {
        self.disks.deleted_bytes()
    }

    /// A sync cannot be cancelled, so a thread waits for it. If it fails, the pages stay dirty,
    /// which [`is_idle`] sees.
    fn sync(&mut self) -> bool {
        let directories = &self.disks.directories;
        let start = || {
            let mut sync = Command::new("sync");
            if !directories.is_empty() {
                sync.arg("-f").args(directories);
            }
            sync.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
            thread::spawn(move || drop(sync.status()))
        };
        self.syncing.get_or_insert_with(start).is_finished()
    }

    fn activity(&self) -> DiskActivity {
        DiskActivity::read()
    }
}

#[cfg(test)]
mod tests;
