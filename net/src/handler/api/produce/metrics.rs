//! Counts the outcome of a Produce request.

use millrace_engine::shard::Produced;

use super::{StartedName, StartedPartition, StartedTopic};
use crate::{
    handler::shared::errors::code_of_failure,
    recorder::Recorder,
    wire::{ApiKey, ErrorCode},
};

/// Counts each batch for its topic, and each error. `missing` is the error of a batch without a
/// result. A duplicate adds no records or bytes.
pub(super) fn record(
    recorder: &Recorder,
    topics: &[StartedTopic],
    partitions: &[StartedPartition],
    produced: &[Option<Produced>],
    missing: ErrorCode,
) {
    if !recorder.is_on() {
        return;
    }
    let names = topics.iter().flat_map(|it| std::iter::repeat_n(&it.name, it.partitions));
    for ((name, partition), produced) in names.zip(partitions).zip(produced) {
        let stored = match (&partition.refused, produced) {
            (Some(refused), _) => Err(refused.error),
            (None, Some(Ok(appended))) if appended.duplicate => Ok((0, 0)),
            (None, Some(Ok(appended))) => {
                let records = appended.last_offset.0.abs_diff(appended.base_offset.0) + 1;
                Ok((records, partition.bytes.into()))
            }
            (None, Some(Err(failure))) => Err(code_of_failure(*failure)),
            (None, None) => Err(missing),
        };
        if let Err(code) = stored {
            recorder.error(ApiKey::Produce, code);
        }
        if let StartedName::Known(topic) = name {
            recorder.produced(topic.id, stored.ok());
        }
    }
}
