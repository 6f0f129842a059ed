//! Compaction of one batch: given which of its records stay, what is left of it.
//!
//! Offsets stay as they are, and so do the batch's first and last one, its sequence numbers and its
//! codec. A batch that loses nothing keeps its bytes. The first time that a batch with a tombstone
//! is looked at it gets its delete horizon (KIP-534), which takes the place of the base timestamp,
//! so that the records' timestamps are counted from there. Knows neither keys nor logs.

use std::borrow::Cow;

use super::{
    builder::{BuildError, seal},
    checksum::checksum,
    compress::CodecError,
    header::{Codec, HEADER_BYTES, Header, TimestampType},
    records::{Record, RecordError, Records, readable},
    varint::{put_i32, put_i64, size_i64, take_i32, take_i64},
};

/// The most records in a run, which is about as many reads of memory as a CPU has in flight.
pub const RUN_RECORDS: usize = 32;

const TOO_LARGE: RecordError = RecordError::Codec(CodecError::OverCap);
const CUT: RecordError = RecordError::Malformed { index: 0, what: "its batch is truncated" };

/// What is to become of a batch beyond the choice of its records.
#[derive(Clone, Copy, Debug)]
pub struct Remains {
    /// When tombstones or a marker that stay may go, in ms since the Unix epoch, where the batch
    /// does not say yet; `None` leaves it unsaid.
    pub horizon_ms: Option<i64>,
    /// A batch that loses its last record stays, empty: something still needs its header.
    pub keep_empty: bool,
    /// Most bytes of its records, decompressed.
    pub cap_bytes: usize,
}

/// What is left of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filtered {
    /// All of it, byte for byte.
    Whole(Header),
    /// Fewer records, or the delete horizon added.
    Rewritten(Header),
    /// Its header.
    Emptied(Header),
    /// Nothing.
    Gone,
}

impl Filtered {
    /// The header of what is left.
    #[must_use]
    pub fn header(&self) -> Option<&Header> {
        match self {
            Self::Whole(header) | Self::Rewritten(header) | Self::Emptied(header) => Some(header),
            Self::Gone => None,
        }
    }
}

/// Whether `batch` is as long as its header says and as its CRC has it.
#[must_use]
pub fn is_intact(batch: &[u8]) -> bool {
    let Some((head, payload)) = batch.split_first_chunk::<HEADER_BYTES>() else { return false };
    let header = Header::parse(head);
    header.is_plausible()
        && header.size_bytes() == batch.len()
        && header.crc == checksum(head, [payload])
}

/// Shows `look` each record of `batch` in order, until it says `false`.
///
/// # Errors
/// Of the first record that cannot be read; those before it were shown.
pub fn for_each_record(
    batch: &[u8],
    cap_bytes: usize,
    mut look: impl FnMut(&Header, &Record<'_>) -> bool,
) -> Result<(), RecordError> {
    let header = Header::from_prefix(batch).ok_or(CUT)?;
    let bytes = records_of(&header, batch, cap_bytes)?;
    for record in in_order(&header, &bytes) {
        if !look(&header, &record?) {
            break;
        }
    }
    Ok(())
}

/// As [`for_each_record`], for runs of up to [`RUN_RECORDS`] records.
///
/// # Errors
/// Of the first record that cannot be read. The runs before it were shown.
pub fn for_each_run(
    batch: &[u8],
    cap_bytes: usize,
    look: impl FnMut(&[Record<'_>]) -> bool,
) -> Result<(), RecordError> {
    let header = Header::from_prefix(batch).ok_or(CUT)?;
    in_runs(&header, &records_of(&header, batch, cap_bytes)?, look)
}

/// Appends to `out` what is left of `batch`, an intact one. `retain` gets its records in runs, and
/// sets the flags of those that stay.
///
/// # Errors
/// Where a record cannot be read or the batch cannot be made: nothing is to be left out then.
/// `out` is as before.
pub fn filter(
    batch: &[u8],
    remains: &Remains,
    retain: impl FnMut(&[Record<'_>], &mut [bool]),
    out: &mut Vec<u8>,
) -> Result<Filtered, RecordError> {
    let header = Header::from_prefix(batch).ok_or(CUT)?;
    let bytes = records_of(&header, batch, remains.cap_bytes)?;
    let chosen = choose(&header, &bytes, retain)?;
    if chosen.count == 0 && !remains.keep_empty {
        return Ok(Filtered::Gone);
    }
    if chosen.count == 0 && header.record_count > 0 {
        return empty(&header, out).map(Filtered::Emptied);
    }
    let horizon_ms = remains.horizon_ms.filter(|_| chosen.tombstones);
    let horizon_ms = horizon_ms.filter(|_| header.delete_horizon_ms().is_none());
    if chosen.count == header.record_count && horizon_ms.is_none() {
        out.extend_from_slice(batch);
        return Ok(Filtered::Whole(header));
    }
    rewrite(&header, &bytes, &chosen, horizon_ms, out).map(Filtered::Rewritten)
}

/// The records of a batch; an error for the first that is not behind the one before it, or not in
/// the batch's range of offsets. Where no topic asked for a look at them nobody has checked that.
fn in_order<'a>(
    header: &Header,
    bytes: &'a [u8],
) -> impl Iterator<Item = Result<Record<'a>, RecordError>> {
    let last = i64::from(header.last_offset_delta);
    let (mut index, mut next) = (0, 0);
    Records::new(header, bytes).map(move |record| {
        let record = record?;
        let delta = i64::from(record.offset_delta);
        if !(next..=last).contains(&delta) {
            let what = "its offset is out of order or outside the batch";
            return Err(RecordError::Malformed { index, what });
        }
        index = index.saturating_add(1);
        next = delta.saturating_add(1);
        Ok(record)
    })
}

fn in_runs(
    header: &Header,
    bytes: &[u8],
    mut look: impl FnMut(&[Record<'_>]) -> bool,
) -> Result<(), RecordError> {
    let mut records = in_order(header, bytes);
    let mut run = Vec::with_capacity(RUN_RECORDS);
    loop {
        run.clear();
        records.by_ref().take(RUN_RECORDS).try_for_each(|it| it.map(|it| run.push(it)))?;
        if run.is_empty() || !look(&run) {
            return Ok(());
        }
    }
}

fn records_of<'a>(
    header: &Header,
    batch: &'a [u8],
    cap_bytes: usize,
) -> Result<Cow<'a, [u8]>, RecordError> {
    let payload = batch.get(HEADER_BYTES..).unwrap_or_default();
    readable(header, Cow::Borrowed(payload), cap_bytes)
}

/// The records that stay.
struct Chosen {
    /// For each record of the batch, in order.
    stays: Vec<bool>,
    count: i32,
    max_timestamp_ms: i64,
    /// One of them has no value, or is a marker.
    tombstones: bool,
}

fn choose(
    header: &Header,
    bytes: &[u8],
    mut retain: impl FnMut(&[Record<'_>], &mut [bool]),
) -> Result<Chosen, RecordError> {
    let mut chosen =
        Chosen { stays: Vec::new(), count: 0, max_timestamp_ms: -1, tombstones: false };
    in_runs(header, bytes, |run| {
        let mut flags = [false; RUN_RECORDS];
        let flags = flags.get_mut(..run.len()).unwrap_or_default();
        retain(run, flags);
        chosen.stays.extend_from_slice(flags);
        for (record, _) in run.iter().zip(flags).filter(|(_, stays)| **stays) {
            chosen.count = chosen.count.saturating_add(1);
            chosen.max_timestamp_ms = chosen.max_timestamp_ms.max(record.timestamp_ms(header));
            chosen.tombstones |= record.value.is_none() || header.is_control();
        }
        true
    })?;
    Ok(chosen)
}

/// The batch without records, as Kafka's `DefaultRecordBatch.writeEmptyHeader` has it.
fn empty(header: &Header, out: &mut Vec<u8>) -> Result<Header, RecordError> {
    let mut header = *header;
    header.set_codec(Codec::None);
    header.set_delete_horizon(None);
    header.base_timestamp_ms = -1;
    header.record_count = 0;
    finish(header, &[], out)
}

fn rewrite(
    header: &Header,
    bytes: &[u8],
    chosen: &Chosen,
    horizon_ms: Option<i64>,
    out: &mut Vec<u8>,
) -> Result<Header, RecordError> {
    let mut rewritten = *header;
    rewritten.record_count = chosen.count;
    if header.timestamp_type() == TimestampType::CreateTime {
        rewritten.max_timestamp_ms = chosen.max_timestamp_ms;
    }
    if horizon_ms.is_some() {
        rewritten.set_delete_horizon(horizon_ms);
    }
    let shift_ms = header.base_timestamp_ms.wrapping_sub(rewritten.base_timestamp_ms);
    let mut kept = Vec::with_capacity(bytes.len());
    let mut records = Records::new(header, bytes);
    for stays in &chosen.stays {
        let before = records.rest();
        records.next().ok_or(CUT)??;
        let length = before.len().saturating_sub(records.rest().len());
        let record = before.get(..length).unwrap_or_default();
        match (stays, horizon_ms) {
            (false, _) => {}
            (true, None) => kept.extend_from_slice(record),
            (true, Some(_)) => put_shifted(record, shift_ms, &mut kept).ok_or(CUT)?,
        }
    }
    finish(rewritten, &kept, out)
}

/// Appends an encoded record with `shift_ms` added to its timestamp; `None` when it is none.
fn put_shifted(record: &[u8], shift_ms: i64, out: &mut Vec<u8>) -> Option<()> {
    let mut rest = record;
    take_i32(&mut rest)?;
    let (attributes, mut rest) = rest.split_first()?;
    let delta_ms = take_i64(&mut rest)?.wrapping_add(shift_ms);
    let body = rest.len().saturating_add(size_i64(delta_ms)).saturating_add(1);
    put_i32(out, i32::try_from(body).ok()?);
    out.push(*attributes);
    put_i64(out, delta_ms);
    out.extend_from_slice(rest);
    Some(())
}

fn finish(mut header: Header, records: &[u8], out: &mut Vec<u8>) -> Result<Header, RecordError> {
    let start = out.len();
    let sealed = seal(&mut header, records, None, out);
    sealed.map(|()| header).map_err(|error| {
        out.truncate(start);
        match error {
            BuildError::Codec(error) => RecordError::Codec(error),
            BuildError::TooLarge | BuildError::Empty => TOO_LARGE,
        }
    })
}

#[cfg(test)]
mod tests;
