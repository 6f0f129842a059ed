//! The limit on the size of one record in `__consumer_offsets`.

use std::collections::BTreeMap;

use crate::{
    group::OFFSETS_TOPIC,
    io::buf::Pool,
    limits::{
        BATCH_SHARE, DECOMPRESSED_BATCH_CAP_BYTES, GROUP_BATCH_BYTES, GROUP_RECORD_BYTES_MAX,
    },
    meta::Image,
};

/// The longest batch that a shard with `pool` can append and load again, whatever the settings say.
pub(super) fn loadable_bytes(pool: &Pool) -> usize {
    DECOMPRESSED_BATCH_CAP_BYTES.min(pool.full_budget_bytes() / BATCH_SHARE)
}

/// The longest batch with one record of a group. As in Kafka, `max.message.bytes` raises it.
#[must_use]
pub fn group_batch_bytes_max(image: &Image, pool: &Pool) -> usize {
    let topic = image.topic(OFFSETS_TOPIC);
    let config = topic.map_or(&image.config().topic_defaults, |it| &it.config);
    config.max_message_bytes.max(GROUP_RECORD_BYTES_MAX).min(loadable_bytes(pool))
}

/// The sizes of a coordinator's current records that need a batch of their own, by key.
#[derive(Default)]
pub(super) struct LargeRecords(BTreeMap<Vec<u8>, usize>);

impl LargeRecords {
    /// Takes the next record of the log.
    pub(super) fn note(&mut self, key: &[u8], value: Option<&[u8]>) {
        match value.map(|it| key.len() + it.len()).filter(|bytes| *bytes > GROUP_BATCH_BYTES) {
            Some(bytes) => self.0.insert(key.to_vec(), bytes),
            None => self.0.remove(key),
        };
    }

    pub(super) fn largest_bytes(&self) -> usize {
        self.0.values().copied().max().unwrap_or(0)
    }
}
