//! The process of one node, wired as `millrace serve` wires it. Thread 0 of the machine's executor
//! is the control thread, and each further thread is a shard.

use std::{
    cell::{Cell, RefCell},
    path::{Path, PathBuf},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use millrace_engine::{
    cluster::{Node, NodeOptions, SharedStatus},
    error::Result,
    io::{
        Clock, Disk, Entropy, Spawn,
        bucket::Bucket,
        buf::Pool,
        cache_budget::CacheBudget,
        fake::{FakeDisk, FakeEnv, Random, Sim, simulated_mesh},
        health::DiskHealth,
        link::Destination,
        mesh::Remote,
        race,
        rates::NodeRates,
    },
    log::{CleanerLimits, JournalOptions, replay_journals, replay_journals_after_kill},
    meta::Image,
    shard::{
        History, LogDirectory, Loss, OfflinePartitions, Replication, Shard, ShardSetup, Tiering,
        join::Join, message::Message,
    },
    types::{ShardId, TopicPartition},
};

use crate::network::{Backlog, Interface};

const LOG_DIRECTORY: &str = "/data";

/// The pause between two rounds of scrubbing on a damaged node.
pub(crate) const SCRUB_INTERVAL_MS: usize = 500;

/// How often a tiered partition's leader looks for work.
pub(crate) const TIER_INTERVAL_MS: usize = 20;

/// What a process gets from its machine.
pub(crate) struct Setup {
    pub options: NodeOptions,
    pub network: Rc<Interface>,
    pub backlog: Backlog,
    pub cluster_id: Rc<RefCell<Option<String>>>,
    pub bucket: Option<Rc<dyn Bucket>>,
    /// Names the machine and its boot.
    pub place: u64,
    /// Whether its shards do without replication, as those of a single node do.
    pub is_alone: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Shutdown {
    None,
    HandingOver,
    ClosingLogs,
    Done,
}

/// What the simulator can see of a running process.
pub(crate) struct Process {
    control: RefCell<Option<Node>>,
    status: SharedStatus,
    /// Each shard, once it has opened its logs.
    shards: RefCell<Vec<Option<Shard<FakeEnv>>>>,
    /// The queues to the shards, and the version of the last image that each was given.
    feed: RefCell<Option<(Remote<Message>, Vec<u64>)>>,
    image: RefCell<Option<Arc<Image>>>,
    failure: RefCell<Option<String>>,
    /// It has reported the faults of its logs, and may be unfenced.
    has_started: Cell<bool>,
    is_online: Cell<bool>,
    is_scrubbing: Cell<bool>,
    shutdown: Cell<Shutdown>,
}

impl Process {
    pub(crate) fn start(sim: &Sim, setup: Setup) -> Rc<Self> {
        let Setup { options, network, backlog, cluster_id, bucket, place, is_alone } = setup;
        let count = usize::from(options.registration.as_ref().expect("it is a broker").shards);
        let (env, incarnation, status) = (sim.env(), options.incarnation, options.status.clone());
        let node = Node::new(env.clone(), network.clone(), options);
        let process = Rc::new(Self {
            control: RefCell::new(Some(node.clone())),
            status,
            shards: RefCell::new(vec![None; count]),
            feed: RefCell::default(),
            image: RefCell::default(),
            failure: RefCell::default(),
            has_started: Cell::new(false),
            is_online: Cell::new(false),
            is_scrubbing: Cell::new(false),
            shutdown: Cell::new(Shutdown::None),
        });
        env.spawn(process.clone().accept(backlog, node.clone()));
        let startup = Startup {
            process: process.clone(),
            node,
            env: env.clone(),
            shard_envs: (1..=count).map(|thread| sim.env_of_thread(thread)).collect(),
            disk: sim.disk(),
            network,
            incarnation,
            cluster_id,
            bucket,
            place,
            is_alone,
        };
        env.spawn(async move {
            let failure = match Box::pin(startup.run()).await {
                Ok(()) => startup.serve().await,
                Err(error) => error,
            };
            startup.process.failure.replace(Some(failure.to_string()));
        });
        process
    }

    /// Drops the handles that refer back to the process.
    pub(crate) fn end(&self) {
        drop((self.control.take(), self.shards.take(), self.feed.take()));
    }

    pub(crate) fn control(&self) -> Option<Node> {
        self.control.borrow().clone()
    }

    pub(crate) fn status(&self) -> &SharedStatus {
        &self.status
    }

    /// The newest metadata of the control thread.
    pub(crate) fn image(&self) -> Option<Arc<Image>> {
        self.image.borrow().clone()
    }

    pub(crate) fn take_failure(&self) -> Option<String> {
        self.failure.take()
    }

    pub(crate) fn has_started(&self) -> bool {
        self.has_started.get()
    }

    pub(crate) fn has_been_online(&self) -> bool {
        self.is_online.get()
    }

    pub(crate) fn is_online(&self) -> bool {
        self.is_online.get() && self.shutdown.get() == Shutdown::None
    }

    pub(crate) fn has_left(&self) -> bool {
        self.shutdown.get() == Shutdown::Done
    }

    pub(crate) fn shards(&self) -> Vec<Shard<FakeEnv>> {
        self.shards.borrow().iter().flatten().cloned().collect()
    }

    pub(crate) fn serving_shard(&self, turn: usize) -> Option<Shard<FakeEnv>> {
        let shards = self.shards.borrow();
        shards[turn % shards.len()].clone().filter(|_| self.shutdown.get() < Shutdown::ClosingLogs)
    }

    pub(crate) fn owner(&self, id: TopicPartition) -> Option<Shard<FakeEnv>> {
        let shards = self.shards.borrow();
        let owner = shards.iter().flatten().next()?.owner(id);
        shards[usize::from(owner.0)].clone()
    }

    /// Makes every shard scrub its logs from now on.
    pub(crate) fn scrub(&self) {
        if !self.is_scrubbing.replace(true) {
            self.shards().iter().for_each(start_scrubber);
        }
    }

    /// Hands the partitions and the quorum over. If the shutdown `is_clean`, it closes the logs.
    pub(crate) async fn leave(self: Rc<Self>, is_clean: bool) {
        let Some(node) = self.control().filter(|_| self.shutdown.get() == Shutdown::None) else {
            return;
        };
        self.shutdown.set(Shutdown::HandingOver);
        Box::pin(node.leave()).await;
        if is_clean && self.is_online.get() {
            self.shutdown.set(Shutdown::ClosingLogs);
            let join = Join::new(self.shards().len());
            for (index, shard) in self.shards().into_iter().enumerate() {
                let (env, slot) = (shard.env().clone(), join.slot(index));
                env.spawn(async move {
                    let deadline = shard.env().sleep(std::time::Duration::from_secs(30));
                    slot.fulfil(millrace_engine::io::race(Box::pin(shard.close()), deadline).await);
                });
            }
            if join.wait().await.iter().all(|closed| matches!(closed, Some(Some(Ok(()))))) {
                let _fails_on_a_full_disk = node.mark_clean_stop().await;
            }
        }
        self.shutdown.set(Shutdown::Done);
    }

    async fn accept(self: Rc<Self>, backlog: Backlog, node: Node) {
        loop {
            match backlog.next().await {
                (link, Destination::Control) => node.accept(link),
                (link, Destination::Shard(index)) => {
                    if let Some(Some(shard)) = self.shards.borrow().get(usize::from(index)) {
                        shard.serve_follower(link);
                    }
                }
            }
        }
    }

    /// Gives the newest image to each shard that lacks it and has space in its queue.
    fn feed_shards(&self) {
        let (mut feed, image) = (self.feed.borrow_mut(), self.image());
        let Some(((remote, given), image)) = feed.as_mut().zip(image) else { return };
        for (shard, given) in (0..).map(ShardId).zip(given) {
            if *given < image.version()
                && remote.try_send(shard, Message::Image(image.clone())).is_ok()
            {
                *given = image.version();
            }
        }
    }
}

fn start_scrubber(shard: &Shard<FakeEnv>) {
    let interval = Duration::from_millis(SCRUB_INTERVAL_MS as u64);
    shard.env().spawn(Box::pin(shard.clone().run_scrubber(interval, 1e9)));
}

struct Startup {
    process: Rc<Process>,
    node: Node,
    env: FakeEnv,
    shard_envs: Vec<FakeEnv>,
    disk: FakeDisk,
    network: Rc<Interface>,
    incarnation: u64,
    cluster_id: Rc<RefCell<Option<String>>>,
    bucket: Option<Rc<dyn Bucket>>,
    place: u64,
    is_alone: bool,
}

impl Startup {
    /// The steps of `millrace serve` on a member of a cluster.
    async fn run(&self) -> Result<()> {
        self.cluster_id.replace(Some(self.node.cluster_id().await?));
        let directory = Path::new(LOG_DIRECTORY).join("__cluster_metadata");
        self.disk.create_dir(&directory).await.expect("the disk works");
        let watching = Rc::downgrade(&self.process);
        let publish = Box::new(move |image: Arc<Image>| {
            let Some(process) = watching.upgrade() else { return };
            process.image.replace(Some(image));
            process.feed_shards();
        });
        self.node.open(self.disk.clone(), directory, None, publish).await?;
        let (image, history) = self.node.joined().await?;
        match history.loss {
            Loss::None => replay_journals_after_kill(&self.disk, Path::new(LOG_DIRECTORY)).await?,
            _ => replay_journals(&self.disk, Path::new(LOG_DIRECTORY)).await?,
        }
        race(self.start_shards(&image, history), self.keep_feeding()).await;
        self.process.has_started.set(true);
        race(self.node.go_online(), self.keep_feeding()).await.expect("feeding has no end")?;
        self.process.is_online.set(true);
        Ok(())
    }

    async fn serve(&self) -> millrace_engine::error::Error {
        race(self.node.failure(), self.keep_feeding()).await.expect("feeding has no end")
    }

    async fn keep_feeding(&self) {
        loop {
            self.process.feed_shards();
            self.env.sleep(Duration::from_millis(200)).await;
        }
    }

    /// Completes when all shards have opened their logs and reported their faults.
    async fn start_shards(&self, image: &Arc<Image>, history: History) {
        let count = self.shard_envs.len();
        let ((remote, meshes), join) = (simulated_mesh(count), Join::new(count));
        self.process.feed.replace(Some((remote, vec![image.version(); count])));
        let (health, offline) = (DiskHealth::new(), OfflinePartitions::default());
        let rates = NodeRates::default();
        // A third of the startups have no journals.
        let journals = (!self.env.next_u64().is_multiple_of(3))
            .then(|| JournalOptions::new(LOG_DIRECTORY.into(), 128 << 10, 0));
        for ((id, env), mesh) in (0..).zip(&self.shard_envs).zip(meshes) {
            let pool = Pool::new(8 << 20);
            let directories =
                vec![self.log_directory(env, &pool, health.clone(), journals.clone())];
            let (count, image) = (u16::try_from(count).expect("small"), image.clone());
            let mut setup =
                ShardSetup::new(ShardId(id), count, env.clone(), pool, directories, image);
            (setup.offline, setup.rates) = (offline.clone(), rates.clone());
            let (replication, process) = (self.replication(history), self.process.clone());
            let (node, slot, bucket) =
                (self.node.clone(), join.slot(id.into()), self.bucket.clone());
            let (replication, place) = ((!self.is_alone).then_some(replication), self.place);
            env.spawn(async move {
                let shard = Box::pin(Shard::start(setup, mesh, replication)).await;
                process.shards.borrow_mut()[usize::from(id)] = Some(shard.clone());
                shard.vitals().into_iter().for_each(|vitals| node.watch(vitals));
                if process.is_scrubbing.get() {
                    start_scrubber(&shard);
                }
                shard.faults_reported().await;
                start_maintenance(&shard);
                bucket.into_iter().for_each(|bucket| start_tiering(&shard, &node, bucket, place));
                slot.fulfil(());
            });
        }
        join.wait().await;
    }

    fn replication(&self, history: History) -> Replication {
        let node = self.node.clone();
        let controller = Box::new(move |requests| node.forward(requests));
        Replication {
            network: self.network.clone(),
            controller,
            incarnation: self.incarnation,
            history,
        }
    }

    /// Its record cache is small, large or off.
    fn log_directory(
        &self,
        env: &FakeEnv,
        pool: &Pool,
        health: DiskHealth,
        journals: Option<JournalOptions>,
    ) -> LogDirectory<FakeEnv> {
        let directory = PathBuf::from(LOG_DIRECTORY);
        let opened = LogDirectory::new(env, pool, directory, self.disk.clone(), health);
        let mut random = Random::new(env.next_u64());
        if let Some(bytes) = random.pick(&[None, None, Some(32 << 10), Some(8 << 20)]) {
            opened.enable_record_cache(Arc::new(CacheBudget::fixed(bytes)));
        }
        journals.into_iter().for_each(|options| opened.enable_journals(options));
        opened
    }
}

/// A block has a few batches or a whole segment, and a few downloads or many fit into memory.
fn start_tiering(shard: &Shard<FakeEnv>, node: &Node, bucket: Rc<dyn Bucket>, place: u64) {
    let (node, mut random) = (node.clone(), Random::new(shard.env().next_u64()));
    let submit = Box::new(move |submission| node.submit(submission));
    let tiering = Tiering::new(bucket, submit, random.pick(&[2 << 20, 64 << 20]));
    let interval = Duration::from_millis(TIER_INTERVAL_MS as u64);
    let tiering = tiering.scaled_down(random.pick(&[200, 600, 4_000]), interval);
    let tiering = tiering.with_page_ranges(random.pick(&[2, 5, 1_024])).at_place(place);
    shard.env().spawn(Box::pin(shard.clone().run_tiering(tiering)));
}

/// Starts retention, compaction and the updates of the partition list.
fn start_maintenance(shard: &Shard<FakeEnv>) {
    shard.env().spawn(Box::pin(shard.clone().run_partition_list()));
    shard.env().spawn(Box::pin(shard.clone().run_maintenance(Duration::from_secs(2))));
    shard.env().spawn(Box::pin(shard.clone().run_cleaner(|_| {
        let limits =
            CleanerLimits { keys_bytes: 16 << 10, load_factor: 0.9, bytes_per_second: 1e9 };
        (Duration::from_millis(500), limits)
    })));
}
