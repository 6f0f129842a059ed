//! Adds up the shards' reports, and keeps the last minutes for the console's charts.

use std::{
    collections::{HashMap, VecDeque},
    sync::mpsc::TryRecvError,
    time::{Duration, Instant},
};

use millrace_engine::{
    io::Space,
    meta::Image,
    metrics::{DiskMetrics, Distribution},
    shard::{LogSample, MirrorSample, TierSample, load::PartitionLoad},
    types::{Offset, SetAsideUsage, TopicId, TopicPartition},
};

use super::{process, topic_series::TopicSeries};
use crate::{
    limits::{CONSOLE_POINTS, QUANTILE_WINDOW, RATES_STALE_AFTER, SHARD_STUCK_AFTER},
    recorder::{Load, Report, ShardFeed, Traffic},
    telemetry::ClientSeries,
    wire::{ApiKey, SERVED_APIS},
};

/// What is known of one shard.
pub(super) struct ShardState {
    pub(super) feed: ShardFeed,
    pub(super) load: Load,
    pub(super) logs: Vec<LogSample>,
    pub(super) mirrors: Vec<MirrorSample>,
    tiers: Vec<TierSample>,
    pub(super) partitions: Vec<PartitionLoad>,
    /// The share of a core that its thread has used between the last two samples.
    pub(super) cpu_share: f64,
    /// Since when an open transaction has held each last stable offset where it is.
    held: HashMap<(TopicPartition, Offset), Instant>,
    heard: Instant,
    has_stopped: bool,
    /// The traffic of its last report, and the seconds that this covers.
    recent: (Vec<(TopicId, Traffic)>, f64),
    sampled_cpu_seconds: Option<f64>,
}

impl ShardState {
    pub(super) fn cpu_seconds(&self) -> Option<f64> {
        process::cpu_seconds(self.feed.thread.as_deref()?)
    }

    /// The longest time for which an open transaction has held a last stable offset.
    pub(super) fn longest_hold(&self) -> Duration {
        self.held.values().map(Instant::elapsed).max().unwrap_or_default()
    }

    fn note_holds(&mut self) {
        let held = self.logs.iter().filter(|log| log.stable_lag > 0).map(|log| {
            let key = (log.partition, log.last_stable_offset);
            (key, self.held.get(&key).copied().unwrap_or_else(Instant::now))
        });
        self.held = held.collect();
    }

    /// The time since its last report.
    pub(super) fn silence(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.heard)
    }
}

/// Traffic per second.
#[derive(Clone, Copy, Default)]
pub(super) struct Rates {
    pub(super) records_in: f64,
    pub(super) bytes_in: f64,
    pub(super) bytes_out: f64,
}

impl Rates {
    fn add(&mut self, traffic: &Traffic, seconds: f64) {
        self.records_in += traffic.records_in as f64 / seconds;
        self.bytes_in += traffic.bytes_in as f64 / seconds;
        self.bytes_out += traffic.bytes_out as f64 / seconds;
    }
}

/// One second of the charts. Latencies are in seconds, and `None` if nothing was measured.
pub(super) struct Point {
    pub(super) time_ms: i64,
    pub(super) rates: Rates,
    pub(super) produce_p50: Option<f64>,
    pub(super) produce_p99: Option<f64>,
    pub(super) fsync_p99: Option<f64>,
}

pub(super) struct Collector {
    shards: Vec<ShardState>,
    spaces: Vec<Option<Space>>,
    set_aside: Vec<Option<SetAsideUsage>>,
    topics: TopicSeries,
    all: Traffic,
    points: VecDeque<Point>,
    /// The time of the last sample, with the Produce and fsync durations until then.
    sampled: (Instant, Distribution, Distribution),
    /// The durations of each API at the starts of the last two quantile windows, the older first.
    windows: [HashMap<ApiKey, Distribution>; 2],
    window_began: Instant,
    pushed: ClientSeries,
}

impl Collector {
    pub(super) fn new(topics_max: usize) -> Self {
        Self {
            shards: Vec::new(),
            spaces: Vec::new(),
            set_aside: Vec::new(),
            topics: TopicSeries::new(topics_max),
            all: Traffic::default(),
            points: VecDeque::new(),
            sampled: (Instant::now(), Distribution::default(), Distribution::default()),
            windows: Default::default(),
            window_began: Instant::now(),
            pushed: ClientSeries::default(),
        }
    }

    pub(super) fn attach(&mut self, feeds: Vec<ShardFeed>) {
        self.shards.extend(feeds.into_iter().map(|feed| ShardState {
            feed,
            load: Load::default(),
            logs: Vec::new(),
            cpu_share: 0.0,
            held: HashMap::new(),
            heard: Instant::now(),
            has_stopped: false,
            recent: (Vec::new(), 1.0),
            sampled_cpu_seconds: None,
            mirrors: Vec::new(),
            tiers: Vec::new(),
            partitions: Vec::new(),
        }));
        self.shards.sort_unstable_by_key(|shard| shard.feed.shard);
    }

    /// Takes the reports that have arrived.
    pub(super) fn receive(&mut self, image: Option<&Image>) {
        image.into_iter().for_each(|image| self.topics.follow(image));
        for shard in &mut self.shards {
            shard.has_stopped = loop {
                match shard.feed.reports.try_recv() {
                    Ok(Report::Tick(time, load, traffic)) => {
                        self.topics.add(&traffic, time);
                        traffic.iter().for_each(|(_, added)| self.all.add(added));
                        shard.recent = (traffic, shard.silence(time).as_secs_f64().max(1.0));
                        (shard.heard, shard.load) = (time, load);
                    }
                    Ok(Report::Logs(logs, mirrors, tiers, partitions)) => {
                        shard.partitions = partitions;
                        (shard.logs, shard.mirrors, shard.tiers) = (logs, mirrors, tiers);
                        shard.note_holds();
                    }
                    Ok(Report::Clients(pushed)) => self
                        .pushed
                        .merge(pushed, image.map_or(0, |it| it.config().client_series_max())),
                    Ok(Report::Space(spaces)) => self.spaces = spaces,
                    Ok(Report::SetAside(usages)) => self.set_aside = usages,
                    Err(error) => break error == TryRecvError::Disconnected,
                }
            };
        }
    }

    /// Adds a point to the charts, and measures the shards' CPU use.
    pub(super) fn sample(&mut self, time_ms: i64) {
        self.pushed.expire(Instant::now());
        let fsyncs = Distribution::of(self.disks().map(DiskMetrics::flush_durations));
        let now = (Instant::now(), self.durations(ApiKey::Produce), fsyncs);
        let before = std::mem::replace(&mut self.sampled, now);
        let seconds = self.sampled.0.duration_since(before.0).as_secs_f64();
        for shard in &mut self.shards {
            let cpu_seconds = shard.cpu_seconds();
            let used = cpu_seconds.zip(shard.sampled_cpu_seconds).map(|(now, then)| now - then);
            shard.cpu_share = used.map_or(0.0, |used| (used / seconds.max(1e-3)).min(1.0));
            shard.sampled_cpu_seconds = cpu_seconds;
        }
        let (produces, mut rates) = (self.sampled.1.since(&before.1), Rates::default());
        self.recent().for_each(|(_, traffic, seconds)| rates.add(traffic, seconds));
        self.points.drain(..(self.points.len() + 1).saturating_sub(CONSOLE_POINTS));
        self.points.push_back(Point {
            time_ms,
            rates,
            produce_p50: produces.quantile(0.5),
            produce_p99: produces.quantile(0.99),
            fsync_p99: self.sampled.2.since(&before.2).quantile(0.99),
        });
        if self.window_began.elapsed() >= QUANTILE_WINDOW {
            self.window_began = Instant::now();
            self.windows[0] =
                SERVED_APIS.iter().map(|it| (it.key, self.durations(it.key))).collect();
            self.windows.swap(0, 1);
        }
    }

    /// A shard that has not reported for too long at `now`, and for how long.
    pub(super) fn stuck_shard(&self, now: Instant) -> Option<(u16, Duration)> {
        let running = self.shards.iter().filter(|shard| !shard.has_stopped);
        running.map(|it| (it.feed.shard, it.silence(now))).find(|it| it.1 >= SHARD_STUCK_AFTER)
    }

    pub(super) fn has_stopped_shard(&self) -> bool {
        self.shards.iter().any(|shard| shard.has_stopped)
    }

    pub(super) fn shards(&self) -> &[ShardState] {
        &self.shards
    }

    /// The sum of a number of each shard.
    pub(super) fn sum(&self, number: impl Fn(&ShardState) -> u64) -> u64 {
        self.shards.iter().map(number).sum()
    }

    pub(super) fn logs(&self) -> impl Iterator<Item = &LogSample> {
        self.shards.iter().flat_map(|shard| &shard.logs)
    }

    /// The tiered partitions that this node leads.
    pub(super) fn tiers(&self) -> impl Iterator<Item = &TierSample> {
        self.shards.iter().flat_map(|shard| &shard.tiers)
    }

    pub(super) fn disks(&self) -> impl Iterator<Item = &DiskMetrics> {
        self.shards.iter().flat_map(|shard| &shard.feed.disks)
    }

    /// The file systems of the log directories, in their order.
    pub(super) fn spaces(&self) -> &[Option<Space>] {
        &self.spaces
    }

    /// The set-aside records of the log directories, in their order.
    pub(super) fn set_aside(&self) -> &[Option<SetAsideUsage>] {
        &self.set_aside
    }

    /// The total of a topic, if it has its own series.
    pub(super) fn traffic_of(&self, topic: TopicId) -> Option<Traffic> {
        self.topics.of(topic)
    }

    /// The total of the topics without their own series.
    pub(super) fn other_traffic(&self) -> Traffic {
        self.topics.other()
    }

    /// The total of all topics, including deleted ones.
    pub(super) fn all_traffic(&self) -> Traffic {
        self.all
    }

    /// The rates of the topics that have traffic now.
    pub(super) fn rates(&self) -> HashMap<TopicId, Rates> {
        let mut rates = HashMap::<TopicId, Rates>::new();
        for (topic, traffic, seconds) in self.recent() {
            rates.entry(topic).or_default().add(traffic, seconds);
        }
        rates
    }

    fn recent(&self) -> impl Iterator<Item = (TopicId, &Traffic, f64)> {
        let fresh = self.shards.iter().filter(|it| it.heard.elapsed() < RATES_STALE_AFTER);
        fresh.flat_map(|ShardState { recent: (traffic, seconds), .. }| {
            traffic.iter().map(move |(topic, traffic)| (*topic, traffic, *seconds))
        })
    }

    /// The metrics that clients have pushed.
    pub(super) fn pushed(&self) -> &ClientSeries {
        &self.pushed
    }

    pub(super) fn points(&self) -> &VecDeque<Point> {
        &self.points
    }

    /// The durations of all requests of `api`.
    pub(super) fn durations(&self, api: ApiKey) -> Distribution {
        Distribution::of(self.shards.iter().map(|shard| shard.feed.counters.durations(api)))
    }

    /// The same for the last one to two quantile windows.
    pub(super) fn recent_durations(&self, api: ApiKey) -> Distribution {
        let all = self.durations(api);
        self.windows[0].get(&api).map(|earlier| all.since(earlier)).unwrap_or(all)
    }
}
