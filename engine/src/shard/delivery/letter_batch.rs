//! Builds a batch of dead letters with Kafka's headers (KIP-1191). It decompresses the source's
//! batches, so it runs on the compute pool.

use std::sync::Arc;

use super::log_reads::headers;
use crate::{
    batch::{BatchBuilder, BatchOptions, NewRecord, for_each_record},
    io::buf::Chain,
    limits::DECOMPRESSED_BATCH_CAP_BYTES,
    share::{Cause, DeadLetter},
};

/// What all letters of one batch have in common.
pub(super) struct Template {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    pub(super) group: Arc<str>,
    pub(super) timestamp_ms: i64,
    /// The largest batch that the dead-letter topic takes.
    pub(super) max_bytes: usize,
    /// Whether a letter has its record's key and value.
    pub(super) copies_records: bool,
}

/// A record's key and value.
type Contents<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

impl Template {
    /// A batch with as many of `letters` as fit, and the number that it settles, which is at least
    /// 1. A letter has its record's key and value if `source` has them and they fit.
    ///
    /// A lock covers the offsets that compaction has removed from a batch. They reach the delivery
    /// limit with their neighbours, but get no letter. The batch is empty if no letter is left.
    pub(super) fn build(&self, letters: &[DeadLetter], source: &Chain) -> (Vec<u8>, usize) {
        assert!(!letters.is_empty(), "a batch has a record");
        let (mut builder, mut rest, mut is_full) = (BatchBuilder::new(), letters, false);
        // Adds the letters up to `offset`, and returns the offset of the next one that may fit.
        // With `in_batch`, the offsets without `contents` are known to have no record.
        let mut add_up_to = |offset: i64, contents: Option<Contents<'_>>, in_batch: bool| {
            while let Some(letter) = rest.first().filter(|it| it.offset <= offset && !is_full) {
                let contents = contents.filter(|_| letter.offset == offset);
                if contents.is_some() || !in_batch || letter.cause == Cause::Rejected {
                    let contents = contents.filter(|_| self.copies_records).unwrap_or_default();
                    is_full = !self.add(&mut builder, letter, contents);
                }
                rest = &rest[usize::from(!is_full)..];
            }
            rest.first().filter(|_| !is_full).map(|it| it.offset)
        };
        for (at, header) in headers(source) {
            let next = add_up_to(header.base_offset.0 - 1, None, false);
            if next.is_some_and(|next| next <= header.last_offset().0) {
                let batch = source.sub(at..at + header.size_bytes()).to_vec();
                let read = for_each_record(&batch, DECOMPRESSED_BATCH_CAP_BYTES, |header, it| {
                    add_up_to(it.offset(header).0, Some((it.key, it.value)), true).is_some()
                });
                // A record that cannot be decoded gets a letter with only the headers.
                add_up_to(header.last_offset().0, None, read.is_ok());
            }
        }
        add_up_to(i64::MAX, None, false);
        let mut batch = Vec::new();
        if !builder.is_empty() {
            builder.finish(&BatchOptions::default(), &mut batch).expect("it has a letter");
        }
        (batch, letters.len() - rest.len())
    }

    /// Returns `false` if the letter must go into the next batch.
    fn add(&self, builder: &mut BatchBuilder, letter: &DeadLetter, contents: Contents<'_>) -> bool {
        let [partition, offset, count] =
            [self.partition.into(), letter.offset, letter.count.into()].map(|it| it.to_string());
        let message = match letter.cause {
            Cause::Rejected => "Offset rejected by client.",
            Cause::DeliveryLimit => "Offset delivery count exceeded the threshold.",
        };
        let headers = [
            ("__dlq.errors.topic", &*self.topic),
            ("__dlq.errors.partition", &*partition),
            ("__dlq.errors.offset", &*offset),
            ("__dlq.errors.group", &*self.group),
            ("__dlq.errors.delivery.count", &*count),
            ("__dlq.errors.message", message),
        ];
        let headers = &headers.map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
        let (key, value) = contents;
        let mut record = NewRecord { timestamp_ms: self.timestamp_ms, key, value, headers };
        if builder.size_with_bytes(&record) > self.max_bytes {
            if !builder.is_empty() {
                return false;
            }
            (record.key, record.value) = (None, None);
        }
        builder.push(&record).expect("a batch is far shorter than its format allows");
        true
    }
}
