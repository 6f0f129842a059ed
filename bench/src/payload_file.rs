//! What `--payload-file` names: text, one binary value, or a directory with a value in each file.

use std::{
    fmt::Display,
    fs::{self, File},
    io::{self, Read},
    path::Path,
};

use millrace_base::text::{self, FileKind, escape_controls, has_extension};
use millrace_client::error::{ClientError, Result};

/// A file with one of these extensions is never taken for binary.
const TEXT: [&str; 8] = ["txt", "json", "jsonl", "ndjson", "csv", "tsv", "log", "xml"];

/// A file with one of these is never taken for text, although a message can be valid UTF-8.
const BINARY: [&str; 8] = ["bin", "pb", "binpb", "protobuf", "avro", "msgpack", "cbor", "bson"];

const AMBIGUOUS: &str = "it has control characters, so it may be text or one binary value; rename \
    it to .txt or to .bin";

/// How files start that hold many records, but no message as a producer would send it.
const CONTAINERS: [(&[u8], &str); 5] = [
    (b"\x1f\x8b\x08", "gzip"),
    (b"\x28\xb5\x2f\xfd", "zstd"),
    (b"PK\x03\x04", "ZIP or spreadsheet"),
    (b"Obj\x01", "Avro container"),
    (b"PAR1", "Parquet"),
];

/// The content of a payload file.
pub(crate) enum PayloadFile {
    /// UTF-8 with LF line ends.
    Text(String),
    Binary(Vec<u8>),
    /// At least one file, in the order of their names.
    Directory(Vec<Vec<u8>>),
}

impl PayloadFile {
    /// Reads `path`, which may be a pipe.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        if path.is_dir() {
            return directory(path).map(Self::Directory);
        }
        let bytes = bytes(path, FileKind::Payload.max_bytes())?;
        let is_named = |extensions: &[&str]| extensions.iter().any(|it| has_extension(path, it));
        let is_text = is_named(&TEXT)
            || matches!(bytes[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 0, 0xfe, 0xff, ..]);
        if !is_named(&BINARY) {
            let has_controls = bytes.iter().any(|it| *it < b' ' && !it.is_ascii_whitespace());
            match text::decode(&bytes, FileKind::Payload) {
                Ok(text) if is_text || !has_controls => return Ok(Self::Text(text)),
                Ok(_) => return Err(refusal(path, None, AMBIGUOUS)),
                Err(it) if is_text || !has_controls => {
                    return Err(refusal(path, it.line(), it.cause()));
                }
                Err(_) => {}
            }
        }
        let Some((_, kind)) = CONTAINERS.iter().find(|it| bytes.starts_with(it.0)) else {
            return Ok(Self::Binary(bytes));
        };
        let cause = format!(
            "{kind} files are not unpacked; pass a text file, or a directory with one value in \
             each file"
        );
        Err(refusal(path, None, cause))
    }
}

/// Skips subdirectories, and the hidden files that file managers add.
fn directory(path: &Path) -> Result<Vec<Vec<u8>>> {
    let entries = fs::read_dir(path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let mut entries = entries.map_err(|error| refusal(path, None, error))?;
    entries
        .retain(|it| it.path().is_file() && !it.file_name().as_encoded_bytes().starts_with(b"."));
    entries.sort_by_key(fs::DirEntry::file_name);
    if entries.is_empty() {
        return Err(refusal(path, None, "the directory has no files"));
    }
    let mut room = FileKind::Payload.max_bytes();
    entries.iter().map(|it| bytes(&it.path(), room).inspect(|it| room -= it.len() as u64)).collect()
}

fn bytes(path: &Path, room: u64) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| match file.metadata()?.len() {
        size if size > room => Ok(size),
        _ => file.take(room + 1).read_to_end(&mut bytes).map(|it| it as u64),
    });
    if read.map_err(|error| refusal(path, None, error))? > room {
        let most = FileKind::Payload.max_bytes();
        let what = if room == most { "the file" } else { "its directory" };
        let cause =
            format!("{what} is larger than {} MiB, the limit for payload files", most >> 20);
        return Err(refusal(path, None, cause));
    }
    Ok(bytes)
}

fn refusal(path: &Path, line: Option<usize>, cause: impl Display) -> ClientError {
    let line = line.map(|it| format!(":{it}")).unwrap_or_default();
    let text = format!("--payload-file {}{line}: {cause}", path.display());
    ClientError::invalid(escape_controls(&text))
}
