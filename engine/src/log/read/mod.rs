//! Reads batches from the tail or the record cache if the offset is there, and from the segment
//! file otherwise.
//!
//! A read returns whole batches, starting with the one that holds the offset, and at least one if
//! any is readable. Batches are never copied or decoded. Invariant: no offset at or after `up_to`
//! is returned.

pub(crate) mod cache_check;
pub(crate) mod cold;
mod extent;
pub(crate) mod order;
pub(crate) mod parallel;
pub(crate) mod prefetch;
mod seek;
pub(crate) mod timestamps;
pub(crate) mod unreadable;
mod walk;

use crate::{
    io::{Env, buf::Chain, scheduler::IoClass},
    log::state::{Shared, State},
    types::Offset,
};

/// The answer to a read.
#[derive(Debug)]
pub enum Read {
    /// Whole batches from memory.
    Ready(Chain),
    /// The bytes are on disk: await [`crate::log::Log::read_cold`].
    Cold(ColdRead),
    /// Nothing to read yet at this offset.
    Empty,
    /// The offset is not in the log.
    OutOfRange,
}

/// A read that needs the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ColdRead {
    from: Offset,
    max_bytes: usize,
    up_to: Offset,
    is_strict: bool,
    enough: Offset,
    /// Whether the reader is likely to go on, so that reading ahead pays.
    may_continue: bool,
    class: IoClass,
}

impl ColdRead {
    /// A strict read returns nothing from disk if its first batch exceeds the size limit, or if
    /// memory or time runs out before it has that batch.
    pub(crate) fn strict_if(self, is_strict: bool) -> Self {
        Self { is_strict, ..self }
    }

    pub(crate) fn is_strict(self) -> bool {
        self.is_strict
    }

    /// Lets the read end once it has the records before offset `enough`.
    pub(crate) fn enough_at(self, enough: Offset) -> Self {
        Self { enough, ..self }
    }

    /// Schedules the read in another class than that of consumers.
    pub(crate) fn in_class(self, class: IoClass) -> Self {
        Self { class, ..self }
    }

    /// Reads nothing ahead, for a search that ends after a few reads.
    fn without_read_ahead(self) -> Self {
        Self { may_continue: false, ..self }
    }

    /// The offset before which the read ends.
    pub(crate) fn end(self) -> Offset {
        self.up_to
    }
}

/// Reads whole batches from `from` on that end at or before `up_to`.
pub(crate) fn read<E: Env>(
    shared: &Shared<E>,
    from: Offset,
    max_bytes: usize,
    up_to: Offset,
) -> Read {
    let read = match read_tail(shared, from, max_bytes, up_to) {
        Read::Cold(cold) => read_cached(shared, cold).map_or(Read::Cold(cold), Read::Ready),
        other => other,
    };
    if let (Read::Ready(_) | Read::Empty, Some(cache)) = (&read, shared.volume.record_cache()) {
        cache.note_reader(shared.key, from);
    }
    read
}

/// As [`read`], but everything before the tail is a cold read, even if it is in the record cache.
pub(crate) fn read_tail<E: Env>(
    shared: &Shared<E>,
    from: Offset,
    max_bytes: usize,
    up_to: Offset,
) -> Read {
    let state = shared.state.borrow();
    if from < state.offsets.log_start() || from > state.offsets.log_end() {
        return Read::OutOfRange;
    }
    let up_to = up_to.min(state.offsets.log_end());
    if from >= up_to {
        return Read::Empty;
    }
    if state.tail.first_offset().is_none_or(|first| from < first) {
        let up_to = up_to.min(state.writer.end());
        return if from < up_to {
            Read::Cold(ColdRead {
                from,
                max_bytes,
                up_to,
                is_strict: false,
                enough: Offset(i64::MAX),
                may_continue: true,
                class: IoClass::Read,
            })
        } else {
            Read::Empty
        };
    }
    let start = state.tail.locate(from);
    let end = state.tail.limit(start, max_bytes, up_to);
    if end == start {
        return Read::Empty;
    }
    let batches = state.tail.chain(start, end);
    shared.volume.read_counts().hit(&batches);
    Read::Ready(batches)
}

fn read_cached<E: Env>(shared: &Shared<E>, read: ColdRead) -> Option<Chain> {
    let cache = shared.volume.record_cache()?;
    let batches = cache.read(shared.key, read.from, read.max_bytes, read.up_to)?;
    shared.volume.read_counts().hit(&batches);
    Some(batches)
}

/// Bytes from `from` to `up_to`. It is exact in the tail and for a sequential reader, and otherwise
/// an estimate from the index entries in memory.
pub(crate) fn bytes_between<E: Env>(shared: &Shared<E>, from: Offset, up_to: Offset) -> usize {
    let state = shared.state.borrow();
    let up_to = up_to.min(state.offsets.log_end());
    if from >= up_to {
        return 0;
    }
    let index_of =
        |offset| state.segments.partition_point(|it| it.base <= offset).saturating_sub(1);
    let passed = state.segments.range(index_of(from)..index_of(up_to));
    let passed_bytes: u64 = passed.map(|segment| segment.size).sum();
    let bytes = (passed_bytes + position(&state, up_to)).saturating_sub(position(&state, from));
    // At least one batch lies between.
    usize::try_from(bytes).unwrap_or(usize::MAX).max(1)
}

/// The position of `offset` in its segment, roughly.
fn position<E: Env>(state: &State<E>, offset: Offset) -> u64 {
    let Some(segment) = state.segment_at(offset) else { return 0 };
    if offset >= segment.end {
        return segment.size;
    }
    if state.tail.first_offset().is_some_and(|first| offset >= first) {
        return state.tail.locate(offset) - segment.origin;
    }
    state.recent_reads.position(segment, offset).unwrap_or_else(|| {
        segment.indexes().estimate_position(segment.base..segment.end, segment.size, offset)
    })
}
