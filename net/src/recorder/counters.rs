//! The counters of one shard whose set is fixed at startup.

use millrace_engine::metrics::{Counter, Histogram};

use crate::wire::{ApiKey, ErrorCode, SERVED_APIS};

/// Why a connection was turned away.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Refusal {
    ConnectionLimit,
    ListenerLimit,
    AddressLimit,
    RateQuota,
    InvalidRequest,
    Memory,
}

impl Refusal {
    /// All of them, each with its label.
    pub(crate) const ALL: [(Self, &str); 6] = [
        (Self::ConnectionLimit, "max_connections"),
        (Self::ListenerLimit, "listener_max_connections"),
        (Self::AddressLimit, "max_connections_per_ip"),
        (Self::RateQuota, "connection_creation_rate"),
        (Self::InvalidRequest, "invalid_request"),
        (Self::Memory, "memory"),
    ];

    pub(super) fn explanation(self) -> &'static str {
        match self {
            Self::ConnectionLimit => "max.connections is reached",
            Self::ListenerLimit => "the listener's max.connections is reached",
            Self::AddressLimit => "max.connections.per.ip is reached",
            Self::RateQuota => "the address exceeds its connection_creation_rate quota",
            Self::InvalidRequest => "its request is invalid",
            Self::Memory => "it holds memory that other connections need",
        }
    }
}

/// The kind of request for which a client is throttled.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Throttled {
    Produce,
    Fetch,
    Other,
}

impl Throttled {
    /// All of them, each with its label.
    pub(crate) const ALL: [(Self, &str); 3] =
        [(Self::Produce, "Produce"), (Self::Fetch, "Fetch"), (Self::Other, "Other")];
}

/// What a request waits for under overload.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Bottleneck {
    Memory,
    Validation,
    Disk,
}

impl Bottleneck {
    /// All of them, each with its label.
    pub(crate) const ALL: [(Self, &str); 3] =
        [(Self::Memory, "memory"), (Self::Validation, "validation"), (Self::Disk, "disk")];
}

/// Written by one shard, in cache lines that no other shard writes to.
#[repr(align(128))]
pub(crate) struct ShardCounters {
    /// In the order of [`SERVED_APIS`].
    durations: Vec<Histogram>,
    /// By API, then by error code.
    errors: Vec<Counter>,
    /// The connections that have opened here, left and moved here, by listener.
    connections: Vec<[Counter; 3]>,
    refusals: [Counter; Refusal::ALL.len()],
    /// Throttled requests and their throttle time in ms.
    throttles: [[Counter; 2]; Throttled::ALL.len()],
    waited_us: [Counter; Bottleneck::ALL.len()],
}

impl ShardCounters {
    pub(crate) fn new(listeners: usize) -> Self {
        fn zeros<T: Default>(count: usize) -> Vec<T> {
            std::iter::repeat_with(T::default).take(count).collect()
        }
        Self {
            durations: zeros(SERVED_APIS.len()),
            errors: zeros(SERVED_APIS.len() * ErrorCode::ALL.len()),
            connections: zeros(listeners),
            refusals: Default::default(),
            throttles: Default::default(),
            waited_us: Default::default(),
        }
    }

    pub(crate) fn durations(&self, api: ApiKey) -> &Histogram {
        &self.durations[index_of(api)]
    }

    pub(crate) fn errors(&self, api: ApiKey, code: ErrorCode) -> &Counter {
        // The codes ascend from -1 without a gap.
        &self.errors_of(api)[usize::from((code.code() + 1).unsigned_abs())]
    }

    /// The error counts of `api`, in the order of [`ErrorCode::ALL`].
    pub(crate) fn errors_of(&self, api: ApiKey) -> &[Counter] {
        &self.errors[index_of(api) * ErrorCode::ALL.len()..][..ErrorCode::ALL.len()]
    }

    pub(crate) fn opened(&self, listener: usize) -> &Counter {
        &self.connections[listener][0]
    }

    pub(super) fn closed(&self, listener: usize) -> &Counter {
        &self.connections[listener][1]
    }

    pub(super) fn moved_in(&self, listener: usize) -> &Counter {
        &self.connections[listener][2]
    }

    /// The connections that other shards have handed to this one.
    pub(crate) fn all_moved_in(&self) -> u64 {
        (0..self.connections.len()).map(|listener| self.moved_in(listener).get()).sum()
    }

    /// The open connections of a listener.
    pub(crate) fn connections(&self, listener: usize) -> u64 {
        let closed = self.closed(listener).get();
        (self.opened(listener).get() + self.moved_in(listener).get()).saturating_sub(closed)
    }

    /// The open connections of all listeners.
    pub(crate) fn all_connections(&self) -> u64 {
        (0..self.connections.len()).map(|listener| self.connections(listener)).sum()
    }

    pub(crate) fn refusals(&self, refusal: Refusal) -> &Counter {
        &self.refusals[refusal as usize]
    }

    pub(crate) fn waited_us(&self, bottleneck: Bottleneck) -> &Counter {
        &self.waited_us[bottleneck as usize]
    }

    pub(crate) fn throttles(&self, request: Throttled) -> &Counter {
        &self.throttles[request as usize][0]
    }

    pub(crate) fn throttle_ms(&self, request: Throttled) -> &Counter {
        &self.throttles[request as usize][1]
    }
}

fn index_of(api: ApiKey) -> usize {
    SERVED_APIS.partition_point(|row| row.key < api)
}
