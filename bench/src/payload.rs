//! What a record of a load holds: which run it belongs to, whose it is, its place in that
//! producer's order and when it was due, then noise that does not compress.

use std::{
    hash::{BuildHasher, RandomState},
    time::Duration,
};

use millrace_client::consumer::RecordView;

use crate::random::Random;

/// The name of the header that holds the stamp of a value that stays whole.
pub(crate) const STAMP_HEADER: &[u8] = b"stamp";

/// Bytes of the stamp in front of the noise: the shortest payload.
pub(crate) const MIN_BYTES: usize = 16;

/// Producers that a stamp tells apart.
pub(crate) const PRODUCERS_MAX: u32 = 1 << PRODUCER_BITS;

/// Longest time after the start for which a record can be due: 78 hours.
pub(crate) const DUE_MAX: Duration = Duration::from_nanos((1 << DUE_BITS) - 1);

/// Bytes of noise that payloads are cut from.
const NOISE_BYTES: usize = 1 << 20;

// A stamp is one number of 128 bits: run, producer, sequence, due time in ns.
const PRODUCER_BITS: u32 = 12;
const SEQUENCE_BITS: u32 = 36;
const DUE_BITS: u32 = 48;
const _: () = assert!(32 + PRODUCER_BITS + SEQUENCE_BITS + DUE_BITS == 128);
const _: () = assert!(MIN_BYTES == size_of::<u128>());

/// A number for a run, unlike that of any other whose records may lie in the same topic.
pub(crate) fn new_run() -> u32 {
    let random = u32::try_from(RandomState::new().hash_one(0) >> 32).expect("32 bits are left");
    // Zero bytes would make a stamp resemble the integers of other formats.
    u32::from_be_bytes(random.to_be_bytes().map(|byte| byte.max(1)))
}

/// What a record tells of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// Number of its producer, below [`PRODUCERS_MAX`].
    pub(crate) producer: u32,
    /// Its place among the records of that producer, from 0.
    pub(crate) sequence: u64,
    /// When it was due, since the start; at most [`DUE_MAX`].
    pub(crate) due: Duration,
}

impl Stamp {
    /// The key of its record, where there are so many different ones; 0 for none.
    pub(crate) fn key(self, keys: u64) -> Option<u64> {
        self.sequence.checked_rem(keys)
    }

    /// As it begins a payload of the run `run`.
    pub(crate) fn encode(self, run: u32) -> [u8; MIN_BYTES] {
        let sequence = u128::from(self.sequence) & ((1 << SEQUENCE_BITS) - 1);
        let due_ns = self.due.min(DUE_MAX).as_nanos();
        let owner = (u128::from(run) << PRODUCER_BITS) | u128::from(self.producer);
        ((((owner << SEQUENCE_BITS) | sequence) << DUE_BITS) | due_ns).to_be_bytes()
    }

    /// The stamp in the value or the header of a record, if it is of the run `run`.
    pub(crate) fn find(run: u32, record: &RecordView<'_>) -> Option<Self> {
        let mut headers = record.headers;
        let in_header = || Self::read(run, headers.find(|it| it.0 == STAMP_HEADER)?.1?);
        Self::read(run, record.value?).or_else(in_header)
    }

    /// The stamp of a payload, if it is of the run `run`.
    pub(crate) fn read(run: u32, payload: &[u8]) -> Option<Self> {
        let word = u128::from_be_bytes(*payload.first_chunk()?);
        let field = |from: u32, bits: u32| {
            u64::try_from((word >> from) & ((1 << bits) - 1)).expect("no field is over 48 bits")
        };
        let producer_from = DUE_BITS + SEQUENCE_BITS;
        (field(producer_from + PRODUCER_BITS, 32) == u64::from(run)).then(|| Self {
            producer: u32::try_from(field(producer_from, PRODUCER_BITS)).expect("12 bits"),
            sequence: field(DUE_BITS, SEQUENCE_BITS),
            due: Duration::from_nanos(field(0, DUE_BITS)),
        })
    }
}

/// Makes payloads.
#[derive(Debug)]
pub(crate) struct Payload {
    run: u32,
    noise: Vec<u8>,
    size_bytes: usize,
    /// Where the last payload began, and the noise that its stamp has taken the place of.
    at: usize,
    covered: [u8; MIN_BYTES],
}

impl Payload {
    /// Payloads of `size_bytes` (at least [`MIN_BYTES`]) for the run `run`.
    pub(crate) fn new(run: u32, size_bytes: usize) -> Self {
        let mut noise = Vec::with_capacity(NOISE_BYTES + size_bytes + 8);
        let mut random = Random::new(run.into());
        while noise.len() < NOISE_BYTES + size_bytes {
            noise.extend_from_slice(&random.bits().to_le_bytes());
        }
        let covered = *noise.first_chunk().expect("there is more noise than that");
        Self { run, noise, size_bytes, at: 0, covered }
    }

    /// The payload of the record that `stamp` describes, made where it lies.
    pub(crate) fn next(&mut self, stamp: Stamp) -> &[u8] {
        self.noise[self.at..][..MIN_BYTES].copy_from_slice(&self.covered);
        self.at = (self.at + self.size_bytes) % NOISE_BYTES;
        let payload = &mut self.noise[self.at..][..self.size_bytes];
        self.covered = stamp.encode(self.run);
        payload[..MIN_BYTES].swap_with_slice(&mut self.covered);
        payload
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_tells_its_run_and_its_stamp() {
        let mut payload = Payload::new(7, 100);
        let stamp = Stamp { producer: 3, sequence: 1 << 33, due: Duration::from_micros(5) };
        let bytes = payload.next(stamp).to_vec();
        assert_eq!(bytes.len(), 100);
        assert_eq!(Stamp::read(7, &bytes), Some(stamp));
        assert_eq!(Stamp::read(8, &bytes), None);
        assert_eq!(Stamp::read(7, b"short"), None);
        assert_ne!(payload.next(stamp), bytes, "noise goes on");
    }

    #[test]
    fn the_largest_fields_do_not_touch_one_another() {
        let stamp =
            Stamp { producer: PRODUCERS_MAX - 1, sequence: (1 << SEQUENCE_BITS) - 1, due: DUE_MAX };
        assert_eq!(Stamp::read(u32::MAX, &stamp.encode(u32::MAX)), Some(stamp));
        let first = Stamp { producer: 0, sequence: 0, due: Duration::ZERO };
        assert_eq!(Stamp::read(0, &first.encode(0)), Some(first));
    }
}
