//! Rebuilds index files that are missing or do not match their seal record.
//!
//! Startup checks their lengths, and the first use checks their checksums. A reader that needs a
//! bad index gets one in memory at once, from a scan of the batch headers. The files are replaced
//! in the background, one segment per volume at a time, from a scan that verifies checksums.
//!
//! Invariant: no task renames a segment's files while they are being replaced. The task waits out a
//! lack of space, descriptors or buffers. A segment that cannot be read to its end keeps its files.

use std::{io, rc::Rc, time::Duration};

use crate::{
    batch::Header,
    error::Error,
    io::{Disk, DiskFile, Env, OpenMode, scheduler::IoClass},
    limits::{READ_CHUNK_BYTES, SEAL_PAUSE_MAX_MS, SHORTAGE_PAUSE_MS},
    log::{
        format::{
            index::Indexes,
            names::{LOG_SUFFIX, file_name},
            scan::{DenseFrom, Scanner},
            seal_record::{self, SealRecord, load_indexes},
        },
        state::{PathGuard, Shared, State, segment::Segment, volume::Volume},
    },
    types::Offset,
};

/// Has the index files of the sealed segment at `base` replaced: they were found corrupt.
pub(crate) fn note<E: Env>(shared: &Rc<Shared<E>>, base: Offset) {
    if let Some(segment) = shared.state.borrow_mut().segment(base) {
        segment.request_reindex();
    }
    start(shared);
}

/// Has the index files of all segments replaced that are marked, if any is.
pub(crate) fn start<E: Env>(shared: &Rc<Shared<E>>) {
    {
        let mut state = shared.state.borrow_mut();
        let has_requests = state.segments.iter().any(|segment| segment.needs_reindex());
        if !has_requests || state.status.has_ended() || !state.tasks.reindexer.try_enqueue() {
            return;
        }
    }
    if shared.volume.reindex_queue().push(shared) {
        shared.env.spawn_background(run(shared.volume.clone()));
    }
}

async fn run<E: Env>(volume: Volume<E>) {
    while let Some(log) = volume.reindex_queue().pop_or_stop() {
        if let Some(log) = log.upgrade() {
            reindex_log(&log).await;
        }
    }
}

async fn reindex_log<E: Env>(shared: &Rc<Shared<E>>) {
    let mut replaced = 0;
    while let Some(target) = take_request(shared) {
        match reindex(shared, &target).await {
            Ok(true) => replaced += 1,
            Ok(false) => {}
            Err(error) => shared.fail_io("write a rebuilt index", &error),
        }
    }
    shared.state.borrow_mut().tasks.reindexer.dequeue();
    if replaced > 0 {
        let path = shared.dir.display();
        crate::notice!(
            "millrace: {path}: rebuilt the missing or corrupt index files of {replaced} \
             segment(s); no records were lost"
        );
    }
}

/// A sealed segment whose index files are to be replaced.
struct Target {
    record: SealRecord,
    generation: u64,
}

impl Target {
    /// Whether the segment is still in the log, unchanged, and its files may be.
    fn is_current<E: Env>(&self, state: &mut State<E>) -> bool {
        let found = state.segment(self.record.base).map(|segment| segment.generation);
        found == Some(self.generation) && !state.status.has_ended()
    }
}

/// The first of the marked segments, which is marked no more.
fn take_request<E: Env>(shared: &Shared<E>) -> Option<Target> {
    let mut state = shared.state.borrow_mut();
    if state.status.has_ended() {
        return None;
    }
    let segment = state.segments.iter_mut().find(|segment| segment.needs_reindex())?;
    Some(Target { record: segment.begin_reindex(), generation: segment.generation })
}

/// Replaces the files of one segment, unless they are right by now. Returns whether it did.
async fn reindex<E: Env>(shared: &Rc<Shared<E>>, target: &Target) -> io::Result<bool> {
    let made = with_retries(shared, async || make(shared, target).await).await;
    // What cannot be read is for its readers to hear of.
    let Ok(Some(indexes)) = made else { return Ok(false) };
    with_retries(shared, async || replace(shared, target, &indexes).await).await
}

/// Does `work` again and again, ever less often, while it is short of anything.
async fn with_retries<E: Env, T>(
    shared: &Shared<E>,
    work: impl AsyncFn() -> io::Result<T>,
) -> io::Result<T> {
    let mut pause_ms = SHORTAGE_PAUSE_MS;
    loop {
        match work().await {
            Err(error) if Error::is_out_of_resources(&error) || is_of_memory(&error) => {
                shared.env.sleep(Duration::from_millis(pause_ms)).await;
                pause_ms = (pause_ms * 2).min(SEAL_PAUSE_MAX_MS);
            }
            done => return done,
        }
    }
}

/// Whether the shard's buffers did not suffice.
fn is_of_memory(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::OutOfMemory
}

/// The indexes that the segment's files are to have; `None` where the files are right, and where
/// the segment has gone or cannot be read to its end.
async fn make<E: Env>(shared: &Rc<Shared<E>>, target: &Target) -> io::Result<Option<Indexes>> {
    let record = target.record;
    let file = {
        let Some(_paths) = PathGuard::begin(shared) else { return Ok(None) };
        if load_indexes(shared.disk(), &shared.dir, &record).await?.is_some() {
            return Ok(None);
        }
        let path = shared.dir.join(file_name(record.base, LOG_SUFFIX));
        shared.disk().open(&path, OpenMode::Read).await?.scheduled(IoClass::Background)
    };
    let mut builder = IndexBuilder::new(file, record, &shared.state.borrow());
    let mut pause_at = 0;
    loop {
        if builder.segment.size >= pause_at {
            pause_at = builder.segment.size + READ_CHUNK_BYTES as u64;
            if !pause(shared, target).await {
                return Ok(None);
            }
        }
        let header = builder.scanner.next().await?;
        if !builder.add(header) {
            break;
        }
    }
    let is_whole = builder.segment.size == record.size && builder.segment.end == record.end;
    Ok(is_whole.then(|| builder.into_indexes()))
}

/// Waits while buffers are short. Returns whether to go on.
async fn pause<E: Env>(shared: &Rc<Shared<E>>, target: &Target) -> bool {
    loop {
        if !target.is_current(&mut shared.state.borrow_mut()) {
            return false;
        }
        if shared.pool.leaves_reserve(READ_CHUNK_BYTES) {
            return true;
        }
        shared.env.sleep(Duration::from_millis(SHORTAGE_PAUSE_MS)).await;
    }
}

/// Gives the segment's files these indexes, and its seal their checksums: another
/// `index.interval.bytes` than when it was sealed makes other entries. Returns whether the segment
/// was still there.
async fn replace<E: Env>(
    shared: &Rc<Shared<E>>,
    target: &Target,
    indexes: &Indexes,
) -> io::Result<bool> {
    let Some(_replacing) = Replacing::begin(shared, target).await else { return Ok(false) };
    let record = target.record.with_indexes(indexes);
    seal_record::write_files(shared.disk(), &shared.dir, "", indexes, &record).await?;
    let mut state = shared.state.borrow_mut();
    if let Some(segment) = state.segment(record.base) {
        assert!(segment.generation == target.generation, "nobody swaps it meanwhile");
        segment.finish_reindex(record);
    }
    Ok(true)
}

/// Held while a segment's index files are replaced. Retention, compaction, a shutdown and a
/// deletion wait for it.
struct Replacing<'a, E: Env>(&'a Shared<E>);

impl<'a, E: Env> Replacing<'a, E> {
    /// `None` when the segment is gone, or is another one by now.
    async fn begin(shared: &'a Shared<E>, target: &Target) -> Option<Self> {
        let begin = || {
            let mut state = shared.state.borrow_mut();
            if !target.is_current(&mut state) {
                return Some(false);
            }
            if state.tasks.cleaner.is_swapping() {
                return None;
            }
            state.tasks.reindexer.begin_replacing(target.record.base);
            Some(true)
        };
        shared.changed.wait_for(begin).await.then(|| Self(shared))
    }
}

impl<E: Env> Drop for Replacing<'_, E> {
    fn drop(&mut self) {
        self.0.state.borrow_mut().tasks.reindexer.end_replacing();
        self.0.changed.notify();
    }
}

/// The indexes of a sealed segment as they are made again from its batches.
pub(crate) struct IndexBuilder<F> {
    /// Where the next header comes from.
    pub(crate) scanner: Scanner<F>,
    segment: Segment<F>,
    end: Offset,
    interval_bytes: u64,
}

impl<F: DiskFile> IndexBuilder<F> {
    /// Those of the segment in `file` of a log with this state; none yet.
    pub(crate) fn new<E: Env>(file: F, record: SealRecord, state: &State<E>) -> Self {
        let SealRecord { base, end, size, .. } = record;
        let scanner = Scanner::new(file, size, base, DenseFrom(state.dense_from));
        let interval_bytes = state.settings.index_interval_bytes;
        Self { scanner, segment: Segment::empty(base, 0, 0), end, interval_bytes }
    }

    /// Takes note of the next batch. Returns whether there was one, and one of this segment.
    pub(crate) fn add(&mut self, header: Option<Header>) -> bool {
        let header = header.filter(|header| header.next_offset() <= self.end);
        if let Some(header) = &header {
            self.segment.add(header, self.interval_bytes);
        }
        header.is_some()
    }

    /// The indexes of the batches so far, which are all there are.
    pub(crate) fn into_indexes(mut self) -> Indexes {
        self.segment.complete(None);
        self.segment.into_indexes()
    }
}
