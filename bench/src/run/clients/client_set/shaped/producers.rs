//! The producers of one thread, which send a request as soon as one is acknowledged.

use std::{
    collections::VecDeque,
    os::fd::{AsFd, BorrowedFd},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use millrace_client::{
    error::{ClientError, Result},
    shaped::{Leaders, ShapedProducer, Template},
};

use super::Shared;
use crate::{
    payload::Stamp,
    recording::{Acknowledgements, Requests},
    run::{clients::producers::Handed, clock::Clock, job::SetPosition},
};

struct Connection {
    link: ShapedProducer,
    producer: u32,
    /// The records of each request.
    records: u32,
    /// The stamp of each request's first record.
    in_flight: VecDeque<Stamp>,
}

pub(super) struct Producers<'s> {
    shared: &'s Shared,
    recorder: &'s Mutex<Acknowledgements>,
    connections: Vec<Connection>,
    /// By producer, the sequence of its next record.
    sequences: Vec<u64>,
    handed: Handed,
}

impl<'s> Producers<'s> {
    /// `index` is that of the thread in its process.
    pub(crate) fn connect(
        shared: &'s Shared,
        (place, index): (SetPosition, usize),
        topic: &str,
        template: &Template,
    ) -> Result<Self> {
        let (scenario, mut connections) = (&shared.job.scenario, Vec::new());
        let config = scenario.producer(&shared.job.servers)?;
        let leaders =
            &mut Leaders::find(&config.client, &scenario.producer_security().build()?, topic)?;
        for producer in shared.job.producers(place) {
            let (among, batches) = ((producer, scenario.producers), scenario.request_batches);
            for link in ShapedProducer::connect(leaders, &config, among, template, batches)? {
                let records = link.batches() * scenario.batch_records;
                connections.push(Connection {
                    link,
                    producer,
                    records,
                    in_flight: VecDeque::new(),
                });
            }
        }
        let recorder = &shared.recorders[index % shared.recorders.len()];
        let sequences = vec![0; scenario.producers as usize];
        Ok(Self { shared, recorder, connections, sequences, handed: Handed::default() })
    }

    pub(crate) fn sockets(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.connections.iter().map(|it| it.link.as_fd())
    }

    pub(crate) fn are_idle(&self) -> bool {
        self.connections.iter().all(|it| it.in_flight.is_empty())
    }

    pub(crate) fn have_unsent(&self) -> bool {
        self.connections.iter().any(|it| it.link.has_unsent())
    }

    /// Takes one flag of `readable` for each socket. Drops the connections that fail. Returns the
    /// time spent on readable ones. Checking the others fills any spare time, so it is no work.
    pub(crate) fn serve(
        &mut self,
        clock: Clock,
        readable: &mut impl Iterator<Item = bool>,
        scratch: &mut [u8],
        budget_bytes: &AtomicUsize,
    ) -> Duration {
        let mut work = Duration::ZERO;
        let (mut connections, now) = (std::mem::take(&mut self.connections), Instant::now());
        connections.retain_mut(|it| {
            let began = (readable.next() == Some(true)).then(Instant::now);
            let received = began.map_or(Ok(()), |_| self.receive(it, clock, scratch));
            let served = received.and_then(|()| self.send(it, clock, now, budget_bytes));
            work += began.map_or(Duration::ZERO, |it| it.elapsed());
            served.inspect_err(|error| self.fail(it, error)).is_ok()
        });
        self.connections = connections;
        work
    }

    fn receive(
        &mut self,
        connection: &mut Connection,
        clock: Clock,
        scratch: &mut [u8],
    ) -> Result<()> {
        let Connection { link, records, in_flight, .. } = connection;
        let (batches, warmup) = (link.batches().into(), self.shared.job.scenario.warmup());
        link.receive(scratch, |throttle_ms| {
            let first = in_flight.pop_front().expect("the link has matched it with a request");
            let mut recorder = self.recorder.lock().unwrap_or_else(PoisonError::into_inner);
            recorder.take_request(first, *records, clock.now(), first.due >= warmup);
            self.shared.acknowledged.fetch_add((*records).into(), Relaxed);
            let request = Requests::new([1, batches, (*records).into(), throttle_ms, throttle_ms]);
            self.handed.requests = self.handed.requests.plus(request);
        })
    }

    fn send(
        &mut self,
        connection: &mut Connection,
        clock: Clock,
        now: Instant,
        budget_bytes: &AtomicUsize,
    ) -> Result<()> {
        let Connection { ref mut link, producer, records, ref mut in_flight } = *connection;
        let (scenario, run) = (&self.shared.job.scenario, self.shared.job.run);
        while link.advance(now)? {
            let (due, bytes) = (clock.now(), records as usize * scenario.record_size_bytes);
            if due >= scenario.end() || self.shared.is_stopped.load(Relaxed) {
                break;
            }
            if budget_bytes.update(Relaxed, Relaxed, |left| left.saturating_sub(bytes)) < bytes {
                self.handed.limited_at.get_or_insert(due);
                break;
            }
            let sequence = &mut self.sequences[producer as usize];
            let first = Stamp { producer, sequence: *sequence, due };
            self.handed.note_many(first, records.into(), due, due >= scenario.warmup());
            in_flight.push_back(first);
            link.send(now, || {
                let stamp = Stamp { sequence: *sequence, ..first };
                *sequence += u64::from(scenario.batch_records);
                stamp.encode(run)
            })?;
        }
        Ok(())
    }

    fn fail(&self, connection: &Connection, error: &ClientError) {
        let mut recorder = self.recorder.lock().unwrap_or_else(PoisonError::into_inner);
        for first in &connection.in_flight {
            let counts = first.due >= self.shared.job.scenario.warmup();
            (0..connection.records).for_each(|_| recorder.fail(error, counts));
        }
        recorder.fail(error, false);
        self.shared.is_stopped.store(true, Relaxed);
    }

    pub(crate) fn finish(self) -> Handed {
        self.handed
    }
}
