//! One step of browsing or searching, bounded in time, memory and results.
//!
//! It holds one fetch response and one decompressed batch at a time.

use std::{
    thread,
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use super::{Source, decoded::Decoded, filter::Filter, optional, shown};
use crate::{
    admin::Request,
    audit::Activity,
    client::{
        admin::{Admin, Fetch},
        consumer::{Fetched, RecordView},
        error::{ClientError, Kind},
    },
    limits::{
        CONSOLE_BATCH_BYTES, CONSOLE_DETAIL_BYTES, CONSOLE_FETCH_BYTES, CONSOLE_PREVIEW_BYTES,
        CONSOLE_RANGES, CONSOLE_RECORDS, CONSOLE_SCAN_TIME,
    },
    monitor::console::{
        Viewer,
        refusal::{Refusal, Result, explain},
        tally::Tally,
    },
    registry::Decoder,
};

/// How long a scan waits for records that the leader has to download from the bucket.
const DOWNLOAD_WAIT: Duration = Duration::from_secs(1);

/// The pause between its fetches meanwhile.
const DOWNLOAD_PAUSE: Duration = Duration::from_millis(20);

/// The offsets of a partition that are still to be read. `to` is not among them.
struct Range {
    partition: i32,
    from: i64,
    to: i64,
    /// The times of the first and the last record read, a match or not. The page merges
    /// partitions by them.
    times_ms: Option<(i64, i64)>,
}

impl Range {
    /// From `PARTITION:FROM:TO`.
    fn parse(text: &str) -> Option<Self> {
        let (partition, offsets) = text.split_once(':')?;
        let (from, to) = offsets.split_once(':')?;
        let (partition, from, to) = (partition.parse().ok()?, from.parse().ok()?, to.parse().ok()?);
        (0..=to).contains(&from).then_some(Self { partition, from, to, times_ms: None })
    }
}

pub(in crate::monitor::console) struct Scan {
    source: Source,
    ranges: Vec<Range>,
    filter: Filter,
    /// The most records to return of each range.
    each: usize,
    form: Form,
    /// `None` on a node without the schema registry.
    decoder: Option<Decoder>,
}

/// How a scan returns its records. All but a list have one record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    List,
    /// More of the record is shown.
    Detail,
    /// All bytes of the key.
    Key,
    /// All bytes of the value.
    Value,
}

/// What a scan has found so far.
struct Findings {
    deadline: Instant,
    records: Vec<Value>,
    /// The current range ends when there are this many records.
    wanted: usize,
    /// The batches that could not be read.
    skipped: Vec<Value>,
    bytes: usize,
    /// The key or the value to download, unless it is null.
    whole: Option<Vec<u8>>,
}

impl Findings {
    fn new(wanted: usize) -> Self {
        let (records, skipped, bytes, whole) = Default::default();
        Self {
            deadline: Instant::now() + CONSOLE_SCAN_TIME,
            records,
            wanted,
            skipped,
            bytes,
            whole,
        }
    }

    fn add(&mut self, record: &RecordView<'_>, decoded: &Decoded, form: Form) {
        let max_bytes =
            if form == Form::Detail { CONSOLE_DETAIL_BYTES } else { CONSOLE_PREVIEW_BYTES };
        self.records.push(shown::record(record, decoded, max_bytes));
        match form {
            Form::Key => self.whole = record.key.map(Vec::from),
            Form::Value => self.whole = record.value.map(Vec::from),
            Form::List | Form::Detail => {}
        }
    }

    fn has_room(&self) -> bool {
        self.records.len() < self.wanted
            && self.skipped.len() < CONSOLE_RECORDS
            && Instant::now() < self.deadline
    }
}

impl Scan {
    /// From the parameters `ranges`, `each` and `detail`, and those of a [`Filter`].
    pub(in crate::monitor::console) fn new(
        source: Source,
        request: &Request<'_>,
        decoder: Option<Decoder>,
    ) -> Result<Self> {
        let ranges: Option<Vec<_>> =
            request.parameter("ranges").split(',').map(Range::parse).collect();
        let ranges = ranges.filter(|it| it.len() <= CONSOLE_RANGES).ok_or_else(|| {
            Refusal::invalid(format!("`ranges` takes 1 to {CONSOLE_RANGES} of PARTITION:FROM:TO."))
        })?;
        ranges.iter().try_for_each(|it| source.check_partition(it.partition).map(drop))?;
        Ok(Self {
            source,
            ranges,
            filter: Filter::new(request)?,
            each: optional(request, "each")?.unwrap_or(CONSOLE_RECORDS).clamp(1, CONSOLE_RECORDS),
            form: if optional(request, "detail")? == Some(true) {
                Form::Detail
            } else {
                Form::List
            },
            decoder,
        })
    }

    /// From the parameters `partition`, `offset` and `part`, which is `key` or `value`.
    pub(in crate::monitor::console) fn of_one_record(
        source: Source,
        request: &Request<'_>,
    ) -> Result<Self> {
        let invalid = || {
            Refusal::invalid(
                "A download needs a `partition`, an `offset`, and the `part` key or value.",
            )
        };
        let form = match &*request.parameter("part") {
            "key" => Form::Key,
            "value" => Form::Value,
            _ => return Err(invalid()),
        };
        let partition =
            source.check_partition(optional(request, "partition")?.ok_or_else(invalid)?)?;
        let from = optional(request, "offset")?
            .filter(|it| (0..i64::MAX).contains(it))
            .ok_or_else(invalid)?;
        let ranges = vec![Range { partition, from, to: from + 1, times_ms: None }];
        Ok(Self { source, ranges, filter: Filter::All, each: 1, form, decoder: None })
    }

    /// The bytes that [`Scan::of_one_record`] has asked for.
    pub(in crate::monitor::console) fn download(
        mut self,
        admin: &mut Admin,
        viewer: &Viewer,
    ) -> Result<Vec<u8>> {
        admin.metadata(Some(&[&self.source.topic]))?;
        let (mut range, mut found) = (self.ranges.remove(0), Findings::new(1));
        let (offsets, mut tally) = (range.from..range.to, Tally::default());
        self.read(admin, &mut range, &mut found)?;
        tally.add((&self.source.topic, range.partition), offsets, found.records.len());
        tally.record(viewer, ("DownloadRecord", Activity::Read), None);
        found.whole.ok_or_else(|| {
            Refusal::not_found(match (found.records.len(), found.skipped.len()) {
                (0, 0) => "There is no record at this offset.",
                (0, _) => "The record's batch is corrupt, or too large for the console.",
                _ => "This part of the record is null.",
            })
        })
    }

    /// Reads the ranges in their order. `reached` has an entry for each one that had its turn.
    pub(in crate::monitor::console) fn run(
        mut self,
        admin: &mut Admin,
        viewer: &Viewer,
    ) -> Result<Value> {
        admin.metadata(Some(&[&self.source.topic]))?;
        let (mut found, mut reached, mut tally) = (Findings::new(0), Vec::new(), Tally::default());
        let most = if self.form == Form::List { CONSOLE_RECORDS } else { 1 };
        for mut range in std::mem::take(&mut self.ranges) {
            found.wanted = most.min(found.records.len() + self.each);
            if !reached.is_empty() && !found.has_room() {
                break;
            }
            let (from, before) = (range.from, found.records.len());
            let problem = self.read(admin, &mut range, &mut found).err().map(|it| explain(&it));
            let partition = (&*self.source.topic, range.partition);
            tally.add(partition, from..range.from, found.records.len() - before);
            reached.push(json!({
                "from": range.from,
                "firstTimeMs": range.times_ms.map(|it| it.0),
                "lastTimeMs": range.times_ms.map(|it| it.1),
                "problem": problem,
            }));
        }
        let is_search = !matches!(self.filter, Filter::All);
        let operation = if is_search { "SearchRecords" } else { "ReadRecords" };
        tally.record(viewer, (operation, Activity::Read), None);
        let Findings { records, skipped, bytes, .. } = found;
        Ok(json!({ "records": records, "reached": reached, "skipped": skipped, "bytes": bytes }))
    }

    /// Reads at least one batch, however late it is, so that a slow node still makes progress.
    fn read(
        &mut self,
        admin: &mut Admin,
        range: &mut Range,
        found: &mut Findings,
    ) -> std::result::Result<(), ClientError> {
        let is_search = !matches!(self.filter, Filter::All);
        let max_bytes = if is_search { CONSOLE_FETCH_BYTES } else { CONSOLE_FETCH_BYTES / 8 };
        let topic = self.source.topic.clone();
        let partition = (&topic, range.partition);
        let wait_until = Instant::now() + DOWNLOAD_WAIT;
        while range.from < range.to {
            let before = range.from;
            match admin.fetch_once(partition, range.from, max_bytes, self.source.level)? {
                Fetch::Batches(batches) => {
                    self.read_batches(batches.capped(CONSOLE_BATCH_BYTES), range, found);
                }
                Fetch::StartsAt(start) => range.from = start.min(range.to),
                // The range ends where the log once did, so a new leader has yet to get there.
                Fetch::Ended => {
                    let text = format!("the leader does not serve offset {before} yet");
                    return Err(ClientError::new(Kind::TimedOut, text));
                }
            }
            if range.from == before {
                // The first fetch of records in the bucket only starts their download.
                if self.source.is_tiered && Instant::now() < wait_until {
                    thread::sleep(DOWNLOAD_PAUSE);
                    continue;
                }
                let cause =
                    if self.source.is_tiered { "the bucket may be slow or down, or " } else { "" };
                let text =
                    format!("the leader returned no records; {cause}a fetch quota may be exceeded");
                return Err(ClientError::new(Kind::TimedOut, text));
            }
            if !found.has_room() {
                break;
            }
        }
        Ok(())
    }

    fn read_batches(&mut self, mut batches: Fetched, range: &mut Range, found: &mut Findings) {
        while let Some(header) = batches.peek() {
            // The first match that there is no room for is where the next request goes on.
            let mut next = header.next_offset().0.clamp(range.from, range.to);
            let is_read = header.size_bytes() <= CONSOLE_BATCH_BYTES
                && batches
                    .next_batch(range.from, &mut |record| {
                        let time_ms = record.timestamp_ms;
                        let times_ms = range.times_ms.get_or_insert((time_ms, time_ms));
                        if record.offset < next {
                            times_ms.1 = time_ms;
                            next = self.visit(record, found).unwrap_or(next);
                        }
                    })
                    .is_ok();
            if !is_read {
                batches.skip_batch();
                let (from, to) = (header.base_offset.0, header.next_offset().0);
                found.skipped.push(json!({ "partition": range.partition, "from": from, "to": to }));
            }
            found.bytes += header.size_bytes();
            range.from = next;
            if range.from == range.to || !found.has_room() {
                return;
            }
        }
    }

    /// Adds `record` if it matches. Returns the offset at which the next request must go on, if
    /// this one can take no more records of the batch.
    fn visit(&mut self, record: &RecordView<'_>, found: &mut Findings) -> Option<i64> {
        let decoded = Decoded::new(self.decoder.as_mut(), record);
        if self.filter.matches(record, &decoded) {
            if found.records.len() >= found.wanted {
                return Some(record.offset);
            }
            found.add(record, &decoded, self.form);
        }
        let is_late = decoded.was_slow() && Instant::now() >= found.deadline;
        (is_late && !matches!(self.filter, Filter::All)).then_some(record.offset + 1)
    }
}
