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
    seek::{Source, source},
};
use crate::{
    batch::{HEADER_BYTES, Header, checksum},
    error::{Error, Kind, Result},
    io::{
        Disk, DiskFile, Env, OpenMode,
        buf::{Chain, Pool},
    },
    limits::{BATCH_SHARE, DIRECT_ALIGNMENT_BYTES, READ_CHUNK_BYTES},
    log::{
        format::{
            in_memory,
            names::{LOG_SUFFIX, file_name},
            scan::{self, REMEDY},
        },
        state::{
            FileOf, PathGuard, Shared,
            recent_reads::RecentRead,
            volume::{
                cache::Cached,
                read_ahead::{Prefetched, ReadPosition},
                record_cache::RecordCache,
            },
        },
    },
    types::Offset,
};

/// A seek skips small batches in reads of at least this size, so that it needs few of them.
const SKIP_READ_BYTES: usize = (64 << 10) - DIRECT_ALIGNMENT_BYTES;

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
    let chain = match read_segment(shared, read, shared.volume.record_cache()).await {
        Err(error) if error.kind() == Kind::Retry => Chain::new(),
        other => other?,
    };
    if let Some(cache) = shared.volume.record_cache().filter(|_| !chain.is_empty()) {
        cache.count_miss(chain.len(), bytes_between(shared, read.from, Offset(i64::MAX)));
    }
    if chain.len() >= READ_CHUNK_BYTES {
        // What was read ahead waits for nothing: the checksums of a whole fetch were compared in
        // one go.
        shared.env.yield_now().await;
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
    let mut ahead = shared.volume.read_ahead().take(shared, from).await;
    let is_sequential = ahead.is_some();
    loop {
        let Some(source) = source(shared, from, ahead.as_ref()).await? else {
            return Err(deleted_error(shared, from));
        };
        let (base, generation) = (source.base, source.generation);
        let mut walk = Walk::new(source, from, &shared.pool, ahead.take());
        let mut extent = Extent::new(read, shared.state.borrow().last_seen);
        let chain = match walk.collect(&mut extent, read.up_to).await {
            Ok(_) if shared.state.borrow().tasks.recycler.may_have_reused(base) => continue,
            Ok(chain) => chain,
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
                return Err(error);
            }
        };
        shared.state.borrow_mut().last_seen = extent.last();
        if !chain.is_empty() {
            shared.volume.read_counts().miss(&chain);
            if let Some(served) = walk.served.take() {
                shared.state.borrow_mut().recent_reads.add(served);
            }
            if let Some(cache) = cache.filter(|_| is_current(shared, base, generation)) {
                cache.add_read(shared.key, from, &chain);
            }
            if let Some((file, read_position)) = walk.read_position()
                && read.may_continue
                && !cache.is_some_and(|cache| cache.holds(shared.key, read_position.next))
            {
                prefetch::follow(shared, file, read_position, read.max_bytes, is_sequential);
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
fn report_if_too_large<E: Env>(shared: &Shared<E>, walk: &Walk<'_, FileOf<E>>, error: &Error) {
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

/// A batch that a walk has come to.
struct WalkedBatch {
    header: Header,
    bytes: usize,
    /// Offset behind it.
    next: Offset,
}

/// Where an answer ends.
#[derive(Clone, Copy)]
struct ResponseEnd {
    /// Where in the chain its last batch ends.
    end: usize,
    /// Offset behind it.
    next: Offset,
}

/// A walk over one segment's headers that keeps the bytes it read.
struct Walk<'a, F> {
    source: Source<F>,
    pool: &'a Pool,
    /// Offset in `chain` of the batch looked at.
    at: usize,
    /// What was read from `source.position` on.
    chain: Chain,
    from: Offset,
    /// The last batch stepped over, and its file position.
    passed: Option<(Header, u64)>,
    /// Where in `chain` the answer begins, once found.
    first: Option<usize>,
    /// Where those batches of the answer end that are in `chain` as a whole.
    whole: usize,
    /// Where the answer ends; `None` when memory was short.
    reached: Option<ResponseEnd>,
    /// The same with the last batch, while the next one may say that its offsets are corrupt.
    doubtful: Option<ResponseEnd>,
    /// The response, once its checksums are verified.
    served: Option<RecentRead>,
}

impl<'a, F: DiskFile> Walk<'a, F> {
    /// A walk from the position of `source`, with the bytes that were read `ahead` from there.
    fn new(source: Source<F>, from: Offset, pool: &'a Pool, ahead: Option<Prefetched>) -> Self {
        let ahead = ahead.filter(|it| (it.base, it.generation) == (source.base, source.generation));
        let chain = ahead.map_or_else(Chain::new, |ahead| ahead.bytes);
        assert!(source.position <= source.size, "a walk starts within its segment");
        let (passed, first, whole, reached, doubtful) = (None, None, 0, None, None);
        Self {
            source,
            pool,
            at: 0,
            chain,
            from,
            passed,
            first,
            whole,
            reached,
            doubtful,
            served: None,
        }
    }

    /// Where a reader goes on, with the bytes read beyond the answer.
    fn read_position(self) -> Option<(Rc<F>, ReadPosition)> {
        let ResponseEnd { end, next } = self.reached?;
        let Source { file, base, generation, position, .. } = self.source;
        let rest = self.chain.sub(end.min(self.chain.len())..self.chain.len());
        let position = position + end as u64;
        Some((file, ReadPosition { base, generation, position, next, rest }))
    }

    /// Where memory is short or the file is corrupt, the whole batches before that are the answer,
    /// and who asks for the next one hears of it; only the first batch may go into the last quarter
    /// of the buffers.
    async fn collect(&mut self, extent: &mut Extent, up_to: Offset) -> io::Result<Chain> {
        let walked = self.walk(extent, up_to).await;
        let (Some(first), Some(ResponseEnd { mut end, .. })) = (self.first, self.reached) else {
            return walked.map(|()| Chain::new());
        };
        while self.chain.len() < end {
            match self.load(end - self.chain.len()).await {
                Ok(()) => {}
                Err(_) if self.has_one() => {
                    end = self.whole;
                    self.reached = None;
                }
                Err(error) => return Err(error),
            }
        }
        assert!(self.source.position + end as u64 <= self.source.size, "within the segment");
        self.intact_part(first, end)
    }

    /// The batches from `first` to `end` of the chain, or those before one with a wrong checksum.
    fn intact_part(&mut self, first: usize, end: usize) -> io::Result<Chain> {
        let (mut at, mut offsets) = (first, self.from..self.from);
        while at < end {
            let header = Header::from_chain(&self.chain, at).expect("it was walked over");
            let payload = self.chain.sub(at + HEADER_BYTES..at + header.size_bytes());
            let pieces = payload.slices().iter().map(|slice| &**slice);
            if header.crc != checksum(&header.encode(), pieces) {
                if at == first {
                    return Err(scan::wrong_checksum(&header, self.source.position + at as u64));
                }
                self.reached = None;
                break;
            }
            at += header.size_bytes();
            offsets = offsets.start.min(header.base_offset)..header.next_offset();
        }
        assert!(at <= end, "an answer ends with a batch");
        let Source { base, generation, position, .. } = self.source;
        let positions = position + first as u64..position + at as u64;
        self.served = Some(RecentRead { segment: (base, generation), offsets, positions });
        Ok(self.chain.sub(first..at))
    }

    /// Finds the batches that `extent` takes and that end at or before `up_to`.
    async fn walk(&mut self, extent: &mut Extent, up_to: Offset) -> io::Result<()> {
        while let Some(batch) = self.next(extent).await? {
            if self.first.is_none() && batch.next <= self.from {
                self.skip(&batch);
                continue;
            }
            if self.first.is_none() && batch.header.base_offset > self.from {
                self.check_passed().await?;
            }
            let first = *self.first.get_or_insert(self.at);
            let end = self.at + batch.bytes;
            let is_full = !extent.take(batch.bytes, batch.next);
            if is_full || batch.next > up_to {
                if self.reached.is_none() && !extent.is_refused() && !self.source.order.is_certain()
                {
                    // Nothing to answer, by offsets that may be corrupt.
                    self.at = end;
                    self.next(extent).await?;
                }
                break;
            }
            if self.at == first {
                self.pool.grow_for_batch(batch.bytes);
            }
            self.doubtful = Some(ResponseEnd { end, next: batch.next });
            self.at = end;
            if self.source.order.is_certain() {
                self.believe();
                if extent.is_complete() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// The last batch belongs to the answer.
    fn believe(&mut self) {
        let Some(reached) = self.doubtful.take() else { return };
        self.reached = Some(reached);
        if reached.end <= self.chain.len() {
            self.whole = reached.end;
        }
    }

    /// Steps over a batch before the one asked for, and forgets its bytes.
    fn skip(&mut self, batch: &WalkedBatch) {
        let (bytes, loaded) = (batch.bytes, self.chain.len());
        self.passed = Some((batch.header, self.source.position));
        self.chain = if bytes < loaded { self.chain.sub(bytes..loaded) } else { Chain::new() };
        self.source.position += bytes as u64;
    }

    /// Asked where the offset looked for lies in a gap. A corrupt length of the batch before it
    /// takes the next ones along, which then look like one; its checksum tells.
    async fn check_passed(&self) -> io::Result<()> {
        let Some((header, position)) = self.passed else { return Ok(()) };
        let file = (*self.source.file).clone();
        if scan::is_intact_at(file, position, &header).await? {
            return Ok(());
        }
        Err(scan::wrong_checksum(&header, position))
    }

    /// The batch at `at`; `None` at the end of the segment.
    async fn next(&mut self, extent: &Extent) -> io::Result<Option<WalkedBatch>> {
        let position = self.source.position + self.at as u64;
        if position >= self.source.size {
            if !self.source.order.is_complete() {
                return Err(scan::no_batch(self.from, position));
            }
            self.believe();
            return Ok(None);
        }
        while self.chain.len() < self.at + HEADER_BYTES {
            let wanted = extent.bytes_to_load(self.at + HEADER_BYTES - self.chain.len());
            let is_skipping = self.first.is_none()
                && self.passed.is_some_and(|(header, _)| header.size_bytes() < SKIP_READ_BYTES);
            self.load(if is_skipping { wanted.max(SKIP_READ_BYTES) } else { wanted }).await?;
        }
        let header = Header::from_chain(&self.chain, self.at)
            .filter(Header::is_plausible)
            .filter(|header| position + header.size_bytes() as u64 <= self.source.size);
        if !header.is_some_and(|header| self.source.order.goes_back(&header)) {
            self.believe();
        }
        let batch = header.and_then(|header| {
            let next = self.source.order.take(&header, position)?;
            let bytes = header.size_bytes();
            // No header contradicts the last one, but where the segment ends is known.
            let is_last = position + bytes as u64 == self.source.size;
            (!is_last || self.source.order.is_complete()).then_some(WalkedBatch {
                header,
                bytes,
                next,
            })
        });
        batch.map(Some).ok_or_else(|| scan::no_batch(self.from, position))
    }

    /// The header of the response's first batch, once the walk has found it.
    fn first_header(&self) -> Option<Header> {
        Header::from_chain(&self.chain, self.first?)
    }

    /// Whether a whole batch of the answer is there.
    fn has_one(&self) -> bool {
        self.first.is_some_and(|first| self.whole > first)
    }

    /// Reads some of the `wanted` bytes; with a whole batch there already, only while a quarter of
    /// the buffers stays free for what cannot do without.
    async fn load(&mut self, wanted: usize) -> io::Result<()> {
        if self.has_one() && !self.pool.leaves_reserve(wanted.min(READ_CHUNK_BYTES)) {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        let at = self.source.position + self.chain.len() as u64;
        let left = in_memory(self.source.size.saturating_sub(at));
        // A direct read starts at the alignment below: the chunk ends with the buffer that its
        // size is the class of, else each chunk would take a buffer of the next class.
        let chunk = READ_CHUNK_BYTES - in_memory(at % DIRECT_ALIGNMENT_BYTES as u64);
        let piece = self.source.file.read_at(at, wanted.min(chunk).min(left)).await?;
        if piece.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.chain.push(piece);
        Ok(())
    }
}
