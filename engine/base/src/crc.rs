//! CRC-32C (Castagnoli; RFC 3720, B.4), the checksum of record batches and of all our own files.

use crc_fast::{CrcAlgorithm, Digest};

/// CRC-32C's polynomial, bits reversed: bit 31 is the coefficient of 1, bit 0 that of x^31.
const POLYNOMIAL: u32 = 0x82F6_3B78;

/// `x^(8 * 2^k)` modulo the polynomial: a shift by `2^k` bytes.
const SHIFTS: [u32; 32] = {
    let mut shifts = [0; 32];
    let mut power = 1 << 23; // x^8
    let mut k = 0;
    while k < shifts.len() {
        shifts[k] = power;
        power = multiply(power, power);
        k += 1;
    }
    shifts
};

/// Product of two polynomials over GF(2) modulo [`POLYNOMIAL`].
const fn multiply(left: u32, mut right: u32) -> u32 {
    let mut product = 0;
    let mut bit = 32;
    while bit > 0 {
        bit -= 1;
        // A mask instead of a branch: the bits are random, so a branch would be mispredicted.
        product ^= right & (left >> bit & 1).wrapping_neg();
        right = (right >> 1) ^ (POLYNOMIAL & (right & 1).wrapping_neg());
    }
    product
}

#[cfg(any(test, feature = "fake-io"))]
thread_local! {
    static READ_BYTES: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

/// The bytes that this thread has read for CRC-32C checksums.
#[cfg(any(test, feature = "fake-io"))]
#[must_use]
pub fn checksummed_bytes() -> u64 {
    READ_BYTES.get()
}

#[cfg_attr(not(any(test, feature = "fake-io")), expect(unused_variables, reason = "tests count"))]
fn count(bytes: &[u8]) {
    #[cfg(any(test, feature = "fake-io"))]
    READ_BYTES.set(READ_BYTES.get() + bytes.len() as u64);
}

/// The checksum of `bytes`.
pub fn crc32c(bytes: &[u8]) -> u32 {
    count(bytes);
    crc_fast::crc32_iscsi(bytes)
}

/// The CRC-32 (IEEE) of `bytes`, which Kafka's formats v0 and v1 use.
pub(crate) fn crc32(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iso_hdlc(bytes)
}

/// The checksum of what had the checksum `crc`, with `bytes` behind it.
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    count(bytes);
    // A finished checksum is the complement of the register.
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!crc));
    digest.update(bytes);
    u32::try_from(digest.finalize()).expect("it has 32 bits")
}

/// The checksum of two runs of bytes, from that of each and the length of the second.
///
/// It costs one product of polynomials per set bit of the length. A package's combine function
/// squares a matrix per bit, which takes longer than reading a batch of usual size.
pub fn crc32c_combine(first: u32, second: u32, second_bytes: u32) -> u32 {
    let shifts = (0..).zip(SHIFTS).filter(|(bit, _)| second_bytes >> bit & 1 == 1);
    shifts.fold(first, |shifted, (_, shift)| multiply(shift, shifted)) ^ second
}

/// Whether one flipped bit, in `bytes` or in `stored`, explains why `stored` is not their checksum.
/// Other differences pass for one with a probability of about `bytes.len() / 2^29`.
pub fn is_one_bit_off(bytes: &[u8], stored: u32) -> bool {
    let difference = crc32c(bytes) ^ stored;
    // The checksum is linear: a flip changes it by a value that depends only on the bits after it.
    let step = |register: &u32| Some((register >> 1) ^ ((register & 1) * POLYNOMIAL));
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
                let (head, rest) = (crc32c(&whole[..cut]), &whole[cut..]);
                let length = u32::try_from(rest.len()).expect("short");
                assert_eq!(crc32c_combine(head, crc32c(rest), length), expected);
                expected = bit_by_bit(expected, all[end]);
            }
        }
    }
}
