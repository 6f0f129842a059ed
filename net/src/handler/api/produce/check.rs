//! Checks the batches of a request: quick ones on the shard, and the others at the compute pool.

use std::collections::VecDeque;

use millrace_engine::{
    batch::{self, Accepted, Begun, Codec, Compression, Header, Rejection, Rules},
    config::{CompressionType, TopicConfig},
    io::{Clock, Spawn, buf::Chain},
    limits::{BATCH_SHARE, DECOMPRESSED_BATCH_CAP_BYTES, QUICK_RECORDS_BYTES},
};

use super::{backpressure, time_slice::TimeSlice};
use crate::{
    handler::shared::{Broker, fan_out},
    limits::{VALIDATED_TOGETHER_MAX, VALIDATION_BYTES_MIN},
};

/// From this version on a batch may be compressed with zstd (KIP-110).
const ZSTD_SINCE: i16 = 7;

/// The verdict on a batch, and the wall time in ms at which it was checked.
pub(super) type Checked = (Result<Accepted, Rejection>, i64);

/// What a batch needs after the quick part of its check.
pub(super) enum Step {
    Done(Checked),
    Long(Box<LongWork>),
}

/// The rest of a batch's check, and its recompression.
pub(super) struct LongWork {
    begun: Begun,
    bytes: usize,
    now_ms: i64,
}

/// Checks batches of one topic.
pub(super) struct Checker<'a> {
    broker: &'a Broker,
    config: &'a TopicConfig,
    version: i16,
}

impl<'a> Checker<'a> {
    pub(super) fn new(broker: &'a Broker, config: &'a TopicConfig, version: i16) -> Self {
        Self { broker, config, version }
    }

    /// Does the part of the check that is quick.
    #[inline]
    pub(super) fn begin(&self, records: &Chain, now_ms: i64) -> Step {
        let pool_bytes = self.broker.shard.pool().full_budget_bytes();
        let strict = self.broker.config.check_records;
        let rules = Rules { strict, ..rules_of(self.config, self.version, pool_bytes) };
        match batch::begin(records, &rules, now_ms, QUICK_RECORDS_BYTES) {
            Ok(Begun::Done(accepted)) => Step::Done((Ok(accepted), now_ms)),
            Ok(begun) => Step::Long(Box::new(LongWork { begun, bytes: records.len(), now_ms })),
            Err(rejection) => Step::Done((Err(rejection), now_ms)),
        }
    }

    fn is_recompressed(&self, records: &Chain) -> bool {
        let sent = Header::from_chain(records, 0).and_then(|header| header.codec());
        compression_of(self.config).is_some_and(|wanted| sent != Some(wanted.codec))
    }

    /// Finishes `first` at the compute pool. If no other request waits for the pool, some of the
    /// `following` batches are checked at the same time. Returns the verdicts in order.
    pub(super) async fn finish_together(
        &self,
        first: Box<LongWork>,
        following: impl Iterator<Item = Chain>,
    ) -> VecDeque<Checked> {
        let env = self.broker.shard.env();
        let permit = backpressure::wait_for_pool(self.broker, first.bytes).await;
        let mut steps = vec![(Step::Long(first), permit)];
        let mut time_slice = TimeSlice::new(env);
        for records in following.take(VALIDATED_TOGETHER_MAX - 1) {
            // No budget covers a recompressed batch, so none is checked ahead.
            if time_slice.is_over() || self.is_recompressed(&records) {
                break;
            }
            let bytes = records.len().max(VALIDATION_BYTES_MIN);
            let Some(permit) = self.broker.long_frames.try_acquire(bytes) else { break };
            steps.push((self.begin(&records, env.wall_ms()), permit));
        }
        let checks = steps.into_iter().map(async |(step, permit)| {
            let checked = match step {
                Step::Done(checked) => checked,
                Step::Long(work) => env.run_long(move || (work.begun.finish(), work.now_ms)).await,
            };
            drop(permit);
            checked
        });
        fan_out::in_order(checks, VALIDATED_TOGETHER_MAX).await.into()
    }
}

/// What a batch of a topic must keep to. One that takes most of the shard's buffers, of which there
/// are `pool_bytes`, would wait for ever, and its partition behind it.
fn rules_of(config: &TopicConfig, version: i16, pool_bytes: usize) -> Rules {
    let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
    Rules {
        compacted: config.cleanup_policy.compact,
        timestamp_type: config.message_timestamp_type,
        timestamp_before_max_ms: config.message_timestamp_before_max_ms,
        timestamp_after_max_ms: config.message_timestamp_after_max_ms,
        max_message_bytes: config.max_message_bytes.min(pool_bytes / BATCH_SHARE),
        segment_bytes: size(config.segment_bytes),
        allow_zstd: version >= ZSTD_SINCE,
        max_record_bytes: config.max_decompressed_message_bytes,
        // No setting bounds a batch, and a few KiB could ask for 2 GiB.
        decompressed_cap_bytes: DECOMPRESSED_BATCH_CAP_BYTES,
        compression: compression_of(config),
        ..Rules::default()
    }
}

/// `None` keeps batches as they were sent.
fn compression_of(config: &TopicConfig) -> Option<Compression> {
    let (codec, level) = match config.compression_type {
        CompressionType::Producer => return None,
        CompressionType::Uncompressed => (Codec::None, None),
        CompressionType::Gzip => {
            (Codec::Gzip, Some(config.compression_gzip_level).filter(|level| *level != -1))
        }
        CompressionType::Snappy => (Codec::Snappy, None),
        CompressionType::Lz4 => (Codec::Lz4, None),
        CompressionType::Zstd => (Codec::Zstd, Some(config.compression_zstd_level)),
    };
    Some(Compression { codec, level })
}

#[cfg(test)]
mod tests {
    use millrace_engine::{config::BrokerConfig, limits::BUFFER_BUDGET_PER_SHARD_BYTES};

    use super::*;

    #[test]
    fn no_setting_lets_a_batch_grow_beyond_the_cap() {
        let broker = BrokerConfig::default();
        let rules = rules_of(&broker.topic_defaults, 9, BUFFER_BUDGET_PER_SHARD_BYTES);
        assert!(rules.decompressed_cap_bytes <= DECOMPRESSED_BATCH_CAP_BYTES);
    }

    #[test]
    fn no_setting_lets_a_batch_take_most_of_the_buffers() {
        let mut config = TopicConfig::clone(&BrokerConfig::default().topic_defaults);
        for pool_bytes in [4 << 20, BUFFER_BUDGET_PER_SHARD_BYTES] {
            // The default fits into the least that may be set.
            let least = BrokerConfig::default().topic_defaults.max_message_bytes;
            config.max_message_bytes = least;
            assert_eq!(rules_of(&config, 9, pool_bytes).max_message_bytes, least);
            config.max_message_bytes = usize::MAX;
            assert_eq!(rules_of(&config, 9, pool_bytes).max_message_bytes, pool_bytes / 2);
        }
    }
}
