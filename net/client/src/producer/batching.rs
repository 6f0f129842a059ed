//! The rules by which records form batches and requests. A benchmark chooses those of the client
//! whose performance it predicts. `docs/design/client-and-tools.md` compares them.

use std::time::Duration;

use millrace_base::batch::HEADER_BYTES;

/// Whose rules a producer follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Batching {
    /// Java's, except that `batch.size` counts uncompressed bytes, and that a batch takes only its
    /// own size of `buffer.memory`.
    #[default]
    Native,
    /// Those of Kafka's Java producer.
    Java,
    /// Those of librdkafka.
    Librdkafka {
        /// `batch.num.messages`.
        batch_records: usize,
        /// `queue.buffering.max.messages`; 0 sets no limit.
        queued_records: usize,
        /// `sticky.partitioning.linger.ms`.
        sticky: Duration,
    },
}

impl Batching {
    pub(super) fn is_librdkafka(self) -> bool {
        matches!(self, Self::Librdkafka { .. })
    }
}

/// What a producer has sent since it connected, including retries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestTotals {
    /// Produce requests.
    pub requests: u64,
    /// The batches in them.
    pub batches: u64,
    /// The records in them.
    pub records: u64,
    /// The sum of the throttle times in the responses, in ms.
    pub throttle_total_ms: u64,
    /// The longest of them.
    pub throttle_longest_ms: u64,
}

/// The compression ratio that Java's producer expects of a topic's next batch, in thousandths.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExpectedRatio(usize);

impl Default for ExpectedRatio {
    fn default() -> Self {
        Self(1_000)
    }
}

impl ExpectedRatio {
    /// The expected size of a batch of `plain_bytes`, with Java's margin of 5 %.
    pub(crate) fn size_bytes(self, plain_bytes: usize) -> usize {
        HEADER_BYTES + (plain_bytes - HEADER_BYTES) * self.0 * 105 / 100_000
    }

    /// The ratio falls slowly and rises quickly, so that few batches become too large.
    pub(crate) fn learn(&mut self, plain_bytes: usize, sealed_bytes: usize) {
        let seen = (sealed_bytes - HEADER_BYTES) * 1_000 / (plain_bytes - HEADER_BYTES).max(1);
        self.0 = seen.max(if seen > self.0 { self.0 + 50 } else { self.0.saturating_sub(5) });
    }
}
