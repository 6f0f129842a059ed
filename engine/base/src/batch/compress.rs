//! The codecs: compress the records of a batch, and decompress them under a cap.
//!
//! Owns which framing each codec has in magic 2: gzip members, Snappy blocks as Java's
//! `SnappyOutputStream` frames them (or one raw block), an LZ4 frame, Zstandard frames. Knows
//! nothing of records.
//!
//! Invariant: memory follows the bytes there are, not the sizes they declare, and output stops at
//! the caller's cap while it is being made. Malformed input is an error, never a panic.

use std::{
    cell::Cell,
    fmt,
    io::{Cursor, Read, Write},
};

use flate2::{
    Compression,
    bufread::{GzDecoder, MultiGzDecoder},
    write::GzEncoder,
};
use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use zstd::zstd_safe::{self, CCtx, DCtx, zstd_sys::ZSTD_ErrorCode};

use super::{estimate::zstd_frame_bytes, header::Codec, lz4, snappy};

/// The smallest first guess at the size of the output, in bytes.
pub(super) const FIRST_GUESS_BYTES: usize = 16 << 10;

/// Output of unknown size gets this many times the size of its input. Little real data needs more.
pub(super) const RATIO_GUESS: usize = 16;

/// The largest Zstandard window descriptor that a streaming decoder accepts by default: 128 MiB.
const ZSTD_WINDOW_DESCRIPTOR_MAX: u8 = 17 << 3;

/// The largest Zstandard compressor that a thread keeps. The default level needs less at any size.
const KEPT_ZSTD_CONTEXT_BYTES: usize = 2 << 20;

/// Why bytes could not be compressed or decompressed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CodecError {
    /// The input is not what the codec makes.
    Malformed(Codec),
    /// The output would exceed the caller's cap.
    OverCap,
    /// The compressor failed, which only exhausted memory explains.
    Failed(Codec),
    /// The codec allows the input, but a standard consumer cannot read it, for this reason.
    NotPortable(&'static str),
}

impl fmt::Display for CodecError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed(codec) => write!(out, "not valid {} data", codec.name()),
            Self::OverCap => out.write_str("the decompressed size exceeds the limit"),
            Self::Failed(codec) => write!(out, "{} compression failed", codec.name()),
            Self::NotPortable(reason) => out.write_str(reason),
        }
    }
}

impl std::error::Error for CodecError {}

/// Appends `input`, compressed, to `out`.
///
/// `level` is the codec's own (`compression.gzip.level`, `compression.zstd.level`), clamped to what
/// it knows; `None` is Kafka's default. Snappy and LZ4 have none here and ignore it.
pub fn compress(
    codec: Codec,
    level: Option<i32>,
    input: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), CodecError> {
    match codec {
        Codec::None => out.extend_from_slice(input),
        Codec::Gzip => {
            let level = level.and_then(|level| u32::try_from(level).ok()).map(|level| level.min(9));
            let mut encoder =
                GzEncoder::new(out, level.map_or(Compression::default(), Compression::new));
            encoder.write_all(input).map_err(|_| CodecError::Failed(codec))?;
            encoder.finish().map_err(|_| CodecError::Failed(codec))?;
        }
        Codec::Snappy => snappy::compress(input, out)?,
        Codec::Lz4 => compress_lz4(input, out)?,
        Codec::Zstd => compress_zstd(level, input, out).ok_or(CodecError::Failed(codec))?,
    }
    Ok(())
}

fn compress_zstd(level: Option<i32>, input: &[u8], out: &mut Vec<u8>) -> Option<()> {
    thread_local! {
        /// A new context asks the CPU for its features, which is slow in a virtual machine.
        static CONTEXT: Cell<Option<CCtx<'static>>> = const { Cell::new(None) };
    }
    let range = zstd::compression_level_range();
    let level = level.unwrap_or(zstd::DEFAULT_COMPRESSION_LEVEL);
    let level = level.clamp(*range.start(), *range.end());
    let mut context = CONTEXT.take().or_else(CCtx::try_create)?;
    out.reserve(zstd_safe::compress_bound(input.len()));
    let mut end = Cursor::new(out);
    end.set_position(end.get_ref().len() as u64);
    context.compress(&mut end, input, level).ok()?;
    CONTEXT.set(Some(context).filter(|it| it.sizeof() <= KEPT_ZSTD_CONTEXT_BYTES));
    Some(())
}

/// Java's decoder refuses linked blocks, and Kafka's encoder makes blocks of 64 KiB.
fn compress_lz4(input: &[u8], out: &mut Vec<u8>) -> Result<(), CodecError> {
    let info = FrameInfo::new().block_mode(BlockMode::Independent).block_size(BlockSize::Max64KB);
    let mut encoder = FrameEncoder::with_frame_info(info, out);
    encoder.write_all(input).map_err(|_| CodecError::Failed(Codec::Lz4))?;
    encoder.finish().map_err(|_| CodecError::Failed(Codec::Lz4))?;
    Ok(())
}

/// Replaces the content of `out` by `input`, decompressed; at most `cap_bytes` of it. On an error
/// `out` holds nothing of use.
pub fn decompress(
    codec: Codec,
    input: &[u8],
    cap_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<(), CodecError> {
    let length = decompress_into(codec, input, cap_bytes, out)?;
    out.truncate(length);
    Ok(())
}

/// Overwrites the start of `out`, and returns the size of the output. `out` never shrinks, so a
/// buffer that is used again is not zero-filled again. All decoders here work this way.
fn decompress_into(
    codec: Codec,
    input: &[u8],
    cap_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<usize, CodecError> {
    match codec {
        Codec::None if input.len() > cap_bytes => Err(CodecError::OverCap),
        Codec::None => {
            window(out, 0, input.len()).copy_from_slice(input);
            Ok(input.len())
        }
        Codec::Gzip => read_capped(MultiGzDecoder::new(input), codec, cap_bytes, out),
        Codec::Snappy => snappy::decompress(input, cap_bytes, out),
        Codec::Lz4 => match lz4::decompress(input, cap_bytes, out) {
            // A stored batch may have a frame that validation refuses, such as linked blocks.
            Err(CodecError::Malformed(_) | CodecError::NotPortable(_)) => {
                read_capped(FrameDecoder::new(input), codec, cap_bytes, out)
            }
            result => result,
        },
        Codec::Zstd => decompress_zstd(input, cap_bytes, out),
    }
}

/// As [`decompress_into`], but accepts only what the Java consumer and librdkafka both read.
pub(super) fn decompress_portable(
    codec: Codec,
    input: &[u8],
    cap_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<usize, CodecError> {
    match codec {
        Codec::Gzip => {
            let mut rest = input;
            let length = read_capped(GzDecoder::new(&mut rest), codec, cap_bytes, out)?;
            let reason = "librdkafka cannot read data after the first gzip member";
            if rest.is_empty() { Ok(length) } else { Err(CodecError::NotPortable(reason)) }
        }
        Codec::Lz4 => lz4::decompress(input, cap_bytes, out),
        Codec::Snappy if !snappy::is_portable(input) => Err(CodecError::NotPortable(
            "the Snappy stream has several headers or an unknown version",
        )),
        Codec::Zstd if has_oversized_zstd_window(input) => Err(CodecError::NotPortable(
            "the Java consumer cannot read a Zstandard window above 128 MiB",
        )),
        Codec::None | Codec::Snappy | Codec::Zstd => decompress_into(codec, input, cap_bytes, out),
    }
}

/// The `length` bytes of `out` from `start` on. `out` grows if it ends before them.
pub(super) fn window(out: &mut Vec<u8>, start: usize, length: usize) -> &mut [u8] {
    let end = start.saturating_add(length);
    out.resize(out.len().max(end), 0);
    out.get_mut(start..end).unwrap_or_default()
}

/// The size that the Zstandard frame at the start of `input` declares, if any.
pub(super) fn declared_zstd_bytes(input: &[u8]) -> Option<usize> {
    usize::try_from(zstd_safe::get_frame_content_size(input).ok()??).ok()
}

fn has_oversized_zstd_window(mut rest: &[u8]) -> bool {
    const SINGLE_SEGMENT: u8 = 1 << 5;
    while let Ok(length) = zstd_safe::find_frame_compressed_size(rest) {
        if let [0x28, 0xB5, 0x2F, 0xFD, flags, window, ..] = *rest
            && flags & SINGLE_SEGMENT == 0
            && window > ZSTD_WINDOW_DESCRIPTOR_MAX
        {
            return true;
        }
        rest = rest.get(length.max(1)..).unwrap_or_default();
    }
    false
}

fn read_capped(
    mut decoder: impl Read,
    codec: Codec,
    cap_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<usize, CodecError> {
    let mut read = |target: &mut [u8]| decoder.read(target).or(Err(CodecError::Malformed(codec)));
    let mut filled = 0;
    while filled < cap_bytes {
        let length = match out.len().saturating_sub(filled) {
            0 => filled.max(FIRST_GUESS_BYTES),
            spare => spare,
        };
        match read(window(out, filled, length.min(cap_bytes.saturating_sub(filled))))? {
            0 => return Ok(filled),
            made => filled = filled.saturating_add(made),
        }
    }
    if read(&mut [0])? == 0 { Ok(filled) } else { Err(CodecError::OverCap) }
}

/// In one call into a buffer that grows on demand, not by stream: a stream allocates the window
/// that the frame declares (up to 128 MiB), and the declared content size is no more to be trusted.
/// If the buffer is too small, the work is repeated with four times the size.
fn decompress_zstd(input: &[u8], cap_bytes: usize, out: &mut Vec<u8>) -> Result<usize, CodecError> {
    thread_local! {
        /// A context takes about 100 KiB, so each thread keeps one.
        static CONTEXT: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
    }
    let context = CONTEXT.take().or_else(DCtx::try_create);
    let mut context = context.ok_or(CodecError::Failed(Codec::Zstd))?;
    let result = decompress_zstd_with(&mut context, input, cap_bytes, out);
    CONTEXT.set(Some(context));
    result
}

fn decompress_zstd_with(
    context: &mut DCtx<'_>,
    input: &[u8],
    cap_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<usize, CodecError> {
    let malformed = CodecError::Malformed(Codec::Zstd);
    let likely = input.len().saturating_mul(RATIO_GUESS);
    let likely = zstd_frame_bytes(input).map_or(likely, |estimate| estimate.min(likely));
    let mut guess = likely.max(FIRST_GUESS_BYTES).max(out.len()).min(cap_bytes);
    loop {
        if out.len() < guess {
            // Unlike a resize, this copies nothing and leaves unused pages untouched.
            drop(std::mem::take(out));
            *out = vec![0; guess];
        }
        match context.decompress(window(out, 0, guess), input) {
            Ok(made) => return Ok(made),
            Err(code) => {
                let short =
                    zstd_safe::is_error_kind(code, ZSTD_ErrorCode::ZSTD_error_dstSize_tooSmall);
                if !short {
                    return Err(malformed);
                }
                if guess == cap_bytes {
                    return Err(CodecError::OverCap);
                }
            }
        }
        guess = guess.saturating_mul(4).min(cap_bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: usize) -> Vec<u8> {
        let words = b"the quick brown fox jumps over the lazy dog ";
        words.iter().copied().cycle().take(bytes).collect()
    }

    #[test]
    fn every_codec_returns_what_it_took() {
        for codec in Codec::ALL {
            for size in [0, 1, 100, 32 << 10, 65 << 10, 1 << 20] {
                for level in [None, Some(1), Some(-100), Some(100)] {
                    let (input, mut packed, mut out) = (text(size), Vec::new(), vec![1]);
                    compress(codec, level, &input, &mut packed).expect("compresses");
                    decompress(codec, &packed, size, &mut out).expect("decompresses");
                    assert_eq!(out, input, "{codec:?} of {size} bytes");
                }
            }
        }
    }

    #[test]
    fn a_bomb_stops_at_the_cap() {
        for codec in Codec::ALL {
            let (mut packed, mut out) = (Vec::new(), Vec::new());
            compress(codec, None, &vec![0; 8 << 20], &mut packed).expect("compresses");
            let cap_bytes = 100_000;
            assert_eq!(decompress(codec, &packed, cap_bytes, &mut out), Err(CodecError::OverCap));
            assert!(out.capacity() <= 4 * cap_bytes, "{codec:?} took {}", out.capacity());
        }
    }

    #[test]
    fn nonsense_is_an_error() {
        let mut out = Vec::new();
        for codec in Codec::ALL.into_iter().filter(|codec| *codec != Codec::None) {
            let result = decompress(codec, b"\xff\xfenot compressed at all", 1 << 20, &mut out);
            assert_eq!(result, Err(CodecError::Malformed(codec)));
        }
    }
}
