//! For fuzz loops: a damaged batch that passes the first checks all the same. Compiled for tests
//! and the feature `fake-io` only.

use super::{
    checksum::checksum,
    header::{HEADER_BYTES, Header, LENGTH_PREFIX_BYTES},
};

/// Gives `bytes`, one batch, the length and the CRC that fit them; too few for a header stay as
/// they are.
pub fn mend(bytes: &mut [u8]) {
    let counted = bytes.len().saturating_sub(LENGTH_PREFIX_BYTES);
    let Some((head, payload)) = bytes.split_first_chunk_mut::<HEADER_BYTES>() else { return };
    let mut header = Header::parse(head);
    header.batch_length = i32::try_from(counted).unwrap_or(i32::MAX);
    header.crc = checksum(&header.encode(), [&*payload]);
    *head = header.encode();
}
