//! The same for members of the consumer protocol, whose partitions the coordinator hands round
//! while they live, and whose topic grows.
//!
//! They are alone, or share the group with members of the classic protocol ([`older`]), so that it
//! changes its protocol back and forth. The coordinator assigns itself, or has that done elsewhere:
//! then answers come late, in any order, and also to a group or coordinator that is gone.
//!
//! What must hold: nobody takes a partition while another still holds it, unless that one has been
//! silent for its whole session; and once the trouble ends all who live share all partitions.

mod older;

use self::older::Older;
use super::{
    super::{
        super::{
            assignor::Assignment,
            call::consumer::{HeartbeatRequest, HeartbeatResponse, epoch},
        },
        consumer::{joining, of_t},
    },
    *,
};

const SESSION_MS: u64 = 10_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Flaw {
    None,
    /// The log loses what was decided.
    Forgetful,
    /// Members say that they gave up what they still hold.
    Hasty,
    /// What is computed elsewhere is never told.
    Deaf,
}

#[derive(Default)]
struct Client {
    /// Of one that speaks the classic protocol.
    older: Option<Older>,
    instance_id: Option<String>,
    member_id: String,
    epoch: i32,
    /// What it was told to have, and what it has in its hands.
    told: BTreeSet<i32>,
    held: BTreeSet<i32>,
    /// The next heartbeat says everything: it is the first, or an answer was lost.
    says_all: bool,
    /// When it sent the last heartbeat that was answered.
    heard_ms: u64,
    /// Steps for which it does nothing, and for which it is busy with what it is to give up.
    stalls: usize,
    revokes: usize,
}

struct World {
    rig: Rig,
    /// What is being done elsewhere, be it for a coordinator of before.
    work: Vec<Work>,
    random: Random,
    clients: Vec<Client>,
    partitions: i32,
    born: usize,
    /// How many of a hundred clients speak the classic protocol.
    older_percent: usize,
    flaw: Flaw,
}

impl World {
    fn new(seed: u64, older_percent: usize, flaw: Flaw) -> Self {
        let mut settings = Settings::default();
        settings.consumer.session_timeout_ms = 10_000;
        let mut rig = Rig::new(settings);
        rig.set_topic("t", 6);
        let (random, clients, work) = (Random::new(seed), Vec::new(), Vec::new());
        Self { rig, work, random, clients, partitions: 6, born: 0, older_percent, flaw }
    }

    /// One whose coordinator makes no assignment itself.
    fn elsewhere(seed: u64, older_percent: usize, flaw: Flaw) -> Self {
        let mut world = Self::new(seed, older_percent, flaw);
        world.rig.settings.assign_steps_max = 0;
        world.rig.restart();
        world
    }

    fn run(&mut self) {
        for _ in 0..TROUBLED_STEPS {
            self.trouble();
            self.step(true);
        }
        self.clients.iter_mut().for_each(|client| client.stalls = 0);
        for _ in 0..QUIET_STEPS {
            self.step(false);
        }
        self.check_harmony();
    }

    fn bear(&mut self, instance_id: Option<String>) {
        self.born += 1;
        if instance_id.is_none() && self.random.chance(self.older_percent) {
            let older = Some(Older::default());
            return self.clients.push(Client { older, ..Client::default() });
        }
        let member_id = format!("m{}", self.born);
        let heard_ms = self.rig.now.monotonic_ms;
        let client = Client { instance_id, member_id, heard_ms, ..Client::default() };
        self.clients.push(Client { says_all: true, ..client });
    }

    fn trouble(&mut self) {
        let someone = self.random.below(self.clients.len());
        match self.random.below(60) {
            0..3 if self.clients.len() < 8 => {
                let is_static = self.random.chance(30);
                let instance_id = is_static.then(|| format!("static{}", self.born));
                self.bear(instance_id);
            }
            // It dies, or stops in order. A static one may start again, as another process.
            3..5 if !self.clients.is_empty() => {
                let gone = self.clients.swap_remove(someone);
                if gone.older.is_some() {
                    if self.random.chance(50) && !gone.member_id.is_empty() {
                        self.rig.leave(&gone.member_id).expect("an answer for each");
                    }
                    return;
                }
                if self.random.chance(50) && gone.epoch > epoch::JOIN {
                    let is_static = gone.instance_id.is_some();
                    let beat = HeartbeatRequest {
                        epoch: if is_static { epoch::LEAVE_FOR_NOW } else { epoch::LEAVE },
                        ..self.beat(&gone)
                    };
                    let _ = self.rig.beat(beat);
                }
                if gone.instance_id.is_some() {
                    self.bear(gone.instance_id);
                }
            }
            5..7 if !self.clients.is_empty() => {
                self.clients[someone].stalls = self.random.below(40);
            }
            7 if self.random.chance(30) => {
                self.rig.restart();
                self.clients
                    .iter_mut()
                    .filter_map(|client| client.older.as_mut())
                    .for_each(Older::hang_up);
            }
            8 if self.partitions < 14 && self.random.chance(30) => {
                self.partitions += 1;
                self.rig.set_topic("t", self.partitions);
            }
            _ => {}
        }
    }

    fn beat(&self, client: &Client) -> HeartbeatRequest {
        let all = joining(&client.member_id);
        let held = match self.flaw {
            Flaw::Hasty => client.told.clone(),
            _ => client.held.clone(),
        };
        let owned = if held.is_empty() { Assignment::new() } else { of_t(held) };
        let beat = HeartbeatRequest {
            epoch: client.epoch,
            instance_id: client.instance_id.clone(),
            ..all
        };
        if client.says_all {
            return HeartbeatRequest { owned: Some(owned), ..beat };
        }
        let is_done = client.revokes == 0 || self.flaw == Flaw::Hasty;
        let owned = is_done.then_some(owned);
        HeartbeatRequest { owned, rebalance_timeout_ms: None, topics: None, ..beat }
    }

    fn step(&mut self, may_lose: bool) {
        for at in 0..self.clients.len() {
            let now_ms = self.rig.now.monotonic_ms;
            let client = &mut self.clients[at];
            if client.stalls > 0 {
                client.stalls -= 1;
                continue;
            }
            if client.older.is_some() {
                self.step_older(at, may_lose);
                continue;
            }
            if now_ms - client.heard_ms >= SESSION_MS {
                // Its partitions are others' by now, or will be told to it again.
                client.held.clear();
                client.told.clear();
                client.says_all = true;
            }
            client.revokes = client.revokes.saturating_sub(1);
            if client.revokes == 0 {
                self.take_what_was_told(at);
            }
            let records = self.rig.log.len();
            let answer = self.rig.beat(self.beat(&self.clients[at]));
            if self.flaw == Flaw::Forgetful {
                self.rig.log.truncate(records);
            }
            if may_lose && self.random.chance(3) {
                self.clients[at].says_all = true;
                continue;
            }
            self.hear(at, answer, now_ms);
        }
        self.work_on(may_lose);
        self.rig.pass(STEP_MS);
    }

    /// Some of what is done elsewhere is finished, or all of it.
    fn work_on(&mut self, may_be_late: bool) {
        self.work.append(&mut self.rig.work);
        while !self.work.is_empty() && self.flaw != Flaw::Deaf {
            if may_be_late && self.random.chance(70) {
                return;
            }
            let work = self.work.swap_remove(self.random.below(self.work.len()));
            self.rig.finish(work);
            self.work.append(&mut self.rig.work);
        }
    }

    /// A client gives up what it is not to have, then takes what is new.
    fn take_what_was_told(&mut self, at: usize) {
        let told = self.clients[at].told.clone();
        let now_ms = self.rig.now.monotonic_ms;
        for partition in told.difference(&self.clients[at].held) {
            let holds = |client: &Client| {
                client.held.contains(partition) && now_ms - client.heard_ms < SESSION_MS
            };
            let holder = self.clients.iter().find(|client| holds(client));
            let holder = holder.map(|client| &client.member_id);
            assert_eq!(holder, None, "{} takes {partition}", self.clients[at].member_id);
        }
        self.clients[at].held = told;
    }

    fn hear(&mut self, at: usize, answer: Result<HeartbeatResponse, Refusal>, now_ms: u64) {
        let client = &mut self.clients[at];
        match answer {
            Ok(beaten) => {
                (client.epoch, client.says_all, client.heard_ms) = (beaten.epoch, false, now_ms);
                if let Some(assignment) = beaten.assignment {
                    client.told = assignment.into_values().flatten().collect();
                    if !client.held.is_subset(&client.told) {
                        client.revokes = self.random.below(20);
                    }
                }
            }
            Err(Refusal::UnreleasedInstance) => client.epoch = epoch::JOIN,
            Err(Refusal::FencedEpoch | Refusal::UnknownMember | Refusal::NoSuchGroup) => {
                (client.epoch, client.says_all) = (epoch::JOIN, true);
                client.told.clear();
                client.held.clear();
            }
            Err(other) => panic!("{other:?}"),
        }
    }

    /// All who live have the same epoch and share all partitions.
    fn check_harmony(&self) {
        let epochs: BTreeSet<i32> = self.clients.iter().map(|client| client.epoch).collect();
        assert!(epochs.len() <= 1, "epochs {epochs:?}");
        let held = self.clients.iter().flat_map(|client| client.held.iter().copied());
        let mut held: Vec<i32> = held.collect();
        held.sort_unstable();
        let all = if self.clients.is_empty() { 0 } else { self.partitions };
        assert_eq!(held, (0..all).collect::<Vec<_>>(), "every partition is read once");
    }
}

#[test]
fn no_partition_has_two_owners_whatever_members_do() {
    run_seeds(|seed| World::new(seed, 0, Flaw::None).run());
}

#[test]
fn nor_has_one_while_the_group_changes_its_protocol() {
    run_seeds(|seed| World::new(seed, 60, Flaw::None).run());
}

#[test]
fn nor_has_one_while_assignments_come_late() {
    for older_percent in [0, 60] {
        run_seeds(|seed| World::elsewhere(seed, older_percent, Flaw::None).run());
    }
}

#[test]
fn two_owners_would_be_seen() {
    for flaw in [Flaw::Forgetful, Flaw::Hasty] {
        assert!(is_seen(|seed| World::new(seed, 0, flaw).run()), "a flaw goes unseen");
    }
    assert!(is_seen(|seed| World::elsewhere(seed, 0, Flaw::Deaf).run()), "nobody has anything");
}
