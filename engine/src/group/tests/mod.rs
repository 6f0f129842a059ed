//! Groups without a broker: a coordinator, a clock that the test moves, and the records so far.

mod consumer;
mod memory;
mod migration;
mod offload;
mod offsets;
mod rebalance;
mod share;
mod simulation;
mod statics;

use std::{collections::BTreeMap, sync::Arc};

use super::{
    Coordinator, KnownTopic, Now, Settings, Ticket, Topics, Work,
    call::{
        Call, Caller, GroupResponse, Join, Joined, Leave, Leaver, Opaque, Outcome, Refusal, Sync,
    },
    partition_of,
    record::Record,
};
use crate::config::GroupSettings;
use crate::types::TopicId;

const SESSION_MS: i32 = 10_000;
const REBALANCE_MS: i32 = 60_000;

/// Rounds of one wait, after which the coordinator counts as restless.
const WAKES_MAX: usize = 100_000;

/// The topics that there are, with their partitions. The id of each is made of its name.
#[derive(Clone, Debug, Default)]
struct Cluster {
    version: u64,
    topics: BTreeMap<Arc<str>, i32>,
    /// Of groups that have their own.
    times: BTreeMap<String, GroupSettings>,
}

fn id_of(name: &str) -> TopicId {
    let mut id = [0; 16];
    id.iter_mut().zip(name.bytes()).for_each(|(byte, letter)| *byte = letter);
    TopicId(id)
}

impl Topics for Cluster {
    fn version(&self) -> u64 {
        self.version
    }

    fn by_name(&self, name: &str) -> Option<KnownTopic> {
        let (name, partitions) = self.topics.get_key_value(name)?;
        Some(KnownTopic { name: name.clone(), id: id_of(name), partitions: *partitions })
    }

    fn by_id(&self, id: TopicId) -> Option<KnownTopic> {
        let name = self.topics.keys().find(|name| id_of(name) == id)?;
        self.by_name(name)
    }

    fn names(&self) -> Vec<Arc<str>> {
        self.topics.keys().cloned().collect()
    }

    fn times_of(&self, group: &str) -> Option<GroupSettings> {
        self.times.get(group).copied()
    }
}

struct Rig {
    settings: Settings,
    coordinator: Coordinator,
    now: Now,
    tickets: u64,
    answers: BTreeMap<Ticket, Outcome>,
    /// Whether answers are held until somebody looks for them; else they have left by then.
    is_log_slow: bool,
    log: Vec<Record>,
    cluster: Cluster,
    /// What is to be done elsewhere, the oldest first.
    work: Vec<Work>,
}

impl Rig {
    fn new(settings: Settings) -> Self {
        let mut rig = Self {
            settings,
            coordinator: Coordinator::new(settings),
            now: Now { monotonic_ms: 1_000, wall_ms: 1_700_000_000_000, jumped_ms: 0 },
            tickets: 0,
            answers: BTreeMap::new(),
            is_log_slow: false,
            log: Vec::new(),
            cluster: Cluster::default(),
            work: Vec::new(),
        };
        rig.coordinator.begin(rig.now);
        rig
    }

    /// One whose first members wait for nobody.
    fn quick() -> Self {
        Self::new(Settings { initial_rebalance_delay_ms: 0, ..Settings::default() })
    }

    /// There is a topic of that name with so many partitions from now on, or none.
    fn set_topic(&mut self, name: &str, partitions: i32) {
        let before = self.cluster.topics.remove(name);
        if partitions > 0 {
            self.cluster.topics.insert(name.into(), partitions);
        }
        self.cluster.version += 1;
        self.coordinator.set_topics(Arc::new(self.cluster.clone()), before.is_none());
    }

    /// Has all work done that is wanted by now.
    fn work_off(&mut self) {
        std::mem::take(&mut self.work).into_iter().for_each(|work| self.finish(work));
    }

    fn finish(&mut self, work: Work) {
        let actions = self.coordinator.done(self.now, work.run());
        self.take(actions);
    }

    fn take(&mut self, actions: super::Actions) {
        self.log.extend(actions.records);
        self.work.extend(actions.work);
        for (ticket, refusal) in actions.withdrawn {
            if let Some(answer) = self.answers.get_mut(&ticket).filter(|_| self.is_log_slow) {
                *answer = Err(refusal);
            }
        }
        for (ticket, outcome) in actions.answers {
            let other = self.answers.insert(ticket, outcome);
            assert_eq!(other, None, "{ticket:?} is answered once");
        }
    }

    fn call(&mut self, call: Call) -> Ticket {
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        let fresh_id = u128::from(self.tickets).to_be_bytes();
        // Comparing the lists takes long in tests with thousands of calls.
        let list = |it: &Coordinator| (it.list_version(), it.listings());
        let before = (self.tickets < 100).then(|| list(&self.coordinator));
        let actions = self.coordinator.call(self.now, ticket, fresh_id, call);
        if let Some(before) = before {
            let after = list(&self.coordinator);
            assert!(before.0 != after.0 || before == after, "the version misses a change");
        }
        self.take(actions);
        ticket
    }

    fn answer(&mut self, ticket: Ticket) -> Outcome {
        self.answers.remove(&ticket).expect("an answer")
    }

    /// A call that is answered at once.
    fn ask(&mut self, call: Call) -> Outcome {
        let ticket = self.call(call);
        self.answer(ticket)
    }

    /// Lets time pass, with all that falls due meanwhile.
    fn pass(&mut self, ms: u64) {
        let end_ms = self.now.monotonic_ms + ms;
        for _ in 0..WAKES_MAX {
            match self.coordinator.wake_at_ms() {
                Some(at_ms) if at_ms <= end_ms => {
                    self.move_to(at_ms.max(self.now.monotonic_ms));
                    let actions = self.coordinator.wake(self.now);
                    self.take(actions);
                }
                _ => return self.move_to(end_ms),
            }
        }
        panic!("the coordinator finds no rest");
    }

    fn move_to(&mut self, monotonic_ms: u64) {
        let passed_ms = monotonic_ms - self.now.monotonic_ms;
        self.now.wall_ms += i64::try_from(passed_ms).expect("a short test");
        self.now.monotonic_ms = monotonic_ms;
    }

    /// Another process goes on with what the log holds. Who waited hears nothing more.
    fn restart(&mut self) {
        self.coordinator = Coordinator::new(self.settings);
        self.work.clear();
        for record in &self.log {
            let replayed = self.coordinator.replay(&record.key, record.value.as_deref());
            assert_eq!(replayed, Ok(()));
        }
        self.coordinator.set_topics(Arc::new(self.cluster.clone()), true);
        self.coordinator.begin(self.now);
    }

    /// Joins as a client does that has no id yet, and returns the ticket of the second request.
    fn join_new(&mut self, join: &Join) -> (Ticket, String) {
        let refused = self.ask(Call::Join(Box::new(join.clone())));
        let Err(Refusal::MemberIdRequired(member_id)) = refused else { panic!("{refused:?}") };
        let join = Join { member_id: member_id.clone(), ..join.clone() };
        (self.call(Call::Join(Box::new(join))), member_id)
    }

    fn joined(&mut self, ticket: Ticket) -> Joined {
        match self.answer(ticket) {
            Ok(GroupResponse::Joined(joined)) => *joined,
            other => panic!("{other:?}"),
        }
    }

    fn heartbeat(&mut self, joined: &Joined) -> Result<(), Refusal> {
        self.ask(Call::Heartbeat(caller(joined))).map(drop)
    }

    /// The leader gives every member its own id as its part; returns the leader's.
    fn lead(&mut self, joined: &Joined) -> Ticket {
        let part = |id: &String| (id.clone(), Opaque::from(id.as_bytes()));
        let assignments = joined.members.iter().map(|member| part(&member.member_id)).collect();
        self.sync(joined, assignments)
    }

    fn sync(&mut self, joined: &Joined, assignments: Vec<(String, Opaque)>) -> Ticket {
        let (protocol_type, protocol) = (joined.protocol_type.clone(), joined.protocol.clone());
        let sync = Sync { caller: caller(joined), protocol_type, protocol, assignments };
        self.call(Call::Sync(Box::new(sync)))
    }

    fn part(&mut self, ticket: Ticket) -> Result<String, Refusal> {
        self.answer(ticket).map(|answer| match answer {
            GroupResponse::Synced(synced) => {
                String::from_utf8_lossy(&synced.assignment).into_owned()
            }
            other => panic!("{other:?}"),
        })
    }

    fn leave(&mut self, member_id: &str) -> Outcome {
        let members = vec![Leaver { member_id: member_id.to_owned(), instance_id: None }];
        self.ask(Call::Leave(Leave { group: "g".to_owned(), members }))
    }

    /// A stable group of two: what each was told of the generation, the leader first.
    fn pair(&mut self) -> (Joined, Joined) {
        let (first, _) = self.join_new(&consumer());
        self.pass(0);
        let joined = self.joined(first);
        let part = self.lead(&joined);
        assert_eq!(self.part(part), Ok(joined.member_id.clone()));
        let (second, _) = self.join_new(&consumer());
        assert_eq!(self.heartbeat(&joined), Err(Refusal::RebalanceInProgress));
        let again = Join { member_id: joined.member_id, ..consumer() };
        let first = self.call(Call::Join(Box::new(again)));
        let (leader, follower) = (self.joined(first), self.joined(second));
        let waiting = self.sync(&follower, Vec::new());
        let led = self.lead(&leader);
        assert_eq!(self.part(led), Ok(leader.member_id.clone()));
        assert_eq!(self.part(waiting), Ok(follower.member_id.clone()));
        (leader, follower)
    }
}

fn caller(joined: &Joined) -> Caller {
    Caller {
        group: "g".to_owned(),
        generation: joined.generation,
        member_id: joined.member_id.clone(),
        instance_id: None,
    }
}

/// Metadata of a consumer of the topic "t".
fn reads_t() -> Opaque {
    b"\0\x01\0\0\0\x01\0\x01t\xff\xff\xff\xff\0\0\0\0"[..].into()
}

fn consumer() -> Join {
    Join {
        group: "g".to_owned(),
        client_id: "app".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        session_timeout_ms: SESSION_MS,
        rebalance_timeout_ms: REBALANCE_MS,
        protocol_type: "consumer".to_owned(),
        protocols: vec![("range".to_owned(), reads_t())],
        must_know_its_id: true,
        ..Join::default()
    }
}

/// What `Math.abs(id.hashCode()) % 50` gives in Java, where the abs of the smallest number is 0.
#[test]
fn groups_fall_on_the_partitions_that_clients_compute() {
    let ids = ["", "hello", "polygenelubricants", "größe", "🦀-group"];
    assert_eq!(ids.map(|id| partition_of(id, 50)), [0, 22, 0, 7, 30]);
    assert_eq!(partition_of("hello", 1), 0);
}
