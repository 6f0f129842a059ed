//! Frames between nodes: a version, two lengths, a checksum, an rkyv header and a payload.
//!
//! The checksum covers everything, so it also protects the offset and leader epoch of each record
//! batch, which a batch's own CRC does not. Memory grows only with the bytes that have arrived.
//!
//! The checksum can be verified only at the frame's end, which a corrupt length puts off for as
//! long as later frames take to fill it. So a long frame repeats its lengths before its header.

use std::{fmt, ops::Range, rc::Rc};

use rkyv::{
    Archive, Deserialize, Serialize,
    api::high::{HighDeserializer, HighSerializer, HighValidator},
    bytecheck::CheckBytes,
    rancor::Failure,
    ser::allocator::ArenaHandle,
    util::AlignedVec,
};

use crate::{
    crc::{crc32c, crc32c_append, crc32c_combine},
    io::{
        buf::{Chain, Slice},
        link::Link,
    },
    limits::{PEER_FRAME_BYTES_MAX, PEER_PINNED_BYTES_MAX},
};

/// The version of the frame layout and of all headers.
const VERSION: u32 = 1;
const PREFIX_BYTES: usize = 16;
const CHECKSUM_AT: usize = 12;
/// A frame with more than this after its prefix repeats its lengths.
const LONG_FRAME_BYTES: usize = 4 << 10;

/// A type that can be the header of a frame.
pub(crate) trait Message: Sized {
    fn encode(&self) -> AlignedVec;
    fn decode(bytes: &AlignedVec) -> Option<Self>;
}

impl<T> Message for T
where
    T: Archive + for<'a> Serialize<HighSerializer<AlignedVec, ArenaHandle<'a>, Failure>>,
    T::Archived:
        for<'a> CheckBytes<HighValidator<'a, Failure>> + Deserialize<T, HighDeserializer<Failure>>,
{
    fn encode(&self) -> AlignedVec {
        rkyv::to_bytes::<Failure>(self).expect("plain data can be serialized")
    }

    fn decode(bytes: &AlignedVec) -> Option<Self> {
        rkyv::from_bytes::<T, Failure>(bytes).ok()
    }
}

/// Why no frame could be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameError {
    Closed,
    Version(u32),
    Corrupt,
}

impl fmt::Display for FrameError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Closed => out.write_str("the connection was closed"),
            Self::Version(other) => {
                write!(out, "the peer uses protocol version {other}, and this node {VERSION}")
            }
            Self::Corrupt => out.write_str("the peer sent a corrupt frame"),
        }
    }
}

/// The bytes of one frame. The payload is not copied.
pub(crate) fn encode(header: &impl Message, payload: &Chain) -> Chain {
    let mut frame = Chain::from(encode_start(header, payload, &[]));
    payload.slices().iter().for_each(|slice| frame.push(slice.clone()));
    frame
}

/// The bytes of a frame before its payload. The `known` parts of the payload, in ascending order
/// and each with its checksum, are not read.
pub(crate) fn encode_start(
    header: &impl Message,
    payload: &Chain,
    known: &[(Range<usize>, u32)],
) -> Slice {
    let header = header.encode();
    // An archive is read from its end, so every release skips aligned bytes in front of it.
    let copy_bytes = if header.len() + payload.len() > LONG_FRAME_BYTES { PREFIX_BYTES } else { 0 };
    let words = [VERSION, length_field(copy_bytes + header.len()), length_field(payload.len()), 0];
    let words = words.map(u32::to_le_bytes);
    let prefix = &words.as_flattened()[..CHECKSUM_AT];
    let copy = &words.as_flattened()[..copy_bytes];
    let mut crc = crc32c_append(crc32c_append(crc32c(prefix), copy), &header);
    let mut at = 0;
    for (part, checksum) in known {
        crc =
            crc32c_combine(read(crc, payload, at..part.start), *checksum, length_field(part.len()));
        at = part.end;
    }
    let checksum = read(crc, payload, at..payload.len()).to_le_bytes();
    Slice::copy_of(&[prefix, &checksum, copy, &header].concat())
}

fn length_field(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("limits bound a frame")
}

/// Continues the checksum `crc` over a part of `bytes`.
fn read(mut crc: u32, bytes: &Chain, part: Range<usize>) -> u32 {
    assert!(part.start <= part.end && part.end <= bytes.len(), "the parts of a frame ascend");
    let mut at = 0;
    for slice in bytes.slices() {
        let (start, end) = (part.start.max(at), part.end.min(at + slice.len()));
        if start < end {
            crc = crc32c_append(crc, &slice[start - at..end - at]);
        }
        at += slice.len();
    }
    crc
}

/// The length of the frame at the start of `bytes`, or `None` while its prefix is incomplete.
pub(crate) fn length_of(bytes: &Chain) -> Result<Option<usize>, FrameError> {
    let Some([version, header, payload, _]) = prefix_at(bytes, 0) else { return Ok(None) };
    if version != VERSION {
        return Err(FrameError::Version(version));
    }
    let length = PREFIX_BYTES + header as usize + payload as usize;
    if length > PEER_FRAME_BYTES_MAX { Err(FrameError::Corrupt) } else { Ok(Some(length)) }
}

/// Whether the frame at the start of `bytes` is complete, or has shown that its lengths are right.
fn has_known_end(bytes: &Chain) -> bool {
    let is_repeated = |(prefix, copy): ([u32; 4], [u32; 4])| prefix[..3] == copy[..3];
    matches!(length_of(bytes), Ok(Some(length)) if length <= bytes.len())
        || prefix_at(bytes, 0).zip(prefix_at(bytes, PREFIX_BYTES)).is_some_and(is_repeated)
}

fn prefix_at(bytes: &Chain, at: usize) -> Option<[u32; 4]> {
    let mut prefix = [0; PREFIX_BYTES];
    (bytes.len() >= at + PREFIX_BYTES).then(|| bytes.copy_to(at, &mut prefix))?;
    let (words, _) = prefix.as_chunks::<4>();
    Some(std::array::from_fn(|at| u32::from_le_bytes(words[at])))
}

/// Checks one whole frame, and returns its header and payload.
pub(crate) fn decode<T: Message>(frame: &Chain) -> Result<(T, Chain), FrameError> {
    let prefix = prefix_at(frame, 0).filter(|_| length_of(frame) == Ok(Some(frame.len())));
    let [_, header_bytes, _, stored_crc] = prefix.ok_or(FrameError::Corrupt)?;
    if read(read(0, frame, 0..CHECKSUM_AT), frame, PREFIX_BYTES..frame.len()) != stored_crc {
        return Err(FrameError::Corrupt);
    }
    let payload_at = PREFIX_BYTES + header_bytes as usize;
    let mut header = AlignedVec::with_capacity(header_bytes as usize);
    for slice in frame.sub(PREFIX_BYTES..payload_at).slices() {
        header.extend_from_slice(slice);
    }
    let header = T::decode(&header).ok_or(FrameError::Corrupt)?;
    Ok((header, frame.sub(payload_at..frame.len())))
}

/// Reads the frames of a link.
pub(crate) struct FrameReader {
    link: Rc<dyn Link>,
    unread: Chain,
}

impl FrameReader {
    pub(crate) fn new(link: Rc<dyn Link>) -> Self {
        Self { link, unread: Chain::new() }
    }

    /// The next frame. Dropping the future loses no bytes. After an error the link is useless.
    ///
    /// It calls `has_received` for each part of a long frame, which may take any time. Bytes that
    /// follow a corrupt length do not count, so the caller's timeout ends such a link.
    pub(crate) async fn next<T: Message>(
        &mut self,
        has_received: impl Fn(),
    ) -> Result<(T, Chain), FrameError> {
        loop {
            let available = self.unread.len();
            if let Some(length) = length_of(&self.unread)?.filter(|length| *length <= available) {
                let frame = self.unread.sub(0..length);
                self.unread = self.unread.sub(length..available);
                return decode(&frame);
            }
            let piece = self.link.receive().await.ok_or(FrameError::Closed)?;
            let may_pin = self.unread.slices().len() < 8 && available < PEER_PINNED_BYTES_MAX;
            self.unread.push(if may_pin { piece } else { Slice::copy_of(&piece) });
            if has_known_end(&self.unread) {
                has_received();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        cell::{Cell, RefCell},
        collections::VecDeque,
        io,
        pin::pin,
        task::{Context, Poll, Waker},
    };

    use super::*;
    use crate::{io::link::LocalFuture, peer::replication::ToFollower};

    /// Delivers its pieces, and is closed then.
    struct Pieces(RefCell<VecDeque<Slice>>);

    impl Link for Pieces {
        fn receive(&self) -> LocalFuture<'_, Option<Slice>> {
            Box::pin(async { self.0.borrow_mut().pop_front() })
        }

        fn send<'a>(&'a self, _bytes: &'a Chain) -> LocalFuture<'a, io::Result<()>> {
            unreachable!("a reader sends nothing")
        }

        fn close(&self) {}
    }

    /// Reads one frame from pieces of 100 bytes. Also returns how many were signs of life.
    fn receive(bytes: &[u8]) -> (Result<Vec<ToFollower>, FrameError>, usize) {
        let pieces = bytes.chunks(100).map(Slice::copy_of).collect();
        let mut reader = FrameReader::new(Rc::new(Pieces(RefCell::new(pieces))));
        let signs = Cell::new(0);
        let next = pin!(reader.next(|| signs.update(|count| count + 1)));
        let Poll::Ready(frame) = next.poll(&mut Context::from_waker(Waker::noop())) else {
            panic!("the link never waits");
        };
        (frame.map(|(header, _)| header), signs.get())
    }

    #[test]
    fn each_part_of_a_long_frame_is_a_sign_of_life_but_nothing_after_a_corrupt_length() {
        let header = vec![ToFollower::Restart { session: 7, log_start: 9 }];
        let keepalives = encode(&Vec::<ToFollower>::new(), &Chain::new()).to_vec().repeat(500);
        for payload_bytes in [0, 300, LONG_FRAME_BYTES, 20_000] {
            let frame = encode(&header, &chain(&vec![7; payload_bytes])).to_vec();
            let is_long = payload_bytes >= LONG_FRAME_BYTES;
            let signs = if is_long { frame.len().div_ceil(100) } else { 1 };
            assert_eq!(receive(&frame), (Ok(header.clone()), signs));
            for bit in 32..CHECKSUM_AT * 8 {
                let mut bytes = [&frame[..], &keepalives].concat();
                bytes[bit / 8] ^= 1 << (bit % 8);
                let (result, signs) = receive(&bytes);
                let is_rejected = result == Err(FrameError::Corrupt);
                assert!(result.is_err() && signs <= usize::from(is_rejected), "bit {bit}: {signs}");
            }
        }
    }

    fn chain(bytes: &[u8]) -> Chain {
        Chain::from(Slice::copy_of(bytes))
    }

    #[test]
    fn a_frame_with_any_flipped_bit_or_missing_byte_is_refused() {
        let header = vec![ToFollower::Restart { session: 7, log_start: 9 }];
        let bytes = encode(&header, &chain(b"records")).to_vec();
        let (decoded, payload) = decode::<Vec<ToFollower>>(&chain(&bytes)).expect("intact");
        assert_eq!((decoded, payload.to_vec()), (header, b"records".to_vec()));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(decode::<Vec<ToFollower>>(&chain(&flipped)).is_err(), "bit {bit}");
        }
        for length in 1..bytes.len() {
            assert!(decode::<Vec<ToFollower>>(&chain(&bytes[..length])).is_err(), "{length}");
        }
    }
}
