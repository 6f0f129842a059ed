//! The meter of a byte-rate quota: a windowed rate that keeps its history while it throttles.
//!
//! A windowed rate forgets bytes when their window expires, even if the client has not waited for
//! them yet. Each connection sends one request per throttle delay, so a client with many
//! connections or large requests would stay above its quota. A consumer would stay below it,
//! because a large fetch response must wait until an earlier one has expired completely.
//!
//! So from the first throttle delay on, the rate is measured over one growing period, and no bytes
//! expire. The period ends after the client has gone unthrottled for all windows. A client that is
//! never throttled, and the first delay of any client, are measured as in Kafka.

use super::rate::{Rate, Span, milliseconds};
use crate::limits::QUOTA_DEBT_MAX_S;

/// The bytes of one client.
#[derive(Clone, Debug)]
pub(super) struct ByteRate {
    windows: Rate,
    throttled: Option<Period>,
}

/// A period in which a client keeps being throttled.
#[derive(Clone, Copy, Debug)]
struct Period {
    start_ms: u64,
    /// When the period ends, unless the client is throttled again.
    end_ms: u64,
    /// The bytes since `start_ms`.
    bytes: f64,
    /// The quota. A new quota starts a new period.
    limit: f64,
}

impl ByteRate {
    pub(super) fn new(span: Span, now_ms: u64) -> Self {
        Self { windows: Rate::new(span, now_ms), throttled: None }
    }

    pub(super) fn add(&mut self, span: Span, bytes: f64, now_ms: u64) {
        self.windows.add(span, bytes, now_ms);
        if let Some(period) = &mut self.throttled {
            period.bytes += bytes;
        }
    }

    /// The milliseconds until the bytes so far, plus `more`, are within `limit` per second.
    pub(super) fn delay_ms(&mut self, span: Span, limit: f64, more: f64, now_ms: u64) -> u32 {
        let windowed_ms = self.windows.delay_ms(span, limit, more, now_ms);
        self.throttled.take_if(|period| now_ms >= period.end_ms || period.limit != limit);
        if self.throttled.is_none() && windowed_ms == 0 {
            return 0;
        }
        let recent_bytes = self.windows.sum();
        let period = self.throttled.get_or_insert_with(|| {
            let start_ms = self.windows.first_use_ms(span);
            Period { start_ms, end_ms: now_ms, bytes: recent_bytes, limit }
        });
        let elapsed_s = span.elapsed_s(now_ms).max((now_ms - period.start_ms) as f64 / 1_000.0);
        // A client that reconnects for each request never waits, so its debt needs a bound.
        let debt_max_s = (recent_bytes / limit - span.elapsed_s(now_ms)).max(QUOTA_DEBT_MAX_S);
        period.bytes = period.bytes.min(limit * (elapsed_s + debt_max_s));
        let delay_ms = milliseconds((period.bytes + more) / limit - elapsed_s);
        if delay_ms > 0 {
            let end_ms = (now_ms + u64::from(delay_ms)).saturating_add(span.total_ms());
            period.end_ms = period.end_ms.max(end_ms);
        }
        delay_ms
    }
}

#[cfg(test)]
mod tests;
