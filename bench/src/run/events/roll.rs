//! Rolls the active segment of each of the load's partitions, as the end of `segment.ms` does.
//!
//! A log rolls at its first append after that time. Each partition gets one extra record, so that
//! all roll at once at any rate of the load. Kafka's protocol does not show segments, so the check
//! looks for their files. If these are on other hosts, it infers the roll from the appends.

use std::{
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    sync::mpsc,
    time::Duration,
};

use millrace_client::{
    admin::{Admin, AlterOp, OffsetSpec},
    config::ProducerConfig,
    producer::{Producer, ProducerRecord},
};

use super::{
    Step, Work,
    task::{self, Task},
};
use crate::{result::Activity, scenario::Fault, topic, units};

const SETTING: &str = "segment.ms";

/// Lowers `segment.ms` until every partition with records has rolled.
pub(super) fn roll(task: &Task<'_>) -> Step<Work> {
    let mut admin = task.admin()?;
    let mut written = Vec::new();
    task.wait_for("the load's first record", || {
        written = with_records(task, &mut admin)?;
        Ok(!written.is_empty())
    })?;
    let directories = task.target.log_directories(task.security)?;
    let logs = directories
        .iter()
        .flat_map(|path| written.iter().map(|it| path.join(format!("{}-{}", it.0, it.1))));
    let logs: Vec<(OsString, PathBuf)> =
        logs.filter_map(|it| Some((newest_segment(&it)?, it))).collect();
    let lowered = lowered_ms(task).to_string();
    change(task, &mut admin, &AlterOp::Set(SETTING.to_owned(), lowered.clone()))?;
    let has_rolled = |it: &(OsString, PathBuf)| Ok(newest_segment(&it.1).as_ref() > Some(&it.0));
    let rolled = await_setting(task, &mut admin, &lowered)
        .and_then(|()| append(task, &written))
        .and_then(|()| task.wait_for_each("a new segment in each log", &logs, has_rolled));
    // The topics of a cancelled load are deleted next, and its nodes may be down.
    task.timer.go_on()?;
    let original = match task.job.scenario.topic_configs()?.into_iter().find(|it| it.0 == SETTING) {
        Some((name, value)) => AlterOp::Set(name, value),
        None => AlterOp::Delete(SETTING.to_owned()),
    };
    change(task, &mut admin, &original)?;
    let partitions = units::whole(written.len() as f64);
    let text = match logs.len() {
        0 => format!("rolled {partitions} partitions (inferred from appends)"),
        count => format!("rolled {} logs of {partitions} partitions", units::whole(count as f64)),
    };
    rolled.map(|()| Work::new(written.len() as u64, text))
}

/// Half of the segments' age: all of them are due, and their successors are not for a long time.
fn lowered_ms(task: &Task<'_>) -> u128 {
    let (earlier, own) = task.job.scenario.faults.split_at(task.index);
    let is_roll = |it: &&Fault| it.activity().is_some_and(|it| it.0 == Activity::SegmentRoll);
    let since = earlier.iter().rfind(is_roll).map_or(Duration::ZERO, |it| it.at);
    (own[0].at.saturating_sub(since).as_millis() / 2).max(500)
}

fn change(task: &Task<'_>, admin: &mut Admin, change: &AlterOp) -> Step {
    let changes = task.job.topics.iter().map(|it| (it.name.clone(), vec![change.clone()]));
    Ok(admin.alter_topic_configs(&Vec::from_iter(changes))?)
}

/// The load's partitions that have records. An empty segment does not roll.
fn with_records<'t>(task: &Task<'t>, admin: &mut Admin) -> Step<Vec<(&'t str, i32)>> {
    let mut all = Vec::new();
    for part in &task.job.topics {
        let partitions = Vec::from_iter(part.starts.iter().map(|it| it.0));
        let ends = topic::offsets(admin, &part.name, &partitions, OffsetSpec::Latest)?;
        all.extend(ends.into_iter().filter(|it| it.1 > 0).map(|it| (part.name.as_str(), it.0)));
    }
    Ok(all)
}

/// A segment's name is its first offset in 20 digits.
fn newest_segment(log: &Path) -> Option<OsString> {
    let names = fs::read_dir(log).ok()?.flatten().map(|it| it.file_name());
    names.filter(|it| it.len() == 24 && it.as_encoded_bytes().ends_with(b".log")).max()
}

/// Waits until each broker has the `lowered` setting.
fn await_setting(task: &Task<'_>, admin: &mut Admin, lowered: &str) -> Step {
    task.wait_for_each("each broker to apply segment.ms", &task::brokers(admin)?, |broker| {
        let topics = admin.topic_configs(&task.load_topics(), Some(&[SETTING]), Some(*broker))?;
        let entries = topics.into_values().collect::<Result<Vec<_>, _>>()?.concat();
        let applied =
            entries.iter().filter(|it| it.name == SETTING && it.value.as_deref() == Some(lowered));
        Ok(applied.count() == task.job.topics.len())
    })
}

/// Appends a record to each of `partitions`. It has no stamp, so the load's consumers ignore it.
fn append(task: &Task<'_>, partitions: &[(&str, i32)]) -> Step {
    let mut config = ProducerConfig::new(&task.job.servers);
    (config.client, config.batch_size) = (task.client_config(), 256);
    let producer = Producer::connect_secured(config, task.security)?;
    let (sender, results) = mpsc::sync_channel(partitions.len());
    for &(topic, partition) in partitions {
        let (sender, partition, zeros) = (sender.clone(), Some(partition), Some(&[0; 32][..]));
        let record =
            ProducerRecord { topic, partition, key: zeros, value: zeros, ..Default::default() };
        producer.send(&record, Some(Box::new(move |result| drop(sender.send(result)))))?;
    }
    task.wait_for_each("an append to each partition", partitions, |_| {
        Ok(results.try_recv().ok().transpose()?.is_some())
    })
}
