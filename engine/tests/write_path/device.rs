//! A block device with a latency, caps on requests and bytes, and perhaps a volatile cache.

/// An idle device saves up the requests of this long, as the token bucket of a cloud volume does.
const BURST_NS: u64 = 10_000_000;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Model {
    pub latency_us: u64,
    pub requests_per_s: u64,
    pub mb_per_s: u64,
    /// The time of a cache flush, or 0 without a volatile cache.
    pub flush_us: u64,
}

/// A basic cloud volume.
pub(crate) const VOLUME: Model =
    Model { latency_us: 1_000, requests_per_s: 3_000, mb_per_s: 125, flush_us: 0 };
/// A tenth of a server's NVMe drive.
pub(crate) const DRIVE: Model =
    Model { latency_us: 30, requests_per_s: 30_000, mb_per_s: 200, flush_us: 0 };
/// A drive that no shard can fill.
pub(crate) const FAST: Model =
    Model { latency_us: 20, requests_per_s: 1_000_000, mb_per_s: 8_000, flush_us: 0 };
/// A desktop's SSD, which has a volatile cache.
pub(crate) const CACHED: Model =
    Model { latency_us: 80, requests_per_s: 20_000, mb_per_s: 150, flush_us: 300 };
/// Network storage in another building.
pub(crate) const DISTANT: Model =
    Model { latency_us: 10_000, requests_per_s: 5_000, mb_per_s: 100, flush_us: 0 };
/// A small cloud volume with few requests for its bandwidth.
pub(crate) const FEW_REQUESTS: Model =
    Model { latency_us: 2_000, requests_per_s: 500, mb_per_s: 100, flush_us: 0 };

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    pub requests: u64,
    pub bytes: u64,
    pub flushes: u64,
    /// Those of the bytes that were records of journals, and zeros.
    pub journal_bytes: u64,
    pub zero_bytes: u64,
}

pub(crate) struct Device {
    pub model: Model,
    pub counters: Counters,
    requests_until_ns: u64,
    bytes_until_ns: u64,
    last_completion_ns: u64,
}

impl Device {
    pub(crate) fn new(model: Model) -> Self {
        let counters = Counters::default();
        Self { model, counters, requests_until_ns: 0, bytes_until_ns: 0, last_completion_ns: 0 }
    }

    /// When a request that arrives now completes. `percent` varies its latency.
    pub(crate) fn transfer(&mut self, now_ns: u64, bytes: u64, percent: u64) -> u64 {
        self.counters.requests += 1;
        self.counters.bytes += bytes;
        let admitted_ns = self.requests_until_ns.max(now_ns.saturating_sub(BURST_NS));
        self.requests_until_ns = admitted_ns + 1_000_000_000 / self.model.requests_per_s;
        let began_ns = self.bytes_until_ns.max(admitted_ns).max(now_ns);
        self.bytes_until_ns = began_ns + bytes * 1_000 / self.model.mb_per_s;
        let completion_ns = self.bytes_until_ns + self.model.latency_us * 10 * percent;
        self.last_completion_ns = self.last_completion_ns.max(completion_ns);
        completion_ns
    }

    /// The same for a flush, during which nothing is transferred. It overtakes no request.
    pub(crate) fn flush(&mut self, now_ns: u64) -> u64 {
        if self.model.flush_us == 0 {
            return now_ns;
        }
        self.counters.flushes += 1;
        self.bytes_until_ns = self.bytes_until_ns.max(now_ns) + self.model.flush_us * 1_000;
        self.bytes_until_ns.max(self.last_completion_ns)
    }
}
