//! Decompresses an LZ4 frame by the rules that the Java consumer and librdkafka both enforce.
//!
//! The frame decoder of `lz4_flex` is too lenient for validation: it accepts linked blocks, a
//! missing end mark and several frames. It also allocates the block size that a frame declares,
//! which is 4 MiB for every batch of the Go clients. Here memory follows the actual output.

use lz4_flex::block::{DecompressError, decompress_into};
use twox_hash::XxHash32;

use super::{
    compress::{CodecError, FIRST_GUESS_BYTES, RATIO_GUESS, window},
    header::Codec,
};

const MAGIC: [u8; 4] = 0x184D_2204_u32.to_le_bytes();

/// The flag bits that must have a fixed value: version, reserved and dictionary id.
const FIXED_FLAGS_MASK: u8 = 0b1100_0011;
const VERSION_1: u8 = 0b0100_0000;
const INDEPENDENT_BLOCKS: u8 = 1 << 5;
const BLOCK_CHECKSUMS: u8 = 1 << 4;
const CONTENT_SIZE: u8 = 1 << 3;
const CONTENT_CHECKSUM: u8 = 1 << 2;

/// Set in the length of a block that is stored uncompressed.
const UNCOMPRESSED_BLOCK: u32 = 1 << 31;

const MALFORMED: CodecError = CodecError::Malformed(Codec::Lz4);

/// The header of a frame.
pub(super) struct Descriptor {
    flags: u8,
    block_max_bytes: usize,
    /// 0 if the frame does not declare it.
    content_bytes: u64,
}

impl Descriptor {
    pub(super) fn take(rest: &mut &[u8]) -> Result<Self, CodecError> {
        let start = rest.strip_prefix(&MAGIC).ok_or(MALFORMED)?;
        *rest = start;
        let [flags, sizes] = take(rest)?;
        let declares_size = flags & CONTENT_SIZE != 0;
        let content_bytes = if declares_size { u64::from_le_bytes(take(rest)?) } else { 0 };
        let hashed = start.strip_suffix(*rest).ok_or(MALFORMED)?;
        let [_, expected, ..] = XxHash32::oneshot(0, hashed).to_le_bytes();
        if take(rest)? != [expected] || flags & FIXED_FLAGS_MASK != VERSION_1 {
            return Err(MALFORMED);
        }
        if flags & INDEPENDENT_BLOCKS == 0 {
            return Err(CodecError::NotPortable("the Java consumer cannot read linked LZ4 blocks"));
        }
        let block_max_bytes = match sizes {
            0x40 => 64 << 10,
            0x50 => 256 << 10,
            0x60 => 1 << 20,
            0x70 => 4 << 20,
            _ => return Err(MALFORMED),
        };
        Ok(Self { flags, block_max_bytes, content_bytes })
    }

    /// The stored size of the block that starts with `word`, and a high guess at its decompressed
    /// size. `None` at the end of the frame.
    pub(super) fn estimate_block(&self, word: u32) -> Option<(usize, usize)> {
        let length = (word & !UNCOMPRESSED_BLOCK) as usize;
        let framing = if self.flags & BLOCK_CHECKSUMS == 0 { 4 } else { 8 };
        let ratio = if word & UNCOMPRESSED_BLOCK == 0 { RATIO_GUESS } else { 1 };
        let decompressed = length.saturating_mul(ratio).min(self.block_max_bytes);
        (word != 0).then_some((length.saturating_add(framing), decompressed))
    }

    /// Takes the checksum of `bytes` off `rest` and compares it, if `flag` says that there is one.
    fn check(&self, flag: u8, bytes: &[u8], rest: &mut &[u8]) -> Result<(), CodecError> {
        let is_good =
            self.flags & flag == 0 || take(rest)? == XxHash32::oneshot(0, bytes).to_le_bytes();
        if is_good { Ok(()) } else { Err(MALFORMED) }
    }
}

/// Decompresses the one frame in `input` to the start of `out`, and returns its size.
pub(super) fn decompress(
    input: &[u8],
    cap_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<usize, CodecError> {
    let mut rest = input;
    let frame = Descriptor::take(&mut rest)?;
    // The Java consumer takes an empty block for the end of the frame.
    let mut has_ended = false;
    // `out` never shrinks between blocks, so that many tiny blocks zero-fill each byte only once.
    let mut filled: usize = 0;
    while let word @ 1.. = u32::from_le_bytes(take(&mut rest)?) {
        let length = (word & !UNCOMPRESSED_BLOCK) as usize;
        let block = rest.split_off(..length).ok_or(MALFORMED)?;
        if length > frame.block_max_bytes || has_ended {
            return Err(MALFORMED);
        }
        frame.check(BLOCK_CHECKSUMS, block, &mut rest)?;
        let made = if word & UNCOMPRESSED_BLOCK == 0 {
            decompress_block(block, frame.block_max_bytes, cap_bytes, out, filled)?
        } else if length <= cap_bytes.saturating_sub(filled) {
            window(out, filled, length).copy_from_slice(block);
            length
        } else {
            return Err(CodecError::OverCap);
        };
        filled = filled.saturating_add(made);
        has_ended = made == 0;
    }
    frame.check(CONTENT_CHECKSUM, window(out, 0, filled), &mut rest)?;
    let has_declared_size = [0, filled as u64].contains(&frame.content_bytes);
    if has_declared_size && rest.is_empty() { Ok(filled) } else { Err(MALFORMED) }
}

/// Decompresses one block into `out` at `start`, and returns its size. A block does not declare its
/// size, so a guess that is too small is repeated at four times the size.
fn decompress_block(
    block: &[u8],
    block_max_bytes: usize,
    cap_bytes: usize,
    out: &mut Vec<u8>,
    start: usize,
) -> Result<usize, CodecError> {
    let limit = block_max_bytes.min(cap_bytes.saturating_sub(start));
    // Every block but the last is usually full.
    let likely = block.len().saturating_mul(RATIO_GUESS).max(FIRST_GUESS_BYTES).max(start);
    let mut guess = likely.max(out.len().saturating_sub(start)).min(limit);
    loop {
        match decompress_into(block, window(out, start, guess)) {
            Ok(made) => return Ok(made),
            Err(DecompressError::OutputTooSmall { .. }) if guess < limit => {
                guess = guess.saturating_mul(4).min(limit);
                if start == 0 {
                    // Growing would copy the failed attempt, and may double the capacity.
                    *out = Vec::new();
                }
            }
            Err(DecompressError::OutputTooSmall { .. }) if limit < block_max_bytes => {
                return Err(CodecError::OverCap);
            }
            Err(_) => return Err(MALFORMED),
        }
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], CodecError> {
    let (field, after) = rest.split_first_chunk().ok_or(MALFORMED)?;
    *rest = after;
    Ok(*field)
}
