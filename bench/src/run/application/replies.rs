//! Reads the reply topics from their ends, without a group, and judges each reply.
//!
//! Every process with producers reads all replies, and takes those to its own records. So a reply
//! counts exactly once, and its latency is measured on one clock.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use millrace_client::{
    admin::OffsetSpec,
    consumer::{Consumer, RecordView},
    error::Result,
};

use super::{
    checks::{Checks, Fault},
    contents::{Contents, Decoders, Matcher},
    lock,
    pending::{Pending, Reply},
};
use crate::{
    partition_counts::{NewPartitions, PartitionCounts},
    run::clock::Clock,
    scenario::{Lookup, Place, Scenario},
    security,
    templates::{Schemas, Templates},
    topic,
};

/// The longest wait for replies before the timeouts are looked at.
const POLL: Duration = Duration::from_millis(50);

/// A partition of a reply topic, and where it ended before the load.
pub(super) type Start = (String, i32, i64);

/// All partitions of the reply topics, and their counts from now on.
pub(super) fn starts(load: &Scenario, servers: &str) -> Result<(Vec<Start>, Arc<PartitionCounts>)> {
    let (servers, settings) = load.reply_cluster(servers);
    let settings = settings.build()?;
    let mut admin = security::admin(servers, &settings)?;
    let mut starts = Vec::new();
    let mut counts = Vec::new();
    for name in load.reply_topics() {
        let partitions = topic::existing_partitions(&mut admin, load.reply_flag(name), name)?;
        let ends = topic::offsets(&mut admin, name, &partitions, OffsetSpec::Latest)?;
        starts.extend(ends.into_iter().map(|(partition, end)| (name.to_owned(), partition, end)));
        counts.push((name.to_owned(), partitions.len()));
    }
    Ok((starts, PartitionCounts::watch(servers, settings, counts)?))
}

/// What the producers and the readers of one process share about the replies.
#[derive(Debug)]
pub(super) struct Inbox {
    pub(super) matcher: Matcher,
    /// Where a record and where its reply have the unique value.
    pub(super) places: (Place, Place),
    pub(super) schemas: Option<Arc<dyn Schemas>>,
    pub(super) templates: Arc<Templates>,
    /// The IDs of the schemas of the keys and of the values, if those come from files.
    pub(super) file_ids: [Option<i32>; 2],
    pub(super) checks: Checks,
    /// Each reply topic, and whether its replies are errors.
    pub(super) topics: Vec<(String, bool)>,
    /// For each producer of the load, whether it is in this process.
    pub(super) is_own: Vec<bool>,
    pub(super) pending: Mutex<Pending>,
}

/// What a thread uses again for each record.
#[derive(Default)]
pub(crate) struct Scratch {
    pub(super) text: String,
    pub(super) digests: Vec<u64>,
    lookups: Option<Vec<Lookup>>,
}

impl Inbox {
    fn decoders(&self) -> Decoders<'_> {
        let encoders = self.templates.encoders();
        let of_files = [0, 1].map(|part| encoders[part].zip(self.file_ids[part]));
        Decoders { templates: &self.templates, registry: self.schemas.as_deref(), of_files }
    }

    fn take(&self, record: &RecordView<'_>, now: Duration, scratch: &mut Scratch) {
        let Some(topic) = self.topics.iter().position(|it| it.0 == record.topic) else { return };
        let is_error_topic = self.topics[topic].1;
        let lookups = scratch.lookups.get_or_insert_with(|| self.checks.lookups(&self.places.1));
        let reply = Contents::new(record, self.decoders(), lookups);
        let mut found = self.matcher.find(&reply, &self.places.1, &mut scratch.text);
        if is_error_topic && !matches!(found, Ok(Some(_))) {
            // A dead letter is usually the record itself.
            found = self.matcher.find(&reply, &self.places.0, &mut scratch.text);
        }
        let Ok(Some(index)) = found else { return lock(&self.pending).ignore(found.err()) };
        if !usize::try_from(index % self.is_own.len() as u64).is_ok_and(|it| self.is_own[it]) {
            return;
        }
        if self.checks.digests() > 0 {
            scratch.digests.clear();
            scratch.digests.extend(lock(&self.pending).digests_of(index));
        }
        let fault = match is_error_topic {
            true => Some(Fault::Topic),
            false => self.checks.fault(&reply, &scratch.digests, &mut scratch.text),
        };
        let mut pending = lock(&self.pending);
        if pending.receive(Reply { index, topic, is_error: fault.is_some() }, now)
            && let Some(fault) = fault
            && pending.replies.examples.lack(record.topic, fault.rule())
        {
            // Decoding may ask the registry, which the producers must not wait for.
            drop(pending);
            let example = fault.example(&reply);
            lock(&self.pending).replies.examples.offer(example);
        }
    }
}

/// The consumer of some partitions of the reply topics.
pub(super) struct Reader {
    consumer: Consumer,
    new_partitions: NewPartitions,
    scratch: Scratch,
}

impl Reader {
    pub(super) fn connect(
        load: &Scenario,
        servers: &str,
        starts: &[Start],
        counts: Arc<PartitionCounts>,
    ) -> Result<Self> {
        let (servers, settings) = load.reply_cluster(servers);
        let mut config = load.consumer(servers)?;
        config.allow_auto_create_topics = false;
        let mut consumer = Consumer::connect_secured(config, &settings.build()?)?;
        let own = Vec::from_iter(starts.iter().map(|it| (it.0.as_str(), it.1)));
        consumer.assign(&own);
        for (topic, partition, offset) in starts {
            consumer.seek(topic, *partition, *offset)?;
        }
        // This connects to the leaders. No record of the load exists yet.
        consumer.poll_each(Duration::ZERO, &mut |_| {})?;
        let new_partitions = NewPartitions::new(counts, &own);
        Ok(Self { consumer, new_partitions, scratch: Scratch::default() })
    }

    /// Puts the next replies in `inbox`, and returns how long it worked on them.
    pub(super) fn poll(&mut self, inbox: &Inbox, clock: Clock) -> Result<Duration> {
        self.new_partitions.assign_to(&mut self.consumer)?;
        let polled_at = clock.now();
        let mut take = |record: &RecordView<'_>| inbox.take(record, clock.now(), &mut self.scratch);
        if self.consumer.poll_each(POLL, &mut take)? == 0 {
            return Ok(Duration::ZERO);
        }
        Ok(clock.now().saturating_sub(clock.at(self.consumer.readable_at()).max(polled_at)))
    }
}
