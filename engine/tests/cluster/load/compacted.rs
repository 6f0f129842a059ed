//! The records of the compacted topic, and what its replicas must hold at the end.
//!
//! One producer writes one record per batch, so a record's offset is its sequence number. Each key
//! is written a few times and then never again, so a lost value or tombstone stays visible.

use std::collections::BTreeMap;

use millrace_engine::{
    batch::{Accepted, BatchBuilder, BatchOptions, HEADER_BYTES, NewRecord, for_each_record},
    io::{
        buf::{Chain, Slice},
        fake::Random,
    },
    types::{Offset, ProducerId},
};

use crate::checker::{BatchName, History, batches_of, headers_of};

const REPLICA: &str = "a replica";

/// Begins the text of a violation in the bucket's copy.
pub(crate) const COPY: &str = "the bucket's copy";

/// The last value of each key that is not deleted.
type Table = BTreeMap<Vec<u8>, Vec<u8>>;

/// The key and the value of the record with this sequence number. `None` is a tombstone.
fn record(sequence: i64) -> (Vec<u8>, Option<Vec<u8>>) {
    let sequence = usize::try_from(sequence).expect("not negative");
    let mut random = Random::new(sequence as u64);
    let key = sequence / 4 + random.below(12);
    (key.to_string().into(), random.chance(65).then(|| sequence.to_string().into()))
}

/// Whether the record at this offset has a value, and no later one has its key.
pub(crate) fn is_last_value(Offset(offset): Offset) -> bool {
    let (key, value) = record(offset);
    value.is_some() && (1..=4 * 12).all(|later| record(offset + later).0 != key)
}

pub(crate) fn keyed_batch(name: BatchName, timestamp_ms: i64) -> Accepted {
    batch_of(record(name.1.into()), name, timestamp_ms)
}

/// As [`keyed_batch`], but the key of a last value ends in a slash and its producer. A leader that
/// has lost this record therefore does not replace it when it uses the offset again.
pub(crate) fn lasting_batch(name: BatchName, timestamp_ms: i64) -> Accepted {
    let (mut key, value) = record(name.1.into());
    if is_last_value(Offset(name.1.into())) {
        key.extend(format!("/{}", name.0).bytes());
    }
    batch_of((key, value), name, timestamp_ms)
}

fn batch_of(
    (key, value): (Vec<u8>, Option<Vec<u8>>),
    (producer, base_sequence): BatchName,
    timestamp_ms: i64,
) -> Accepted {
    let mut builder = BatchBuilder::new();
    let (key, value, mut bytes) = (Some(&key[..]), value.as_deref(), Vec::new());
    builder.push(&NewRecord { timestamp_ms, key, value, headers: &[] }).expect("it is small");
    let producer_id = ProducerId(producer);
    let options =
        BatchOptions { producer_id, producer_epoch: 0, base_sequence, ..BatchOptions::default() };
    let header = builder.finish(&options, &mut bytes).expect("it has a record");
    Accepted { header, payload: Slice::copy_of(&bytes[HEADER_BYTES..]).into() }
}

fn apply(table: &mut Table, key: Vec<u8>, value: Option<Vec<u8>>) {
    match value {
        Some(value) => table.insert(key, value),
        None => table.remove(&key),
    };
}

/// What a consumer has after reading the whole log. Transactions have checks of their own.
fn table_of(log: &Chain) -> Table {
    let (mut table, bytes, mut at) = (Table::new(), log.to_vec(), 0);
    for header in headers_of(log) {
        let batch = &bytes[at..at + header.size_bytes()];
        at += batch.len();
        if !header.is_transactional() {
            let walked = for_each_record(batch, 1 << 20, |_, record| {
                let key = record.key.expect("a compacted topic has keys");
                let key = key.iter().copied().take_while(|byte| *byte != b'/').collect();
                apply(&mut table, key, record.value.map(<[u8]>::to_vec));
                true
            });
            walked.expect("the records are valid");
        }
    }
    table
}

fn require_table(history: &mut History, expected: &Table, log: &Chain, place: &str) {
    let found = table_of(log);
    history.require(found == *expected, || {
        let mut keys = expected.keys().chain(found.keys());
        let key = keys.find(|key| found.get(*key) != expected.get(*key)).expect("they differ");
        let [found, expected] =
            [&found, expected].map(|it| it.get(key).map(|it| it.escape_ascii().to_string()));
        format!("{place} has {found:?} instead of {expected:?} for key {}", key.escape_ascii())
    });
}

/// Replicas compact at different times, but a consumer of any of them must get the same table.
pub(crate) fn check_equal_tables(history: &mut History, logs: &[Chain]) {
    let first = table_of(&logs[0]);
    logs[1..].iter().for_each(|log| require_table(history, &first, log, REPLICA));
}

fn table_before(end: Offset) -> Table {
    let mut table = Table::new();
    (0..end.0).map(record).for_each(|(key, value)| apply(&mut table, key, value));
    table
}

/// The bucket's copy gives the table as it was at the copy's `end`, without a deleted key.
pub(crate) fn check_copy(history: &mut History, copy: &Chain, end: Offset) {
    require_table(history, &table_before(end), copy, COPY);
}

/// Each replica has the last value of each key, no deleted key, and each record at its offset.
pub(crate) fn check_logs(history: &mut History, logs: &[Chain]) {
    let expected = table_before(history.committed_end());
    for log in logs {
        require_table(history, &expected, log, REPLICA);
        for (offset, _, (_, sequence)) in batches_of(log) {
            let is_in_place = offset.0 == i64::from(sequence);
            history.require(is_in_place, || format!("sequence {sequence} is at offset {offset}"));
        }
    }
}
