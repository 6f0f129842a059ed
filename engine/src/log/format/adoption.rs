//! What makes a log of ours out of copies of another cluster's segments.
//!
//! All of them count as durable, so that a bad copy is damage and no torn tail. Their producers are
//! forgotten: this cluster gives the same ids to others, whose batches would pass for repeats.

use super::{
    durable_end::{self, Checkpoint},
    names::{LOG_SUFFIX, PRODUCERS_SUFFIX, file_name},
    snapshot,
};
use crate::{limits::DIRECT_ALIGNMENT_BYTES, log::producers::Producers, types::Offset};

/// Names and bytes of the files to lay beside segments of a log from `log_start` to `end`.
pub(crate) fn adoption(log_start: Offset, end: Offset) -> [(String, Vec<u8>); 3] {
    assert!(log_start <= end, "a log does not end before it begins");
    let slots = [0, 1].map(|sequence| {
        let mut slot =
            Checkpoint { sequence, durable_end: end, log_start, dense_from: end }.encode();
        slot.resize(DIRECT_ALIGNMENT_BYTES, 0);
        slot
    });
    [
        (durable_end::FILE_NAME.to_owned(), slots.concat()),
        (file_name(end, PRODUCERS_SUFFIX), snapshot::encode(&Producers::default(), end)),
        // A snapshot counts at the border of a segment.
        (file_name(end, LOG_SUFFIX), Vec::new()),
    ]
}
