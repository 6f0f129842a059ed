//! A blocking connection to one broker.
//!
//! It owns the socket, the correlation IDs and the broker's API versions. It does not retry and
//! knows no leaders. After any error the link is unusable: drop it and open another.

mod nonblocking;
mod sasl;
mod socket;
mod tls;

use std::{
    borrow::Cow,
    io::{self, Read},
    net::{Shutdown, TcpStream},
    os::fd::{AsFd, BorrowedFd},
    sync::{Arc, LazyLock},
    time::{Duration, Instant},
};

use millrace_base::{
    io::{
        buf::{Chain, Pool},
        net::{receive_exact, receive_into},
    },
    limits::{FRAME_CAP_BYTES, READ_CHUNK_BYTES},
};

pub(super) use self::{
    nonblocking::{Arena, NonblockingLink, next_frame},
    sasl::is_sasl_response,
    tls::Decryptor,
};
use self::{
    socket::{connect, write_chain},
    tls::Encryptor,
};
use super::{
    config::ClientConfig,
    error::{ClientError, Kind, Result},
    protocol::{self, Versions},
    security::ClientSecurity,
};
use crate::wire::{
    ApiKey, DecodeError, Encoder, ErrorCode, Request, RequestHeader,
    api_versions::ApiVersionsRequest, frame::response_length,
};

/// Memory for the headers of requests that are being sent, in bytes; payload is not copied there.
const HEADER_BUDGET_BYTES: usize = 8 << 20;

/// All links reuse these buffers, because fresh pages cost more than a copy or the cipher.
static BUFFERS: LazyLock<Pool> = LazyLock::new(|| Pool::new(256 << 20));

/// A connection after its TLS handshake, ApiVersions exchange and SASL authentication.
///
/// It renews its SASL session before a request, if all earlier requests have their response.
#[derive(Debug)]
pub struct Link {
    writer: Writer,
    reader: Reader,
    request_timeout: Duration,
    /// The time that its first request took.
    round_trip: Duration,
    /// The ID of the last request, until its response has been read.
    awaited: Option<i32>,
}

/// The sending half of a [`Link`].
#[derive(Debug)]
pub struct Writer {
    stream: Arc<TcpStream>,
    /// The timeout for writing one request: `request.timeout.ms`.
    request_timeout: Duration,
    address: String,
    client_id: String,
    next_correlation_id: i32,
    versions: Versions,
    encoder: Encoder,
    tls: Option<Encryptor>,
    security: ClientSecurity,
    reauthenticate_at: Option<Instant>,
    /// When the broker ends the SASL session.
    session_end: Option<Instant>,
}

/// The receiving half of a [`Link`].
#[derive(Debug)]
pub struct Reader {
    stream: TcpStream,
    address: String,
    tls: Option<Decryptor>,
}

impl Link {
    /// Connects to `address` (`host:port`) and fetches the broker's API versions.
    ///
    /// # Errors
    /// `Unreachable` or `TimedOut` if nothing responds, and `Protocol` if the peer is not a broker.
    pub fn open(address: &str, config: &ClientConfig) -> Result<Self> {
        Self::open_secured(address, config, &ClientSecurity::default())
    }

    /// As [`Link::open`], with TLS and SASL as `security` says.
    ///
    /// # Errors
    /// As [`Link::open`], and `Refused` if authentication fails.
    pub fn open_secured(
        address: &str,
        config: &ClientConfig,
        security: &ClientSecurity,
    ) -> Result<Self> {
        Self::open_at(address, address, config, security)
    }

    /// As [`Link::open_secured`], but connects to `target`. A certificate must name `address`.
    pub(super) fn open_at(
        target: &str,
        address: &str,
        config: &ClientConfig,
        security: &ClientSecurity,
    ) -> Result<Self> {
        let stream = connect(target, Duration::from_millis(config.connection_setup_timeout_ms))?;
        Self::over(stream, address, config, security)
    }

    /// As [`Link::open`], over a connection that is there.
    pub(super) fn over(
        stream: TcpStream,
        address: &str,
        config: &ClientConfig,
        security: &ClientSecurity,
    ) -> Result<Self> {
        let failed = |error: io::Error| ClientError::from_io(address, &error);
        let other = stream.try_clone().map_err(failed)?;
        // Zero is not a timeout to the system.
        let request_timeout = Duration::from_millis(config.request_timeout_ms.max(1));
        stream.set_write_timeout(Some(request_timeout)).map_err(failed)?;
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let session = security.tls(host.trim_matches(['[', ']'])).map_err(ClientError::invalid)?;
        let advice = match session {
            Some(_) => "if the listener requires a client certificate, set ssl.keystore.location",
            None => {
                "if the listener uses TLS, set security.protocol to SSL or SASL_SSL; \
                     otherwise it may have reached a limit of connections"
            }
        };
        let (stream, deadline) = (Arc::new(stream), Instant::now() + request_timeout);
        let halves = session.map(|it| tls::handshake(it, &stream, address, deadline));
        let (encryptor, decryptor) = halves.transpose()?.unzip();
        let mut link = Self {
            writer: Writer {
                stream,
                request_timeout,
                address: address.to_owned(),
                client_id: config.client_id.clone(),
                next_correlation_id: 0,
                versions: Versions::default(),
                encoder: Encoder::new(Pool::new(HEADER_BUDGET_BYTES)),
                tls: encryptor,
                security: security.clone(),
                reauthenticate_at: None,
                session_end: None,
            },
            reader: Reader { stream: other, address: address.to_owned(), tls: decryptor },
            awaited: None,
            request_timeout: Duration::from_millis(config.request_timeout_ms),
            round_trip: Duration::ZERO,
        };
        let began = Instant::now();
        link.negotiate_versions(config).map_err(|error| error.if_dropped(advice))?;
        link.round_trip = began.elapsed();
        link.authenticate()?;
        Ok(link)
    }

    fn authenticate(&mut self) -> Result<()> {
        self.writer.authenticate(&mut |writer, request| {
            writer.write(request)?;
            self.reader.response_to(sasl::CORRELATION_ID, Instant::now() + self.request_timeout)
        })
    }

    fn negotiate_versions(&mut self, config: &ClientConfig) -> Result<()> {
        let request =
            ApiVersionsRequest { forwarded: config.forwarded, ..protocol::api_versions_request() };
        // Version 3 is the newest that every broker since 2.4 takes; an older one answers a v0
        // body with UNSUPPORTED_VERSION.
        for version in [3, 0] {
            let id = self.writer.next_id();
            self.writer.send_as(id, version, &request)?;
            let frame = self.receive(id, Instant::now() + self.request_timeout)?;
            let mut code = [0; 2];
            if frame.len() >= 6 {
                frame.copy_to(4, &mut code);
            }
            if version == 3 && code == ErrorCode::UnsupportedVersion.code().to_be_bytes() {
                continue;
            }
            let (_, response) = self.writer.read::<ApiVersionsRequest<'_>>(&frame, version)?;
            self.writer.versions = Versions::of(&response);
            return Ok(());
        }
        let message = format!(
            "{} did not return a valid ApiVersions response; check that it is a Kafka listener",
            self.writer.address
        );
        Err(ClientError::new(Kind::Protocol, message))
    }

    /// Sends `request` in the highest common version and waits for its answer for at most
    /// `request.timeout.ms`, and beyond `deadline` only for two round trips.
    ///
    /// # Errors
    /// Whatever ended the exchange; the link is then unusable.
    pub fn call<R, A>(&mut self, request: &R, deadline: Instant) -> Result<A>
    where
        R: for<'r> Request<Response<'r> = A>,
    {
        let (frame, version) = self.exchange(request, i16::MAX, deadline)?;
        self.writer.read::<R>(&frame, version).map(|(_, answer)| answer)
    }

    /// Like [`Link::call`], with a version of at most `cap`. Returns the undecoded response frame
    /// and the version.
    ///
    /// # Errors
    /// As [`Link::call`].
    pub fn exchange<R: Request>(
        &mut self,
        request: &R,
        cap: i16,
        deadline: Instant,
    ) -> Result<(Chain, i16)> {
        let (id, version) = self.send(request, cap)?;
        // Opening a distant link may have taken all the time, and the next attempt would do so too.
        let deadline = deadline.max(Instant::now() + 2 * self.round_trip);
        let frame = self.receive(id, deadline.min(Instant::now() + self.request_timeout))?;
        Ok((frame, version))
    }

    /// Sends `request` and does not wait; see [`Writer::send`].
    ///
    /// # Errors
    /// As [`Writer::send`].
    pub fn send<R: Request>(&mut self, request: &R, cap: i16) -> Result<(i32, i16)> {
        if self.awaited.is_none() && self.writer.must_reauthenticate() {
            self.authenticate()?;
        }
        self.writer.send(request, cap).inspect(|(id, _)| self.awaited = Some(*id))
    }

    /// When a wait for more bytes that starts now ends.
    pub(crate) fn next_deadline(&self) -> Instant {
        Instant::now() + self.request_timeout
    }

    /// Whether an answer begins to arrive before `deadline`.
    ///
    /// # Errors
    /// When the connection is gone.
    pub(crate) fn wait_readable(&mut self, deadline: Instant) -> Result<bool> {
        self.reader.wait_readable(deadline)
    }

    /// Decodes the response in `frame` without copying.
    ///
    /// # Errors
    /// `Protocol` if the response is malformed.
    pub fn read<'f, R: Request>(&self, frame: &'f Chain, version: i16) -> Result<R::Response<'f>> {
        self.writer.read::<R>(frame, version).map(|(_, answer)| answer)
    }

    /// Waits for the response to the request `id`, which must be the oldest request in flight.
    ///
    /// # Errors
    /// As [`Reader::receive`], and `Protocol` if the correlation ID does not match.
    pub fn receive(&mut self, id: i32, deadline: Instant) -> Result<Chain> {
        self.awaited.take_if(|awaited| *awaited == id);
        self.reader.response_to(id, deadline)
    }

    /// As [`Link::receive`], but calls `admit` with the response's length before it takes memory.
    pub(super) fn receive_admitted(
        &mut self,
        id: i32,
        deadline: Instant,
        admit: impl FnOnce(usize),
    ) -> Result<Chain> {
        self.awaited.take_if(|awaited| *awaited == id);
        let length = self.reader.receive_length(Some(deadline))?;
        admit(length);
        self.reader.receive_body(length).and_then(|frame| self.reader.check_id(id, frame))
    }

    /// Whether the SASL session is due for renewal, which needs all responses to be read.
    pub(super) fn must_reauthenticate(&self) -> bool {
        self.writer.must_reauthenticate()
    }

    /// The versions this broker offers.
    pub(crate) fn versions(&self) -> &Versions {
        &self.writer.versions
    }

    /// Splits the link into halves that two threads can use. They do not renew a SASL session.
    #[must_use]
    pub fn split(self) -> (Writer, Reader) {
        (self.writer, self.reader)
    }
}

/// Lets a caller poll many links at once. With TLS, each must have only one request in flight,
/// because a second response may have left the socket with the first.
impl AsFd for Link {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.reader.stream.as_fd()
    }
}

impl Writer {
    /// Sends `request` in the highest common version, at most `cap`; returns its correlation id
    /// and the version.
    ///
    /// # Errors
    /// `Protocol` without a common version, else the socket's.
    pub fn send<R: Request>(&mut self, request: &R, cap: i16) -> Result<(i32, i16)> {
        let (id, version) = match R::PRIVATE_VERSION {
            Some(version) => (self.next_id(), version),
            None => self.versions.pick(R::API, cap).map(|version| (self.next_id(), version))?,
        };
        self.send_as(id, version, request)?;
        Ok((id, version))
    }

    /// Reserves the next correlation ID and picks the highest common version of `key` up to `cap`.
    /// This lets a caller register a request before sending it.
    ///
    /// # Errors
    /// `Protocol` without a common version.
    pub(crate) fn next(&mut self, key: ApiKey, cap: i16) -> Result<(i32, i16)> {
        let version = self.versions.pick(key, cap)?;
        Ok((self.next_id(), version))
    }

    fn next_id(&mut self) -> i32 {
        let id = self.next_correlation_id;
        self.next_correlation_id = (id + 1) % sasl::CORRELATION_ID;
        id
    }

    /// Sends `request` with the ID and version from [`Writer::next`].
    ///
    /// # Errors
    /// `Invalid` if it cannot be encoded, `TimedOut` if the write exceeds `request.timeout.ms`, or
    /// the socket's error.
    pub(crate) fn send_as<R: Request>(&mut self, id: i32, version: i16, request: &R) -> Result<()> {
        let frame = self.encode(id, version, request)?;
        self.write(&frame)
    }

    /// Sends what [`Writer::encode`] has returned.
    pub(super) fn write(&mut self, bytes: &Chain) -> Result<()> {
        write_chain(&self.stream, bytes, self.request_timeout)
            .map_err(|error| ClientError::from_io(&self.address, &error))?;
        self.note_sent();
        Ok(())
    }

    /// The socket has taken all bytes of [`Writer::encode`], so the link can be closed in order.
    pub(super) fn note_sent(&self) {
        self.tls.as_ref().inspect(|tls| tls.note_sent());
    }

    /// The bytes that [`Writer::send_as`] would send. With TLS, they must be sent next.
    pub(super) fn encode<R: Request>(
        &mut self,
        id: i32,
        version: i16,
        request: &R,
    ) -> Result<Chain> {
        let header = RequestHeader {
            key: R::API,
            version,
            correlation_id: id,
            client_id: Some(Cow::Borrowed(&self.client_id)),
        };
        let frame = self
            .encoder
            .request(&header, request)
            .map_err(|error| ClientError::invalid(format!("{:?}: {error}", R::API)))?;
        match &self.tls {
            Some(tls) => tls.encrypt(&frame),
            None => Ok(frame),
        }
    }

    /// Decodes the response in `frame` and returns it with its correlation ID.
    ///
    /// # Errors
    /// `Protocol` if the response is malformed.
    pub(crate) fn read<'f, R: Request>(
        &self,
        frame: &'f Chain,
        version: i16,
    ) -> Result<(i32, R::Response<'f>)> {
        R::read_response(frame, version).map_err(|error| invalid_response(&self.address, &error))
    }

    /// Ends the connection in both directions, so that a blocked reader returns.
    pub(crate) fn shutdown(&self) {
        self.tls.as_ref().inspect(|tls| tls.close());
        // The peer may have closed first, which is as good.
        let _ = self.stream.shutdown(Shutdown::Both);
    }
}

impl Reader {
    /// The connection, for who drives it another way; no byte of it is kept back here.
    pub(super) fn into_socket(self) -> (TcpStream, Option<Decryptor>) {
        (self.stream, self.tls)
    }

    fn response_to(&mut self, id: i32, deadline: Instant) -> Result<Chain> {
        let frame = self.receive(Some(deadline))?;
        self.check_id(id, frame)
    }

    fn check_id(&self, id: i32, frame: Chain) -> Result<Chain> {
        if correlation_id(&frame) == id {
            return Ok(frame);
        }
        let address = &self.address;
        Err(ClientError::new(
            Kind::Protocol,
            format!("{address} sent a response with an unexpected correlation ID"),
        ))
    }

    /// The next response frame, without its length prefix.
    ///
    /// # Errors
    /// `TimedOut` at the deadline (bytes may be half read: drop the link), `Unreachable` at the end
    /// of the stream, `Protocol` for an impossible length.
    pub fn receive(&mut self, deadline: Option<Instant>) -> Result<Chain> {
        let length = self.receive_length(deadline)?;
        self.receive_body(length)
    }

    fn receive_length(&mut self, deadline: Option<Instant>) -> Result<usize> {
        set_read_deadline(&self.stream, deadline)
            .map_err(|error| ClientError::from_io(&self.address, &error))?;
        let mut prefix = [0; 4];
        match &mut self.tls {
            Some(tls) => tls.take(&self.stream, prefix.len())?.copy_to(0, &mut prefix),
            None => self.fill(&mut prefix)?,
        }
        response_length(prefix, FRAME_CAP_BYTES)
            .map_err(|error| invalid_length(&self.address, prefix, &error))
    }

    fn receive_body(&mut self, length: usize) -> Result<Chain> {
        if let Some(tls) = &mut self.tls {
            return tls.take(&self.stream, length);
        }
        let mut frame = Chain::new();
        while frame.len() < length {
            // Grows with bytes that arrived, whatever length the peer claims.
            let piece = (length - frame.len()).min(READ_CHUNK_BYTES);
            let received = match BUFFERS.take(piece) {
                Some(buffer) => receive_into(&self.stream, buffer, piece),
                None => receive_exact(&self.stream, piece),
            };
            frame.push(received.map_err(|error| ClientError::from_io(&self.address, &error))?);
        }
        Ok(frame)
    }

    fn fill(&mut self, target: &mut [u8]) -> Result<()> {
        self.stream.read_exact(target).map_err(|error| ClientError::from_io(&self.address, &error))
    }

    /// Whether bytes arrive before `deadline`; consumes none.
    ///
    /// # Errors
    /// When the connection is gone.
    pub(crate) fn wait_readable(&mut self, deadline: Instant) -> Result<bool> {
        if self.tls.as_ref().is_some_and(Decryptor::has_unread) {
            return Ok(true);
        }
        self.tls.as_ref().map_or(Ok(()), Decryptor::check_open)?;
        let failed = |error: io::Error| ClientError::from_io(&self.address, &error);
        if let Err(error) = set_read_deadline(&self.stream, Some(deadline)) {
            return if error.kind() == io::ErrorKind::TimedOut {
                Ok(false)
            } else {
                Err(failed(error))
            };
        }
        match self.stream.peek(&mut [0]) {
            Ok(0) => Err(failed(io::ErrorKind::UnexpectedEof.into())),
            Ok(_) => Ok(true),
            Err(error) => match error.kind() {
                io::ErrorKind::WouldBlock
                | io::ErrorKind::TimedOut
                | io::ErrorKind::Interrupted => Ok(false),
                _ => Err(failed(error)),
            },
        }
    }
}

fn set_read_deadline(stream: &TcpStream, deadline: Option<Instant>) -> io::Result<()> {
    let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
    if left.is_some_and(|left| left.is_zero()) {
        return Err(io::ErrorKind::TimedOut.into());
    }
    stream.set_read_timeout(left)
}

/// The correlation id at the front of a response frame, which has at least four bytes.
pub(crate) fn correlation_id(frame: &Chain) -> i32 {
    let mut id = [0; 4];
    frame.copy_to(0, &mut id);
    i32::from_be_bytes(id)
}

fn invalid_length(address: &str, prefix: [u8; 4], error: &DecodeError) -> ClientError {
    const TLS_ALERT: [u8; 2] = [21, 3];
    if !prefix.starts_with(&TLS_ALERT) {
        return invalid_response(address, error);
    }
    let message = format!("{address} uses TLS; set security.protocol to SSL or SASL_SSL");
    ClientError::new(Kind::Protocol, message)
}

fn invalid_response(address: &str, error: &DecodeError) -> ClientError {
    let message = format!("{address} does not speak the Kafka protocol ({error}); check the port");
    ClientError::new(Kind::Protocol, message)
}
