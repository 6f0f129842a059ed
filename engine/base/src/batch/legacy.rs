//! Rewrites messages of the formats v0 and v1, which old Kafka logs still hold, as v2 batches.
//!
//! Offsets, keys, values, timestamps and the codec stay the same. A message is an offset, a length,
//! a CRC-32, the magic byte, attributes, a timestamp (v1 only), a key and a value. The value of a
//! compressed message holds other messages.

use twox_hash::XxHash32;

use super::{
    builder::seal,
    compress::decompress,
    header::{Codec, Header, TimestampType},
    varint::{put_i32, put_i64},
};
use crate::{crc::crc32, fields::Fields, limits::DECOMPRESSED_BATCH_CAP_BYTES, types::Offset};

/// The position of the magic byte, which is the same in all formats.
pub const MAGIC_AT: usize = 16;

/// Uncompressed messages are joined into batches of about this size.
const JOINED_BYTES: usize = 16 << 10;

const MALFORMED: &str = "a message of format v0 or v1 is malformed";

type Result<T> = std::result::Result<T, &'static str>;

/// Appends to `out` the v2 form of the old messages at the start of `bytes`, without the records
/// below `from`. It ends at the first v2 batch, or at a message that is cut off.
///
/// # Errors
/// What is wrong with the first bad message. `out` then has all messages before that one.
pub fn upgrade_messages(bytes: &[u8], from: Offset, out: &mut Vec<u8>) -> Result<()> {
    let mut writer = Writer { out, from: from.0, last: -1, header: None, records: Vec::new() };
    let result = writer.add_all(Fields::new(bytes));
    writer.finish_batch().and(result)
}

#[derive(Clone, Copy)]
struct Message<'a> {
    offset: i64,
    magic: u8,
    codec: Codec,
    timestamp_type: TimestampType,
    timestamp_ms: i64,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

impl<'a> Message<'a> {
    /// `None` if no whole old message follows.
    fn take(fields: &mut Fields<'a>) -> Result<Option<Self>> {
        let Some(0 | 1) = fields.rest().get(MAGIC_AT) else { return Ok(None) };
        let (offset, length) = fields.i64().zip(fields.i32()).ok_or(MALFORMED)?;
        let length = usize::try_from(length).map_err(|_| MALFORMED)?;
        let Some(mut body) = fields.bytes(length).map(Fields::new) else { return Ok(None) };
        if body.u32() != Some(crc32(body.rest())) {
            return Err("a message of format v0 or v1 has a wrong checksum");
        }
        Self::parse(offset, body).map(Some).ok_or(MALFORMED)
    }

    fn parse(offset: i64, mut body: Fields<'a>) -> Option<Self> {
        let (magic, attributes) = (body.u8()?, body.u8()?);
        let codecs = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4];
        let message = Self {
            offset,
            magic,
            codec: *codecs.get(usize::from(attributes & 0b111))?,
            timestamp_type: match (magic, attributes & 0b1000) {
                (0, _) | (_, 0) => TimestampType::CreateTime,
                _ => TimestampType::LogAppendTime,
            },
            timestamp_ms: if magic == 0 { -1 } else { body.i64()? },
            key: body.nullable_bytes()?,
            value: body.nullable_bytes()?,
        };
        body.rest().is_empty().then_some(message)
    }

    fn decompressed(&self) -> Result<Vec<u8>> {
        let (mut value, mut plain) = (self.value.ok_or(MALFORMED)?.to_vec(), Vec::new());
        if (self.magic, self.codec) == (0, Codec::Lz4) {
            correct_lz4_checksum(&mut value).ok_or(MALFORMED)?;
        }
        decompress(self.codec, &value, DECOMPRESSED_BATCH_CAP_BYTES, &mut plain)
            .map_err(|_| "a message of format v0 or v1 cannot be decompressed")?;
        Ok(plain)
    }
}

/// In format v0, Kafka computed an LZ4 frame's header checksum over the wrong bytes (KIP-57).
fn correct_lz4_checksum(frame: &mut [u8]) -> Option<()> {
    let has_content_size = frame.get(4)? & 0b1000 != 0;
    let at = if has_content_size { 14 } else { 6 };
    let [_, checksum, ..] = XxHash32::oneshot(0, frame.get(4..at)?).to_le_bytes();
    *frame.get_mut(at)? = checksum;
    Some(())
}

fn for_each_inner(plain: &[u8], mut visit: impl FnMut(Message<'_>) -> Result<()>) -> Result<()> {
    let mut fields = Fields::new(plain);
    while !fields.rest().is_empty() {
        visit(Message::take(&mut fields)?.filter(|it| it.codec == Codec::None).ok_or(MALFORMED)?)?;
    }
    Ok(())
}

struct Writer<'a> {
    out: &'a mut Vec<u8>,
    from: i64,
    /// The offset of the previous message.
    last: i64,
    /// The batch that is being filled, and its records.
    header: Option<Header>,
    records: Vec<u8>,
}

impl Writer<'_> {
    fn add_all(&mut self, mut fields: Fields<'_>) -> Result<()> {
        while let Some(message) = Message::take(&mut fields)? {
            if message.codec == Codec::None {
                self.add(&message)?;
                continue;
            }
            self.finish_batch()?;
            let length = self.out.len();
            self.add_compressed(&message).inspect_err(|_| {
                self.header = None;
                self.out.truncate(length);
            })?;
        }
        Ok(())
    }

    fn add_compressed(&mut self, outer: &Message<'_>) -> Result<()> {
        let (plain, mut last) = (outer.decompressed()?, None);
        for_each_inner(&plain, |inner| {
            last = Some(inner.offset);
            Ok(())
        })?;
        // In v1, inner offsets are relative, and the outer message has the last one's offset.
        let shift = last.and_then(|last| outer.offset.checked_sub(last)).ok_or(MALFORMED)?;
        let shift = if outer.magic == 0 { 0 } else { shift };
        for_each_inner(&plain, |inner| {
            let offset = inner.offset.checked_add(shift).ok_or(MALFORMED)?;
            let timestamp_ms = match outer.timestamp_type {
                TimestampType::CreateTime => inner.timestamp_ms,
                TimestampType::LogAppendTime => outer.timestamp_ms,
            };
            self.add(&Message {
                offset,
                timestamp_ms,
                key: inner.key,
                value: inner.value,
                ..*outer
            })
        })
    }

    /// The offset delta of `message`, if it can join the current batch.
    fn delta_of(&self, message: &Message<'_>) -> Option<i32> {
        let header = self.header.as_ref()?;
        let fits = header.codec() == Some(message.codec)
            && (message.codec != Codec::None || self.records.len() < JOINED_BYTES)
            && header.timestamp_type() == message.timestamp_type
            && (message.timestamp_type == TimestampType::CreateTime
                || header.max_timestamp_ms == message.timestamp_ms);
        let delta = i32::try_from(message.offset.checked_sub(header.base_offset.0)?).ok()?;
        (fits && delta < i32::MAX).then_some(delta)
    }

    fn add(&mut self, message: &Message<'_>) -> Result<()> {
        if message.offset <= std::mem::replace(&mut self.last, message.offset) {
            return Err("the offsets of messages of format v0 or v1 do not increase");
        }
        if message.offset < self.from {
            return Ok(());
        }
        let delta = self.delta_of(message).map_or_else(|| self.finish_batch().map(|()| 0), Ok)?;
        let header = self.header.get_or_insert_with(|| {
            let mut header = Header::of_gap(Offset(message.offset), 1);
            header.set_codec(message.codec);
            header.set_timestamp_type(message.timestamp_type);
            header.base_timestamp_ms = message.timestamp_ms;
            header.max_timestamp_ms = message.timestamp_ms;
            header
        });
        let length = |bytes: &[u8]| i32::try_from(bytes.len()).map_err(|_| MALFORMED);
        let mut body = vec![0];
        put_i64(&mut body, message.timestamp_ms.wrapping_sub(header.base_timestamp_ms));
        put_i32(&mut body, delta);
        for field in [message.key, message.value] {
            put_i32(&mut body, field.map_or(Ok(-1), length)?);
            body.extend_from_slice(field.unwrap_or_default());
        }
        put_i32(&mut body, 0);
        put_i32(&mut self.records, length(&body)?);
        self.records.append(&mut body);
        header.last_offset_delta = delta;
        header.record_count = header.record_count.saturating_add(1);
        header.max_timestamp_ms = header.max_timestamp_ms.max(message.timestamp_ms);
        Ok(())
    }

    fn finish_batch(&mut self) -> Result<()> {
        let Some(mut header) = self.header.take() else { return Ok(()) };
        let length = self.out.len();
        seal(&mut header, &std::mem::take(&mut self.records), None, self.out).map_err(|_| {
            self.out.truncate(length);
            "messages of format v0 or v1 cannot be compressed again"
        })
    }
}
