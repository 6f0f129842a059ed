//! Takes bytes from a connection's socket: all that arrive, or only those that it has memory for.

use std::{future::poll_fn, io, rc::Rc, task::Poll};

use millrace_engine::{
    io::{
        Clock,
        buf::{Slice, TailBuf},
        race,
    },
    limits::{RECEIVE_BUFFER_BYTES, RECEIVE_BUFFERS_PER_CONNECTION},
};

use super::{Shared, budget::Class, frames::Frames, wait::pause_reading};
use crate::{limits, recorder::Bottleneck, security::tls::Transport};

/// Adds the next bytes to `frames`; `None` at the end of the connection, however it ends. Waits on
/// no timer of its own: `sweep` nudges a connection that idles or stalls.
pub(super) async fn receive(shared: &Rc<Shared>, frames: &mut Frames) -> Option<()> {
    let before_bytes = frames.held_bytes();
    while frames.held_bytes() == before_bytes {
        shared.begun(frames.held_bytes());
        let has_ended = shared.tls.get().is_some_and(Transport::has_ended);
        if has_ended || shared.closing.get() || shared.broker.shard.is_stopping() {
            return None;
        }
        if shared.stream.pool_pressure() || shared.nudge.is_fired() || frames.is_scattered() {
            frames.settle();
        }
        shared.nudge.rearm();
        if shared.is_metered() {
            Box::pin(receive_metered(shared, frames)).await?;
        } else if let Some(received) = race(shared.stream.recv(), shared.nudge.wait()).await {
            shared.received(received.ok()??, frames);
        }
    }
    Some(())
}

/// Takes one step without reading ahead: it reads a part of the current request, or reserves it.
async fn receive_metered(shared: &Rc<Shared>, frames: &mut Frames) -> Option<()> {
    frames.settle();
    let Some(drained) = race(shared.stream.drain(), shared.nudge.wait()).await else {
        return Some(());
    };
    if let Some(slice) = drained.ok()? {
        shared.received(slice, frames);
        return Some(());
    }
    // A login has a budget of its own, and its bytes need not be requests.
    let is_logged_in = shared.ticket.borrow().is_none();
    let partial = frames.partial().filter(|_| is_logged_in);
    if let Some((kind, bytes)) = partial
        && let Some(class) = Class::of(kind, bytes)
        && shared.connections.budget.is_overloaded()
        && shared.reservation.borrow().is_none()
    {
        reserve(shared, frames, class, bytes).await;
        return Some(());
    }
    let missing = partial.map(|(_, bytes)| bytes - frames.held_bytes());
    let length =
        missing.unwrap_or(limits::UNRESERVED_REQUEST_BYTES).min(limits::METERED_READ_BYTES);
    let received = if is_logged_in && shared.tls.get().is_none() {
        let receive = |buffer: &mut TailBuf| shared.stream.try_recv(buffer, length);
        frames.fill(length, receive).inspect(|count| shared.heard(*count))
    } else {
        // The ciphertext of the missing bytes is longer, so the whole buffer may be filled.
        let mut buffer = TailBuf::unpooled(length);
        let received = shared.stream.try_recv(&mut buffer, usize::MAX);
        if !buffer.is_empty() {
            shared.received(buffer.freeze(), frames);
        }
        received
    };
    match received {
        Ok(count) => (count > 0).then_some(()),
        Err(error) => (error.kind() == io::ErrorKind::WouldBlock).then_some(()),
    }
}

/// Waits for the memory of a request, for as long as it needs a reservation.
async fn reserve(shared: &Rc<Shared>, frames: &mut Frames, class: Class, bytes: usize) {
    let (budget, shard) = (&shared.connections.budget, &shared.broker.shard);
    let since_ns = shard.env().monotonic_ns();
    // Each of these changes nudges the reader, which polls this again.
    let is_needed = || budget.is_overloaded() && !shared.closing.get() && !shard.is_stopping();
    let needless = poll_fn(|_| if is_needed() { Poll::Pending } else { Poll::Ready(()) });
    let turn = race(budget.reserve(class, bytes), needless);
    shared.reservation.replace(pause_reading(shared, frames, turn).await);
    let waited_ns = shard.env().monotonic_ns() - since_ns;
    shared.broker.recorder.waited(Bottleneck::Memory, waited_ns);
    shared.probe.note_wait(waited_ns, limits::PROBE_AFTER_WAIT);
}

impl Shared {
    /// Whether bytes stay in the socket until their request has its turn.
    pub(super) fn is_metered(&self) -> bool {
        let read_ahead_bytes = RECEIVE_BUFFERS_PER_CONNECTION * RECEIVE_BUFFER_BYTES;
        self.connections.budget.is_overloaded()
            || self.producer.is_held_back()
            || self.socket_buffer.is_quota_below(read_ahead_bytes)
    }

    /// Counts received bytes, and adds them to `frames`.
    pub(super) fn received(&self, slice: Slice, frames: &mut Frames) {
        self.heard(slice.len());
        if let Some(ticket) = &*self.ticket.borrow() {
            ticket.received(slice.len());
        }
        self.decrypt(slice, frames);
    }

    /// Adds the contents of `slice` to `frames`. An invalid TLS record ends the connection.
    pub(super) fn decrypt(&self, slice: Slice, frames: &mut Frames) {
        match self.tls.get().map(|tls| tls.decrypt(&slice)) {
            None => frames.push(slice),
            Some(Ok(plain)) => plain.slices().iter().for_each(|it| frames.push(it.clone())),
            Some(Err(cause)) => self.end_for_tls(&cause),
        }
    }

    fn heard(&self, bytes: usize) {
        let now_ns = self.broker.shard.env().monotonic_ns();
        self.heard_ns.set(now_ns);
        self.request_rate.received(bytes, now_ns);
        self.socket_buffer.received(&self.stream, bytes);
    }
}
