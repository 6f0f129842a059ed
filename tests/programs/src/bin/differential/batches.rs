//! Record batches: made for requests, and taken apart in answers, so that a difference between two
//! of them has a name.

use millrace_engine::batch::{BatchBuilder, BatchOptions, NewRecord};

use crate::value::Value;

/// The time of each record, in ms since 1970: as small as none that a broker gives itself.
pub(crate) const TIME_MS: i64 = 1_000;

/// The fields of a batch's header (KIP-98) with their widths in bytes.
const HEADER: [(&str, usize); 13] = [
    ("base_offset", 8),
    ("batch_length", 4),
    ("partition_leader_epoch", 4),
    ("magic", 1),
    ("crc", 4),
    ("attributes", 2),
    ("last_offset_delta", 4),
    ("base_timestamp", 8),
    ("max_timestamp", 8),
    ("producer_id", 8),
    ("producer_epoch", 2),
    ("base_sequence", 4),
    ("record_count", 4),
];

/// Where the checksum is, and where what it covers begins.
const CRC_AT: usize = 17;
const COVERED_FROM: usize = 21;

/// Bytes of a batch that its length does not count.
const LENGTH_PREFIX_BYTES: usize = 12;

/// A batch of one record without a key.
pub(crate) fn one(value: &str) -> Vec<u8> {
    with(&[(None, TIME_MS)], value, &BatchOptions::default())
}

/// A batch of records with these keys and times, all of the same value.
///
/// # Panics
/// There is no record.
pub(crate) fn with(
    records: &[(Option<&str>, i64)],
    value: &str,
    options: &BatchOptions,
) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    for (key, timestamp_ms) in records {
        let (key, value) = (key.map(str::as_bytes), Some(value.as_bytes()));
        let record = NewRecord { timestamp_ms: *timestamp_ms, key, value, headers: &[] };
        builder.push(&record).expect("a small record");
    }
    let mut batch = Vec::new();
    builder.finish(options, &mut batch).expect("a small batch");
    batch
}

/// Writes bytes over a batch and makes its checksum right again.
pub(crate) fn overwrite(batch: &mut [u8], at: usize, bytes: &[u8]) {
    batch[at..at + bytes.len()].copy_from_slice(bytes);
    let crc = crc32c::crc32c(&batch[COVERED_FROM..]).to_be_bytes();
    batch[CRC_AT..COVERED_FROM].copy_from_slice(&crc);
}

/// The batches of an answer. What is cut off at its end is told by its length.
pub(crate) fn taken_apart(mut bytes: &[u8]) -> Value {
    let mut batches = Vec::new();
    while !bytes.is_empty() {
        let length = bytes.get(8..LENGTH_PREFIX_BYTES).map_or(0, number);
        let length = LENGTH_PREFIX_BYTES.saturating_add(usize::try_from(length).unwrap_or(0));
        let Some((batch, rest)) = bytes.split_at_checked(length).filter(|_| length >= header())
        else {
            let left = Value::Word(bytes.len().to_string());
            batches.push(Value::Fields(vec![("cut_off_after_bytes".to_owned(), left)]));
            break;
        };
        batches.push(one_taken_apart(batch));
        bytes = rest;
    }
    Value::List(batches)
}

fn header() -> usize {
    HEADER.iter().map(|(_, width)| width).sum()
}

fn one_taken_apart(batch: &[u8]) -> Value {
    let mut fields = Vec::new();
    let mut at = 0;
    for (name, width) in HEADER {
        let bytes = &batch[at..at + width];
        let value = match name {
            // It covers ids and times that each broker has of its own: it is right, or not.
            "crc" => (bytes == crc32c::crc32c(&batch[COVERED_FROM..]).to_be_bytes()).to_string(),
            _ => number(bytes).to_string(),
        };
        fields.push((name.to_owned(), Value::Word(value)));
        at += width;
    }
    fields.push(("content".to_owned(), Value::Bytes(batch[at..].to_vec())));
    Value::Fields(fields)
}

/// A big-endian number of up to eight bytes, with its sign.
fn number(bytes: &[u8]) -> i64 {
    let unused_bits = 64 - 8 * bytes.len();
    let value = bytes.iter().fold(0_i64, |value, byte| (value << 8) | i64::from(*byte));
    (value << unused_bits) >> unused_bits
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(batch: &Value, name: &str) -> String {
        batch.field(name).expect("a field of the header").to_string()
    }

    #[test]
    fn a_batch_is_taken_apart_and_what_is_cut_off_is_told() {
        let mut bytes = with(&[(Some("k"), 5), (None, 9)], "v", &BatchOptions::default());
        overwrite(&mut bytes, 23, &7_i32.to_be_bytes());
        let whole = bytes.len();
        bytes.extend(one("next"));
        bytes.truncate(whole + 20);
        let Value::List(batches) = taken_apart(&bytes) else { panic!("a list") };
        let [first, rest] = &batches[..] else { panic!("two: {batches:?}") };
        for (name, expected) in [
            ("magic", "2"),
            ("crc", "true"),
            ("last_offset_delta", "7"),
            ("max_timestamp", "9"),
            ("producer_id", "-1"),
            ("record_count", "2"),
        ] {
            assert_eq!(field(first, name), expected, "{name}");
        }
        assert_eq!(rest.to_string(), "{cut_off_after_bytes: 20}");
        bytes[whole - 1] ^= 1;
        let Value::List(batches) = taken_apart(&bytes) else { panic!("a list") };
        assert_eq!(field(&batches[0], "crc"), "false");
    }
}
