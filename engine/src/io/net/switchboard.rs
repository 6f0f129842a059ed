//! Connections of a thread that is no shard and has no tasks: a client that drives its sockets
//! itself, between the records that it makes.
//!
//! Owns a ring, or does without where there is none to be had, as in most containers. Knows nothing
//! of frames. Nothing blocks but [`Switchboard::turn`]. Failure behaviour: what ends a connection,
//! in either direction, is told by [`Switchboard::receive`].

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
        sys,
        uring::Ring,
    },
    limits::{SWITCHBOARD_BUDGET_BYTES, SWITCHBOARD_READ_BYTES},
};

/// Waits at most `timeout` until one of `sockets` has bytes or has ended; says of each whether it
/// has. A signal ends the wait early.
pub fn wait_readable<'s>(
    sockets: impl Iterator<Item = BorrowedFd<'s>>,
    timeout: Duration,
) -> io::Result<Vec<bool>> {
    sys::wait_ready(sockets.map(|socket| (socket, libc::POLLIN)), timeout)
}

/// Connections by a number of the caller's choice; for the thread that made it.
pub struct Switchboard {
    lines: BTreeMap<i32, Line>,
    ring: Option<Rc<Ring>>,
}

struct Line {
    socket: Socket,
    unsent: Chain,
    failure: Option<io::Error>,
}

enum Socket {
    Ring { stream: Rc<Stream>, sending: Option<Sending> },
    Plain(TcpStream),
}

type Sending = Pin<Box<dyn Future<Output = io::Result<()>>>>;

impl Default for Switchboard {
    /// Without connections; on a ring if the kernel grants one.
    fn default() -> Self {
        Self { lines: BTreeMap::new(), ring: Ring::new(Pool::new(SWITCHBOARD_BUDGET_BYTES)).ok() }
    }
}

impl Switchboard {
    /// The kernel's interface that it uses, for reports.
    #[must_use]
    pub fn interface(&self) -> &'static str {
        if self.ring.is_some() { "io_uring" } else { "ppoll" }
    }

    /// Takes a connection over as `line`, in place of any that had the number. Fails when the other
    /// side is gone already.
    pub fn attach(&mut self, line: i32, socket: TcpStream) -> io::Result<()> {
        let socket = match &self.ring {
            Some(ring) => {
                let stream = Rc::new(Stream::receiving_on(ring.clone(), socket.try_into()?));
                Socket::Ring { stream, sending: None }
            }
            None => socket.set_nonblocking(true).map(|()| Socket::Plain(socket))?,
        };
        self.lines.insert(line, Line { socket, unsent: Chain::new(), failure: None });
        Ok(())
    }

    /// Closes a connection; what it had not sent is dropped.
    pub fn detach(&mut self, line: i32) {
        self.lines.remove(&line);
    }

    /// Queues `bytes`, without a copy, for the next turns. The caller bounds how much.
    pub fn send(&mut self, line: i32, bytes: &Chain) {
        if let Some(line) = self.lines.get_mut(&line) {
            bytes.slices().iter().for_each(|slice| line.unsent.push(slice.clone()));
        }
    }

    /// Whether the kernel has taken all that was queued.
    #[must_use]
    pub fn has_sent(&self, line: i32) -> bool {
        self.lines.get(&line).is_some_and(|line| {
            line.unsent.is_empty() && !matches!(line.socket, Socket::Ring { sending: Some(_), .. })
        })
    }

    /// The next bytes that have come, if any. The end of the stream is `UnexpectedEof`.
    pub fn receive(&mut self, line: i32) -> io::Result<Option<Slice>> {
        let line = self.lines.get_mut(&line).ok_or(io::ErrorKind::NotConnected)?;
        match line.socket.receive()? {
            Poll::Ready(None) => Err(io::ErrorKind::UnexpectedEof.into()),
            Poll::Ready(piece) => Ok(piece),
            Poll::Pending => line.failure.take().map_or(Ok(None), Err),
        }
    }

    /// Sends what is queued and waits at most `timeout` until something was sent or has come. Fails
    /// only where the kernel cannot wait at all.
    pub fn turn(&mut self, timeout: Duration) -> io::Result<()> {
        let timeout = if self.send_on() { Duration::ZERO } else { timeout };
        match &self.ring {
            Some(ring) => ring.turn(timeout)?,
            None => drop(sys::wait_ready(self.lines.values().filter_map(Line::awaited), timeout)?),
        }
        self.send_on();
        Ok(())
    }

    /// Lets every line send; whether one has news for the caller.
    fn send_on(&mut self) -> bool {
        let mut has_news = false;
        for line in self.lines.values_mut() {
            has_news |= line.socket.send(&mut line.unsent).unwrap_or_else(|error| {
                line.failure = Some(error);
                true
            });
        }
        has_news
    }
}

impl Drop for Switchboard {
    fn drop(&mut self) {
        self.lines.clear();
        self.ring.iter().for_each(|ring| ring.wind_up());
    }
}

impl Line {
    /// What a socket without a ring waits for.
    fn awaited(&self) -> Option<(BorrowedFd<'_>, i16)> {
        let Socket::Plain(socket) = &self.socket else { return None };
        let room = if self.unsent.is_empty() { 0 } else { libc::POLLOUT };
        Some((socket.as_fd(), libc::POLLIN | room))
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
                let Some(Poll::Ready(sent)) = sending.as_mut().map(look) else { return Ok(false) };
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
            Self::Ring { stream, .. } => look(stream.recv()),
            Self::Plain(socket) => {
                let mut bytes = [0; SWITCHBOARD_READ_BYTES];
                let read = unless_blocked(socket.read(&mut bytes));
                read.map_ok(|count| (count > 0).then(|| Slice::copy_of(&bytes[..count])))
            }
        }
    }
}

/// Nobody is to be woken: all lines are looked at after each turn.
fn look<F: Future>(future: F) -> Poll<F::Output> {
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
        let plain = Switchboard { lines: BTreeMap::new(), ring: None };
        for (mut board, interface) in [(Switchboard::default(), "io_uring"), (plain, "ppoll")] {
            assert_eq!(board.interface(), interface);
            let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
            let socket = TcpStream::connect(listener.local_addr().expect("bound")).expect("there");
            let echo = std::thread::spawn(move || {
                let (other, _) = listener.accept()?;
                io::copy(&mut (&other).take(BYTES as u64), &mut &other)
            });
            board.attach(7, socket).expect("it is open");
            bytes.chunks(9_000).for_each(|piece| board.send(7, &Slice::copy_of(piece).into()));
            assert!(!board.has_sent(7));
            let mut back = Vec::new();
            let end = loop {
                match board.receive(7) {
                    Ok(Some(piece)) => back.extend_from_slice(&piece),
                    Ok(None) => board.turn(Duration::from_secs(60)).expect("it can wait"),
                    Err(error) => break error.kind(),
                }
            };
            assert!(back == bytes && board.has_sent(7), "{interface}: {} bytes", back.len());
            assert_eq!(end, io::ErrorKind::UnexpectedEof);
            echo.join().expect("no panic").expect("it echoed");
        }
    }
}
