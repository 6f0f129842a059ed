//! Cold reads: reads from a segment file of batches that have left the tail.
//!
//! The bytes go from disk into pooled buffers and are returned unchanged, after their checksums are
//! verified. An invalid header or a wrong checksum is a `Corrupt` error and is logged. The batch is
//! neither served nor skipped, and nothing is repaired here.

use std::{io, rc::Rc};

use super::{
    ColdRead, bytes_between,
    extent::Extent,
    prefetch, read_cached,
    seek::source,
    unreadable,
    walk::{Walk, has_given_up},
};
use crate::{
    error::{Error, Kind, Result},
    io::{Disk, Env, OpenMode, buf::Chain},
    limits::{BATCH_SHARE, PARALLEL_READ_BYTES, READ_CHUNK_BYTES},
    log::{
        format::{
            names::{LOG_SUFFIX, file_name},
            scan::REMEDY,
        },
        state::{
            FileOf, PathGuard, Shared,
            volume::{cache::Cached, read_ahead::LastRead, record_cache::RecordCache},
        },
    },
    types::Offset,
};

/// Whole batches from the one that holds `read.from` on. Empty also when memory is short: nothing
/// now, and the reader asks again.
pub(crate) async fn read_cold<E: Env>(shared: &Rc<Shared<E>>, read: ColdRead) -> Result<Chain> {
    let _turn = match shared.volume.record_cache() {
        Some(cache) => Some(cache.take_turn(shared.key, read.from).await),
        None => None,
    };
    if let Some(batches) = read_cached(shared, read) {
        return Ok(batches);
    }
    let ahead = shared.volume.read_ahead().peek(shared, read.from);
    if Extent::new(read, ahead.or(shared.state.borrow().last_seen)).is_refused() {
        return Ok(Chain::new());
    }
    let wanted_bytes = read.max_bytes.clamp(READ_CHUNK_BYTES, PARALLEL_READ_BYTES);
    if !shared.pool.leaves_reserve(wanted_bytes) {
        shared.volume.tail_budget().evict_for_read(wanted_bytes);
    }
    let chain = match read_segment(shared, read, shared.volume.record_cache()).await {
        Err(error) if error.kind() == Kind::Retry => Chain::new(),
        other => other?,
    };
    if let Some(cache) = shared.volume.record_cache().filter(|_| !chain.is_empty()) {
        cache.count_miss(chain.len(), bytes_between(shared, read.from, Offset(i64::MAX)));
    }
    Ok(chain)
}

/// As [`read_cold`], for who must know that nothing was read: `Retry` when memory is short, and
/// empty only where a gap in the offsets leaves nothing before `read.up_to`.
pub(crate) async fn read_or_retry<E: Env>(shared: &Rc<Shared<E>>, read: ColdRead) -> Result<Chain> {
    // The broker's own readers keep what they need.
    read_segment(shared, read, None).await
}

/// Reads from the disk, and adds the result to `cache`.
async fn read_segment<E: Env>(
    shared: &Rc<Shared<E>>,
    read: ColdRead,
    cache: Option<&RecordCache>,
) -> Result<Chain> {
    let mut from = read.from;
    let mut evicted = false;
    let (mut ahead, habit) = shared.volume.read_ahead().take(shared, from).unzip();
    loop {
        let source = source(shared, from, ahead.as_ref()).await;
        let Some(source) = source.inspect_err(|error| unreadable::note(shared, from, error))?
        else {
            return Err(deleted_error(shared, from));
        };
        let (base, generation) = (source.base, source.generation);
        let mut walk = Walk::new(shared, source, ColdRead { from, ..read }, ahead.take());
        let mut extent = Extent::new(read, shared.state.borrow().last_seen);
        let chain = match walk.collect(&mut extent, read.up_to).await {
            Ok(_) if shared.state.borrow().tasks.recycler.may_have_reused(base) => continue,
            Ok(chain) => chain,
            Err(error) if read.is_strict && has_given_up(&error) => return Ok(Chain::new()),
            Err(error) if is_out_of_memory(&error) && !evicted => {
                evicted = true;
                drop(walk);
                shared.volume.evict(read.max_bytes.max(READ_CHUNK_BYTES));
                continue;
            }
            // The file may have been cut, once another had its place.
            Err(_) if !is_current(shared, base, generation) => continue,
            Err(error) => {
                let error = read_error(shared, base, &error);
                report_if_too_large(shared, &walk, &error);
                report_corruption(shared, base, &error);
                unreadable::note(shared, from, &error);
                return Err(error);
            }
        };
        shared.state.borrow_mut().last_seen = extent.last();
        if !chain.is_empty() {
            shared.volume.read_counts().miss(&chain);
            if let Some(served) = walk.take_served() {
                shared.state.borrow_mut().recent_reads.add(served);
            }
            if let Some(cache) = cache.filter(|_| is_current(shared, base, generation)) {
                cache.add_read(shared.key, from, &chain);
            }
            if let Some((next, rest)) = walk.into_rest()
                && read.may_continue
                && !cache.is_some_and(|cache| cache.holds(shared.key, next))
            {
                let (bytes, ColdRead { max_bytes, class, .. }) = (chain.len(), read);
                prefetch::follow(shared, rest, LastRead { next, bytes, max_bytes, class, habit });
            }
            return Ok(chain);
        }
        // Unless its batch is too large, the offset lies in a gap at the end of the segment.
        match next_base(shared, base) {
            Some(next) if next < read.up_to && !extent.is_refused() => from = next,
            _ => return Ok(chain),
        }
    }
}

/// The error for an offset whose segment or whole log has been deleted.
fn deleted_error<E: Env>(shared: &Shared<E>, from: Offset) -> Error {
    let of_log = shared.failure().filter(|_| shared.state.borrow().status.is_deleted());
    of_log.unwrap_or_else(|| {
        let text = format!("{}: offset {from} has been deleted from the log", shared.dir.display());
        Error::new(Kind::Invalid, text)
    })
}

pub(crate) fn read_error<E: Env>(shared: &Rc<Shared<E>>, base: Offset, error: &io::Error) -> Error {
    let path = shared.dir.join(file_name(base, LOG_SUFFIX));
    if is_out_of_memory(error) {
        // No fault of the disk.
        return Error::new(Kind::Retry, format!("{}: {error}", path.display()));
    }
    Error::from_read(&path.display().to_string(), error)
}

/// Tells the operator of corruption, or of a device that does not give the bytes, once for a
/// segment: its readers come again and again.
fn report_corruption<E: Env>(shared: &Shared<E>, base: Offset, error: &Error) {
    if error.kind() != Kind::Corrupt && !error.is_final() {
        return;
    }
    let mut state = shared.state.borrow_mut();
    let Some(segment) = state.segment(base) else { return };
    if segment.note_corruption() {
        crate::notice!(error: "millrace: {error}; these records cannot be served; {REMEDY}");
    }
}

/// Tells the operator of a batch that was stored with a larger budget of buffers, and has found too
/// few of them. Its readers try again and again, so each volume logs only the first such batch.
fn report_if_too_large<E: Env>(shared: &Shared<E>, walk: &Walk<'_, E>, error: &Error) {
    let Some(batch) = walk.first_header().filter(|_| error.kind() == Kind::Retry) else { return };
    let (dir, offset, bytes) = (shared.dir.display(), batch.base_offset, batch.size_bytes());
    let needed_bytes = bytes.saturating_mul(BATCH_SHARE);
    if needed_bytes > shared.pool.full_budget_bytes() && shared.volume.note_too_large_batch() {
        crate::notice!(
            error: "millrace: {dir}: the {bytes} bytes of the batch at offset {offset} do not fit \
             into the buffers, so consumers, followers and elections wait for it; raise \
             millrace.buffer.bytes to at least {needed_bytes}"
        );
    }
}

pub(crate) fn next_base<E: Env>(shared: &Rc<Shared<E>>, base: Offset) -> Option<Offset> {
    let state = shared.state.borrow();
    let next = state.segments.partition_point(|segment| segment.base <= base);
    state.segments.get(next).map(|segment| segment.base)
}

/// Whether the segment is in the log, and not another of its base. None is in a deleted log.
pub(crate) fn is_current<E: Env>(shared: &Shared<E>, base: Offset, generation: u64) -> bool {
    let mut state = shared.state.borrow_mut();
    !state.status.is_deleted()
        && state.segment(base).is_some_and(|segment| segment.generation == generation)
}

/// The segment's file, opened if need be; `None` when the segment is gone, or is another one by
/// now.
pub(crate) async fn open_file<E: Env>(
    shared: &Rc<Shared<E>>,
    base: Offset,
) -> Result<Option<Rc<FileOf<E>>>> {
    let generation = match shared.state.borrow_mut().segment(base) {
        None => return Ok(None),
        Some(segment) => {
            if let Some(file) = &segment.file {
                return Ok(Some(file.clone()));
            }
            segment.generation
        }
    };
    // A deletion does not wait for readers, but for the opening of a file by its name.
    let Some(_paths) = PathGuard::begin(shared) else { return Ok(None) };
    let path = shared.dir.join(file_name(base, LOG_SUFFIX));
    let opened = shared.disk().open(&path, OpenMode::Read).await;
    if !is_current(shared, base, generation) {
        return Ok(None);
    }
    let file = Rc::new(opened.map_err(|error| read_error(shared, base, &error))?);
    let mut state = shared.state.borrow_mut();
    if let Some(segment) = state.segment(base).filter(|segment| segment.is_sealed()) {
        segment.file.get_or_insert_with(|| file.clone());
        // The cache may evict from this log.
        drop(state);
        shared.volume.cache().note(shared, base, Cached::File);
    }
    Ok(Some(file))
}

/// Whether it was the shard's buffers that did not suffice.
fn is_out_of_memory(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::OutOfMemory
}
