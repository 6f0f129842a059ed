//! CRC-32C (Castagnoli; RFC 3720, B.4), the checksum of record batches and of all our own files.

use crc_fast::{CrcAlgorithm, Digest};

/// The checksum of `bytes`.
pub(crate) fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// The CRC-32 (IEEE) of `bytes`, which Kafka's formats v0 and v1 use.
pub(crate) fn crc32(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iso_hdlc(bytes)
}

/// The checksum of what had the checksum `crc`, with `bytes` behind it.
pub(crate) fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    // A finished checksum is the complement of the register.
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!crc));
    digest.update(bytes);
    u32::try_from(digest.finalize()).expect("it has 32 bits")
}

/// Whether one flipped bit, in `bytes` or in `stored`, explains why `stored` is not their checksum.
/// Other differences pass for one with a probability of about `bytes.len() / 2^29`.
pub(crate) fn is_one_bit_off(bytes: &[u8], stored: u32) -> bool {
    let difference = crc32c(bytes) ^ stored;
    // The checksum is linear: a flip changes it by a value that depends only on the bits after it.
    let step = |register: &u32| Some((register >> 1) ^ ((register & 1) * 0x82F6_3B78));
    let mut effects = std::iter::successors(step(&1), step).take(bytes.len() * 8);
    difference.is_power_of_two() || effects.any(|effect| effect == difference)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The definition, for one more byte.
    fn bit_by_bit(crc: u32, byte: u8) -> u32 {
        let step = |register: u32, _| (register >> 1) ^ ((register & 1) * 0x82F6_3B78);
        !(0..8).fold(!crc ^ u32::from(byte), step)
    }

    #[test]
    fn the_examples_of_the_standard_hold() {
        assert_eq!(crc32c(&[0; 32]), 0x8A91_36AA);
        assert_eq!(crc32c(&[0xFF; 32]), 0x62A8_AB43);
        assert_eq!(crc32c(&(0..32).collect::<Vec<u8>>()), 0x46DD_794E);
    }

    /// The package takes other ways by length and by alignment, and on each kind of processor.
    #[test]
    fn any_length_at_any_alignment_has_the_checksum_of_the_definition() {
        let all = (0..2_200_u32).map(|at| at.wrapping_mul(2_654_435_761).to_be_bytes()[0]);
        let all: Vec<u8> = all.collect();
        for start in 0..64 {
            let mut expected = 0;
            for end in start..all.len() {
                let (whole, cut) = (&all[start..end], (end - start) / 3);
                assert_eq!(crc32c(whole), expected, "{start}..{end}");
                assert_eq!(crc32c_append(crc32c(&whole[..cut]), &whole[cut..]), expected);
                expected = bit_by_bit(expected, all[end]);
            }
        }
    }
}
