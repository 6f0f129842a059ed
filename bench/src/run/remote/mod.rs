//! The clients of a worker, as the runner sees them.
//!
//! The runner reads the worker's clock many times, and the fastest exchange bounds the offset to
//! half its round trip (Cristian, 1989). If a worker is lost during a load, its last checkpoint
//! stands in for its results.

pub(super) mod request;

use std::{
    net::TcpStream,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_client::error::{ClientError, Result};
use serde::de::DeserializeOwned;

use self::request::{Request, without_credentials};
use super::{
    clients::{
        client_set::{Checkpoint, ClientResults, ClientSet, Replacement, Status},
        driver,
    },
    clock::anchor::ClockAnchor,
    job::{Job, SetPosition},
};
use crate::{
    cache,
    hosts::{Host, greeting},
    latency::microseconds,
    result::WorkerClock,
    scenario::Scenario,
};

/// Readings of a worker's clock, before a load and after it, and the time for them on a slow link.
const READINGS: usize = 32;
const READINGS_TIME: Duration = Duration::from_millis(300);

pub(super) const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);

/// A worker that runs clients.
pub(super) struct Remote {
    host: Arc<Host>,
    /// The address that its clients use in place of the target's.
    servers: Option<String>,
    /// Its clock as read before the load, and how far that reading may be off.
    reading: (ClockAnchor, Duration),
    clock: WorkerClock,
    /// How far the correction of its clock may have been off in the current load.
    clock_error: Duration,
    /// The last that is known of the current load.
    status: Status,
    checkpoint: Checkpoint,
    next_checkpoint: Instant,
    warmup: Duration,
}

impl Remote {
    pub(crate) fn new(host: Arc<Host>, servers: Option<String>) -> Self {
        Self {
            clock: WorkerClock { worker: host.name().to_owned(), ..WorkerClock::default() },
            host,
            servers,
            reading: (ClockAnchor::wall(), Duration::ZERO),
            clock_error: Duration::ZERO,
            status: Status::default(),
            checkpoint: Checkpoint::default(),
            next_checkpoint: Instant::now(),
            warmup: Duration::ZERO,
        }
    }

    /// Greets the worker at `address`; fails when there is none, or it refuses.
    pub(crate) fn connect(address: &str, secret: &str) -> Result<Self> {
        let socket = TcpStream::connect(address).map_err(|error| {
            ClientError::invalid(format!(
                "cannot connect to worker {address}: {error}; start `millrace bench worker` there"
            ))
        })?;
        let pipe = greeting::call(socket, &format!("worker {address}"), secret)?;
        Ok(Self::new(Arc::new(Host::new(address, pipe)), None))
    }

    /// Returns `None` if the worker is lost.
    fn call_if_alive<T: DeserializeOwned>(&self, request: Request) -> Result<Option<T>> {
        let response = request.send_to(&self.host);
        if self.host.loss().is_some() { Ok(None) } else { response.map(Some) }
    }

    fn read_clock(&self) -> Result<(ClockAnchor, Duration)> {
        let (mut best, began) = ((self.reading.0, Duration::MAX), Instant::now());
        for _ in (0..READINGS).take_while(|it| *it < 4 || began.elapsed() < READINGS_TIME) {
            let asked = Instant::now();
            let ns = Request::Time.send_to(&self.host)?;
            let error = asked.elapsed() / 2;
            if error < best.1 {
                best = (ClockAnchor { at: asked + error, ns }, error);
            }
        }
        Ok(best)
    }

    fn note_clock(&mut self, (reading, error): (ClockAnchor, Duration)) {
        self.clock.offset_us =
            reading.ns.saturating_sub(ClockAnchor::wall().ns_at(reading.at)) as f64 / 1e3;
        self.clock.error_us = self.clock.error_us.max(microseconds(error));
        self.clock_error = self.clock_error.max(error);
    }
}

/// Builds the driver of `load` here, so that the worker needs no compiler and no downloads.
pub(super) fn copy_driver(load: &Scenario, host: &Host) -> Result<()> {
    let failed = |it| driver::unavailable(load.driver, &it);
    let files = cache::files_for_workers(|| driver::build(load)).map_err(failed)?;
    files.iter().try_for_each(|(from, to)| host.copy(from, to, &|| true))
}

impl ClientSet for Remote {
    fn prepare(&mut self, job: &Job, place: SetPosition) -> Result<Option<String>> {
        (self.status, self.checkpoint, self.clock_error) = Default::default();
        if self.host.takes_files() {
            copy_driver(&job.scenario, &self.host)?;
        }
        let mut job = Box::new(Job { scenario: without_credentials(&job.scenario), ..job.clone() });
        job.servers = self.servers.clone().unwrap_or(job.servers);
        self.warmup = job.scenario.warmup();
        let client = Request::Prepare(job, place).send_to(&self.host)?;
        self.reading = self.read_clock()?;
        self.note_clock(self.reading);
        Ok(client)
    }

    fn start(&mut self, at: Instant) -> Result<()> {
        self.next_checkpoint = at + self.warmup + Duration::from_secs(1);
        Request::Start { at_ns: self.reading.0.ns_at(at) }.send_to(&self.host)
    }

    fn read(&mut self) -> Result<()> {
        self.call_if_alive::<()>(Request::Read).map(drop)
    }

    fn replace_consumer(&mut self, index: usize, step: Replacement) -> Result<()> {
        self.call_if_alive::<()>(Request::ReplaceConsumer(index, step)).map(drop)
    }

    fn stop(&mut self) -> Result<()> {
        self.call_if_alive::<()>(Request::Stop).map(drop)
    }

    fn status(&mut self) -> Result<Status> {
        let lost = Status { is_producing: false, is_reading: false, ..self.status.clone() };
        self.status = self.call_if_alive(Request::Status)?.unwrap_or(lost);
        if self.status.is_producing
            && Instant::now() >= self.next_checkpoint
            && let Some(checkpoint) = self.call_if_alive::<Checkpoint>(Request::Checkpoint)?
            && !checkpoint.is_empty()
        {
            self.checkpoint = checkpoint;
            self.next_checkpoint += CHECKPOINT_INTERVAL;
        }
        Ok(self.status.clone())
    }

    fn awaits_application(&mut self, end: Duration) -> Result<bool> {
        Ok(self.call_if_alive(Request::AwaitsApplication(end))? == Some(true))
    }

    fn finish(&mut self) -> Result<ClientResults> {
        let Some(results) = self.call_if_alive(Request::Finish)? else {
            return Ok(std::mem::take(&mut self.checkpoint).into_results());
        };
        if let Ok((after, error)) = self.read_clock() {
            let drift = Duration::from_nanos(after.ns.abs_diff(self.reading.0.ns_at(after.at)));
            self.note_clock((after, error + drift));
        }
        Ok(results)
    }

    fn latest_checkpoint(&self) -> Option<Checkpoint> {
        Some(self.checkpoint.clone())
    }

    fn clock(&self) -> Option<WorkerClock> {
        Some(self.clock.clone())
    }

    fn clock_error(&self) -> Duration {
        self.clock_error
    }

    fn round_trip_to(&self, servers: &str) -> Option<Duration> {
        let servers = self.servers.as_deref().unwrap_or(servers).to_owned();
        Request::RoundTrip(servers).send_to(&self.host).ok()?
    }

    fn host(&self) -> Option<Arc<Host>> {
        Some(self.host.clone())
    }

    fn round_trip(&self) -> Duration {
        self.reading.1 * 2
    }
}
