//! The fields that metadata records are made of: little-endian integers, counts and texts.

use crate::{
    fields::Fields,
    types::{NodeId, TopicId},
};

pub(super) fn put_count(out: &mut Vec<u8>, count: usize) {
    out.extend(u16::try_from(count).expect("checked against its limit when planned").to_le_bytes());
}

pub(super) fn put_text(out: &mut Vec<u8>, text: &str) {
    put_bytes(out, text.as_bytes());
}

pub(super) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_count(out, bytes.len());
    out.extend(bytes);
}

/// The bytes of a record that have not been decoded yet.
pub(super) struct Decoder<'a>(Fields<'a>);

impl<'a> Decoder<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self(Fields::new(bytes))
    }

    pub(super) fn remaining(&self) -> usize {
        self.0.rest().len()
    }

    pub(super) fn take<const N: usize>(&mut self) -> Result<[u8; N], String> {
        self.0.array().ok_or_else(truncated)
    }

    pub(super) fn u16(&mut self) -> Result<u16, String> {
        self.take().map(u16::from_le_bytes)
    }

    pub(super) fn u32(&mut self) -> Result<u32, String> {
        self.take().map(u32::from_le_bytes)
    }

    pub(super) fn i32(&mut self) -> Result<i32, String> {
        self.take().map(i32::from_le_bytes)
    }

    pub(super) fn i64(&mut self) -> Result<i64, String> {
        self.take().map(i64::from_le_bytes)
    }

    pub(super) fn node(&mut self) -> Result<NodeId, String> {
        self.i32().map(NodeId)
    }

    pub(super) fn id(&mut self) -> Result<TopicId, String> {
        self.take().map(TopicId)
    }

    /// Reads a count of items that have at least `item_bytes` each. Fails if they cannot all fit.
    pub(super) fn count(&mut self, item_bytes: usize, most: usize) -> Result<usize, String> {
        let count = usize::from(self.u16()?);
        if count > most || count * item_bytes > self.remaining() {
            return Err(format!("the count {count} exceeds the size of the record"));
        }
        Ok(count)
    }

    pub(super) fn text(&mut self, most: usize) -> Result<String, String> {
        String::from_utf8(self.bytes(most)?).map_err(|_| "text is not UTF-8".to_owned())
    }

    pub(super) fn bytes(&mut self, most: usize) -> Result<Vec<u8>, String> {
        let length = self.count(1, most)?;
        self.0.bytes(length).map(<[u8]>::to_vec).ok_or_else(truncated)
    }

    /// Reads a code of one byte, and returns the value that it stands for.
    pub(super) fn code<T>(&mut self, what: &str, of: fn(i8) -> Option<T>) -> Result<T, String> {
        let code = self.take().map(i8::from_le_bytes)?;
        of(code).ok_or_else(|| format!("unknown {what} {code}"))
    }
}

fn truncated() -> String {
    "a record is truncated".to_owned()
}
