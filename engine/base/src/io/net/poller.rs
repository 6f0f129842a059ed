//! Polls the connections of a client thread that has no shard and no async tasks.
//!
//! The poller uses io_uring, or ppoll if io_uring is unavailable, as in most containers. It moves
//! bytes and knows nothing of frames. Only [`Poller::poll`] blocks. [`Poller::receive`] reports
//! every connection failure, including that of a send.

use std::{
    collections::BTreeMap,
    io::{self, IoSlice, Read, Write},
    net::TcpStream,
    os::fd::{AsFd, BorrowedFd},
    pin::{Pin, pin},
    rc::Rc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use super::Stream;
use crate::{
    io::{
        buf::{Chain, Pool, Slice},
        ring::Ring,
        sys,
    },
    limits::{POLLER_BUDGET_BYTES, POLLER_READ_BYTES},
};

/// Waits at most `timeout` until one of `sockets` has bytes or has ended; says of each whether it
/// has. A signal ends the wait early.
pub fn wait_readable<'s>(
    sockets: impl Iterator<Item = BorrowedFd<'s>>,
    timeout: Duration,
) -> io::Result<Vec<bool>> {
    sys::wait_ready(sockets.map(|socket| (socket, libc::POLLIN)), timeout)
}

/// Connections under IDs that the caller chooses. Only the thread that created it can use it.
pub struct Poller {
    connections: BTreeMap<i32, Connection>,
    ring: Option<Rc<Ring>>,
}

struct Connection {
    socket: Socket,
    unsent: Chain,
    failure: Option<io::Error>,
}

enum Socket {
    Ring { stream: Rc<Stream>, sending: Option<Sending> },
    Plain(TcpStream),
}

type Sending = Pin<Box<dyn Future<Output = io::Result<()>>>>;

impl Default for Poller {
    /// Without connections; on a ring if the kernel grants one.
    fn default() -> Self {
        Self {
            connections: BTreeMap::new(),
            ring: Ring::on_io_uring(Pool::new(POLLER_BUDGET_BYTES)).ok(),
        }
    }
}

impl Poller {
    /// The kernel's interface that it uses, for reports.
    #[must_use]
    pub fn interface(&self) -> &'static str {
        if self.ring.is_some() { "io_uring" } else { "ppoll" }
    }

    /// Adds a connection, replacing any with the same `id`. Fails if the peer has already gone.
    pub fn attach(&mut self, id: i32, socket: TcpStream) -> io::Result<()> {
        let socket = match &self.ring {
            Some(ring) => {
                let stream = Rc::new(Stream::receiving_on(ring.clone(), socket.try_into()?));
                Socket::Ring { stream, sending: None }
            }
            None => socket.set_nonblocking(true).map(|()| Socket::Plain(socket))?,
        };
        self.connections.insert(id, Connection { socket, unsent: Chain::new(), failure: None });
        Ok(())
    }

    /// Closes a connection; what it had not sent is dropped.
    pub fn detach(&mut self, id: i32) {
        self.connections.remove(&id);
    }

    /// Queues `bytes`, without a copy, for the next polls. The caller bounds how much.
    pub fn send(&mut self, id: i32, bytes: &Chain) {
        if let Some(connection) = self.connections.get_mut(&id) {
            bytes.slices().iter().for_each(|slice| connection.unsent.push(slice.clone()));
        }
    }

    /// Whether the kernel has taken all that was queued.
    #[must_use]
    pub fn has_sent(&self, id: i32) -> bool {
        self.connections.get(&id).is_some_and(|connection| {
            connection.unsent.is_empty()
                && !matches!(connection.socket, Socket::Ring { sending: Some(_), .. })
        })
    }

    /// The next bytes that have come, if any. The end of the stream is `UnexpectedEof`.
    pub fn receive(&mut self, id: i32) -> io::Result<Option<Slice>> {
        let connection = self.connections.get_mut(&id).ok_or(io::ErrorKind::NotConnected)?;
        match connection.socket.receive()? {
            Poll::Ready(None) => Err(io::ErrorKind::UnexpectedEof.into()),
            Poll::Ready(piece) => Ok(piece),
            Poll::Pending => connection.failure.take().map_or(Ok(None), Err),
        }
    }

    /// Sends what is queued and waits at most `timeout` until something was sent or has come. Fails
    /// only where the kernel cannot wait at all.
    pub fn poll(&mut self, timeout: Duration) -> io::Result<()> {
        let timeout = if self.send_queued() { Duration::ZERO } else { timeout };
        match &self.ring {
            Some(ring) => ring.poll(timeout)?,
            None => drop(sys::wait_ready(
                self.connections.values().filter_map(Connection::awaited),
                timeout,
            )?),
        }
        self.send_queued();
        Ok(())
    }

    /// Lets every connection send; whether one has news for the caller.
    fn send_queued(&mut self) -> bool {
        let mut has_news = false;
        for connection in self.connections.values_mut() {
            has_news |= connection.socket.send(&mut connection.unsent).unwrap_or_else(|error| {
                connection.failure = Some(error);
                true
            });
        }
        has_news
    }
}

impl Drop for Poller {
    fn drop(&mut self) {
        self.connections.clear();
        self.ring.iter().for_each(|ring| ring.cancel_and_drain());
    }
}

impl Connection {
    /// What a socket without a ring waits for.
    fn awaited(&self) -> Option<(BorrowedFd<'_>, i16)> {
        let Socket::Plain(socket) = &self.socket else { return None };
        let writable = if self.unsent.is_empty() { 0 } else { libc::POLLOUT };
        Some((socket.as_fd(), libc::POLLIN | writable))
    }
}

impl Socket {
    /// Takes what it can of `unsent`; whether the kernel has more than before.
    fn send(&mut self, unsent: &mut Chain) -> io::Result<bool> {
        match self {
            Self::Ring { stream, sending } => {
                if sending.is_none() && !unsent.is_empty() {
                    let (stream, bytes) = (stream.clone(), std::mem::take(unsent));
                    *sending = Some(Box::pin(async move { stream.send(&bytes).await }));
                }
                let Some(Poll::Ready(sent)) = sending.as_mut().map(poll_once) else {
                    return Ok(false);
                };
                *sending = None;
                sent.map(|()| true)
            }
            Self::Plain(_) if unsent.is_empty() => Ok(false),
            Self::Plain(socket) => {
                let pieces: Vec<_> = unsent.slices().iter().map(|it| IoSlice::new(it)).collect();
                let sent = unless_blocked(socket.write_vectored(&pieces))?;
                Ok(sent.map(|count| *unsent = unsent.sub(count..unsent.len())).is_ready())
            }
        }
    }

    /// As [`Stream::recv`].
    fn receive(&mut self) -> Poll<io::Result<Option<Slice>>> {
        match self {
            Self::Ring { stream, .. } => poll_once(stream.recv()),
            Self::Plain(socket) => {
                let mut bytes = [0; POLLER_READ_BYTES];
                let read = unless_blocked(socket.read(&mut bytes));
                read.map_ok(|count| (count > 0).then(|| Slice::copy_of(&bytes[..count])))
            }
        }
    }
}

/// Nobody is to be woken: all connections are checked after each poll.
fn poll_once<F: Future>(future: F) -> Poll<F::Output> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

fn unless_blocked(result: io::Result<usize>) -> Poll<io::Result<usize>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
        result => Poll::Ready(result),
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the other side is a plain thread")]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// More than sockets and receive buffers hold, so that sends fall short and wait.
    const BYTES: usize = 24 << 20;

    #[test]
    fn all_comes_back_from_an_echo_in_order_and_then_its_end_with_and_without_a_ring() {
        let bytes: Vec<u8> = (0..=250).cycle().take(BYTES).collect();
        let plain = Poller { connections: BTreeMap::new(), ring: None };
        for (mut poller, interface) in [(Poller::default(), "io_uring"), (plain, "ppoll")] {
            assert_eq!(poller.interface(), interface);
            let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
            let socket = TcpStream::connect(listener.local_addr().expect("bound")).expect("there");
            let echo = std::thread::spawn(move || {
                let (other, _) = listener.accept()?;
                io::copy(&mut (&other).take(BYTES as u64), &mut &other)
            });
            poller.attach(7, socket).expect("it is open");
            bytes.chunks(9_000).for_each(|piece| poller.send(7, &Slice::copy_of(piece).into()));
            assert!(!poller.has_sent(7));
            let mut back = Vec::new();
            let end = loop {
                match poller.receive(7) {
                    Ok(Some(piece)) => back.extend_from_slice(&piece),
                    Ok(None) => poller.poll(Duration::from_secs(60)).expect("it can wait"),
                    Err(error) => break error.kind(),
                }
            };
            assert!(back == bytes && poller.has_sent(7), "{interface}: {} bytes", back.len());
            assert_eq!(end, io::ErrorKind::UnexpectedEof);
            echo.join().expect("no panic").expect("it echoed");
        }
    }
}
