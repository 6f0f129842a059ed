//! One broker's write path, with the producers that load it.
//!
//! A request passes the admission window of its connection's shard, and its batches hop to the
//! shards of their logs. Only the sockets and the protocol are left out.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
    time::Duration,
};

use millrace_engine::{
    batch::{Accepted, BatchBuilder, BatchOptions, HEADER_BYTES, NewRecord},
    io::{
        Clock, Spawn,
        buf::{Pool, Slice},
        health::DiskHealth,
    },
    log::{AppendError, JournalOptions, Log, Settings},
    shard::{
        LogDirectory,
        admission::{Admitted, ConnectionWindow, ProduceWindow},
        signal::Signal,
    },
    types::{LeaderEpoch, Offset},
};

use crate::{
    device::Model,
    executor::{Shard, World},
    file_system::{FileSystem, Handle, Kind},
};

/// The defaults of `millrace.buffer.bytes` and of the journal's settings.
const BUFFER_BYTES: usize = 256 << 20;
const JOURNAL_BYTES: u64 = 32 << 20;
/// A connection admits a request of this size without counting it.
const UNCOUNTED_BYTES: usize = 4 << 10;

/// The CPU time of a request, of a batch, and of receiving, checking and copying a kilobyte.
const REQUEST_NS: u64 = 10_000;
const BATCH_NS: u64 = 800;
const KILOBYTE_NS: u64 = 500;
/// The time from a response until its producer's next request has arrived.
const ROUND_TRIP: Duration = Duration::from_micros(100);

/// Producers that write to the same topics.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub topics: usize,
    /// The logs of all its topics. A request has a batch for each of so many neighbours.
    pub logs: usize,
    pub batches: usize,
    pub batch_bytes: usize,
    pub producers: usize,
    pub in_flight: usize,
    /// The requests of all producers. Without a rate, each response is followed by a request.
    pub requests_per_s: Option<u64>,
    /// Its topics have `flush.messages=1`.
    pub is_synced: bool,
}

impl Load {
    pub(crate) fn request_bytes(self) -> usize {
        self.batches * self.batch_bytes
    }

    pub(crate) fn paced(self, mb_per_s: u64) -> Self {
        Self { requests_per_s: Some(mb_per_s * 1_000_000 / self.request_bytes() as u64), ..self }
    }
}

/// The requests of one load that were acknowledged.
#[derive(Default)]
pub(crate) struct Acknowledged {
    /// From the time at which each was due.
    pub latencies_ns: RefCell<Vec<u64>>,
    pub is_stopped: Cell<bool>,
}

struct Producer {
    shard: Shard,
    admission: Rc<ProduceWindow>,
    window: Rc<ConnectionWindow>,
    /// The requests in flight, oldest first, because responses keep their order.
    requests: RefCell<VecDeque<Rc<Request>>>,
    has_room: Signal,
    acknowledged: Rc<Acknowledged>,
}

struct Request {
    producer: Rc<Producer>,
    due_ns: u64,
    missing: Cell<usize>,
    admitted: Cell<Option<Rc<Admitted>>>,
}

impl Request {
    fn store_batch(&self) {
        self.missing.update(|count| count - 1);
        if self.missing.get() > 0 {
            return;
        }
        self.admitted.take();
        let Producer { shard, requests, has_room, acknowledged, .. } = &*self.producer;
        while let Some(done) = requests.borrow_mut().pop_front_if(|it| it.missing.get() == 0) {
            acknowledged.latencies_ns.borrow_mut().push(shard.monotonic_ns() - done.due_ns);
            has_room.fire();
        }
    }
}

struct Partition {
    log: Log<Shard>,
    waiting: RefCell<VecDeque<(Offset, Rc<Request>)>>,
}

/// A batch on the way to the shard of its partition.
type Hop = (Rc<Partition>, Rc<Accepted>, Rc<Request>);

/// The batches that wait for a shard.
#[derive(Default)]
struct Mailbox {
    batches: RefCell<VecDeque<Hop>>,
    arrived: Signal,
}

struct Owner {
    shard: Shard,
    pool: Pool,
    directory: LogDirectory<Shard>,
    admission: Rc<ProduceWindow>,
    mailbox: Rc<Mailbox>,
}

pub(crate) struct Node {
    pub world: Rc<World>,
    pub file_system: Rc<FileSystem>,
    pub health: DiskHealth,
    model: Model,
    owners: Vec<Owner>,
    partitions: RefCell<Vec<Rc<Partition>>>,
    producers: Cell<usize>,
}

impl Node {
    pub(crate) fn new(model: Model, kind: Kind, shards: usize) -> Self {
        let world = World::new(shards, 1);
        let file_system = FileSystem::new(world.clone(), kind, model);
        file_system.set_model(model);
        let health = DiskHealth::new();
        let journals = JournalOptions::new("/data".into(), JOURNAL_BYTES, BUFFER_BYTES as u64 / 2);
        let owner = |core| {
            let shard = world.shard(core);
            let pool = Pool::new(BUFFER_BYTES);
            let disk = Handle(file_system.clone());
            let directory = LogDirectory::new(&shard, &pool, "/data".into(), disk, health.clone());
            directory.enable_journals(journals.clone());
            let clock = shard.clone();
            let admission = ProduceWindow::new(BUFFER_BYTES / 4, move || clock.monotonic_ns());
            let mailbox = Rc::<Mailbox>::default();
            shard.spawn(append(world.clone(), shard.clone(), mailbox.clone()));
            Owner { shard, pool, directory, admission, mailbox }
        };
        let owners = (0..shards).map(owner).collect();
        // A broker takes no connections until it has created its journal.
        world.run(Duration::from_secs(2));
        file_system.skip_time();
        let (partitions, producers) = Default::default();
        Self { world, file_system, health, model, owners, partitions, producers }
    }

    /// Creates the logs of each load, which takes no time, and starts the producers.
    pub(crate) fn start(&self, loads: &[Load]) -> Vec<Rc<Acknowledged>> {
        let logs: Vec<_> = loads.iter().map(|load| self.create(*load)).collect();
        self.file_system.set_model(self.model);
        loads.iter().zip(logs).map(|(load, logs)| self.start_producers(*load, logs)).collect()
    }

    fn create(&self, load: Load) -> Rc<[(Rc<Partition>, Rc<Mailbox>)]> {
        let first = self.partitions.borrow().len();
        let create = |index: usize| {
            let owner = &self.owners[(first + index) % self.owners.len()];
            let dir = format!("/data/t{first}t{}-{index}", index * load.topics / load.logs);
            let partition = self.open(owner, &dir, load.is_synced);
            self.partitions.borrow_mut().push(partition.clone());
            (partition, owner.mailbox.clone())
        };
        (0..load.logs).map(create).collect()
    }

    /// The log has one record, so that its first file exists.
    fn open(&self, owner: &Owner, dir: &str, is_synced: bool) -> Rc<Partition> {
        let flush_messages = if is_synced { 1 } else { i64::MAX };
        let settings = Settings { flush_messages, ..Settings::default() };
        let opening = Log::open(
            owner.shard.clone(),
            owner.directory.volume().clone(),
            owner.pool.clone(),
            dir.into(),
            settings,
        );
        let opened = Rc::new(Cell::new(None));
        let result = opened.clone();
        owner.shard.spawn(async move {
            let log = Box::pin(opening).await.expect("a new log opens").0;
            result.set(Some(log));
        });
        let log = loop {
            self.world.run(Duration::from_micros(100));
            if let Some(log) = opened.take() {
                break log;
            }
        };
        log.append(&batch(100), LeaderEpoch(0), owner.shard.wall_ms()).expect("it has room");
        self.world.run(Duration::from_millis(3));
        let partition = Rc::new(Partition { log, waiting: RefCell::default() });
        let weak = Rc::downgrade(&partition);
        partition.log.set_on_advance(Box::new(move |offsets| {
            let Some(partition) = weak.upgrade() else { return };
            let mut waiting = partition.waiting.borrow_mut();
            while let Some((_, request)) = waiting.pop_front_if(|it| it.0 < offsets.ack_end()) {
                request.store_batch();
            }
        }));
        partition
    }

    fn start_producers(
        &self,
        load: Load,
        logs: Rc<[(Rc<Partition>, Rc<Mailbox>)]>,
    ) -> Rc<Acknowledged> {
        let acknowledged = Rc::<Acknowledged>::default();
        let batch = Rc::new(batch(load.batch_bytes));
        for _ in 0..load.producers {
            let number = self.producers.replace(self.producers.get() + 1);
            let owner = &self.owners[number % self.owners.len()];
            let producer = Rc::new(Producer {
                shard: owner.shard.clone(),
                admission: owner.admission.clone(),
                window: Rc::default(),
                requests: RefCell::default(),
                has_room: Signal::default(),
                acknowledged: acknowledged.clone(),
            });
            let world = self.world.clone();
            owner.shard.spawn(produce(world, producer, load, logs.clone(), batch.clone()));
        }
        acknowledged
    }

    /// Lets the first shard stand still for 10 ms twice a second, as on a virtual machine. The
    /// backlog of such a stall makes a steady topic bulk.
    pub(crate) fn add_stalls(&self) {
        let (world, shard) = (self.world.clone(), self.owners[0].shard.clone());
        self.owners[0].shard.spawn(async move {
            loop {
                shard.sleep(Duration::from_millis(500)).await;
                world.charge(10_000_000);
            }
        });
    }

    /// The sum of the admission windows.
    pub(crate) fn admission_bytes(&self) -> u64 {
        self.owners.iter().map(|owner| owner.admission.limit_bytes()).sum()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.world.end();
        for partition in self.partitions.take() {
            for (_, request) in partition.waiting.take() {
                request.producer.requests.take();
            }
        }
    }
}

fn batch(bytes: usize) -> Accepted {
    let value = vec![7; bytes - HEADER_BYTES - 10];
    let mut builder = BatchBuilder::new();
    let record =
        NewRecord { timestamp_ms: 1_700_000_000_000, key: None, value: Some(&value), headers: &[] };
    builder.push(&record).expect("it fits");
    let mut bytes = Vec::new();
    let header = builder.finish(&BatchOptions::default(), &mut bytes).expect("it has a record");
    Accepted { header, payload: Slice::copy_of(&bytes[HEADER_BYTES..]).into() }
}

async fn produce(
    world: Rc<World>,
    producer: Rc<Producer>,
    load: Load,
    logs: Rc<[(Rc<Partition>, Rc<Mailbox>)]>,
    batch: Rc<Accepted>,
) {
    let Producer { shard, admission, window, requests, has_room, acknowledged } = &*producer;
    let bytes = load.request_bytes();
    let mut next = world.below(logs.len());
    let mut due_ns = shard.monotonic_ns();
    while !acknowledged.is_stopped.get() {
        if let Some(rate) = load.requests_per_s {
            let mean_ns = load.producers * 1_000_000_000 / usize::try_from(rate).expect("small");
            due_ns += world.below(2 * mean_ns) as u64;
            world.sleep_until(due_ns).await;
        }
        while requests.borrow().len() >= load.in_flight {
            has_room.rearm();
            has_room.wait().await;
            shard.sleep(ROUND_TRIP).await;
        }
        if load.requests_per_s.is_none() {
            due_ns = shard.monotonic_ns();
        }
        let admitted = match admission.try_enter(window, bytes).filter(|_| bytes > UNCOUNTED_BYTES)
        {
            None if bytes > UNCOUNTED_BYTES => Some(admission.enter(window, bytes).await),
            admitted => admitted,
        };
        world.charge(REQUEST_NS + bytes as u64 * KILOBYTE_NS / 2_000);
        shard.yield_now().await;
        let request = Rc::new(Request {
            producer: producer.clone(),
            due_ns,
            missing: Cell::new(load.batches),
            admitted: Cell::new(admitted.map(Admitted::handed_over)),
        });
        requests.borrow_mut().push_back(request.clone());
        for _ in 0..load.batches {
            next = (next + 1) % logs.len();
            let (partition, mailbox) = &logs[next];
            mailbox.batches.borrow_mut().push_back((
                partition.clone(),
                batch.clone(),
                request.clone(),
            ));
            mailbox.arrived.fire();
        }
    }
}

/// Appends the batches of a mailbox. One that finds no memory holds up the others.
async fn append(world: Rc<World>, shard: Shard, mailbox: Rc<Mailbox>) {
    loop {
        mailbox.arrived.wait().await;
        mailbox.arrived.rearm();
        for (partition, batch, request) in mailbox.batches.take() {
            world.charge(BATCH_NS + batch.size_bytes() as u64 * KILOBYTE_NS / 2_000);
            let appended = loop {
                match partition.log.append(&batch, LeaderEpoch(0), shard.wall_ms()) {
                    Err(AppendError::Busy) => shard.sleep(Duration::from_millis(1)).await,
                    result => break result.expect("the log works"),
                }
            };
            partition.waiting.borrow_mut().push_back((appended.last_offset, request));
        }
    }
}
