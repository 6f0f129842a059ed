//! Record batch v2: the only place that knows its bytes.
//!
//! Owns the header, the CRC, the checks that a batch from a client must pass, the walk over
//! records, the codecs and the builder. Knows neither logs nor API versions nor error codes, and
//! does no I/O.
//!
//! Invariant: bytes from outside never panic, never loop beyond their length and never allocate by
//! a size they declare; whatever is wrong with them is an answer.

mod builder;
mod check;
mod checksum;
mod compress;
mod estimate;
mod filter;
#[cfg(test)]
mod golden;
mod header;
#[cfg(test)]
mod hostile;
mod legacy;
mod lz4;
mod marker;
#[cfg(any(test, feature = "fake-io"))]
mod mend;
mod mirrored;
mod recompress;
mod records;
mod scratch;
mod snappy;
mod validate;
mod varint;

pub use builder::{BatchBuilder, BatchOptions, BuildError, NewRecord, NewRecordHeader};
pub use check::{Accepted, Begun, RecordErrors, Rejection, Rules, Unwalked, begin, check};
pub use checksum::checksum_of;
pub use checksum::{checksum, shift_checksum};
pub use compress::{CodecError, compress, decompress};
pub use estimate::quick_cap_bytes;
pub use filter::{
    Filtered, RUN_RECORDS, Remains, filter, for_each_record, for_each_run, is_intact,
};
pub use header::CHECKED_FROM;
pub use header::end_of;
pub use header::{Codec, HEADER_BYTES, Header, MAGIC, TimestampType};
pub use legacy::{MAGIC_AT, upgrade_messages};
pub use marker::{EndMarker, Marker};
#[cfg(any(test, feature = "fake-io"))]
pub use mend::mend;
pub use mirrored::{MirroredBatches, check_mirrored};
pub use recompress::Compression;
pub use records::{
    Record, RecordError, RecordHeaders, Records, TimestampedOffset, first_at_or_after,
    first_with_max_timestamp, record_bytes,
};
pub use validate::{validate, with_valid_records};
