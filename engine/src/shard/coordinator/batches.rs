//! From a coordinator's records to batches for its log.
//!
//! The records of one decision are one batch, unless that would be longer than
//! [`GROUP_BATCH_BYTES`]: then they are several, in order. None of them needs another: each says
//! all there is to say of its key. They are not compressed.

use smallvec::SmallVec;

use crate::{
    batch::{Accepted, BatchBuilder, BatchOptions, HEADER_BYTES, NewRecord},
    coordination::record::Record,
    group::record::{self, Stored},
    io::buf::Slice,
    limits::GROUP_BATCH_BYTES,
    meta::Image,
    types::TopicId,
};

/// The record header with the ID of the topic that an offset was committed for. By it, the next
/// coordinator tells offsets of a deleted topic from those of a new one with the same name.
pub(in crate::shard) const TOPIC_ID_HEADER: &[u8] = b"topic.id";

fn topic_of(record: &Record, image: &Image) -> Option<TopicId> {
    match record::parse(&record.key, None).ok().filter(|_| record.value.is_some())? {
        Stored::Offset { topic, .. } => image.topic(&topic).map(|topic| topic.id),
        _ => None,
    }
}

/// What is to be appended for one decision.
#[derive(Default)]
pub(in crate::shard) struct Batches {
    /// In their order; most decisions need one or none.
    pub(in crate::shard) all: SmallVec<[Accepted; 1]>,
    /// A record was longer than allowed, and is in none of them.
    pub(in crate::shard) is_short: bool,
}

impl Batches {
    /// The batches of `records`, written at `now_ms` (wall time). A record that alone would make
    /// one longer than `longest_bytes` is left out. With an `image`, offsets carry their topic IDs.
    pub(in crate::shard) fn of(
        records: &[Record],
        now_ms: i64,
        longest_bytes: usize,
        image: Option<&Image>,
    ) -> Self {
        let mut batches = Self::default();
        batches.add(records, &BatchOptions::default(), now_ms, longest_bytes, image);
        batches
    }

    /// Adds more batches as [`Batches::of`] does, with these `options`.
    pub(in crate::shard) fn add(
        &mut self,
        records: &[Record],
        options: &BatchOptions,
        now_ms: i64,
        longest_bytes: usize,
        image: Option<&Image>,
    ) {
        let mut builder = BatchBuilder::new();
        for record in records {
            let id = image.and_then(|image| topic_of(record, image));
            let header = id.as_ref().map(|id| (TOPIC_ID_HEADER, Some(&id.0[..])));
            let record = NewRecord {
                timestamp_ms: now_ms,
                key: Some(&record.key),
                value: record.value.as_deref(),
                headers: header.as_slice(),
            };
            if builder.size_with_bytes(&record) > GROUP_BATCH_BYTES {
                self.end(&mut builder, options);
            }
            if builder.size_with_bytes(&record) > longest_bytes {
                self.is_short = true;
                continue;
            }
            builder.push(&record).expect("a batch is far shorter than its format allows");
        }
        self.end(&mut builder, options);
    }

    /// Ends the batch that `builder` holds, if it has a record.
    fn end(&mut self, builder: &mut BatchBuilder, options: &BatchOptions) {
        if builder.is_empty() {
            return;
        }
        let mut bytes = Vec::new();
        let header = builder.finish(options, &mut bytes);
        let header = header.expect("there is a record, and nothing to compress");
        let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
        self.all.push(Accepted { header, payload });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{Records, record_bytes};

    fn record(key: u8, bytes: usize) -> Record {
        Record { key: vec![key], value: Some(vec![0; bytes]) }
    }

    /// The keys in each batch.
    fn keys(batches: &Batches) -> Vec<Vec<u8>> {
        let keys = batches.all.iter().map(|batch| {
            let bytes = record_bytes(&batch.header, &batch.payload, 0).expect("not compressed");
            let records = Records::new(&batch.header, &bytes);
            records.map(|record| record.expect("whole").key.expect("a key")[0]).collect()
        });
        keys.collect()
    }

    #[test]
    fn records_that_fit_are_one_batch_and_more_are_several_in_order() {
        assert!(Batches::of(&[], 1, 1 << 20, None).all.is_empty());
        let few = [record(1, 10), record(2, 10), Record { key: vec![3], value: None }];
        assert_eq!(keys(&Batches::of(&few, 1, 1 << 20, None)), [[1, 2, 3]]);
        let half = GROUP_BATCH_BYTES / 2 - 100;
        let many = [record(1, half), record(2, half), record(3, half), record(4, 2 * half + 1000)];
        let batches = Batches::of(&many, 1, usize::MAX, None);
        assert_eq!(keys(&batches), [&[1, 2][..], &[3], &[4]]);
        assert!(!batches.is_short);
    }

    #[test]
    fn a_record_that_is_too_long_goes_missing_alone() {
        let longest = 2 * GROUP_BATCH_BYTES;
        let batches =
            Batches::of(&[record(1, 1), record(2, longest), record(3, 1)], 1, longest, None);
        assert_eq!(keys(&batches), [[1], [3]]);
        assert!(batches.is_short);
    }
}
