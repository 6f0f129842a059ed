//! Deletes the keys on Kafka whose tombstones have expired on Millrace, so that no replay has them.

use std::{collections::BTreeSet, ops::Range};

use millrace_engine::batch::{BatchBuilder, BatchOptions, NewRecord};
use millrace_net::client::{
    admin::{Admin, OffsetSpec},
    config::IsolationLevel::ReadCommitted,
    error::{ClientError, Result},
};

use crate::{
    groups::now_ms,
    mirror::{checkpoints::Key, compare::key_hash},
};

/// The most key hashes in memory, at about 16 bytes each. More keys take more passes.
const KEYS_MAX: usize = 1 << 22;

/// Sends a tombstone for each key that had a value at the `cut` and that Millrace's log, which
/// spans `offsets`, no longer has. Returns their number. A second call finds these and sends none.
pub(crate) fn send(
    (millrace, kafka): (&mut Admin, &mut Admin),
    (topic, index): &Key,
    (offsets, cut): (&Range<i64>, i64),
    batch_bytes: usize,
) -> Result<usize> {
    let (mut lowest, mut count) = (Some(0), 0);
    // Without new records there was no new tombstone.
    while let Some(first) = lowest.filter(|_| offsets.start < cut && cut < offsets.end) {
        let (mut kept, mut last) = (BTreeSet::new(), u64::MAX);
        millrace.read_records((topic, *index), offsets.clone(), ReadCommitted, |_, record| {
            kept.extend(record.key.map(key_hash).filter(|it| (first..=last).contains(it)));
            if kept.len() > KEYS_MAX {
                last = kept.pop_last().map_or(last, |highest| highest - 1);
            }
            Ok(())
        })?;
        let mut offset = |spec| kafka.list_offset(topic, *index, spec).map(|it| it.offset);
        let theirs = offset(OffsetSpec::Earliest)?.max(offsets.start)..offset(OffsetSpec::Latest)?;
        let mut deleted = BTreeSet::new();
        kafka.read_records((topic, *index), theirs, ReadCommitted, |_, record| {
            let is_gone = |hash| (first..=last).contains(&hash) && !kept.contains(&hash);
            match record.key.filter(|key| is_gone(key_hash(key))) {
                Some(key) if record.value.is_some() && record.offset < cut => {
                    deleted.insert(key.to_vec());
                }
                Some(key) => drop(deleted.remove(key)),
                None => {}
            }
            Ok(())
        })?;
        produce(kafka, (topic, *index), &deleted, batch_bytes)?;
        (lowest, count) = (last.checked_add(1), count + deleted.len());
    }
    Ok(count)
}

fn produce(
    kafka: &mut Admin,
    partition: (&str, i32),
    keys: &BTreeSet<Vec<u8>>,
    batch_bytes: usize,
) -> Result<()> {
    let invalid = |error: &dyn ToString| ClientError::invalid(error.to_string());
    let mut records = (keys.iter())
        .map(|key| NewRecord { timestamp_ms: now_ms(), key: Some(key), value: None, headers: &[] })
        .peekable();
    while records.peek().is_some() {
        let (mut batch, mut bytes) = (BatchBuilder::new(), Vec::new());
        while let Some(record) =
            records.next_if(|it| batch.is_empty() || batch.size_with_bytes(it) <= batch_bytes)
        {
            batch.push(&record).map_err(|it| invalid(&it))?;
        }
        batch.finish(&BatchOptions::default(), &mut bytes).map_err(|it| invalid(&it))?;
        kafka.produce_batch(partition, &bytes)?;
    }
    Ok(())
}
