//! Transactional producers of both protocols, their zombies, and `read_committed` consumers.

mod ledger;
mod producer;

use std::{cell::RefCell, rc::Rc};

use millrace_engine::{
    group::call::{Call, FetchOffsets, GroupResponse},
    io::fake::{FakeEnv, Random},
    meta::{Image, NewTopic},
    shard::{
        Shard,
        reads::{FetchPartition, FetchRules, Fetched, ReadSpec},
    },
    txn::TRANSACTION_STATE_TOPIC,
    types::{PartitionIndex, TopicPartition},
};

use self::{
    ledger::{Ledger, Offsets, Serial, visible_in},
    producer::Producer,
};
use crate::machine::Machine;

pub(crate) const TOPIC: &str = "ledger";
const PARTITIONS: usize = 2;

/// The transactional IDs, which also name their groups.
const IDS: [&str; 2] = ["first", "second"];

/// The topics that the clients need, besides `__consumer_offsets`.
pub(crate) fn topics() -> [NewTopic; 2] {
    [(TOPIC, 2), (TRANSACTION_STATE_TOPIC, 2)].map(|(name, partitions)| NewTopic {
        partitions,
        replication_factor: 3,
        ..NewTopic::with_defaults(name)
    })
}

fn partition_of(image: &Image, at: usize) -> Option<TopicPartition> {
    let partition = PartitionIndex(i32::try_from(at).expect("small"));
    Some(TopicPartition { topic: image.topic(TOPIC)?.id, partition })
}

/// The leader of a partition as `shard` knows it.
fn leader<'a>(
    machines: &'a [Machine],
    shard: &Shard<FakeEnv>,
    id: TopicPartition,
) -> Option<&'a Machine> {
    let leader = shard.image().topic_by_id(id.topic)?.partition(id.partition)?.leader;
    machines.get(usize::try_from(leader.0 - 1).ok()?)
}

/// What one consumer has read from the start of a partition.
#[derive(Default)]
struct Consumer {
    offset: i64,
    visible: Vec<Serial>,
}

/// The instances of one transactional ID.
struct Application {
    newest: Rc<RefCell<Producer>>,
    older: Vec<Rc<RefCell<Producer>>>,
    /// The offsets of its group as it was last told, if all were stable.
    offsets: Rc<RefCell<Option<Offsets>>>,
}

pub(crate) struct Clients {
    ledger: Rc<RefCell<Ledger>>,
    applications: [Application; IDS.len()],
    consumers: [Rc<RefCell<Consumer>>; PARTITIONS],
}

impl Clients {
    pub(crate) fn new() -> Self {
        let ledger = Rc::<RefCell<Ledger>>::default();
        let applications = [0, 1].map(|owner| Application {
            newest: Rc::new(Producer::new(owner, ledger.clone()).into()),
            older: Vec::new(),
            offsets: Rc::default(),
        });
        Self { ledger, applications, consumers: Default::default() }
    }

    pub(crate) fn verdict(&self) -> Result<(), String> {
        self.ledger.borrow().verdict()
    }

    /// The number of commits of each transactional ID.
    pub(crate) fn commits(&self) -> [usize; IDS.len()] {
        [0, 1].map(|owner| self.ledger.borrow().commits_of(owner))
    }

    /// Lets each producer send a request, and sometimes starts a new instance beside an old one.
    pub(crate) fn produce(&mut self, machines: &[Machine], random: &mut Random, now_ms: usize) {
        for (owner, application) in self.applications.iter_mut().enumerate() {
            let Application { newest, older, .. } = application;
            if newest.borrow().has_identity() {
                older.iter().for_each(|it| it.borrow_mut().replace());
                if newest.borrow().is_dead() || random.below(500) == 0 {
                    let next = Rc::new(Producer::new(owner, self.ledger.clone()).into());
                    older.push(std::mem::replace(newest, next));
                }
            }
            older.retain(|it| !it.borrow().is_dead());
            for producer in older.iter().chain([&*newest]) {
                let asked = machines[random.below(machines.len())].shard();
                asked.and_then(|asked| send(machines, &asked, producer, random, now_ms));
            }
        }
    }

    /// Sends a fetch of records or of stable offsets.
    pub(crate) fn consume(&self, machines: &[Machine], random: &mut Random) -> Option<()> {
        let (choice, at) = (random.below(12), random.below(PARTITIONS));
        let machine = &machines[random.below(machines.len())];
        let (asked, ledger) = (machine.shard()?, self.ledger.clone());
        let partition = match choice {
            0..2 => partition_of(&asked.image(), at)?,
            2 => asked.coordinator_of(IDS[at])?,
            _ => return None,
        };
        let machine = if choice == 0 { machine } else { leader(machines, &asked, partition)? };
        let shard = machine.shard()?;
        let (consumer, told) = (self.consumers[at].clone(), self.applications[at].offsets.clone());
        machine.spawn(async move {
            if choice == 2 {
                let offsets = stable_offsets(&shard, partition, IDS[at]).await;
                offsets.iter().flatten().for_each(|(_, it)| ledger.borrow_mut().observe(*it));
                told.replace(offsets);
                return;
            }
            let offset = consumer.borrow().offset;
            let (visible, next) = visible_in(&fetch(&shard, partition, offset).await);
            visible.iter().for_each(|serial| ledger.borrow_mut().observe(*serial));
            let mut consumer = consumer.borrow_mut();
            if let Some(next) = next.filter(|_| consumer.offset == offset) {
                consumer.offset = next.0;
                consumer.visible.extend(visible);
            }
        });
        Some(())
    }

    /// Whether no transaction is open anywhere, and the consumers have read everything.
    pub(crate) fn is_settled(&self, machines: &[Machine]) -> bool {
        let shards = || machines.iter().flat_map(Machine::shards);
        let has_read = |(at, consumer): (usize, &Rc<RefCell<Consumer>>)| {
            let mut logs =
                shards().filter_map(|shard| shard.log_of(partition_of(&shard.image(), at)?));
            logs.all(|log| log.offsets().log_end().0 == consumer.borrow().offset)
        };
        shards().all(|shard| shard.transaction_statistics().open == 0)
            && self.consumers.iter().enumerate().all(has_read)
            && self.applications.iter().all(|it| it.offsets.borrow().is_some())
    }

    /// Has the offsets be fetched again.
    pub(crate) fn forget_offsets(&self) {
        self.applications.iter().for_each(|it| *it.offsets.borrow_mut() = None);
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        let partitions = self.consumers.each_ref().map(|it| it.borrow().visible.clone());
        let offsets =
            self.applications.each_ref().map(|it| it.offsets.take().expect("it is settled"));
        self.ledger.borrow_mut().check(&partitions, &offsets)
    }
}

fn send(
    machines: &[Machine],
    asked: &Shard<FakeEnv>,
    producer: &Rc<RefCell<Producer>>,
    random: &mut Random,
    now_ms: usize,
) -> Option<()> {
    let (request, in_flight) = producer.borrow_mut().poll(random, now_ms)?;
    let target = request.target(asked)?;
    let machine = leader(machines, asked, target)?;
    machine.spawn(Box::pin(request.send(machine.shard()?, target, producer.clone(), in_flight)));
    Some(())
}

async fn fetch(shard: &Shard<FakeEnv>, partition: TopicPartition, offset: i64) -> Fetched {
    let read = ReadSpec {
        offset,
        max_bytes: 500,
        leader_epoch: -1,
        last_epoch: -1,
        read_committed: true,
        allows_follower: true,
        preferred_replica: -1,
    };
    let rules = FetchRules { max_wait_ms: 0, min_bytes: 1, max_bytes: 500 };
    Box::pin(shard.fetch(&[FetchPartition { partition, read }], rules)).await.remove(0)
}

async fn stable_offsets(
    shard: &Shard<FakeEnv>,
    coordinator: TopicPartition,
    group: &str,
) -> Option<Offsets> {
    let fetch = FetchOffsets { group: group.to_owned(), partitions: None, member: None };
    match shard.call_group(coordinator, Call::FetchStableOffsets(fetch)).await {
        Ok(GroupResponse::StableOffsets(offsets)) => offsets
            .iter()
            .map(|(it, is_stable)| {
                is_stable.then(|| (it.partition, Serial::try_from(it.offset).expect("a serial")))
            })
            .collect(),
        _ => None,
    }
}
