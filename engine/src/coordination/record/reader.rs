//! Reads what [`super::writer`] writes, and the compact lengths and tags of newer versions.

use super::RecordError;
use crate::{
    fields::Fields,
    types::{PartitionIndex, TopicId, TopicPartition},
};

/// The first version of an offset's or a classic group's value that has compact lengths and tags.
const FLEXIBLE_FROM: i16 = 4;

/// The unread part of a key or value.
pub(crate) struct Reader<'a> {
    fields: Fields<'a>,
    is_flexible: bool,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { fields: Fields::new(bytes), is_flexible: false }
    }

    /// Reads the version at the start of a value. It decides how later lengths are encoded.
    pub(crate) fn version(&mut self) -> Result<i16, RecordError> {
        let version = self.i16()?;
        self.is_flexible = version >= FLEXIBLE_FROM;
        // Newer versions add tagged fields only, as Kafka's own rule for these records says.
        if version < 0 { Err(RecordError) } else { Ok(version) }
    }

    /// Reads the version of a value that has compact lengths in every version.
    pub(crate) fn flexible_version(&mut self) -> Result<i16, RecordError> {
        let version = self.version()?;
        self.is_flexible = true;
        Ok(version)
    }

    pub(crate) fn i8(&mut self) -> Result<i8, RecordError> {
        self.fields.array().map(i8::from_be_bytes).ok_or(RecordError)
    }

    pub(crate) fn i16(&mut self) -> Result<i16, RecordError> {
        self.fields.i16().ok_or(RecordError)
    }

    pub(crate) fn i32(&mut self) -> Result<i32, RecordError> {
        self.fields.i32().ok_or(RecordError)
    }

    pub(crate) fn i64(&mut self) -> Result<i64, RecordError> {
        self.fields.i64().ok_or(RecordError)
    }

    pub(crate) fn id(&mut self) -> Result<TopicId, RecordError> {
        self.fields.array().map(TopicId).ok_or(RecordError)
    }

    pub(crate) fn partition(&mut self) -> Result<TopicPartition, RecordError> {
        Ok(TopicPartition { topic: self.id()?, partition: PartitionIndex(self.i32()?) })
    }

    /// As in Kafka, the bits beyond the first 32 are dropped.
    fn unsigned_varint(&mut self) -> Result<u32, RecordError> {
        let value = self.fields.unsigned_varint().ok_or(RecordError)?;
        u32::try_from(value & u64::from(u32::MAX)).map_err(|_| RecordError)
    }

    /// Reads a length or count, which is `None` for null. A narrow one has two bytes and any other
    /// has four. In a flexible version, both are a varint of the length plus one.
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
        self.fields.text(length).map(Some).ok_or(RecordError)
    }

    pub(crate) fn string(&mut self) -> Result<&'a str, RecordError> {
        self.nullable_string()?.ok_or(RecordError)
    }

    pub(crate) fn bytes(&mut self) -> Result<&'a [u8], RecordError> {
        let length = self.length(false)?.ok_or(RecordError)?;
        self.fields.bytes(length).ok_or(RecordError)
    }

    /// Reads the length of an array. Fails if fewer bytes remain, as each element has at least one.
    pub(crate) fn count(&mut self) -> Result<usize, RecordError> {
        let count = self.length(false)?.ok_or(RecordError)?;
        if count > self.fields.rest().len() { Err(RecordError) } else { Ok(count) }
    }

    /// Skips the tagged fields after a struct, if the version has them. Returns the field with the
    /// tag 0, if there is one.
    pub(crate) fn tags(&mut self) -> Result<Option<Self>, RecordError> {
        self.tag(0)
    }

    /// Like [`Reader::tags`], but returns the field with the tag `wanted`.
    pub(crate) fn tag(&mut self, wanted: u32) -> Result<Option<Self>, RecordError> {
        let mut first = None;
        if !self.is_flexible {
            return Ok(first);
        }
        for _ in 0..self.unsigned_varint()? {
            let tag = self.unsigned_varint()?;
            let length = usize::try_from(self.unsigned_varint()?).map_err(|_| RecordError)?;
            let bytes = self.fields.bytes(length).ok_or(RecordError)?;
            if tag == wanted {
                first = Some(Self { fields: Fields::new(bytes), is_flexible: true });
            }
        }
        Ok(first)
    }
}
