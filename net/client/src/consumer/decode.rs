//! From the bytes of a fetch to records: sans-I/O.
//!
//! A broker answers with whole batches from the one that holds the position on, so the first may
//! start before it, and an old broker may cut the last one short. Neither is an error. Nothing
//! else is passed over in silence: a batch that does not check out fails the poll.

use std::collections::HashSet;

use millrace_base::{
    batch::{HEADER_BYTES, Header, Marker, Record, RecordHeaders, Records, checksum, record_bytes},
    io::buf::Chain,
    limits::FRAME_CAP_BYTES,
};

use crate::error::{ClientError, Kind, Result};

/// Most bytes that a batch may unfold to: what the largest frame could have carried plain.
const DECOMPRESSED_CAP_BYTES: usize = FRAME_CAP_BYTES;

/// A record that borrows its data from the fetch response.
#[derive(Clone, Copy, Debug)]
pub struct RecordView<'a> {
    /// Topic it is from.
    pub topic: &'a str,
    /// Partition it is from.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// The timestamp in ms since the epoch: the create time, or the log append time if the topic
    /// uses `LogAppendTime`.
    pub timestamp_ms: i64,
    /// Its key; `None` is null.
    pub key: Option<&'a [u8]>,
    /// Its value; `None` is null.
    pub value: Option<&'a [u8]>,
    /// Its headers.
    pub headers: RecordHeaders<'a>,
}

/// Fetched batches of one partition, of which some may have been read.
#[derive(Debug)]
pub struct Fetched {
    /// Topic they are from.
    pub(crate) topic: std::sync::Arc<str>,
    /// Partition they are from.
    pub(crate) partition: i32,
    records: Chain,
    check_crcs: bool,
    /// The most bytes that a batch may decompress to.
    cap_bytes: usize,
    /// Aborted transactions by first offset, descending, and the producers now inside one.
    aborted: Vec<(i64, i64)>,
    aborting: HashSet<i64>,
}

impl Fetched {
    /// Batches as fetched. `aborted` lists `(producer id, first offset)` for a reader that wants
    /// committed records only.
    pub(crate) fn new(
        topic: std::sync::Arc<str>,
        partition: i32,
        records: Chain,
        check_crcs: bool,
        mut aborted: Vec<(i64, i64)>,
    ) -> Self {
        aborted.sort_by_key(|(_, first_offset)| std::cmp::Reverse(*first_offset));
        let (cap_bytes, aborting) = (DECOMPRESSED_CAP_BYTES, HashSet::new());
        Self { topic, partition, records, check_crcs, cap_bytes, aborted, aborting }
    }

    /// Makes a batch that decompresses to more than `cap_bytes` an error.
    pub fn capped(self, cap_bytes: usize) -> Self {
        Self { cap_bytes, ..self }
    }

    /// The header of the next whole batch.
    pub fn peek(&self) -> Option<Header> {
        whole_batch(&self.records, 0)
    }

    /// Drops the next batch unread.
    pub fn skip_batch(&mut self) {
        let size = self.peek().map_or(0, |header| header.size_bytes());
        self.records = self.records.sub(size..self.records.len());
    }

    /// Bytes of the batches that have not been taken.
    pub(crate) fn left_bytes(&self) -> usize {
        self.records.len()
    }

    /// The offset behind the last whole batch, or `None` when there is none.
    pub(crate) fn end(&self) -> Option<i64> {
        let (mut at, mut end) = (0, None);
        while let Some(header) = whole_batch(&self.records, at) {
            end = Some(header.next_offset().0);
            at += header.size_bytes();
        }
        end
    }

    /// Takes the next batch and shows its records with offsets from `from` on; returns the offset
    /// to go on with, or `None` when no whole batch is left.
    ///
    /// # Errors
    /// `Protocol` when the batch does not check out; it is not taken then.
    pub fn next_batch(
        &mut self,
        from: i64,
        visit: &mut dyn FnMut(&RecordView<'_>),
    ) -> Result<Option<i64>> {
        let Some(header) = whole_batch(&self.records, 0) else { return Ok(None) };
        let size = header.size_bytes();
        let payload = self.records.sub(HEADER_BYTES..size);
        if self.check_crcs {
            self.check(&header, &payload)?;
        }
        if self.wanted(&header, &payload)? && header.last_offset().0 >= from {
            self.show(&header, &payload, from, visit)?;
        }
        self.records = self.records.sub(size..self.records.len());
        Ok(Some(header.next_offset().0.max(from)))
    }

    fn check(&self, header: &Header, payload: &Chain) -> Result<()> {
        let pieces = payload.slices().iter().map(|slice| &slice[..]);
        if checksum(&header.encode(), pieces) == header.crc {
            return Ok(());
        }
        Err(self.corrupt(header, "checksum mismatch"))
    }

    /// Whether a batch is data for this reader: not a marker, not of an aborted transaction.
    fn wanted(&mut self, header: &Header, payload: &Chain) -> Result<bool> {
        while let Some((producer_id, first)) = self.aborted.last().copied()
            && first <= header.last_offset().0
        {
            self.aborting.insert(producer_id);
            self.aborted.pop();
        }
        let producer_id = header.producer_id.0;
        if header.is_control() {
            let bytes = self.plain(header, payload)?;
            let marker = Records::new(header, &bytes).next().and_then(|it| Marker::of(&it.ok()?));
            if marker == Some(Marker::Abort) {
                self.aborting.remove(&producer_id);
            }
            return Ok(false);
        }
        Ok(!(header.is_transactional() && self.aborting.contains(&producer_id)))
    }

    fn show(
        &self,
        header: &Header,
        payload: &Chain,
        from: i64,
        visit: &mut dyn FnMut(&RecordView<'_>),
    ) -> Result<()> {
        let bytes = self.plain(header, payload)?;
        for record in Records::new(header, &bytes) {
            let record = record.map_err(|error| self.corrupt(header, &error.to_string()))?;
            let view = self.view(header, &record);
            if view.offset >= from {
                visit(&view);
            }
        }
        Ok(())
    }

    fn plain<'p>(&self, header: &Header, payload: &'p Chain) -> Result<std::borrow::Cow<'p, [u8]>> {
        record_bytes(header, payload, self.cap_bytes)
            .map_err(|error| self.corrupt(header, &error.to_string()))
    }

    fn view<'r>(&'r self, header: &Header, record: &Record<'r>) -> RecordView<'r> {
        RecordView {
            topic: &self.topic,
            partition: self.partition,
            offset: record.offset(header).0,
            timestamp_ms: record.timestamp_ms(header),
            key: record.key,
            value: record.value,
            headers: record.headers,
        }
    }

    fn corrupt(&self, header: &Header, what: &str) -> ClientError {
        let message = format!(
            "the batch at {}-{} offset {} is corrupt: {what}; to skip its records, seek to \
             offset {}",
            self.topic,
            self.partition,
            header.base_offset.0,
            header.next_offset().0,
        );
        ClientError::new(Kind::Protocol, message)
    }
}

/// The header of the batch at byte `at`, if the whole batch is there.
fn whole_batch(records: &Chain, at: usize) -> Option<Header> {
    let header = Header::from_chain(records, at)?;
    let size = header.size_bytes();
    (size >= HEADER_BYTES && at.checked_add(size)? <= records.len()).then_some(header)
}

#[cfg(test)]
mod tests;
