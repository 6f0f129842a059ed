//! Builds the frames that a leader sends to a follower in one round.
//!
//! A frame is short, so that the follower reads it in its receive buffers without a copy. The
//! checksum of a frame is derived from the CRCs of its large batches, which are not read again.

use std::ops::Range;

use crate::{
    batch::{CHECKED_FROM, Header},
    io::buf::Chain,
    limits::{DERIVED_CHECKSUM_BYTES_MIN, PEER_FRAME_RECORD_BYTES},
    peer::{frame, replication::ToFollower},
};

/// The finished frames, and the next one.
#[derive(Default)]
pub(super) struct Outgoing {
    frames: Chain,
    messages: Vec<ToFollower>,
    payload: Chain,
    /// The parts of `payload` that the CRC of a large batch covers.
    known: Vec<(Range<usize>, u32)>,
}

impl Outgoing {
    /// Adds a message whose payload has no batches.
    pub(super) fn push(&mut self, message: ToFollower, payload: &Chain) {
        self.messages.push(message);
        self.extend(payload);
    }

    /// Adds whole batches, which may be none, as one or more messages that `records` builds from
    /// their size. Returns the header of the last batch.
    pub(super) fn push_batches(
        &mut self,
        batches: &Chain,
        records: impl Fn(u32) -> ToFollower,
    ) -> Option<Header> {
        let size = |bytes: usize| u32::try_from(bytes).expect("a batch is smaller than 2 GiB");
        let (mut start, mut end, mut last) = (0, 0, None);
        while let Some(header) = Header::from_chain(batches, end) {
            let mut at = self.payload.len() + end - start;
            if at > 0 && at + header.size_bytes() > PEER_FRAME_RECORD_BYTES {
                if end > start {
                    self.push(records(size(end - start)), &batches.sub(start..end));
                }
                self.end_frame();
                (start, at) = (end, 0);
            }
            if header.size_bytes() >= DERIVED_CHECKSUM_BYTES_MIN {
                self.known.push((at + CHECKED_FROM..at + header.size_bytes(), header.crc));
            }
            (end, last) = (end + header.size_bytes(), Some(header));
        }
        assert_eq!(end, batches.len(), "a read returns whole batches");
        match start {
            0 => self.push(records(size(end)), batches),
            _ => self.push(records(size(end - start)), &batches.sub(start..end)),
        }
        last
    }

    fn extend(&mut self, payload: &Chain) {
        payload.slices().iter().for_each(|slice| self.payload.push(slice.clone()));
    }

    fn end_frame(&mut self) {
        self.frames.push(frame::encode_start(&self.messages, &self.payload, &self.known));
        self.frames.take_from(&mut self.payload);
        self.messages.clear();
        self.known.clear();
    }

    /// Takes the bytes of all frames. With `must_send` there is at least one, which may be empty.
    pub(super) fn take(&mut self, must_send: bool) -> Chain {
        if must_send || !self.messages.is_empty() {
            self.end_frame();
        }
        assert!(self.payload.is_empty(), "each byte of a payload belongs to a message");
        std::mem::take(&mut self.frames)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        batch::{BatchBuilder, BatchOptions, NewRecord},
        crc::checksummed_bytes,
        io::{buf::Slice, fake::Random},
        peer::frame::FrameError,
    };

    fn batch(bytes: usize) -> Vec<u8> {
        let (mut builder, mut batch, value) = (BatchBuilder::new(), Vec::new(), vec![7; bytes]);
        builder.push(&NewRecord { value: Some(&value), ..NewRecord::default() }).expect("small");
        builder.finish(&BatchOptions::default(), &mut batch).expect("plain");
        batch
    }

    fn push(outgoing: &mut Outgoing, session: u64, batches: &[u8]) {
        let mut chain = Chain::new();
        batches.chunks(50_000).for_each(|part| chain.push(Slice::copy_of(part)));
        let records =
            |bytes| ToFollower::Records { session, bytes, high_watermark: 0, log_start: 0 };
        outgoing.push_batches(&chain, records);
    }

    fn decode(mut rest: Chain) -> Result<Vec<(Vec<ToFollower>, Chain)>, FrameError> {
        let mut frames = Vec::new();
        while let Some(length) = frame::length_of(&rest)? {
            frames.push(frame::decode(&rest.sub(0..length))?);
            rest = rest.sub(length..rest.len());
        }
        Ok(frames)
    }

    #[test]
    fn any_batches_arrive_whole_and_in_order_in_short_frames() {
        let (mut random, mut outgoing) = (Random::new(1), Outgoing::default());
        for _ in 0..40 {
            let (mut sent, mut received) = (vec![Vec::new(); 4], vec![Vec::new(); 4]);
            for (session, bytes) in (0..).zip(&mut sent) {
                for _ in 0..random.below(8) {
                    bytes.extend(batch(random.pick(&[10, 8_100, 8_200, 40_000, 200_000])));
                }
                push(&mut outgoing, session, bytes);
            }
            for (messages, payload) in decode(outgoing.take(false)).expect("intact") {
                let first = Header::from_chain(&payload, 0).map_or(0, |it| it.size_bytes());
                assert!(payload.len() <= PEER_FRAME_RECORD_BYTES.max(first));
                let mut at = 0;
                for message in messages {
                    let ToFollower::Records { session, bytes, .. } = message else { panic!() };
                    let batches = payload.sub(at..at + bytes as usize);
                    assert!(bytes == 0 || Header::from_chain(&batches, 0).expect("one").magic == 2);
                    received[usize::try_from(session).expect("few")].extend(batches.to_vec());
                    at += batches.len();
                }
                assert_eq!(at, payload.len());
            }
            assert!(sent == received);
        }
        assert!(outgoing.take(false).is_empty());
        assert_eq!(decode(outgoing.take(true)).expect("intact").len(), 1);
    }

    #[test]
    fn a_large_batch_is_not_read_and_a_follower_refuses_it_if_its_bytes_have_changed() {
        let (mut outgoing, mut bytes) = (Outgoing::default(), batch(16_000));
        bytes[9_000] ^= 1;
        let before = checksummed_bytes();
        push(&mut outgoing, 1, &bytes);
        let frames = outgoing.take(false);
        assert!(checksummed_bytes() - before < 200);
        assert_eq!(decode(frames).err(), Some(FrameError::Corrupt));
    }
}
