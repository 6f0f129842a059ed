//! The lag of the application's group. It only describes the group and fetches its offsets.

use std::{
    collections::BTreeSet,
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
use serde::{Deserialize, Serialize};

use crate::{scenario::Scenario, security, topic};

/// How long the timestamps of the oldest waiting records may take to arrive.
const FETCH_TIMEOUT: Duration = Duration::from_millis(700);

/// What the group has not committed yet.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Lag {
    pub(crate) records: u64,
    /// The age of the oldest of those records; `None` if they cannot be read.
    pub(crate) seconds: Option<f64>,
    /// The sum of the group's offsets, which shows whether it commits.
    pub(crate) committed: i64,
}

pub(crate) struct Watcher {
    admin: Admin,
    timestamps: TimestampReader,
    group: String,
    kind: GroupKind,
    /// Where each partition ended before the load. It stands for an offset that the group lacks.
    starts: ByPartition,
    /// The load's own topics. A partition of another counts only once it has grown.
    loaded: BTreeSet<String>,
    has_idle_topics: bool,
}

impl Watcher {
    /// Watches the topics that the group's members read, or else those in which it has offsets.
    pub(crate) fn connect(load: &Scenario, servers: &str) -> Result<Self> {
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
        Ok(Self { admin, timestamps, group, kind: details.kind, starts, loaded, has_idle_topics })
    }

    /// Whether the group reads only other topics than the load's, and no sample saw them grow.
    pub(crate) fn has_idle_topics(&self) -> bool {
        self.has_idle_topics
    }

    pub(crate) fn sample(&mut self) -> Result<Lag> {
        let progress = self.admin.group_progress(&self.group, self.kind)?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let partitions = self.starts.keys().cloned().collect();
        let mut committed = 0_i64;
        let mut lags = ByPartition::new();
        let mut behind = ByPartition::new();
        for (partition, end) in self.admin.partition_ends(&partitions, End::HighWatermark)? {
            let offset = progress.offsets().get(&partition).map(|it| it.offset);
            let start = self.starts.get(&partition).copied();
            let next = offset.filter(|it| *it >= 0).or(start).unwrap_or(end);
            let lag = progress.lag(&partition, Some(end)).unwrap_or(end.saturating_sub(next));
            committed = committed.wrapping_add(next);
            let has_load = start != Some(end) || self.loaded.contains(&*partition.0);
            self.has_idle_topics &= !has_load;
            if lag > 0 && has_load {
                lags.insert(partition.clone(), lag);
                behind.insert(partition, next);
            }
        }
        let began = Instant::now();
        let timestamps = match behind.is_empty() {
            true => Ok(ByPartition::new()),
            false => self.timestamps.read(behind, FETCH_TIMEOUT),
        };
        // If all partitions have responded, one without a record has only transaction markers left.
        if let Some(found) = timestamps.as_ref().ok().filter(|_| began.elapsed() < FETCH_TIMEOUT) {
            lags.retain(|partition, _| found.contains_key(partition));
        }
        let age_s = |timestamp_ms: &i64| (now.as_secs_f64() - *timestamp_ms as f64 / 1e3).max(0.0);
        let oldest =
            timestamps.ok().and_then(|it| it.values().filter(|it| **it >= 0).min().map(age_s));
        let records = lags.values().map(|it| it.unsigned_abs()).fold(0, u64::saturating_add);
        Ok(Lag { records, seconds: oldest.or((records == 0).then_some(0.0)), committed })
    }
}
