//! A shard's memory for requests, from their first byte until they have reached their partitions.
//!
//! While there is plenty, connections read freely and only count the bytes that have arrived, so a
//! declared size costs nothing. Beyond half of the budget, the shard is overloaded. A connection
//! then reserves a request's size before it reads it, and waits for its turn without reading.
//!
//! Reservations do not depend on the bytes that were read freely, so partial requests cannot
//! deadlock.

use std::{cell::Cell, time::Duration};

use millrace_engine::{
    io::runtime::MemoryScale,
    shard::semaphore::{Permit, Semaphore},
};

use crate::{handler::Kind, limits};

/// Requests wait only for others of their class, so slow senders of large requests hold up no
/// smaller ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    SmallProduce,
    Produce,
    HugeProduce,
    Other,
}

impl Class {
    pub(super) const ALL: [Self; 4] =
        [Self::SmallProduce, Self::Produce, Self::HugeProduce, Self::Other];

    /// `None` for a request that needs no reservation.
    pub(super) fn of(kind: Kind, bytes: usize) -> Option<Self> {
        match kind {
            _ if bytes <= limits::UNRESERVED_REQUEST_BYTES => None,
            Kind::Produce if bytes > limits::HUGE_REQUEST_BYTES => Some(Self::HugeProduce),
            Kind::Produce if bytes <= limits::SMALL_PRODUCE_BYTES => Some(Self::SmallProduce),
            Kind::Produce => Some(Self::Produce),
            Kind::Fetch | Kind::Member | Kind::Plain => Some(Self::Other),
        }
    }
}

/// The memory of one request, until this is dropped.
pub(super) struct Reservation {
    class: Class,
    bytes: usize,
    _permit: Permit,
}

impl Reservation {
    /// What it takes from requests of `class`.
    pub(super) fn bytes_of(&self, class: Class) -> usize {
        if self.class == class { self.bytes } else { 0 }
    }
}

pub(super) struct RequestBudget {
    bytes: usize,
    /// In the order of [`Class::ALL`].
    queues: [Semaphore; 4],
    overloaded_since: Cell<Option<Duration>>,
    /// When stalled connections were last closed.
    last_stall: Cell<Option<Duration>>,
}

impl RequestBudget {
    pub(super) fn new(scale: MemoryScale) -> Self {
        let bytes = scale.apply(limits::BEGUN_BYTES_PER_SHARD);
        let queues = [bytes / 8, bytes / 2, bytes / 4, bytes / 8].map(Semaphore::new);
        Self { bytes, queues, overloaded_since: Cell::new(None), last_stall: Cell::new(None) }
    }

    /// Whether requests need reservations.
    pub(super) fn is_overloaded(&self) -> bool {
        self.overloaded_since.get().is_some()
    }

    /// Whether requests that hold `held_bytes` begin or continue an overload.
    pub(super) fn is_short(&self, held_bytes: usize) -> bool {
        held_bytes > self.bytes / if self.is_overloaded() { 4 } else { 2 }
    }

    /// Begins or ends an overload. Returns whether that is a change.
    pub(super) fn set_overloaded(&self, is_overloaded: bool, now: Duration) -> bool {
        let changes = match self.overloaded_since.get() {
            None => is_overloaded,
            Some(since) => !is_overloaded && now >= since + limits::OVERLOAD_DURATION_MIN,
        };
        if changes {
            self.overloaded_since.set(is_overloaded.then_some(now));
        }
        changes
    }

    /// Waits for the request's turn. Connections get equal shares of bytes.
    pub(super) async fn reserve(&self, class: Class, bytes: usize) -> Reservation {
        let _permit = self.queues[class as usize].acquire_fairly(bytes, bytes).await;
        Reservation { class, bytes, _permit }
    }

    /// Whether requests of `class` wait mainly for reservations of `stalled_bytes`.
    pub(super) fn is_blocked_by(&self, class: Class, stalled_bytes: usize) -> bool {
        let queue = &self.queues[class as usize];
        queue.has_waiters() && stalled_bytes > queue.held() / 2
    }

    /// How far a client may fall behind the minimum rate before it counts as stalled.
    pub(super) fn grace(&self, now: Duration) -> Duration {
        match self.last_stall.get() {
            Some(last) if now < last + limits::STALL_GRACE => limits::STALL_GRACE_SHORT,
            _ => limits::STALL_GRACE,
        }
    }

    /// Stalled connections have been closed.
    pub(super) fn note_stall(&self, now: Duration) {
        self.last_stall.set(Some(now));
    }
}
