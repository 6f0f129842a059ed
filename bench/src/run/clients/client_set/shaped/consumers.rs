//! The consumers of one thread.

use std::{
    collections::BTreeMap,
    os::fd::{AsFd, BorrowedFd},
    sync::{PoisonError, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use millrace_client::{
    error::Result,
    shaped::{Leaders, ShapedConsumer, Tag, Template},
};

use super::Shared;
use crate::{
    payload::Stamp,
    run::{
        clients::consumers::Read,
        clock::Clock,
        job::{SetPosition, layout::TopicPart},
    },
};

pub(super) struct Consumers<'s> {
    shared: &'s Shared,
    topic: &'s str,
    template: Template,
    /// These and the next two have the number of their subscription.
    unconnected: Vec<(usize, Vec<TopicPart>)>,
    connections: Vec<(usize, ShapedConsumer)>,
    read: BTreeMap<usize, Read>,
    batches: Vec<(i32, Tag)>,
}

impl<'s> Consumers<'s> {
    /// A consumer that reads after the load connects then, because brokers close idle connections.
    pub(crate) fn new(
        shared: &'s Shared,
        place: SetPosition,
        topic: &'s str,
        template: Template,
    ) -> Result<Self> {
        let unconnected = Vec::from_iter(shared.job.consumers(place));
        let read = unconnected.iter().map(|it| (it.0, Read::default())).collect();
        let (connections, batches) = Default::default();
        let mut this = Self { shared, topic, template, unconnected, connections, read, batches };
        if shared.job.scenario.consumers > 0 {
            this.connect()?;
        }
        Ok(this)
    }

    fn connect(&mut self) -> Result<()> {
        let (job, unconnected) = (&self.shared.job, std::mem::take(&mut self.unconnected));
        if unconnected.is_empty() {
            return Ok(());
        }
        let config = job.scenario.consumer(&job.servers)?;
        let leaders =
            Leaders::find(&config.client, &job.scenario.consumer_security().build()?, self.topic)?;
        for (subscription, parts) in unconnected {
            let links =
                ShapedConsumer::connect(&leaders, &config, &parts[0].starts, &self.template)?;
            self.connections.extend(links.into_iter().map(|it| (subscription, it)));
        }
        Ok(())
    }

    pub(crate) fn sockets(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.connections.iter().map(|it| it.1.as_fd())
    }

    /// Takes one flag of `readable` for each socket. Returns how many batches came, or `None` if a
    /// consumer failed, which ends all of them.
    pub(crate) fn serve(
        &mut self,
        clock: Clock,
        readable: &mut impl Iterator<Item = bool>,
        scratch: &mut [u8],
        is_measured: bool,
    ) -> Option<usize> {
        let (mut count, now) = (0, Instant::now());
        let may_connect = self.shared.may_read.get().is_some() && self.shared.over.get().is_none();
        let connected = if may_connect { self.connect() } else { Ok(()) };
        let served = connected.and_then(|()| {
            (0..self.connections.len()).try_for_each(|at| {
                if readable.next() == Some(true) {
                    let received = self.connections[at].1.receive(scratch, &mut self.batches);
                    count += self.note_batches(self.connections[at].0, clock.now(), is_measured);
                    received?;
                }
                self.connections[at].1.advance(now)
            })
        });
        if let Err(error) = &served {
            self.connections.clear();
            self.read.values_mut().for_each(|it| it.failure = Some(error.to_string()));
        }
        served.ok().map(|()| count)
    }

    /// Returns how many of them belong to this load.
    fn note_batches(&mut self, subscription: usize, now: Duration, is_measured: bool) -> usize {
        let (scenario, read) =
            (&self.shared.job.scenario, self.read.entry(subscription).or_default());
        let mut ledger =
            self.shared.ledgers[subscription].lock().unwrap_or_else(PoisonError::into_inner);
        let (records, mut own, mut new) = (scenario.batch_records, 0, 0);
        for (partition, tag) in self.batches.drain(..) {
            let Some(first) = Stamp::read(self.shared.job.run, &tag) else { continue };
            own += 1;
            let (counts, is_new) =
                (first.due >= scenario.warmup(), ledger.insert_many(first, records));
            if !read.received.note_batch(partition, (first, records), counts, is_new) {
                continue;
            }
            new += u64::from(records);
            if counts {
                read.bytes += u64::from(records) * scenario.record_size_bytes as u64;
            }
            if counts && scenario.consumers > 0 {
                read.latency.record_many(now.saturating_sub(first.due), records);
            }
        }
        read.during_load += if is_measured { new } else { 0 };
        self.shared.delivered.fetch_add(new, Relaxed);
        own
    }

    pub(crate) fn finish(self) -> Vec<(usize, Read)> {
        self.read.into_iter().collect()
    }
}
