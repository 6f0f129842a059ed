//! The preparation of an activity before the load: its checks, its topic and its old data.

use std::{
    sync::LazyLock,
    time::{Duration, UNIX_EPOCH},
};

use millrace_client::admin::{Admin, EncodedBatch, Operation, Resource};

use super::{
    Step, Stop,
    task::{self, Task, in_parallel},
};
use crate::{random::Random, result::Activity, topic::Topic, units};

pub(super) const VALUE_BYTES: u64 = 1_024;

/// The records in a batch of old data, and in the largest batch under `max.message.bytes`.
pub(super) const OLD_RECORDS: u16 = 256;
pub(super) const BULK_RECORDS: u16 = 896;
pub(super) const OLD_BATCH_BYTES: u64 = OLD_RECORDS as u64 * VALUE_BYTES;

/// The least data of a partition, which fills two of the smallest segments.
const PARTITION_BYTES_MIN: u64 = 2 << 20;

/// The threads that write old data.
const WRITERS: usize = 12;

static VALUES: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let mut random = Random::new(1);
    let value = |_| (0..VALUE_BYTES / 8).flat_map(|_| random.bits().to_le_bytes()).collect();
    (0..BULK_RECORDS).map(value).collect()
});

/// A batch of random values. Batches have the same keys if they have the same `key_set`.
pub(super) fn batch(records: u16, key_set: u64) -> Step<EncodedBatch> {
    let now_ms = i64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis());
    let keys = (0..records).map(|it| (key_set << 16 | u64::from(it)).to_be_bytes());
    Ok(EncodedBatch::new(now_ms.unwrap_or_default(), keys.zip(&*VALUES))?)
}

/// A partition of an activity's topic.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stored {
    pub(crate) partition: i32,
    pub(crate) end: i64,
    /// The offset of a late batch in a closed segment, whose keys the next batch has again.
    pub(crate) superseded: i64,
}

/// The bytes of the values in `stored`.
pub(super) fn bytes(stored: &[Stored]) -> u64 {
    stored.iter().map(|it| it.end.unsigned_abs() * VALUE_BYTES).sum()
}

/// Checks that the target can do `task`, and creates its data. Earlier activities are going to
/// write `reserved` bytes.
pub(super) fn prepare(task: &Task<'_>, reserved: u64) -> Step<Vec<Stored>> {
    task.timer.go_on()?;
    let scenario = &task.job.scenario;
    if task.activity == Activity::Deployment && (!scenario.joins_groups() || scenario.is_shaped()) {
        return Err(Stop::Skipped("the load has no consumer group".to_owned()));
    }
    if matches!(task.activity, Activity::Monitoring | Activity::Reconnect | Activity::Deployment) {
        return Ok(Vec::new());
    }
    let mut admin = task.admin()?;
    if admin.permissions(&[&task.topic])?.1.values().any(|it| it.lacks(Operation::Delete)) {
        return Err(Stop::Skipped("you lack Delete on its topic, which would stay".to_owned()));
    }
    if !task.activity.has_data() {
        return Ok(Vec::new());
    }
    let brokers = task::brokers(&mut admin)?;
    let load = task::partitions(&mut admin, &task.job.topics[0].name)?;
    let mut replicas = load.first().map_or(1, |it| it.replicas.len());
    for broker in &brokers {
        check_interval(task, &mut admin, *broker)?;
        check_space(&mut admin, *broker, (task.size + reserved) as f64 * replicas as f64)?;
    }
    if task.activity == Activity::Reassignment {
        // A replica can move only to a broker that has none.
        replicas = replicas.min(brokers.len().saturating_sub(1));
        if replicas == 0 {
            return Err(Stop::Skipped("it needs at least two brokers".to_owned()));
        }
    }
    create(task, &mut admin, replicas)
}

/// Skips an activity that would time out before the broker's next periodic check.
fn check_interval(task: &Task<'_>, admin: &mut Admin, broker: i32) -> Step {
    let Some(name) = task.activity.interval_setting() else { return Ok(()) };
    let told = admin.describe_configs(&Resource::Broker(broker), Some(&[name])).unwrap_or_default();
    let told = told.into_iter().find(|it| it.name == name).and_then(|it| it.value?.parse().ok());
    // A cluster that does not tell probably has Kafka's default.
    let default = if task.activity == Activity::Retention { 300_000 } else { 15_000 };
    let interval = Duration::from_millis(told.unwrap_or(default));
    if interval < task.length {
        return Ok(());
    }
    let (seconds, verb) = (interval.as_secs(), if told.is_some() { "is" } else { "defaults to" });
    Err(Stop::Skipped(format!(
        "{name} {verb} {seconds} s; lower it, or add \"within {}s\" to the event",
        seconds + 60
    )))
}

/// All replicas count for each directory, because the brokers may share a disk.
fn check_space(admin: &mut Admin, broker: i32, needed: f64) -> Step {
    let directories = admin.log_dirs(broker).unwrap_or_default();
    match directories.iter().filter_map(|it| it.usable_bytes).min().map(|it| it as f64) {
        Some(free) if needed > free / 2.0 => Err(Stop::Skipped(format!(
            "its replicas need {}, over half of the {} free on broker {broker}; lower its size",
            units::bytes(needed),
            units::bytes(free)
        ))),
        _ => Ok(()),
    }
}

fn create(task: &Task<'_>, admin: &mut Admin, replicas: usize) -> Step<Vec<Stored>> {
    let most = match task.activity {
        Activity::BulkLoad => 48,
        Activity::Reassignment => 96,
        _ => 12,
    };
    let partitions = (task.size / PARTITION_BYTES_MIN).clamp(1, most);
    let segment_bytes = (task.size / partitions / 16).clamp(1 << 20, 1 << 30);
    let mut wanted = task.new_topic(partitions)?;
    wanted.replication_factor = i16::try_from(replicas).unwrap_or(-1);
    let mut set = |name: &str, value: &str| {
        wanted.configs.retain(|it| it.0 != name);
        wanted.configs.push((name.to_owned(), value.to_owned()));
    };
    set("cleanup.policy", "delete");
    match task.activity {
        Activity::Retention | Activity::Compaction => {
            set("segment.bytes", &segment_bytes.to_string());
            // By default the files are removed a minute later, during another event.
            set("file.delete.delay.ms", "0");
        }
        Activity::Reassignment => set("min.insync.replicas", "1"),
        _ => {}
    }
    let topic = Topic::prepare(admin, &wanted)?;
    let batches = match task.activity {
        Activity::BulkLoad => 0,
        _ => task.size / partitions / OLD_BATCH_BYTES,
    };
    let superseded = batches.saturating_sub(2 * segment_bytes / OLD_BATCH_BYTES) & !1;
    let shares = topic.partitions.chunks(topic.partitions.len().div_ceil(WRITERS));
    let filled = in_parallel(shares, |share| {
        let mut admin = task.admin()?;
        let fill = |it: &i32| fill(task, &mut admin, *it, batches, superseded);
        share.iter().map(fill).collect::<Step<Vec<_>>>()
    });
    Ok(filled?.concat())
}

/// Writes every key twice, so that a compaction removes half of the data and copies the rest.
fn fill(
    task: &Task<'_>,
    admin: &mut Admin,
    partition: i32,
    batches: u64,
    superseded: u64,
) -> Step<Stored> {
    let mut stored = Stored { partition, ..Stored::default() };
    for number in 0..batches {
        task.timer.go_on()?;
        let batch = batch(OLD_RECORDS, number / 2)?;
        let offset = admin.produce_encoded((&task.topic, partition), &batch)?;
        stored.end = offset.saturating_add(OLD_RECORDS.into());
        if number == superseded {
            stored.superseded = offset;
        }
    }
    Ok(stored)
}
