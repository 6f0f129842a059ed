//! One run: the cluster forms, suffers faults under load, is healed, and must recover.

pub mod faults;

use std::{cell::RefCell, rc::Rc, sync::Arc, time::Duration};

use millrace_engine::{
    io::fake::Random,
    log::Read,
    meta::{Command, Image, NewTopic, PartitionState, writer::Submission},
    types::{NodeId, PartitionIndex, TopicPartition},
};

use self::faults::Fault;
use crate::{
    checker::{History, batches_of},
    clients::{self, Producer},
    network::Wires,
    node::{Ending, Machine, VOTERS},
    transactions,
};

/// Begins the text of a violation that loses nothing.
pub const LIVENESS: &str = "no progress";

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
    /// The machine whose disk does nothing.
    stalled_disk: Option<usize>,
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
            stalled_disk: None,
            has_wiped: false,
            transactions: None,
        }
    }

    /// The same world with transactional clients too.
    pub fn with_transactions(self) -> Self {
        Self { transactions: Some(transactions::Clients::new()), ..self }
    }

    pub fn run(mut self, faults: &[Fault]) -> Result<u64, String> {
        self.form()?;
        let end_ms = self.now_ms + FAULTY_MS;
        while self.now_ms < end_ms {
            let fault = self.random.pick(faults);
            self.inject(fault)?;
            let longest_ms = self.random.pick(&[30, 300, 1_500, 3_000]);
            let calm_ms = self.random.below(longest_ms);
            self.run_at_most(calm_ms, |_| false)?;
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

    fn run_at_most(&mut self, ms: usize, holds: impl Fn(&Self) -> bool) -> Result<(), String> {
        let until_ms = self.now_ms + ms;
        self.run_until("", |world| world.now_ms >= until_ms || holds(world))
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
            let works = self.random.chance(self.disk_speed) && self.stalled_disk != Some(at);
            let operations = if works { self.random.below(12) } else { 0 };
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
