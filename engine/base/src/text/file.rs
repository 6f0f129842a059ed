//! The kinds of text file, and reading one within its size limit.

use std::{fs::File, io::Read, path::Path};

use super::{TextError, decode};
use crate::limits::{DATA_FILE_BYTES_MAX, SETTINGS_FILE_BYTES_MAX, TRACE_FILE_BYTES_MAX};

/// The syntax of a text file, which decides its size limit and whether it may be Latin-1 or empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// Java properties. As in Java, the file may be empty and may be Latin-1.
    Properties,
    /// TOML.
    Toml,
    /// YAML.
    Yaml,
    /// JSON.
    Json,
    /// Comma-separated values.
    Csv,
    /// Arrival times, one on each line.
    Trace,
    /// Values of records for a load.
    Payload,
}

impl FileKind {
    /// The size of the largest file that is read, in bytes.
    #[must_use]
    pub const fn max_bytes(self) -> u64 {
        match self {
            Self::Properties | Self::Toml | Self::Yaml => SETTINGS_FILE_BYTES_MAX,
            Self::Json | Self::Csv | Self::Payload => DATA_FILE_BYTES_MAX,
            Self::Trace => TRACE_FILE_BYTES_MAX,
        }
    }

    /// Fails if a file of `bytes` is over the limit.
    pub(super) fn check_size(self, bytes: u64) -> Result<(), TextError> {
        if bytes <= self.max_bytes() {
            return Ok(());
        }
        let name = match self {
            Self::Properties => "properties",
            Self::Toml => "TOML",
            Self::Yaml => "YAML",
            Self::Json => "JSON",
            Self::Csv => "CSV",
            Self::Trace => "trace",
            Self::Payload => "payload",
        };
        let limit = self.max_bytes() >> 20;
        let cause = format!("the file is larger than {limit} MiB, the limit for {name} files");
        Err(TextError::new(None, cause))
    }
}

/// The text of the file at `path`, as [`decode`] gives it. The file may be a pipe. The call blocks,
/// so it is not for a shard's thread.
pub fn read(path: &Path, kind: FileKind) -> Result<String, TextError> {
    let text = read_bytes(path, kind).and_then(|bytes| decode(&bytes, kind));
    text.map_err(|error| error.in_file(path))
}

#[expect(clippy::disallowed_methods, reason = "for tools, and for startup before any shard runs")]
fn read_bytes(path: &Path, kind: FileKind) -> Result<Vec<u8>, TextError> {
    let unreadable = |error| TextError::unreadable(&error);
    let file = File::open(path).map_err(unreadable)?;
    kind.check_size(file.metadata().map_err(unreadable)?.len())?;
    // A pipe has no size. One byte over the limit is enough for `decode` to refuse it.
    let mut bytes = Vec::new();
    file.take(kind.max_bytes() + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    Ok(bytes)
}

/// Whether the file name ends in `extension`, given without its dot, in any letter case.
#[must_use]
pub fn has_extension(path: impl AsRef<Path>, extension: &str) -> bool {
    path.as_ref().extension().is_some_and(|found| found.eq_ignore_ascii_case(extension))
}
