//! The topics and clients of a run with tiered storage.
//!
//! The plain, compacted and transactional topics are tiered, and keep little on their disks. A
//! further topic has large batches and a size limit, and is deleted and created again.

mod book;
pub(crate) mod operator;
mod reader;

use std::{cell::RefCell, rc::Rc};

use millrace_engine::{
    batch::Accepted,
    io::fake::Random,
    meta::{Image, NewTopic},
    shard::calls::Call,
    types::{Offset, PartitionIndex, TopicPartition},
};

pub(crate) use self::{
    book::{HIDDEN, REPLACED},
    reader::Reader,
};
use crate::{
    checker::BatchName,
    clients::{batch_with, plain_batch, produce},
    load::{COMPACTED_TOPIC, Load, PARTITIONS, PLAIN_TOPIC},
    machine::Machine,
    store::Store,
    transactions,
};

pub(crate) const PASSING_TOPIC: &str = "passing";

/// The ID of the first producer that writes only once.
const FIRST_IDLE_PRODUCER: i64 = 1 << 40;

/// A producer that has written one batch: its partition, its ID and the batch's offset.
type IdleProducer = (usize, i64, Offset);

pub(crate) struct Tiers {
    pub store: Rc<Store>,
    /// They begin with the partitions of the first loads, in the same order.
    pub readers: Vec<Reader>,
    /// Whether the tiered topics allow unclean elections.
    pub is_lossy: bool,
    /// Whether the consumers are to read to the end without delay.
    pub is_hurrying: bool,
    idle_producers: Rc<RefCell<Vec<IdleProducer>>>,
}

fn set(topic: &mut NewTopic, name: &str, value: &str) {
    topic.configs.insert(name.to_owned(), Some(value.to_owned()));
}

fn leader_of<'a>(
    image: &Image,
    machines: &'a [Machine],
    id: TopicPartition,
) -> Option<&'a Machine> {
    let leader = image.topic_by_id(id.topic)?.partition(id.partition)?.leader;
    machines.get(usize::try_from(leader.0 - 1).ok()?)
}

/// DeleteRecords can end inside such a batch.
fn wide_batch(name: BatchName, now_ms: i64) -> Accepted {
    batch_with(name, now_ms, |it| (it.last_offset_delta, it.record_count) = (2, 3))
}

impl Tiers {
    pub(crate) fn new(store: Rc<Store>, loads: &[Load], is_lossy: bool) -> Self {
        let names = [(PLAIN_TOPIC, 0), (PLAIN_TOPIC, 1), (COMPACTED_TOPIC, 0)];
        let reader = |(name, load): (_, &Load)| Reader::new(name, load.history().clone(), is_lossy);
        let readers = names.into_iter().zip(loads).map(reader).collect();
        Self { store, readers, is_lossy, is_hurrying: false, idle_producers: Rc::default() }
    }

    pub(crate) fn add_transactional_topic(&mut self) {
        let reader = |at| Reader::new((transactions::TOPIC, at), Rc::default(), self.is_lossy);
        self.readers.extend([0, 1].map(reader));
    }

    /// Turns tiering on, unless the topic is an internal one.
    pub(crate) fn configure(&self, topic: &mut NewTopic, random: &mut Random) {
        if topic.name.starts_with("__") {
            return;
        }
        set(topic, "remote.storage.enable", "true");
        set(topic, "segment.ms", random.pick(&["400", "1200"]));
        set(topic, "file.delete.delay.ms", "500");
        if topic.name != COMPACTED_TOPIC {
            let limits = [("bytes", "1"), ("bytes", "2000"), ("ms", "200")];
            let (unit, limit) = random.pick(&limits);
            set(topic, &format!("local.retention.{unit}"), limit);
        }
        if self.is_lossy {
            // With three replicas, the loss of the ISR would also be that of the quorum.
            topic.replication_factor = 2;
            set(topic, "unclean.leader.election.enable", "true");
            set(topic, "min.insync.replicas", "1");
        }
    }

    pub(crate) fn passing_topic(&self, random: &mut Random) -> NewTopic {
        let mut topic = NewTopic::with_defaults(PASSING_TOPIC);
        (topic.partitions, topic.replication_factor) = (1, 2);
        self.configure(&mut topic, random);
        // With a local limit, the topic could not stop its uploads.
        match random.chance(50) {
            true => set(&mut topic, "local.retention.bytes", "1"),
            false => topic.configs.retain(|name, _| !name.starts_with("local.")),
        }
        set(&mut topic, "remote.log.delete.on.disable", "true");
        set(&mut topic, "retention.bytes", random.pick(&["1000", "100000"]));
        topic
    }

    /// Sends the requests of one step.
    pub(crate) fn send(
        &self,
        image: &Image,
        machines: &[Machine],
        random: &mut Random,
        now_ms: usize,
    ) {
        for reader in &self.readers {
            reader.send(image, machines, random);
        }
        match random.below(40) {
            0..4 => drop(use_passing_topic(image, machines, random)),
            4 | 5 if !self.is_lossy => drop(self.write_again(image, machines, random, now_ms)),
            _ => {}
        }
    }

    /// Starts a producer that writes once, or lets one repeat its batch. A leader that has never
    /// had that batch on its disk must know it from the bucket's producer state.
    fn write_again(
        &self,
        image: &Image,
        machines: &[Machine],
        random: &mut Random,
        now_ms: usize,
    ) -> Option<()> {
        let idle = self.idle_producers.clone();
        let is_new = idle.borrow().is_empty() || random.chance(10);
        let (at, producer, offset) = match is_new {
            true => {
                let producer = FIRST_IDLE_PRODUCER + i64::try_from(now_ms).expect("small");
                (random.below(PARTITIONS), producer, Offset(i64::MAX))
            }
            false => random.pick(&idle.borrow()),
        };
        let (book, (id, _)) = (self.readers[at].book.borrow(), self.readers[at].state(image)?);
        let machine = leader_of(image, machines, id).filter(|_| offset >= book.deletable())?;
        let history = book.history().clone();
        produce(machine, id, (plain_batch, (producer, 0)), -1, move |offset| {
            history.borrow_mut().commit(offset, (producer, 0));
            idle.borrow_mut().extend(is_new.then_some((at, producer, offset)));
        });
        Some(())
    }

    /// Lets the store work, and checks it and the replicas.
    pub(crate) fn step(
        &self,
        image: Option<&Image>,
        machines: &[Machine],
        now_ms: usize,
    ) -> Result<(), String> {
        for (reader, image) in self.readers.iter().filter_map(|it| Some((it, image?))) {
            reader.check_replicas(image, machines);
            if self.is_hurrying {
                reader.hurry(image, machines);
            }
        }
        for upload in self.store.step(now_ms) {
            let (folder, it) = (&upload.folder, &upload.manifest);
            let (term, start, end) = (it.term, it.start, it.end);
            millrace_engine::notice!(info: "{now_ms} ms: {folder}: term {term}, {start} to {end}");
            if let Some(reader) = self.readers.iter().find(|it| it.has_folder(folder)) {
                reader.book.borrow_mut().check_upload(upload);
            }
        }
        self.store.objects().verdict()?;
        self.readers.iter().try_for_each(Reader::verdict)
    }
}

/// Writes a batch, or rarely deletes records. Only the store's rules are checked for this topic.
fn use_passing_topic(image: &Image, machines: &[Machine], random: &mut Random) -> Option<()> {
    let id = TopicPartition { topic: image.topic(PASSING_TOPIC)?.id, partition: PartitionIndex(0) };
    let machine = leader_of(image, machines, id)?;
    if !random.chance(2) {
        produce(machine, id, (wide_batch, (-1, -1)), 1, drop);
        return Some(());
    }
    let (shard, end) = (machine.shard()?, machine.log_of(id)?.offsets().high_watermark());
    let below = end.0 - random.pick(&[0, 1, 20, 100]);
    machine.spawn(async move {
        let _may_fail = Box::pin(shard.call(id, Call::DeleteRecords, below)).await;
    });
    Some(())
}
