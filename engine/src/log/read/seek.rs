//! Finds the file and the position at which a cold read begins.
//!
//! A sequential reader begins where it stopped, or at the start of a segment. Only a seek loads the
//! indexes of a sealed segment.

use std::rc::Rc;

use super::{
    cold::{is_current, open_file, read_error},
    order::Order,
};
use crate::{
    error::Result,
    io::{Env, scheduler::IoClass},
    log::{
        format::{
            index::Indexes,
            scan::DenseFrom,
            seal_record::{SealRecord, load_indexes},
        },
        recovery::reindex::{self, IndexBuilder},
        state::{
            FileOf, PathGuard, Shared, State,
            segment::Segment,
            volume::{cache::Cached, read_ahead::Prefetched},
        },
    },
    types::Offset,
};

/// A segment as a reader needs it.
pub(super) struct Source<F> {
    pub(super) file: Rc<F>,
    pub(super) base: Offset,
    pub(super) generation: u64,
    pub(super) size: u64,
    pub(super) position: u64,
    /// That of the batches from `position` on.
    pub(super) order: Order,
}

/// The file that holds `offset` and where in it to start; `None` if it was deleted. It tries again
/// if compaction has replaced the segment meanwhile.
pub(super) async fn source<E: Env>(
    shared: &Rc<Shared<E>>,
    offset: Offset,
    ahead: Option<&Prefetched>,
) -> Result<Option<Source<FileOf<E>>>> {
    loop {
        let (base, generation, known) = {
            let state = shared.state.borrow();
            let segment = state.segment_at(offset).filter(|_| !state.status.is_deleted());
            let Some(segment) = segment else { return Ok(None) };
            (segment.base, segment.generation, known_position(&state, segment, offset, ahead))
        };
        let Some(file) = open_file(shared, base).await? else { continue };
        if known.is_none() && !cache_indexes(shared, base).await? {
            continue;
        }
        let state = shared.state.borrow();
        let same = |it: &&Segment<FileOf<E>>| (it.base, it.generation) == (base, generation);
        let Some(segment) = state.segment_at(base).filter(same) else { continue };
        let (size, end) = state.written_part(segment);
        let start = segment.indexes().batch_before(base, offset);
        let mut order = Order::new(offset, base..end, DenseFrom(state.dense_from), start);
        if offset < state.dense_from {
            let cached = segment.cached_indexes().cloned();
            order.compare_with(cached.unwrap_or_else(|| Rc::new(segment.indexes().clone())));
        }
        let position = match known {
            Some((first, position)) => {
                order.begin_at(first, position);
                position
            }
            None => start.map_or(0, |batch| batch.position),
        };
        return Ok(Some(Source { file, base, generation, size, position, order }));
    }
}

/// The offset and the file position from which a walk finds `offset`, if that takes no index.
fn known_position<E: Env>(
    state: &State<E>,
    segment: &Segment<FileOf<E>>,
    offset: Offset,
    ahead: Option<&Prefetched>,
) -> Option<(Offset, u64)> {
    let ahead = ahead.filter(|it| (it.base, it.generation) == (segment.base, segment.generation));
    // A segment that may have gaps loads its index once, to check the offsets of its batches.
    let first = (offset == segment.base && offset >= state.dense_from).then_some(0);
    let recent = &state.recent_reads;
    let exact = ahead.map(|it| it.position).or(first).or_else(|| recent.position(segment, offset));
    exact.map(|position| (offset, position)).or_else(|| recent.start_before(segment, offset))
}

/// Loads the indexes of a sealed segment, or rebuilds them if they are corrupt. They then are in
/// [`Segment::indexes`] until the next await. Returns `false` if the segment is gone or replaced.
pub(super) async fn cache_indexes<E: Env>(shared: &Rc<Shared<E>>, base: Offset) -> Result<bool> {
    let (record, generation) = match shared.state.borrow_mut().segment(base) {
        None => return Ok(false),
        Some(it) if !it.is_sealed() || it.cached_indexes().is_some() => return Ok(true),
        Some(it) => (it.seal().expect("a sealed segment has its record"), it.generation),
    };
    let loaded = load_or_rebuild(shared, &record).await;
    if !is_current(shared, base, generation) {
        return Ok(false);
    }
    let Some(indexes) = loaded? else { return Ok(false) };
    // This comes first, because it may evict an older entry of the same segment.
    shared.volume.cache().note(shared, base, Cached::Indexes(indexes.held_bytes()));
    let mut state = shared.state.borrow_mut();
    state.segment(base).expect("it is current").cache_indexes(Rc::new(indexes));
    Ok(true)
}

async fn load_or_rebuild<E: Env>(
    shared: &Rc<Shared<E>>,
    record: &SealRecord,
) -> Result<Option<Indexes>> {
    let Some(paths) = PathGuard::begin(shared) else { return Ok(None) };
    let loaded = load_indexes(shared.disk(), &shared.dir, record).await;
    drop(paths);
    match loaded.map_err(|error| read_error(shared, record.base, &error))? {
        Some(indexes) => Ok(Some(indexes)),
        None => {
            reindex::note(shared, record.base);
            rebuild(shared, record).await
        }
    }
}

/// The indexes of a sealed segment by a walk over its headers.
async fn rebuild<E: Env>(shared: &Rc<Shared<E>>, record: &SealRecord) -> Result<Option<Indexes>> {
    let Some(file) = open_file(shared, record.base).await? else { return Ok(None) };
    let mut builder =
        IndexBuilder::new(file.scheduled(IoClass::Read), *record, &shared.state.borrow());
    loop {
        let header = builder.scanner.next_header().await;
        if !builder.add(header.map_err(|error| read_error(shared, record.base, &error))?) {
            return Ok(Some(builder.into_indexes()));
        }
    }
}
