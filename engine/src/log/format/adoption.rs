//! The extra files that turn copies of another cluster's segments into a Millrace log.
//!
//! All copied records count as durable, so recovery reports a bad copy as corruption and does not
//! truncate it as a torn write. The producer state is empty: this cluster assigns the same producer
//! IDs to other clients, whose batches would otherwise look like duplicates.

use super::{
    durable_end::{self, Checkpoint},
    names::{LOG_SUFFIX, PRODUCERS_SUFFIX, file_name},
    snapshot,
};
use crate::{
    log::producers::{Producers, aborted::AbortedIndex},
    types::Offset,
};

/// Names and bytes of the files to lay beside segments of a log from `log_start` to `end`.
pub(crate) fn adoption(
    log_start: Offset,
    end: Offset,
    aborted: AbortedIndex,
) -> [(String, Vec<u8>); 3] {
    let mut producers = Producers::default();
    producers.transactions_mut().restore_aborted(aborted);
    assert!(log_start <= end, "a log does not end before it begins");
    let record =
        Checkpoint { durable_end: end, log_start, dense_from: end, ..Checkpoint::default() };
    [
        (durable_end::FILE_NAME.to_owned(), record.encode_file()),
        (file_name(end, PRODUCERS_SUFFIX), snapshot::encode(&producers, end)),
        // A snapshot counts at the border of a segment.
        (file_name(end, LOG_SUFFIX), Vec::new()),
    ]
}

/// The files of an empty log at `start`, in the order in which they are to be written. `snapshot`
/// has its producers, if they are known.
pub(crate) fn resumption(start: Offset, snapshot: Option<Vec<u8>>) -> Vec<(String, Vec<u8>)> {
    let [record, (name, _), segment] = adoption(start, start, AbortedIndex::default());
    match snapshot {
        Some(snapshot) => vec![(name, snapshot), record, segment],
        None => vec![record],
    }
}
