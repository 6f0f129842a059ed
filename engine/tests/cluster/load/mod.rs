//! The partitions of every run with their clients: two plain ones, a compacted one, and the one
//! that stores a group's committed offsets. Some runs add a mirrored one.

pub(crate) mod compacted;
pub(crate) mod mirrored;
mod offsets;

use std::{cell::RefCell, fmt, rc::Rc};

use millrace_engine::{
    group::OFFSETS_TOPIC,
    io::{buf::Chain, fake::Random},
    meta::{Image, NewTopic, PartitionState},
    types::{Offset, PartitionIndex, TopicPartition},
};

use self::offsets::Group;
use crate::{
    checker::{BatchName, History, batches_of},
    clients::{self, Producer},
    machine::Machine,
};

pub(crate) const PLAIN_TOPIC: &str = "plain";
pub(crate) const COMPACTED_TOPIC: &str = "compacted";

/// The partitions of the plain topic, which come first in [`Load::all`].
pub(crate) const PARTITIONS: usize = 2;

/// The place of the committed offsets in [`Load::all`].
pub(crate) const GROUP: usize = 3;

/// The place of [`Load::mirrored`] in a run that has it.
pub(crate) const MIRRORED: usize = 4;

/// Segments roll by age, because a run writes much less than the smallest `segment.bytes`.
pub(crate) fn topics(random: &mut Random) -> [NewTopic; 3] {
    let compaction = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01")];
    let tombstones = [&compaction[..], &[("delete.retention.ms", "500")]].concat();
    let topics = [
        (PLAIN_TOPIC, 2, &[][..]),
        (COMPACTED_TOPIC, 1, &tombstones),
        (OFFSETS_TOPIC, 1, &compaction),
    ];
    topics.map(|(name, partitions, settings)| {
        let segment_ms =
            if name == COMPACTED_TOPIC { "1500" } else { random.pick(&["2500", "60000"]) };
        let common = [("segment.ms", segment_ms), ("file.delete.delay.ms", "500")];
        let configs = settings.iter().chain(&common);
        let configs = configs.map(|(name, value)| (name.to_string(), Some(value.to_string())));
        let configs = configs.collect();
        NewTopic { partitions, replication_factor: 3, configs, ..NewTopic::with_defaults(name) }
    })
}

#[derive(Clone, Copy)]
pub(crate) enum Request {
    Write,
    UnreplicatedWrite,
    Read,
}

enum Client {
    Plain(Producer),
    Keyed(Producer),
    Group(Group),
    Mirrored(mirrored::Mirrors),
}

/// One partition with its clients.
pub(crate) struct Load {
    topic: &'static str,
    partition: PartitionIndex,
    history: Rc<RefCell<History>>,
    client: Client,
    /// Whether unclean elections may lose acknowledged records.
    is_lossy: bool,
}

impl Load {
    pub(crate) fn all() -> Vec<Self> {
        let load = |topic, index, client| Self {
            topic,
            partition: PartitionIndex(index),
            history: Rc::default(),
            client,
            is_lossy: false,
        };
        vec![
            load(PLAIN_TOPIC, 0, Client::Plain(Producer::new(clients::plain_batch))),
            load(PLAIN_TOPIC, 1, Client::Plain(Producer::new(clients::plain_batch))),
            load(COMPACTED_TOPIC, 0, Client::Keyed(Producer::new(compacted::keyed_batch))),
            load(OFFSETS_TOPIC, 0, Client::Group(Group::default())),
        ]
    }

    /// As [`Load::all`], with records that a look-up by time can find in the plain topic.
    pub(crate) fn tiered(is_lossy: bool) -> Vec<Self> {
        let mut all = Self::all();
        for load in &mut all[..PARTITIONS] {
            load.client = Client::Plain(Producer::new(compacted::keyed_batch));
        }
        all[..GROUP].iter_mut().for_each(|load| load.is_lossy = is_lossy);
        all
    }

    /// The partitions with records, whose clients go on after a loss.
    pub(crate) fn lossy() -> Vec<Self> {
        let mut all = Self::all();
        all[PARTITIONS].client = Client::Keyed(Producer::new(compacted::lasting_batch));
        all.into_iter().take(GROUP).map(|load| Self { is_lossy: true, ..load }).collect()
    }

    /// The acknowledged records of a lossy load that compaction never removes.
    pub(crate) fn lasting_records(&self) -> Vec<(Offset, BatchName)> {
        match &self.client {
            Client::Plain(producer) => producer.sent_once(),
            Client::Keyed(producer) => producer
                .sent_once()
                .into_iter()
                .filter(|it| compacted::is_last_value(it.0))
                .collect(),
            Client::Group(_) | Client::Mirrored(_) => Vec::new(),
        }
    }

    pub(crate) fn is_lossy(&self) -> bool {
        self.is_lossy
    }

    pub(crate) fn mirrored() -> Self {
        let (partition, client) = (PartitionIndex(0), Client::Mirrored(Default::default()));
        Self { topic: mirrored::TOPIC, partition, history: Rc::default(), client, is_lossy: false }
    }

    pub(crate) fn history(&self) -> &Rc<RefCell<History>> {
        &self.history
    }

    pub(crate) fn state<'a>(
        &self,
        image: &'a Image,
    ) -> Option<(TopicPartition, &'a PartitionState)> {
        let (topic, partition) = (image.topic(self.topic)?, self.partition);
        Some((TopicPartition { topic: topic.id, partition }, topic.partition(partition)?))
    }

    /// The number of in-sync replicas that a write needs.
    pub(crate) fn min_isr(&self, image: &Image) -> usize {
        let topic = image.topic(self.topic).expect("the topic exists");
        let state = topic.partition(self.partition).expect("the partition exists");
        state.min_isr(topic.config.min_insync_replicas)
    }

    /// The number of writes that all in-sync replicas have acknowledged.
    pub(crate) fn acknowledged(&self) -> i32 {
        match &self.client {
            Client::Plain(producer) | Client::Keyed(producer) => producer.acknowledged(),
            Client::Group(group) => group.commits(),
            Client::Mirrored(mirrors) => mirrors.acknowledged(),
        }
    }

    /// The number of times that the committed offsets were fetched and checked.
    pub(crate) fn fetches(&self) -> usize {
        if let Client::Group(group) = &self.client { group.fetches() } else { 0 }
    }

    /// Sends a request to `machine`. `newest` is the partition's state in the newest metadata.
    pub(crate) fn send(
        &self,
        request: Request,
        machine: &Machine,
        (id, newest): (TopicPartition, &PartitionState),
        now_ms: usize,
    ) {
        match (&self.client, request) {
            (Client::Plain(producer), Request::Write) if self.is_lossy => {
                producer.send_once(machine, id, (i64::try_from(now_ms).expect("small"), 0));
            }
            (Client::Keyed(producer), Request::Write) if self.is_lossy => {
                let name = self.next_batch(machine, id);
                name.inspect(|name| producer.send_once(machine, id, *name));
            }
            (_, Request::Read) if self.is_lossy => {}
            (Client::Plain(producer) | Client::Keyed(producer), Request::Write) => {
                producer.send(machine, id, &self.history);
            }
            (Client::Plain(_) | Client::Keyed(_), Request::Read) => {
                clients::consume(machine, id, &self.history);
            }
            (Client::Mirrored(mirrors), Request::Write) => {
                mirrors.send(machine, id, &self.history, now_ms);
            }
            (Client::Mirrored(_), Request::Read) => {
                clients::consume_with(machine, id, &self.history, mirrored::check_batches);
            }
            (Client::Plain(_) | Client::Mirrored(_), Request::UnreplicatedWrite) => {
                clients::produce_unreplicated(machine, id, now_ms);
            }
            (Client::Group(group), Request::Write) => group.commit(machine, id, now_ms),
            (Client::Group(group), Request::Read) => {
                // A coordinator that does not know yet that it was replaced may return old offsets.
                let is_current = |image: &Image| {
                    let epoch = self.state(image).map(|(_, state)| state.leader_epoch);
                    epoch == Some(newest.leader_epoch)
                };
                if machine.owner(id).is_some_and(|shard| is_current(&shard.image())) {
                    group.fetch(machine, id, &self.history);
                }
            }
            (Client::Keyed(_) | Client::Group(_), Request::UnreplicatedWrite) => {}
        }
    }

    /// A batch whose sequence number is the next offset of a leader that has committed its whole
    /// log. Each leader has a producer of its own, so a second copy is a duplicate.
    fn next_batch(&self, machine: &Machine, id: TopicPartition) -> Option<BatchName> {
        let epoch = self.state(&machine.owner(id)?.image())?.1.leader_epoch;
        let offsets = machine.log_of(id)?.offsets();
        let end = Some(offsets.log_end()).filter(|end| *end == offsets.high_watermark())?;
        Some((epoch.0.into(), i32::try_from(end.0).expect("small")))
    }

    /// Checks the whole log of each replica at the end of a run.
    pub(crate) fn check_logs(&self, logs: &[Chain]) {
        let history = &mut *self.history.borrow_mut();
        match &self.client {
            Client::Plain(_) => {
                history.check_logs(&logs.iter().map(batches_of).collect::<Vec<_>>())
            }
            Client::Mirrored(_) => {
                logs.iter().for_each(|log| mirrored::check_batches(history, log));
                history.check_logs(&logs.iter().map(batches_of).collect::<Vec<_>>());
            }
            Client::Keyed(_) => compacted::check_logs(history, logs),
            Client::Group(_) => compacted::check_equal_tables(history, logs),
        }
    }
}

impl fmt::Display for Load {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{}", self.topic, self.partition.0)
    }
}
