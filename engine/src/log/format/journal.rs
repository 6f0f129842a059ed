//! A journal file: a header block, then records with copies of bytes that belong in segments.
//!
//! The header holds a random nonce, and only records that start with this nonce count. A new nonce
//! therefore empties the file. No producer can guess it, so no payload can pass for a record.
//!
//! Several writes are in flight, so a crash can leave gaps between valid records. The [`Order`] of
//! each entry tells such a gap from corruption.
//!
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

/// Version 1 (up to 0.5.0) has no length in its header and no revocations. Version 2 (up to 0.7.0)
/// has one write in flight, and no [`Order`].
const FORMAT: Format = Format { magic: *b"MRJL", version: 3 };
const SUFFIX: &str = ".journal";

/// The first record starts here.
pub(crate) const HEADER_BYTES: usize = DIRECT_ALIGNMENT_BYTES;
/// A copy of the header starts here, in another sector, so one bad sector or torn write leaves one.
const HEADER_COPY_AT: usize = HEADER_BYTES / 2;
/// The bytes of a record beside its entries: nonce, length and checksum.
pub(crate) const RECORD_OVERHEAD_BYTES: usize = 8 + 4 + 4;

/// A torn record passes for one with a flipped bit more often the longer it is. So a larger one is
/// corrupt only if a later entry names it, where the file has such entries.
const FLIPPED_RECORD_BYTES: usize = 64 << 10;

/// A disk writes so many bytes whole or not at all.
const SECTOR_BYTES: usize = 512;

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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) nonce: u64,
    /// Whether each record is padded with zeros to a whole block, for direct I/O.
    pub(crate) is_padded: bool,
    has_order: bool,
}

/// The place of an entry among those of its shard in its file. The entries that a shard has queued
/// at once have the same one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Order {
    pub(crate) shard: u16,
    /// It counts from 1.
    pub(crate) sequence: u32,
    /// The shard's entries up to this sequence number were written when it queued this one.
    pub(crate) acknowledged: u32,
}

/// How the valid records of a file end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// No further record was begun.
    Clean,
    /// A record that no later one shows as acknowledged is torn or corrupt.
    Invalid,
    /// A record has a flipped bit, or is invalid although it was acknowledged.
    Corrupt,
}

impl Header {
    /// A header of the current version.
    pub(crate) fn new(nonce: u64, is_padded: bool) -> Self {
        Self { nonce, is_padded, has_order: true }
    }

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
        let (version, mut fields) = Self::fields(file)?;
        Some(Self { nonce: fields.u64()?, is_padded: fields.u8()? != 0, has_order: version >= 3 })
    }

    /// The length that the file had when it got its header. Version 1 does not have it.
    pub(crate) fn file_bytes(file: &[u8]) -> Option<u64> {
        let mut fields = Self::fields(file)?.1;
        fields.bytes(8 + 1)?;
        fields.u64()
    }

    /// The version and the content of the first valid copy.
    fn fields(file: &[u8]) -> Option<(u16, Fields<'_>)> {
        let decode = |copy, version| Some((version, Format { version, ..FORMAT }.decode(copy)?));
        let copies = [Some(file), file.get(HEADER_COPY_AT..)].into_iter().flatten();
        let mut valid =
            copies.flat_map(|copy| (1..=FORMAT.version).filter_map(move |it| decode(copy, it)));
        valid.next().map(|(version, content)| (version, Fields::new(content)))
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
    fn entries(self, file: &[u8]) -> impl Iterator<Item = Entry<'_, &[u8]>> {
        let records = self.records(file).flatten().map(Fields::new);
        records.flat_map(move |mut it| {
            std::iter::from_fn(move || Entry::decode(&mut it, self.has_order))
        })
    }

    /// The entries that follow no unfinished write of their shard, and whether an acknowledged one
    /// is missing.
    fn ordered_entries(self, file: &[u8]) -> (Vec<Entry<'_, &[u8]>>, bool) {
        let mut entries = Vec::from_iter(self.entries(file));
        // For each shard: the last sequence number that was acknowledged, and that was kept.
        let mut shards = BTreeMap::<u16, (u32, u32)>::new();
        for Order { shard, acknowledged, .. } in entries.iter().map(|entry| entry.order) {
            let known = &mut shards.entry(shard).or_default().0;
            *known = acknowledged.max(*known);
        }
        let mut has_gap = false;
        entries.retain(|Entry { order, .. }| {
            let (acknowledged, kept) = shards.entry(order.shard).or_default();
            let before = order.sequence.saturating_sub(1);
            has_gap |= *kept < before.min(*acknowledged);
            let is_kept = before <= *kept.max(acknowledged);
            if is_kept {
                *kept = order.sequence;
            }
            is_kept
        });
        (entries, has_gap)
    }

    /// The entries with batches to replay, which no later entry of their shard has revoked.
    pub(crate) fn live_entries(self, file: &[u8]) -> Vec<Entry<'_, &[u8]>> {
        let (mut entries, mut revoked) = (self.ordered_entries(file).0, BTreeMap::new());
        entries.reverse();
        entries.retain(|entry| {
            let below = revoked.entry((entry.order.shard, entry.directory)).or_insert(Offset(0));
            if entry.bytes.is_empty() {
                *below = entry.base.max(*below);
            }
            !entry.bytes.is_empty() && entry.base >= *below
        });
        entries.reverse();
        entries
    }

    /// Whether a record is missing that a later one shows as written.
    fn has_gap(self, file: &[u8]) -> bool {
        let mut rest = self.records(file).skip_while(Result::is_ok);
        if !self.is_padded {
            let rest = rest.next().and_then(Result::err).unwrap_or_default();
            let mut starts = rest.windows(8).skip(1).take(JOURNAL_RECORD_BYTES);
            return starts.any(|it| it == self.nonce.to_be_bytes());
        }
        if self.has_order { self.ordered_entries(file).1 } else { rest.any(|it| it.is_ok()) }
    }

    /// What the file has beside its valid records.
    pub(crate) fn ending(self, file: &[u8]) -> Ending {
        let invalid = || self.records(file).filter_map(Result::err);
        let is_confirmed = self.has_order && self.is_padded;
        let most_bytes = if is_confirmed { FLIPPED_RECORD_BYTES } else { JOURNAL_RECORD_BYTES };
        match self.is_corrupt(file, most_bytes) {
            true => Ending::Corrupt,
            false if invalid().any(|it| it.starts_with(&self.nonce.to_be_bytes())) => {
                Ending::Invalid
            }
            false => Ending::Clean,
        }
    }

    /// As [`Ending::Corrupt`], but never for a torn record of a padded file. A record of several
    /// sectors can be torn so that it seems to have one flipped bit.
    pub(crate) fn is_surely_corrupt(self, file: &[u8]) -> bool {
        self.is_corrupt(file, SECTOR_BYTES)
    }

    /// Whether an acknowledged record is invalid, or one of up to `most_bytes` has a flipped bit.
    fn is_corrupt(self, file: &[u8], most_bytes: usize) -> bool {
        let has_flipped_bit =
            |rest: &[u8]| self.has_flipped_bit(&rest[..rest.len().min(most_bytes)]) == Some(true);
        self.has_gap(file) || self.records(file).filter_map(Result::err).any(has_flipped_bit)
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

    /// The entries of each record. A block that starts no valid one gives the rest of the file as
    /// an error, which is the last item in a file without padding.
    fn records(self, file: &[u8]) -> impl Iterator<Item = Result<&[u8], &[u8]>> {
        let mut next = file.get(HEADER_BYTES..);
        std::iter::from_fn(move || {
            let rest = next.take().filter(|rest| !rest.is_empty())?;
            let entries = self.decode_record(rest);
            if entries.is_some() || self.is_padded {
                let bytes = entries.map_or(0, <[u8]>::len) + RECORD_OVERHEAD_BYTES;
                next = rest.get(self.stored_bytes(bytes)..);
            }
            Some(entries.ok_or(rest))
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
            buffer.append(&entry.order.shard.to_be_bytes());
            buffer.append(&entry.order.sequence.to_be_bytes());
            buffer.append(&entry.order.acknowledged.to_be_bytes());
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
    2 + 4 + 4 + 1 + directory.len() + 8 + 4 + 4 + bytes
}

/// Whole batches, and where they belong. An entry without batches is a *revocation*: it voids the
/// earlier entries of its shard and directory in this file, as far as their `base` is below its
/// own. Without a directory, it is only there for its order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry<'a, B> {
    /// It is all zeros before version 3.
    pub(crate) order: Order,
    /// The name of the partition's directory, which is beside the journal file.
    pub(crate) directory: &'a str,
    /// The base offset of the segment.
    pub(crate) base: Offset,
    /// The position in the segment's file.
    pub(crate) position: u32,
    pub(crate) bytes: B,
}

impl<'a> Entry<'a, &'a [u8]> {
    fn decode(fields: &mut Fields<'a>, has_order: bool) -> Option<Self> {
        let order = match has_order {
            true => {
                Order { shard: fields.u16()?, sequence: fields.u32()?, acknowledged: fields.u32()? }
            }
            false => Order::default(),
        };
        let name_bytes = usize::from(fields.u8()?);
        let directory = fields.text(name_bytes)?;
        let (base, position, length) = (Offset(fields.i64()?), fields.u32()?, fields.u32()?);
        let bytes = fields.bytes(usize::try_from(length).ok()?)?;
        let is_name = !matches!(directory, "" | "." | "..") && !directory.contains(['/', '\0']);
        ((is_name || bytes.is_empty()) && base.0 >= 0).then_some(Self {
            order,
            directory,
            base,
            position,
            bytes,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::{buf::Slice, fake::Random};

    fn order(shard: u16, sequence: u32, acknowledged: u32) -> Order {
        Order { shard, sequence, acknowledged }
    }

    /// A file with one record for each directory name, each written after the one before.
    fn file(header: Header, directories: &[&str]) -> Vec<u8> {
        let records =
            (0..).zip(directories).map(|(before, name)| (*name, order(0, before + 1, before)));
        file_of(header, &Vec::from_iter(records))
    }

    fn file_of(header: Header, records: &[(&str, Order)]) -> Vec<u8> {
        let mut bytes = header.encode(1 << 20).io_range(0..HEADER_BYTES).copy_bytes();
        for (position, &(directory, order)) in (0..).zip(records) {
            let chain = Chain::from(Slice::copy_of(directory.repeat(9).as_bytes()));
            let entry = Entry { order, directory, base: Offset(7), position, bytes: &chain };
            let mut buffer = TailBuf::unpooled(HEADER_BYTES);
            header.encode_record([entry].into_iter(), &mut buffer);
            bytes.extend(buffer.io_range(0..header.stored_bytes(buffer.len())).copy_bytes());
        }
        bytes
    }

    fn directories(file: &[u8]) -> Vec<&str> {
        let entries = Header::decode(file).into_iter().flat_map(|header| header.live_entries(file));
        let checked = entries.inspect(|it| assert_eq!(it.bytes, it.directory.repeat(9).as_bytes()));
        checked.map(|entry| entry.directory).collect()
    }

    #[test]
    fn a_corrupt_or_cut_file_gives_only_true_entries_and_shows_a_gap() {
        let (names, mut random) = (["a-0", "topic-11", "b-2"], Random::new(1));
        for is_padded in [false, true] {
            let whole = file(Header::new(5, is_padded), &names);
            assert_eq!(directories(&whole), names);
            for at in 0..whole.len() {
                let mut changed = whole.clone();
                changed[at] ^= 1 << random.below(8);
                let header = Header::decode(&changed).expect("one copy is left");
                let found = directories(&changed);
                if is_padded {
                    assert_eq!(header.has_gap(&changed), !names.starts_with(&found));
                    assert!(found.len() >= 2);
                } else {
                    assert!(names.starts_with(&found));
                }
                assert!(names.starts_with(&directories(&whole[..at])));
                let expected = if found == names { Ending::Clean } else { Ending::Corrupt };
                assert_eq!(header.ending(&changed), expected);
            }
        }
    }

    #[test]
    fn any_subset_of_the_writes_in_flight_leaves_a_prefix_of_each_shard() {
        let header = Header::new(5, true);
        let records = [
            ("a-1", order(0, 1, 0)),
            ("a-2", order(0, 2, 1)),
            ("b-1", order(1, 1, 0)),
            ("a-3", order(0, 3, 1)),
            ("b-2", order(1, 2, 0)),
            ("a-4", order(0, 4, 1)),
        ];
        for lost in 0..1_u32 << records.len() {
            let is_lost = |at: usize| lost >> at & 1 == 1;
            let mut file = file_of(header, &records);
            let blocks = file.chunks_mut(HEADER_BYTES).skip(1).enumerate();
            blocks.filter(|(at, _)| is_lost(*at)).for_each(|(_, block)| block.fill(0));
            let is_kept = |at: usize| {
                let of_shard = |before: &usize| records[*before].1.shard == records[at].1.shard;
                !is_lost(at) && !(1..at).filter(of_shard).any(is_lost)
            };
            let kept = Vec::from_iter(
                (0..records.len()).filter(|at| is_kept(*at)).map(|at| records[at].0),
            );
            assert_eq!(directories(&file), kept, "{lost:b}");
            // Only the first record was acknowledged, and each later one of its shard says so.
            let is_corrupt = is_lost(0) && ![1, 3, 5].into_iter().all(is_lost);
            assert_eq!(header.ending(&file) == Ending::Corrupt, is_corrupt, "{lost:b}");
        }
    }

    #[test]
    fn the_entries_of_versions_1_and_2_have_no_order() {
        for version in [1, 2] {
            let mut file = Format { version, ..FORMAT }.encode(&[0, 0, 0, 0, 0, 0, 0, 5, 1]);
            for name in ["a-0", "b-0", "c-0"] {
                file.resize(file.len().next_multiple_of(HEADER_BYTES), 0);
                let fields = [&[3][..], name.as_bytes(), &[0; 12], &27_u32.to_be_bytes()].concat();
                let entry = [fields, name.repeat(9).into_bytes()].concat();
                let record =
                    [&5_u64.to_be_bytes()[..], &length_field(entry.len()), &entry].concat();
                file.extend([&record[..], &crc32c(&record).to_be_bytes()].concat());
            }
            let header = Header::decode(&file).expect("valid");
            assert_eq!(
                (directories(&file), header.ending(&file)),
                (vec!["a-0", "b-0", "c-0"], Ending::Clean)
            );
            file[2 * HEADER_BYTES..3 * HEADER_BYTES].fill(0);
            assert_eq!(
                (directories(&file), header.ending(&file)),
                (vec!["a-0", "c-0"], Ending::Corrupt)
            );
        }
    }

    #[test]
    fn a_new_nonce_empties_the_file() {
        let mut bytes = file(Header::new(5, true), &["a-0"]);
        bytes[..HEADER_BYTES].copy_from_slice(&file(Header::new(6, true), &[]));
        assert_eq!(directories(&bytes), [""; 0]);
    }

    #[test]
    fn an_entry_cannot_name_a_path() {
        let bytes = file(Header::new(5, false), &["..", "/etc", "a/../../b", ""]);
        assert_eq!(directories(&bytes), [""; 0]);
    }

    #[test]
    fn only_an_intact_header_has_a_later_version() {
        let mut later = Format { version: 4, ..FORMAT }.encode(&[0; 9]);
        assert_eq!(Header::later_version(&later), Some(4));
        later[20] = 1;
        assert_eq!(Header::later_version(&later), None);
    }
}
