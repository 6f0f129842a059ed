//! Decides whether every standard consumer can read the records of a batch.
//!
//! The walk skips keys, values and headers by their lengths, and crosses the borders between
//! receive buffers. An uncompressed batch is therefore validated without a copy or an allocation.
//! The rules are those of [`super::Records`], plus the stricter ones of librdkafka: a null is -1
//! and no other negative length, and a 32-bit varint has no surplus bits.

use std::slice;

use super::{
    compress::CodecError,
    header::{Codec, Header},
    records::RecordError,
    scratch::with_decompressed,
    varint::read_signed,
};
use crate::io::buf::{Chain, Slice};

/// Walking one record or record header takes about as long as decompressing this many bytes.
pub(super) const BYTES_PER_STEP: usize = 4;

/// What the checks of a topic need to know about a record.
pub(super) struct Summary {
    /// The record's length, without the varint that gives it.
    pub(super) size_bytes: usize,
    pub(super) offset_delta: i32,
    pub(super) timestamp_delta_ms: i64,
    pub(super) has_key: bool,
}

/// Checks that consumers can read a stored batch, whose offsets may have gaps from compaction.
///
/// # Errors
/// The first fault, or [`CodecError::OverCap`] if the check needs more work than decompressing
/// `cap_bytes`.
pub fn validate(header: &Header, payload: &Chain, cap_bytes: usize) -> Result<(), RecordError> {
    with_reader(header, payload, cap_bytes, |reader| reader.check(header))?
}

/// Does what [`validate`] does, and then lends the uncompressed records to `read`.
pub fn with_valid_records<T>(
    header: &Header,
    payload: &Chain,
    cap_bytes: usize,
    read: impl FnOnce(&[u8]) -> Result<T, RecordError>,
) -> Result<T, RecordError> {
    with_decompressed(codec_of(header, payload)?, payload, cap_bytes, |records| {
        Reader::of(records).check(header).and_then(|()| read(records))
    })?
}

/// Lends a reader of the batch's records to `read`.
#[inline]
pub(super) fn with_reader<T>(
    header: &Header,
    payload: &Chain,
    cap_bytes: usize,
    read: impl FnOnce(Reader<'_>) -> T,
) -> Result<T, RecordError> {
    Ok(match codec_of(header, payload)? {
        Codec::None => read(Reader::new(&[], payload.slices(), cap_bytes / BYTES_PER_STEP)),
        codec => with_decompressed(codec, payload, cap_bytes, |records| read(Reader::of(records)))?,
    })
}

#[inline]
fn codec_of(header: &Header, payload: &Chain) -> Result<Codec, RecordError> {
    let codec = header.codec().ok_or(RecordError::UnknownCodec)?;
    // Kafka keeps the codec bits of a batch that compaction has emptied.
    Ok(if header.record_count == 0 && payload.is_empty() { Codec::None } else { codec })
}

/// Why a record ends the walk.
enum Stop {
    Malformed(&'static str),
    OutOfSteps,
}

/// Reads bytes that may lie in several slices.
pub(super) struct Reader<'a> {
    current: &'a [u8],
    later: slice::Iter<'a, Slice>,
    /// The bytes in `later`.
    later_bytes: usize,
    /// How many more records and record headers may be walked.
    steps_left: usize,
}

impl<'a> Reader<'a> {
    fn new(first: &'a [u8], later: &'a [Slice], steps_left: usize) -> Self {
        let later_bytes = later.iter().map(|slice| slice.len()).sum();
        Self { current: first, later: later.iter(), later_bytes, steps_left }
    }

    /// A reader of uncompressed records whose size is bounded already.
    pub(super) fn of(records: &'a [u8]) -> Self {
        Self::new(records, &[], usize::MAX)
    }

    fn check(self, header: &Header) -> Result<(), RecordError> {
        self.walk(header, |_| ())
    }

    /// Validates the records, and shows each valid one to `visit`.
    pub(super) fn walk(
        mut self,
        header: &Header,
        mut visit: impl FnMut(&Summary),
    ) -> Result<(), RecordError> {
        self.spend(header.record_count).map_err(|_| CodecError::OverCap)?;
        let mut previous_delta = -1;
        for index in 0..header.record_count {
            let record = self.record().map_err(|stop| match stop {
                Stop::Malformed(what) => RecordError::Malformed { index, what },
                Stop::OutOfSteps => CodecError::OverCap.into(),
            })?;
            let delta = record.offset_delta;
            if delta <= previous_delta || delta > header.last_offset_delta {
                let what = "its offset is out of order or outside the batch";
                return Err(RecordError::Malformed { index, what });
            }
            previous_delta = delta;
            visit(&record);
        }
        if self.remaining() == 0 { Ok(()) } else { Err(RecordError::BytesRemain) }
    }

    #[inline]
    fn record(&mut self) -> Result<Summary, Stop> {
        if self.remaining() == 0 {
            return Err(Stop::Malformed("the batch has fewer records than its header counts"));
        }
        let size_bytes = self.length()?.ok_or(Stop::Malformed("its size is negative"))?;
        let remaining_after = self.remaining().checked_sub(size_bytes);
        let remaining_after =
            remaining_after.ok_or(Stop::Malformed("it is longer than the batch"))?;
        let _attributes = self.byte();
        let timestamp_delta_ms = self.varint(10)?;
        let offset_delta = self.varint_i32()?;
        let has_key = self.skip_field()?;
        self.skip_field()?;
        let headers = self.varint_i32()?;
        // A header takes at least two bytes.
        if !usize::try_from(headers).is_ok_and(|headers| headers <= size_bytes / 2) {
            return Err(Stop::Malformed("its number of headers is impossible"));
        }
        self.spend(headers)?;
        for _ in 0..headers {
            if !self.skip_field()? {
                return Err(Stop::Malformed("a header's key is null"));
            }
            self.skip_field()?;
        }
        if self.remaining() != remaining_after {
            return Err(Stop::Malformed("its size and its fields do not agree"));
        }
        Ok(Summary { size_bytes, offset_delta, timestamp_delta_ms, has_key })
    }

    fn spend(&mut self, steps: i32) -> Result<(), Stop> {
        let left = self.steps_left.checked_sub(usize::try_from(steps).unwrap_or(0));
        self.steps_left = left.ok_or(Stop::OutOfSteps)?;
        Ok(())
    }

    /// Skips a key or a value. Returns `false` for null.
    #[inline(always)]
    fn skip_field(&mut self) -> Result<bool, Stop> {
        let Some(mut left) = self.length()? else { return Ok(false) };
        while self.current.split_off(..left).is_none() {
            left = left.saturating_sub(self.current.len());
            self.next_slice().ok_or(Stop::Malformed("a field is longer than the batch"))?;
        }
        Ok(true)
    }

    /// Reads a length. Returns `None` for null.
    #[inline(always)]
    fn length(&mut self) -> Result<Option<usize>, Stop> {
        match self.varint_i32()? {
            -1 => Ok(None),
            length => {
                usize::try_from(length).map(Some).or(Err(Stop::Malformed("a length is below -1")))
            }
        }
    }

    #[inline(always)]
    fn varint_i32(&mut self) -> Result<i32, Stop> {
        i32::try_from(self.varint(5)?).or(Err(Stop::Malformed("a varint exceeds 32 bits")))
    }

    /// Nearly all varints of real records have one or two bytes.
    #[inline(always)]
    fn varint(&mut self, bytes_max: u32) -> Result<i64, Stop> {
        let (raw, rest) = match self.current {
            [only @ ..0x80, rest @ ..] => (i64::from(*only), rest),
            [low, high @ ..0x80, rest @ ..] => {
                (i64::from(low & 0x7F) | i64::from(*high) << 7, rest)
            }
            _ => return self.any_varint(bytes_max),
        };
        self.current = rest;
        Ok((raw >> 1) ^ -(raw & 1))
    }

    fn any_varint(&mut self, bytes_max: u32) -> Result<i64, Stop> {
        let value = read_signed(|| self.byte(), bytes_max);
        value.ok_or(Stop::Malformed("a varint is truncated or too long"))
    }

    fn byte(&mut self) -> Option<u8> {
        while self.current.is_empty() {
            self.next_slice()?;
        }
        self.current.split_off_first().copied()
    }

    fn next_slice(&mut self) -> Option<()> {
        self.current = self.later.next()?;
        self.later_bytes = self.later_bytes.saturating_sub(self.current.len());
        Some(())
    }

    fn remaining(&self) -> usize {
        self.current.len().saturating_add(self.later_bytes)
    }
}
