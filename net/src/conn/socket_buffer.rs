//! Bounds the kernel's receive buffers.
//!
//! The kernel grows the buffer of a fast connection to many MiB. If the broker then stops reading,
//! that memory fills and counts against its cgroup, and the requests in it outlast their timeouts.
//!
//! `socket.receive.buffer.bytes` obeys the same bound: a connection starts small, and gets that
//! size once it is busy.

use std::{cell::Cell, rc::Rc};

use millrace_engine::{
    config::BrokerConfig,
    io::net::{BufferKind, Stream},
};

use crate::limits::{
    HELD_BACK_BUFFER_BYTES, SOCKET_BUFFER_BYTES_MIN, SOCKET_CHECK_BYTES, SOCKET_QUOTA_DIVISOR,
};

/// How much the buffers of one shard's connections have grown, and may grow.
pub(super) struct SocketGrowth {
    sum_bytes: Cell<usize>,
    bound_bytes: usize,
    /// `socket.receive.buffer.bytes`, as far as the kernel allows it.
    chosen_bytes: Option<usize>,
}

impl SocketGrowth {
    pub(super) fn new(bound_bytes: usize, config: &BrokerConfig) -> Rc<Self> {
        let wanted = config.socket_buffers().receive_bytes;
        let chosen_bytes = wanted.and_then(|bytes| BufferKind::Receive.for_setting(bytes));
        Rc::new(Self { sum_bytes: Cell::new(0), bound_bytes, chosen_bytes })
    }
}

/// The receive buffer of one connection.
pub(super) struct SocketBuffer {
    shard: Rc<SocketGrowth>,
    grown_bytes: Cell<usize>,
    /// The size that is enough for the producer's quota.
    enough_bytes: Cell<usize>,
    unchecked_bytes: Cell<usize>,
    is_fixed: Cell<bool>,
    is_held_back: Cell<bool>,
}

impl SocketBuffer {
    pub(super) fn new(shard: Rc<SocketGrowth>) -> Self {
        let (grown_bytes, unchecked_bytes, is_fixed, is_held_back) = Default::default();
        Self {
            shard,
            grown_bytes,
            enough_bytes: Cell::new(usize::MAX),
            unchecked_bytes,
            is_fixed,
            is_held_back,
        }
    }

    /// Sizes the buffer of a new connection.
    pub(super) fn start(&self, stream: &Stream) {
        if let Some(bytes) = self.shard.chosen_bytes {
            stream.set_buffer(BufferKind::Receive, bytes.min(SOCKET_BUFFER_BYTES_MIN / 2));
        }
    }

    /// Lifts this shard's limits from a connection that moves.
    pub(super) fn release(&self, stream: &Stream) {
        if self.is_held_back.get() {
            self.hold_back(stream, None);
        }
        if self.is_fixed.get() && self.shard.chosen_bytes.is_none() {
            stream.let_receive_buffer_grow();
        }
    }

    /// Counts the buffer of a connection that has moved here.
    pub(super) fn resume(&self, stream: &Stream) {
        self.set_grown(stream.receive_buffer_bytes().saturating_sub(SOCKET_BUFFER_BYTES_MIN));
    }

    /// Checks the buffer now and then, because reading makes it grow.
    pub(super) fn received(&self, stream: &Stream, bytes: usize) {
        self.unchecked_bytes.update(|unchecked| unchecked + bytes);
        if self.unchecked_bytes.get() >= SOCKET_CHECK_BYTES
            || (self.is_shard_full() && !self.is_fixed.get())
        {
            self.check(stream);
        }
    }

    /// Sets the most that the producer's quota allows at once.
    pub(super) fn set_quota(&self, stream: &Stream, burst_bytes: Option<usize>) {
        let enough_bytes = burst_bytes.map_or(usize::MAX, |bytes| bytes / SOCKET_QUOTA_DIVISOR);
        if self.enough_bytes.replace(enough_bytes) != enough_bytes {
            self.check(stream);
        }
    }

    /// Lets the socket take only about as many `bytes` as its producer has in flight, which is what
    /// the broker stores for it in a short time. `None` ends that.
    pub(super) fn hold_back(&self, stream: &Stream, bytes: Option<usize>) {
        if self.is_held_back.replace(bytes.is_some()) != bytes.is_some() {
            self.check(stream);
        }
        let wanted = bytes.map_or(usize::MAX, |bytes| bytes.max(SOCKET_BUFFER_BYTES_MIN));
        stream.limit_receive_window(wanted.min(SOCKET_BUFFER_BYTES_MIN + self.grown_bytes.get()));
    }

    /// Whether the quota is so low that a connection should not buffer `bytes`.
    pub(super) fn is_quota_below(&self, bytes: usize) -> bool {
        self.enough_bytes.get() < bytes
    }

    fn is_shard_full(&self) -> bool {
        self.shard.sum_bytes.get() >= self.shard.bound_bytes
    }

    fn check(&self, stream: &Stream) {
        self.unchecked_bytes.set(0);
        if let Some(bytes) = self.shard.chosen_bytes {
            return self.grow_towards(stream, bytes);
        }
        let bytes = stream.receive_buffer_bytes().max(SOCKET_BUFFER_BYTES_MIN);
        self.set_grown(bytes - SOCKET_BUFFER_BYTES_MIN);
        // A limit on the window is better, because the kernel may never grow a buffer again that
        // was full while it was fixed.
        let is_enough = self.is_held_back.get()
            && bytes >= HELD_BACK_BUFFER_BYTES
            && !Stream::can_limit_receive_window();
        // One step of growth can double the buffer.
        let must_stay = is_enough || self.is_shard_full() || self.is_quota_below(2 * bytes);
        match (self.is_fixed.replace(must_stay), must_stay) {
            (false, true) => stream.fix_receive_buffer(SOCKET_BUFFER_BYTES_MIN),
            (true, false) => stream.let_receive_buffer_grow(),
            _ => {}
        }
    }

    fn grow_towards(&self, stream: &Stream, chosen_bytes: usize) {
        self.is_fixed.set(true);
        let current = SOCKET_BUFFER_BYTES_MIN + self.grown_bytes.get();
        let spare = self.shard.bound_bytes.saturating_sub(self.shard.sum_bytes.get());
        // The kernel doubles a size that is set.
        let bytes = (2 * chosen_bytes).min(current + spare).min(self.enough_bytes.get());
        if bytes > current {
            stream.set_buffer(BufferKind::Receive, bytes / 2);
            self.set_grown(bytes - SOCKET_BUFFER_BYTES_MIN);
        }
    }

    fn set_grown(&self, bytes: usize) {
        self.shard.sum_bytes.update(|sum| sum - self.grown_bytes.replace(bytes) + bytes);
    }
}

impl Drop for SocketBuffer {
    fn drop(&mut self) {
        self.set_grown(0);
    }
}
