//! What transactional clients were told, and the rules of atomicity, isolation and fencing.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::{
    batch::{EndMarker, HEADER_BYTES, Header, Marker},
    shard::reads::Fetched,
    types::Offset,
};

/// The number of a transaction among all of one run. Its records carry it as their base timestamp.
pub(crate) type Serial = usize;

/// A group's offsets by partition. A transaction commits its serial as the offset of partition 0,
/// and of a partition that no other transaction uses.
pub(crate) type Offsets = BTreeMap<i32, Serial>;

/// The transactions whose records a `read_committed` consumer delivers from this response, and the
/// offset of its next fetch.
pub(crate) fn visible_in(fetched: &Fetched) -> (Vec<Serial>, Option<Offset>) {
    let mut listed = fetched.aborted.as_deref().unwrap_or_default().to_vec();
    let (mut aborted, mut visible, mut next, mut at) = (BTreeSet::new(), Vec::new(), None, 0);
    while let Some(header) = Header::from_chain(&fetched.records, at) {
        let payload = fetched.records.sub(at + HEADER_BYTES..at + header.size_bytes()).to_vec();
        (at, next) = (at + header.size_bytes(), Some(header.next_offset()));
        aborted.extend(listed.extract_if(.., |it| it.1 <= header.base_offset).map(|it| it.0));
        match EndMarker::parse(&header, &payload).map(|marker| marker.outcome) {
            Some(Marker::Abort) => drop(aborted.remove(&header.producer_id)),
            None if !aborted.contains(&header.producer_id) => {
                visible.push(usize::try_from(header.base_timestamp_ms).expect("a serial"));
            }
            _ => {}
        }
    }
    (visible, next)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// Its producer has not asked to commit it.
    NotCommitted,
    /// Its producer has asked to commit it after being replaced.
    Fenced,
    Unknown,
    /// Its producer was told so, or a consumer has seen it.
    Committed,
}

/// All transactions of a run.
#[derive(Default)]
pub(crate) struct Ledger {
    /// Each with the index of its transactional ID.
    transactions: Vec<(usize, Fate)>,
    violation: Option<String>,
}

impl Ledger {
    pub(crate) fn verdict(&self) -> Result<(), String> {
        self.violation.clone().map_or(Ok(()), Err)
    }

    pub(crate) fn begin(&mut self, owner: usize) -> Serial {
        self.transactions.push((owner, Fate::NotCommitted));
        self.transactions.len() - 1
    }

    pub(crate) fn commits_of(&self, owner: usize) -> usize {
        self.transactions.iter().filter(|it| **it == (owner, Fate::Committed)).count()
    }

    pub(crate) fn request_commit(&mut self, serial: Serial, is_replaced: bool) {
        let fate = &mut self.transactions[serial].1;
        if *fate == Fate::NotCommitted {
            *fate = if is_replaced { Fate::Fenced } else { Fate::Unknown };
        }
    }

    /// A client was told that the transaction is committed, or was given its records or offset.
    pub(crate) fn observe(&mut self, serial: Serial) {
        let text = match std::mem::replace(&mut self.transactions[serial].1, Fate::Committed) {
            Fate::NotCommitted => "isolation: a consumer has seen the uncommitted",
            Fate::Fenced => "fencing: a replaced producer has committed",
            Fate::Unknown | Fate::Committed => return,
        };
        self.violation.get_or_insert(format!("{text} transaction {serial}"));
    }

    /// At the end, each partition has each committed transaction once, and so have the groups'
    /// offsets. A group's offset of partition 0 is that of its producer's last one.
    pub(crate) fn check(
        &mut self,
        partitions: &[Vec<Serial>],
        offsets: &[Offsets],
    ) -> Result<(), String> {
        let in_groups = offsets.iter().flat_map(|it| it.range(1..)).map(|it| *it.1).collect();
        let counts = |serial| {
            partitions
                .iter()
                .chain([&in_groups])
                .map(move |all| all.iter().filter(|it| **it == serial).count())
        };
        for (serial, (_, fate)) in self.transactions.iter().enumerate() {
            let counts: Vec<_> = counts(serial).collect();
            let expected = usize::from(*fate == Fate::Committed || counts[0] > 0);
            if counts.iter().any(|count| *count != expected) {
                return Err(format!(
                    "atomicity: transaction {serial} is {fate:?} and visible {counts:?} times"
                ));
            }
        }
        partitions[0].iter().for_each(|serial| self.observe(*serial));
        for (owner, offset) in offsets.iter().map(|it| it.get(&0)).enumerate() {
            let last = partitions[0].iter().rfind(|serial| self.transactions[**serial].0 == owner);
            if offset != last {
                return Err(format!(
                    "atomicity: the offset is {offset:?} after transaction {last:?}"
                ));
            }
        }
        self.verdict()
    }
}
