//! One run: the cluster forms, suffers faults under load, is healed, and must recover.

use std::{cell::RefCell, ops::Range, rc::Rc, sync::Arc, time::Duration};

use millrace_engine::{
    config::{Change, DRAINED_BROKERS, Operation, REMOVED_VOTERS},
    io::fake::Random,
    log::Read,
    meta::{
        Command, ConfigResource, Image, NewTopic, PartitionChange, PartitionState,
        writer::Submission,
    },
    shard::calls::Call,
    types::{NodeId, Offset, PartitionIndex, TopicPartition},
};

use crate::{
    checker::{History, batches_of},
    clients::{self, Producer},
    network::Wires,
    node::{Ending, Machine, VOTERS},
    transactions,
};

/// Begins the text of a violation that loses nothing.
pub const LIVENESS: &str = "no progress";

/// The numbers of all faults, and of those that cut and restore control links.
pub const ALL_FAULTS: Range<usize> = 0..22;
/// All faults, and an operator who removes voters and drains brokers.
pub const FAULTS_AND_OPERATOR: Range<usize> = 0..28;
pub const CONTROL_LINK_FAULTS: Range<usize> = 17..19;

const TOPIC: &str = "topic";
const PARTITIONS: usize = 2;
const STEP_MS: usize = 4;
const FAULTY_MS: usize = 8_000;
const RECOVERY_MS: usize = 30_000;

/// One partition with its clients.
struct Load {
    history: Rc<RefCell<History>>,
    producer: Producer,
}

pub struct World {
    random: Random,
    now_ms: usize,
    wires: Rc<Wires>,
    machines: Vec<Machine>,
    loads: Vec<Load>,
    /// The newest metadata that any node has seen.
    image: Option<Arc<Image>>,
    is_loaded: bool,
    /// The chance in percent that a disk does anything in a step.
    disk_speed: usize,
    has_wiped: bool,
    transactions: Option<transactions::Clients>,
}

impl World {
    pub fn new(seed: u64) -> Self {
        let (mut random, wires) = (Random::new(seed), Rc::<Wires>::default());
        let settings = [
            format!("min.insync.replicas={}", random.pick(&[1, 2, 2, 3])),
            format!("millrace.quorum.snapshot.entries={}", random.pick(&[5, 20, 1_000])),
            format!("millrace.broker.silence.max.ms={}", random.pick(&[600, 1_200, 2_500])),
            format!("millrace.replica.blocking.max.ms={}", random.pick(&[200, 600, 2_500])),
            format!("replica.lag.time.max.ms={}", random.pick(&[1_000, 30_000])),
            format!("leader.imbalance.check.interval.seconds={}", random.pick(&[2, 300])),
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=500".to_owned(),
        ];
        let count = VOTERS + usize::from(random.chance(30));
        let machines =
            (0..count).map(|at| Machine::new(at, wires.clone(), &settings, random.bits()));
        let machines = machines.collect();
        let load = |_| Load { history: Rc::default(), producer: Producer::new(1) };
        let (loads, disk_speed) =
            ((0..PARTITIONS).map(load).collect(), random.pick(&[40, 70, 100]));
        Self {
            random,
            now_ms: 0,
            wires,
            machines,
            loads,
            image: None,
            is_loaded: false,
            disk_speed,
            has_wiped: false,
            transactions: None,
        }
    }

    /// The same world with transactional clients too.
    pub fn with_transactions(self) -> Self {
        Self { transactions: Some(transactions::Clients::new()), ..self }
    }

    pub fn run(mut self, faults: &Range<usize>) -> Result<u64, String> {
        self.form()?;
        let end_ms = self.now_ms + FAULTY_MS;
        while self.now_ms < end_ms {
            self.inject(faults);
            let longest_ms = self.random.pick(&[30, 300, 1_500, 3_000]);
            let until_ms = self.now_ms + self.random.below(longest_ms);
            self.run_until("", |world| world.now_ms >= until_ms)?;
        }
        self.heal();
        self.await_acknowledgements()?;
        self.is_loaded = false;
        let until_ms = self.now_ms + 100;
        self.run_until("the replicas converge", |world| {
            world.now_ms > until_ms && world.is_converged()
        })?;
        self.check_transactions()?;
        self.check_logs()
    }

    /// The producers have stopped, so their open transactions time out.
    fn check_transactions(&mut self) -> Result<(), String> {
        for _ in 0..2 {
            let until_ms = self.now_ms + 500;
            let Some(clients) = &self.transactions else { return Ok(()) };
            clients.forget_offsets();
            self.run_until("no transaction hangs", |world| {
                world.now_ms > until_ms
                    && world.transactions.iter().all(|it| it.is_settled(&world.machines))
            })?;
        }
        self.transactions.iter().try_for_each(transactions::Clients::check)
    }

    fn form(&mut self) -> Result<(), String> {
        let first = self.random.below(self.machines.len());
        for at in (0..self.machines.len()).cycle().skip(first).take(self.machines.len()) {
            self.machines[at].start(&mut self.random);
            self.step()?;
        }
        self.run_until("the cluster forms", Self::is_online)?;
        let partitions = i32::try_from(PARTITIONS).expect("small");
        let topic =
            NewTopic { partitions, replication_factor: 3, ..NewTopic::with_defaults(TOPIC) };
        self.submit(Command::CreateTopic(topic));
        self.run_until("the topic is created", |world| world.state(0).is_some())?;
        for topic in self.transactions.is_some().then(transactions::topics).into_iter().flatten() {
            let name = topic.name.clone();
            self.submit(Command::CreateTopic(topic));
            self.run_until("a topic is created", |it| {
                it.image.iter().any(|it| it.topic(&name).is_some())
            })?;
        }
        self.is_loaded = true;
        self.await_acknowledgements()
    }

    fn heal(&mut self) {
        self.say(format_args!("heal"));
        self.wires.heal();
        for machine in &mut self.machines {
            machine.set_paused(false);
            machine.start(&mut self.random);
        }
    }

    fn await_acknowledgements(&mut self) -> Result<(), String> {
        let before: Vec<_> = self.loads.iter().map(|load| load.producer.acknowledged()).collect();
        let has_grown = |(load, before): (&Load, &i32)| load.producer.acknowledged() > before + 1;
        self.run_until("writes are acknowledged", |it| {
            it.loads.iter().zip(&before).all(has_grown)
        })?;
        let Some(before) = self.transactions.as_ref().map(transactions::Clients::commits) else {
            return Ok(());
        };
        self.run_until("transactions are committed", |world| {
            world
                .transactions
                .iter()
                .flat_map(|it| it.commits())
                .zip(before)
                .all(|(now, then)| now > then + 1)
        })
    }

    fn run_until(&mut self, goal: &str, holds: impl Fn(&Self) -> bool) -> Result<(), String> {
        let end_ms = self.now_ms + RECOVERY_MS;
        while !holds(self) {
            if self.now_ms > end_ms {
                let states: Vec<_> = (0..PARTITIONS).map(|at| self.state(at)).collect();
                return Err(format!("{LIVENESS}: waiting until {goal}: {states:?}"));
            }
            self.step()?;
        }
        Ok(())
    }

    fn say(&self, what: std::fmt::Arguments<'_>) {
        millrace_engine::notice!(info: "{} ms: {what}", self.now_ms);
    }

    fn state(&self, at: usize) -> Option<(TopicPartition, &PartitionState)> {
        let topic = self.image.as_ref()?.topic(TOPIC)?;
        let partition = PartitionIndex(i32::try_from(at).expect("small"));
        Some((TopicPartition { topic: topic.id, partition }, &topic.partitions[at]))
    }

    fn is_online(&self) -> bool {
        self.machines.iter().all(|it| it.process().is_some_and(|it| it.is_online.get()))
            && self
                .image
                .as_ref()
                .is_some_and(|it| it.unfenced_brokers().len() == self.machines.len())
    }

    fn is_converged(&self) -> bool {
        self.is_online()
            && (0..PARTITIONS).all(|at| {
                let (id, state) = self.state(at).expect("the topic exists");
                let end = self.loads[at].history.borrow().committed_end();
                let has_all = |node: &NodeId| {
                    let log = self.machine(*node).shard().and_then(|shard| shard.log_of(id));
                    log.is_some_and(|log| {
                        log.offsets().log_end() == end && log.offsets().ack_end() == end
                    })
                };
                !state.is_reassigning()
                    && state.isr.len() == state.replicas.len()
                    && state.replicas.iter().all(has_all)
            })
    }

    fn machine(&self, node: NodeId) -> &Machine {
        &self.machines[usize::try_from(node.0 - 1).expect("a node")]
    }

    fn submit(&mut self, command: Command) {
        let process = self.machines[self.random.below(self.machines.len())].process();
        if let Some(node) = process.and_then(|it| it.control.borrow().clone()) {
            node.submit(Submission::new(command, None, Box::new(drop)));
        }
    }
}

// One step.
impl World {
    fn step(&mut self) -> Result<(), String> {
        self.now_ms += STEP_MS;
        self.wires.deliver(&mut self.random);
        if self.is_loaded {
            (0..PARTITIONS).for_each(|at| self.send_requests(at));
        }
        if let Some(clients) = &mut self.transactions {
            if self.is_loaded {
                clients.produce(&self.machines, &mut self.random, self.now_ms);
            }
            clients.consume(&self.machines, &mut self.random);
            clients.verdict().map_err(|text| format!("{text}, at {} ms", self.now_ms))?;
        }
        for at in 0..self.machines.len() {
            let operations =
                if self.random.chance(self.disk_speed) { self.random.below(12) } else { 0 };
            self.machines[at].advance(Duration::from_millis(STEP_MS as u64), operations);
            let Some(process) = self.machines[at].process().cloned() else { continue };
            if let Some(failure) = process.failure.take() {
                return Err(format!("node {} has failed: {failure}", at + 1));
            }
            let newest = self.image.as_ref().map_or(0, |image| image.version());
            if let Some(image) = process.image.borrow().clone().filter(|it| it.version() > newest) {
                self.image = Some(image);
                self.say(format_args!("{:?}", [0, 1].map(|at| self.state(at).map(|it| it.1))));
            }
            if process.has_left.get() {
                self.machines[at].end(Ending::Kill, self.random.bits());
                self.machines[at].start(&mut self.random);
            }
        }
        (0..PARTITIONS).try_for_each(|at| self.check(at))
    }

    /// Each request goes to the leader as some node knows it, which may be a stale one.
    fn send_requests(&mut self, at: usize) {
        let (choice, asked) = (self.random.below(40), self.random.below(self.machines.len()));
        let Some(((id, _), process)) = self.state(at).zip(self.machines[asked].process()) else {
            return;
        };
        let image = process.image.borrow().clone();
        let leader = image.and_then(|it| Some(it.topic(TOPIC)?.partitions[at].leader));
        let Some(machine) = leader.filter(|it| it.0 > 0).map(|it| self.machine(it)) else { return };
        let load = &self.loads[at];
        match choice {
            0..3 => load.producer.send(machine, id, &load.history),
            3 => clients::consume(machine, id, &load.history),
            5 => clients::consume(&self.machines[asked], id, &load.history),
            // These make the tails that a new leader may lack.
            4 => clients::produce(
                machine,
                id,
                (i64::try_from(self.now_ms).expect("small"), 0),
                1,
                drop,
            ),
            _ => {}
        }
    }

    fn check(&self, at: usize) -> Result<(), String> {
        let Some((id, state)) = self.state(at) else { return Ok(()) };
        let offsets = |(node, machine): (i32, &Machine)| {
            let log = machine.shard()?.log_of(id)?;
            Some((NodeId(node), log.offsets()))
        };
        let replicas: Vec<_> = (1..).zip(&self.machines).filter_map(offsets).collect();
        let mut history = self.loads[at].history.borrow_mut();
        history.check_replicas(state, &replicas);
        history.verdict().map_err(|text| format!("{} ms: partition {at}: {text}", self.now_ms))
    }

    fn check_logs(&mut self) -> Result<u64, String> {
        let mut digest = self.now_ms as u64;
        for at in 0..PARTITIONS {
            let (id, state) = self.state(at).expect("the topic exists");
            let (logs, count) = (Rc::new(RefCell::new(Vec::new())), state.replicas.len());
            for machine in state.replicas.iter().map(|node| self.machine(*node)) {
                let log = machine.shard().and_then(|it| it.log_of(id)).expect("it has converged");
                let logs = logs.clone();
                machine.spawn(async move {
                    let (mut all, mut next, end) =
                        (Vec::new(), log.offsets().log_start(), log.offsets().log_end());
                    while next < end {
                        all.extend(batches_of(&match log.read(next, 1 << 20, end) {
                            Read::Ready(batches) => batches,
                            Read::Cold(cold) => log.read_cold(cold).await.expect("it is intact"),
                            Read::Empty | Read::OutOfRange => break,
                        }));
                        next = all.last().map_or(next, |(offset, _, _)| offset.plus(1));
                    }
                    logs.borrow_mut().push(all);
                });
            }
            self.run_until("the logs are read", |_| logs.borrow().len() == count)?;
            self.loads[at].history.borrow_mut().check_logs(&logs.borrow());
            self.check(at)?;
            digest ^= self.loads[at].history.borrow().digest();
        }
        Ok(digest)
    }
}

// Faults.
impl World {
    fn inject(&mut self, faults: &Range<usize>) {
        let count = self.machines.len();
        let (at, other) = (self.random.below(count), self.random.below(count));
        let (seed, node) = (self.random.bits(), at + 1);
        match faults.start + self.random.below(faults.len()) {
            0..5 => {
                let ending = self.random.pick(&[Ending::Kill, Ending::PowerCut]);
                self.say(format_args!("{ending:?} of node {node}"));
                self.machines[at].end(ending, seed);
                if self.random.chance(50) {
                    self.machines[at].start(&mut self.random);
                }
            }
            5 => {
                let ending = self.random.pick(&[Ending::Kill, Ending::PowerCut]);
                self.say(format_args!("{ending:?} of all nodes"));
                self.machines.iter_mut().for_each(|it| it.end(ending, self.random.bits()));
                self.heal();
            }
            6 | 7 => {
                self.say(format_args!("pause of node {node}"));
                self.machines[at].set_paused(true);
            }
            8 | 9 => {
                self.say(format_args!("isolation of node {node}"));
                (0..count).for_each(|it| {
                    [(at, it), (it, at)].into_iter().for_each(|(a, b)| self.wires.block(a, b))
                });
            }
            10 => {
                self.say(format_args!("node {node} cannot send to node {}", other + 1));
                self.wires.block(at, other);
            }
            11 => self.wires.corrupt_next(),
            12 => self.wipe(at, seed),
            13 => self.restart_gracefully(at),
            14 | 15 => self.administer(at),
            // A leader is replaced without learning of it, and still reaches its followers.
            16 | 17 => {
                self.say(format_args!("node {node} loses its control links"));
                self.wires.strand(at);
            }
            18..22 => self.heal(),
            _ => self.change_node_state(node),
        }
    }

    /// A run wipes one disk at most, and only if another disk has everything, whatever follows.
    fn wipe(&mut self, at: usize, seed: u64) {
        self.heal();
        let until_ms = self.now_ms + 1_000;
        let is_replicated = |world: &Self| {
            let is_full =
                |it: &PartitionState| it.isr.len() == it.replicas.len() && !it.is_reassigning();
            let mut topics = world.image.iter().flat_map(|image| image.topics());
            world.is_online() && topics.all(|topic| topic.partitions.iter().all(is_full))
        };
        // A violation stays in the history, and the next step reports it.
        let stable = self.run_until("", |world| world.now_ms >= until_ms || !is_replicated(world));
        if stable.is_ok() && is_replicated(self) && !std::mem::replace(&mut self.has_wiped, true) {
            self.say(format_args!("wipe of node {}", at + 1));
            self.machines[at].end(Ending::Wipe, seed);
            self.machines[at].start(&mut self.random);
        }
    }

    fn restart_gracefully(&mut self, at: usize) {
        self.say(format_args!("controlled shutdown of node {}", at + 1));
        let process = self.machines[at].process().cloned();
        let Some((node, process)) = process.and_then(|it| Some((it.control.clone().take()?, it)))
        else {
            return;
        };
        self.machines[at].spawn(async move {
            Box::pin(node.leave()).await;
            process.has_left.set(true);
        });
    }

    fn administer(&mut self, at: usize) {
        let partition = self.random.below(PARTITIONS);
        let Some((id, _)) = self.state(partition) else { return };
        let mut replicas: Vec<_> = (1..).map(NodeId).take(self.machines.len()).collect();
        replicas.rotate_left(at);
        replicas.truncate(self.random.pick(&[2, 3, 3]));
        let change = match self.random.below(5) {
            0 => PartitionChange::ElectPreferred,
            1 => PartitionChange::CancelReassignment,
            2 => return self.delete_records(partition),
            _ => PartitionChange::Reassign { replicas, may_resize: true },
        };
        self.say(format_args!("partition {partition}: {change:?}"));
        self.submit(Command::ChangePartitions(vec![(id, change)]));
    }

    /// Removes or restores a voter, or drains a broker, without the checks of the admin API.
    fn change_node_state(&mut self, node: usize) {
        // A quorum of one or two cannot lose a disk.
        self.has_wiped = true;
        let name = self.random.pick(&[REMOVED_VOTERS, REMOVED_VOTERS, DRAINED_BROKERS]).to_owned();
        let operation = match self.random.chance(65) {
            true => Operation::Append(node.to_string()),
            false => Operation::Subtract(node.to_string()),
        };
        self.say(format_args!("{name}: {operation:?}"));
        let (resource, changes) = (ConfigResource::Broker(None), vec![Change { name, operation }]);
        self.submit(Command::AlterConfig { resource, changes, validate_only: false });
    }

    /// Deletes the older half of a partition.
    fn delete_records(&mut self, at: usize) {
        let (id, state) = self.state(at).expect("the topic exists");
        let below = Offset(self.loads[at].history.borrow().committed_end().0 / 2);
        let Some(machine) = (state.leader.0 > 0).then(|| self.machine(state.leader)) else {
            return;
        };
        let Some(shard) = machine.shard() else { return };
        self.say(format_args!("partition {at}: delete below {below}"));
        self.loads[at].history.borrow_mut().allow_deletion(below);
        machine.spawn(async move {
            let _may_fail = Box::pin(shard.call(id, Call::DeleteRecords, below.0)).await;
        });
    }
}
