//! The shard's side of the metrics: counts requests, errors, connections and traffic.
//!
//! Only the shard writes its numbers, so a request takes no lock and no contended atomic. Numbers
//! of a fixed set are in `ShardCounters`, which the metrics thread reads directly. The others go
//! to it in periodic reports. Without a metrics listener, nothing is counted and no task runs.

mod board;
mod counters;
mod report;

use std::{
    cell::{Cell, RefCell},
    collections::HashMap,
    net::IpAddr,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use millrace_engine::{
    io::{Clock, runtime::RealEnv},
    limits::EVENT_LINES_PERIOD,
    notice::{Level, RateLimit},
    shard::Shard,
    types::TopicId,
};

pub(crate) use self::{
    board::{LoadBoard, Seat},
    counters::{Bottleneck, Refusal, ShardCounters, Throttled},
    report::{Load, Report, ShardFeed, Traffic},
};
use crate::{
    limits::REFUSAL_LINES_MAX,
    telemetry::{ClientSeries, Push, Sender},
    wire::{ApiKey, ErrorCode},
};

/// One shard's recorder. The default one only logs refused connections.
pub(crate) struct Recorder {
    counters: Option<Arc<ShardCounters>>,
    /// The traffic since the last report. The map keeps its memory from one to the next.
    traffic: RefCell<HashMap<TopicId, Traffic>>,
    /// What clients have pushed since the last report.
    pushed: RefCell<ClientSeries>,
    refusal_lines: RefCell<RateLimit>,
    admission_window_bytes: Cell<u64>,
}

impl Default for Recorder {
    fn default() -> Self {
        let lines = RateLimit::new("refused connections", REFUSAL_LINES_MAX, EVENT_LINES_PERIOD);
        Self {
            counters: None,
            traffic: RefCell::default(),
            pushed: RefCell::default(),
            refusal_lines: lines.into(),
            admission_window_bytes: Cell::new(0),
        }
    }
}

impl Recorder {
    /// A recorder that counts, and the metrics thread's end of it. Starts the reports of `shard`.
    pub(crate) fn start(
        shard: &Shard<RealEnv>,
        listeners: usize,
        board: LoadBoard,
    ) -> (Rc<Self>, ShardFeed) {
        let counters = Arc::new(ShardCounters::new(listeners));
        let recorder = Rc::new(Self { counters: Some(counters.clone()), ..Self::default() });
        let feed = report::start(shard, recorder.clone(), counters, board);
        (recorder, feed)
    }

    /// Whether it counts.
    pub(crate) fn is_on(&self) -> bool {
        self.counters.is_some()
    }

    fn count(&self, count: impl FnOnce(&ShardCounters)) {
        if let Some(counters) = &self.counters {
            count(counters);
        }
    }

    /// The response to a request that arrived at `received_ns` has been sent.
    pub(crate) fn answered(&self, api: ApiKey, received_ns: u64, clock: &impl Clock) {
        self.count(|it| it.durations(api).record(clock.monotonic_ns().saturating_sub(received_ns)));
    }

    /// A response has this code. NONE is not counted.
    pub(crate) fn error(&self, api: ApiKey, code: ErrorCode) {
        if !code.is_none() {
            self.count(|it| it.errors(api, code).add(1));
        }
    }

    /// A batch has added these records and bytes to `topic`, or has failed.
    pub(crate) fn produced(&self, topic: TopicId, stored: Option<(u64, u64)>) {
        let (records_in, bytes_in) = stored.unwrap_or_default();
        let failed_produces = stored.is_none().into();
        let traffic =
            Traffic { records_in, bytes_in, produces: 1, failed_produces, ..Traffic::default() };
        self.add_traffic(topic, &traffic);
    }

    /// A read of a partition of `topic` has returned these bytes, or has failed.
    pub(crate) fn fetched(&self, topic: TopicId, bytes: Option<usize>) {
        self.fetch_of(topic, 1);
        self.fetch_result(topic, bytes);
    }

    /// Counts a Fetch of `partitions` partitions of `topic`.
    pub(crate) fn fetch_of(&self, topic: TopicId, partitions: usize) {
        self.add_traffic(topic, &Traffic { fetches: partitions as u64, ..Traffic::default() });
    }

    /// Adds the result of one of those partitions: its bytes, or `None` for an error.
    pub(crate) fn fetch_result(&self, topic: TopicId, bytes: Option<usize>) {
        let (bytes_out, failed_fetches) = (bytes.unwrap_or(0) as u64, bytes.is_none().into());
        self.add_traffic(topic, &Traffic { bytes_out, failed_fetches, ..Traffic::default() });
    }

    fn add_traffic(&self, topic: TopicId, traffic: &Traffic) {
        self.count(|_| self.traffic.borrow_mut().entry(topic).or_default().add(traffic));
    }

    /// A client has pushed its metrics.
    pub(crate) fn client_pushed(&self, sender: Sender, push: Push, series_max: usize) {
        self.count(|_| self.pushed.borrow_mut().insert(sender, push, series_max));
    }

    /// A client is throttled for `delay_ms`.
    pub(crate) fn throttled(&self, request: Throttled, delay_ms: u32) {
        self.count(|it| {
            it.throttles(request).add(1);
            it.throttle_ms(request).add(delay_ms.into());
        });
    }

    /// A request has waited for `time_ns` because of overload.
    pub(crate) fn waited(&self, bottleneck: Bottleneck, time_ns: u64) {
        self.count(|it| it.waited_us(bottleneck).add(time_ns / 1_000));
    }

    /// The shard now admits so many bytes of Produce requests at a time.
    pub(crate) fn admits(&self, window_bytes: u64) {
        self.admission_window_bytes.set(window_bytes);
    }

    /// A connection to the listener with this index is served from now on.
    pub(crate) fn connected(&self, listener: usize) {
        self.count(|it| it.opened(listener).add(1));
    }

    /// The same for one that another shard has served so far.
    pub(crate) fn moved_here(&self, listener: usize) {
        self.count(|it| it.moved_in(listener).add(1));
    }

    /// Such a connection has ended or moved on.
    pub(crate) fn disconnected(&self, listener: usize) {
        self.count(|it| it.closed(listener).add(1));
    }

    /// Counts and logs a connection that the broker turns away.
    pub(crate) fn refused(&self, refusal: Refusal, address: IpAddr, now_ns: u64) {
        self.refused_because(refusal, address, now_ns, &refusal.explanation());
    }

    /// As [`Recorder::refused`], with a reason that says more.
    pub(crate) fn refused_because(
        &self,
        refusal: Refusal,
        address: IpAddr,
        now_ns: u64,
        reason: &dyn std::fmt::Display,
    ) {
        self.count(|it| it.refusals(refusal).add(1));
        let verb = if matches!(refusal, Refusal::Memory) { "closed" } else { "refused" };
        self.log_closed(verb, address, now_ns, reason);
    }

    /// Logs a TLS error after the handshake.
    pub(crate) fn tls_failed(&self, address: IpAddr, now_ns: u64, cause: &dyn std::fmt::Display) {
        self.log_closed("closed", address, now_ns, cause);
    }

    fn log_closed(&self, verb: &str, address: IpAddr, now_ns: u64, reason: &dyn std::fmt::Display) {
        let address = address.to_canonical();
        self.refusal_lines.borrow_mut().log(
            Duration::from_nanos(now_ns),
            Level::Warn,
            format_args!("{verb} a connection from {address}: {reason}"),
        );
    }
}
