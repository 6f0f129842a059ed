//! What it takes to share out the partitions of a group of the consumer protocol: for a coordinator
//! that assigns such groups itself a time in which its shard does nothing else.
//!
//! The records that say so are in these figures. What members say, the heartbeats by which they
//! hear of it and the log are not.

mod settings;

use std::{collections::BTreeMap, sync::Arc};

use criterion::{BatchSize, Criterion, criterion_group, criterion_main};
use millrace_engine::{
    config::GroupSettings,
    group::{
        Actions, Coordinator, KnownTopic, Memory, Now, Settings, Ticket, Topics, Work,
        assignor::Assignment,
        call::{Call, consumer::HeartbeatRequest},
    },
    types::TopicId,
};

/// A group and its topics.
#[derive(Clone, Copy)]
struct Case {
    name: &'static str,
    members: usize,
    topics: usize,
    /// Of each topic.
    partitions: i32,
    /// Topics that each member reads, beginning with its own.
    reads: usize,
}

const CASES: [Case; 3] = [
    Case { name: "100-on-1000", members: 100, topics: 1, partitions: 1_000, reads: 1 },
    Case { name: "1000-on-50000", members: 1_000, topics: 1_000, partitions: 50, reads: 1_000 },
    Case { name: "1000-unlike", members: 1_000, topics: 1_000, partitions: 50, reads: 100 },
];

/// The topics that there are.
#[derive(Debug)]
struct Cluster {
    by_name: BTreeMap<Arc<str>, KnownTopic>,
    by_id: BTreeMap<TopicId, KnownTopic>,
}

impl Cluster {
    fn new(case: Case) -> Self {
        let topic = |number: usize| {
            let id = TopicId(u128::try_from(number + 1).expect("it is wider").to_be_bytes());
            KnownTopic { name: name_of(number).into(), id, partitions: case.partitions }
        };
        let topics: Vec<KnownTopic> = (0..case.topics).map(topic).collect();
        Self {
            by_name: topics.iter().map(|topic| (topic.name.clone(), topic.clone())).collect(),
            by_id: topics.into_iter().map(|topic| (topic.id, topic)).collect(),
        }
    }
}

fn name_of(topic: usize) -> String {
    format!("some-service.events.{topic}")
}

impl Topics for Cluster {
    fn version(&self) -> u64 {
        1
    }

    fn by_name(&self, name: &str) -> Option<KnownTopic> {
        self.by_name.get(name).cloned()
    }

    fn by_id(&self, id: TopicId) -> Option<KnownTopic> {
        self.by_id.get(&id).cloned()
    }

    fn names(&self) -> Vec<Arc<str>> {
        self.by_name.keys().cloned().collect()
    }

    fn times_of(&self, _: &str) -> Option<GroupSettings> {
        None
    }
}

/// A coordinator that has every group assigned elsewhere.
fn coordinator(case: Case) -> Coordinator {
    let settings = Settings { assign_steps_max: 0, ..Settings::default() };
    let mut coordinator = Coordinator::new(settings).sharing(Memory::new(usize::MAX));
    coordinator.set_topics(Arc::new(Cluster::new(case)), true);
    coordinator.begin(Now::default());
    coordinator
}

/// Another member joins.
fn join(coordinator: &mut Coordinator, case: Case, number: usize) -> Actions {
    let topics = (0..case.reads).map(|topic| name_of((number + topic) % case.topics));
    let beat = HeartbeatRequest {
        group: "readers".to_owned(),
        member_id: format!("member-{number}"),
        rebalance_timeout_ms: Some(60_000),
        topics: Some(topics.collect()),
        owned: Some(Assignment::new()),
        ..HeartbeatRequest::default()
    };
    let ticket = Ticket(u64::try_from(number).expect("few"));
    coordinator.call(Now::default(), ticket, [0; 16], Call::Beat(Box::new(beat)))
}

/// What is to be computed after a decision.
fn only(actions: Actions) -> Work {
    let [work] = <[Work; 1]>::try_from(actions.work).expect("the group is to be assigned");
    work
}

fn assign(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("assign");
    for case in CASES {
        let mut coordinator = coordinator(case);
        // The others come while the first one is assigned.
        let first = only(join(&mut coordinator, case, 0));
        (1..case.members).for_each(|number| drop(join(&mut coordinator, case, number)));
        let all = only(coordinator.done(Now::default(), first.run()));
        let done = coordinator.done(Now::default(), all.clone().run());
        assert!(done.work.is_empty(), "the group is assigned");
        let newcomer = only(join(&mut coordinator, case, case.members));
        for (name, work) in [("all-new", all), ("a-newcomer", newcomer)] {
            group.bench_function(format!("{}/{name}", case.name), |bencher| {
                bencher.iter_batched(|| work.clone(), Work::run, BatchSize::LargeInput);
            });
        }
    }
}

criterion_group! {
    name = benches;
    config = settings::criterion();
    targets = assign
}
criterion_main!(benches);
