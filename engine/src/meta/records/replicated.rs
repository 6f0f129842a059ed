//! The encoding of the record lists that the metadata quorum replicates.
//!
//! The identity and the log directories of a node are local, and never in a replicated record.

use super::record::Record;
use crate::error::{Error, Kind, Result};

/// The size of the length field that precedes each record in a list.
pub(in crate::meta) const LENGTH_BYTES: usize = size_of::<u32>();

/// Encodes a list of records, each preceded by its length.
pub(crate) fn encode_records(records: &[Record]) -> Vec<u8> {
    let mut out = Vec::new();
    for record in records {
        let mut bytes = Vec::new();
        record.encode(&mut bytes);
        out.extend(u32::try_from(bytes.len()).expect("limits bound a record").to_le_bytes());
        out.extend(bytes);
    }
    out
}

/// The inverse of [`encode_records`]. `Corrupt` also if a record is one that stays local.
pub(crate) fn decode_records(mut bytes: &[u8]) -> Result<Vec<Record>> {
    let corrupt = |reason: &str| Error::new(Kind::Corrupt, format!("metadata records: {reason}"));
    let mut records = Vec::new();
    while !bytes.is_empty() {
        let (record, rest) = bytes
            .split_first_chunk()
            .and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize))
            .ok_or_else(|| corrupt("a record is truncated"))?;
        records.push(Record::decode(record).map_err(|reason| corrupt(&reason))?);
        bytes = rest;
    }
    if records.iter().any(is_local) { Err(corrupt("a record is local")) } else { Ok(records) }
}

/// Whether `record` describes only this node, so that it is never replicated.
pub(in crate::meta) fn is_local(record: &Record) -> bool {
    matches!(
        record,
        Record::FormatLevel(_)
            | Record::Identity { .. }
            | Record::DirectoryAdded(_)
            | Record::DirectoryRemoved(_)
    )
}
