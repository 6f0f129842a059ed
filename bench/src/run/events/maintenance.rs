//! The activities that give the brokers work to do, and last until it is seen to be done.

use std::collections::BTreeMap;

use millrace_client::{
    admin::{Admin, OffsetSpec},
    cluster::PartitionInfo,
};

use super::{
    Step, Stop, Work,
    data::{self, OLD_BATCH_BYTES, OLD_RECORDS, Stored},
    task::{self, Task},
};
use crate::{
    topic::{self, Topic},
    units,
};

fn done(verb: &str, stored: &[Stored]) -> Work {
    let (amount, count) = (data::bytes(stored), stored.len());
    let (bytes, plural) = (units::bytes(amount as f64), if count == 1 { "" } else { "s" });
    Work::new(amount, format!("{verb} {bytes} in {count} partition{plural}"))
}

/// Lets all old data expire, and waits until each log starts at its end.
pub(super) fn retention(task: &Task<'_>, stored: &[Stored]) -> Step<Work> {
    let mut admin = task.admin()?;
    task.set(&mut admin, "retention.ms", "1")?;
    task.wait_for_each("retention to delete the records", stored, |it| {
        Ok(admin.list_offset(&task.topic, it.partition, OffsetSpec::Earliest)?.offset >= it.end)
    })?;
    Ok(done("deleted", stored))
}

/// Turns compaction on, and waits until a late superseded batch of each partition is gone.
pub(super) fn compaction(task: &Task<'_>, stored: &[Stored]) -> Step<Work> {
    let mut reader = task.reader()?;
    let mut is_gone = |it: &Stored| -> Step<bool> {
        let (next, bytes) = reader.skim_batches((&task.topic, it.partition), it.superseded, 1)?;
        // A cleaner may keep the header of an empty batch.
        Ok(next.abs_diff(it.superseded) > OLD_RECORDS.into() || (bytes as u64) < OLD_BATCH_BYTES)
    };
    if is_gone(&stored[0])? {
        let cause = "the brokers do not return batches as they were sent, so it cannot be checked";
        return Err(Stop::Skipped(cause.to_owned()));
    }
    task.set(&mut task.admin()?, "cleanup.policy", "compact")?;
    task.wait_for_each("the log cleaner to remove old values", stored, is_gone)?;
    Ok(done("compacted", stored))
}

/// Creates a topic, waits until each leader serves it, and deletes it.
pub(super) fn topic_churn(task: &Task<'_>) -> Step<Work> {
    let (mut admin, began) = (task.admin()?, task.timer.now());
    let created = Topic::prepare(&mut admin, &task.new_topic(task.size)?)?;
    topic::offsets(&mut admin, &task.topic, &created.partitions, OffsetSpec::Latest)?;
    let served = task.timer.now();
    let errors = admin.delete_topics(&[&task.topic])?.into_iter().filter_map(Result::err);
    // A retry after a timeout finds the topic deleted.
    errors.filter(|it| !it.is_unknown_topic()).try_for_each(Err)?;
    task.wait_for_each("the topic to be deleted", &task::brokers(&mut admin)?, |broker| {
        Ok(task::partitions(&mut admin, &task.topic)?.is_empty()
            && !has_logs(&mut admin, *broker, &task.topic)?)
    })?;
    let [creation, deletion] = [served - began, task.timer.now() - served]
        .map(|it| units::duration(it.as_secs_f64() * 1e6));
    let count = created.partitions.len();
    let text = format!("created {count} partitions in {creation}, deleted in {deletion}");
    Ok(Work::new(count as u64, text))
}

/// False if the broker does not let this client see its logs.
fn has_logs(admin: &mut Admin, broker: i32, topic: &str) -> Step<bool> {
    match admin.log_dirs(broker).map_err(Stop::from) {
        Err(Stop::Skipped(_)) => Ok(false),
        directories => Ok(directories?.iter().flat_map(|it| &it.logs).any(|it| it.topic == topic)),
    }
}

/// Moves the first replica of each partition to another broker, without a throttle, which would be
/// a setting of the brokers.
pub(super) fn reassignment(task: &Task<'_>, stored: &[Stored]) -> Step<Work> {
    let mut admin = task.admin()?;
    let (brokers, mut moves) = (task::brokers(&mut admin)?, BTreeMap::new());
    for (number, it) in task::partitions(&mut admin, &task.topic)?.into_iter().enumerate() {
        let free =
            brokers.iter().filter(|broker| !it.replicas.contains(broker)).cycle().nth(number);
        let free = free.ok_or_else(|| "too few brokers are running".to_owned())?;
        let replicas = [free].into_iter().chain(it.replicas.iter().skip(1)).copied().collect();
        moves.insert((task.topic.clone(), it.partition), Some(replicas));
    }
    if let Some(refusal) = admin.reassign_without_resizing(&moves)?.into_values().next() {
        return Err(refusal.into());
    }
    let has_moved = |it: &&PartitionInfo| {
        let wanted = moves.get(&(task.topic.clone(), it.partition)).and_then(Option::as_ref);
        wanted == Some(&it.replicas) && it.isr.len() == it.replicas.len()
    };
    task.wait_for("the new replicas to be in sync", || {
        let partitions = task::partitions(&mut admin, &task.topic)?;
        Ok(partitions.iter().filter(has_moved).count() == stored.len())
    })?;
    Ok(done("moved", stored))
}
