//! The lag of the application's group. It only describes the group and fetches its offsets.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use millrace_base::text::escape_controls;
use millrace_client::{
    admin::{Admin, End, GroupKind},
    config::ClientConfig,
    error::{ClientError, Result},
    lag::{ByPartition, TimestampReader},
};

use super::observed::{Group, Lag, PartitionLags, entry};
use crate::{scenario::Scenario, security, topic};

/// How long the timestamps of the oldest waiting records may take to arrive.
const FETCH_TIMEOUT: Duration = Duration::from_millis(700);

pub(super) struct Watcher {
    admin: Admin,
    timestamps: TimestampReader,
    group: String,
    kind: GroupKind,
    /// Where each partition ended before the load. It stands for an offset that the group lacks.
    starts: ByPartition,
    /// The load's own topics. A partition of another counts only once it has grown.
    loaded: BTreeSet<String>,
    /// The group's offsets at the previous sample.
    offsets: ByPartition,
    has_idle_topics: bool,
    is_stopped: bool,
}

/// The lag of each partition that counts.
pub(super) type Sample = BTreeMap<(Arc<str>, i32), Lag>;

impl Watcher {
    /// Watches the topics that the group's members read, or else those in which it has offsets.
    pub(super) fn connect(load: &Scenario, servers: &str) -> Result<Self> {
        let security = load.consumer_security().build()?;
        let mut admin = security::admin(servers, &security)?;
        let group = load.watch_group.clone();
        let flag = escape_controls(&format!("--watch-group {group}")).into_owned();
        let details = admin.group_details(&group, None).map_err(|error| match error {
            _ if error.is_unknown_group() => ClientError::invalid(format!(
                "{flag}: there is no such group; check the name, and start the application first"
            )),
            error => error.during(&flag),
        })?;
        let offsets = admin.group_progress(&group, details.kind).map_err(|it| it.during(&flag))?;
        let assigned = details.group.members.iter().flat_map(|it| &it.partitions);
        let mut topics: BTreeSet<Arc<str>> = assigned.map(|it| it.0.clone()).collect();
        if topics.is_empty() {
            topics.extend(offsets.offsets().keys().map(|it| it.0.clone()));
        }
        let loaded = BTreeSet::from_iter(topic::names(&load.topic, load.topics));
        if topics.is_empty() {
            topics.extend(loaded.iter().map(|it| Arc::from(&**it)));
        }
        let has_idle_topics = !loaded.iter().any(|it| topics.contains(&**it));
        let mut partitions = BTreeSet::new();
        for name in topics {
            let all = topic::existing_partitions(&mut admin, &flag, &name)?;
            partitions.extend(all.into_iter().map(|it| (name.clone(), it)));
        }
        let starts = admin.partition_ends(&partitions, End::HighWatermark)?;
        let timestamps = TimestampReader::connect_secured(ClientConfig::new(servers), &security)?;
        Ok(Self {
            admin,
            timestamps,
            group,
            kind: details.kind,
            starts,
            loaded,
            offsets: offsets.offsets().iter().map(|(at, it)| (at.clone(), it.offset)).collect(),
            has_idle_topics,
            is_stopped: details.group.members.is_empty(),
        })
    }

    /// Adds the partitions that the topics have got since, all of whose records are new.
    fn add_partitions(&mut self) -> Result<()> {
        let names = BTreeSet::from_iter(self.starts.keys().map(|it| it.0.clone()));
        let cluster = self.admin.metadata(Some(&Vec::from_iter(names.iter().map(|it| &**it))))?;
        for name in &names {
            let all = cluster.topics.get(&**name).into_iter().flat_map(|it| &it.partitions);
            for partition in all.filter(|it| it.leader >= 0) {
                self.starts.entry((name.clone(), partition.partition)).or_insert(0);
            }
        }
        Ok(())
    }

    pub(super) fn sample(&mut self) -> Result<Sample> {
        self.add_partitions()?;
        if self.is_stopped {
            self.is_stopped = self.admin.group_details(&self.group, None)?.group.members.is_empty();
        }
        let progress = self.admin.group_progress(&self.group, self.kind)?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let partitions = self.starts.keys().cloned().collect();
        let mut sample = Sample::new();
        let mut behind = ByPartition::new();
        for (partition, end) in self.admin.partition_ends(&partitions, End::HighWatermark)? {
            let offset = progress.offsets().get(&partition).map(|it| it.offset);
            let offset = offset.filter(|it| *it >= 0);
            let has_committed =
                offset.is_some_and(|it| self.offsets.insert(partition.clone(), it) != Some(it));
            self.is_stopped &= !has_committed;
            let start = self.starts.get(&partition).copied();
            if start == Some(end) && !self.loaded.contains(&*partition.0) {
                continue;
            }
            self.has_idle_topics = false;
            let next = offset.or(start).unwrap_or(end);
            let lag = progress.lag(&partition, Some(end)).unwrap_or(end.saturating_sub(next));
            let records = u64::try_from(lag).unwrap_or(0);
            behind.extend((records > 0).then(|| (partition.clone(), next)));
            let seconds = (records == 0).then_some(0.0);
            sample.insert(partition, Lag { records, seconds, has_committed });
        }
        if !behind.is_empty() {
            self.add_ages(&mut sample, behind, now);
        }
        Ok(sample)
    }

    /// Reads the oldest record of each partition that is `behind`.
    fn add_ages(&mut self, sample: &mut Sample, behind: ByPartition, now: Duration) {
        let began = Instant::now();
        let Ok(timestamps) = self.timestamps.read(behind, FETCH_TIMEOUT) else { return };
        let is_complete = began.elapsed() < FETCH_TIMEOUT;
        for (partition, lag) in sample {
            match timestamps.get(partition) {
                Some(ms) if *ms >= 0 => {
                    lag.seconds = Some((now.as_secs_f64() - *ms as f64 / 1e3).max(0.0));
                }
                // One that has responded without a record has only transaction markers left.
                None if is_complete => *lag = Lag { records: 0, seconds: Some(0.0), ..*lag },
                _ => {}
            }
        }
    }

    /// Adds the `sample` of a `second` to `group`. A second in which it cannot be asked has none.
    pub(super) fn note(&self, group: &mut Group, second: usize, sample: Option<Sample>) {
        group.has_idle_topics = self.has_idle_topics;
        group.is_stopped = self.is_stopped;
        *entry(&mut group.lags, second) = sample.as_ref().map(total);
        for ((topic, partition), lag) in sample.into_iter().flatten() {
            let all = &mut group.partitions;
            let found =
                all.binary_search_by(|it| (&*it.topic, it.partition).cmp(&(&*topic, partition)));
            let at = found.unwrap_or_else(|at| {
                all.insert(
                    at,
                    PartitionLags { topic: topic.to_string(), partition, lags: Vec::new() },
                );
                at
            });
            *entry(&mut all[at].lags, second) = Some(lag);
        }
    }
}

fn total(sample: &Sample) -> Lag {
    let waiting = || sample.values().filter(|it| it.records > 0);
    let records = waiting().map(|it| it.records).fold(0, u64::saturating_add);
    let oldest = waiting().filter_map(|it| it.seconds).reduce(f64::max);
    Lag {
        records,
        seconds: oldest.or((records == 0).then_some(0.0)),
        has_committed: sample.values().any(|it| it.has_committed),
    }
}
