//! How a record names its schema: with an ID before its data, or with a GUID in a header.

use std::{borrow::Cow, fmt};

use crate::consumer::RecordView;

/// The first byte before an ID of four bytes.
const NUMBER_MAGIC: u8 = 0;

/// The first byte before a GUID of sixteen bytes.
const GUID_MAGIC: u8 = 1;

/// The name of a schema in a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SchemaId {
    /// The registry's ID.
    Number(i32),
    /// The hash of the schema.
    Guid(u128),
}

impl fmt::Display for SchemaId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(id) => id.fmt(out),
            Self::Guid(guid) => uuid::Uuid::from_u128(*guid).fmt(out),
        }
    }
}

/// A key or a value that a serializer of a schema registry has written.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// Its schema.
    pub id: SchemaId,
    /// What follows the ID, and then the whole field if the ID was in a header.
    parts: [&'a [u8]; 2],
}

impl<'a> Frame<'a> {
    /// `None` if the key is null or names no schema.
    #[must_use]
    pub fn of_key(record: &RecordView<'a>) -> Option<Self> {
        Self::of(record, record.key?, b"__key_schema_id")
    }

    /// `None` if the value is null or names no schema.
    #[must_use]
    pub fn of_value(record: &RecordView<'a>) -> Option<Self> {
        Self::of(record, record.value?, b"__value_schema_id")
    }

    fn of(record: &RecordView<'a>, field: &'a [u8], header: &[u8]) -> Option<Self> {
        let named = record.headers.filter(|it| it.0 == header).last().and_then(|it| it.1);
        let (id, rest) = match named.unwrap_or(field) {
            [NUMBER_MAGIC, rest @ ..] => {
                let (id, rest) = rest.split_first_chunk()?;
                // A small integer as a key begins with zeros too.
                (SchemaId::Number(Some(i32::from_be_bytes(*id)).filter(|it| *it > 0)?), rest)
            }
            [GUID_MAGIC, rest @ ..] if named.is_some() => {
                let (guid, rest) = rest.split_first_chunk()?;
                (SchemaId::Guid(u128::from_be_bytes(*guid)), rest)
            }
            _ => return None,
        };
        Some(Self { id, parts: [rest, if named.is_some() { field } else { &[] }] })
    }

    /// The encoded record. That of Protobuf begins with its message indexes.
    #[must_use]
    pub fn data(&self) -> Cow<'a, [u8]> {
        match self.parts {
            [only, []] | [[], only] => Cow::Borrowed(only),
            both => Cow::Owned(both.concat()),
        }
    }

    /// The key or value for `data`, which was encoded with the schema `id`.
    #[must_use]
    pub fn encode(id: i32, data: &[u8]) -> Vec<u8> {
        [&[NUMBER_MAGIC][..], &id.to_be_bytes(), data].concat()
    }
}
