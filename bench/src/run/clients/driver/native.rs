//! Our own client. One thread waits for the next record's instant and for answers in the same call
//! of the kernel, so that nobody is woken between a record and its socket.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use millrace_client::{consumer::Consumer, error::Result, producer::DirectProducer};

use super::{Consuming, Equipment, Producing, own_records::OwnRecords};
use crate::{
    allocator::keep_freed_memory,
    partition_counts::NewPartitions,
    payload::Stamp,
    recording::Way,
    records::Stamper,
    run::{
        clients::{consumers::Arrival, producers::Share},
        clock::Clock,
        job::{
            groups,
            layout::{TopicPart, topic_of},
        },
    },
    scenario::Mode,
};

/// Longest wait for records or answers before the end of the run is looked for.
pub(super) const POLL: Duration = Duration::from_millis(100);

/// Longest time for which records that are all due keep the thread from its sockets.
const UNATTENDED_MAX: Duration = Duration::from_micros(100);

/// Our producer; the ticket of a record is its stamp and when it was handed over.
pub(crate) struct Writer {
    producer: DirectProducer<(Stamp, Duration)>,
    stamper: Stamper,
    /// It replaces the stamper in a load without stamps.
    own: Option<OwnRecords>,
    polled_at: Instant,
}

/// Connects producer `number`.
pub(crate) fn producer(
    Equipment { job, records, application, .. }: Equipment<'_>,
    number: u32,
) -> Result<Writer> {
    let own = application.map(|it| OwnRecords::new(it.clone(), records.clone()));
    let config = job.scenario.producer(&job.servers)?;
    let security = job.scenario.producer_security().build()?;
    let mut producer = DirectProducer::connect_secured(config, &job.topics_of(number), &security)?;
    producer.set_batching(job.scenario.batching()?);
    Ok(Writer {
        producer,
        stamper: Stamper::new(records.clone(), job.run),
        own,
        polled_at: Instant::now(),
    })
}

impl Producing for Writer {
    fn client(&self) -> String {
        format!("millrace {} on {}", env!("CARGO_PKG_VERSION"), self.producer.interface())
    }

    fn produce(&mut self, share: &mut Share<'_>) -> Result<()> {
        let (job, clock, producer) = (share.job, share.clock, share.number);
        let is_paced = job.scenario.mode == Mode::Paced;
        let mut schedule = is_paced.then(|| job.arrivals.of_producer(producer));
        for sequence in 0.. {
            let now = Instant::now();
            let due = match &mut schedule {
                Some(schedule) => schedule.next(),
                None => Some(clock.at(now)).filter(|now| *now < job.scenario.end()),
            };
            let Some(due) = due else { break };
            let stamp = Stamp { producer, sequence, due };
            let mut now = self.wait_until(now, clock.start() + due, share)?;
            let ticket = (stamp, clock.at(now));
            if let Some(own) = self.own.as_mut().filter(|_| !share.is_stopped()) {
                let bytes = own.make(stamp)? as u64;
                share.handed.value_bytes += if due >= job.scenario.warmup() { bytes } else { 0 };
            }
            let mut is_queued = false;
            while !is_queued && !share.is_stopped() {
                is_queued = self.offer(now, ticket)?;
                if !is_queued {
                    now = self.poll(now + POLL, share)?;
                }
            }
            if !is_queued {
                break;
            }
            if let Some(own) = &mut self.own {
                let topic = u32::try_from(topic_of(stamp, &job.scenario)).unwrap_or(0);
                own.expect(stamp, (topic, self.producer.last_partition().unsigned_abs()));
            }
        }
        while !self.producer.is_idle() {
            self.poll(self.polled_at + POLL, share)?;
        }
        Ok(())
    }
}

impl Writer {
    fn offer(&mut self, now: Instant, ticket: (Stamp, Duration)) -> Result<bool> {
        let (key, value, headers) = match &self.own {
            Some(own) => own.record(ticket.0),
            None => {
                let (key, value, headers) = self.stamper.record(ticket.0);
                (key, Some(value), headers)
            }
        };
        self.producer.offer_nullable(now, key, value, &headers, ticket)
    }

    /// Sees to the sockets from `now` until it is `due`; returns the time.
    fn wait_until(
        &mut self,
        mut now: Instant,
        due: Instant,
        share: &mut Share<'_>,
    ) -> Result<Instant> {
        while now < due && !share.is_stopped() || now > self.polled_at + UNATTENDED_MAX {
            now = self.poll(due - share.job.scenario.pacer.spin(), share)?;
        }
        Ok(now)
    }

    /// Sends, waits until `until` at most and notes what was answered; returns the time.
    fn poll(&mut self, until: Instant, share: &mut Share<'_>) -> Result<Instant> {
        share.go_on()?;
        let ended = self.producer.poll(until)?;
        let (clock, acknowledged) = (share.clock, share.clock.now());
        for done in ended {
            let (result, records) = done.into_results();
            let ways = records.map(|((stamp, handed), passage)| {
                let [accepted, closed, sent] =
                    [passage.queued, passage.closed, passage.sent].map(|at| clock.at(at));
                let way = Way { due: stamp.due, handed, accepted, closed, sent, acknowledged };
                (stamp, way, passage.batch_records)
            });
            share.note(ways, result.err().map(|error| error.to_string()).as_deref());
        }
        share.handed.requests = self.producer.request_totals().into();
        self.polled_at = Instant::now();
        Ok(self.polled_at)
    }
}

/// Our consumer.
pub(crate) struct Reader {
    /// `None` only after it has been closed.
    consumer: Option<Consumer>,
    /// Records that came while it was joining its group.
    early: Vec<Arrival>,
    /// By name, the number of each topic and its place among them. In an arrival, the topics take
    /// the numbers of the partitions in turn.
    topics: BTreeMap<String, (usize, i32)>,
    new_partitions: Option<NewPartitions>,
    run: u32,
    /// Whether the clock is read for each record, and not only once for a batch.
    times_each_record: bool,
    is_member: bool,
}

impl Reader {
    /// Connects one that reads these partitions from these offsets on.
    pub(crate) fn connect(
        with: Equipment<'_>,
        subscription: usize,
        parts: &[TopicPart],
    ) -> Result<Self> {
        let job = with.job;
        let security = job.scenario.consumer_security().build()?;
        let mut config = job.scenario.consumer(&job.servers)?;
        config.allow_auto_create_topics = false;
        if job.scenario.joins_groups() {
            config.set("group.id", &groups::name(job, subscription))?;
            // The group has no offset in a partition that is added during the load.
            config.set("auto.offset.reset", "earliest")?;
        }
        let mut consumer = Consumer::connect_secured(config, &security)?;
        let mut new_partitions = None;
        if job.scenario.joins_groups() {
            consumer.subscribe(&Vec::from_iter(parts.iter().map(|it| it.name.as_str())))?;
        } else {
            let starts =
                parts.iter().flat_map(|it| it.starts.iter().map(|start| (&*it.name, *start)));
            let own: Vec<_> = starts.clone().map(|(topic, (index, _))| (topic, index)).collect();
            consumer.assign(&own);
            new_partitions = with.partition_counts.map(|it| NewPartitions::new(it.clone(), &own));
            for (topic, (partition, offset)) in starts {
                consumer.seek(topic, partition, offset)?;
            }
        }
        let topics = (0..).zip(parts).map(|(at, it)| (it.name.clone(), (it.number, at))).collect();
        let has_backlog = job.scenario.has_backlog();
        if has_backlog {
            keep_freed_memory();
            // This finds the leaders and connects to them before the timed read. No record of this
            // load exists yet.
            consumer.poll_each(Duration::ZERO, &mut |_| {})?;
        }
        let (is_member, consumer) = (job.scenario.joins_groups(), Some(consumer));
        Ok(Self {
            consumer,
            early: Vec::new(),
            topics,
            new_partitions,
            run: job.run,
            times_each_record: !has_backlog,
            is_member,
        })
    }
}

impl Drop for Reader {
    /// A member commits and leaves. The result shows how far its group has committed.
    fn drop(&mut self) {
        let _committed_or_not =
            self.consumer.take().filter(|_| self.is_member).map(Consumer::close);
    }
}

impl Consuming for Reader {
    fn join(&mut self, has_started: &dyn Fn() -> bool) -> Result<()> {
        let mut early = Vec::new();
        while early.is_empty() && !has_started() {
            self.poll(Clock::new(Instant::now()), &mut early)?;
        }
        self.early = early;
        Ok(())
    }

    fn poll(&mut self, clock: Clock, arrivals: &mut Vec<Arrival>) -> Result<()> {
        if !self.early.is_empty() {
            arrivals.extend(self.early.drain(..).map(|it| Arrival {
                readable: None,
                delivered: clock.now(),
                ..it
            }));
            return Ok(());
        }
        let Some(consumer) = &mut self.consumer else { return Ok(()) };
        self.new_partitions.iter_mut().try_for_each(|it| it.assign_to(consumer))?;
        let topics = i32::try_from(self.topics.len()).unwrap_or(1);
        consumer.poll_each(POLL, &mut |record| {
            let Some(&(topic, place)) = self.topics.get(record.topic) else { return };
            arrivals.extend(Arrival::of(self.run, topic, record).map(|it| Arrival {
                partition: record.partition * topics + place,
                delivered: if self.times_each_record { clock.now() } else { Duration::ZERO },
                ..it
            }));
        })?;
        let readable = Some(clock.at(consumer.readable_at()));
        arrivals.iter_mut().for_each(|arrival| arrival.readable = readable);
        if !self.times_each_record {
            let now = clock.now();
            arrivals.iter_mut().for_each(|arrival| arrival.delivered = now);
        }
        Ok(())
    }
}
