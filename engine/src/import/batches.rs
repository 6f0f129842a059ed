//! A sequential reader of the batches in Kafka's segment and snapshot files.

#![expect(clippy::disallowed_methods, reason = "Kafka's files are only read, and no shard runs")]

use std::{
    fs,
    io::{self, BufReader, Read},
    path::{Path, PathBuf},
};

use super::{at, source::list};
use crate::{
    batch::{HEADER_BYTES, Header},
    error::Result,
    log::inspect,
    types::Offset,
};

/// The segment files of the log in `dir` with their base offsets, in order.
pub(super) fn segments(dir: &Path) -> Result<Vec<(Offset, PathBuf)>> {
    let names = list(dir)?.into_iter().filter(|name| inspect::is_segment(name));
    let segment = |name: String| Some((base_offset(&name)?, dir.join(name)));
    let mut segments: Vec<_> = names.filter_map(segment).collect();
    segments.sort_unstable();
    Ok(segments)
}

/// The offset at the start of the name of a segment or a snapshot.
pub(super) fn base_offset(name: &str) -> Option<Offset> {
    name.split(['.', '-']).next()?.parse().ok().map(Offset)
}

/// Reads batches without verifying them. It skips the rest of a file after a malformed header.
pub(super) struct Batches {
    files: std::vec::IntoIter<PathBuf>,
    open: Option<Open>,
    /// Whether the rest of any file was skipped.
    pub(super) has_skipped: bool,
}

struct Open {
    path: PathBuf,
    reader: BufReader<fs::File>,
    left_bytes: u64,
}

impl Batches {
    /// Reads `files` in the given order.
    pub(super) fn of(files: impl IntoIterator<Item = PathBuf>) -> Self {
        Self { files: Vec::from_iter(files).into_iter(), open: None, has_skipped: false }
    }

    /// Reads the log in `dir`.
    pub(super) fn of_log(dir: &Path) -> Result<Self> {
        Ok(Self::of(segments(dir)?.into_iter().map(|(_, path)| path)))
    }

    /// The header of the next batch. With `bytes`, the whole batch replaces their contents.
    pub(super) fn read(&mut self, mut bytes: Option<&mut Vec<u8>>) -> Result<Option<Header>> {
        loop {
            if let Some(open) = &mut self.open {
                let header = open.read(bytes.as_deref_mut());
                if let Some(header) = header.map_err(at(&open.path))? {
                    return Ok(Some(header));
                }
                self.has_skipped |= open.left_bytes > 0;
                self.open = None;
            }
            let Some(path) = self.files.next() else { return Ok(None) };
            let file = fs::File::open(&path).map_err(at(&path))?;
            let left_bytes = file.metadata().map_err(at(&path))?.len();
            self.open = Some(Open { path, reader: BufReader::new(file), left_bytes });
        }
    }
}

impl Open {
    fn read(&mut self, bytes: Option<&mut Vec<u8>>) -> io::Result<Option<Header>> {
        if self.left_bytes < HEADER_BYTES as u64 {
            return Ok(None);
        }
        let mut head = [0; HEADER_BYTES];
        self.reader.read_exact(&mut head)?;
        let header = Header::parse(&head);
        if !header.is_plausible() || header.size_bytes() as u64 > self.left_bytes {
            return Ok(None);
        }
        self.left_bytes -= header.size_bytes() as u64;
        let payload_bytes = header.payload_bytes() as u64;
        match bytes {
            Some(bytes) => {
                bytes.clear();
                bytes.extend(head);
                self.reader.by_ref().take(payload_bytes).read_to_end(bytes)?;
            }
            None => self.reader.seek_relative(payload_bytes.cast_signed())?,
        }
        Ok(Some(header))
    }
}
