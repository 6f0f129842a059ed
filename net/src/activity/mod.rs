//! Reads the audit log as a client, for `millrace audit` and the console's Activity view.
//!
//! Clients can write to the topic while auditing is off, so no record is trusted to be an event.

mod entry;
mod filter;
mod sequences;

use std::{collections::BTreeMap, ops::Range};

use millrace_engine::meta::AUDIT_TOPIC;

pub use self::{
    entry::{Entry, Kind, Resource},
    filter::{Filter, Outcome},
    sequences::{Gap, Sequences},
};
use crate::client::{
    admin::{Admin, OffsetSpec},
    config::IsolationLevel,
    error::Result,
};

const FETCH_BYTES: i32 = 1 << 20;

/// How many offsets apart the parts of an event are looked for.
const PARTS_APART: i64 = 2_000;

/// Reads any ranges of offsets in any order, and returns each event once.
#[derive(Default)]
pub struct Reader {
    /// Which events it returns.
    pub filter: Filter,
    /// The sequence numbers of all events that it has read, returned or not.
    pub sequences: Sequences,
    /// The number of records that are not events.
    pub unreadable: u64,
    /// The size of all records that it has read.
    pub(crate) bytes: usize,
}

impl Reader {
    /// The offsets of `partition` that can have events of the filter's time. An event can be
    /// written long after it has happened, so the range always reaches the end of the log.
    ///
    /// # Errors
    /// If the partition has no leader, or the caller may not describe the topic.
    pub fn offsets(&self, admin: &mut Admin, partition: i32) -> Result<Range<i64>> {
        let spec = self.filter.since_ms.map_or(OffsetSpec::Earliest, OffsetSpec::Timestamp);
        let end = admin.list_offset(AUDIT_TOPIC, partition, OffsetSpec::Latest)?.offset;
        let start = admin.list_offset(AUDIT_TOPIC, partition, spec)?.offset;
        Ok(if start < 0 { end } else { start.min(end) }..end)
    }

    /// Fetches once, and moves the start of `offsets` past the events that it returns.
    ///
    /// # Errors
    /// If the partition has no leader, or the caller may not read the topic.
    pub fn read(
        &mut self,
        admin: &mut Admin,
        partition: i32,
        offsets: &mut Range<i64>,
    ) -> Result<Vec<Entry>> {
        let (mut entries, topic) = (Vec::new(), AUDIT_TOPIC.into());
        let level = IsolationLevel::ReadUncommitted;
        admin.read_some((&topic, partition), offsets, FETCH_BYTES, level, &mut |record| {
            self.bytes += record.value.map_or(0, <[u8]>::len);
            let Some(entry) = Entry::parse(record) else { return self.unreadable += 1 };
            if self.sequences.add(&entry) && self.filter.matches(&entry) {
                entries.push(entry);
            }
        })?;
        Ok(entries)
    }
}

/// The event of which `entry` is a part, with the resources of all parts that the log has.
pub(crate) fn whole(admin: &mut Admin, entry: Entry, log: &Range<i64>) -> Result<Entry> {
    let Some((_, count)) = entry.part() else { return Ok(entry) };
    let (mut reader, mut parts) = (Reader::default(), BTreeMap::new());
    // The parts are neighbours unless another node has written between them, so the search widens.
    let near = i64::try_from(count).map_or(PARTS_APART, |it| it.min(PARTS_APART));
    for reach in [near, PARTS_APART.min(near * 8), PARTS_APART] {
        let mut offsets = log.start.max(entry.offset - reach)..log.end.min(entry.offset + reach);
        while !offsets.is_empty() && u64::try_from(parts.len()) != Ok(count) {
            let read = reader.read(admin, entry.partition, &mut offsets)?.into_iter();
            parts.extend(read.filter(|it| it.id() == entry.id()).map(|it| (it.part(), it)));
        }
    }
    Ok(entry.joined(parts.into_values().collect()))
}
