//! What a client reports, as a file of tagged entries: each record it read, each acknowledgement
//! it got, the ends of the log it was told, the partitions that a group gave it.
//!
//! Owns the format of the dump. Judges nothing.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Seek, SeekFrom, Write};
use std::path::Path;

use crate::corpus::Record;
use crate::frames;

/// A topic, by its index, and a partition.
pub(crate) type Lane = (u8, i32);

/// How the reading position came about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Phase {
    /// Seek to offset 0, read all.
    Beginning,
    /// Seek to [`crate::job::TAIL_RECORDS`] before the end, read to the end.
    Tail,
    /// Seek to half of the records, read [`crate::job::MIDDLE_RECORDS`].
    Middle,
}

/// One entry of a dump.
#[derive(Debug)]
pub(crate) enum Entry {
    /// A record as read.
    Read {
        /// How the reader came there.
        phase: Phase,
        /// Topic index.
        topic: u8,
        /// Offset as the client says it.
        offset: i64,
        /// The record, with the partition it was read from.
        record: Record,
    },
    /// An acknowledgement.
    Acked {
        /// Index of the record in the corpus.
        index: usize,
        /// Partition that the client was told.
        partition: i32,
        /// Offset that the client was told.
        offset: i64,
    },
    /// First and next offset of a partition, as the client's look-up says.
    Ends {
        /// Topic index.
        topic: u8,
        /// Partition.
        partition: i32,
        /// Earliest offset.
        low: i64,
        /// Offset that the next record will get.
        high: i64,
    },
    /// The partitions that a member of a group has from now on.
    Owns {
        /// All of them.
        lanes: Vec<Lane>,
    },
}

/// Writes a dump, for the clients that are part of this program.
pub(crate) struct DumpWriter(BufWriter<File>);

impl DumpWriter {
    /// Creates the file at `path`.
    ///
    /// # Errors
    /// The error of the file.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        Ok(Self(BufWriter::with_capacity(1 << 20, File::create(path)?)))
    }

    /// Appends one entry.
    ///
    /// # Errors
    /// The error of the file.
    pub(crate) fn put(&mut self, entry: &Entry) -> io::Result<()> {
        let out = &mut self.0;
        match entry {
            Entry::Read { phase, topic, offset, record } => {
                let phase = match phase {
                    Phase::Beginning => b'b',
                    Phase::Tail => b't',
                    Phase::Middle => b'm',
                };
                out.write_all(&[b'R', phase, *topic])?;
                out.write_all(&record.partition.to_be_bytes())?;
                out.write_all(&offset.to_be_bytes())?;
                record.write_content(out)
            }
            Entry::Acked { index, partition, offset } => {
                out.write_all(b"A")?;
                let index = i32::try_from(*index).map_err(io::Error::other)?;
                out.write_all(&index.to_be_bytes())?;
                out.write_all(&partition.to_be_bytes())?;
                out.write_all(&offset.to_be_bytes())
            }
            Entry::Ends { topic, partition, low, high } => {
                out.write_all(&[b'E', *topic])?;
                out.write_all(&partition.to_be_bytes())?;
                out.write_all(&low.to_be_bytes())?;
                out.write_all(&high.to_be_bytes())
            }
            Entry::Owns { lanes } => {
                out.write_all(b"O")?;
                frames::put_count(out, lanes.len())?;
                for (topic, partition) in lanes {
                    out.write_all(&[*topic])?;
                    out.write_all(&partition.to_be_bytes())?;
                }
                Ok(())
            }
        }
    }

    /// Writes out what is buffered, for one who follows the dump.
    ///
    /// # Errors
    /// The error of the file.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }

    /// Writes out what is buffered, at the end.
    ///
    /// # Errors
    /// The error of the file.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Reads a dump.
pub(crate) struct DumpReader(BufReader<File>);

impl DumpReader {
    /// Opens the dump at `path`.
    ///
    /// # Errors
    /// The error of the file.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        Ok(Self(BufReader::with_capacity(1 << 20, File::open(path)?)))
    }

    /// The next entry of a dump that is still written, or whose writer was killed; `None` where
    /// there is no whole one, after which more may come.
    ///
    /// # Errors
    /// The error of the file, or an unknown tag.
    pub(crate) fn next_whole_entry(&mut self) -> io::Result<Option<Entry>> {
        let start = self.0.stream_position()?;
        match self.next_entry() {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                self.0.seek(SeekFrom::Start(start))?;
                Ok(None)
            }
            entry => entry,
        }
    }

    /// The next entry, `None` at the end.
    ///
    /// # Errors
    /// The error of the file, a cut entry or an unknown tag.
    pub(crate) fn next_entry(&mut self) -> io::Result<Option<Entry>> {
        let input = &mut self.0;
        let Some(tag) = frames::get_tag(input)? else {
            return Ok(None);
        };
        Ok(Some(match tag {
            b'R' => {
                let phase = match frames::get_u8(input)? {
                    b'b' => Phase::Beginning,
                    b't' => Phase::Tail,
                    b'm' => Phase::Middle,
                    other => return Err(io::Error::other(format!("phase {other} in a dump"))),
                };
                let topic = frames::get_u8(input)?;
                let partition = frames::get_i32(input)?;
                let offset = frames::get_i64(input)?;
                let record = Record::read_content(partition, input)?;
                Entry::Read { phase, topic, offset, record }
            }
            b'A' => Entry::Acked {
                index: frames::get_count(input)?,
                partition: frames::get_i32(input)?,
                offset: frames::get_i64(input)?,
            },
            b'E' => Entry::Ends {
                topic: frames::get_u8(input)?,
                partition: frames::get_i32(input)?,
                low: frames::get_i64(input)?,
                high: frames::get_i64(input)?,
            },
            b'O' => {
                let mut lanes = Vec::new();
                for _ in 0..frames::get_count(input)? {
                    lanes.push((frames::get_u8(input)?, frames::get_i32(input)?));
                }
                Entry::Owns { lanes }
            }
            other => return Err(io::Error::other(format!("tag {other} in a dump"))),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dump_is_followed_while_it_is_written() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("dump");
        let mut whole = DumpWriter::create(&path).expect("a file");
        whole.put(&Entry::Owns { lanes: vec![(0, 3), (5, 1)] }).expect("written");
        whole.put(&Entry::Acked { index: 7, partition: 1, offset: 9 }).expect("written");
        whole.finish().expect("written");
        let bytes = std::fs::read(&path).expect("a file");
        let (first, rest) = bytes.split_at(bytes.len() - 3);

        let mut file = File::create(&path).expect("a file");
        file.write_all(first).expect("written");
        let mut reader = DumpReader::open(&path).expect("a file");
        let mut next = || reader.next_whole_entry().expect("no unknown tag");
        assert!(matches!(next(), Some(Entry::Owns { lanes }) if lanes == [(0, 3), (5, 1)]));
        assert!(next().is_none(), "the second is cut");
        file.write_all(rest).expect("written");
        assert!(matches!(next(), Some(Entry::Acked { index: 7, partition: 1, offset: 9 })));
        assert!(next().is_none());
    }
}
