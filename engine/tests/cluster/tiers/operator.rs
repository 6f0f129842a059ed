//! An operator who copies buckets, puts old objects back, starts clones on one bucket, loses a
//! directory, and turns tiering on late. Afterwards every acknowledged record must be readable.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use millrace_engine::{
    config::{Change, Operation},
    io::{
        Spawn,
        fake::{Random, Sim},
    },
    meta::{Command, ConfigResource, Image, NewTopic, TopicRef, writer::Submission},
    shard::reads::{FetchPartition, FetchRules, ReadSpec},
    tier::{self, RebuildOptions},
    types::{Offset, PartitionIndex, TopicPartition},
};

use super::set;
use crate::{
    checker::batches_of,
    clients::{plain_batch, produce},
    machine::{Ending, Machine, VOTERS},
    network::Wires,
    store::{Store, Trouble},
    world::LIVENESS,
};

/// Begins the text of a violation in which an acknowledged record cannot be read.
pub(crate) const LOST: &str = "an acknowledged record is lost";

const TOPIC: &str = "kept";
const STEP_MS: usize = 4;
const PATIENCE_MS: usize = 20_000;

#[derive(Clone, Copy, Debug)]
pub(crate) enum BucketMistake {
    /// An older manifest is put back, and later the latest one, or it is rebuilt.
    OlderManifest,
    /// A copy of the disk is started beside the node, and the topic is deleted there.
    Clone,
    /// The partition's directory is lost, and the node starts twice during an outage.
    LostDirectory,
    /// Tiering is turned on after the followers have deleted more than the leader, which then dies.
    LateTiering,
    /// The node runs on an older copy of the bucket for a while.
    CopiedBucket,
}

impl BucketMistake {
    pub(crate) const ALL: [Self; 5] = [
        Self::OlderManifest,
        Self::Clone,
        Self::LostDirectory,
        Self::LateTiering,
        Self::CopiedBucket,
    ];
}

struct Site {
    random: Random,
    now_ms: usize,
    store: Rc<Store>,
    /// The first network is that of the real nodes, and the second that of a clone.
    wires: [Rc<Wires>; 2],
    machines: Vec<Machine>,
    /// The producer of each acknowledged offset.
    acknowledged: Rc<RefCell<BTreeMap<i64, i64>>>,
    reused: Rc<Cell<Option<i64>>>,
    is_loaded: bool,
}

fn settings() -> Vec<String> {
    ["millrace.tier.url=file:///x", "millrace.tier.upload.ms=100"].map(str::to_owned).into()
}

/// Returns the number of acknowledged records, or the first violation.
pub(crate) fn run(seed: u64, mistake: BucketMistake) -> Result<u64, String> {
    let is_cluster = matches!(mistake, BucketMistake::LateTiering);
    let mut site = Site::new(seed, is_cluster);
    site.create_topic(is_cluster)?;
    match mistake {
        BucketMistake::OlderManifest => site.put_manifest_back()?,
        BucketMistake::Clone => site.delete_at_clone()?,
        BucketMistake::LostDirectory => site.lose_directory()?,
        BucketMistake::LateTiering => site.turn_tiering_on()?,
        BucketMistake::CopiedBucket => site.use_copied_bucket()?,
    }
    site.read_all()
}

impl Site {
    fn new(seed: u64, is_cluster: bool) -> Self {
        let (mut random, wires) = (Random::new(seed), <[Rc<Wires>; 2]>::default());
        let store = Store::new(random.bits());
        let machine = |at| {
            let mut machine = match is_cluster {
                true => Machine::new(at, wires[0].clone(), &settings(), random.bits()),
                false => Machine::alone(wires[0].clone(), &settings(), random.bits()),
            };
            machine.connect(&store);
            machine.start(&mut random);
            machine
        };
        let machines = (0..if is_cluster { VOTERS } else { 1 }).map(machine).collect();
        let (acknowledged, reused) = Default::default();
        Self { random, now_ms: 0, store, wires, machines, acknowledged, reused, is_loaded: false }
    }

    fn image(&self) -> Option<Arc<Image>> {
        let real =
            self.machines.iter().take(if self.machines.len() == VOTERS { VOTERS } else { 1 });
        real.filter_map(|it| it.process()?.image()).max_by_key(|image| image.version())
    }

    /// The partition, and the index of its leader's machine.
    fn leader(&self) -> Option<(TopicPartition, usize)> {
        let (image, partition) = (self.image()?, PartitionIndex(0));
        let topic = image.topic(TOPIC)?;
        let node =
            if self.machines.len() == VOTERS { topic.partition(partition)?.leader.0 } else { 1 };
        Some((TopicPartition { topic: topic.id, partition }, usize::try_from(node - 1).ok()?))
    }

    fn local_start(&self) -> Option<i64> {
        let (id, at) = self.leader()?;
        Some(self.machines[at].log_of(id)?.offsets().log_start().0)
    }

    fn uploaded_end(&self) -> i64 {
        self.store.objects().manifests_of(TOPIC).first().map_or(0, |it| it.1)
    }

    fn acknowledged_end(&self) -> i64 {
        self.acknowledged.borrow().last_key_value().map_or(0, |(offset, _)| offset + 1)
    }

    fn step(&mut self) -> Result<(), String> {
        self.now_ms += STEP_MS;
        self.wires.iter().for_each(|wires| wires.deliver(&mut self.random));
        if let Some((id, at)) =
            self.leader().filter(|_| self.is_loaded && self.now_ms.is_multiple_of(20))
        {
            let (all, reused) = (self.acknowledged.clone(), self.reused.clone());
            let producer = i64::try_from(self.now_ms).expect("small");
            produce(&self.machines[at], id, (plain_batch, (producer, 0)), -1, move |offset| {
                let before = all.borrow_mut().insert(offset.0, producer);
                reused.set(reused.get().or(before.map(|_| offset.0)));
            });
        }
        for machine in &mut self.machines {
            machine.advance(Duration::from_millis(STEP_MS as u64), 24, &mut self.random);
            if let Some(failure) = machine.process().and_then(|it| it.take_failure()) {
                return Err(format!("a node has failed: {failure}"));
            }
        }
        self.store.step(self.now_ms);
        self.reused.get().map_or(Ok(()), |offset| Err(format!("{LOST}: {offset} is used again")))
    }

    fn run_until(&mut self, goal: &str, holds: impl Fn(&Self) -> bool) -> Result<(), String> {
        millrace_engine::notice!(info: "{} ms: waiting until {goal}", self.now_ms);
        let end_ms = self.now_ms + PATIENCE_MS;
        while !holds(self) {
            if self.now_ms > end_ms {
                return Err(format!("{LIVENESS}: waiting until {goal}"));
            }
            self.step()?;
        }
        Ok(())
    }

    fn run_for(&mut self, ms: usize) -> Result<(), String> {
        let end_ms = self.now_ms + ms + self.random.below(ms);
        self.run_until("some time has passed", |site| site.now_ms >= end_ms)
    }

    fn await_online(&mut self) -> Result<(), String> {
        let is_online = |it: &Machine| it.process().is_some_and(|it| it.is_online());
        self.run_until("all nodes are online", |site| site.machines.iter().all(is_online))
    }

    fn restart(&mut self, at: usize) -> Result<(), String> {
        self.machines[at].end(Ending::Kill, self.random.bits());
        self.machines[at].start(&mut self.random);
        self.await_online()
    }

    fn submit(&self, at: usize, command: Command) {
        let node = self.machines[at].process().and_then(|it| it.control()).expect("it runs");
        node.submit(Submission::new(command, None, Box::new(drop)));
    }

    fn create_topic(&mut self, is_cluster: bool) -> Result<(), String> {
        self.await_online()?;
        let count = self.machines.len();
        self.run_until("all are unfenced", |it| {
            it.image().is_some_and(|it| it.unfenced_brokers().len() == count)
        })?;
        let mut topic = NewTopic::with_defaults(TOPIC);
        (topic.partitions, topic.replication_factor) = (1, if is_cluster { 3 } else { 1 });
        set(&mut topic, "segment.ms", "200");
        set(&mut topic, "retention.ms", "-1");
        if !is_cluster {
            set(&mut topic, "remote.storage.enable", "true");
            set(&mut topic, "local.retention.bytes", "1");
        }
        self.submit(0, Command::CreateTopic(topic));
        self.is_loaded = true;
        self.run_until("records are acknowledged", |site| site.acknowledged_end() > 40)
    }

    /// Runs until the disk has lost the records that the bucket has now, and some more.
    fn outrun_bucket(&mut self) -> Result<(), String> {
        let end = self.uploaded_end();
        self.run_until("records leave the disk", |site| site.local_start() > Some(end + 20))
    }

    fn put_manifest_back(&mut self) -> Result<(), String> {
        self.run_until("there is a manifest", |it| {
            !it.store.objects().manifests_of(TOPIC).is_empty()
        })?;
        let older = self.store.objects().clone();
        let key = older.manifests_of(TOPIC).remove(0).0;
        self.outrun_bucket()?;
        self.machines[0].end(Ending::Kill, self.random.bits());
        self.run_for(100)?;
        let latest = self.store.objects().clone();
        self.store.objects_mut().put_back(&key, &older);
        self.restart(0)?;
        self.run_for(600)?;
        if self.random.chance(50) {
            self.store.objects_mut().put_back(&key, &latest);
            return Ok(());
        }
        let bucket = self.store.client(None);
        let rebuilt = Sim::new(0).block_on(Box::pin(async move {
            let backup = tier::backups(&bucket).await?.remove(0)?;
            tier::rebuild(&bucket, &backup, (TOPIC, 0), &RebuildOptions::default()).await
        }));
        rebuilt.map(drop).map_err(|error| format!("the rebuild has failed: {error}"))
    }

    fn use_copied_bucket(&mut self) -> Result<(), String> {
        self.outrun_bucket()?;
        let copy = self.store.objects().clone();
        self.outrun_bucket()?;
        self.machines[0].end(Ending::Kill, self.random.bits());
        self.run_for(100)?;
        let original = std::mem::replace(&mut *self.store.objects_mut(), copy);
        self.restart(0)?;
        self.run_for(600)?;
        self.machines[0].end(Ending::Kill, self.random.bits());
        self.run_for(100)?;
        *self.store.objects_mut() = original;
        self.restart(0)
    }

    fn delete_at_clone(&mut self) -> Result<(), String> {
        self.outrun_bucket()?;
        let volume = self.machines[0].volume();
        if self.random.chance(50) {
            self.restart(0)?;
            self.outrun_bucket()?;
        }
        let mut clone = Machine::alone(self.wires[1].clone(), &settings(), self.random.bits());
        clone.mount(&volume, self.random.bits());
        clone.connect(&self.store);
        clone.start(&mut self.random);
        self.machines.push(clone);
        self.await_online()?;
        self.submit(1, Command::DeleteTopic(TopicRef::Name(TOPIC.to_owned())));
        self.run_for(1_000)?;
        self.restart(1)?;
        self.run_for(500)
    }

    fn lose_directory(&mut self) -> Result<(), String> {
        self.outrun_bucket()?;
        self.is_loaded = false;
        self.run_for(100)?;
        self.run_until("all is uploaded", |site| site.uploaded_end() >= site.acknowledged_end())?;
        self.machines[0].end(Ending::Kill, self.random.bits());
        let volume = self.machines[0].volume().without(format!("/data/{TOPIC}-0"));
        self.machines[0].mount(&volume, self.random.bits());
        self.store.disturb(Trouble::Outage, None, PATIENCE_MS);
        self.is_loaded = true;
        for _ in 0..2 {
            self.restart(0)?;
            self.run_for(300)?;
        }
        self.store.heal();
        Ok(())
    }

    fn turn_tiering_on(&mut self) -> Result<(), String> {
        self.run_until("there are many segments", |site| site.acknowledged_end() > 150)?;
        let (id, leader) = self.leader().ok_or("no leader")?;
        for follower in (0..VOTERS).filter(|at| *at != leader).map(|at| &self.machines[at]) {
            let (shard, log) = follower.owner(id).zip(follower.log_of(id)).ok_or("no replica")?;
            shard.env().spawn(async move { drop(log.delete_records(Offset(140)).await) });
        }
        let operation = Operation::Set("true".to_owned());
        let changes = vec![Change { name: "remote.storage.enable".to_owned(), operation }];
        let resource = ConfigResource::Topic(TOPIC.to_owned());
        self.submit(leader, Command::AlterConfig { resource, changes, validate_only: false });
        self.run_until("the upload has begun", |site| site.uploaded_end() > 0)?;
        self.machines[leader].end(Ending::Kill, self.random.bits());
        self.run_until("another leads", |site| site.leader().is_some_and(|it| it.1 != leader))?;
        self.run_for(200)?;
        self.restart(leader)
    }

    /// Uploads must go on, and a consumer must then get all that was acknowledged.
    fn read_all(&mut self) -> Result<u64, String> {
        self.run_for(300)?;
        self.is_loaded = false;
        self.run_for(100)?;
        let (next, end) = (Rc::new(Cell::new(0)), self.acknowledged_end());
        let mut progress = (0, self.now_ms);
        while next.get() < end {
            if next.get() > progress.0 {
                progress = (next.get(), self.now_ms);
            } else if self.now_ms > progress.1 + PATIENCE_MS / 4 {
                return Err(format!("{LOST}: offset {} cannot be read", next.get()));
            }
            self.fetch(&next);
            self.run_for(8)?;
        }
        self.run_until("all is uploaded", |site| site.uploaded_end() >= end)?;
        Ok(self.acknowledged.borrow().len() as u64)
    }

    /// Advances `next` over the records that are the acknowledged ones.
    fn fetch(&self, next: &Rc<Cell<i64>>) -> Option<()> {
        let ((partition, at), next, all) =
            (self.leader()?, next.clone(), self.acknowledged.clone());
        let shard = self.machines[at].shard()?;
        let read = ReadSpec {
            offset: next.get(),
            max_bytes: 1 << 16,
            leader_epoch: -1,
            last_epoch: -1,
            read_committed: false,
            allows_follower: false,
            preferred_replica: -1,
        };
        let rules = FetchRules { max_wait_ms: 0, min_bytes: 1, max_bytes: 1 << 16 };
        self.machines[at].spawn(async move {
            let fetched = Box::pin(shard.fetch(&[FetchPartition { partition, read }], rules)).await;
            for (offset, _, (producer, _)) in batches_of(&fetched[0].records) {
                let is_same = all.borrow().get(&offset.0).is_none_or(|it| *it == producer);
                next.set(next.get() + i64::from(offset.0 == next.get() && is_same));
            }
        });
        Some(())
    }
}
