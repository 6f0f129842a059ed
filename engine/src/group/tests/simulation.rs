//! Members that join, leave, stall, die and come back at random, as real clients do, while the
//! coordinator starts anew now and then.
//!
//! What must hold: no partition has two owners in one generation; a committed offset never goes
//! back; nobody is answered twice; and once the trouble ends all who live share all partitions.
//! `MILLRACE_GROUP_SEEDS` sets how many seeds run, `MILLRACE_GROUP_SEED` the first.

#![expect(clippy::disallowed_methods, reason = "a seed that fails is told apart from the run")]

mod consumers;

use std::collections::BTreeSet;

use super::{
    super::call::{CommitOffsets, Committed, FetchOffsets},
    *,
};
use crate::io::fake::Random;

const SEEDS: u64 = 150;
const PARTITIONS: u8 = 12;
const STEP_MS: u64 = 500;

/// Steps with trouble, and those after which all must be well: a lost rebalance timeout, and the
/// session of the last that died.
const TROUBLED_STEPS: usize = 400;
const QUIET_STEPS: usize = 2 * (60 + 60 + 30);

/// What is wrong on purpose, so that the simulation shows what it can see.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flaw {
    None,
    /// The log loses what was decided.
    Forgetful,
    /// No timeout ever fires.
    Timeless,
    /// The leader gives one partition to two members.
    Careless,
}

#[derive(Default)]
struct Client {
    instance_id: Option<String>,
    member_id: String,
    waits: Option<Ticket>,
    joined: Option<Joined>,
    part: Option<Opaque>,
    /// Steps for which it does nothing.
    stalls: usize,
}

struct World {
    rig: Rig,
    random: Random,
    clients: Vec<Client>,
    /// By generation and partition, whose it is.
    owners: BTreeMap<(i32, u8), String>,
    committed: i64,
    instances: usize,
    flaw: Flaw,
}

impl World {
    fn new(seed: u64, flaw: Flaw) -> Self {
        Self {
            rig: Rig::new(Settings::default()),
            random: Random::new(seed),
            clients: Vec::new(),
            owners: BTreeMap::new(),
            committed: -1,
            instances: 0,
            flaw,
        }
    }

    fn run(&mut self) {
        for _ in 0..TROUBLED_STEPS {
            self.trouble();
            self.step();
        }
        self.clients.iter_mut().for_each(|client| client.stalls = 0);
        for _ in 0..QUIET_STEPS {
            self.step();
        }
        self.check_harmony();
    }

    fn trouble(&mut self) {
        let someone = self.random.below(self.clients.len());
        match self.random.below(60) {
            0..3 if self.clients.len() < 8 => {
                let mut client = Client::default();
                if self.random.chance(30) {
                    self.instances += 1;
                    client.instance_id = Some(format!("static{}", self.instances));
                }
                self.clients.push(client);
            }
            // It dies. A static one may start again, as another process.
            3 if !self.clients.is_empty() => {
                let dead = self.clients.swap_remove(someone);
                if dead.instance_id.is_some() {
                    let instance_id = dead.instance_id;
                    self.clients.push(Client { instance_id, ..Client::default() });
                }
            }
            4 if !self.clients.is_empty() => {
                let gone = self.clients.swap_remove(someone);
                if gone.instance_id.is_none() && gone.waits.is_none() {
                    self.rig.leave(&gone.member_id).expect("an answer for each");
                }
            }
            5..7 if !self.clients.is_empty() => {
                self.clients[someone].stalls = self.random.below(40);
            }
            // An answer is lost with its connection.
            7 if !self.clients.is_empty() => self.clients[someone].waits = None,
            8 if self.random.chance(30) => {
                self.rig.restart();
                self.clients.iter_mut().for_each(|client| client.waits = None);
            }
            _ => {}
        }
    }

    fn step(&mut self) {
        self.rig.is_log_slow = self.random.chance(50);
        for at in 0..self.clients.len() {
            if self.clients[at].stalls > 0 {
                self.clients[at].stalls -= 1;
                continue;
            }
            let answer = match self.clients[at].waits {
                Some(ticket) => self.rig.answers.remove(&ticket),
                None => None,
            };
            match answer {
                Some(outcome) => self.hear(at, outcome),
                None if self.clients[at].waits.is_none() => self.speak(at),
                None => {}
            }
        }
        if self.flaw == Flaw::Timeless {
            self.rig.move_to(self.rig.now.monotonic_ms + STEP_MS);
        } else {
            self.rig.pass(STEP_MS);
        }
    }

    /// What a client asks next.
    fn speak(&mut self, at: usize) {
        let records = self.rig.log.len();
        let client = &self.clients[at];
        let call = match &client.joined {
            None => Call::Join(Box::new(Join {
                member_id: client.member_id.clone(),
                instance_id: client.instance_id.clone(),
                must_know_its_id: client.instance_id.is_none(),
                ..consumer()
            })),
            Some(joined) => {
                let mut caller = caller(joined);
                caller.instance_id.clone_from(&client.instance_id);
                match &client.part {
                    None => Call::Sync(Box::new(Sync {
                        caller,
                        assignments: self.assign(joined),
                        ..Sync::default()
                    })),
                    Some(_) if self.random.chance(20) => return self.commit(caller),
                    Some(_) => Call::Heartbeat(caller),
                }
            }
        };
        self.clients[at].waits = Some(self.rig.call(call));
        if self.flaw == Flaw::Forgetful {
            self.rig.log.truncate(records);
        }
    }

    /// Whoever commits goes on where the group was, as a consumer that has fetched the offset.
    fn commit(&mut self, caller: Caller) {
        let fetch = FetchOffsets {
            group: "g".to_owned(),
            partitions: Some(vec![("t".into(), 0)]),
            ..FetchOffsets::default()
        };
        let Ok(GroupResponse::Offsets(offsets)) = self.rig.ask(Call::FetchOffsets(fetch)) else {
            panic!("offsets can always be fetched");
        };
        assert_eq!(offsets[0].offset, self.committed, "what was committed stays");
        let offset = Committed { offset: self.committed + 1, ..offsets[0].clone() };
        let (offsets, records) = (vec![offset], self.rig.log.len());
        let commit = CommitOffsets { caller, offsets, ..CommitOffsets::default() };
        if self.rig.ask(Call::CommitOffsets(commit)) == Ok(GroupResponse::Committed(vec![Ok(())])) {
            self.committed += 1;
        }
        if self.flaw == Flaw::Forgetful {
            self.rig.log.truncate(records);
        }
    }

    /// Deals the partitions out in turn.
    fn assign(&self, joined: &Joined) -> Vec<(String, Opaque)> {
        let members = &joined.members;
        let mut parts = vec![Vec::new(); members.len()];
        for partition in 0..PARTITIONS {
            if let Some(count) = std::num::NonZeroUsize::new(members.len()) {
                parts[usize::from(partition) % count].push(partition);
            }
        }
        if self.flaw == Flaw::Careless && parts.len() > 1 {
            parts[1].push(0);
        }
        let parts = members.iter().zip(parts);
        parts.map(|(member, part)| (member.member_id.clone(), part.into())).collect()
    }

    fn hear(&mut self, at: usize, outcome: Outcome) {
        let client = &mut self.clients[at];
        client.waits = None;
        match outcome {
            Ok(GroupResponse::Joined(joined)) => {
                client.member_id.clone_from(&joined.member_id);
                client.joined = Some(*joined);
            }
            Ok(GroupResponse::Synced(synced)) => {
                let generation = client.joined.as_ref().map_or(0, |joined| joined.generation);
                for partition in &*synced.assignment {
                    // A static member is the same under its next id.
                    let owner = client.instance_id.as_ref().unwrap_or(&client.member_id);
                    let known = self.owners.entry((generation, *partition));
                    let known = known.or_insert_with(|| owner.clone());
                    assert_eq!(known, owner, "partition {partition} of generation {generation}");
                }
                client.part = Some(synced.assignment);
            }
            Ok(_) => {}
            Err(refusal) => {
                (client.joined, client.part) = (None, None);
                match refusal {
                    Refusal::MemberIdRequired(member_id) => client.member_id = member_id,
                    Refusal::RebalanceInProgress => {}
                    Refusal::UnknownMember | Refusal::IllegalGeneration => {
                        client.member_id.clear();
                    }
                    // Only an older request of the same process, whose connection was lost.
                    Refusal::FencedInstance => client.member_id.clear(),
                    other => panic!("{other:?}"),
                }
            }
        }
    }

    /// All who live are in one generation and have all partitions, each once.
    fn check_harmony(&self) {
        let generations: BTreeSet<_> = self
            .clients
            .iter()
            .map(|client| client.joined.as_ref().map(|it| it.generation))
            .collect();
        assert!(generations.len() <= 1, "generations {generations:?}");
        let parts = self.clients.iter().flat_map(|client| client.part.iter());
        let mut parts: Vec<u8> = parts.flat_map(|part| part.iter().copied()).collect();
        parts.sort_unstable();
        let all = if self.clients.is_empty() { 0 } else { PARTITIONS };
        assert_eq!(parts, (0..all).collect::<Vec<_>>(), "every partition is read once");
    }
}

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

/// Runs every seed, and names the one that fails.
fn run_seeds(run: impl Fn(u64)) {
    let first = number("MILLRACE_GROUP_SEED", 0);
    for seed in first..first + number("MILLRACE_GROUP_SEEDS", SEEDS) {
        if let Err(panic) = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| run(seed))) {
            eprintln!("seed {seed} fails; run it alone with MILLRACE_GROUP_SEED={seed}");
            std::panic::resume_unwind(panic);
        }
    }
}

/// Whether a run with something wrong on purpose is seen to fail within some seeds; the panics on
/// the way are the proof.
fn is_seen(run: impl Fn(u64)) -> bool {
    let run = &run;
    let fails =
        |seed| std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| run(seed))).is_err();
    (0..20).any(fails)
}

#[test]
fn groups_come_to_rest_whatever_their_members_do() {
    run_seeds(|seed| World::new(seed, Flaw::None).run());
}

#[test]
fn the_simulation_sees_what_is_wrong() {
    for flaw in [Flaw::Forgetful, Flaw::Timeless, Flaw::Careless] {
        assert!(is_seen(|seed| World::new(seed, flaw).run()), "a flaw goes unseen");
    }
}
