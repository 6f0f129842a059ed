//! The activities of other clients, which go on for a given time and report their rate.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use millrace_client::{
    admin::{Admin, OffsetSpec},
    group::Partitions,
    links::Links,
};

use super::{
    Step, Work,
    data::{self, BULK_RECORDS, Stored, VALUE_BYTES},
    task::{self, Task, in_parallel},
};
use crate::{topic, units};

/// Kafka's default `max.partition.fetch.bytes`, and room for the headers of four batches.
const FETCH_BYTES: i32 = (1 << 20) + (20 << 10);

/// The time from the start of one round to the next. It is fixed, so that a faster broker does not
/// get more work.
const MONITORING_PERIOD: Duration = Duration::from_secs(1);
const RECONNECT_PERIOD: Duration = Duration::from_secs(5);

/// How many clients connect at the same time.
const CONNECTORS: usize = 32;

fn transfer(verb: &str, amount: u64, time: Duration) -> Work {
    let rate = amount as f64 / time.as_secs_f64();
    let text = format!("{verb} {} at {}", units::bytes(amount as f64), units::bytes_per_s(rate));
    Work { amount, rate_per_s: Some(rate), text }
}

/// Keeps one large batch in flight for each partition, until the time or the size is used up.
pub(super) fn bulk_load(task: &Task<'_>, stored: &[Stored]) -> Step<Work> {
    let (batch, batch_bytes) =
        (data::batch(BULK_RECORDS, 0)?, u64::from(BULK_RECORDS) * VALUE_BYTES);
    let (began, claimed) = (task.timer.now(), AtomicU64::new(0));
    let written = in_parallel(stored, |it| {
        let (mut admin, mut bytes) = (task.admin()?, 0);
        while (bytes == 0 || task.timer.now() < began + task.length)
            && claimed.fetch_add(batch_bytes, Relaxed) + batch_bytes <= task.size
        {
            task.timer.go_on()?;
            admin.produce_encoded((&task.topic, it.partition), &batch)?;
            bytes += batch_bytes;
        }
        Ok(bytes)
    })?;
    let work = transfer("wrote", written.into_iter().sum(), task.timer.now() - began);
    let partitions = Vec::from_iter(stored.iter().map(|it| it.partition));
    let ends = topic::offsets(&mut task.admin()?, &task.topic, &partitions, OffsetSpec::Latest)?;
    let records = ends.iter().map(|it| it.1.unsigned_abs()).fold(0, u64::saturating_add);
    match (work.amount / VALUE_BYTES).saturating_sub(records) {
        0 => Ok(work),
        missing => Err(format!("its topic lacks {missing} acknowledged records").into()),
    }
}

/// Reads each partition from its start at full speed, again and again.
pub(super) fn replay(task: &Task<'_>, stored: &[Stored]) -> Step<Work> {
    let began = task.timer.now();
    let read = in_parallel(stored, |it| {
        let (mut admin, mut offset, mut records) = (task.reader()?, 0, 0_u64);
        while records == 0 || task.timer.now() < began + task.length {
            task.timer.go_on()?;
            let (next, _) = admin.skim_batches((&task.topic, it.partition), offset, FETCH_BYTES)?;
            records += next.min(it.end).abs_diff(offset);
            offset = if next < it.end { next } else { 0 };
        }
        Ok(records * VALUE_BYTES)
    })?;
    Ok(transfer("read", read.into_iter().sum(), task.timer.now() - began))
}

/// Starts `round` once in each `period`. Returns the number of rounds, and their mean seconds.
fn repeat(task: &Task<'_>, period: Duration, mut round: impl FnMut() -> Step) -> Step<(u64, f64)> {
    let (end, mut rounds, mut busy) = (task.timer.now() + task.length, 0, Duration::ZERO);
    while rounds == 0 || task.timer.now() < end {
        let began = task.timer.now();
        round()?;
        (rounds, busy) = (rounds + 1, busy + (task.timer.now() - began));
        task.timer.sleep_until(end.min(began + period))?;
    }
    Ok((rounds, busy.as_secs_f64() / rounds as f64))
}

/// Describes the whole cluster once a second, as a dashboard or a lag exporter does.
pub(super) fn monitoring(task: &Task<'_>) -> Step<Work> {
    let (mut admin, mut most) = (task.admin()?, 0);
    let (amount, mean_s) = repeat(task, MONITORING_PERIOD, || {
        most = most.max(describe_everything(&mut admin)?);
        Ok(())
    })?;
    if most < task.job.partitions() {
        return Err(format!("the brokers told the offsets of only {most} partitions").into());
    }
    let (partitions, mean) = (units::whole(most as f64), units::duration(mean_s * 1e6));
    let text = format!("described {partitions} partitions in {mean} (rounds: {amount})");
    Ok(Work { amount, rate_per_s: Some(mean_s.recip()), text })
}

/// Returns the number of partitions whose end offset was told.
fn describe_everything(admin: &mut Admin) -> Step<usize> {
    let (cluster, mut partitions) = (admin.fresh_metadata(None)?, Partitions::new());
    for (name, topic) in &cluster.topics {
        let name: Arc<str> = name.as_str().into();
        partitions.extend(topic.partitions.iter().map(|it| (name.clone(), it.partition)));
    }
    admin.topic_configs(&Vec::from_iter(cluster.topics.keys().map(String::as_str)), None, None)?;
    for broker in cluster.brokers.keys() {
        admin.log_dirs(*broker)?;
    }
    admin.survey_groups(false)?;
    admin.list_offsets_of(&partitions, OffsetSpec::Earliest)?;
    Ok(admin.list_offsets_of(&partitions, OffsetSpec::Latest)?.values().flatten().count())
}

/// Drops all clients every five seconds, and connects them again.
pub(super) fn reconnect(task: &Task<'_>) -> Step<Work> {
    let brokers = task::brokers(&mut task.admin()?)?.len().max(1);
    let places = Vec::from_iter((0..task.size).zip((0..brokers).cycle()).map(|it| it.1));
    let mut clients = Vec::new();
    let (rounds, mean_s) = repeat(task, RECONNECT_PERIOD, || {
        clients.clear();
        clients = in_parallel(places.chunks(places.len().div_ceil(CONNECTORS)), |share| {
            share.iter().map(|place| connect(task, *place)).collect::<Step<Vec<_>>>()
        })?;
        Ok(())
    })?;
    let mean = units::duration(mean_s * 1e6);
    let text = format!("{rounds} \u{d7} connected {} clients in {mean}", task.size);
    Ok(Work { amount: rounds * task.size, rate_per_s: Some(task.size as f64 / mean_s), text })
}

/// Bootstraps, connects to the broker at `place`, and asks it for the metadata of the load.
fn connect(task: &Task<'_>, place: usize) -> Step<Links> {
    task.timer.go_on()?;
    let mut links = Links::secured(task.client_config(), task.security);
    let deadline = links.deadline();
    links.retry(deadline, |links| {
        links.refresh(Some(&[]), false, deadline)?;
        let broker = links.cluster().brokers.keys().cycle().nth(place).copied().unwrap_or(-1);
        links.with_link(broker, |_| Ok(()))?;
        links.refresh(Some(&task.load_topics()), false, deadline)
    })?;
    Ok(links)
}
