//! One run: the cluster forms, suffers faults under load, is healed, and must recover.

mod busy_and_far;
pub(crate) mod damage;
pub(crate) mod faults;
mod large_batches;
mod mirror;
pub(crate) mod operator;
mod queue;
pub(crate) mod routine;
mod schemas;
pub(crate) mod sickness;
pub(crate) mod slowness;
pub(crate) mod tiers;

use std::{cell::RefCell, collections::BTreeSet, fmt, rc::Rc, sync::Arc, time::Duration};

use millrace_engine::{
    io::{
        buf::{Chain, Slice},
        fake::{FakeEnv, Random},
    },
    log::{Log, Read},
    meta::{Command, Image, PartitionState, writer::Submission},
    types::{NodeId, TopicPartition},
};

use self::faults::Fault;
use crate::{
    checker::headers_of,
    load::{self, GROUP, Load, PARTITIONS, Request},
    machine::{Ending, Machine, VOTERS},
    network::Wires,
    queue::Queue,
    schemas::Registries,
    tiers::Tiers,
    transactions,
    watchers::Watchers,
};

/// Begins the text of a violation that loses nothing.
pub(crate) const LIVENESS: &str = "no progress";

const STEP_MS: usize = 4;
const FAULTY_MS: usize = 8_000;
const RECOVERY_MS: usize = 30_000;

pub(crate) struct World {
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
    /// The only machine that loses or corrupts data, so that the others always have a good copy.
    bad_disk: usize,
    /// Whether the quorum has lost a member's file, or may be too small to lose one.
    has_wiped: bool,
    /// The node whose whole disk was replaced.
    wiped_node: Option<NodeId>,
    has_changed_voters: bool,
    /// Whether a bit may have flipped in an active segment, which the scrubber does not read.
    has_unread_damage: bool,
    /// The loads whose in-sync replicas a routine event has taken down all at once.
    interrupted_loads: BTreeSet<usize>,
    transactions: Option<transactions::Clients>,
    operator: Option<operator::Operator>,
    wants_queue: bool,
    queue: Option<Queue>,
    watchers: Option<Watchers>,
    registries: Option<Registries>,
    tiers: Option<Tiers>,
    wants_restore: bool,
    /// Whether this cluster was started from the bucket of the first one.
    is_restored: bool,
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        Self::with_settings(seed, &[])
    }

    /// A world in which these broker settings replace the seed's choice.
    pub(crate) fn with_settings(seed: u64, fixed: &[&str]) -> Self {
        Self::with_machines(seed, fixed, None)
    }

    /// Half of the seeds have the default settings of replication and of the quorum.
    fn with_machines(seed: u64, fixed: &[&str], count: Option<usize>) -> Self {
        let (mut random, wires) = (Random::new(seed), Rc::<Wires>::default());
        let mut settings = vec![
            format!("min.insync.replicas={}", random.pick(&[1, 2, 2, 3])),
            format!("millrace.quorum.snapshot.entries={}", random.pick(&[5, 20, 1_000])),
            format!("millrace.broker.silence.max.ms={}", random.pick(&[600, 1_200, 2_500])),
            format!("millrace.replica.blocking.max.ms={}", random.pick(&[200, 600, 2_500])),
            format!("replica.lag.time.max.ms={}", random.pick(&[1_000, 30_000])),
            format!("leader.imbalance.check.interval.seconds={}", random.pick(&[2, 300])),
        ];
        if seed.count_ones().is_multiple_of(2) {
            settings.clear();
        }
        settings.push("transaction.abort.timed.out.transaction.cleanup.interval.ms=500".to_owned());
        settings.extend(fixed.iter().map(ToString::to_string));
        let count = count.unwrap_or(VOTERS + usize::from(random.chance(30)));
        let machines =
            (0..count).map(|at| Machine::new(at, wires.clone(), &settings, random.bits()));
        let machines = machines.collect();
        let (disk_speed, bad_disk) = (random.pick(&[40, 70, 100]), random.below(count));
        Self {
            random,
            now_ms: 0,
            wires,
            machines,
            loads: Load::all(),
            image: None,
            is_loaded: false,
            disk_speed,
            bad_disk,
            has_wiped: false,
            wiped_node: None,
            has_changed_voters: false,
            has_unread_damage: false,
            interrupted_loads: BTreeSet::new(),
            transactions: None,
            operator: None,
            wants_queue: false,
            queue: None,
            watchers: None,
            registries: None,
            tiers: None,
            wants_restore: false,
            is_restored: false,
        }
    }

    /// The same world with transactional clients too.
    pub(crate) fn with_transactions(mut self) -> Self {
        self.tiers.iter_mut().for_each(Tiers::add_transactional_topic);
        Self { transactions: Some(transactions::Clients::new()), ..self }
    }

    /// The same world with consumers that keep their watches.
    pub(crate) fn with_watchers(self, watchers: Watchers) -> Self {
        Self { watchers: Some(watchers), ..self }
    }

    /// Only forms the cluster, from nodes that know its ID before they meet.
    pub(crate) fn form_formatted(mut self) -> Result<u64, String> {
        self.machines.iter().for_each(Machine::format);
        self.form().map(|()| 0)
    }

    pub(crate) fn run(mut self, faults: &[Fault]) -> Result<u64, String> {
        self.suffer(faults, FAULTY_MS)?;
        self.heal();
        self.heal_store()?;
        match self.await_acknowledgements() {
            Err(text) if text.starts_with(LIVENESS) && self.awaits_wiped_disk() => {
                return Ok(0);
            }
            Err(text) if text.starts_with(LIVENESS) && self.elect_over_truncated_logs() => {
                self.await_acknowledgements()?;
            }
            acknowledged => acknowledged?,
        }
        self.check_schemas()?;
        self.is_loaded = false;
        let until_ms = self.now_ms + 100;
        self.await_scrub()?;
        self.run_until("the replicas converge", |world| {
            world.now_ms > until_ms && world.is_converged()
        })?;
        if faults.iter().all(Fault::is_routine) {
            self.await_healing()?;
        }
        self.check_transactions()?;
        self.check_queue()?;
        self.check_committed_offsets()?;
        self.read_tiers()?;
        let digest = self.check_logs()?;
        self.finish_tiers()?;
        self.cut_over().map(|()| digest)
    }

    /// Forms the cluster, and injects faults under load for so long.
    pub(crate) fn suffer(&mut self, faults: &[Fault], faulty_ms: usize) -> Result<(), String> {
        self.form()?;
        self.create_queue()?;
        self.create_schemas()?;
        self.start_tiers()?;
        let end_ms = self.now_ms + faulty_ms;
        while self.now_ms < end_ms {
            let fault = self.random.pick(faults);
            self.inject(fault)?;
            let longest_ms = self.random.pick(&[30, 300, 1_500, 3_000]);
            let calm_ms = self.random.below(longest_ms);
            self.run_at_most(calm_ms, |_| false)?;
        }
        Ok(())
    }

    /// The producers have stopped, so their open transactions time out.
    fn check_transactions(&mut self) -> Result<(), String> {
        if self.is_lossy() {
            return Ok(());
        }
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
        let others = self.transactions.is_some().then(transactions::topics).into_iter().flatten();
        for mut topic in load::topics(&mut self.random).into_iter().chain(others) {
            self.tiers.iter().for_each(|tiers| tiers.configure(&mut topic, &mut self.random));
            let name = topic.name.clone();
            self.submit(Command::CreateTopic(topic));
            self.run_until("a topic is created", |it| {
                it.image.iter().any(|it| it.topic(&name).is_some())
            })?;
        }
        self.create_mirror()?;
        self.is_loaded = true;
        self.await_acknowledgements()
    }

    fn heal(&mut self) {
        self.say(format_args!("heal"));
        self.wires.heal();
        for machine in &mut self.machines {
            machine.set_paused(false);
            machine.cure();
            machine.set_sync_ms(None);
            machine.start(&mut self.random);
        }
    }

    fn await_acknowledgements(&mut self) -> Result<(), String> {
        let before: Vec<_> = self.loads.iter().map(|load| load.acknowledged()).collect();
        let has_grown = |(load, before): (&Load, &i32)| load.acknowledged() > before + 1;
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
                return Err(format!("{LIVENESS}: waiting until {goal}: {}", Summary(self)));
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
        self.loads[at].state(self.image.as_ref()?)
    }

    fn version(&self) -> u64 {
        self.image.as_ref().map_or(0, |image| image.version())
    }

    fn is_online(&self) -> bool {
        self.machines.iter().all(|it| it.process().is_some_and(|it| it.is_online()))
            && self
                .image
                .as_ref()
                .is_some_and(|it| it.unfenced_brokers().len() == self.machines.len())
    }

    fn is_converged(&self) -> bool {
        self.is_online()
            && (0..self.loads.len()).all(|at| {
                let (id, state) = self.state(at).expect("the topic exists");
                let end = self.loads[at].history().borrow().committed_end();
                let has_all = |node: &NodeId| {
                    let log = self.machine(*node).log_of(id);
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
        let at = self.random.below(self.machines.len());
        self.submit_at(at, command);
    }

    fn submit_at(&self, at: usize, command: Command) {
        if let Some(node) = self.machines[at].process().and_then(|it| it.control()) {
            node.submit(Submission::new(command, None, Box::new(drop)));
        }
    }
}

// One step.
impl World {
    fn step(&mut self) -> Result<(), String> {
        self.now_ms += STEP_MS;
        self.wires.advance(self.now_ms);
        self.wires.deliver(&mut self.random);
        if self.is_loaded {
            for at in 0..self.loads.len() {
                self.send_request(at);
            }
            if let Some((tiers, image)) = self.tiers.as_ref().zip(self.image.as_ref()) {
                tiers.send(image, &self.machines, &mut self.random, self.now_ms);
            }
        }
        let is_lossy = self.is_lossy();
        if let Some(clients) = &mut self.transactions {
            if self.is_loaded {
                clients.produce(&self.machines, &mut self.random, self.now_ms);
            }
            if !is_lossy {
                clients.consume(&self.machines, &mut self.random);
            }
            clients.verdict().map_err(|text| format!("{text}, at {} ms", self.now_ms))?;
        }
        if let Some(queue) = &self.queue {
            let verdict = queue.step(&self.machines, &mut self.random);
            verdict.map_err(|text| format!("{text}, at {} ms", self.now_ms))?;
        }
        if let Some(registries) = &self.registries {
            let verdict = registries.step(&self.machines, &mut self.random);
            verdict.map_err(|text| format!("{text}, at {} ms", self.now_ms))?;
        }
        if let Some(watchers) = self.watchers.as_ref().filter(|_| self.is_loaded) {
            let partitions = (0..GROUP).filter_map(|at| Some(self.state(at)?.0)).collect();
            let verdict = watchers.step(partitions, &self.machines, &mut self.random);
            verdict.map_err(|text| format!("{text}, at {} ms", self.now_ms))?;
        }
        for at in 0..self.machines.len() {
            let works = self.random.chance(self.disk_speed);
            let operations = if works { self.random.below(24) } else { 0 };
            let step = Duration::from_millis(STEP_MS as u64);
            self.machines[at].advance(step, operations, &mut self.random);
            self.supervise(at)?;
        }
        if let Some(tiers) = &self.tiers {
            let verdict = tiers.step(self.image.as_deref(), &self.machines, self.now_ms);
            verdict.map_err(|text| format!("{} ms: {text}", self.now_ms))?;
        }
        (0..self.loads.len()).try_for_each(|at| self.check(at))
    }

    /// Handles what has happened to the process of a machine.
    fn supervise(&mut self, at: usize) -> Result<(), String> {
        let Some(process) = self.machines[at].process().cloned() else { return Ok(()) };
        if let Some(failure) = process.take_failure() {
            self.say(format_args!("node {} has failed: {failure}", at + 1));
            // A node may refuse the disk or the cluster that an operator has given it.
            if self.operator.is_some() {
                self.machines[at].end(Ending::Kill, self.random.bits());
                return Ok(());
            }
            // A node that cannot start on a full disk stays down until the cluster is healed.
            if process.has_been_online() || !self.machines[at].has_been_full() {
                return Err(format!("node {} has failed: {failure}", at + 1));
            }
            self.machines[at].end(Ending::Kill, self.random.bits());
            if self.machines[at].sickness().is_none() {
                self.machines[at].start(&mut self.random);
            }
        }
        // Nodes on empty volumes may have founded another cluster, which has no topics.
        let is_ours = |image: &Image| !self.is_loaded || image.topics().next().is_some();
        if let Some(image) =
            process.image().filter(|it| it.version() > self.version() && is_ours(it))
        {
            self.image = Some(image);
            self.say(format_args!("version {}: {}", self.version(), Summary(self)));
            self.check_elections()?;
        }
        if process.has_left() {
            self.machines[at].end(Ending::Kill, self.random.bits());
            self.machines[at].start(&mut self.random);
        }
        Ok(())
    }

    /// Each request goes to the leader as some node knows it, which may be a stale one.
    fn send_request(&mut self, at: usize) -> Option<()> {
        let (choice, asked) = (self.random.below(40), self.random.below(self.machines.len()));
        let request = match choice {
            0..3 => Request::Write,
            3 | 5 => Request::Read,
            4 => Request::UnreplicatedWrite,
            _ => return None,
        };
        let ((id, newest), load) = (self.state(at)?, &self.loads[at]);
        let leader = load.state(&*self.machines[asked].process()?.image()?)?.1.leader;
        let machine = match choice {
            5 => &self.machines[asked],
            _ => (leader.0 > 0).then(|| self.machine(leader))?,
        };
        load.send(request, machine, (id, newest), self.now_ms);
        Some(())
    }

    fn check(&self, at: usize) -> Result<(), String> {
        let Some((id, state)) = self.state(at) else { return Ok(()) };
        let offsets = |(node, machine): (i32, &Machine)| {
            let log = machine.log_of(id).filter(|_| !machine.may_be_assessing_damage())?;
            let (node, offsets) = (NodeId(node), log.offsets());
            // A high watermark is never below the log start, which a lost first segment raises.
            let proves_nothing = machine.is_damaged()
                && !state.is_electable(node)
                && offsets.high_watermark() == offsets.log_start();
            (!proves_nothing).then_some((node, offsets))
        };
        let replicas: Vec<_> = (1..).zip(&self.machines).filter_map(offsets).collect();
        let (load, now_ms) = (&self.loads[at], self.now_ms);
        let mut history = load.history().borrow_mut();
        if let Some(log) =
            (state.leader.0 > 0).then(|| self.machine(state.leader).log_of(id)).flatten()
        {
            let end = log.offsets().high_watermark();
            log.epoch_at(end.plus(-1)).inspect(|epoch| history.commit_epoch(*epoch, end));
        }
        // A restored replica is electable while its leader still downloads the log.
        match load.is_lossy() || self.is_restored {
            true => history.follow_leader(state, &replicas),
            false => history.check_replicas(state, &replicas),
        }
        history.verdict().map_err(|text| format!("{now_ms} ms: {load}: {text}"))
    }
}

// The end of a run.
impl World {
    fn check_logs(&mut self) -> Result<u64, String> {
        let mut digest = self.now_ms as u64;
        for at in 0..self.loads.len() {
            let logs = self.read_replicas(at)?;
            let logs: Vec<_> = logs.into_iter().map(|log| self.whole_log(at, log)).collect();
            self.loads[at].check_logs(&logs);
            self.check(at)?;
            digest ^= self.loads[at].history().borrow().digest();
        }
        Ok(digest)
    }

    /// A reassignment that was requested during a fault can still add an empty replica, so this
    /// waits for the replicas to converge again.
    fn read_replicas(&mut self, at: usize) -> Result<Vec<Chain>, String> {
        self.run_until("the replicas converge", Self::is_converged)?;
        let (id, state) = self.state(at).expect("the topic exists");
        let (logs, count) = (Rc::new(RefCell::new(Vec::new())), state.replicas.len());
        for &node in &state.replicas {
            let (log, logs) = (self.machine(node).log_of(id), logs.clone());
            let log = log.ok_or_else(|| format!("{node:?} has closed {}", self.loads[at]))?;
            self.machine(node).spawn(async move {
                let read = read_all(&log).await.map_err(|error| format!("{node:?}: {error}"));
                logs.borrow_mut().push(read);
            });
        }
        self.run_until("the logs are read", |_| logs.borrow().len() == count)?;
        logs.take().into_iter().collect()
    }

    /// The group's coordinator must return every offset that it has acknowledged.
    fn check_committed_offsets(&mut self) -> Result<(), String> {
        let (before, end_ms) = (self.loads[GROUP].fetches(), self.now_ms + RECOVERY_MS);
        while self.loads[GROUP].fetches() == before {
            if self.now_ms > end_ms {
                return Err(format!("{LIVENESS}: the committed offsets cannot be fetched"));
            }
            let (id, state) = self.state(GROUP).expect("the topic exists");
            let asked = &self.machines[self.now_ms / STEP_MS % self.machines.len()];
            self.loads[GROUP].send(Request::Read, asked, (id, state), self.now_ms);
            self.step()?;
        }
        Ok(())
    }
}

/// Starts again if retention has removed a segment meanwhile.
async fn read_all(log: &Log<FakeEnv>) -> millrace_engine::error::Result<Chain> {
    loop {
        let (start, read) = (log.offsets().log_start(), read_once(log).await);
        if log.offsets().log_start() == start {
            return read;
        }
    }
}

async fn read_once(log: &Log<FakeEnv>) -> millrace_engine::error::Result<Chain> {
    let (mut all, mut next, end) = (Vec::new(), log.offsets().log_start(), log.offsets().log_end());
    while next < end {
        let batches = match log.read(next, 1 << 20, end) {
            Read::Ready(batches) => batches,
            Read::Cold(cold) => log.read_cold(cold).await?,
            Read::Empty | Read::OutOfRange => break,
        };
        all.extend(batches.to_vec());
        next = headers_of(&batches).last().map_or(next, |it| it.last_offset().plus(1));
    }
    Ok(Slice::copy_of(&all).into())
}

/// The unfenced brokers and the state of each partition.
struct Summary<'a>(&'a World);

impl fmt::Display for Summary<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids = |nodes: &[NodeId]| nodes.iter().map(|it| it.0).collect::<Vec<_>>();
        let Some(image) = &self.0.image else { return write!(out, "no metadata") };
        write!(out, "unfenced {:?}", ids(&image.unfenced_brokers()))?;
        for load in &self.0.loads {
            let Some((_, state)) = load.state(image) else { continue };
            let [replicas, isr, eligible] =
                [&state.replicas, &state.isr, &state.eligible].map(|it| ids(it));
            let (leader, epoch) = (state.leader.0, state.leader_epoch.0);
            write!(out, "; {load}: leader {leader} in epoch {epoch} of {replicas:?}, ISR {isr:?}")?;
            if !eligible.is_empty() {
                write!(out, ", eligible {eligible:?}")?;
            }
        }
        Ok(())
    }
}
