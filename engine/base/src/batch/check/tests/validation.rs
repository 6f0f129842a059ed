//! Batches with a correct CRC that would stop a consumer, or whose header misstates their time.

use std::io::Write;

use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use super::*;
use crate::{
    batch::{compress, decompress, mend},
    counting::counted,
};

/// The header of `plain` over another payload.
fn with_payload(plain: &[u8], codec: Codec, payload: &[u8]) -> Vec<u8> {
    let mut bytes = with_header(&plain[..HEADER_BYTES], |header| header.set_codec(codec));
    bytes.extend_from_slice(payload);
    mend(&mut bytes);
    bytes
}

fn two_records() -> Vec<u8> {
    batch_of(Codec::None, &[keyed(NOW_MS), keyed(NOW_MS)])
}

fn compressed(codec: Codec, records: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    compress(codec, None, records, &mut out).expect("compresses");
    out
}

fn lz4(info: FrameInfo, records: &[u8]) -> Vec<u8> {
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(records).expect("into memory");
    encoder.finish().expect("into memory")
}

fn is_refused(plain: &[u8], codec: Codec, payload: &[u8]) -> bool {
    is_invalid(&verdict(&with_payload(plain, codec, payload), &Rules::default()))
}

#[test]
fn every_truncation_of_a_payload_is_refused_and_so_is_a_surplus_byte() {
    let plain = two_records();
    for codec in Codec::ALL {
        let payload = compressed(codec, &plain[HEADER_BYTES..]);
        assert!(!is_refused(&plain, codec, &payload), "{codec:?}");
        for length in 0..payload.len() {
            assert!(is_refused(&plain, codec, &payload[..length]), "{codec:?}, {length} bytes");
        }
        assert!(is_refused(&plain, codec, &[&payload[..], &[0]].concat()), "{codec:?}");
    }
}

#[test]
fn joined_streams_are_refused_unless_every_consumer_reads_them() {
    let plain = two_records();
    let (first, second) = plain[HEADER_BYTES..].split_at(9);
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let joined = [compressed(codec, first), compressed(codec, second)].concat();
        assert_eq!(is_refused(&plain, codec, &joined), codec != Codec::Zstd, "{codec:?}");
    }
}

#[test]
fn headers_of_snappy_and_zstd_that_java_rejects_are_refused() {
    let plain = two_records();
    let records = &plain[HEADER_BYTES..];
    let mut snappy = compressed(Codec::Snappy, records);
    snappy[11] = 0;
    assert!(is_refused(&plain, Codec::Snappy, &snappy));
    // One uncompressed block, the last of its frame.
    let block = (u32::try_from(records.len()).expect("small") << 3 | 1).to_le_bytes();
    for (window_log, refused) in [(27, false), (28, true)] {
        let frame = [0x28, 0xB5, 0x2F, 0xFD, 0, (window_log - 10) << 3];
        let zstd = [&frame[..], &block[..3], records].concat();
        assert_eq!(is_refused(&plain, Codec::Zstd, &zstd), refused, "{window_log}");
    }
}

#[test]
fn lz4_frames_need_independent_blocks_and_correct_checksums() {
    let value = [b'v'; 1000];
    let plain = batch_of(Codec::None, &[NewRecord { value: Some(&value), ..keyed(NOW_MS) }; 300]);
    let records = &plain[HEADER_BYTES..];
    let linked = lz4(FrameInfo::new().block_mode(BlockMode::Linked), records);
    assert!(is_refused(&plain, Codec::Lz4, &linked));
    let mut stored_earlier = Vec::new();
    decompress(Codec::Lz4, &linked, 1 << 20, &mut stored_earlier).expect("still readable here");
    assert!(stored_earlier == records);
    for size in [BlockSize::Max64KB, BlockSize::Max256KB, BlockSize::Max1MB, BlockSize::Max4MB] {
        let info = || FrameInfo::new().block_size(size).content_size(Some(records.len() as u64));
        assert!(!is_refused(&plain, Codec::Lz4, &lz4(info(), records)), "{size:?}");
        for (info, from_end) in
            [(info().content_checksum(true), 1), (info().block_checksums(true), 5)]
        {
            let mut frame = lz4(info, records);
            assert!(!is_refused(&plain, Codec::Lz4, &frame), "{size:?}");
            let at = frame.len() - from_end;
            frame[at] ^= 1;
            assert!(is_refused(&plain, Codec::Lz4, &frame), "{size:?}");
        }
    }
}

/// The Go clients declare blocks of 4 MiB for every batch.
#[test]
fn an_lz4_block_costs_what_it_holds_and_not_what_it_declares() {
    for (value_bytes, is_long) in [(10, false), (3 << 20, true)] {
        let value = vec![0; value_bytes];
        let plain = batch_of(Codec::None, &[NewRecord { value: Some(&value), ..keyed(NOW_MS) }]);
        let frame = lz4(FrameInfo::new().block_size(BlockSize::Max4MB), &plain[HEADER_BYTES..]);
        let batch = Slice::copy_of(&with_payload(&plain, Codec::Lz4, &frame)).into();
        let (begun, counts) = counted(|| begin(&batch, &Rules::default(), NOW_MS, 64 << 10));
        assert!(counts.peak <= 256 << 10, "{counts:?}");
        let begun = begun.expect("valid");
        assert_eq!(matches!(begun, Begun::Long(_)), is_long);
        assert!(begun.finish().is_ok());
    }
}

/// Records of 1,000 bytes that every codec shrinks several times.
fn compressible(count: u32) -> Vec<u8> {
    let word = |at: u32| format!("order{:05}", at.wrapping_mul(2_654_435_761) >> 22);
    let text: String = (0..count * 100).map(word).collect();
    let record = |value| NewRecord { value: Some(value), ..keyed(NOW_MS) };
    batch_of(Codec::None, &text.as_bytes().chunks(1000).map(record).collect::<Vec<_>>())
}

#[test]
fn a_large_batch_is_not_decompressed_on_the_shard_and_reuses_memory() {
    for (count, is_long) in [(270, true), (60, false)] {
        let plain = compressible(count);
        let records = &plain[HEADER_BYTES..];
        let codecs = [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
        let mut payloads = codecs.map(|codec| (codec, compressed(codec, records))).to_vec();
        // As from the Java producer, without a declared size.
        payloads.push((Codec::Zstd, zstd::encode_all(records, 3).expect("compresses")));
        for (codec, payload) in payloads {
            let batch = in_slices(&with_payload(&plain, codec, &payload), 7_001);
            let accepted = check(&batch, &Rules::default(), NOW_MS).expect("valid");
            let cap_bytes = quick_cap_bytes(&accepted.header, &accepted.payload, 64 << 10);
            assert_eq!(cap_bytes.is_none(), is_long, "{codec:?}");
            let (again, counts) = counted(|| check(&batch, &Rules::default(), NOW_MS));
            // The state of the gzip decoder is new each time.
            let peak_max = if codec == Codec::Gzip { 100 << 10 } else { 4 << 10 };
            assert!(again.is_ok() && counts.peak <= peak_max, "{codec:?}: {counts:?}");
        }
    }
}

#[test]
fn a_zstd_frame_without_a_size_gets_memory_for_its_blocks_only() {
    let noise = |seed| twox_hash::XxHash32::oneshot(seed, b"").to_le_bytes();
    let text: Vec<u8> = (0..75_000).flat_map(noise).collect();
    let frame = zstd::encode_all(text.as_slice(), 1).expect("compresses");
    let mut out = Vec::new();
    decompress(Codec::Zstd, &frame, 64 << 20, &mut out).expect("valid");
    assert!(out == text && out.capacity() <= 384 << 10, "{}", out.capacity());
}

#[test]
fn an_earlier_batch_neither_completes_a_truncated_one_nor_raises_the_cap() {
    let plain = compressible(30);
    let records = &plain[HEADER_BYTES..];
    for codec in Codec::ALL.into_iter().filter(|codec| *codec != Codec::None) {
        let whole = with_payload(&plain, codec, &compressed(codec, records));
        let capped = |bytes| Rules { decompressed_cap_bytes: bytes, ..Rules::default() };
        assert!(verdict(&whole, &capped(records.len())).is_ok(), "{codec:?}");
        assert!(is_refused(&plain, codec, &compressed(codec, &records[..records.len() - 1])));
        assert_eq!(verdict(&whole, &capped(records.len() - 1)).err(), Some(Rejection::TooLarge));
    }
}

/// The start of an LZ4 frame with independent blocks of 4 MiB and this content size.
fn lz4_header(content_bytes: u64) -> Vec<u8> {
    let descriptor = [&[0x68, 0x70][..], &content_bytes.to_le_bytes()].concat();
    let hash = twox_hash::XxHash32::oneshot(0, &descriptor).to_le_bytes()[1];
    [&[0x04, 0x22, 0x4D, 0x18][..], &descriptor, &[hash]].concat()
}

fn lz4_block(bytes: &[u8]) -> Vec<u8> {
    let block = lz4_flex::block::compress(bytes);
    [&u32::try_from(block.len()).expect("small").to_le_bytes()[..], &block].concat()
}

/// Such a match would read what an earlier batch has left in the buffer.
#[test]
fn an_lz4_match_cannot_refer_to_bytes_that_its_block_has_not_written() {
    // The decoder takes another path near the end of a block.
    for literals in [5, 14] {
        for (offset, is_valid) in [(1, true), (0, false), (2, false)] {
            let block =
                [vec![0x14, 7, offset, 0, literals << 4], vec![7; literals.into()]].concat();
            let frame = [lz4_header(0), vec![5 + literals, 0, 0, 0], block, vec![0; 4]].concat();
            let result = decompress(Codec::Lz4, &frame, 1 << 20, &mut vec![9; 1 << 10]);
            assert_eq!(result.is_ok(), is_valid, "offset {offset}");
        }
    }
}

/// Zero-filling 4 MiB for each of these blocks would take minutes.
#[test]
fn tiny_lz4_blocks_after_a_full_one_are_decompressed_in_linear_time() {
    const TINY: usize = 2_000_000;
    let full = vec![7; 4 << 20];
    let tiny = lz4_block(&[9]).repeat(TINY);
    let frame = [lz4_header(0), lz4_block(&full), tiny, vec![0; 4]].concat();
    let mut out = Vec::new();
    decompress(Codec::Lz4, &frame, 64 << 20, &mut out).expect("valid");
    assert!(out == [full, vec![9; TINY]].concat());
}

/// The LZ4 library of librdkafka takes a content size of 0 for "unknown".
#[test]
fn a_declared_lz4_content_size_must_be_right_or_zero() {
    let plain = two_records();
    let records = &plain[HEADER_BYTES..];
    let length = records.len() as u64;
    for (declared, is_valid) in [(0, true), (length, true), (length + 1, false)] {
        let frame = [lz4_header(declared), lz4_block(records), vec![0; 4]].concat();
        assert_eq!(!is_refused(&plain, Codec::Lz4, &frame), is_valid, "{declared}");
        let is_readable = decompress(Codec::Lz4, &frame, 1 << 20, &mut Vec::new()).is_ok();
        assert_eq!(is_readable, is_valid, "{declared}");
    }
}

#[test]
fn each_field_of_a_record_is_checked() {
    let plain = batch_of(Codec::None, &[keyed(NOW_MS)]);
    // Size, attributes, timestamp delta, offset delta, key, value and headers, as zigzag varints.
    let valid: [&[u8]; 2] = [&[12, 0, 0, 0, 1, 1, 0], &[16, 0, 0, 0, 1, 1, 2, 0, 1]];
    let invalid: [(&str, &[u8]); 9] = [
        ("size too small", &[10, 0, 0, 0, 1, 1, 0]),
        ("size too large", &[14, 0, 0, 0, 1, 1, 0, 0]),
        ("offset delta 1", &[12, 0, 0, 2, 1, 1, 0]),
        ("offset delta -1", &[12, 0, 0, 1, 1, 1, 0]),
        ("key length -2", &[12, 0, 0, 0, 3, 1, 0]),
        ("value too long", &[12, 0, 0, 0, 1, 8, 0]),
        ("header count -1", &[12, 0, 0, 0, 1, 1, 1]),
        ("null header key", &[16, 0, 0, 0, 1, 1, 2, 1, 1]),
        ("33-bit offset delta", &[20, 0, 0, 0x80, 0x80, 0x80, 0x80, 0x20, 1, 1, 0]),
    ];
    for codec in Codec::ALL {
        for record in valid {
            assert!(!is_refused(&plain, codec, &compressed(codec, record)), "{record:?}");
        }
        for (fault, record) in invalid {
            assert!(is_refused(&plain, codec, &compressed(codec, record)), "{codec:?}: {fault}");
        }
    }
}

#[test]
fn the_maximum_timestamp_comes_from_the_records() {
    let base_ms = NOW_MS - 10;
    for codec in Codec::ALL {
        let right = batch_of(codec, &[keyed(base_ms), keyed(NOW_MS - 5), keyed(NOW_MS - 20)]);
        for claimed_ms in [i64::MIN, -1, 0, base_ms - 1, base_ms, NOW_MS] {
            let sent = with_header(&right, |header| header.max_timestamp_ms = claimed_ms);
            let stored = |rules| verdict(&sent, &rules).expect("valid").header.encode();
            assert_eq!(stored(Rules::default()), right[..HEADER_BYTES], "{claimed_ms}");
            let expected = if claimed_ms < base_ms { &right } else { &sent };
            assert_eq!(stored(opt_out()), expected[..HEADER_BYTES], "{claimed_ms}");
        }
        let stamped = with_header(&right, |header| {
            header.set_timestamp_type(TimestampType::LogAppendTime);
            header.max_timestamp_ms = 5;
        });
        for rules in [Rules::default(), opt_out()] {
            let stored = verdict(&stamped, &rules).expect("valid").header;
            assert_eq!(stored.encode(), right[..HEADER_BYTES]);
        }
    }
}

#[test]
fn an_unset_maximum_does_not_hide_a_timestamp_in_the_future() {
    let bytes = batch_of(Codec::None, &[keyed(NOW_MS + 7_200_000)]);
    let unset = with_header(&bytes, |header| header.max_timestamp_ms = -1);
    for rules in [Rules::default(), opt_out()] {
        assert!(matches!(verdict(&unset, &rules), Err(Rejection::InvalidTimestamp { .. })));
    }
}

#[test]
fn validation_allocates_nothing_per_record_and_never_copies_an_uncompressed_batch() {
    let headers = [(&b"name"[..], Some(&b"value"[..]))];
    let record = NewRecord { headers: &headers, ..keyed(NOW_MS) };
    for codec in Codec::ALL {
        let batch = in_slices(&batch_of(codec, &[record; 10_000]), 100_000);
        let (result, counts) = counted(|| check(&batch, &Rules::default(), NOW_MS));
        assert!(result.is_ok(), "{codec:?}");
        // The buffer for decompressed records grows a few times.
        let calls_max = if codec == Codec::None { 0 } else { 20 };
        assert!(counts.calls <= calls_max, "{codec:?}: {counts:?}");
    }
}

#[test]
fn very_many_records_or_headers_are_validated_off_the_shard() {
    let headers = vec![(&b""[..], None); 20_000];
    let many_headers = [NewRecord { headers: &headers, ..keyed(NOW_MS) }];
    for records in [&many_headers[..], &vec![keyed(NOW_MS); 20_000]] {
        let bytes = batch_of(Codec::None, records);
        let (is_long, result) = verdict_in_steps(&bytes, &Rules::default(), 64 << 10);
        assert!(is_long && result.is_ok());
    }
}
