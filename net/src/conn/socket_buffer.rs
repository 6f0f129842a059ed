//! Bounds the kernel's receive buffers.
//!
//! The kernel grows the buffer of a fast connection to many MiB. If the broker then stops reading,
//! that memory fills and counts against its cgroup, and the requests in it outlast their timeouts.

use std::{cell::Cell, rc::Rc};

use millrace_engine::io::net::Stream;

use crate::limits::{SOCKET_BUFFER_BYTES_MIN, SOCKET_CHECK_BYTES, SOCKET_QUOTA_DIVISOR};

/// How much the buffers of one shard's connections have grown, and may grow.
pub(super) struct SocketGrowth {
    sum_bytes: Cell<usize>,
    bound_bytes: usize,
}

impl SocketGrowth {
    pub(super) fn new(bound_bytes: usize) -> Rc<Self> {
        Rc::new(Self { sum_bytes: Cell::new(0), bound_bytes })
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
}

impl SocketBuffer {
    pub(super) fn new(shard: Rc<SocketGrowth>) -> Self {
        let (grown_bytes, unchecked_bytes, is_fixed) = Default::default();
        Self { shard, grown_bytes, enough_bytes: Cell::new(usize::MAX), unchecked_bytes, is_fixed }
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

    /// Whether the quota is so low that a connection should not buffer `bytes`.
    pub(super) fn is_quota_below(&self, bytes: usize) -> bool {
        self.enough_bytes.get() < bytes
    }

    fn is_shard_full(&self) -> bool {
        self.shard.sum_bytes.get() >= self.shard.bound_bytes
    }

    fn check(&self, stream: &Stream) {
        self.unchecked_bytes.set(0);
        let bytes = stream.receive_buffer_bytes().max(SOCKET_BUFFER_BYTES_MIN);
        self.set_grown(bytes - SOCKET_BUFFER_BYTES_MIN);
        // One step of growth can double the buffer.
        let must_stay = self.is_shard_full() || self.is_quota_below(2 * bytes);
        match (self.is_fixed.replace(must_stay), must_stay) {
            (false, true) => stream.fix_receive_buffer(SOCKET_BUFFER_BYTES_MIN),
            (true, false) => stream.let_receive_buffer_grow(),
            _ => {}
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
