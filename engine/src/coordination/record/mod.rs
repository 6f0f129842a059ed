//! A record of a coordinator's internal topic, and the encoding of the fields in its key and value.

mod reader;
mod writer;

pub(crate) use self::{reader::Reader, writer::Writer};

/// A record to be appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Its key.
    pub(crate) key: Vec<u8>,
    /// Its value. `None` is a tombstone, which deletes the earlier records with this key.
    pub(crate) value: Option<Vec<u8>>,
}

impl Record {
    /// Length of its key and value, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Vec::len)
    }
}

/// The key or value of a coordinator's record is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordError;

impl std::fmt::Display for RecordError {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("malformed coordinator record")
    }
}

impl std::error::Error for RecordError {}
