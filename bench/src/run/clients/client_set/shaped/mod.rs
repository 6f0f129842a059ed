//! The clients of a load with shaped batches: one thread for each CPU, with many connections.
//!
//! A batch has the stamp of its first record, and counts for all of its records. The first failure
//! of a client stops all producers, and makes the load invalid.

mod consumers;
mod producers;

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use millrace_client::{
    error::{ClientError, Result},
    shaped::{Template, wait_readable},
};

use self::{consumers::Consumers, producers::Producers};
use super::{ClientResults, Load, Shared, joined};
use crate::{
    payload::Stamp,
    run::{clock::Clock, job::SetPosition},
};

/// The longest wait for responses, and the wait while a socket is too full for a request.
const POLL: Duration = Duration::from_millis(100);
const FULL_SOCKET_POLL: Duration = Duration::from_millis(1);

const READ_BYTES: usize = 256 << 10;

/// What the threads of a client set count together.
#[derive(Default)]
struct Counters {
    /// The threads whose producers have finished.
    finished: AtomicUsize,
    /// The threads whose consumers have failed.
    failed: AtomicUsize,
    /// The bytes of values that may still be sent.
    budget_bytes: AtomicUsize,
}

/// The threads of a client set; none in a load without shaped batches.
#[derive(Default)]
pub(super) struct Threads {
    handles: Vec<JoinHandle<Option<ClientResults>>>,
    counters: Arc<Counters>,
}

impl Threads {
    /// Returns once the clients have connected.
    pub(crate) fn spawn(load: &Load, set: SetPosition) -> Result<Self> {
        let (job, mut this) = (&load.shared.job, Self::default());
        let producers = job.producers(set).count();
        let limit = Some(job.scenario.write_limit_bytes).filter(|it| *it > 0).unwrap_or(usize::MAX);
        this.counters
            .budget_bytes
            .store(limit / job.scenario.producers as usize * producers, Relaxed);
        let cpus = thread::available_parallelism().map_or(1, usize::from);
        let count = cpus.min(producers + job.consumers(set).count());
        for index in 0..count {
            let place =
                SetPosition { number: set.number + index * set.count, count: count * set.count };
            let counters = this.counters.clone();
            let (handle, _) = load.spawn(move |shared, ready| {
                let clients = Clients::connect(shared, &counters, place, index);
                ready.send(clients.as_ref().map(|_| None).map_err(Clone::clone)).ok()?;
                Some(clients.ok()?.run((*shared.clock.wait())?))
            })?;
            this.handles.push(handle);
        }
        Ok(this)
    }

    pub(crate) fn client(&self) -> Option<String> {
        let (version, count) = (env!("CARGO_PKG_VERSION"), self.handles.len());
        (count > 0).then(|| format!("millrace {version} with shaped batches, threads: {count}"))
    }

    fn are_running(&self) -> bool {
        !self.handles.is_empty() && !self.handles.iter().any(JoinHandle::is_finished)
    }

    pub(crate) fn is_producing(&self) -> bool {
        self.are_running() && self.counters.finished.load(Relaxed) < self.handles.len()
    }

    pub(crate) fn is_reading(&self) -> bool {
        self.are_running() && self.counters.failed.load(Relaxed) == 0
    }

    pub(crate) fn join(&mut self) -> Result<ClientResults> {
        let mut all = ClientResults::default();
        for handle in self.handles.drain(..) {
            let one = joined(handle)?;
            all.handed.add(one.handed);
            all.read.extend(one.read);
        }
        Ok(all)
    }
}

/// The clients of one thread.
struct Clients<'s> {
    shared: &'s Shared,
    counters: &'s Counters,
    producers: Producers<'s>,
    consumers: Consumers<'s>,
}

impl<'s> Clients<'s> {
    fn connect(
        shared: &'s Shared,
        counters: &'s Counters,
        place: SetPosition,
        index: usize,
    ) -> Result<Self> {
        let topic = shared
            .job
            .topics
            .first()
            .ok_or_else(|| ClientError::invalid("the load has no topic"))?;
        let value =
            |sequence| shared.records.value(Stamp { producer: 0, sequence, due: Duration::ZERO });
        let values = Vec::from_iter((0..u64::from(shared.job.scenario.batch_records)).map(value));
        let template = Template::new(&values)?;
        let producers = Producers::connect(shared, (place, index), &topic.name, &template)?;
        let consumers = Consumers::new(shared, place, &topic.name, template)?;
        Ok(Self { shared, counters, producers, consumers })
    }

    /// Until the load is over and nothing comes any more, so that late duplicates are seen too.
    fn run(self, clock: Clock) -> ClientResults {
        let Self { shared, counters, mut producers, mut consumers } = self;
        let (scenario, mut scratch) = (&shared.job.scenario, vec![0; READ_BYTES]);
        let (mut readable, mut has_finished) = (Vec::new(), false);
        let (mut busy, mut measured) = (Duration::ZERO, Duration::ZERO);
        clock.sleep_until(Duration::ZERO);
        loop {
            let (began, is_last) = (clock.now(), shared.over.get().is_some());
            let is_measured = (scenario.warmup()..scenario.end()).contains(&began)
                && counters.budget_bytes.load(Relaxed) > 0
                && !shared.is_stopped.load(Relaxed);
            let mut flags = readable.into_iter();
            let mut work = producers.serve(clock, &mut flags, &mut scratch, &counters.budget_bytes);
            let (has_responses, reading) = (flags.as_slice().contains(&true), clock.now());
            let batches = consumers.serve(clock, &mut flags, &mut scratch, is_measured);
            if has_responses {
                work += clock.now() - reading;
            }
            if batches.is_none() {
                counters.failed.fetch_add(1, Relaxed);
                shared.is_stopped.store(true, Relaxed);
            }
            if !has_finished && producers.are_idle() {
                has_finished = true;
                counters.finished.fetch_add(1, Relaxed);
            }
            if is_last && (batches == Some(0) || shared.is_stopped.load(Relaxed)) {
                break;
            }
            let timeout = if producers.have_unsent() { FULL_SOCKET_POLL } else { POLL };
            let sockets = || producers.sockets().chain(consumers.sockets());
            // If the sockets cannot be watched together, each is read in turn.
            readable =
                wait_readable(sockets(), timeout).unwrap_or_else(|_| vec![true; sockets().count()]);
            if is_measured {
                busy += work;
                measured += clock.now() - began;
            }
        }
        let mut handed = producers.finish();
        handed.busy_share = busy.div_duration_f64(measured.max(Duration::from_nanos(1)));
        ClientResults { handed, read: consumers.finish(), ..ClientResults::default() }
    }
}
