//! The metadata on the fake disk, from its first start on, with a fault at each I/O step in turn;
//! and behind each of those, after a kill or a power cut, at each step of the next life.
//!
//! Checked: a start succeeds where it meets no fault. It finds all that was published, ids of the
//! cluster and its directories included, and nothing more but one whole group that was refused.

use std::sync::mpsc;

use super::*;
use crate::{
    io::fake::{Mount, Random, Sim, StepFault},
    meta::store::Store,
    planted::{
        Bug,
        seeds::{assert_caught, run_seeds, seeds},
    },
};

/// So many partitions take more than half of the room ahead of the log.
const MANY_PARTITIONS: i32 = 2_000;

/// What an image says.
#[derive(Clone, Debug, PartialEq)]
struct Facts {
    version: u64,
    cluster_id: String,
    directories: Vec<Directory>,
    topics: Vec<(String, TopicId, usize)>,
    next_producer_id: i64,
}

impl Facts {
    fn of(image: &Image) -> Self {
        let topics = image.topics().map(|it| (it.name.to_string(), it.id, it.partitions.len()));
        Self {
            version: image.version(),
            cluster_id: image.cluster_id().to_owned(),
            directories: image.directories().to_vec(),
            topics: topics.collect(),
            next_producer_id: image.next_producer_id(),
        }
    }
}

/// A node's disk, and what the world has heard of the node.
struct Node {
    sim: Sim,
    broker: Arc<BrokerConfig>,
    /// What a start may find: what was told last, then what was refused since.
    possible: Vec<Facts>,
}

impl Node {
    /// Starts it; its writer runs on this thread.
    fn start(&mut self) -> Result<Writer<Store>> {
        let Opened { state, store, .. } = opening::open(self.broker.clone(), &DiskHealth::new())?;
        let found = Facts::of(state.image());
        let possible = std::mem::replace(&mut self.possible, vec![found.clone()]);
        assert!(possible.is_empty() || possible.contains(&found), "{found:?} of {possible:?}");
        Ok(Writer {
            state,
            log: store,
            publish: Box::new(|_| {}),
            now: Box::new(|| 0),
            ignored_settings: IgnoredSettings::default(),
            failure: None,
            is_short: false,
        })
    }

    /// Has `commands` committed together. Returns whether one of them was acknowledged.
    fn commit(&mut self, writer: &mut Writer<Store>, commands: Vec<Command>) -> bool {
        let (sender, answers) = mpsc::sync_channel(commands.len());
        let mut group = Group::new(writer.state.clone());
        for command in commands {
            let sender = sender.clone();
            let done: Done = Box::new(move |answer| sender.send(answer.is_ok()).expect("room"));
            let submission = Submission::new(command, None, done);
            writer.plan(&mut group, submission);
        }
        let after = Facts::of(group.planner.state().image());
        writer.commit(group);
        let is_acknowledged = answers.try_iter().any(|is_ok| is_ok);
        if is_acknowledged {
            self.possible.clear();
        }
        self.possible.push(after);
        is_acknowledged
    }

    /// A start, `groups` of commands, each with a snapshot behind it or none, and a stop. Returns
    /// whether it came to the fault.
    fn live(&mut self, fault: StepFault, step: usize, groups: &[(Vec<Command>, bool)]) -> bool {
        let _mount = Mount::of(self.sim.disk());
        fault.set(&self.sim.disk(), step);
        match self.start() {
            Ok(mut writer) => {
                for (commands, has_snapshot) in groups {
                    if *has_snapshot {
                        writer.log.make_snapshot_due();
                    }
                    self.commit(&mut writer, commands.clone());
                }
                let _may_fail = writer.log.finish();
            }
            Err(error) => {
                let is_met = !self.sim.disk().fault_lies_ahead();
                assert!(is_met && error.kind() != Kind::Corrupt, "a start fails: {error}");
            }
        }
        !self.sim.disk().fault_lies_ahead()
    }

    /// The power is cut; the node starts, and takes a change.
    fn check(mut self, seed: u64) {
        self.sim = self.sim.crash(seed);
        let _mount = Mount::of(self.sim.disk());
        let mut writer = self.start().expect("a node starts after any crash");
        assert!(self.commit(&mut writer, vec![Command::ReserveProducerIds]));
    }
}

fn create(name: &str, partitions: i32) -> Command {
    Command::CreateTopic(NewTopic { partitions, ..NewTopic::with_defaults(name) })
}

/// Frames of one sector and of many, and enough snapshots for the first to be removed.
fn first_life(random: &mut Random) -> Vec<(Vec<Command>, bool)> {
    let mut some = |name| create(name, random.pick(&[1, 30, 100]));
    let delete = |name: &str| Command::DeleteTopic(TopicRef::Name(name.to_owned()));
    vec![
        (vec![some("a"), Command::ReserveProducerIds], true),
        (vec![create("many", MANY_PARTITIONS), delete("many")], true),
        (vec![some("b"), delete("a")], true),
        (vec![some("a")], false),
    ]
}

/// Runs one seed; panics when something does not hold.
fn run(seed: u64) {
    crate::notice::HUSHED.set(true);
    let broker = on(&[Path::new("/first"), Path::new("/second")]);
    let first = first_life(&mut Random::new(seed));
    let second = [(vec![create("later", 30)], false)];
    let mut luck = Random::new(seed);
    for fault in StepFault::ALL {
        let mut survive = |step, later_step| {
            let mut node = Node { sim: Sim::new(seed), broker: broker.clone(), possible: vec![] };
            let is_met = node.live(fault, step, &first);
            // A kill leaves the next life what looks durable and is not, which is the harder case.
            node.sim = if luck.chance(75) { node.sim.kill(0) } else { node.sim.crash(luck.bits()) };
            let is_met_later = node.live(fault, later_step, &second);
            node.check(luck.bits());
            (is_met, is_met_later)
        };
        let (mut step, mut later_step, mut runs) = (0, 0, 0);
        loop {
            runs += 1;
            (step, later_step) = match survive(step, later_step) {
                (_, true) => (step, later_step + 1),
                (true, false) => (step + 1, 0),
                (false, false) => break,
            };
        }
        println!("metadata, seed {seed}, {fault:?}: {runs} steps met, {step} in its first life");
    }
}

/// A seed is ten thousand runs here.
#[test]
fn nothing_is_lost_to_a_fault_at_any_step() {
    run_seeds(seeds().div_ceil(300), run);
}

#[test]
fn an_answer_before_the_flush_is_caught() {
    assert_caught(Bug::AnswerUnflushedMetadata, 1, run);
}

/// A process was killed between a frame and its flush. The next one flushed frame and seal
/// together, a power cut left the seal alone, and no start got past that "damage".
#[test]
fn a_seal_that_may_overtake_its_frame_is_caught() {
    assert_caught(Bug::SealWhatWasFound, 1, run);
}

/// A process was killed between the renaming of a new log and the sync of its directory. The next
/// one acknowledged changes in that log, and a power cut took its name.
#[test]
fn names_that_are_taken_for_durable_are_caught() {
    assert_caught(Bug::BelieveFoundNames, 1, run);
}
