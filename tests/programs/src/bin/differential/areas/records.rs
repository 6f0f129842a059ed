//! Batches that are not as they should be. Each has a partition of its own, so that what one broker
//! takes and the other does not changes no other answer.

use millrace_engine::{
    batch::{BatchOptions, Codec},
    types::Offset,
};

use super::{Topic, produce::producing};
use crate::{
    batches::{self, TIME_MS},
    session::Session,
};

/// What is wrong, where the bytes of the header are that say so, and these.
type Damage = (&'static str, usize, &'static [u8]);

/// Under a checksum that is right, or not covered by it.
const SEALED: [Damage; 17] = [
    ("a first offset of its own", 0, &[0, 0, 0, 0, 0, 0, 0, 5]),
    ("a length that is too short", 8, &[0, 0, 0, 9]),
    ("a length that is too long", 8, &[0, 0, 9, 0]),
    ("a length below nothing", 8, &[0xff; 4]),
    ("a leader epoch of its own", 12, &[0, 0, 0, 5]),
    ("the format before", 16, &[1]),
    ("the first format", 16, &[0]),
    ("a format to come", 16, &[3]),
    ("a codec that nobody knows", 21, &[0, 5]),
    ("a codec that it does not have", 21, &[0, 1]),
    ("the broker's kind of time", 21, &[0, 8]),
    ("the mark of a control batch", 21, &[0, 0x20]),
    ("marks that nobody knows", 21, &[0x80, 0]),
    ("a last offset behind its records", 23, &[0, 0, 0, 9]),
    ("a last offset before its records", 23, &[0, 0, 0, 0]),
    ("more records than it has", 57, &[0, 0, 0, 3]),
    ("no records by its count", 57, &[0; 4]),
];

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "damaged", 32, &[]);
    let two = || batches::with(&[(None, TIME_MS); 2], "v", &BatchOptions::default());
    let mut cases: Vec<(&str, Vec<u8>)> = Vec::new();
    for (case, at, bytes) in SEALED {
        let mut batch = two();
        batches::overwrite(&mut batch, at, bytes);
        cases.push((case, batch));
    }
    let mut wrong = two();
    *wrong.last_mut().expect("a batch has bytes") ^= 1;
    cases.push(("a wrong checksum", wrong));
    let mut behind = two();
    behind.extend_from_slice(&[0; 7]);
    cases.push(("bytes behind it", behind));
    let mut cut = two();
    cut.truncate(40);
    cases.push(("half a header", cut));
    cases.push(("another batch behind it", [two(), two()].concat()));
    let packed = BatchOptions { codec: Codec::Gzip, ..BatchOptions::default() };
    let mut packed = batches::with(&[(None, TIME_MS)], "v", &packed);
    // The first byte behind the header, by which gzip is known.
    batches::overwrite(&mut packed, 61, &[0]);
    cases.push(("a codec's bytes that are none of it", packed));
    let later = BatchOptions { base_offset: Offset(7), ..BatchOptions::default() };
    cases.push(("offsets that do not begin with 0", batches::with(&[(None, 5)], "v", &later)));
    for (partition, (case, batch)) in (0..).zip(cases) {
        session.call(&format!("a batch with {case}"), 12, &producing(&topic, partition, batch));
    }
}
