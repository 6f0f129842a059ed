//! The problems of single logs, which the metadata does not show.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::types::LogFault;

use super::{
    diagnosis::{Problem, named},
    survey::Survey,
};
use crate::layout::{Partition, counted, some_names};

/// One problem for each kind of fault.
pub(super) fn problems(survey: &Survey) -> impl Iterator<Item = Problem> {
    let mut found = BTreeMap::<_, (BTreeSet<i32>, BTreeSet<Partition>)>::new();
    for (id, disks) in &survey.brokers {
        for (topic, index, fault) in disks.iter().flat_map(|it| &it.faults) {
            let (nodes, partitions) = found.entry(*fault).or_default();
            nodes.insert(*id);
            partitions.insert((topic.as_str().into(), *index));
        }
    }
    found.into_iter().map(|(fault, (nodes, partitions))| {
        let (kind, state, advice) = describe(fault);
        let (count, brokers) = (counted(partitions.len(), "partition"), named("broker", &nodes));
        let names = some_names(&Vec::from_iter(&partitions));
        let message = format!("{count} on {brokers} {state}: {names}.");
        let partitions = Vec::from_iter(partitions);
        Problem { kind, message, advice: advice.to_owned(), nodes, partitions }
    })
}

/// The kind, the state and the advice.
fn describe(fault: LogFault) -> (&'static str, &'static str, &'static str) {
    match fault {
        LogFault::Corrupt => (
            "logs_corrupt",
            "with a corrupt log, which refuses writes",
            "The log is copied again if another replica is in sync. Otherwise run `millrace log \
             verify` on the partition's directory, and restore the files from a backup. The \
             broker's log and docs/reference/failures.md say how to accept the loss instead.",
        ),
        LogFault::StartMissing => (
            "logs_start_missing",
            "whose leader lacks its oldest segments",
            "Start all replicas, because one may still have these records, and the followers wait \
             for it. Without other replicas, put the files back while the broker is stopped. To \
             give the records up, run `millrace topics delete-records` with the partition's \
             earliest offset. For a compacted topic, see \"Missing files\" in \
             docs/reference/failures.md.",
        ),
        LogFault::CorruptBatch => (
            "logs_corrupt_batch",
            "with a corrupt or unreadable batch, at which consumers stop",
            "The log is copied again if another replica is in sync. Otherwise run `millrace log \
             verify` on the partition's directory. Then restore the segment from a backup, or \
             delete the records up to the end of that batch, which loses them. See \"Corrupt \
             segments\" in docs/recovery.md.",
        ),
        LogFault::CompactionStopped => (
            "logs_compaction_stopped",
            "whose compaction has stopped, so the log keeps growing",
            "The broker's log names the cause, which is usually a corrupt batch. Run `millrace log \
             verify` on the partition's directory, repair what it names, and restart the broker.",
        ),
        _ => (
            "logs_failed",
            "with a failed log, which refuses writes",
            "The broker's log names the cause. Repair the disk or put the files back, and restart \
             the broker.",
        ),
    }
}
