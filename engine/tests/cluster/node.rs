//! One simulated machine: its own executor, clock and disk, and the process that runs on it.

use std::{
    cell::{Cell, RefCell},
    path::PathBuf,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use millrace_engine::{
    cluster::{Node, NodeOptions, Storage},
    config::{BrokerConfig, Sources},
    io::{
        Disk, Entropy, Spawn,
        buf::Pool,
        fake::{FakeDisk, FakeEnv, Random, Sim, lone_mesh},
        health::DiskHealth,
        link::Destination,
    },
    log::{JournalOptions, replay_journals},
    meta::{Image, Registration},
    shard::{History, LogDirectory, Parts, Replication, Shard},
    types::ShardId,
};

use crate::network::{Backlog, Interface, Wires, address_of};

pub const VOTERS: usize = 3;

/// What the simulator can see of a running process.
#[derive(Default)]
pub struct Process {
    pub control: RefCell<Option<Node>>,
    pub shard: RefCell<Option<Shard<FakeEnv>>>,
    pub image: RefCell<Option<Arc<Image>>>,
    pub failure: RefCell<Option<String>>,
    pub is_online: Cell<bool>,
    pub has_left: Cell<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    Kill,
    PowerCut,
    Wipe,
}

pub struct Machine {
    index: usize,
    config: Arc<BrokerConfig>,
    wires: Rc<Wires>,
    sim: Option<Sim>,
    process: Option<Rc<Process>>,
    /// Stands for the local metadata log, which has its own crash tests.
    cluster_id: Rc<RefCell<Option<String>>>,
    boot_id: u64,
    is_paused: bool,
}

impl Machine {
    pub fn new(index: usize, wires: Rc<Wires>, settings: &[String], seed: u64) -> Self {
        let voters: Vec<_> =
            (0..VOTERS).map(|it| format!("{}@{}", it + 1, address_of(it))).collect();
        let mut set = settings.to_vec();
        set.push("log.dirs=/data".to_owned());
        set.push(format!("node.id={}", index + 1));
        set.push(format!("controller.quorum.voters={}", voters.join(",")));
        set.push(format!(
            "process.roles=broker{}",
            if index < VOTERS { ",controller" } else { "" }
        ));
        let config =
            Arc::new(BrokerConfig::load(&Sources { set, ..Sources::default() }).expect("valid"));
        let (sim, cluster_id) = (Some(Sim::new(seed)), Rc::default());
        Self { index, config, wires, sim, process: None, cluster_id, boot_id: 1, is_paused: false }
    }

    fn sim(&self) -> &Sim {
        self.sim.as_ref().expect("it is taken only while it is replaced")
    }

    pub fn process(&self) -> Option<&Rc<Process>> {
        self.process.as_ref()
    }

    pub fn shard(&self) -> Option<Shard<FakeEnv>> {
        self.process.as_ref()?.shard.borrow().clone()
    }

    pub fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.sim().env().spawn(task);
    }

    pub fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Lets time pass, in which the disk completes at most so many operations.
    pub fn advance(&self, duration: Duration, operations: usize) {
        match self.is_paused {
            true => self.sim().stall(duration),
            false => self.sim().advance_slowly(duration, operations),
        }
    }

    pub fn end(&mut self, ending: Ending, seed: u64) {
        if let Some(process) = self.process.take() {
            drop((process.control.take(), process.shard.take()));
        }
        let sim = self.sim.take().expect("a machine has an executor");
        self.sim = Some(match ending {
            Ending::Kill => sim.kill(seed),
            Ending::PowerCut => sim.crash(seed),
            Ending::Wipe => {
                drop((sim, self.cluster_id.take()));
                Sim::new(seed)
            }
        });
        self.boot_id += u64::from(ending != Ending::Kill);
        self.wires.disconnect(self.index, ending == Ending::Kill);
        self.is_paused = false;
    }

    /// Starts the process unless it runs.
    pub fn start(&mut self, random: &mut Random) {
        if self.process.is_some() {
            return;
        }
        let (process, env) = (Rc::<Process>::default(), self.sim().env());
        let network = Rc::new(Interface(self.wires.clone(), self.index));
        let options = self.options(random.bits());
        let incarnation = options.incarnation;
        let node = Node::new(env.clone(), network.clone(), options);
        process.control.replace(Some(node.clone()));
        env.spawn(accept(self.wires.listen(self.index), node.clone(), process.clone()));
        let forwarding = node.clone();
        let controller = Box::new(move |requests| forwarding.forward(requests));
        let replication = move |history| Replication { network, controller, incarnation, history };
        let (disk, id, running) = (self.sim().disk(), self.cluster_id.clone(), process.clone());
        self.spawn(async move {
            let started = Box::pin(boot(env, disk, &node, &running, id, replication)).await;
            let failure = match started {
                Ok(()) => node.failure().await,
                Err(error) => error,
            };
            running.failure.replace(Some(failure.to_string()));
        });
        self.process = Some(process);
    }

    fn options(&self, incarnation: u64) -> NodeOptions {
        let (member, address) = (self.config.member().expect("valid"), address_of(self.index));
        let registration = Registration {
            node: member.node,
            incarnation,
            run: 0,
            is_fenced: true,
            peer_address: address.clone(),
            rack: None,
            shards: 1,
            endpoints: vec![Vec::new()],
        };
        NodeOptions {
            config: self.config.clone(),
            member,
            address,
            incarnation,
            boot_id: self.boot_id,
            cluster_id: self.cluster_id.borrow().clone(),
            registration: Some(registration),
            status: Default::default(),
        }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.end(Ending::Wipe, 0);
    }
}

async fn accept(backlog: Backlog, node: Node, process: Rc<Process>) {
    loop {
        match backlog.next().await {
            (link, Destination::Control) => node.accept(link),
            (link, Destination::Shard(_)) => {
                process.shard.borrow().iter().for_each(|shard| shard.serve_follower(link.clone()));
            }
        }
    }
}

/// Replays the journals. A process creates small ones at once, under load or never.
async fn log_directory(
    env: &FakeEnv,
    pool: &Pool,
    directory: PathBuf,
    disk: FakeDisk,
) -> millrace_engine::error::Result<LogDirectory<FakeEnv>> {
    replay_journals(&disk, &directory).await?;
    let opened = LogDirectory::new(env, pool, directory.clone(), disk, DiskHealth::new());
    let from_appends_per_s = [1, 10, u64::MAX][Random::new(env.next_u64()).below(3)];
    opened.enable_journals(JournalOptions { directory, bytes: 128 << 10, from_appends_per_s });
    Ok(opened)
}

/// The steps of `millrace serve` on a member of a cluster.
async fn boot(
    env: FakeEnv,
    disk: FakeDisk,
    node: &Node,
    process: &Rc<Process>,
    stored_id: Rc<RefCell<Option<String>>>,
    replication: impl FnOnce(History) -> Replication,
) -> millrace_engine::error::Result<()> {
    stored_id.replace(Some(node.cluster_id().await?));
    let (root, directory) = (PathBuf::from("/data"), PathBuf::from("/data/__cluster_metadata"));
    disk.create_dir(&directory).await.expect("the disk works");
    let watching = Rc::downgrade(process);
    let publish = Box::new(move |image: Arc<Image>| {
        let Some(process) = watching.upgrade() else { return };
        process.shard.borrow().iter().for_each(|shard| shard.receive_image(image.clone()));
        process.image.replace(Some(image));
    });
    node.start(Storage { disk: disk.clone(), directory, converted: Vec::new(), publish }).await?;
    let ((image, history), pool) = (node.joined().await?, Pool::new(8 << 20));
    let log_directory = log_directory(&env, &pool, root, disk).await?;
    let parts = Parts {
        id: ShardId(0),
        count: 1,
        directories: vec![log_directory],
        env,
        pool,
        mesh: lone_mesh(),
        absent: Vec::new(),
        offline: Default::default(),
        image,
        groups: Default::default(),
        quotas: Default::default(),
    };
    let shard = Box::pin(Shard::start_simulated(parts, replication(history))).await;
    shard.receive_image(process.image.borrow().clone().expect("the node has registered"));
    process.shard.replace(Some(shard.clone()));
    node.watch(shard.vitals().expect("it is a member's"));
    shard.faults_reported().await;
    node.go_online().await?;
    process.is_online.set(true);
    Ok(())
}
