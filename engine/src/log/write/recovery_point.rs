//! The recovery point of a growing segment: all that a start would learn by reading it up to some
//! place, so that it reads only what came since. docs/format.md has the bytes.
//!
//! Invariant: a point vouches for durable bytes only. It goes with the seal, and at a start that
//! does not use it. Failure: without a point, or with a damaged one, the whole segment is read.

use std::{io, path::Path, rc::Rc};

use super::seal::{self, FileMark, SealRecord};
use crate::{
    io::{Disk, Env},
    limits::{
        RECOVERY_POINT_BYTES, RECOVERY_POINT_MIN_BYTES, RECOVERY_POINT_MS, SMALL_FILE_CAP_BYTES,
    },
    log::{
        format::{
            frame::{FRAME_BYTES, Fields, Format},
            index::Indexes,
            snapshot,
        },
        producers::Producers,
        recovery::inventory::{FoundSegment, read_remakable},
        state::{
            Shared, State,
            segment::{POINT_SUFFIX, Phase, file_name},
        },
    },
};

const FORMAT: Format = Format { magic: *b"MRRP", version: 1 };

/// A segment as it was.
pub(crate) struct Point {
    /// What its seal would have said.
    pub(crate) record: SealRecord,
    pub(crate) indexes: Indexes,
    pub(crate) producers: Producers,
}

impl Point {
    fn encode(&self) -> Vec<u8> {
        let Self { record, indexes, producers } = self;
        let (offsets, times) = (indexes.encode_offsets(), indexes.encode_times());
        let (index, time_index) = (FileMark::of(&offsets), FileMark::of(&times));
        let marked = SealRecord { index, time_index, ..*record }.encode();
        FORMAT.encode(&[marked, offsets, times, snapshot::encode(producers, record.end)].concat())
    }

    /// The point in a file's bytes; `None` for damage.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields(FORMAT.decode(bytes)?);
        let record = SealRecord::decode(&fields.array::<{ FRAME_BYTES + seal::RECORD_BYTES }>()?)?;
        let (offsets, rest) = fields.0.split_at_checked(record.index.length as usize)?;
        let (times, rest) = rest.split_at_checked(record.time_index.length as usize)?;
        let span = record.end.distance_from(record.base);
        let indexes = Indexes::decode(offsets, times, record.size, span)?;
        let (producers, end) = snapshot::decode(rest)?;
        (end == record.end).then_some(Self { record, indexes, producers })
    }
}

/// The point of a segment, if it is good and the file reaches that far.
pub(crate) async fn read<D: Disk>(
    disk: &D,
    dir: &Path,
    found: &FoundSegment,
) -> io::Result<Option<Point>> {
    let path = dir.join(file_name(found.base, POINT_SUFFIX));
    let bytes = read_remakable(disk, &path, SMALL_FILE_CAP_BYTES).await?;
    let fits = |point: &Point| point.record.base == found.base && point.record.size <= found.length;
    Ok(bytes.and_then(|bytes| Point::decode(&bytes)).filter(fits))
}

/// Whether a start would have enough to read for a new point to pay.
pub(crate) fn is_due<E: Env>(state: &State<E>, is_quiet: bool) -> bool {
    let active = state.segments.back().expect("a log has a segment");
    let is_old = state.last_append_ms.saturating_sub(active.point_ms) >= RECOVERY_POINT_MS;
    let due_bytes =
        if is_quiet || is_old { RECOVERY_POINT_MIN_BYTES } else { RECOVERY_POINT_BYTES };
    !state.has_ended() && state.shortage.is_none() && active.size - active.point_bytes >= due_bytes
}

/// Writes the point of the log's end, once that is durable; none while a seal is to come.
pub(crate) async fn write<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    let Some(point) = begin(&mut shared.state.borrow_mut(), shared.env.wall_ms()) else {
        return Ok(());
    };
    let written = write_when_durable(shared, point).await;
    let had_the_turn = std::mem::take(&mut shared.state.borrow_mut().sealing);
    assert!(had_the_turn, "no seal has run meanwhile");
    seal::start(shared);
    shared.changed.notify();
    written
}

fn begin<E: Env>(state: &mut State<E>, now_ms: i64) -> Option<Point> {
    if !has_its_turn(state) || state.has_ended() || state.active().size == 0 {
        return None;
    }
    assert!(!state.damaged, "a damaged log is not written to");
    state.sealing = true;
    let producers = state.producers.clone();
    let active = state.active();
    assert!(active.point_bytes <= active.size, "a segment only grows");
    // One that finds no room is not made up for.
    (active.point_bytes, active.point_ms) = (active.size, now_ms);
    // The indexes are encoded off the shard's core.
    let record = SealRecord::of(active, &Indexes::default());
    Some(Point { record, indexes: active.growing.entries().clone(), producers })
}

/// Whether a point may begin. Behind all seals: it waits for its bytes, and those may wait for
/// seals ([`seal::caught_up`]), which would wait for the point.
pub(crate) fn has_its_turn<E: Env>(state: &State<E>) -> bool {
    let mut complete = state.segments.iter().rev().skip(1);
    !state.sealing && complete.all(|segment| segment.phase == Phase::Sealed)
}

async fn write_when_durable<E: Env>(shared: &Rc<Shared<E>>, point: Point) -> io::Result<()> {
    let SealRecord { base, end, .. } = point.record;
    if !reaches(shared, |state| state.written_end >= end).await {
        return Ok(());
    }
    if shared.state.borrow().marks.durable_end() < end {
        shared.volume.request_flush(shared);
    }
    if !reaches(shared, |state| state.marks.durable_end() >= end).await {
        return Ok(());
    }
    seal::write_epochs(shared).await?;
    let bytes = shared.env.run_long(move || point.encode()).await;
    shared.disk().write_file(&shared.dir.join(file_name(base, POINT_SUFFIX)), &bytes).await
}

/// Waits until the log is `there`; `false` where it fails or runs out of room before.
async fn reaches<E: Env>(shared: &Shared<E>, there: impl Fn(&State<E>) -> bool) -> bool {
    let outcome = || match shared.failure() {
        Some(_) => Some(false),
        None => there(&shared.state.borrow()).then_some(true),
    };
    shared.changed.wait_for(outcome).await
}
