//! A link whose sends and receives never wait, so that one thread can drive hundreds.

use std::{
    collections::VecDeque,
    io::{self, ErrorKind, IoSlice, Read, Write},
    os::fd::{AsFd, BorrowedFd},
    time::Instant,
};

use millrace_base::{
    io::buf::{Chain, TailBuf},
    limits::FRAME_CAP_BYTES,
};

use super::{BUFFERS, Link, invalid_response};
use crate::{
    error::{ClientError, Kind, Result},
    wire::{DecodeError, Request, frame::response_length},
};

/// The most reads of one socket before the others get their turn.
const READS_IN_A_ROW: usize = 16;

/// Packs copies of bytes into shared buffers.
#[derive(Default)]
pub(crate) struct Arena(Option<TailBuf>);

impl Arena {
    pub(crate) fn copy_to(&mut self, bytes: &[u8], chain: &mut Chain) {
        let fits = |buffer: &TailBuf| buffer.spare() >= bytes.len();
        let buffer = self.0.take().filter(fits).or_else(|| BUFFERS.take(bytes.len()).filter(fits));
        let buffer = self.0.insert(buffer.unwrap_or_else(|| TailBuf::unpooled(bytes.len())));
        let start = buffer.len();
        buffer.append(bytes);
        chain.push(buffer.slice(start..buffer.len()));
    }
}

/// A link for requests of one API. It is unusable after any error.
pub(crate) struct NonblockingLink {
    link: Link,
    version: i16,
    /// The correlation ID and the deadline of each request without a response.
    in_flight: VecDeque<(i32, Instant)>,
    unsent: Chain,
    received: Chain,
    arena: Arena,
}

impl NonblockingLink {
    /// Uses the highest common version of `R` up to `cap`.
    pub(crate) fn new<R: Request>(link: Link, cap: i16) -> Result<Self> {
        let version = link.versions().pick(R::API, cap)?;
        let (in_flight, unsent, received, arena) = Default::default();
        let this = Self { link, version, in_flight, unsent, received, arena };
        this.set_nonblocking(true).map(|()| this)
    }

    fn set_nonblocking(&self, on: bool) -> Result<()> {
        self.link.writer.stream.set_nonblocking(on).map_err(|error| self.failure(&error))
    }

    fn failure(&self, error: &io::Error) -> ClientError {
        ClientError::from_io(&self.link.writer.address, error)
    }

    /// Whether the socket has not taken the whole last request yet.
    pub(crate) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Whether a request may be sent. The renewal of a SASL session needs an idle link.
    pub(crate) fn has_room(&self, max_in_flight: usize) -> bool {
        self.in_flight.len() < max_in_flight
            && !self.has_unsent()
            && (self.in_flight.is_empty() || !self.link.must_reauthenticate())
    }

    /// Blocks only to renew a SASL session.
    pub(crate) fn send<R: Request>(&mut self, request: &R, now: Instant) -> Result<()> {
        assert!(!self.has_unsent(), "the caller has checked for room");
        if self.in_flight.is_empty() && self.link.must_reauthenticate() {
            self.set_nonblocking(false)?;
            self.link.authenticate()?;
            self.set_nonblocking(true)?;
        }
        let id = self.link.writer.next_id();
        self.unsent = self.link.writer.encode(id, self.version, request)?;
        self.in_flight.push_back((id, now + self.link.request_timeout));
        self.write()
    }

    /// Continues the last request, and fails if the oldest one has timed out.
    pub(crate) fn advance(&mut self, now: Instant) -> Result<()> {
        if self.in_flight.front().is_some_and(|(_, deadline)| now > *deadline) {
            let address = &self.link.writer.address;
            let message = format!("{address} did not respond within request.timeout.ms");
            return Err(ClientError::new(Kind::TimedOut, message));
        }
        self.write()
    }

    fn write(&mut self) -> Result<()> {
        while self.has_unsent() {
            let pieces = Vec::from_iter(self.unsent.slices().iter().map(|it| IoSlice::new(it)));
            match (&*self.link.writer.stream).write_vectored(&pieces) {
                Ok(count) => self.unsent = self.unsent.sub(count..self.unsent.len()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(self.failure(&error)),
            }
        }
        self.link.writer.note_sent();
        Ok(())
    }

    /// Reads what the socket has, by way of `scratch`.
    pub(crate) fn read(&mut self, scratch: &mut [u8]) -> Result<()> {
        for _ in 0..READS_IN_A_ROW {
            let count = match self.link.reader.stream.read(scratch) {
                Ok(0) => return Err(self.failure(&ErrorKind::UnexpectedEof.into())),
                Ok(count) => count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(self.failure(&error)),
            };
            match &self.link.reader.tls {
                Some(tls) => tls.decrypt(&scratch[..count], &mut self.received)?,
                None => self.arena.copy_to(&scratch[..count], &mut self.received),
            }
            if count < scratch.len() {
                break;
            }
        }
        Ok(())
    }

    /// The response to the oldest request, if all of it has been read.
    pub(crate) fn next_response(&mut self) -> Result<Option<Chain>> {
        let address = &self.link.reader.address;
        let frame = next_frame(&mut self.received).map_err(|it| invalid_response(address, &it))?;
        let Some(frame) = frame else {
            return self
                .link
                .reader
                .tls
                .as_ref()
                .map_or(Ok(None), |it| it.check_open().and(Ok(None)));
        };
        let Some((id, _)) = self.in_flight.pop_front() else {
            let message = format!("{address} sent a response without a request");
            return Err(ClientError::new(Kind::Protocol, message));
        };
        self.link.reader.check_id(id, frame).map(Some)
    }

    pub(crate) fn decode<'f, R: Request>(&self, frame: &'f Chain) -> Result<R::Response<'f>> {
        self.link.read::<R>(frame, self.version)
    }
}

impl AsFd for NonblockingLink {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.link.as_fd()
    }
}

/// Takes the first frame, without its length, if it is whole.
pub(crate) fn next_frame(received: &mut Chain) -> std::result::Result<Option<Chain>, DecodeError> {
    let mut prefix = [0; 4];
    if received.len() < prefix.len() {
        return Ok(None);
    }
    received.copy_to(0, &mut prefix);
    let end = prefix.len() + response_length(prefix, FRAME_CAP_BYTES)?;
    if received.len() < end {
        return Ok(None);
    }
    let frame = received.sub(prefix.len()..end);
    *received = received.sub(end..received.len());
    Ok(Some(frame))
}
