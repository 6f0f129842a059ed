//! What `check` can tell about a move by watching the source.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::{
    admin::{Admin, End},
    config::IsolationLevel,
    error::Result,
    group::Partitions,
};

use super::{checkpoints::Key, dialog::none_of, machine::shown};

/// A transaction that stays open for this long is named.
const LONG_TRANSACTION: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The size of a topic is estimated from this many of its newest offsets.
const SAMPLE_OFFSETS: i64 = 100;

/// The settings with which Kafka, Confluent and Redpanda keep a topic in a bucket.
const TIERING: [&str; 3] =
    ["remote.storage.enable", "confluent.tier.enable", "redpanda.remote.write"];

/// A line about the partitions in which a transaction stays open.
pub(crate) fn long_transactions(
    source: &mut Admin,
    partitions: &Partitions,
) -> Result<Option<String>> {
    let (mut ends, start) =
        (source.partition_ends(partitions, End::HighWatermark)?, Instant::now());
    loop {
        let stable = source.partition_ends(&ends.keys().cloned().collect(), End::Stable)?;
        ends.retain(|key, end| stable.get(key) < Some(&*end));
        if ends.is_empty() || start.elapsed() >= LONG_TRANSACTION {
            let what = "the cut-over waits for transactions that stay open; if one hangs, find it \
                        with `millrace transactions find-hanging`, and abort it";
            let open = stable.iter().filter(|it| ends.contains_key(it.0));
            let open = open.map(|(key, offset)| format!("{} from offset {offset}", shown(key)));
            return Ok(none_of(what, open).err());
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// A line with the size of each topic that only the source keeps in a bucket.
pub(crate) fn tiered_topics(
    (source, target): (&mut Admin, &mut Admin),
    names: &[&str],
    partitions: &Partitions,
) -> Result<Vec<String>> {
    let theirs = tiered(source, names)?;
    let ours = tiered(target, &Vec::from_iter(theirs.iter().map(String::as_str)))?;
    let mut lines = Vec::new();
    for name in theirs.iter().filter(|it| !ours.contains(it)) {
        let own = partitions.iter().filter(|it| *it.0 == **name).cloned().collect();
        lines.push(format!(
            "topic {name} is tiered on the source, so each replica of its copy takes about {} MB \
             of disk, unless you set remote.storage.enable=true on the copy",
            estimate_bytes(source, &own)?.div_ceil(1_000_000)
        ));
    }
    Ok(lines)
}

fn tiered(admin: &mut Admin, names: &[&str]) -> Result<Vec<String>> {
    let topics = admin.topic_configs(names, Some(&TIERING), None)?.into_iter();
    let tiered = topics.filter(|(_, entries)| {
        let mut entries = entries.iter().flatten();
        entries.any(|it| TIERING.contains(&&*it.name) && it.value.as_deref() == Some("true"))
    });
    Ok(tiered.map(|it| it.0).collect())
}

/// No API reports the bytes in a bucket, so the offsets are multiplied by their recent size.
fn estimate_bytes(source: &mut Admin, partitions: &Partitions) -> Result<u128> {
    let starts = source.partition_ends(partitions, End::Start)?;
    let ends = source.partition_ends(partitions, End::HighWatermark)?;
    let length = |key: &Key| u128::try_from(ends[key].saturating_sub(starts[key])).unwrap_or(0);
    let Some(key) = partitions.iter().max_by_key(|it| length(it)) else { return Ok(0) };
    let sample = starts[key].max(ends[key].saturating_sub(SAMPLE_OFFSETS))..ends[key];
    let (mut bytes, mut offsets, mut last) = (0, 0, None);
    source.read_records((&key.0, key.1), sample, IsolationLevel::ReadUncommitted, |batch, _| {
        if last.replace(batch.base_offset) != Some(batch.base_offset) {
            bytes += batch.size_bytes() as u128;
            offsets += u128::try_from(batch.last_offset_delta).unwrap_or(0) + 1;
        }
        Ok(())
    })?;
    Ok(partitions.iter().map(length).sum::<u128>().saturating_mul(bytes) / offsets.max(1))
}
