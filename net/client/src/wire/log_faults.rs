//! Millrace's tagged field about faulty logs. Kafka and release 0.4.0 ignore it.
//!
//! In a DescribeLogDirs request, an empty field asks for only the faulty logs. Each partition of
//! the response then has the field with one byte: the position of its fault in `FAULTS`.

use millrace_base::types::LogFault;

use super::{tag::Tag, typed::TaggedFields};

pub const TAG: Tag = Tag(0x4d56);

const FAULTS: [LogFault; 5] = [
    LogFault::Corrupt,
    LogFault::Failed,
    LogFault::StartMissing,
    LogFault::CorruptBatch,
    LogFault::CompactionStopped,
];

/// The tagged fields of a partition.
pub fn encode(fault: LogFault) -> TaggedFields {
    TAG.with((0_u8..).zip(FAULTS).filter(|(_, it)| *it == fault).map(|(code, _)| code).collect())
}

/// A fault of a later release counts as a failure.
pub(crate) fn decode(fields: &TaggedFields) -> Option<LogFault> {
    let code = *TAG.contents(fields)?.first()?;
    Some(FAULTS.get(usize::from(code)).copied().unwrap_or(LogFault::Failed))
}
