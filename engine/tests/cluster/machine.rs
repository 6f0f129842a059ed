//! One simulated machine: its own executor, clock and disk, and what is wrong with them.

use std::{cell::RefCell, path::Path, rc::Rc, sync::Arc, time::Duration};

use millrace_engine::{
    cluster::{NodeOptions, QuorumRecovery},
    config::{BrokerConfig, Sources},
    io::{
        Spawn,
        bucket::Bucket,
        fake::{FakeDisk, FakeEnv, Random, Sim},
    },
    log::Log,
    meta::Registration,
    shard::Shard,
    types::TopicPartition,
};

use crate::{
    network::{Interface, Wires, address_of},
    node::{Process, Setup},
    store::Store,
    volume::{METADATA_DIRECTORY, Volume},
};

pub(crate) const VOTERS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Kill,
    PowerCut,
    Wipe,
}

/// A fault under which the node's control thread still runs and answers heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sickness {
    /// The disk has little or no free space, but the node can use the space that it frees.
    FullDisk,
    /// Another program fills the disk, and also takes all space that the node frees.
    OverrunDisk,
    /// The disk completes no operation.
    HungDisk,
    /// The disk completes about 50 operations per second.
    SlowDisk,
    /// The tasks of one shard do not run.
    StuckShard,
}

impl Sickness {
    pub(crate) const ALL: [Self; 5] =
        [Self::FullDisk, Self::OverrunDisk, Self::HungDisk, Self::SlowDisk, Self::StuckShard];
}

pub(crate) struct Machine {
    index: usize,
    settings: Vec<String>,
    config: Arc<BrokerConfig>,
    wires: Rc<Wires>,
    bucket: Option<Rc<dyn Bucket>>,
    sim: Option<Sim>,
    process: Option<Rc<Process>>,
    /// Stands for the local metadata log, which has its own crash tests.
    cluster_id: Rc<RefCell<Option<String>>>,
    boot_id: u64,
    /// Tells it from a clone.
    serial_number: u64,
    is_alone: bool,
    is_paused: bool,
    sickness: Option<Sickness>,
    /// The requests that its disk completes in each step, instead of a random number.
    disk_cap: Option<usize>,
    /// Whether the disk has been full at any time since the process started.
    has_been_full: bool,
    is_damaged: bool,
    /// Chooses the shard that gets the clients' requests. It changes with every step.
    turn: usize,
}

fn load(set: Vec<String>) -> Arc<BrokerConfig> {
    Arc::new(BrokerConfig::load(&Sources { set, ..Sources::default() }).expect("valid"))
}

impl Machine {
    pub(crate) fn new(index: usize, wires: Rc<Wires>, settings: &[String], seed: u64) -> Self {
        Self::among(VOTERS, index, wires, settings, seed)
    }

    /// A node whose shards work as those of a single node do. A quorum of one stands for the
    /// metadata writer, which needs a thread.
    pub(crate) fn alone(wires: Rc<Wires>, settings: &[String], seed: u64) -> Self {
        Self::among(1, 0, wires, settings, seed)
    }

    fn among(
        voters: usize,
        index: usize,
        wires: Rc<Wires>,
        settings: &[String],
        seed: u64,
    ) -> Self {
        let is_alone = voters == 1;
        let voters: Vec<_> =
            (0..voters).map(|it| format!("{}@{}", it + 1, address_of(it))).collect();
        let mut set = settings.to_vec();
        set.push("log.dirs=/data".to_owned());
        set.push(format!("node.id={}", index + 1));
        set.push(format!("controller.quorum.voters={}", voters.join(",")));
        set.push(format!(
            "process.roles=broker{}",
            if index < VOTERS { ",controller" } else { "" }
        ));
        Self {
            index,
            config: load(set.clone()),
            settings: set,
            wires,
            bucket: None,
            sim: Some(Sim::new(seed)),
            process: None,
            cluster_id: Rc::default(),
            boot_id: 1,
            serial_number: seed,
            is_alone,
            is_paused: false,
            sickness: None,
            disk_cap: None,
            has_been_full: false,
            is_damaged: false,
            turn: 0,
        }
    }

    /// Gives the empty disk a cluster ID, as `storage format` does.
    pub(crate) fn format(&self) {
        self.cluster_id.replace(Some("formatted".to_owned()));
    }

    /// Gives its shards tiered storage from their next start on.
    pub(crate) fn connect(&mut self, store: &Rc<Store>) {
        self.bucket = Some(store.client(Some(self.index)));
    }

    /// Gives it one more setting from its next start on, or takes that away.
    pub(crate) fn misconfigure(&mut self, setting: Option<&str>) {
        self.config =
            load(self.settings.iter().cloned().chain(setting.map(str::to_owned)).collect());
    }

    /// Sets the wall clock ahead until the process ends.
    pub(crate) fn set_clock_ahead(&self, ahead_ms: i64) {
        self.sim().set_clock_ahead(ahead_ms);
    }

    fn sim(&self) -> &Sim {
        self.sim.as_ref().expect("it is taken only while it is replaced")
    }

    pub(crate) fn disk(&self) -> FakeDisk {
        self.sim().disk()
    }

    pub(crate) fn process(&self) -> Option<&Rc<Process>> {
        self.process.as_ref()
    }

    /// The shard that gets a client's request in this step, whichever shard owns the partition.
    pub(crate) fn shard(&self) -> Option<Shard<FakeEnv>> {
        self.process.as_ref()?.serving_shard(self.turn)
    }

    /// Runs `task` on the thread of [`Machine::shard`].
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.shard().expect("the node serves clients").env().spawn(task);
    }

    /// The shards that have opened their logs.
    pub(crate) fn shards(&self) -> Vec<Shard<FakeEnv>> {
        self.process.as_ref().map(|it| it.shards()).unwrap_or_default()
    }

    /// The shard that owns a partition.
    pub(crate) fn owner(&self, id: TopicPartition) -> Option<Shard<FakeEnv>> {
        self.process.as_ref()?.owner(id)
    }

    pub(crate) fn log_of(&self, id: TopicPartition) -> Option<Rc<Log<FakeEnv>>> {
        self.owner(id)?.log_of(id)
    }

    /// Lets time pass, in which a healthy disk completes at most so many operations.
    pub(crate) fn advance(&mut self, duration: Duration, operations: usize, random: &mut Random) {
        self.turn = random.below(6);
        let operations = match self.sickness {
            Some(Sickness::HungDisk) => 0,
            Some(Sickness::SlowDisk) => usize::from(random.chance(20)),
            _ => self.disk_cap.unwrap_or(operations),
        };
        match self.is_paused {
            true => self.sim().stall(duration),
            false => self.sim().advance_slowly(duration, operations),
        }
    }

    pub(crate) fn end(&mut self, ending: Ending, seed: u64) {
        self.process.take().inspect(|process| process.end());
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
        self.sickness.take_if(|it| *it == Sickness::StuckShard || ending == Ending::Wipe);
    }

    /// Starts the process with one to three shards, unless it runs.
    pub(crate) fn start(&mut self, random: &mut Random) {
        if self.process.is_some() {
            return;
        }
        self.has_been_full =
            matches!(self.sickness, Some(Sickness::FullDisk | Sickness::OverrunDisk));
        let setup = Setup {
            options: self.options(random.bits(), random.pick(&[1, 2, 3])),
            network: Rc::new(Interface(self.wires.clone(), self.index)),
            backlog: self.wires.listen(self.index),
            cluster_id: self.cluster_id.clone(),
            bucket: self.bucket.clone(),
            place: self.serial_number.wrapping_add(self.boot_id),
            is_alone: self.is_alone,
        };
        let process = Process::start(self.sim(), setup);
        if self.is_damaged {
            process.scrub();
        }
        self.process = Some(process);
    }

    /// Begins a controlled shutdown, which ends with a kill unless it `is_clean`.
    pub(crate) fn shut_down(&self, is_clean: bool) {
        if let Some(process) = self.process.clone() {
            self.sim().env().spawn(Box::pin(process.leave(is_clean)));
        }
    }

    fn options(&self, incarnation: u64, shards: u16) -> NodeOptions {
        let (member, address) = (self.config.member().expect("valid"), address_of(self.index));
        let registration = Registration {
            node: member.node,
            incarnation,
            run: 0,
            is_fenced: true,
            peer_address: address.clone(),
            rack: None,
            shards,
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

// What an operator does with it.
impl Machine {
    /// A snapshot of its disk.
    pub(crate) fn volume(&self) -> Volume {
        Volume::copy_of(&self.disk(), self.cluster_id.borrow().clone())
    }

    /// Replaces the disk of the stopped machine.
    pub(crate) fn mount(&mut self, volume: &Volume, seed: u64) {
        assert!(self.process.is_none(), "a volume is not in use");
        self.end(Ending::Wipe, seed);
        volume.write_to(self.sim());
        self.cluster_id.replace(volume.cluster_id());
    }

    /// Runs `millrace cluster recover-quorum` on the stopped machine.
    pub(crate) fn recover_quorum(&self) {
        let node = self.config.member().expect("valid").node;
        self.disk().edit(&Path::new(METADATA_DIRECTORY).join("quorum"), |file| {
            *file =
                QuorumRecovery::rewrite(file, node, address_of(self.index)).expect("it is intact");
        });
    }
}

// What is wrong with it.
impl Machine {
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Makes each fsync take a random time in this range, until the process ends.
    pub(crate) fn set_sync_ms(&self, range: Option<(usize, usize)>) {
        self.sim().set_sync_ms(range);
    }

    pub(crate) fn cap_disk(&mut self, requests_per_step: usize) {
        self.disk_cap = Some(requests_per_step);
    }

    pub(crate) fn sickness(&self) -> Option<Sickness> {
        self.sickness
    }

    pub(crate) fn has_been_full(&self) -> bool {
        self.has_been_full
    }

    /// Replaces the machine's sickness. That of a disk outlasts restarts.
    pub(crate) fn sicken(&mut self, sickness: Sickness, random: &mut Random) {
        self.cure();
        self.sickness = Some(sickness);
        self.has_been_full |= matches!(sickness, Sickness::FullDisk | Sickness::OverrunDisk);
        match sickness {
            Sickness::FullDisk => {
                self.disk().set_room(self.disk().used_bytes() + random.pick(&[0, 0, 512 << 10]));
            }
            Sickness::OverrunDisk => self.disk().set_room(0),
            Sickness::StuckShard => {
                self.sim().set_stuck_thread(Some(1 + random.below(self.shards().len())));
            }
            Sickness::HungDisk | Sickness::SlowDisk => {}
        }
    }

    pub(crate) fn cure(&mut self) {
        if self.sickness.take().is_some() {
            self.disk().set_room(usize::MAX);
            self.sim().set_stuck_thread(None);
        }
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.is_damaged
    }

    /// Notes that a file was corrupted or lost. The node scrubs its logs often from now on.
    pub(crate) fn mark_damaged(&mut self) {
        self.is_damaged = true;
        self.process.iter().for_each(|process| process.scrub());
    }

    /// A damaged node may open a log that lacks committed records while the metadata still calls
    /// the replica electable. It is fenced then, and must report the loss before it is unfenced.
    pub(crate) fn may_be_assessing_damage(&self) -> bool {
        self.is_damaged && !self.process.as_ref().is_some_and(|it| it.has_started())
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.end(Ending::Wipe, 0);
    }
}
