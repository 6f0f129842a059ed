//! CRC-32C of a batch, whole or moved to a changed header without reading the payload again.
//!
//! The checksum covers the bytes from the attributes (21) to the end of the batch. CRC-32C is
//! linear over GF(2): a change of the first bytes changes the result by the checksum of the
//! difference, shifted over all bytes behind.

use super::header::{CHECKED_FROM, HEADER_BYTES};
use crate::{
    crc::{crc32c, crc32c_append, crc32c_combine},
    io::buf::Chain,
};

/// The CRC that a batch must carry: over its header from the attributes on and its payload.
pub fn checksum<'a>(
    header: &[u8; HEADER_BYTES],
    payload: impl IntoIterator<Item = &'a [u8]>,
) -> u32 {
    let head = checked_head(header);
    payload.into_iter().fold(crc32c(head), crc32c_append)
}

/// As [`checksum`], for a whole batch. It takes one pass if the batch lies in one slice.
pub fn checksum_of(batch: &Chain) -> u32 {
    let mut unchecked = CHECKED_FROM;
    let mut parts = batch.slices().iter().map(|slice| {
        let part = slice.get(unchecked..).unwrap_or_default();
        unchecked = unchecked.saturating_sub(slice.len());
        part
    });
    let first = crc32c(parts.next().unwrap_or_default());
    parts.fold(first, crc32c_append)
}

/// The CRC of a batch after its header changed from `old` to `new`, given the CRC it had and the
/// length of its unchanged payload. Does not read the payload; O(log n) in its length.
#[must_use]
pub fn shift_checksum(
    crc: u32,
    old: &[u8; HEADER_BYTES],
    new: &[u8; HEADER_BYTES],
    payload_bytes: u32,
) -> u32 {
    crc32c_combine(crc32c(checked_head(old)) ^ crc32c(checked_head(new)), crc, payload_bytes)
}

fn checked_head(header: &[u8; HEADER_BYTES]) -> &[u8] {
    header.get(CHECKED_FROM..).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moved_checksum_equals_a_full_one() {
        let mut old = [7; HEADER_BYTES];
        let payload: Vec<u8> = (0..3_000_u32).map(|i| (i * 31 % 251) as u8).collect();
        for (seed, length) in (0..3_000).step_by(37).enumerate() {
            let seed = u8::try_from(seed).expect("under a hundred steps");
            old[30] = seed;
            let mut new = old;
            new[22] ^= 8;
            new[40] = seed.wrapping_mul(91);
            let body = &payload[..length];
            let before = checksum(&old, [body]);
            let payload_bytes = u32::try_from(length).expect("small");
            let moved = shift_checksum(before, &old, &new, payload_bytes);
            assert_eq!(moved, checksum(&new, [body]), "payload of {length} bytes");
        }
    }

    #[test]
    fn cuts_between_slices_do_not_matter() {
        let header = [3; HEADER_BYTES];
        let whole = checksum(&header, [&b"abcdefgh"[..]]);
        assert_eq!(whole, checksum(&header, [&b"abc"[..], b"", b"defg", b"h"]));
    }
}
