//! One connection on the shard that owns it.
//!
//! Receiving is a multishot operation that fills lent buffers while the owner reads behind it; it
//! stops when the owner falls too far behind, and starts again when half of that is read. What an
//! owner that cannot go on takes out of the buffers still counts as unread. An owner that is
//! short of memory stops that operation, and reads chosen amounts into its own buffers. Sending
//! takes a chain and is done when the kernel has all of it.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    future::poll_fn,
    io,
    net::SocketAddr,
    os::fd::{AsFd, BorrowedFd, OwnedFd},
    rc::Rc,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use super::{
    Accepted,
    splice::{self, Piece},
};
use crate::{
    io::{
        buf::{Chain, Slice, TailBuf},
        local::Local,
        ring::{Key, Ring, Sink},
        sys,
    },
    limits::{
        RECEIVE_BUFFER_BYTES, RECEIVE_BUFFERS_PER_CONNECTION, RECEIVED_PIECES_PER_CONNECTION,
    },
};

/// Unread bytes beyond which receiving stops.
const UNREAD_BYTES_MAX: usize = RECEIVE_BUFFERS_PER_CONNECTION * RECEIVE_BUFFER_BYTES;

/// An open connection; belongs to the shard it was attached on. Dropping it closes it.
pub struct Stream {
    socket: Rc<Socket>,
}

impl Stream {
    /// Takes a connection over to the calling shard. Panics off a shard's thread.
    #[must_use]
    pub fn attach(accepted: Accepted) -> Self {
        Self::on(Local::current().ring.clone(), accepted)
    }

    /// Takes a connection over to a ring that is no shard's, whose next wait ends when bytes come.
    pub(super) fn receiving_on(ring: Rc<Ring>, accepted: Accepted) -> Self {
        let stream = Self::on(ring, accepted);
        stream.socket.arm(&mut stream.socket.receive.borrow_mut());
        stream
    }

    fn on(ring: Rc<Ring>, accepted: Accepted) -> Self {
        let Accepted { socket, peer, local } = accepted;
        let (fd, (receive, is_nonblocking)) = (Arc::new(socket), Default::default());
        Self { socket: Rc::new(Socket { fd, ring, receive, is_nonblocking, peer, local }) }
    }

    /// The next received bytes, as they came; `None` when the other side has sent its last.
    /// Dropping the future loses nothing. One task receives at a time.
    pub async fn recv(&self) -> io::Result<Option<Slice>> {
        poll_fn(|cx| self.socket.poll_receive(cx)).await
    }

    /// What was received and not read yet, for an owner that cannot go on but lets go of the shared
    /// receive buffers. It keeps counting as unread until the next [`Stream::recv`], so that the
    /// other side can send no more than if it had stayed there.
    pub fn take_unread(&self) -> impl Iterator<Item = Slice> + use<> {
        self.socket.receive.borrow_mut().take_unread().into_iter()
    }

    /// Whether [`Stream::take_unread`] would find any.
    #[must_use]
    pub fn has_unread(&self) -> bool {
        !self.socket.receive.borrow().pieces.is_empty()
    }

    /// Completes when [`Stream::take_unread`] would find any. It is for the task that receives.
    pub async fn until_unread(&self) {
        self.socket.until(|receive| !receive.pieces.is_empty()).await;
    }

    /// Leaves further bytes in the socket until the next [`Stream::recv`]. Those that are on their
    /// way still arrive. Returns whether it was reading ahead.
    pub fn stop_reading_ahead(&self) -> bool {
        let mut receive = self.socket.receive.borrow_mut();
        let was_stopped = std::mem::replace(&mut receive.is_stopped, true);
        self.socket.steer(&mut receive);
        !was_stopped
    }

    /// Stops reading ahead, and returns the next bytes that were read ahead. After the last of
    /// them, it returns `None` once [`Stream::try_recv`] may find something.
    pub async fn drain(&self) -> io::Result<Option<Slice>> {
        self.stop_reading_ahead();
        self.socket.until(|it| !it.pieces.is_empty() || it.mode == Mode::Idle).await;
        let piece = self.socket.receive.borrow_mut().read();
        if piece.is_none() {
            self.socket.ring.poll_socket(&self.socket.fd, libc::POLLIN).await.0?;
        }
        Ok(piece)
    }

    /// Appends up to `length` bytes to `buffer` without waiting. 0 is the end of the stream. Panics
    /// unless [`Stream::drain`] has returned `None` since the last [`Stream::recv`].
    pub fn try_recv(&self, buffer: &mut TailBuf, length: usize) -> io::Result<usize> {
        let receive = self.socket.receive.borrow();
        assert!(receive.mode == Mode::Idle && receive.pieces.is_empty(), "bytes keep their order");
        sys::receive_at_most(self.descriptor(), buffer, length, libc::MSG_DONTWAIT)
    }

    /// Stops reading ahead. Completes when [`Stream::take_unread`] has all received bytes.
    pub async fn stop_receiving(&self) {
        self.stop_reading_ahead();
        self.socket.until(|it| it.mode == Mode::Idle).await;
    }

    /// The connection for another shard. This stream must then be dropped, which leaves it open.
    /// Panics unless it has stopped receiving and has no unread bytes.
    ///
    /// # Errors
    /// The process has no free descriptor. This stream is then still usable.
    pub fn duplicate(&self) -> io::Result<Accepted> {
        let receive = self.socket.receive.borrow();
        assert!(receive.mode == Mode::Idle && receive.pieces.is_empty(), "no byte stays behind");
        Ok(Accepted { socket: self.socket.fd.try_clone()?, peer: self.peer(), local: self.local() })
    }

    pub(super) fn descriptor(&self) -> BorrowedFd<'_> {
        self.socket.fd.as_fd()
    }

    /// Sends all of `bytes`; done when the kernel has them. One task sends at a time.
    ///
    /// A dropped future may have sent a part, so the stream is then good for closing only.
    pub async fn send(&self, bytes: &Chain) -> io::Result<()> {
        let mut sent = 0;
        while sent < bytes.len() {
            let spliced = match Piece::of(bytes, sent) {
                // Boxed, so that the future of a small response stays small.
                Some(piece) => Box::pin(self.splice(piece)).await,
                None => None,
            };
            let result = match spliced {
                Some(result) => result,
                None => self.socket.ring.send(&self.socket.fd, bytes.slices(), sent).await.0,
            };
            match result {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => sent += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        splice::count_sent(bytes);
        Ok(())
    }

    /// See [`Piece::send`]. Waiting for the socket first also lets other tasks run between pieces.
    async fn splice(&self, piece: Piece) -> Option<io::Result<usize>> {
        let Socket { fd, ring, is_nonblocking, .. } = &*self.socket;
        if !is_nonblocking.get() {
            // The ring's own operations on a socket ignore this flag.
            sys::set_nonblocking(fd.as_fd()).ok()?;
            is_nonblocking.set(true);
        }
        ring.poll_socket(fd, libc::POLLOUT).await.0.ok()?;
        // After a spurious wake-up, a copying send does the waiting.
        let would_block = |error: &io::Error| error.kind() == io::ErrorKind::WouldBlock;
        piece.send(fd.as_fd()).filter(|sent| !sent.as_ref().is_err_and(would_block))
    }

    /// Sends the last bytes of the connection if the socket has room for them. It never waits. No
    /// other send may be unfinished.
    pub fn send_last(&self, bytes: &[u8]) {
        let _closes_anyway = sys::send_now(self.descriptor(), bytes);
    }

    /// Ends both directions: a pending or later [`Stream::recv`] reports the end once what had
    /// arrived is read, and the other side is told.
    pub fn shutdown(&self) {
        // Fails only when the connection is down already.
        sys::shutdown(self.socket.fd.as_fd(), libc::SHUT_RDWR).ok();
    }

    /// Whether the connection is over in both directions, as after a reset, so that no answer can
    /// be sent any more; seen without receiving. When the other side has only sent its last, it is
    /// not.
    #[must_use]
    pub fn is_reset(&self) -> bool {
        // Without an answer there is no reason to end anything.
        sys::is_hung_up(self.socket.fd.as_fd()).unwrap_or(false)
    }

    /// Tells the other side that nothing more will be sent; receiving goes on.
    #[cfg(test)]
    pub(crate) fn shutdown_send(&self) {
        // Fails only when the connection is down already.
        sys::shutdown(self.socket.fd.as_fd(), libc::SHUT_WR).ok();
    }

    /// The time since a TCP acknowledgement last arrived.
    pub(super) fn time_since_ack(&self) -> Option<std::time::Duration> {
        sys::time_since_ack(self.socket.fd.as_fd()).ok()
    }

    /// Whether this shard is short of receive buffers: who holds a part of a frame should copy it
    /// to a small buffer and drop the received slices, so that others can receive.
    #[must_use]
    pub fn pool_pressure(&self) -> bool {
        self.socket.ring.is_short_of_buffers()
    }

    /// Address of the other side.
    #[must_use]
    pub fn peer(&self) -> SocketAddr {
        self.socket.peer
    }

    /// Address of this side.
    pub(crate) fn local(&self) -> SocketAddr {
        self.socket.local
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.socket.close();
    }
}

/// The descriptor and what was received; lives on while the kernel uses it.
struct Socket {
    fd: Arc<OwnedFd>,
    ring: Rc<Ring>,
    receive: RefCell<Receive>,
    is_nonblocking: Cell<bool>,
    peer: SocketAddr,
    local: SocketAddr,
}

#[derive(Default)]
struct Receive {
    pieces: VecDeque<Slice>,
    /// Bytes of those pieces and of those that were taken unread.
    unread_bytes: usize,
    /// Pieces and bytes that were taken unread.
    taken_unread: (usize, usize),
    mode: Mode,
    end: Option<End>,
    waker: Option<Waker>,
    closed: bool,
    /// See [`Stream::stop_reading_ahead`].
    is_stopped: bool,
}

/// What the receive operation is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Mode {
    #[default]
    Idle,
    Armed(Key),
    /// Cancelled, its last completion still to come.
    Stopping,
    /// Out of buffers, parked with the ring.
    Starved,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Finished,
    Failed(i32),
}

impl Receive {
    fn is_over(&self, share: usize) -> bool {
        self.is_stopped
            || self.unread_bytes >= UNREAD_BYTES_MAX / share
            || self.pieces.len() + self.taken_unread.0 >= RECEIVED_PIECES_PER_CONNECTION / share
    }

    fn take_unread(&mut self) -> VecDeque<Slice> {
        let taken = std::mem::take(&mut self.pieces);
        self.taken_unread.0 += taken.len();
        self.taken_unread.1 += taken.iter().map(|piece| piece.len()).sum::<usize>();
        taken
    }

    /// The next piece; the owner goes on, so what it had taken unread counts no more.
    fn read(&mut self) -> Option<Slice> {
        let (_, taken_bytes) = std::mem::take(&mut self.taken_unread);
        let piece = self.pieces.pop_front();
        self.unread_bytes -= taken_bytes + piece.as_ref().map_or(0, |piece| piece.len());
        piece
    }
}

impl Socket {
    fn poll_receive(self: &Rc<Self>, cx: &mut Context<'_>) -> Poll<io::Result<Option<Slice>>> {
        let mut receive = self.receive.borrow_mut();
        let piece = receive.read();
        receive.is_stopped = false;
        if receive.mode == Mode::Idle && receive.end.is_none() && !receive.is_over(2) {
            self.arm(&mut receive);
        }
        if piece.is_some() {
            return Poll::Ready(Ok(piece));
        }
        match receive.end {
            Some(End::Finished) => Poll::Ready(Ok(None)),
            Some(End::Failed(code)) => Poll::Ready(Err(io::Error::from_raw_os_error(code))),
            None => {
                receive.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    async fn until(&self, holds: impl Fn(&Receive) -> bool) {
        poll_fn(|cx| {
            let mut receive = self.receive.borrow_mut();
            if holds(&receive) {
                return Poll::Ready(());
            }
            receive.waker = Some(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }

    fn arm(self: &Rc<Self>, receive: &mut Receive) {
        receive.mode = Mode::Armed(self.ring.receive_many(&self.fd, self.clone()));
    }

    fn close(&self) {
        let mut receive = self.receive.borrow_mut();
        receive.closed = true;
        receive.pieces.clear();
        receive.taken_unread = (0, 0);
        receive.unread_bytes = 0;
        let mode = receive.mode;
        drop(receive);
        if mode != Mode::Idle {
            // The descriptor outlives this call, but the other side is told now.
            sys::shutdown(self.fd.as_fd(), libc::SHUT_RDWR).ok();
        }
        if let Mode::Armed(key) = mode {
            self.ring.cancel(key);
        }
    }
}

impl Sink for Socket {
    fn complete(self: Rc<Self>, result: i32, piece: Option<Slice>, more: bool) {
        let mut receive = self.receive.borrow_mut();
        if !more {
            receive.mode = Mode::Idle;
        }
        if self.ring.is_closed() && !std::mem::replace(&mut receive.closed, true) {
            // The stream has outlived its task, and may never be dropped. The other side is told.
            sys::shutdown(self.fd.as_fd(), libc::SHUT_RDWR).ok();
        }
        if receive.closed {
            return;
        }
        if let Some(piece) = piece {
            receive.unread_bytes += piece.len();
            receive.pieces.push_back(piece);
        }
        match result {
            0 => receive.end = Some(End::Finished),
            1.. => {}
            code if code == -libc::ECANCELED => {}
            // A reader that is behind gets no turn at the buffers: reading starts it again.
            code if code == -libc::ENOBUFS && receive.is_over(2) => {}
            code if code == -libc::ENOBUFS => {
                receive.mode = Mode::Starved;
                self.ring.starve(self.clone());
            }
            code => receive.end = Some(End::Failed(-code)),
        }
        self.steer(&mut receive);
        if let Some(waker) = receive.waker.take() {
            waker.wake();
        }
    }

    fn resume(self: Rc<Self>) {
        let mut receive = self.receive.borrow_mut();
        if receive.mode == Mode::Starved {
            receive.mode = Mode::Idle;
            if !receive.closed {
                self.arm(&mut receive);
            }
        }
    }
}

impl Socket {
    /// Stops receiving when the reader is behind, goes on when the kernel stopped without need.
    fn steer(self: &Rc<Self>, receive: &mut Receive) {
        match receive.mode {
            Mode::Armed(key) if receive.is_over(1) => {
                receive.mode = Mode::Stopping;
                self.ring.cancel(key);
            }
            Mode::Starved if receive.is_stopped => receive.mode = Mode::Idle,
            Mode::Idle if receive.end.is_none() && !receive.is_over(2) => self.arm(receive),
            _ => {}
        }
    }
}
