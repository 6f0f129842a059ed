//! Finds the acknowledged records in the files of the disks, whatever the brokers say about them.

use std::{collections::BTreeSet, path::Path};

use millrace_engine::{
    batch::{Header, MAGIC, is_intact},
    log::is_journal_name,
    types::Offset,
};

use crate::{checker::BatchName, load::Load, machine::Machine};

/// The place of the magic byte in a batch.
const MAGIC_AT: usize = 16;

/// Records, each with the index of its load.
pub(crate) type Records = BTreeSet<(usize, Offset, BatchName)>;

/// Which files count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Places {
    /// The segments in a partition's own directory.
    Logs,
    /// Those, and the segments that are set aside.
    Segments,
    /// Those, and the journals. A journal can hold stale entries.
    Anywhere,
}

/// The acknowledged records that neither retention nor compaction will remove.
pub(crate) fn acknowledged(loads: &[Load]) -> Records {
    let of_load = |(at, load): (usize, &Load)| {
        load.lasting_records().into_iter().map(move |(offset, name)| (at, offset, name))
    };
    loads.iter().enumerate().flat_map(of_load).collect()
}

/// The acknowledged records on the disks of `machines`.
pub(crate) fn stored(loads: &[Load], machines: &[Machine], places: Places) -> Records {
    let mut found = Records::new();
    for disk in machines.iter().map(Machine::disk) {
        for path in disk.files() {
            let bytes = || disk.content(&path).expect("it is listed");
            if places == Places::Anywhere && is_journal_name(name_of(&path)) {
                for header in in_journal(&bytes()) {
                    found.extend((0..loads.len()).map(|at| record(at, &header)));
                }
            } else if let Some(at) = loads.iter().position(|it| is_segment_of(&path, it, places)) {
                found.extend(in_segment(&bytes()).map(|header| record(at, &header)));
            }
        }
    }
    &found & &acknowledged(loads)
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

fn is_segment_of(path: &Path, load: &Load, places: Places) -> bool {
    let suffix = path.parent().and_then(|dir| name_of(dir).strip_prefix(&load.to_string()));
    // In the middle of a swap, the output of a compaction is the only copy.
    let is_cleaned = places == Places::Anywhere && name_of(path).ends_with(".log.cleaned");
    (name_of(path).ends_with(".log") || is_cleaned)
        && suffix
            .is_some_and(|it| it.is_empty() || (places != Places::Logs && !it.ends_with("-delete")))
}

fn record(at: usize, header: &Header) -> (usize, Offset, BatchName) {
    (at, header.base_offset, (header.producer_id.0, header.base_sequence))
}

/// A batch that a power cut has torn is no copy, even if its header is whole.
fn intact_batch(bytes: &[u8]) -> Option<Header> {
    let header = Header::from_prefix(bytes).filter(Header::is_plausible)?;
    is_intact(bytes.get(..header.size_bytes())?).then_some(header)
}

/// A recycled file has older batches after its own, which do not count.
pub(crate) fn in_segment(bytes: &[u8]) -> impl Iterator<Item = Header> {
    let (mut at, mut end) = (0, Offset(0));
    let headers = std::iter::from_fn(move || {
        let header = intact_batch(bytes.get(at..)?).filter(|it| it.base_offset >= end)?;
        (at, end) = (at + header.size_bytes(), header.next_offset());
        Some(header)
    });
    headers.filter(|header| header.record_count > 0)
}

fn in_journal(bytes: &[u8]) -> impl Iterator<Item = Header> {
    let magics = (MAGIC_AT..bytes.len()).filter(|at| bytes[*at].cast_signed() == MAGIC);
    magics.filter_map(|at| intact_batch(&bytes[at - MAGIC_AT..]))
}
