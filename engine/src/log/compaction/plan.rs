//! Computes the cleanable range of a log, its dirty ratio, and the groups of segments to merge.
//!
//! The rules are Kafka's (`LogCleanerManager.cleanableOffsets`, `Cleaner.groupSegmentsBySize`),
//! except for timestamps in the future. A segment counts as no newer than the time at which it was
//! rolled. Otherwise one wrong clock would block compaction of all later segments for ever.

use crate::{
    io::Env,
    limits::OVERDUE_SEGMENT_MS,
    log::{
        settings::Settings,
        state::{
            FileOf, State, segment::Segment, tasks::cleaner::CleanableRange,
            volume::clock_guard::ClockJump,
        },
    },
    types::Offset,
};

/// A sealed segment as it was when a pass began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InputSegment {
    pub(super) base: Offset,
    pub(super) end: Offset,
    pub(super) size: u64,
    generation: u64,
    index_bytes: u64,
    time_index_bytes: u64,
}

impl InputSegment {
    fn of<F>(segment: &Segment<F>) -> Self {
        let seal = segment.seal().expect("a sealed segment has its record");
        Self {
            base: segment.base,
            end: segment.end,
            size: segment.size,
            generation: segment.generation,
            index_bytes: u64::from(seal.index.length),
            time_index_bytes: u64::from(seal.time_index.length),
        }
    }

    /// Whether the segment is still in the log, unchanged.
    pub(super) fn is_current<E: Env>(&self, state: &State<E>) -> bool {
        let at = state.segments.partition_point(|segment| segment.base < self.base);
        state.segments.get(at).is_some_and(|segment| {
            (segment.base, segment.generation) == (self.base, self.generation)
        })
    }
}

/// What of the log can be compacted at wall time `now_ms`, which leaves out `jump`. The jump counts
/// for `max.compaction.lag.ms`, because that setting protects no record.
pub(super) fn cleanable_range<E: Env>(
    state: &State<E>,
    now_ms: i64,
    jump: ClockJump,
) -> CleanableRange {
    let front = state.segments.front().expect("a log has a segment").base;
    let first_dirty = state.tasks.cleaner.first_dirty().max(front).max(state.offsets.log_start());
    let mut range =
        CleanableRange { first_dirty, end: front, clean_bytes: 0, dirty_bytes: 0, overdue: false };
    let settings = &*state.settings;
    for (segment, next) in state.segments.iter().zip(state.segments.iter().skip(1)) {
        let is_dirty = segment.end > first_dirty;
        let stable = segment.end <= state.offsets.last_stable_offset();
        let waits = is_dirty && is_young(segment, next.begun_ms(), settings, now_ms, jump);
        if !segment.is_sealed() || !stable || waits {
            break;
        }
        if is_dirty {
            range.dirty_bytes += segment.size;
            range.overdue |= is_overdue(segment, settings, now_ms + jump.ahead_ms());
        } else {
            range.clean_bytes += segment.size;
        }
        assert!(segment.end >= range.end, "segments follow one another");
        range.end = segment.end;
    }
    range
}

/// The earliest wall time at which a log that does not change may have to be rolled or compacted.
pub(in crate::log) fn due_ms<E: Env>(state: &State<E>) -> i64 {
    if !state.settings.compact {
        return i64::MAX;
    }
    // The dirty ratio is highest once no segment is too young.
    let range = cleanable_range(state, i64::MAX, ClockJump::default());
    assert!(range.end <= state.offsets.log_end(), "only records of the log are cleanable");
    if range.dirty_ratio() > state.settings.min_cleanable_dirty_ratio
        || state.first_unsealed().is_some()
    {
        return i64::MIN;
    }
    let dirty = state
        .segments
        .iter()
        .filter(|it| it.size > 0 && (it.end > range.first_dirty || !it.is_sealed()));
    let oldest_ms =
        dirty.map(|it| moment(it.first_timestamp_ms(), it.begun_ms(), it.begun_ms())).min();
    oldest_ms.map_or(i64::MAX, |ms| ms.saturating_add(state.settings.max_compaction_lag_ms))
}

/// A timestamp, or, where it is none or lies ahead, what this process knows instead.
fn moment(timestamp_ms: Option<i64>, known_ms: i64, now_ms: i64) -> i64 {
    timestamp_ms.filter(|ms| (0..=now_ms).contains(ms)).unwrap_or(known_ms)
}

fn is_young<F>(
    segment: &Segment<F>,
    complete_ms: i64,
    settings: &Settings,
    now_ms: i64,
    jump: ClockJump,
) -> bool {
    let newest_ms = moment(Some(segment.max_timestamp_ms()), complete_ms, now_ms);
    let lag_ms = settings.min_compaction_lag_ms;
    let (cutoff_ms, accepted_ms) = (now_ms.saturating_sub(lag_ms), jump.accepted_ms(lag_ms));
    let has_aged_since_jump = accepted_ms > 0 && complete_ms <= cutoff_ms + accepted_ms;
    lag_ms > 0 && newest_ms > cutoff_ms && !has_aged_since_jump
}

fn is_overdue<F>(segment: &Segment<F>, settings: &Settings, now_ms: i64) -> bool {
    let oldest_ms = moment(segment.first_timestamp_ms(), segment.begun_ms(), now_ms);
    oldest_ms < now_ms.saturating_sub(settings.max_compaction_lag_ms)
}

/// Whether the active segment has waited for so long that it must be ended to be compacted. Records
/// may be overdue when they come, where they were copied with their timestamps: each look would end
/// a segment, and write the one before it anew for a few of them.
pub(super) fn is_active_overdue<E: Env>(state: &State<E>, now_ms: i64) -> bool {
    let active = state.segments.back().expect("a log has a segment");
    let least_ms = state.settings.max_compaction_lag_ms.min(OVERDUE_SEGMENT_MS);
    let stood = now_ms.saturating_sub(active.begun_ms()) >= least_ms;
    active.size > 0 && stood && is_overdue(active, &state.settings, now_ms)
}

/// The segments that begin before `until`, in groups that become one segment each: within
/// `segment.bytes`, `segment.index.bytes` and what an index can address.
pub(super) fn groups<E: Env>(state: &State<E>, until: Offset) -> Vec<Vec<InputSegment>> {
    let settings = &*state.settings;
    let mut groups: Vec<Vec<InputSegment>> = Vec::new();
    // The sum of the last group's segments.
    let mut total: Option<InputSegment> = None;
    for segment in state.segments.iter().take_while(|segment| segment.base < until) {
        let input = InputSegment::of::<FileOf<E>>(segment);
        let merged = total.and_then(|total| merge(total, input, settings));
        match groups.last_mut() {
            Some(group) if merged.is_some() => group.push(input),
            _ => groups.push(vec![input]),
        }
        total = merged.or(Some(input));
    }
    groups
}

/// The sum of two adjacent segments, if it fits into one.
fn merge(first: InputSegment, second: InputSegment, settings: &Settings) -> Option<InputSegment> {
    let sum = InputSegment {
        end: second.end,
        size: first.size + second.size,
        index_bytes: first.index_bytes + second.index_bytes,
        time_index_bytes: first.time_index_bytes + second.time_index_bytes,
        ..first
    };
    let fits = sum.size <= settings.segment_bytes
        && sum.index_bytes.max(sum.time_index_bytes) <= settings.segment_index_bytes
        && sum.end.distance_from(sum.base) <= i64::from(i32::MAX);
    fits.then_some(sum)
}
