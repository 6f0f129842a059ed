//! The lag of the application's group. It only describes the group and fetches its offsets.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use millrace_engine::text::escape_controls;
use millrace_net::client::{
    admin::{Admin, End, GroupKind},
    config::ClientConfig,
    error::{ClientError, Result},
    lag::{ByPartition, TimestampReader},
};
use serde::{Deserialize, Serialize};

use crate::{scenario::Workload, security, topic};

/// How long the timestamps of the oldest waiting records may take to arrive.
const FETCH_TIMEOUT: Duration = Duration::from_millis(700);

/// What the group has not committed yet.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Lag {
    pub records: u64,
    /// The age of the oldest of those records; `None` if they cannot be read.
    pub seconds: Option<f64>,
}

pub struct Watcher {
    admin: Admin,
    timestamps: TimestampReader,
    group: String,
    kind: GroupKind,
    /// Where each partition ended before the load. It stands for an offset that the group lacks.
    starts: ByPartition,
}

impl Watcher {
    /// Watches the topics that the group's members read, or else those in which it has offsets.
    pub fn connect(load: &Workload, servers: &str) -> Result<Self> {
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
        if topics.is_empty() {
            topics.extend(topic::names(&load.topic, load.topics).into_iter().map(Arc::from));
        }
        let mut partitions = BTreeSet::new();
        for name in topics {
            let all = topic::existing_partitions(&mut admin, &flag, &name)?;
            partitions.extend(all.into_iter().map(|it| (name.clone(), it)));
        }
        let starts = admin.partition_ends(&partitions, End::HighWatermark)?;
        let timestamps = TimestampReader::connect_secured(ClientConfig::new(servers), &security)?;
        Ok(Self { admin, timestamps, group, kind: details.kind, starts })
    }

    pub fn sample(&mut self) -> Result<Lag> {
        let progress = self.admin.group_progress(&self.group, self.kind)?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let partitions = self.starts.keys().cloned().collect();
        let mut records = 0;
        let mut behind = ByPartition::new();
        for (partition, end) in self.admin.partition_ends(&partitions, End::HighWatermark)? {
            let committed = progress.offsets().get(&partition).map(|it| it.offset);
            let start = self.starts.get(&partition).copied();
            let next = committed.filter(|it| *it >= 0).or(start).unwrap_or(end);
            let lag = progress.lag(&partition, Some(end)).unwrap_or(end.saturating_sub(next));
            if lag > 0 {
                records += lag.unsigned_abs();
                behind.insert(partition, next);
            }
        }
        if behind.is_empty() {
            return Ok(Lag { records, seconds: Some(0.0) });
        }
        let age_s = |timestamp_ms: &i64| (now.as_secs_f64() - *timestamp_ms as f64 / 1e3).max(0.0);
        let oldest = self.timestamps.read(behind, FETCH_TIMEOUT).ok();
        let seconds = oldest.and_then(|it| it.values().filter(|it| **it >= 0).min().map(age_s));
        Ok(Lag { records, seconds })
    }
}
