//! Sealing: a complete segment is cut to its size, indexed, and recorded as such, so that a start
//! need not read it. A clean stop seals the last segment too; it is resumed when it grows again.
//!
//! Order: bytes durable, length synced, leader epochs, producers, indexes, then the record, which
//! thus vouches for all of them. A record counts while the segment has exactly the length it names:
//! space prepared for more appends is longer and synced before them.

use std::{io, path::Path, rc::Rc};

use super::{checkpoint, out_of_space};
use crate::{
    crc::crc32c,
    error::Error,
    io::{Disk, DiskFile, Env, OpenMode},
    limits::{
        OFFSETS, PRODUCERS_ENCODED_IN_PLACE, SEGMENT_OFFSETS_MAX, SHORTAGE_PAUSE_MS,
        UNSEALED_SEGMENTS_MAX,
    },
    log::{
        format::{
            frame::{Fields, Format},
            index::{Indexes, SegmentIndex},
            leader_epochs, snapshot,
        },
        maintenance::delete::ignore_missing,
        producers::Producers,
        state::{
            FileOf, Shared, State,
            segment::{
                FENCE_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, POINT_SUFFIX, PRODUCERS_SUFFIX, Phase,
                SEAL_SUFFIX, Segment, TIME_INDEX_SUFFIX, file_name,
            },
            volume::reclaim::Turn,
        },
    },
    types::Offset,
};

const FORMAT: Format = Format { magic: *b"MRSL", version: 1 };

/// Length of a record within its frame.
pub(crate) const RECORD_BYTES: usize = 64;

/// What a seal record says of its segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SealRecord {
    pub(crate) base: Offset,
    pub(crate) end: Offset,
    pub(crate) size: u64,
    pub(crate) max_timestamp_ms: i64,
    pub(crate) max_timestamp_offset: Offset,
    pub(crate) first_timestamp_ms: i64,
    pub(crate) index: FileMark,
    pub(crate) time_index: FileMark,
}

/// Length and CRC-32C of an index file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileMark {
    pub(crate) length: u32,
    pub(crate) crc: u32,
}

impl FileMark {
    /// The mark of these bytes.
    pub(crate) fn of(bytes: &[u8]) -> Self {
        let length = u32::try_from(bytes.len()).expect("an index stays far below 4 GiB");
        Self { length, crc: crc32c(bytes) }
    }
}

impl SealRecord {
    /// What is to be said of `segment`, which is complete and has these indexes.
    pub(crate) fn of<F>(segment: &Segment<F>, indexes: &Indexes) -> Self {
        Self {
            base: segment.base,
            end: segment.end,
            size: segment.size,
            max_timestamp_ms: segment.max_timestamp_ms,
            max_timestamp_offset: segment.max_timestamp_offset,
            first_timestamp_ms: segment.first_timestamp_ms.unwrap_or(-1),
            index: FileMark::of(&indexes.encode_offsets()),
            time_index: FileMark::of(&indexes.encode_times()),
        }
    }

    /// The same of a segment that has got other indexes.
    pub(crate) fn with_indexes(self, indexes: &Indexes) -> Self {
        let index = FileMark::of(&indexes.encode_offsets());
        let time_index = FileMark::of(&indexes.encode_times());
        Self { index, time_index, ..self }
    }

    /// The bytes of the record's file.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut content = Vec::with_capacity(RECORD_BYTES);
        content.extend_from_slice(&self.base.0.to_be_bytes());
        content.extend_from_slice(&self.end.0.to_be_bytes());
        content.extend_from_slice(&self.size.to_be_bytes());
        content.extend_from_slice(&self.max_timestamp_ms.to_be_bytes());
        content.extend_from_slice(&self.max_timestamp_offset.0.to_be_bytes());
        content.extend_from_slice(&self.first_timestamp_ms.to_be_bytes());
        for mark in [self.index, self.time_index] {
            content.extend_from_slice(&mark.length.to_be_bytes());
            content.extend_from_slice(&mark.crc.to_be_bytes());
        }
        FORMAT.encode(&content)
    }

    /// The record in a file's bytes; `None` for damage.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields(FORMAT.decode(bytes)?);
        let record = Self {
            base: Offset(fields.i64()?),
            end: Offset(fields.i64()?),
            size: fields.u64()?,
            max_timestamp_ms: fields.i64()?,
            max_timestamp_offset: Offset(fields.i64()?),
            first_timestamp_ms: fields.i64()?,
            index: FileMark { length: fields.u32()?, crc: fields.u32()? },
            time_index: FileMark { length: fields.u32()?, crc: fields.u32()? },
        };
        record.can_be().then_some(record)
    }

    /// Whether there can be a segment of which this is true.
    fn can_be(&self) -> bool {
        let offsets = self.base..self.end;
        OFFSETS.contains(&self.base.0)
            && OFFSETS.contains(&self.end.0)
            && offsets.contains(&self.max_timestamp_offset)
            && self.end.distance_from(self.base) <= SEGMENT_OFFSETS_MAX
            && (1..=u64::MAX / 2).contains(&self.size)
    }
}

/// Seals complete segments in the background, if there are any.
pub(crate) fn start<E: Env>(shared: &Rc<Shared<E>>) {
    {
        let mut state = shared.state.borrow_mut();
        let waits = state.sealing || state.seal_waits || state.has_failed();
        if waits || next_complete(&state).is_none() {
            return;
        }
        state.sealing = true;
    }
    let shared = shared.clone();
    let env = shared.env.clone();
    env.spawn_background(async move {
        let result = seal_complete(&shared).await;
        shared.state.borrow_mut().sealing = false;
        match result {
            Ok(()) => {}
            Err(error) if Error::is_shortage(&error) => out_of_space::missed_seal(&shared),
            Err(error) => shared.fail_io("seal a segment", &error),
        }
        shared.changed.notify();
    });
}

async fn seal_complete<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    loop {
        let next = next_complete(&shared.state.borrow());
        let Some(base) = next else { return Ok(()) };
        seal(shared, base).await?;
        shared.changed.notify();
        checkpoint::write(shared).await?;
    }
}

/// Completes when few enough segments before the one at `base` wait for their seal, or when waiting
/// would not make them fewer.
pub(crate) async fn caught_up<E: Env>(shared: &Shared<E>, base: Offset) {
    let has_caught_up = || {
        let state = shared.state.borrow();
        let at = state.segments.partition_point(|segment| segment.base < base);
        let oldest = at.checked_sub(UNSEALED_SEGMENTS_MAX + 1);
        let lags = oldest.is_some_and(|oldest| state.segments[oldest].phase != Phase::Sealed);
        (!lags || !state.sealing).then_some(())
    };
    shared.changed.wait_for(has_caught_up).await;
}

/// Whether a complete segment waits for its seal.
pub(crate) fn is_due<E: Env>(state: &State<E>) -> bool {
    next_complete(state).is_some()
}

/// The oldest segment that takes no more appends, is durable and not sealed.
fn next_complete<E: Env>(state: &State<E>) -> Option<Offset> {
    if state.has_failed() || state.damaged {
        return None;
    }
    let complete = state.segments.iter().rev().skip(1).rev();
    let durable_end = state.marks.durable_end();
    let mut open =
        complete.filter(|segment| segment.phase != Phase::Sealed && segment.end <= durable_end);
    open.next().map(|segment| segment.base)
}

/// What sealing writes.
struct Work<F> {
    file: Option<Rc<F>>,
    indexes: Indexes,
    producers: Option<Producers>,
    record: SealRecord,
    older_snapshot: Option<Offset>,
}

/// Seals the segment at `base`, all of whose bytes are durable.
pub(crate) async fn seal<E: Env>(shared: &Rc<Shared<E>>, base: Offset) -> io::Result<()> {
    shared.changed.wait_for(|| (shared.state.borrow().preparing != Some(base)).then_some(())).await;
    let Some(work) = begin(&mut shared.state.borrow_mut(), base) else { return Ok(()) };
    let (disk, record) = (shared.disk(), &work.record);
    let path = |offset, suffix| shared.dir.join(file_name(offset, suffix));
    let file = match work.file {
        Some(file) => file,
        // Found complete at the start.
        None => Rc::new(disk.open(&path(base, LOG_SUFFIX), OpenMode::WriteExisting).await?),
    };
    cut(shared, &file, record.size).await?;
    file.sync().await?;
    // Durable with the first of the files below, and so before the record.
    for suffix in [FENCE_SUFFIX, POINT_SUFFIX] {
        ignore_missing(disk.remove_file(&path(base, suffix)).await)?;
    }
    write_epochs(shared).await?;
    if let Some(producers) = work.producers {
        let bytes = snapshot_of(&shared.env, producers, record.end).await;
        disk.write_file(&path(record.end, PRODUCERS_SUFFIX), &bytes).await?;
    }
    write_files(disk, &shared.dir, "", &work.indexes, record).await?;
    finish(shared, base, *record);
    if let Some(older) = work.older_snapshot {
        let _may_be_gone = disk.remove_file(&path(older, PRODUCERS_SUFFIX)).await;
    }
    Ok(())
}

/// Frees what lies behind a segment's `size_bytes`: space that was prepared, or a recycled file's.
async fn cut<E: Env>(shared: &Shared<E>, file: &FileOf<E>, size_bytes: u64) -> io::Result<()> {
    // Whoever has ended the log waits for this.
    let has_ended = || shared.state.borrow().has_ended();
    let mut turn = Turn::out_of_line(&shared.volume).hurried_when(&has_ended);
    turn.shrink(file, size_bytes, || true).await?;
    file.set_length(size_bytes).await
}

/// Brings the file of the leader epochs up to date.
pub(crate) async fn write_epochs<E: Env>(shared: &Shared<E>) -> io::Result<()> {
    if !shared.state.borrow().epochs_changed {
        return Ok(());
    }
    let text = shared.state.borrow().epochs.encode();
    shared.disk().write_file(&shared.dir.join(leader_epochs::FILE_NAME), text.as_bytes()).await?;
    let mut state = shared.state.borrow_mut();
    state.epochs_changed = state.epochs.encode() != text;
    Ok(())
}

/// Writes a segment's indexes, and last the record that vouches for them, by their names with
/// `ending` behind.
pub(crate) async fn write_files<D: Disk>(
    disk: &D,
    dir: &Path,
    ending: &str,
    indexes: &Indexes,
    record: &SealRecord,
) -> io::Result<()> {
    let path = |suffix| dir.join(file_name(record.base, suffix) + ending);
    disk.write_file(&path(INDEX_SUFFIX), &indexes.encode_offsets()).await?;
    disk.write_file(&path(TIME_INDEX_SUFFIX), &indexes.encode_times()).await?;
    disk.write_file(&path(SEAL_SUFFIX), &record.encode()).await
}

/// The bytes of a snapshot of `producers` at `end`.
async fn snapshot_of<E: Env>(env: &E, producers: Producers, end: Offset) -> Vec<u8> {
    if producers.len() <= PRODUCERS_ENCODED_IN_PLACE {
        return snapshot::encode(&producers, end);
    }
    env.run_long(move || snapshot::encode(&producers, end)).await
}

fn begin<E: Env>(state: &mut State<E>, base: Offset) -> Option<Work<FileOf<E>>> {
    assert!(!state.damaged, "a damaged log is not written to");
    let at = state.segments.partition_point(|segment| segment.base < base);
    let older_snapshot = at.checked_sub(1).map(|before| state.segments[before].base);
    let durable_end = state.marks.durable_end();
    let segment = state.segment(base)?;
    assert!(segment.end <= durable_end, "only durable bytes are vouched for");
    assert!(segment.size > 0, "an empty segment is not sealed");
    segment.phase = Phase::Sealing;
    let indexes = segment.growing.entries().clone();
    let record = SealRecord::of(segment, &indexes);
    let producers = segment.producers_at_end.clone();
    let file = segment.file.clone();
    Some(Work { file, indexes, producers, record, older_snapshot })
}

fn finish<E: Env>(shared: &Shared<E>, base: Offset, record: SealRecord) {
    let mut state = shared.state.borrow_mut();
    if let Some(segment) = state.segment(base) {
        assert!(segment.size == record.size, "a segment does not grow while it is sealed");
        segment.phase = Phase::Sealed;
        segment.prepared = record.size;
        segment.seal = Some(record);
        segment.growing = SegmentIndex::default();
        segment.producers_at_end = None;
        segment.file = None;
        segment.fence = None;
    }
    state.seal_pause_ms = SHORTAGE_PAUSE_MS;
}
