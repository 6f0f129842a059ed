//! Decides when the active segment ends, and begins the next one. It does no I/O.
//!
//! The rules are Kafka's (`LogSegment.shouldRoll`), and those of a recycled file. But thousands of
//! logs reach `segment.ms` together, so a busy log goes on in its segment until
//! [`super::next_file`] rolls it. Every other limit applies at once.

use std::hash::{Hash, Hasher};

use siphasher::sip::SipHasher13;

use super::recycle;
use crate::{
    batch::Header,
    io::Env,
    limits::{NEXT_FILE_LEAD_SHARE, ROLL_DEFERRAL_GAP_MS},
    log::state::{Shared, State, segment::Segment},
};

/// What a batch means for the active segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Roll {
    NotDue,
    /// The batch goes into the active segment, which must be rolled soon.
    Deferred,
    /// The batch begins the next segment.
    Now,
}

pub(super) fn check<E: Env>(
    shared: &Shared<E>,
    state: &State<E>,
    header: &Header,
    now_ms: i64,
) -> Roll {
    let (settings, segment) = (&state.settings, state.last_segment());
    if segment.size == 0 {
        return Roll::NotDue;
    }
    if segment.size + header.size_bytes() as u64 > settings.segment_bytes
        || segment.is_index_full(settings.segment_index_bytes)
        || header.last_offset().distance_from(segment.base) > i64::from(i32::MAX)
        || segment.guard.is_some_and(|guard| !guard.admits(header))
        || recycle::has_lingered(segment, now_ms)
    {
        return Roll::Now;
    }
    let age_ms = age_ms(segment, header.max_timestamp_ms, now_ms);
    if age_ms <= limit_ms(shared, state) {
        return Roll::NotDue;
    }
    // A much newer batch would keep the older ones from retention and compaction for that long.
    let gap_ms = age_ms.saturating_sub(span_ms(state));
    let may_defer = gap_ms <= ROLL_DEFERRAL_GAP_MS.min(settings.segment_ms)
        && segment.file.is_some()
        && segment.end > state.dense_from
        && !state.tasks.next_file.has_failed_when_due(segment.base);
    if may_defer { Roll::Deferred } else { Roll::Now }
}

/// The age of a segment for a batch with `timestamp_ms`. As in Kafka, only a segment without
/// timestamps goes by the clock.
fn age_ms<F>(segment: &Segment<F>, timestamp_ms: i64, now_ms: i64) -> i64 {
    match segment.first_timestamp_ms() {
        Some(first) if first >= 0 => timestamp_ms.saturating_sub(first),
        _ => now_ms.saturating_sub(segment.begun_ms()),
    }
}

/// The age that the active segment has reached with its batches.
fn span_ms<E: Env>(state: &State<E>) -> i64 {
    let segment = state.last_segment();
    age_ms(segment, segment.max_timestamp_ms(), state.tasks.periodic_check.last_append_ms())
}

/// `segment.ms` less the jitter of the active segment, which Kafka also draws for each segment.
fn limit_ms<E: Env>(shared: &Shared<E>, state: &State<E>) -> i64 {
    let segment_ms = state.settings.segment_ms;
    let Ok(range_ms @ 1..) = u64::try_from(state.settings.segment_jitter_ms.min(segment_ms)) else {
        return segment_ms;
    };
    let mut hasher = SipHasher13::new();
    (&shared.name, state.last_segment().base.0).hash(&mut hasher);
    segment_ms - (hasher.finish() % range_ms).cast_signed()
}

/// Whether the roll of the active segment has been deferred.
pub(super) fn is_overdue<E: Env>(shared: &Shared<E>, state: &State<E>) -> bool {
    let segment = state.last_segment();
    let ends_early = state.tasks.next_file.ends_early(segment.base);
    segment.size > 0 && (ends_early || span_ms(state) > limit_ms(shared, state))
}

/// Whether the active segment is in the last part of `segment.ms`.
pub(super) fn is_near<E: Env>(shared: &Shared<E>, state: &State<E>, now_ms: i64) -> bool {
    let (segment, limit_ms) = (state.last_segment(), limit_ms(shared, state));
    let age_ms = age_ms(segment, segment.max_timestamp_ms().max(now_ms), now_ms);
    segment.size > 0 && age_ms > limit_ms - limit_ms / NEXT_FILE_LEAD_SHARE
}

/// Whether the active segment must be durable before it is rolled. If gaps are legal at its end,
/// recovery would take lost batches for one.
pub(super) fn needs_flush<E: Env>(state: &State<E>) -> bool {
    let end = state.offsets.log_end();
    end <= state.dense_from && state.offsets.durable_end() < end
}

/// Ends the active segment and begins the next one, which has no file yet.
pub(crate) fn roll_segment<E: Env>(state: &mut State<E>, now_ms: i64) {
    let producers = state.producers.clone();
    let segment = state.active();
    assert!(segment.size > 0, "a segment without a batch is not rolled");
    segment.complete(Some(producers));
    let (base, origin) = (segment.end, segment.virtual_end());
    assert!(base == state.offsets.log_end(), "segments follow one another without a gap");
    state.tail.close_chunk();
    state.segments.push_back(Segment::empty(base, origin, now_ms));
}
