//! Looks for set-aside records anywhere in a log. A producer that gets no acknowledgement sends
//! its records again, so they arrive at other offsets and perhaps in other batches.
//!
//! It does no I/O, and runs on the compute pool.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    hash::Hash,
};

use siphasher::sip128::{Hasher128, SipHasher13};

use crate::{
    batch::{Header, Marker, Record, for_each_record},
    limits::{DECOMPRESSED_BATCH_CAP_BYTES, SET_ASIDE_SEARCH_RECORDS},
    types::{LeaderEpoch, Offset},
};

/// A keyed hash, which clients cannot make collide.
type Digest = u128;

/// The records that have not been found yet.
pub(super) struct Search {
    hasher: SipHasher13,
    /// How many copies of each record are missing, by its key and its content.
    missing: BTreeMap<(Digest, Digest), usize>,
    /// Where the last wanted record of each key was written, if a later one replaces it.
    replaceable: BTreeMap<Digest, (LeaderEpoch, Offset)>,
    /// The keys that each producer's open transaction replaces if it commits.
    uncommitted: BTreeSet<(i64, Digest)>,
    first_offset: Offset,
}

impl Search {
    pub(super) fn new(secret: [u64; 2]) -> Self {
        let hasher = SipHasher13::new_with_keys(secret[0], secret[1]);
        let (missing, replaceable, uncommitted) = Default::default();
        Self { hasher, missing, replaceable, uncommitted, first_offset: Offset(i64::MAX) }
    }

    /// Where the wanted batches start. An equal record before that is not a copy.
    pub(super) fn first_offset(&self) -> Offset {
        self.first_offset
    }

    pub(super) fn is_complete(&self) -> bool {
        self.missing.is_empty()
    }

    /// Adds the records of `batches`. Markers are left out, because coordinators repeat them.
    pub(super) fn want(self, batches: &[u8], compactable_end: Offset) -> Option<Self> {
        self.visit(batches, |search, header, record| {
            search.first_offset = search.first_offset.min(header.base_offset);
            if header.is_control() {
                return;
            }
            let ((key, content), offset) = (search.digests(header, record), record.offset(header));
            *search.missing.entry((key, content)).or_default() += 1;
            match record.key.is_some() && offset < compactable_end {
                true => search.replaceable.insert(key, (header.partition_leader_epoch, offset)),
                false => search.replaceable.remove(&key),
            };
        })
    }

    /// Strikes out the records that these committed batches hold or replace.
    pub(super) fn look_in(self, batches: &[u8]) -> Option<Self> {
        self.visit(batches, |search, header, record| match header.is_control() {
            true => search.end_transaction(header.producer_id.0, Marker::of(record)),
            false => search.strike_out(header, record),
        })
    }

    fn strike_out(&mut self, header: &Header, record: &Record<'_>) {
        let (key, content) = self.digests(header, record);
        if let Entry::Occupied(mut copies) = self.missing.entry((key, content)) {
            assert!(*copies.get() > 0, "only missing records are listed");
            *copies.get_mut() -= 1;
            if *copies.get() == 0 {
                copies.remove();
            }
        }
        let place = (header.partition_leader_epoch, record.offset(header));
        if self.replaceable.get(&key).is_some_and(|last| *last < place) {
            match header.is_transactional() {
                true => _ = self.uncommitted.insert((header.producer_id.0, key)),
                false => self.replace(key),
            }
        }
    }

    fn end_transaction(&mut self, producer: i64, outcome: Option<Marker>) {
        let own = (producer, 0)..=(producer, Digest::MAX);
        let keys: Vec<_> = self.uncommitted.extract_if(own, |_| true).collect();
        if outcome == Some(Marker::Commit) {
            keys.into_iter().for_each(|(_, key)| self.replace(key));
        }
    }

    fn replace(&mut self, key: Digest) {
        self.replaceable.remove(&key);
        self.missing.extract_if((key, 0)..=(key, Digest::MAX), |_, _| true).for_each(drop);
    }

    /// The digests of a record's key and of all of it. A copy in another transaction may have
    /// another outcome, so it gets another digest.
    fn digests(&self, header: &Header, record: &Record<'_>) -> (Digest, Digest) {
        let mut hasher = self.hasher;
        record.key.hash(&mut hasher);
        let key = hasher.finish128().as_u128();
        let producer =
            header.is_transactional().then_some((header.producer_id.0, header.producer_epoch));
        // With LogAppendTime, only the producer's own timestamp is the same in a second copy.
        let timestamp_ms = header.base_timestamp_ms.wrapping_add(record.timestamp_delta_ms);
        (producer, timestamp_ms, record.value).hash(&mut hasher);
        record.headers.for_each(|pair| pair.hash(&mut hasher));
        (key, hasher.finish128().as_u128())
    }

    /// Returns `None` if a batch cannot be decoded, or if the search outgrows its limit.
    fn visit(
        mut self,
        mut batches: &[u8],
        take: impl Fn(&mut Self, &Header, &Record<'_>),
    ) -> Option<Self> {
        let fits =
            |it: &Self| it.missing.len().max(it.uncommitted.len()) <= SET_ASIDE_SEARCH_RECORDS;
        while !batches.is_empty() && fits(&self) {
            let batch = batches.split_off(..Header::from_prefix(batches)?.size_bytes())?;
            let each = |header: &Header, record: &Record<'_>| {
                take(&mut self, header, record);
                fits(&self)
            };
            for_each_record(batch, DECOMPRESSED_BATCH_CAP_BYTES, each).ok()?;
        }
        fits(&self).then_some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        batch::{BatchBuilder, BatchOptions, EndMarker, NewRecord},
        types::{ProducerId, ProducerIdAndEpoch},
    };

    const PRODUCER: ProducerIdAndEpoch = ProducerIdAndEpoch { id: ProducerId(7), epoch: 0 };

    /// A batch whose records each have one letter as their key, and the rest as their value.
    fn batch(offset: i64, records: &[&str], options: BatchOptions) -> Vec<u8> {
        let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
        for record in records {
            let (key, value) = record.as_bytes().split_at_checked(1).unzip();
            builder.push(&NewRecord { timestamp_ms: 1, key, value, headers: &[] }).expect("small");
        }
        let options = BatchOptions { base_offset: Offset(offset), ..options };
        builder.finish(&options, &mut bytes).expect("it has a record");
        bytes
    }

    fn plain(offset: i64, records: &[&str]) -> Vec<u8> {
        batch(offset, records, BatchOptions::default())
    }

    fn finds(wanted: &[&str], compactable_end: i64, log: &[Vec<u8>]) -> bool {
        let search = Search::new([1, 2]).want(&plain(10, wanted), Offset(compactable_end));
        search.and_then(|it| it.look_in(&log.concat())).is_some_and(|it| it.is_complete())
    }

    #[test]
    fn each_record_needs_a_copy_of_its_own_in_any_batch() {
        assert!(finds(&["a1", "b2"], 0, &[plain(10, &["b2", "c3"]), plain(12, &["a1"])]));
        assert!(!finds(&["a1", "a1"], 0, &[plain(20, &["a1"])]));
        assert!(!finds(&["a1"], 0, &[plain(20, &["a2", "b1"])]));
    }

    #[test]
    fn only_a_later_and_committed_record_replaces_a_key() {
        assert!(finds(&["a1", "a2"], 99, &[plain(20, &["a3"])]));
        assert!(!finds(&["a1", "a2"], 99, &[plain(10, &["a1"])]));
        assert!(!finds(&["a1", "a2"], 11, &[plain(20, &["a3"])]));
        for (outcome, is_found) in [(Marker::Commit, true), (Marker::Abort, false)] {
            let written = batch(20, &["a1"], BatchOptions::in_transaction(PRODUCER));
            let marker = EndMarker { outcome, coordinator_epoch: 0 }.batch(PRODUCER, 0);
            let log = [written, marker.header.encode().to_vec(), marker.payload.to_vec()];
            assert_eq!(finds(&["a1"], 99, &log), is_found);
            assert!(!finds(&["a1"], 99, &log[..1]));
        }
    }
}
