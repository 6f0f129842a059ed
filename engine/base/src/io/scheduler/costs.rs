//! Learns what a device can do from its own completions. There is no I/O here.
//!
//! A device shows its caps only while requests wait for it without a break. Large writes then show
//! its bandwidth. If small ones get much less than that, they show its cap on requests. Both
//! figures outlast the load that has shown them, and follow the device when it changes.
//!
//! A bandwidth that is too low keeps appends from the journal, and the device then never shows a
//! higher one. So it is [put on trial](super::trust) after a while without a backlog.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{class::IoClass, trust::Trust};
use crate::limits::{
    DEVICE_FULL_SHARE, DEVICE_SAMPLE_NS, REQUEST_COST_BYTES, SAMPLE_DECAY, SAMPLE_WEIGHT,
};

const SECOND_NS: f64 = 1e9;
/// Requests must wait for this share of a period, or the latency has limited them and not a cap.
const BACKLOGGED_SHARE: f64 = 0.75;
/// Producers must have written this share of a sample, because many devices read far faster.
const PRODUCED_SHARE: f64 = 0.75;
/// Requests of this mean size reach the bandwidth before a cap on requests.
const LARGE_REQUEST_BYTES: f64 = 131_072.0;
/// So does a load with this share in the journal, which writes as few requests as it can. As many
/// bytes follow in the segments.
const JOURNALED_SHARE: f64 = 0.4;

/// What is known of a device and of the load on it. Rates are per second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DeviceState {
    /// Its bandwidth for writes, once it has been full or a setting states it.
    pub bandwidth: Option<f64>,
    /// Its cap on requests, once that has been reached or a setting states it.
    pub requests: Option<f64>,
    /// The share of the recent time in which writes of producers had to wait for it.
    pub backlog: f64,
    /// The bytes that it could transfer instead of serving one more request.
    pub request_bytes: f64,
    /// The bytes that it would have to write if all appends went through journals.
    pub demand: f64,
    /// The number of shards that append all the time.
    pub shards: f64,
    pub appended: f64,
    pub written: f64,
}

impl Default for DeviceState {
    fn default() -> Self {
        Self {
            bandwidth: None,
            requests: None,
            backlog: 0.0,
            request_bytes: REQUEST_COST_BYTES as f64,
            demand: 0.0,
            shards: 0.0,
            appended: 0.0,
            written: 0.0,
        }
    }
}

impl DeviceState {
    /// Whether the device could not write all appends twice.
    pub fn lacks_room_for_copies(&self) -> bool {
        self.bandwidth.is_some_and(|bandwidth| self.demand > DEVICE_FULL_SHARE * bandwidth)
    }

    /// The share of the device that writes have recently used. It is `None` until the bandwidth is
    /// known, unless writes have had to wait.
    #[must_use]
    pub fn used_ratio(&self) -> Option<f64> {
        let of_bandwidth = self.bandwidth.map(|bandwidth| (self.written / bandwidth).min(1.0));
        of_bandwidth.map(|it| it.max(self.backlog)).or((self.backlog > 0.5).then_some(self.backlog))
    }

    /// The bytes that were recently written for each appended byte, or `None` without appends.
    #[must_use]
    pub fn amplification(&self) -> Option<f64> {
        (self.appended >= 1.0).then(|| self.written / self.appended)
    }
}

/// A [`DeviceState`] that any thread may read. A reader may see parts of two updates.
pub(super) struct Published([AtomicU64; 8]);

impl Default for Published {
    fn default() -> Self {
        let published = Self(Default::default());
        published.store(DeviceState::default());
        published
    }
}

impl Published {
    pub(super) fn store(&self, state: DeviceState) {
        let DeviceState { backlog, request_bytes, demand, shards, appended, written, .. } = state;
        let [bandwidth, requests] = [state.bandwidth, state.requests].map(|it| it.unwrap_or(0.0));
        let values =
            [bandwidth, requests, backlog, request_bytes, demand, shards, appended, written];
        self.0.iter().zip(values).for_each(|(cell, value)| cell.store(value.to_bits(), Relaxed));
    }

    pub(super) fn load(&self) -> DeviceState {
        let [bandwidth, requests, backlog, request_bytes, demand, shards, appended, written] =
            self.0.each_ref().map(|cell| f64::from_bits(cell.load(Relaxed)));
        let [bandwidth, requests] = [bandwidth, requests].map(|it| (it > 0.0).then_some(it));
        DeviceState {
            bandwidth,
            requests,
            backlog,
            request_bytes,
            demand,
            shards,
            appended,
            written,
        }
    }
}

/// The bytes of one shard or of all, over some time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    pub appended_bytes: u64,
    /// Those of them that are written twice if a journal takes them.
    pub synced_bytes: u64,
    pub written_bytes: u64,
}

/// The completions while requests were waiting.
#[derive(Default)]
struct Sample {
    ns: u64,
    requests: u64,
    bytes: u64,
    /// Those of the bytes that were written for producers.
    produced_bytes: u64,
    journal_bytes: u64,
}

/// What has happened since the averages were last updated.
#[derive(Default)]
struct Period {
    since_ns: u64,
    backlog_ns: u64,
    usage: Usage,
    reports: u64,
}

/// The estimates for one device.
pub(super) struct Costs {
    state: DeviceState,
    stated_bandwidth: Option<f64>,
    stated_requests: Option<f64>,
    /// The requests per second of the last sample.
    recent_requests: u64,
    sample: Sample,
    period: Period,
    /// When the queue was last looked at, and what was waiting then.
    looked_ns: u64,
    waiting: Waiting,
    trust: Trust,
}

/// Whether the device has more work than it may have in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waiting {
    Nothing,
    /// Only reads and background work wait.
    Others,
    Producers,
}

fn approach(average: &mut f64, value: f64, weight: f64) {
    *average += (value - *average) * weight;
}

impl Costs {
    pub(super) fn new() -> Self {
        Self {
            state: DeviceState::default(),
            stated_bandwidth: None,
            stated_requests: None,
            recent_requests: 0,
            sample: Sample::default(),
            period: Period::default(),
            looked_ns: 0,
            waiting: Waiting::Nothing,
            trust: Trust::default(),
        }
    }

    /// Takes these caps as given. A cap that is `None` is still learned.
    pub(super) fn state_caps(&mut self, bandwidth: Option<f64>, requests: Option<f64>) {
        self.stated_bandwidth = bandwidth;
        self.stated_requests = requests;
        self.apply_stated_caps();
    }

    fn apply_stated_caps(&mut self) {
        let state = &mut self.state;
        state.bandwidth = self.stated_bandwidth.or(state.bandwidth);
        state.requests = self.stated_requests.or(state.requests);
        if let Some((bandwidth, requests)) = state.bandwidth.zip(self.stated_requests) {
            state.request_bytes = bandwidth / requests;
        }
    }

    pub(super) fn state(&self) -> DeviceState {
        self.state
    }

    /// The requests that the device has recently completed in so much time, when it was full.
    pub(super) fn requests_within(&self, time_ns: u64) -> u64 {
        self.recent_requests.saturating_mul(time_ns) / 1_000_000_000
    }

    /// Counts the report that a busy shard sends once in each [`DEVICE_SAMPLE_NS`].
    pub(super) fn count_usage(&mut self, usage: Usage) {
        let sum = &mut self.period.usage;
        sum.appended_bytes += usage.appended_bytes;
        sum.synced_bytes += usage.synced_bytes;
        sum.written_bytes += usage.written_bytes;
        self.period.reports += u64::from(usage.appended_bytes > 0);
    }

    pub(super) fn count_completion(&mut self, bytes: u64, class: IoClass) {
        if self.waiting != Waiting::Nothing {
            self.sample.requests += 1;
            self.sample.bytes += bytes;
            self.sample.produced_bytes += if class.is_for_producers() { bytes } else { 0 };
            self.sample.journal_bytes += if class == IoClass::BulkJournal { bytes } else { 0 };
        }
    }

    /// Lets time pass, and notes what waits from now on. Returns whether the state has changed.
    pub(super) fn advance(&mut self, now_ns: u64, waiting: Waiting) -> bool {
        let passed_ns = now_ns - std::mem::replace(&mut self.looked_ns, now_ns);
        let before = std::mem::replace(&mut self.waiting, waiting);
        self.sample.ns += if before == Waiting::Nothing { 0 } else { passed_ns };
        self.period.backlog_ns += if before == Waiting::Producers { passed_ns } else { 0 };
        let length_ns = now_ns - self.period.since_ns;
        if length_ns < DEVICE_SAMPLE_NS {
            return false;
        }
        let next = Period { since_ns: now_ns, ..Period::default() };
        let period = std::mem::replace(&mut self.period, next);
        self.update_averages(&period, length_ns as f64);
        let sample = std::mem::take(&mut self.sample);
        let waited_share = sample.ns as f64 / length_ns as f64;
        let rate = sample.bytes as f64 * SECOND_NS / sample.ns.max(1) as f64;
        if let Some(bandwidth) = self.trust.judge(length_ns, waited_share, rate) {
            self.state.bandwidth = Some(bandwidth);
        }
        let is_backlogged = waited_share >= BACKLOGGED_SHARE;
        if is_backlogged {
            self.recent_requests = sample.requests * 1_000_000_000 / sample.ns;
        }
        if is_backlogged && sample.produced_bytes as f64 > PRODUCED_SHARE * sample.bytes as f64 {
            self.learn(&sample);
            self.state.bandwidth.inspect(|known| self.trust.count_proof(length_ns, *known));
        } else if self.state.lacks_room_for_copies() && self.stated_bandwidth.is_none() {
            self.trust.doubt(length_ns, &mut self.state.bandwidth);
        }
        self.apply_stated_caps();
        true
    }

    fn update_averages(&mut self, period: &Period, length_ns: f64) {
        let periods = length_ns / DEVICE_SAMPLE_NS as f64;
        let weight = 1.0 - (1.0 - SAMPLE_WEIGHT).powf(periods);
        let state = &mut self.state;
        let Usage { appended_bytes, synced_bytes, written_bytes } = period.usage;
        let rate = |bytes: u64| bytes as f64 * SECOND_NS / length_ns;
        approach(&mut state.demand, rate(appended_bytes + synced_bytes), weight);
        approach(&mut state.appended, rate(appended_bytes), weight);
        approach(&mut state.written, rate(written_bytes), weight);
        // A device that has become faster may never be full again.
        state.bandwidth = state.bandwidth.map(|known| known.max(DEVICE_FULL_SHARE * state.written));
        approach(&mut state.shards, period.reports as f64 / periods, weight);
        approach(&mut state.backlog, period.backlog_ns as f64 / length_ns, weight);
    }

    fn learn(&mut self, sample: &Sample) {
        let bytes = sample.bytes as f64 * SECOND_NS / sample.ns as f64;
        let requests = sample.requests as f64 * SECOND_NS / sample.ns as f64;
        let mean_bytes = bytes / requests;
        let is_large = mean_bytes >= LARGE_REQUEST_BYTES
            || sample.journal_bytes as f64 > JOURNALED_SHARE * sample.bytes as f64;
        let state = &mut self.state;
        if state.bandwidth.is_none() && is_large {
            // Small writes are cheap until they prove otherwise. Nothing else would try them.
            (state.bandwidth, state.request_bytes) = (Some(bytes), 0.0);
        }
        let Some(bandwidth) = &mut state.bandwidth else { return };
        if (is_large || bytes > *bandwidth) && self.stated_bandwidth.is_none() {
            approach(bandwidth, bytes, SAMPLE_WEIGHT);
        }
        if bytes >= DEVICE_FULL_SHARE * *bandwidth {
            state.request_bytes = state.request_bytes.min(mean_bytes) * (1.0 - SAMPLE_DECAY);
            state.requests = state.requests.map(|known| known.max(requests));
        } else if !is_large {
            approach(&mut state.request_bytes, *bandwidth / requests, SAMPLE_WEIGHT);
            approach(state.requests.get_or_insert(requests), requests, SAMPLE_WEIGHT);
        }
    }
}
