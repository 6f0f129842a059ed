//! The index of a log's aborted transactions.
//!
//! Readers, snapshots and uploads keep clones of it while the log goes on. Clones share chunks of
//! entries, so a change copies one chunk and the list of chunks.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use crate::{
    batch::{self, Header},
    io::buf::Chain,
    limits::ABORTED_CHUNK_ENTRIES,
    types::{Offset, ProducerId},
};

/// One entry of the aborted-transaction index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Aborted {
    pub(crate) producer: ProducerId,
    pub(crate) first_offset: Offset,
    pub(crate) marker_offset: Offset,
    /// No transaction that was aborted later begins before this offset.
    pub(crate) stable_offset: Offset,
}

/// One or more consecutive entries.
#[derive(Clone, Debug)]
struct Chunk {
    entries: Arc<Vec<Aborted>>,
    /// None of them begins before this offset. A search needs it to skip the chunk, because one
    /// long transaction holds back the stable offsets of all that end meanwhile.
    first_offset: Offset,
}

impl Chunk {
    fn count_before(&self, offset: Offset) -> usize {
        self.entries.partition_point(|it| it.marker_offset < offset)
    }
}

/// The aborted transactions of a log at one moment, ordered by their markers. A clone is cheap.
#[derive(Clone, Debug, Default)]
pub(crate) struct AbortedIndex(Option<Arc<Vec<Chunk>>>);

impl AbortedIndex {
    pub(crate) fn of(entries: Vec<Aborted>) -> Self {
        let mut index = Self::default();
        entries.into_iter().for_each(|entry| index.push(entry));
        index
    }

    fn chunks(&self) -> &[Chunk] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    /// The chunks that have a marker at or after `offset`.
    fn chunks_from(&self, offset: Offset) -> &[Chunk] {
        let is_before = |it: &Chunk| it.entries.last().is_some_and(|it| it.marker_offset < offset);
        &self.chunks()[self.chunks().partition_point(is_before)..]
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &Aborted> {
        self.chunks().iter().flat_map(|chunk| chunk.entries.iter())
    }

    pub(crate) fn count(&self) -> usize {
        match self.chunks() {
            [] => 0,
            [only] => only.entries.len(),
            [first, full @ .., last] => {
                first.entries.len() + full.len() * ABORTED_CHUNK_ENTRIES + last.entries.len()
            }
        }
    }

    /// Adds a transaction whose marker follows all others.
    pub(super) fn push(&mut self, entry: Aborted) {
        assert!(entry.first_offset < entry.marker_offset, "a marker follows its transaction");
        let (chunks, first_offset) =
            (Arc::make_mut(self.0.get_or_insert_default()), entry.first_offset);
        match chunks.last_mut().filter(|last| last.entries.len() < ABORTED_CHUNK_ENTRIES) {
            Some(last) => {
                last.first_offset = last.first_offset.min(first_offset);
                let entries = Arc::make_mut(&mut last.entries);
                entries.push(entry);
                if entries.len() == ABORTED_CHUNK_ENTRIES {
                    entries.shrink_to_fit();
                }
            }
            None => chunks.push(Chunk { entries: Arc::new(vec![entry]), first_offset }),
        }
    }

    /// Drops the transactions whose markers lie before `offset`.
    pub(super) fn forget_before(&mut self, offset: Offset) {
        if self.entries().next().is_none_or(|oldest| oldest.marker_offset >= offset) {
            return;
        }
        let mut kept = self.chunks_from(offset).to_vec();
        if let Some(first) = kept.first_mut() {
            first.entries = Arc::new(first.entries[first.count_before(offset)..].to_vec());
            assert!(!first.entries.is_empty(), "a search relies on each chunk's last entry");
        }
        self.0 = (!kept.is_empty()).then(|| Arc::new(kept));
    }

    /// The transactions that begin before the end of `offsets`, and end at or after its start.
    pub(crate) fn overlapping(&self, offsets: Range<Offset>) -> impl Iterator<Item = &Aborted> {
        let (Range { start, end }, mut is_over) = (offsets, false);
        let chunks = self.chunks_from(start).iter().filter(move |it| it.first_offset < end);
        chunks
            .flat_map(move |chunk| &chunk.entries[chunk.count_before(start)..])
            .take_while(move |it| !std::mem::replace(&mut is_over, it.stable_offset >= end))
            .filter(move |it| it.first_offset < end)
    }

    /// Whether the batch with this header belongs to an aborted transaction.
    pub(crate) fn contains(&self, header: &Header) -> bool {
        let offsets = header.base_offset..header.base_offset.plus(1);
        header.is_transactional()
            && self.overlapping(offsets).any(|it| it.producer == header.producer_id)
    }

    /// The producer and the first offset of each aborted transaction that has a batch in `batches`.
    ///
    /// A consumer skips a producer's records until it reads the abort marker. So a transaction
    /// whose batches and marker compaction has removed must not be listed.
    pub(crate) fn within(&self, batches: &Chain) -> Vec<(ProducerId, Offset)> {
        let start = Header::from_chain(batches, 0).map(|first| first.base_offset);
        let Some(start) = start.filter(|it| !self.chunks_from(*it).is_empty()) else {
            return Vec::new();
        };
        let overlapping = self.overlapping(start..batch::end_of(batches).unwrap_or(start));
        let mut candidates: BTreeMap<_, _> =
            overlapping.map(|it| ((it.producer, it.first_offset), it.marker_offset)).collect();
        let (mut found, mut at) = (Vec::new(), 0);
        while !candidates.is_empty()
            && let Some(header) = Header::from_chain(batches, at)
        {
            at += header.size_bytes();
            let (producer, offset) = (header.producer_id, header.base_offset);
            let begun = candidates.range((producer, Offset(0))..=(producer, offset)).next_back();
            if let Some((&key, &marker_offset)) = begun
                && header.is_transactional()
                && header.record_count > 0
                && offset <= marker_offset
            {
                candidates.remove(&key);
                found.push(key);
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every 700th transaction is long.
    fn entry(number: i64) -> Aborted {
        let length = if number % 700 == 0 { 5_001 } else { 1 };
        Aborted {
            producer: ProducerId(number),
            first_offset: Offset((2 * number - length).max(0)),
            marker_offset: Offset(2 * number),
            stable_offset: Offset((1_400 * (number / 700 + 1) - 5_001).max(0)),
        }
    }

    #[test]
    fn it_matches_a_plain_list_while_it_grows_and_forgets() {
        let (mut index, mut list) = (AbortedIndex::default(), Vec::new());
        for (added, gone) in [(1..9, 6), (9..5_000, 2_054), (5_000..9_000, 9_001), (0..0, 18_000)] {
            added.clone().for_each(|number| index.push(entry(number)));
            list.extend(added.map(entry));
            index.forget_before(Offset(gone));
            list.retain(|it| it.marker_offset.0 >= gone);
            assert!(index.entries().eq(&list) && index.count() == list.len());
            for (start, length) in (0..18_000).step_by(37).zip([0, 1, 2_500].into_iter().cycle()) {
                let (start, end) = (Offset(start), Offset(start + length));
                let all =
                    list.iter().filter(|it| it.marker_offset >= start && it.first_offset < end);
                assert!(index.overlapping(start..end).eq(all), "{start} to {end}");
            }
        }
    }

    #[test]
    fn a_change_copies_one_chunk_while_a_reader_has_the_index() {
        let mut index = AbortedIndex::of((1..100_000).map(entry).collect());
        let reader = index.clone();
        index.push(entry(100_000));
        index.forget_before(Offset(10));
        let copied = index.chunks().iter().filter(|it| Arc::strong_count(&it.entries) == 1);
        assert_eq!((copied.count(), reader.count(), index.count()), (2, 99_999, 99_996));
    }
}
