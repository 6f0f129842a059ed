//! The tasks with which a shard reports to the metrics thread. Neither side waits for the other.

use std::{
    path::{Path, PathBuf},
    rc::Rc,
    sync::{
        Arc,
        mpsc::{self, Receiver, SyncSender, TrySendError},
    },
    time::Instant,
};

use millrace_engine::{
    io::{Clock, Space, Spawn, race, runtime::RealEnv},
    metrics::{DiskMetrics, LongTurns},
    shard::{
        Activity, LogSample, MirrorSample, Shard, TierActivity, TierSample, limit_use,
        load::{self, PartitionLoad},
    },
    types::{LimitUse, SetAsideUsage, TopicId},
};

use super::{LoadBoard, Recorder, ShardCounters};
use crate::limits::{LOGS_SAMPLED_PER_INTERVAL, REPORT_INTERVAL, REPORTS_QUEUED_MAX};
use crate::{telemetry::ClientSeries, wire::load::ShardLoad};

/// What clients have written to a topic and read from it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) records_in: u64,
    pub(crate) bytes_in: u64,
    pub(crate) bytes_out: u64,
    /// Batches, including the failed ones.
    pub(crate) produces: u64,
    pub(crate) failed_produces: u64,
    /// Reads of a partition, including the failed ones.
    pub(crate) fetches: u64,
    pub(crate) failed_fetches: u64,
}

impl Traffic {
    pub(crate) fn add(&mut self, other: &Self) {
        self.records_in += other.records_in;
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
        self.produces += other.produces;
        self.failed_produces += other.failed_produces;
        self.fetches += other.fetches;
        self.failed_fetches += other.failed_fetches;
    }
}

/// A shard's state at one report.
#[derive(Clone, Debug, Default)]
pub(crate) struct Load {
    pub(crate) activity: Activity,
    pub(crate) transactions: millrace_engine::txn::Statistics,
    pub(crate) deliveries: millrace_engine::share::Statistics,
    pub(crate) hops: u64,
    pub(crate) fetches: millrace_engine::shard::FetchStatistics,
    pub(crate) diverged_replicas: u64,
    pub(crate) buffer_bytes: u64,
    pub(crate) buffer_budget_bytes: u64,
    pub(crate) admission_window_bytes: u64,
    pub(crate) bulk_topics: Vec<String>,
    pub(crate) cache: millrace_engine::shard::CacheStatistics,
    pub(crate) tiering: TierActivity,
    pub(crate) limits: Vec<LimitUse>,
    pub(crate) connections: ShardLoad,
}

#[expect(clippy::large_enum_variant, reason = "only a few are queued, and most are ticks")]
pub(crate) enum Report {
    /// The shard is alive at this time, and has had this traffic since its last such report.
    Tick(Instant, Load, Vec<(TopicId, Traffic)>),
    Logs(Vec<LogSample>, Vec<MirrorSample>, Vec<TierSample>, Vec<PartitionLoad>),
    Clients(ClientSeries),
    /// The file system of each log directory, if it responds. Only shard 0 sends this.
    Space(Vec<Option<Space>>),
    /// The same for the set-aside records.
    SetAside(Vec<Option<SetAsideUsage>>),
}

/// The metrics thread's view of a shard. `reports` disconnects when the shard stops.
pub(crate) struct ShardFeed {
    pub(crate) shard: u16,
    pub(crate) counters: Arc<ShardCounters>,
    pub(crate) disks: Vec<DiskMetrics>,
    pub(crate) turns: Arc<LongTurns>,
    pub(crate) io_backend: &'static str,
    /// The `/proc` directory of the shard's thread.
    pub(crate) thread: Option<PathBuf>,
    pub(crate) reports: Receiver<Report>,
}

pub(super) fn start(
    shard: &Shard<RealEnv>,
    recorder: Rc<Recorder>,
    counters: Arc<ShardCounters>,
    board: LoadBoard,
) -> ShardFeed {
    let (sender, reports) = mpsc::sync_channel(REPORTS_QUEUED_MAX);
    if shard.id().0 == 0 {
        shard.env().spawn_background(report_space(shard.clone(), sender.clone()));
    }
    shard.env().spawn_background(report_logs(shard.clone(), sender.clone()));
    shard.env().spawn(report_ticks(shard.clone(), recorder, board, sender));
    let thread = std::fs::read_link("/proc/thread-self").ok().map(|it| Path::new("/proc").join(it));
    let (disks, turns) = (shard.disk_metrics(), shard.env().long_turns());
    let io_backend = shard.env().io_backend();
    ShardFeed { shard: shard.id().0, counters, disks, turns, io_backend, thread, reports }
}

/// Waits for so many report intervals. Returns `false` if the shard stops first.
async fn pause(shard: &Shard<RealEnv>, intervals: usize) -> bool {
    let pause = REPORT_INTERVAL * u32::try_from(intervals.max(1)).unwrap_or(u32::MAX);
    race(shard.stopped(), shard.env().sleep(pause)).await.is_none()
}

async fn report_ticks(
    shard: Shard<RealEnv>,
    recorder: Rc<Recorder>,
    board: LoadBoard,
    sender: SyncSender<Report>,
) {
    loop {
        let load = Load {
            activity: shard.activity(),
            transactions: shard.transaction_statistics(),
            deliveries: shard.share_statistics(),
            diverged_replicas: shard.diverged_replicas() as u64,
            hops: shard.counters().hops,
            fetches: shard.fetch_statistics(),
            buffer_bytes: shard.pool().in_use_bytes() as u64,
            buffer_budget_bytes: shard.pool().budget_bytes() as u64,
            admission_window_bytes: recorder.admission_window_bytes.get(),
            bulk_topics: millrace_engine::shard::query::bulk_topics(&shard),
            cache: shard.cache_statistics(),
            tiering: shard.tier_activity(),
            limits: limit_use::of_shard(&shard),
            connections: board.describe(shard.id()),
        };
        let traffic = recorder.traffic.borrow_mut().drain().collect();
        let sent = sender.try_send(Report::Tick(Instant::now(), load, traffic));
        if let Err(TrySendError::Full(Report::Tick(_, _, traffic))) = sent {
            recorder.traffic.borrow_mut().extend(traffic);
        }
        let pushed = recorder.pushed.take();
        if !pushed.is_empty()
            && let Err(TrySendError::Full(Report::Clients(pushed))) =
                sender.try_send(Report::Clients(pushed))
        {
            recorder.pushed.replace(pushed);
        }
        if !pause(&shard, 1).await {
            return;
        }
    }
}

async fn report_logs(shard: Shard<RealEnv>, sender: SyncSender<Report>) {
    loop {
        let logs = shard.sample_logs().await;
        let intervals = logs.len().div_ceil(LOGS_SAMPLED_PER_INTERVAL);
        let (mirrors, tiers) = (shard.sample_mirrors().await, shard.sample_tiers().await);
        let loads = load::partitions(&shard, shard.id()).await;
        // The next report replaces a lost one.
        drop(sender.try_send(Report::Logs(logs, mirrors, tiers, loads)));
        if !pause(&shard, intervals).await {
            return;
        }
    }
}

/// A task of its own, because a hung disk blocks it.
async fn report_space(shard: Shard<RealEnv>, sender: SyncSender<Report>) {
    loop {
        let mut spaces = Vec::new();
        for at in 0..shard.directories().count() {
            spaces.push(shard.space_of_directory(at).await.ok());
        }
        drop(sender.try_send(Report::Space(spaces)));
        let mut usages = Vec::new();
        for at in 0..shard.directories().count() {
            usages.push(shard.set_aside_usage(at).await);
        }
        drop(sender.try_send(Report::SetAside(usages)));
        if !pause(&shard, SPACE_INTERVALS).await {
            return;
        }
    }
}

/// Report intervals between two checks of the free space.
const SPACE_INTERVALS: usize = 5;
