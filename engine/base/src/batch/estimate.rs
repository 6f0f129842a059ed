//! Predicts from a codec's framing whether a batch is quick to validate, so that a shard does not
//! start work that it must give up.
//!
//! A prediction only selects the thread and a first buffer. The decoders always enforce their caps.

use super::{
    header::{Codec, Header},
    lz4, snappy,
    validate::BYTES_PER_STEP,
};
use crate::io::buf::Chain;

/// A batch with more blocks than this is not quick.
const BLOCKS_MAX: usize = 64;

/// The most that one Zstandard block holds.
const ZSTD_BLOCK_BYTES: usize = 128 << 10;

/// The cap under which a batch is validated in about the time that `quick_bytes` of gzip output
/// take. `None` if the batch probably needs more.
#[must_use]
pub fn quick_cap_bytes(header: &Header, payload: &Chain, quick_bytes: usize) -> Option<usize> {
    let (speed, estimate): (usize, fn(&Chain) -> Option<usize>) = match header.codec() {
        None | Some(Codec::None) => return Some(quick_bytes),
        Some(Codec::Gzip) => (1, gzip_bytes),
        Some(Codec::Zstd) => (2, |payload| zstd_bytes(|at| peek(payload, at))),
        Some(Codec::Snappy) => (2, snappy_bytes),
        Some(Codec::Lz4) => (4, lz4_bytes),
    };
    let cap_bytes = quick_bytes.saturating_mul(speed);
    // The decoder reports truncated framing.
    let is_quick = payload.len() <= cap_bytes
        && header.record_count.unsigned_abs() as usize <= quick_bytes / BYTES_PER_STEP
        && estimate(payload).is_none_or(|bytes| bytes <= cap_bytes);
    is_quick.then_some(cap_bytes)
}

/// The bytes from `at` on, padded with zeros. `None` if there are none.
fn peek<const N: usize>(payload: &Chain, at: usize) -> Option<[u8; N]> {
    let present = payload.len().checked_sub(at).filter(|left| *left > 0)?.min(N);
    let mut bytes = [0; N];
    payload.copy_to(at, bytes.get_mut(..present)?);
    Some(bytes)
}

/// Adds up blocks from `at` on. `block` gives the stored and the decompressed size of each.
fn sum_blocks(mut at: usize, mut block: impl FnMut(usize) -> Option<(usize, usize)>) -> usize {
    let mut sum: usize = 0;
    for _ in 0..=BLOCKS_MAX {
        let Some((stored, decompressed)) = block(at) else { return sum };
        at = at.saturating_add(stored);
        sum = sum.saturating_add(decompressed);
    }
    usize::MAX
}

/// A gzip member ends with its size.
fn gzip_bytes(payload: &Chain) -> Option<usize> {
    Some(u32::from_le_bytes(peek(payload, payload.len().checked_sub(4)?)?) as usize)
}

/// Each Snappy block starts with its size.
fn snappy_bytes(payload: &Chain) -> Option<usize> {
    let start: [u8; 16] = peek(payload, 0)?;
    if !start.starts_with(&snappy::MAGIC) {
        return snappy::declared_bytes(&start);
    }
    Some(sum_blocks(start.len(), |at| {
        let head: [u8; 9] = peek(payload, at)?;
        let (length, block) = head.split_first_chunk()?;
        let stored = (u32::from_be_bytes(*length) as usize).saturating_add(length.len());
        Some((stored, snappy::declared_bytes(block)?))
    }))
}

fn lz4_bytes(payload: &Chain) -> Option<usize> {
    let start: [u8; 15] = peek(payload, 0)?;
    let mut rest = start.as_slice();
    let frame = lz4::Descriptor::take(&mut rest).ok()?;
    let first = start.len().saturating_sub(rest.len());
    Some(sum_blocks(first, |at| frame.estimate_block(u32::from_le_bytes(peek(payload, at)?))))
}

/// A high guess at the decompressed size of the Zstandard frame at the start of `input`.
pub(super) fn zstd_frame_bytes(input: &[u8]) -> Option<usize> {
    zstd_bytes(|at| {
        let rest = input.get(at..).filter(|rest| !rest.is_empty())?;
        Some(std::array::from_fn(|index| rest.get(index).copied().unwrap_or(0)))
    })
}

/// The size that the first frame declares (RFC 8878, 3.1.1). The Java producer declares none, so
/// each of its compressed blocks counts as full. `peek` reads as much as the longest header has.
fn zstd_bytes(peek: impl Fn(usize) -> Option<[u8; 18]>) -> Option<usize> {
    /// The magic number, the flags and the window, without a size or a dictionary.
    const SHORT_HEADER_BYTES: usize = 6;
    const RAW: u32 = 0;
    const REPEATED_BYTE: u32 = 1;
    if let Some(declared) = super::compress::declared_zstd_bytes(&peek(0)?) {
        return Some(declared);
    }
    let mut has_ended = false;
    Some(sum_blocks(SHORT_HEADER_BYTES, |at| {
        let [low, middle, high, ..] = peek(at).filter(|_| !has_ended)?;
        let word = u32::from_le_bytes([low, middle, high, 0]);
        has_ended = word & 1 == 1;
        let size = (word >> 3) as usize;
        let (content, decompressed) = match word >> 1 & 3 {
            RAW => (size, size),
            REPEATED_BYTE => (1, size),
            _ => (size, ZSTD_BLOCK_BYTES),
        };
        Some((content.saturating_add(3), decompressed))
    }))
}
