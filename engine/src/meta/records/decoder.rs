//! The fields that metadata records are made of: little-endian integers, counts and texts.

use crate::types::{NodeId, TopicId};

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

/// The bytes not yet decoded.
pub(super) struct Decoder<'a>(&'a [u8]);

impl<'a> Decoder<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(super) fn remaining(&self) -> usize {
        self.0.len()
    }

    pub(super) fn take<const N: usize>(&mut self) -> Result<[u8; N], String> {
        let (head, tail) =
            self.0.split_first_chunk::<N>().ok_or_else(|| "a record is truncated".to_owned())?;
        self.0 = tail;
        Ok(*head)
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

    /// A count of items of at least `item_bytes` each, which must be there.
    pub(super) fn count(&mut self, item_bytes: usize, most: usize) -> Result<usize, String> {
        let count = usize::from(self.u16()?);
        if count > most || count * item_bytes > self.0.len() {
            return Err(format!("the count {count} exceeds the size of the record"));
        }
        Ok(count)
    }

    pub(super) fn text(&mut self, most: usize) -> Result<String, String> {
        String::from_utf8(self.bytes(most)?).map_err(|_| "text is not UTF-8".to_owned())
    }

    pub(super) fn bytes(&mut self, most: usize) -> Result<Vec<u8>, String> {
        let length = self.count(1, most)?;
        let (bytes, tail) = self.0.split_at(length);
        self.0 = tail;
        Ok(bytes.to_vec())
    }

    /// The value that one byte stands for.
    pub(super) fn code<T>(&mut self, what: &str, of: fn(i8) -> Option<T>) -> Result<T, String> {
        let code = self.take().map(i8::from_le_bytes)?;
        of(code).ok_or_else(|| format!("unknown {what} {code}"))
    }
}
