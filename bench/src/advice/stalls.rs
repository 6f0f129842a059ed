//! Stalls that hit the other loads of a search. A confirming run can pass between two of them.

use super::judge::{latency, latency_us, settings_of};
use crate::{
    result::{Phase, Question, TargetResult},
    units,
};

/// Other settings that once needed at most this share of the limit exceed it only in a stall.
const AMPLE: f64 = 0.5;

/// Why `confirming` misses the limit if the `others` with its target and `acks` count too.
pub(crate) fn reason(
    confirming: &TargetResult,
    others: &[&TargetResult],
    question: Question,
) -> Option<String> {
    let limit_us = question.max_latency_ms * 1e3;
    let counts = |point: &&TargetResult| {
        // The real client may be too slow for settings that were fast in short loads.
        let is_slow = latency(point).p50.is_none_or(|it| it > limit_us * AMPLE);
        if point.phase == Some(Phase::Continuous) && is_slow {
            return false;
        }
        let is_fast = |it: &&TargetResult| {
            settings_of(it) == settings_of(point) && latency_us(it).lowest <= limit_us * AMPLE
        };
        settings_of(point) == settings_of(confirming) || others.iter().any(is_fast)
    };
    let points = || others.iter().copied().filter(counts).chain([confirming]);
    let late: u64 = points().filter_map(|it| it.records_over_limit).sum();
    let records: u64 = points().map(|it| latency(it).count).sum();
    let percent = 100.0 * late as f64 / records as f64;
    (percent > 100.0 - question.percentile).then(|| {
        format!(
            "other loads stalled for up to {}, and with them {} % of the records exceeded the \
             limit",
            units::duration(points().filter_map(|it| latency(it).max).fold(0.0, f64::max)),
            units::number(percent)
        )
    })
}
