//! Whether a topic holds records that the benchmark did not write, judged by the oldest and the
//! newest records of some partitions. Records that cannot be read count as someone else's.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

use millrace_client::{
    admin::Admin,
    cluster::TopicInfo,
    config::IsolationLevel,
    consumer::RecordView,
    error::{ClientError, Result},
};

use super::Access;
use crate::{
    payload::{MIN_BYTES, STAMP_HEADER, Stamp},
    topic::{TEMPORARY_TOPIC, offset_ranges},
};

/// How many partitions of a topic are read, and how many records at each of their ends.
const PARTITIONS_MAX: usize = 32;
const RECORDS: i64 = 32;

/// Describes the first of `topics` that has such records.
pub(crate) fn first_used<'t>(
    admin: &mut Admin,
    topics: impl Iterator<Item = &'t TopicInfo>,
    access: &Access<'_>,
    warnings: &mut Vec<String>,
) -> Result<Option<String>> {
    let is_reserved = |name: &str| format!("{name}-").starts_with(TEMPORARY_TOPIC);
    for topic in topics.filter(|it| !is_reserved(&it.name)) {
        let (name, mut filled) = (Arc::from(&*topic.name), offset_ranges(admin, topic)?);
        let newest = filled.iter().map(|it| it.1.end.unsigned_abs()).max().unwrap_or(0);
        filled.retain(|it| !it.1.is_empty());
        if filled.is_empty() && newest > 0 {
            warnings
                .push(format!("topic {name} is empty but had records, so it may have consumers"));
        }
        let written_max =
            newest.saturating_mul((topic.partitions.len() * access.topics.len()) as u64);
        for (partition, offsets) in
            filled.iter().step_by(filled.len().div_ceil(PARTITIONS_MAX).max(1))
        {
            let what = match is_ours(admin, (&name, *partition), offsets, (written_max, access)) {
                Ok(true) => continue,
                Ok(false) => "that the benchmark does not recognize as its own".to_owned(),
                Err(error) => format!("that cannot be read ({error})"),
            };
            return Ok(Some(format!("topic {name} holds records {what}")));
        }
    }
    Ok(None)
}

fn is_ours(
    admin: &mut Admin,
    place: (&Arc<str>, i32),
    &Range { start, end }: &Range<i64>,
    (written_max, access): (u64, &Access<'_>),
) -> Result<bool> {
    let middle = start.max(end.saturating_sub(RECORDS));
    let foreign = ClientError::invalid("foreign");
    let mut read = |offsets| {
        let mut stamps = Stamps { written_max, last: BTreeMap::new() };
        let mut short_values = BTreeSet::new();
        admin.read_records(place, offsets, IsolationLevel::ReadUncommitted, |header, record| {
            let is_ours = header.is_control()
                || plain_value(record).is_some_and(|value| {
                    (access.sends)(value) || is_new_short_value(value, &mut short_values)
                })
                || stamps.accept(record);
            if is_ours { Ok(()) } else { Err(foreign.clone()) }
        })
    };
    match read(middle..end) {
        Err(error) if error == foreign => Ok(false),
        // Retention may have deleted the oldest records by now, which is no error.
        newest => newest.map(|()| {
            read(start..middle.min(start.saturating_add(RECORDS))).as_ref() != Err(&foreign)
        }),
    }
}

/// Checks consecutive records. A stamp has no fixed mark, but its fields must be plausible.
struct Stamps {
    /// More records than this have not been written, so no sequence is higher.
    written_max: u64,
    /// The last stamp of each run and producer.
    last: BTreeMap<(u32, u32), Stamp>,
}

impl Stamps {
    fn accept(&mut self, record: &RecordView<'_>) -> bool {
        let mut headers = record.headers;
        let header = headers.find(|it| it.0 == STAMP_HEADER).and_then(|it| it.1);
        let bytes = header.or(record.value).unwrap_or_default();
        is_random_letters(bytes) || self.continues(bytes)
    }

    fn continues(&mut self, bytes: &[u8]) -> bool {
        let run = bytes.first_chunk().copied().map_or(0, u32::from_be_bytes);
        let Some(stamp) = Stamp::read(run, bytes) else { return false };
        let last = self.last.insert((run, stamp.producer), stamp);
        // A run's number is random, unlike a small integer or a schema's ID.
        run.to_be_bytes().iter().filter(|it| **it == 0).count() < 2
            && stamp.sequence <= self.written_max
            && self.last.keys().all(|it| it.0 == run || is_unrelated(it.0, run))
            && last.is_none_or(|it| it.sequence < stamp.sequence && it.due <= stamp.due)
    }
}

/// Whether two numbers differ in both halves, which counters and timestamps do not.
fn is_unrelated(one: u32, other: u32) -> bool {
    (one ^ other) >> 16 != 0 && (one ^ other) << 16 != 0
}

/// The values of Kafka's perf tests, and of the commands that stand in for them.
fn is_random_letters(value: &[u8]) -> bool {
    value.len() >= 2 * MIN_BYTES
        && value.iter().all(u8::is_ascii_uppercase)
        && (b'A'..=b'Z').filter(|it| value.contains(it)).count() >= 12
}

/// The value of a record that has no headers and at most a number as its key, like those of a load.
fn plain_value<'r>(record: &RecordView<'r>) -> Option<&'r [u8]> {
    let (mut headers, key) = (record.headers, record.key.unwrap_or_default());
    record.value.filter(|_| headers.next().is_none() && key.iter().all(u8::is_ascii_digit))
}

/// Random letters that are too few to be judged alone. Unlike words and codes, they never repeat.
fn is_new_short_value(value: &[u8], earlier: &mut BTreeSet<Vec<u8>>) -> bool {
    (8..2 * MIN_BYTES).contains(&value.len())
        && is_letters(value, value.len())
        && earlier.insert(value.to_vec())
}

/// Whether `value` consists of `length` capital letters.
pub(crate) fn is_letters(value: &[u8], length: usize) -> bool {
    value.len() == length && value.iter().all(u8::is_ascii_uppercase)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn is_stamped(value: impl Fn(u64) -> Vec<u8>) -> bool {
        let mut stamps = Stamps { written_max: 1_000_000, last: BTreeMap::new() };
        (1..9).all(|number| stamps.continues(&value(number)))
    }

    #[test]
    fn common_formats_are_not_taken_for_stamps() {
        let stamp =
            |sequence| Stamp { producer: 1, sequence, due: Duration::from_millis(sequence) };
        assert!(is_stamped(|it| stamp(it).encode(0x1234_5678).into()));
        assert!(!is_stamped(|_| stamp(1).encode(0x1234_5678).into()));
        assert!(!is_stamped(|it| format!("{{\"order\":{it},\"paid\":true}}").into()));
        assert!(!is_stamped(|it| u128::from(it).to_be_bytes().into()));
        assert!(!is_stamped(|it| u128::from(it).to_le_bytes().into()));
        assert!(!is_stamped(|it| u128::from(it + 0x1234_5678).to_le_bytes().into()));
        assert!(!is_stamped(|_| Vec::new()));
        assert!(!is_random_letters(&b"ACGT".repeat(20)));
        let mut earlier = BTreeSet::new();
        let values = ["QWJXKZPLMA", "AAPL", "DELIVERED", "DELIVERED"];
        let judged = values.map(|it| is_new_short_value(it.as_bytes(), &mut earlier));
        assert_eq!(judged, [true, false, true, false]);
    }
}
