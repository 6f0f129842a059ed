//! Writes Kafka's primitive types into a key or value. Lengths have two or four bytes. A flexible
//! version has compact lengths and tagged fields instead.

use crate::types::{TopicId, TopicPartition};

/// A key or value that begins with its kind or version.
pub(crate) struct Writer {
    bytes: Vec<u8>,
    is_flexible: bool,
}

impl Writer {
    pub(crate) fn new(version: i16) -> Self {
        Self { bytes: version.to_be_bytes().to_vec(), is_flexible: false }
    }

    /// A value whose lengths are compact (KIP-482), of version 0.
    pub(crate) fn flexible() -> Self {
        Self::flexible_of(0)
    }

    /// As [`Writer::flexible`], of another version.
    pub(crate) fn flexible_of(version: i16) -> Self {
        Self { is_flexible: true, ..Self::new(version) }
    }

    pub(crate) fn i16(&mut self, value: i16) {
        self.bytes.extend(value.to_be_bytes());
    }

    pub(crate) fn i8(&mut self, value: i8) {
        self.bytes.extend(value.to_be_bytes());
    }

    pub(crate) fn i32(&mut self, value: i32) {
        self.bytes.extend(value.to_be_bytes());
    }

    pub(crate) fn i64(&mut self, value: i64) {
        self.bytes.extend(value.to_be_bytes());
    }

    pub(crate) fn id(&mut self, id: TopicId) {
        self.bytes.extend(id.0);
    }

    pub(crate) fn partition(&mut self, id: TopicPartition) {
        self.id(id.topic);
        self.i32(id.partition.0);
    }

    fn unsigned_varint(&mut self, mut value: u32) {
        loop {
            let [low, ..] = value.to_le_bytes();
            value >>= 7;
            if value == 0 {
                return self.bytes.push(low & 0x7f);
            }
            self.bytes.push(low | 0x80);
        }
    }

    /// A length or count in the compact form, which is one higher; 0 is null.
    fn compact(&mut self, length: Option<usize>) {
        let length = length.map_or(0, |length| length + 1);
        self.unsigned_varint(u32::try_from(length).expect("shorter than what came in requests"));
    }

    /// Truncates `text` to 32,767 bytes. No string from a request is longer.
    pub(crate) fn string(&mut self, text: &str) {
        let text = &text[..text.floor_char_boundary(usize::from(i16::MAX.unsigned_abs()))];
        if self.is_flexible {
            self.compact(Some(text.len()));
        } else {
            let length = i16::try_from(text.len()).unwrap_or(i16::MAX);
            self.bytes.extend(length.to_be_bytes());
        }
        self.bytes.extend(text.as_bytes());
    }

    pub(crate) fn nullable_string(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.string(text),
            None if self.is_flexible => self.compact(None),
            None => self.bytes.extend((-1_i16).to_be_bytes()),
        }
    }

    pub(crate) fn count(&mut self, count: usize) {
        if self.is_flexible {
            self.compact(Some(count));
        } else {
            self.i32(i32::try_from(count).expect("fewer than came in requests"));
        }
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.bytes.extend(bytes);
    }

    /// The end of a struct without tagged fields.
    pub(crate) fn no_tags(&mut self) {
        self.unsigned_varint(0);
    }

    /// The end of a struct with the tagged field 0, which `fill` writes.
    pub(crate) fn only_tag(&mut self, fill: impl FnOnce(&mut Self)) {
        self.tag(0, fill);
    }

    /// The end of a struct with one tagged field, which `fill` writes.
    pub(crate) fn tag(&mut self, tag: u32, fill: impl FnOnce(&mut Self)) {
        let mut field = Self { bytes: Vec::new(), is_flexible: true };
        fill(&mut field);
        self.unsigned_varint(1);
        self.unsigned_varint(tag);
        self.unsigned_varint(u32::try_from(field.bytes.len()).expect("shorter than a request"));
        self.bytes.extend(field.bytes);
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        self.bytes
    }
}
