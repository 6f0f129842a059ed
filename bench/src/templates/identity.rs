//! The unique value of each record, from which a reply leads back to that record.
//!
//! A record has an index in its load. Its UUID and its ID are functions of that index and of a
//! secret of the load, so they need no table, and those of other loads lead nowhere.

use std::{
    hash::{BuildHasher, RandomState},
    ops::Range,
};

use uuid::{Uuid, fmt::Hyphenated};

use crate::random::Random;

/// More records than a load has.
const INDEX_END: u64 = 1 << 40;

/// The first ID of a load. All IDs have sixteen digits, and JavaScript reads them exactly.
const FIRST_IDS: Range<u64> = 1_000_000_000_000_000..9_000_000_000_000_000;
const ID_DIGITS: usize = 16;

/// The bits of a UUID's second half that follow its variant.
const LOW_BITS: u64 = (1 << 62) - 1;

/// The secret of one load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Identity {
    secret: u64,
    first_id: u64,
}

fn mix(number: u64) -> u64 {
    Random::new(number).bits()
}

impl Identity {
    /// One that no other load has, whatever its seed.
    pub(crate) fn fresh() -> Self {
        Self::new(RandomState::new().hash_one(0))
    }

    pub(crate) fn new(secret: u64) -> Self {
        Self { secret, first_id: FIRST_IDS.start + mix(secret) % (FIRST_IDS.end - FIRST_IDS.start) }
    }

    pub(super) fn id(self, index: u64) -> u64 {
        self.first_id + index
    }

    /// Appends a UUID of version 4. A record has another one for each `kind`.
    pub(super) fn push_uuid(self, index: u64, kind: u64, out: &mut String) {
        let high = mix(mix(self.secret ^ kind) ^ index) & !0xf000 | 0x4000;
        let low = (index ^ mix(self.secret ^ high)) & LOW_BITS | 1 << 63;
        let uuid = Uuid::from_u64_pair(high, low).hyphenated();
        out.push_str(uuid.encode_lower(&mut [0; Hyphenated::LENGTH]));
    }

    /// The index of the record whose UUID or ID is anywhere in `bytes`. An ID may also be a
    /// big-endian number, as Kafka's `LongSerializer` writes it.
    pub(crate) fn find(self, bytes: &[u8]) -> Option<u64> {
        let written = || {
            let numbers = bytes.split(|it| !it.is_ascii_digit()).filter(|it| it.len() == ID_DIGITS);
            numbers.filter_map(|it| self.of_id(str::from_utf8(it).ok()?.parse().ok()?)).next()
        };
        let binary = || self.of_id(u64::from_be_bytes(bytes.try_into().ok()?));
        let mut candidates = bytes.windows(Hyphenated::LENGTH).filter(|it| it[8] == b'-');
        let uuid = candidates.find_map(|it| self.of_uuid(it));
        uuid.or_else(written).or_else(binary)
    }

    fn of_id(self, id: u64) -> Option<u64> {
        id.checked_sub(self.first_id).filter(|index| *index < INDEX_END)
    }

    fn of_uuid(self, text: &[u8]) -> Option<u64> {
        let (high, low) = Uuid::try_parse_ascii(text).ok()?.as_u64_pair();
        Some((low ^ mix(self.secret ^ high)) & LOW_BITS).filter(|index| *index < INDEX_END)
    }
}
