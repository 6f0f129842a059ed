//! What each shard tells the others about its load. A shard writes it once a second, and when a
//! connection opens, starts to work or closes.

use std::{
    cell::Cell,
    collections::VecDeque,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};

use millrace_engine::types::{ShardId, Work};

use crate::{
    limits::{CONSOLE_POINTS, SHARD_LOAD_PERIOD_NS},
    wire::{
        ApiKey,
        load::{ClientLoad, ShardLoad},
        traffic::Point,
    },
};

/// The loads of a node's shards. Clones share them.
#[derive(Clone)]
pub(crate) struct LoadBoard {
    slots: Arc<[Slot]>,
    shares_cpus: bool,
    /// The metrics thread adds to it once a second, and any shard sends it to other consoles.
    traffic: Arc<Mutex<VecDeque<Produced>>>,
}

/// A time, and the records and bytes per second that the node received then.
type Produced = (Instant, f64, f64);

#[derive(Default)]
#[repr(align(128))]
struct Slot {
    cpu_percent: AtomicU64,
    /// The nanoseconds of work per second, averaged over some seconds.
    load_ns: AtomicU64,
    reported_ns: AtomicU64,
    connections: AtomicU64,
    /// Those of them that carry records, or are so new that they may.
    working: AtomicU64,
    /// The work of all connections, and the heaviest ones.
    clients: Mutex<(Work, Vec<ClientLoad>)>,
}

impl LoadBoard {
    /// A shard that `shares_cpus` looks idle while it waits for one, so its work is counted.
    pub(crate) fn new(shards: usize, shares_cpus: bool) -> Self {
        let slots = (0..shards).map(|_| Slot::default()).collect();
        Self { slots, shares_cpus, traffic: Arc::default() }
    }

    /// Takes the records and the bytes per second that the whole node receives now.
    pub(crate) fn report_traffic(&self, records: f64, bytes: f64) {
        let mut traffic = self.traffic.lock().unwrap_or_else(PoisonError::into_inner);
        if traffic.len() == CONSOLE_POINTS {
            traffic.pop_front();
        }
        traffic.push_back((Instant::now(), records, bytes));
    }

    pub(crate) fn recent_traffic(&self) -> Vec<Point> {
        let traffic = self.traffic.lock().unwrap_or_else(PoisonError::into_inner);
        let age_ms = |time: &Instant| time.elapsed().as_secs_f64() * 1e3;
        traffic.iter().map(|(time, records, bytes)| [age_ms(time), *records, *bytes]).collect()
    }

    fn slot(&self, shard: ShardId) -> &Slot {
        &self.slots[usize::from(shard.0)]
    }

    /// Takes a shard's CPU time and its counted work, in nanoseconds per second.
    pub(crate) fn report(&self, shard: ShardId, cpu_ns: u64, counted_ns: u64, now_ns: u64) {
        let slot = self.slot(shard);
        let sample_ns = if self.shares_cpus { counted_ns } else { cpu_ns };
        slot.cpu_percent.store((cpu_ns / 10_000_000).min(100), Relaxed);
        slot.load_ns.store((slot.load_ns.load(Relaxed) * 3 + sample_ns) / 4, Relaxed);
        slot.reported_ns.store(now_ns, Relaxed);
    }

    /// The report is dropped if another thread reads the last one just now.
    pub(crate) fn report_clients(&self, shard: ShardId, all: Work, heaviest: Vec<ClientLoad>) {
        if let Ok(mut clients) = self.slot(shard).clients.try_lock() {
            *clients = (all, heaviest);
        }
    }

    /// The CPU use in percent by which a new connection avoids the shard.
    pub(crate) fn busy_percent(&self, shard: ShardId) -> u64 {
        if self.shares_cpus { 0 } else { self.slot(shard).cpu_percent.load(Relaxed) }
    }

    /// The nanoseconds of work per second. `None` for a shard that has stopped reporting.
    pub(crate) fn load_ns(&self, shard: ShardId, now_ns: u64) -> Option<u64> {
        let slot = self.slot(shard);
        let is_fresh = now_ns < slot.reported_ns.load(Relaxed) + 3 * SHARD_LOAD_PERIOD_NS;
        is_fresh.then(|| slot.load_ns.load(Relaxed))
    }

    /// Anticipates a move, so that other shards do not choose the same destination.
    pub(crate) fn shift(&self, from: ShardId, to: ShardId, load_ns: u64) {
        let left = &self.slot(from).load_ns;
        left.store(left.load(Relaxed).saturating_sub(load_ns), Relaxed);
        self.slot(to).load_ns.fetch_add(load_ns, Relaxed);
    }

    /// The working connections of a shard, and all.
    pub(crate) fn connections(&self, shard: ShardId) -> (u64, u64) {
        let slot = self.slot(shard);
        (slot.working.load(Relaxed), slot.connections.load(Relaxed))
    }

    /// Counts a connection that is on its way to `shard`, which must take its [`LoadBoard::seat`].
    pub(crate) fn expect(&self, shard: ShardId) {
        self.slot(shard).connections.fetch_add(1, Relaxed);
        self.slot(shard).working.fetch_add(1, Relaxed);
    }

    pub(crate) fn seat(&self, shard: ShardId) -> Seat {
        Seat { board: self.clone(), shard, is_working: true.into(), has_records: false.into() }
    }

    /// The state of a shard, without its replicas.
    pub(crate) fn describe(&self, shard: ShardId) -> ShardLoad {
        let slot = self.slot(shard);
        let (rate, clients) = slot.clients.lock().unwrap_or_else(PoisonError::into_inner).clone();
        ShardLoad {
            shard: shard.0,
            shards: u16::try_from(self.slots.len()).expect("shards are bounded"),
            cpu_percent: slot.cpu_percent.load(Relaxed),
            connections: slot.connections.load(Relaxed),
            rate,
            clients,
            replicas: Vec::new(),
        }
    }
}

/// Counts a connection for its shard until it is dropped.
pub(crate) struct Seat {
    board: LoadBoard,
    shard: ShardId,
    is_working: Cell<bool>,
    has_records: Cell<bool>,
}

impl Seat {
    /// Most clients keep idle connections for bootstrapping and for coordinators. Counting those
    /// would put all records of clients that start one by one on every second or third shard.
    pub(crate) fn note_request(&self, api: ApiKey) {
        match api {
            _ if self.has_records.get() => {}
            ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => {}
            ApiKey::Produce | ApiKey::Fetch | ApiKey::ShareFetch => {
                self.has_records.set(true);
                self.set_working(true);
            }
            _ => self.set_working(false),
        }
    }

    /// The seat of the same connection on the shard `to`.
    pub(crate) fn moved(self, to: ShardId) -> Self {
        self.board.expect(to);
        let seat = self.board.seat(to);
        seat.has_records.set(self.has_records.get());
        seat.set_working(self.is_working.get());
        seat
    }

    fn set_working(&self, is_working: bool) {
        let count = &self.board.slot(self.shard).working;
        match (self.is_working.replace(is_working), is_working) {
            (false, true) => _ = count.fetch_add(1, Relaxed),
            (true, false) => _ = count.fetch_sub(1, Relaxed),
            _ => {}
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.set_working(false);
        self.board.slot(self.shard).connections.fetch_sub(1, Relaxed);
    }
}
