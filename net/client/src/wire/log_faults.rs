//! Millrace's tagged field about faulty logs. Kafka and release 0.4.0 ignore it.
//!
//! In a DescribeLogDirs request, an empty field asks for only the faulty logs. Each partition of
//! the response then has the field with one byte: the position of its fault in [`FAULTS`].

use millrace_base::types::LogFault;

use super::typed::{TaggedField, TaggedFields};

const TAG: u32 = 0x4d56;

const FAULTS: [LogFault; 5] = [
    LogFault::Corrupt,
    LogFault::Failed,
    LogFault::StartMissing,
    LogFault::CorruptBatch,
    LogFault::CompactionStopped,
];

/// The tagged fields of a partition, or with `None` those of a request.
pub fn encode(fault: Option<LogFault>) -> TaggedFields {
    let code = (0_u8..).zip(FAULTS).find(|(_, it)| Some(*it) == fault).map(|(code, _)| code);
    let field = TaggedField::new(TAG, Vec::from_iter(code).into());
    TaggedFields::from_sorted(vec![field]).expect("one is sorted")
}

pub fn is_asked(fields: &TaggedFields) -> bool {
    fields.contains_tag(TAG)
}

/// A fault of a later release counts as a failure.
pub(crate) fn decode(fields: &TaggedFields) -> Option<LogFault> {
    let code = *fields.iter().find(|it| it.tag() == TAG)?.data().first()?;
    Some(FAULTS.get(usize::from(code)).copied().unwrap_or(LogFault::Failed))
}
