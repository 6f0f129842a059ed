//! Cutting the received bytes into request frames, without copying them.
//!
//! Owns the bytes of one connection that no request has taken yet. Invariant: memory held is what
//! was received and the buffer of one read, whatever a length prefix claims. A bad length is final
//! for the connection.

use std::{collections::VecDeque, io};

use millrace_engine::io::buf::{Chain, Slice, TailBuf};

use crate::{
    handler::{self, Kind},
    limits,
    wire::{
        ApiKey, DecodeError, InvalidRequest, frame::request_length, typed::carries_group_metadata,
    },
};

/// Bytes of the length in front of every frame.
const LENGTH_PREFIX_BYTES: usize = 4;

/// Bytes of the API's key behind it.
const KEY_BYTES: usize = 2;

/// Why a connection's bytes cannot be cut into frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BadLength;

/// The received, not yet taken bytes of one connection.
pub(crate) struct Frames {
    slices: VecDeque<Slice>,
    /// How many of the slices, from the front, lie in memory of their own.
    settled: usize,
    /// The memory that the last of them lies in, with room for more behind it.
    own: Option<TailBuf>,
    bytes: usize,
    cap_bytes: usize,
    /// The limit for JoinGroup and SyncGroup, if it is above that of their kind.
    group_cap_bytes: usize,
}

impl Frames {
    /// No bytes yet; frames longer than `cap_bytes` are refused by their prefix alone, and those
    /// longer than their API's requests may be by its key behind it.
    pub(crate) fn new(cap_bytes: usize) -> Self {
        Self {
            slices: VecDeque::new(),
            settled: 0,
            own: None,
            bytes: 0,
            cap_bytes,
            group_cap_bytes: 0,
        }
    }

    /// Takes received bytes.
    pub(crate) fn push(&mut self, slice: Slice) {
        if !slice.is_empty() {
            self.bytes += slice.len();
            self.slices.push_back(slice);
        }
    }

    /// Drops all bytes: no frame will be taken any more.
    pub(crate) fn clear(&mut self) {
        *self = Self::new(self.cap_bytes);
    }

    /// Bytes held, of frames that are not complete or not taken.
    pub(crate) fn held_bytes(&self) -> usize {
        self.bytes
    }

    /// The next whole frame without its length prefix; `None` until it is complete.
    pub(crate) fn next(&mut self) -> Result<Option<Chain>, BadLength> {
        if self.bytes < LENGTH_PREFIX_BYTES {
            return Ok(None);
        }
        let length = request_length(self.front(), self.cap_bytes).map_err(|_| BadLength)?;
        if self.bytes < LENGTH_PREFIX_BYTES + KEY_BYTES {
            return Ok(None);
        }
        if length > self.api_cap_bytes() {
            return Err(BadLength);
        }
        Ok(self.take_frame(length))
    }

    /// The kind and the size, with its prefix, of a request that has arrived in part.
    pub(super) fn partial(&self) -> Option<(Kind, usize)> {
        let bytes = LENGTH_PREFIX_BYTES + request_length(self.front(), self.cap_bytes).ok()?;
        (LENGTH_PREFIX_BYTES + KEY_BYTES..bytes).contains(&self.bytes).then(|| (self.kind(), bytes))
    }

    /// Lets `receive` append up to `length` bytes to memory outside the shared receive buffers.
    pub(super) fn fill(
        &mut self,
        length: usize,
        receive: impl FnOnce(&mut TailBuf) -> io::Result<usize>,
    ) -> io::Result<usize> {
        self.settle();
        self.extend_own(length, receive).inspect(|count| self.bytes += count)
    }

    /// As [`Frames::next`], for a SASL message without a request header.
    pub(crate) fn next_raw(&mut self) -> Result<Option<Chain>, BadLength> {
        if self.bytes < LENGTH_PREFIX_BYTES {
            return Ok(None);
        }
        let length = u32::from_be_bytes(self.front()) as usize;
        if length > self.cap_bytes {
            return Err(BadLength);
        }
        Ok(self.take_frame(length))
    }

    /// What is known of the request whose length was bad.
    pub(super) fn refused(&self) -> InvalidRequest {
        let bytes = self.slices.iter().flat_map(|slice| slice.iter()).skip(LENGTH_PREFIX_BYTES);
        let front: Vec<u8> = bytes.take(InvalidRequest::FRONT_BYTES).copied().collect();
        let claimed = i32::from_be_bytes(self.front());
        let cap_bytes = self.cap_bytes.min(self.api_cap_bytes());
        InvalidRequest::of_front(&front, DecodeError::FrameLength { claimed, cap_bytes })
    }

    fn take_frame(&mut self, length: usize) -> Option<Chain> {
        (self.bytes >= LENGTH_PREFIX_BYTES + length).then(|| {
            self.skip(LENGTH_PREFIX_BYTES);
            self.take(length)
        })
    }

    /// Takes all bytes, whether they are frames or not.
    pub(crate) fn take_all(&mut self) -> Vec<u8> {
        self.take(self.bytes).to_vec()
    }

    /// Changes the limit on the length of a frame.
    pub(crate) fn set_cap(&mut self, cap_bytes: usize) {
        self.cap_bytes = cap_bytes;
    }

    /// Sets the limit for JoinGroup and SyncGroup, and returns whether it has risen.
    pub(super) fn set_group_cap(&mut self, cap_bytes: usize) -> bool {
        std::mem::replace(&mut self.group_cap_bytes, cap_bytes) < cap_bytes
    }

    /// The limit for the API of the next request.
    fn api_cap_bytes(&self) -> usize {
        let cap_bytes = self.kind().frame_cap_bytes();
        let is_raised =
            self.group_cap_bytes > cap_bytes && self.api().is_some_and(carries_group_metadata);
        if is_raised { self.group_cap_bytes } else { cap_bytes }
    }

    /// The first `N` bytes, which are there.
    fn front<const N: usize>(&self) -> [u8; N] {
        let mut front = [0; N];
        let bytes = self.slices.iter().flat_map(|slice| slice.iter());
        front.iter_mut().zip(bytes).for_each(|(to, from)| *to = *from);
        front
    }

    /// Of what kind the request is whose first bytes are there.
    fn kind(&self) -> Kind {
        // A request that nobody knows ends its connection, however short.
        self.api().map_or(Kind::Plain, handler::kind_of)
    }

    fn api(&self) -> Option<ApiKey> {
        let [.., high, low] = self.front::<{ LENGTH_PREFIX_BYTES + KEY_BYTES }>();
        ApiKey::from_i16(i16::from_be_bytes([high, low]))
    }

    fn skip(&mut self, count: usize) {
        self.take(count);
    }

    fn take(&mut self, mut count: usize) -> Chain {
        let mut taken = Chain::new();
        self.bytes -= count;
        if self.bytes == 0 {
            self.own = None;
        }
        while count > 0 {
            let slice = self.slices.pop_front().expect("the bytes were counted in");
            if slice.len() > count {
                self.slices.push_front(slice.sub(count..slice.len()));
                taken.push(slice.sub(0..count));
                return taken;
            }
            self.settled = self.settled.saturating_sub(1);
            count -= slice.len();
            taken.push(slice);
        }
        taken
    }

    /// Whether a frame came in many small pieces, which cost more than their bytes.
    pub(crate) fn is_scattered(&self) -> bool {
        let loose = self.slices.len() - self.settled;
        let bytes =
            || self.slices.iter().skip(self.settled).map(|slice| slice.len()).sum::<usize>();
        loose > limits::FRAME_PIECES_MAX && bytes() < loose * limits::FRAME_PIECE_BYTES_MIN
    }

    /// Whether some of what is held lies in the shared receive buffers.
    pub(crate) fn is_loose(&self) -> bool {
        self.slices.len() > self.settled
    }

    /// Moves what is held out of the shared receive buffers into memory of its own, so that a
    /// client that stops in mid-frame does not keep them from the others.
    ///
    /// Each byte is copied once, however many calls and however small the pieces it came in, and
    /// the memory is at most twice the bytes, but for the last page.
    pub(crate) fn settle(&mut self) {
        let loose: Vec<_> = self.slices.drain(self.settled..).collect();
        for slice in loose {
            let mut left = &slice[..];
            while !left.is_empty() {
                left = self.settle_some(left);
            }
        }
    }

    /// Copies what fits of `bytes` behind what is settled; returns the rest.
    fn settle_some<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let capacity = self.bytes.min(limits::SMALL_FRAME_BYTES).max(bytes.len());
        let count = self.extend_own(capacity, |own| own.append(bytes));
        bytes.get(count..).unwrap_or_default()
    }

    /// Lets `append` continue the settled bytes, in new memory of `capacity` if the last is full.
    fn extend_own<T>(&mut self, capacity: usize, append: impl FnOnce(&mut TailBuf) -> T) -> T {
        let mut own = self.own.take().unwrap_or_else(|| TailBuf::unpooled(capacity));
        let mut start = own.len();
        let result = append(&mut own);
        if own.is_empty() {
            return result;
        }
        // Behind the last slice in the same memory, it makes that one longer.
        if start > 0 && self.settled > 0 {
            let last = self.slices.pop_back().expect("the loose ones were taken out");
            self.settled -= 1;
            start -= last.len();
        }
        self.slices.push_back(own.slice(start..own.len()));
        self.settled += 1;
        self.own = (own.spare() > 0).then_some(own);
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(bodies: &[&[u8]]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for body in bodies {
            bytes.extend(u32::try_from(body.len()).expect("short").to_be_bytes());
            bytes.extend_from_slice(body);
        }
        bytes
    }

    #[test]
    fn frames_come_out_whatever_the_cuts() {
        let bodies: [&[u8]; 3] = [b"the first", b"shortest", b"the third"];
        let bytes = framed(&bodies);
        for piece in 1..bytes.len() {
            let mut frames = Frames::new(1000);
            let mut found = Vec::new();
            for part in bytes.chunks(piece) {
                frames.push(Slice::copy_of(part));
                frames.settle();
                while let Some(frame) = frames.next().expect("good lengths") {
                    found.push(frame.to_vec());
                }
            }
            assert_eq!(found, bodies);
            assert_eq!(frames.held_bytes(), 0);
        }
    }

    /// Under pressure a connection settles at every receive: a frame of many receives was copied as
    /// often as it had pieces, or took a page for every piece.
    #[test]
    fn settled_bytes_stay_where_they_are_and_small_pieces_share_memory() {
        let mut frames = Frames::new(100_000);
        frames.push(Slice::copy_of(&50_000_u32.to_be_bytes()));
        frames.settle();
        let place = frames.slices[0].as_ptr();
        for piece in 0..4000_u16 {
            frames.push(Slice::copy_of(&[piece.to_be_bytes()[1]]));
            frames.settle();
        }
        assert_eq!((frames.slices.len(), frames.slices[0].as_ptr()), (1, place));
        frames.push(Slice::copy_of(&[7; 46_000]));
        frames.settle();
        let mut held = Chain::new();
        frames.slices.iter().for_each(|slice| held.push(slice.clone()));
        let pinned = held.pinned_bytes();
        assert!(frames.slices.len() <= 3 && pinned <= 2 * 50_004 + 4096, "{pinned}");
        let frame = frames.next().expect("a good length").expect("complete");
        let counted = (0..4000_u16).map(|piece| piece.to_be_bytes()[1]);
        assert_eq!(frame.to_vec(), counted.chain([7; 46_000]).collect::<Vec<u8>>());
        assert!(frames.own.is_none(), "nothing is held for a client that sent whole frames");
    }

    #[test]
    fn only_many_small_pieces_are_scattered() {
        let pushed = |count: usize, bytes: usize| {
            let mut frames = Frames::new(10 << 20);
            frames.push(Slice::copy_of(&(9_u32 << 20).to_be_bytes()));
            (0..count).for_each(|_| frames.push(Slice::copy_of(&vec![1; bytes])));
            frames
        };
        assert!(!pushed(limits::FRAME_PIECES_MAX - 1, 1).is_scattered());
        assert!(!pushed(100, 2 * limits::FRAME_PIECE_BYTES_MIN).is_scattered());
        let mut trickle = pushed(100, 1);
        assert!(trickle.is_scattered());
        trickle.settle();
        assert!(!trickle.is_scattered());
    }

    /// A complete frame of any API was held, up to 100 MiB, before it was found too long for it.
    #[test]
    fn a_length_over_what_the_api_needs_is_refused_by_its_key() {
        let begun = |key: ApiKey, length: usize| {
            let mut frames = Frames::new(100 << 20);
            let length = u32::try_from(length).expect("short").to_be_bytes();
            frames.push(Slice::copy_of(&length));
            assert!(frames.next().expect("within the cap of any frame").is_none());
            frames.push(Slice::copy_of(&key.code().to_be_bytes()));
            frames.next().map(|frame| assert!(frame.is_none(), "most of it is missing"))
        };
        for api in crate::wire::SERVED_APIS {
            let longest = handler::kind_of(api.key).frame_cap_bytes();
            if api.key == ApiKey::Produce {
                assert_eq!(begun(api.key, 100 << 20), Ok(()));
                continue;
            }
            assert!(longest <= 6 << 20, "{:?} may be {longest} bytes", api.key);
            assert_eq!(begun(api.key, longest), Ok(()), "{:?}", api.key);
            assert_eq!(begun(api.key, longest + 1), Err(BadLength), "{:?}", api.key);
        }
    }

    #[test]
    fn a_length_over_the_cap_or_negative_is_refused_by_its_prefix() {
        for prefix in [1001u32, u32::MAX, 0x8000_0000] {
            let mut frames = Frames::new(1000);
            frames.push(Slice::copy_of(&prefix.to_be_bytes()));
            assert_eq!(frames.next().err(), Some(BadLength));
        }
    }
}
