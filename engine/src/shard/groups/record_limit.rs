//! The limit on the size of one record in `__consumer_offsets`.

use crate::{
    group::OFFSETS_TOPIC,
    io::buf::Pool,
    limits::{BATCH_SHARE, DECOMPRESSED_BATCH_CAP_BYTES, GROUP_RECORD_BYTES_MAX},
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
