//! The manifest of a journal. It names the journal's two files, so that startup notices if one is
//! missing, truncated or blank.
//!
//! Invariant: it is durable before the journal's first record, and durably gone before either file
//! is removed.

use super::frame::Format;
use crate::{fields::Fields, io::TEMPORARY_SUFFIX};

const FORMAT: Format = Format { magic: *b"MRJM", version: 1 };
const SUFFIX: &str = ".manifest";
const COPY_PREFIX: &str = "millrace.expects.";

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Manifest {
    /// The IDs in the names of the files.
    pub(crate) ids: [u64; 2],
    pub(crate) file_bytes: u64,
    /// Whether the journal is fsynced, so that a power cut must leave it whole.
    pub(crate) is_synced: bool,
}

impl Manifest {
    /// It is stored twice. A pattern that selects a journal's files misses the second name.
    pub(crate) fn file_names(self) -> [String; 2] {
        [format!("{:016x}{SUFFIX}", self.ids[0]), format!("{COPY_PREFIX}{:016x}", self.ids[0])]
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        let numbers = [self.ids[0], self.ids[1], self.file_bytes].map(u64::to_be_bytes);
        FORMAT.encode(&[numbers.as_flattened(), &[u8::from(self.is_synced)]].concat())
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        let (ids, file_bytes) = ([fields.u64()?, fields.u64()?], fields.u64()?);
        Some(Self { ids, file_bytes, is_synced: fields.u8()? != 0 })
    }
}

/// Whether a file of this name in a log directory is a journal's manifest, or an unfinished one.
#[must_use]
pub fn is_journal_manifest_name(name: &str) -> bool {
    let name = name.strip_suffix(TEMPORARY_SUFFIX).unwrap_or(name);
    let id = name.strip_suffix(SUFFIX).or_else(|| name.strip_prefix(COPY_PREFIX));
    id.is_some_and(|id| id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}
