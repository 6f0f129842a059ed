//! Picks the records that are locked for this consumer out of the whole batches of a response.

use std::sync::Arc;

use super::acknowledgements::{Acknowledgement, GAP, Run};
use crate::{
    consumer::{Fetched, RecordView},
    error::Result,
    wire::typed::share_fetch::response::AcquiredRecords,
};

/// One partition's part of a ShareFetch response.
#[derive(Debug)]
pub(super) struct Acquired {
    batches: Fetched,
    locked: Vec<AcquiredRecords>,
}

impl Acquired {
    pub(super) fn new(batches: Fetched, mut locked: Vec<AcquiredRecords>) -> Self {
        locked.retain(|it| (0..=it.last_offset).contains(&it.first_offset));
        locked.sort_by_key(|it| it.first_offset);
        Self { batches, locked }
    }

    pub(super) fn topic(&self) -> Arc<str> {
        self.batches.topic.clone()
    }

    /// Calls `visit` with each locked record and its delivery count. Returns the acknowledgements
    /// for the other locked offsets, and the error of a corrupt batch. If there is one, those
    /// offsets may hold records, so they are released and not reported as gaps.
    pub(super) fn read(
        mut self,
        visit: &mut dyn FnMut(&RecordView<'_>, i16),
    ) -> (Vec<Run>, Result<()>) {
        let (mut unseen, mut result) = (Vec::new(), Ok(()));
        let mut locked = self.locked.into_iter().peekable();
        let mut select = |record: &RecordView<'_>| {
            while let Some(passed) = locked.next_if(|it| it.last_offset < record.offset) {
                unseen.push((passed.first_offset, passed.last_offset));
            }
            if let Some(range) = locked.peek_mut().filter(|it| it.first_offset <= record.offset) {
                if range.first_offset < record.offset {
                    unseen.push((range.first_offset, record.offset - 1));
                }
                range.first_offset = record.offset.saturating_add(1);
                visit(record, range.delivery_count);
            }
        };
        while let Some(read) = self.batches.next_batch(0, &mut select).transpose() {
            if let Err(error) = read {
                self.batches.skip_batch();
                result = Err(error);
            }
        }
        unseen.extend(locked.map(|it| (it.first_offset, it.last_offset)));
        unseen.retain(|(first, last)| first <= last);
        let code = if result.is_ok() { GAP } else { Acknowledgement::Release as i8 };
        (unseen.into_iter().map(|(first, last)| Run { first, last, code }).collect(), result)
    }
}

#[cfg(test)]
mod tests {
    use millrace_base::{
        batch::{BatchBuilder, BatchOptions, NewRecord},
        io::buf::Slice,
    };

    use super::*;

    /// Reads a batch of the offsets 0 to 3, whose last byte is changed by `flip`.
    fn read(flip: u8, locked: &[(i64, i64)]) -> (Vec<i64>, Vec<Run>, bool) {
        let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
        for _ in 0..4 {
            let record = NewRecord { timestamp_ms: 0, key: None, value: None, headers: &[] };
            builder.push(&record).expect("small");
        }
        builder.finish(&BatchOptions::default(), &mut bytes).expect("a batch");
        *bytes.last_mut().expect("a batch") ^= flip;
        let range = |offsets: &(i64, i64)| {
            let mut range = AcquiredRecords::default();
            (range.first_offset, range.last_offset) = *offsets;
            range
        };
        let batches = Fetched::new("t".into(), 0, Slice::copy_of(&bytes).into(), true, Vec::new());
        let mut seen = Vec::new();
        let acquired = Acquired::new(batches, locked.iter().map(range).collect());
        let (runs, result) = acquired.read(&mut |record, _| seen.push(record.offset));
        (seen, runs, result.is_ok())
    }

    #[test]
    fn only_locked_records_are_shown_and_a_gap_of_any_size_is_one_run() {
        let gap = Run { first: 4, last: i64::MAX, code: GAP };
        assert_eq!(read(0, &[(3, i64::MAX), (1, 1), (i64::MIN, 0)]), (vec![1, 3], vec![gap], true));
    }

    #[test]
    fn a_corrupt_batch_is_released() {
        let released = Run { first: 0, last: 3, code: Acknowledgement::Release as i8 };
        assert_eq!(read(1, &[(0, 3)]), (Vec::new(), vec![released], false));
    }
}
