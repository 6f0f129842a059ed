//! A journal file: a header block, then records with copies of bytes that belong in segments.
//!
//! The header holds a random nonce, and only records that start with this nonce count. A new nonce
//! therefore empties the file. No producer can guess it, so no payload can pass for a record.
//! Decoding never panics, and allocates nothing by a declared size.

use std::collections::BTreeMap;

use super::frame::{FRAME_BYTES, Format};
use crate::{
    crc::{crc32c, is_one_bit_off},
    fields::Fields,
    io::buf::{Chain, TailBuf},
    limits::{DIRECT_ALIGNMENT_BYTES, JOURNAL_RECORD_BYTES},
    types::Offset,
};

const FORMAT: Format = Format { magic: *b"MRJL", version: 2 };
/// Up to 0.5.0, a file had a fixed length and no revocations.
const FIRST_FORMAT: Format = Format { version: 1, ..FORMAT };
const SUFFIX: &str = ".journal";

/// The first record starts here.
pub(crate) const HEADER_BYTES: usize = DIRECT_ALIGNMENT_BYTES;
/// A copy of the header starts here, in another sector, so one bad sector or torn write leaves one.
const HEADER_COPY_AT: usize = HEADER_BYTES / 2;
/// The bytes of a record beside its entries: nonce, length and checksum.
pub(crate) const RECORD_OVERHEAD_BYTES: usize = 8 + 4 + 4;

/// The name of the journal file with this random ID.
pub(crate) fn file_name(id: u64) -> String {
    format!("{id:016x}{SUFFIX}")
}

/// Whether a file of this name in a log directory is a journal.
#[must_use]
pub fn is_journal_name(name: &str) -> bool {
    name.strip_suffix(SUFFIX)
        .is_some_and(|id| id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// The first block of a journal file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) nonce: u64,
    /// Whether each record is padded with zeros to a whole block, for direct I/O.
    pub(crate) is_padded: bool,
}

/// How the valid records of a file end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// No further record was begun.
    Clean,
    /// The last record is torn or corrupt.
    Invalid,
    /// A record has a flipped bit, or is invalid although a later one was written.
    Corrupt,
}

impl Header {
    /// The whole block, for a file whose records may reach up to `file_bytes`.
    pub(crate) fn encode(self, file_bytes: u64) -> TailBuf {
        let (nonce, length) = (self.nonce.to_be_bytes(), file_bytes.to_be_bytes());
        let content = [&nonce[..], &[u8::from(self.is_padded)], &length].concat();
        let mut block = TailBuf::unpooled(HEADER_BYTES);
        let mut frame = FORMAT.encode(&content);
        assert!(frame.len() <= HEADER_COPY_AT, "the copies do not overlap");
        frame.resize(HEADER_COPY_AT, 0);
        block.append(&frame.repeat(2));
        block.zero_to_alignment();
        block
    }

    /// The header of a file's bytes. A file without a valid one has no records.
    pub(crate) fn decode(file: &[u8]) -> Option<Self> {
        let mut fields = Self::fields(file)?;
        Some(Self { nonce: fields.u64()?, is_padded: fields.u8()? != 0 })
    }

    /// The length that the file had when it got its header. Version 1 does not have it.
    pub(crate) fn file_bytes(file: &[u8]) -> Option<u64> {
        let mut fields = Self::fields(file)?;
        fields.bytes(8 + 1)?;
        fields.u64()
    }

    fn fields(file: &[u8]) -> Option<Fields<'_>> {
        let copies = [Some(file), file.get(HEADER_COPY_AT..)];
        let decode = |copy| FORMAT.decode(copy).or_else(|| FIRST_FORMAT.decode(copy));
        copies.into_iter().flatten().find_map(decode).map(Fields::new)
    }

    /// The version of a valid header that a later release wrote.
    pub(crate) fn later_version(file: &[u8]) -> Option<u16> {
        let version = Fields::new(file.get(FORMAT.magic.len()..FRAME_BYTES)?).u16()?;
        let is_valid = Format { version, ..FORMAT }.decode(file).is_some();
        (is_valid && version > FORMAT.version).then_some(version)
    }

    /// The space that a record of `bytes` takes in the file.
    pub(crate) fn stored_bytes(self, bytes: usize) -> usize {
        if self.is_padded { bytes.next_multiple_of(DIRECT_ALIGNMENT_BYTES) } else { bytes }
    }

    /// The entries of a file's valid records.
    pub(crate) fn entries(self, file: &[u8]) -> impl Iterator<Item = Entry<'_, &[u8]>> {
        let records = self.records(file).flatten().map(Fields::new);
        records.flat_map(|mut fields| std::iter::from_fn(move || Entry::decode(&mut fields)))
    }

    /// The entries with batches that no later entry has revoked.
    pub(crate) fn live_entries(self, file: &[u8]) -> Vec<Entry<'_, &[u8]>> {
        let (mut entries, mut revoked) = (Vec::from_iter(self.entries(file)), BTreeMap::new());
        entries.reverse();
        entries.retain(|entry| {
            let below = revoked.entry(entry.directory).or_insert(Offset(0));
            if entry.bytes.is_empty() {
                *below = entry.base.max(*below);
            }
            !entry.bytes.is_empty() && entry.base >= *below
        });
        entries.reverse();
        entries
    }

    /// Whether a valid record follows an invalid one. A crash cannot cause that in a padded file,
    /// because each of its records is durable before the next one is written.
    pub(crate) fn has_gap(self, file: &[u8]) -> bool {
        self.records(file).skip_while(Option::is_some).any(|record| record.is_some())
    }

    /// What follows the records that are valid from the start of the file.
    pub(crate) fn ending(self, file: &[u8]) -> Ending {
        let valid = self.records(file).map_while(|entries| entries);
        let bytes = valid.map(|entries| self.stored_bytes(entries.len() + RECORD_OVERHEAD_BYTES));
        let rest = file.get(HEADER_BYTES + bytes.sum::<usize>()..).unwrap_or_default();
        let (next, nonce) =
            (&rest[..rest.len().min(JOURNAL_RECORD_BYTES)], self.nonce.to_be_bytes());
        let has_later_record = match self.is_padded {
            true => self.has_gap(file),
            false => rest.windows(8).skip(1).take(JOURNAL_RECORD_BYTES).any(|it| it == nonce),
        };
        match has_later_record || self.has_flipped_bit(next) == Some(true) {
            true => Ending::Corrupt,
            false if next.starts_with(&nonce) => Ending::Invalid,
            false => Ending::Clean,
        }
    }

    /// Whether changing one bit makes `bytes` start with a valid record.
    fn has_flipped_bit(self, bytes: &[u8]) -> Option<bool> {
        let mut fields = Fields::new(bytes);
        let (nonce, length) = (fields.u64()?, fields.u32()?);
        if nonce != self.nonce {
            return Some((nonce ^ self.nonce).is_power_of_two());
        }
        let record = |length: u32| {
            let mut fields = Fields::new(fields.rest());
            let entries = fields.bytes(usize::try_from(length).ok()?)?;
            let covered = [&nonce.to_be_bytes()[..], &length.to_be_bytes(), entries].concat();
            Some((covered, fields.u32()?))
        };
        let mut other_lengths = (0..u32::BITS).filter_map(|bit| record(length ^ (1 << bit)));
        Some(
            other_lengths.any(|(covered, checksum)| crc32c(&covered) == checksum)
                || record(length).is_some_and(|(covered, sum)| is_one_bit_off(&covered, sum)),
        )
    }

    /// The entries of each record, or `None` for a block that starts no valid one. A file without
    /// padding ends at its first invalid record.
    fn records(self, file: &[u8]) -> impl Iterator<Item = Option<&[u8]>> {
        let mut rest = file.get(HEADER_BYTES..).unwrap_or_default();
        std::iter::from_fn(move || {
            let entries = self.decode_record(rest);
            let bytes = entries.map_or(0, <[u8]>::len) + RECORD_OVERHEAD_BYTES;
            let has_more = entries.is_some() || (self.is_padded && !rest.is_empty());
            rest = rest.get(self.stored_bytes(bytes)..).unwrap_or_default();
            has_more.then_some(entries)
        })
    }

    fn decode_record(self, bytes: &[u8]) -> Option<&[u8]> {
        let mut fields = Fields::new(bytes);
        let (nonce, length) = (fields.u64()?, fields.u32()?);
        let entries = fields.bytes(usize::try_from(length).ok()?)?;
        let covered = bytes.get(..bytes.len() - fields.rest().len())?;
        (nonce == self.nonce && fields.u32()? == crc32c(covered)).then_some(entries)
    }

    /// Writes one record into the empty `buffer`, which must be large enough.
    pub(crate) fn encode_record<'a>(
        self,
        entries: impl Iterator<Item = Entry<'a, &'a Chain>> + Clone,
        buffer: &mut TailBuf,
    ) {
        let sizes = entries.clone().map(|entry| entry_bytes(entry.directory, entry.bytes.len()));
        let length: usize = sizes.sum();
        assert!(buffer.is_empty(), "a buffer holds one record");
        assert!(length + RECORD_OVERHEAD_BYTES <= buffer.capacity(), "the record fits");
        buffer.append(&self.nonce.to_be_bytes());
        buffer.append(&length_field(length));
        for entry in entries {
            buffer.append(&[u8::try_from(entry.directory.len()).expect("a file name")]);
            buffer.append(entry.directory.as_bytes());
            buffer.append(&entry.base.0.to_be_bytes());
            buffer.append(&entry.position.to_be_bytes());
            buffer.append(&length_field(entry.bytes.len()));
            buffer.append_all(entry.bytes);
        }
        let checksum = crc32c(buffer);
        buffer.append(&checksum.to_be_bytes());
        if self.is_padded {
            buffer.zero_to_alignment();
        }
    }
}

fn length_field(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).expect("a record is far below 4 GiB").to_be_bytes()
}

/// The size of an entry with so many bytes of batches.
pub(crate) fn entry_bytes(directory: &str, bytes: usize) -> usize {
    1 + directory.len() + 8 + 4 + 4 + bytes
}

/// Whole batches, and where they belong. An entry without batches is a *revocation*: it voids the
/// earlier entries of its directory in this file, as far as their `base` is below its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry<'a, B> {
    /// The name of the partition's directory, which is beside the journal file.
    pub(crate) directory: &'a str,
    /// The base offset of the segment.
    pub(crate) base: Offset,
    /// The position in the segment's file.
    pub(crate) position: u32,
    pub(crate) bytes: B,
}

impl<'a> Entry<'a, &'a [u8]> {
    fn decode(fields: &mut Fields<'a>) -> Option<Self> {
        let name_bytes = usize::from(fields.u8()?);
        let directory = fields.text(name_bytes)?;
        let (base, position, length) = (Offset(fields.i64()?), fields.u32()?, fields.u32()?);
        let bytes = fields.bytes(usize::try_from(length).ok()?)?;
        let is_name = !matches!(directory, "" | "." | "..") && !directory.contains(['/', '\0']);
        (is_name && base.0 >= 0).then_some(Self { directory, base, position, bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::{buf::Slice, fake::Random};

    /// A file with one record for each directory name.
    fn file(header: Header, directories: &[&str]) -> Vec<u8> {
        let mut bytes = header.encode(1 << 20).io_range(0..HEADER_BYTES).copy_bytes();
        for (position, directory) in (0..).zip(directories) {
            let chain = Chain::from(Slice::copy_of(directory.repeat(9).as_bytes()));
            let entry = Entry { directory, base: Offset(7), position, bytes: &chain };
            let mut buffer = TailBuf::unpooled(HEADER_BYTES);
            header.encode_record([entry].into_iter(), &mut buffer);
            bytes.extend(buffer.io_range(0..header.stored_bytes(buffer.len())).copy_bytes());
        }
        bytes
    }

    fn directories(file: &[u8]) -> Vec<&str> {
        let entries = Header::decode(file).into_iter().flat_map(|header| header.entries(file));
        let checked = entries.inspect(|it| assert_eq!(it.bytes, it.directory.repeat(9).as_bytes()));
        checked.map(|entry| entry.directory).collect()
    }

    #[test]
    fn a_corrupt_or_cut_file_gives_only_true_entries_and_shows_a_gap() {
        let (names, mut random) = (["a-0", "topic-11", "b-2"], Random::new(1));
        for is_padded in [false, true] {
            let whole = file(Header { nonce: 5, is_padded }, &names);
            assert_eq!(directories(&whole), names);
            for at in 0..whole.len() {
                let mut changed = whole.clone();
                changed[at] ^= 1 << random.below(8);
                let has_gap = Header::decode(&changed).is_some_and(|it| it.has_gap(&changed));
                let found = directories(&changed);
                assert_eq!(has_gap, !names.starts_with(&found));
                assert!(!has_gap || (is_padded && found.len() == 2));
                assert!(names.starts_with(&directories(&whole[..at])));
                let ending = Header::decode(&changed).expect("one copy is left").ending(&changed);
                assert_eq!(ending, if found == names { Ending::Clean } else { Ending::Corrupt });
            }
        }
    }

    #[test]
    fn a_new_nonce_empties_the_file() {
        let mut bytes = file(Header { nonce: 5, is_padded: true }, &["a-0"]);
        bytes[..HEADER_BYTES].copy_from_slice(&file(Header { nonce: 6, is_padded: true }, &[]));
        assert_eq!(directories(&bytes), [""; 0]);
    }

    #[test]
    fn an_entry_cannot_name_a_path() {
        let bytes = file(Header { nonce: 5, is_padded: false }, &["..", "/etc", "a/../../b", ""]);
        assert_eq!(directories(&bytes), [""; 0]);
    }

    #[test]
    fn only_an_intact_header_has_a_later_version() {
        let mut later = Format { version: 3, ..FORMAT }.encode(&[0; 9]);
        assert_eq!(Header::later_version(&later), Some(3));
        later[20] = 1;
        assert_eq!(Header::later_version(&later), None);
    }
}
