//! Reads what [`super::writer`] writes, and the compact lengths and tags of newer versions.

use super::{FLEXIBLE_FROM, RecordError};
use crate::types::TopicId;

pub(crate) struct Reader<'a> {
    bytes: &'a [u8],
    is_flexible: bool,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, is_flexible: false }
    }

    /// The version that a value begins with; the rest is read accordingly.
    pub(crate) fn version(&mut self) -> Result<i16, RecordError> {
        let version = self.i16()?;
        self.is_flexible = version >= FLEXIBLE_FROM;
        // Newer versions add tagged fields only, as Kafka's own rule for these records says.
        if version < 0 { Err(RecordError) } else { Ok(version) }
    }

    /// The version of a value of one of the newer kinds, whose lengths are all compact.
    pub(crate) fn flexible_version(&mut self) -> Result<i16, RecordError> {
        let version = self.version()?;
        self.is_flexible = true;
        Ok(version)
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], RecordError> {
        let (taken, rest) = self.bytes.split_at_checked(length).ok_or(RecordError)?;
        self.bytes = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], RecordError> {
        self.take(N)?.try_into().map_err(|_| RecordError)
    }

    pub(crate) fn i8(&mut self) -> Result<i8, RecordError> {
        self.array().map(i8::from_be_bytes)
    }

    pub(crate) fn i16(&mut self) -> Result<i16, RecordError> {
        self.array().map(i16::from_be_bytes)
    }

    pub(crate) fn i32(&mut self) -> Result<i32, RecordError> {
        self.array().map(i32::from_be_bytes)
    }

    pub(crate) fn i64(&mut self) -> Result<i64, RecordError> {
        self.array().map(i64::from_be_bytes)
    }

    pub(crate) fn id(&mut self) -> Result<TopicId, RecordError> {
        self.array().map(TopicId)
    }

    fn unsigned_varint(&mut self) -> Result<u32, RecordError> {
        let mut value = 0_u32;
        for shift in (0..u32::BITS).step_by(7) {
            let [byte] = self.array()?;
            value |= u32::from(byte & 0x7f).checked_shl(shift).ok_or(RecordError)?;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(RecordError)
    }

    /// A length or count; `None` is null. The narrow ones have two bytes, the others four, and
    /// compact ones are a varint one higher.
    fn length(&mut self, is_narrow: bool) -> Result<Option<usize>, RecordError> {
        let length = match (self.is_flexible, is_narrow) {
            (true, _) => i64::from(self.unsigned_varint()?) - 1,
            (false, true) => i64::from(self.i16()?),
            (false, false) => i64::from(self.i32()?),
        };
        if length == -1 {
            return Ok(None);
        }
        usize::try_from(length).map(Some).map_err(|_| RecordError)
    }

    pub(crate) fn nullable_string(&mut self) -> Result<Option<&'a str>, RecordError> {
        let Some(length) = self.length(true)? else { return Ok(None) };
        let text = std::str::from_utf8(self.take(length)?);
        text.map(Some).map_err(|_| RecordError)
    }

    pub(crate) fn string(&mut self) -> Result<&'a str, RecordError> {
        self.nullable_string()?.ok_or(RecordError)
    }

    pub(crate) fn bytes(&mut self) -> Result<&'a [u8], RecordError> {
        let length = self.length(false)?.ok_or(RecordError)?;
        self.take(length)
    }

    /// Of elements that follow; each takes a byte at least, so a larger one is a lie.
    pub(crate) fn count(&mut self) -> Result<usize, RecordError> {
        let count = self.length(false)?.ok_or(RecordError)?;
        if count > self.bytes.len() { Err(RecordError) } else { Ok(count) }
    }

    /// Passes over the tagged fields behind a struct, where the version has such. Returns the one
    /// with the tag 0, if it is there.
    pub(crate) fn tags(&mut self) -> Result<Option<Self>, RecordError> {
        self.tag(0)
    }

    /// As [`Reader::tags`], for the field with another tag.
    pub(crate) fn tag(&mut self, wanted: u32) -> Result<Option<Self>, RecordError> {
        let mut first = None;
        if !self.is_flexible {
            return Ok(first);
        }
        for _ in 0..self.unsigned_varint()? {
            let tag = self.unsigned_varint()?;
            let length = usize::try_from(self.unsigned_varint()?).map_err(|_| RecordError)?;
            let bytes = self.take(length)?;
            if tag == wanted {
                first = Some(Self { bytes, is_flexible: true });
            }
        }
        Ok(first)
    }
}
