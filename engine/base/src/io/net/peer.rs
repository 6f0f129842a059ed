//! Links between nodes over TCP.
//!
//! A connection starts with six bytes that name its destination. The listener reads them before
//! the socket is attached to a ring, so that it can hand the socket to any thread.

use std::{
    io::{self, Read},
    net::{SocketAddr, TcpStream},
    os::fd::OwnedFd,
    rc::Rc,
    sync::Arc,
};

use super::{Accepted, Stream};
use crate::io::{
    buf::{Chain, Slice},
    link::{Destination, Link, LocalFuture, Network},
    local::Local,
    sys,
};

const CONTROL: u16 = u16::MAX;

/// What follows the first bytes of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handshake {
    /// Frames follow at once.
    None,
    /// Both nodes authenticate first.
    Secure,
}

impl Handshake {
    fn magic(self) -> [u8; 4] {
        if self == Self::Secure { *b"MRPS" } else { *b"MRPL" }
    }
}

/// A connection to the peer listener whose first bytes are read. It can still change threads.
pub struct Incoming(Accepted, Handshake);

impl Incoming {
    /// What the other node has announced.
    #[must_use]
    pub fn handshake(&self) -> Handshake {
        self.1
    }

    /// Takes the connection over to the calling thread.
    #[must_use]
    pub fn attach(self) -> Stream {
        Stream::attach(self.0)
    }
}

/// The real network without authentication, for the calling shard or control thread.
#[derive(Clone, Copy, Debug, Default)]
pub struct TcpNetwork;

impl TcpNetwork {
    /// Connects and sends the first bytes.
    ///
    /// # Errors
    /// As [`Network::connect`].
    pub async fn open(
        address: &str,
        destination: Destination,
        handshake: Handshake,
    ) -> io::Result<Stream> {
        let socket = connect_to_any(address).await?;
        let stream = Stream::attach(Accepted::try_from(socket)?);
        let number = match destination {
            Destination::Control => CONTROL,
            Destination::Shard(shard) => shard,
        };
        let preamble = [&handshake.magic()[..], &number.to_le_bytes()].concat();
        stream.send(&Chain::from(Slice::copy_of(&preamble))).await?;
        Ok(stream)
    }
}

impl Network for TcpNetwork {
    fn connect<'a>(
        &'a self,
        address: &'a str,
        destination: Destination,
    ) -> LocalFuture<'a, io::Result<Rc<dyn Link>>> {
        Box::pin(async move {
            let stream = Self::open(address, destination, Handshake::None).await?;
            Ok(Rc::new(stream) as Rc<dyn Link>)
        })
    }

    fn prefer_next_address(&self, address: &str, tried: usize) -> bool {
        Local::current().blocking.lookups().rotate(address, tried)
    }
}

/// An attempt at one address of a name. If it fails or times out, the next one starts elsewhere.
struct Attempt<'a> {
    local: Rc<Local>,
    name: &'a str,
    unanswered: Option<SocketAddr>,
}

impl Attempt<'_> {
    fn succeed(mut self) {
        self.unanswered.take();
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if let Some(target) = self.unanswered {
            self.local.blocking.lookups().demote(self.name, target);
        }
    }
}

/// Tries each address of a name. The error is a refusal only if all of them refuse.
async fn connect_to_any(name: &str) -> io::Result<TcpStream> {
    if let Ok(literal) = name.parse() {
        return connect_to(literal).await;
    }
    let (local, mut errors) = (Local::current(), Vec::new());
    for target in local.blocking.lookups().resolve(name).await? {
        let attempt = Attempt { local: local.clone(), name, unanswered: Some(target) };
        match connect_to(target).await {
            Ok(socket) => {
                attempt.succeed();
                return Ok(socket);
            }
            Err(error) => errors.push(error),
        }
    }
    let error = errors.into_iter().min_by_key(|it| it.kind() == io::ErrorKind::ConnectionRefused);
    Err(error.unwrap_or_else(|| io::Error::other("the host has no address")))
}

async fn connect_to(target: SocketAddr) -> io::Result<TcpStream> {
    let socket = Arc::new(sys::start_connect(target)?);
    let socket = TcpStream::from(wait_until(socket, libc::POLLOUT).await?);
    socket.take_error()?.map_or(Ok(()), Err)?;
    socket.set_nonblocking(false)?;
    // A connection to a closed local port can be given that very port as its own.
    if socket.local_addr()? == socket.peer_addr()? {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    Ok(socket)
}

/// Returns the socket once one of the poll `events` has occurred.
async fn wait_until(socket: Arc<OwnedFd>, events: i16) -> io::Result<OwnedFd> {
    Local::current().ring.poll_socket(&socket, events).await.0?;
    Arc::try_unwrap(socket).or_else(|shared| shared.try_clone())
}

impl Accepted {
    /// Waits for the first byte of a connection to the peer listener, and leaves it unread. Returns
    /// whether it is a node's. Neither a Kafka request nor a TLS record starts with that byte.
    ///
    /// # Errors
    /// The connection has ended without a byte.
    pub async fn is_from_node(self) -> io::Result<(Self, bool)> {
        let Self { socket, peer, local } = self;
        let stream = TcpStream::from(wait_until(Arc::new(socket), libc::POLLIN).await?);
        let mut first = [0];
        if stream.peek(&mut first)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok((Self { socket: stream.into(), peer, local }, first[0] == Handshake::None.magic()[0]))
    }

    /// Reads the first bytes of a connection to the peer listener.
    ///
    /// # Errors
    /// `InvalidData` if the other side is not a Millrace node, or the error of the socket.
    pub async fn read_destination(self) -> io::Result<(Incoming, Destination)> {
        let Self { mut socket, peer, local } = self;
        let (mut preamble, mut length) = ([0; 6], 0);
        while length < preamble.len() {
            let mut stream = TcpStream::from(wait_until(Arc::new(socket), libc::POLLIN).await?);
            match stream.read(&mut preamble[length..])? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => length += count,
            }
            socket = stream.into();
        }
        let mut known = [Handshake::None, Handshake::Secure].into_iter();
        let handshake =
            known.find(|it| preamble[..4] == it.magic()).ok_or(io::ErrorKind::InvalidData)?;
        let destination = match u16::from_le_bytes([preamble[4], preamble[5]]) {
            CONTROL => Destination::Control,
            shard => Destination::Shard(shard),
        };
        Ok((Incoming(Self { socket, peer, local }, handshake), destination))
    }
}

impl Link for Stream {
    fn receive(&self) -> LocalFuture<'_, Option<Slice>> {
        Box::pin(async {
            let piece = self.recv().await.ok()??;
            Some(if self.pool_pressure() { Slice::copy_of(&piece) } else { piece })
        })
    }

    fn send<'a>(&'a self, bytes: &'a Chain) -> LocalFuture<'a, io::Result<()>> {
        Box::pin(Stream::send(self, bytes))
    }

    fn close(&self) {
        self.shutdown();
    }

    fn socket(&self) -> Option<&Stream> {
        Some(self)
    }

    fn host_silence(&self) -> Option<std::time::Duration> {
        self.time_since_ack()
    }
}
