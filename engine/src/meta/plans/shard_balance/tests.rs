//! The load of each shard after the planner has created topics and added partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    io::fake::Random,
    meta::{Command, NewTopic, Record, Registration, State, TopicRef},
    types::{
        NodeId, PartitionIndex, TopicId, TopicPartition,
        owner::{owner_in_cluster, owner_of},
    },
};

/// Brokers with IDs from 0, and their metadata.
struct Hosts {
    state: State,
    shards: Vec<usize>,
    racks: usize,
    random: Random,
}

impl Hosts {
    /// A cluster whose brokers have these shard counts, and are dealt to `racks` racks.
    fn cluster(shards: Vec<usize>, racks: usize, seed: u64) -> Self {
        let broker = |(node, shards): (i32, &usize)| {
            Record::BrokerChanged(Registration {
                node: NodeId(node),
                incarnation: 7,
                run: 1,
                is_fenced: false,
                peer_address: "host:1".to_owned(),
                rack: Some((node.unsigned_abs() as usize % racks).to_string()),
                shards: u16::try_from(*shards).expect("a small number"),
                endpoints: vec![Vec::new()],
            })
        };
        let records: Vec<_> = (0..).zip(&shards).map(broker).collect();
        let empty = State::replicated(Arc::default(), "cluster", NodeId(0));
        let state = empty.with_committed(&records).expect("valid");
        Self { state, shards, racks, random: Random::new(seed) }
    }

    fn single_node(shards: u16) -> Self {
        let mut state = State::new(Arc::default());
        state.set_own_shards(shards);
        Self { state, shards: vec![shards.into()], racks: 1, random: Random::new(1) }
    }

    fn execute(&mut self, command: &Command) {
        let mut new_id = |_: &State| Ok(TopicId(std::array::from_fn(|_| self.random.byte())));
        self.state.execute_command(command, &mut new_id).expect("valid");
    }

    fn create(&mut self, name: &str, partitions: usize, factor: usize) {
        self.execute(&Command::CreateTopic(NewTopic {
            partitions: i32::try_from(partitions).expect("a small number"),
            replication_factor: i16::try_from(factor).expect("a small number"),
            ..NewTopic::with_defaults(name)
        }));
    }

    fn grow(&mut self, name: &str, count: usize) {
        let (topic, count) = (name.to_owned(), i32::try_from(count).expect("a small number"));
        let (assignments, validate_only) = (None, false);
        self.execute(&Command::CreatePartitions { topic, count, assignments, validate_only });
    }

    /// For each shard of each broker, how many of the first `replicas` replicas of each partition
    /// it has. Only topics whose names start with `prefix` count.
    fn counts(&self, prefix: &str, replicas: usize) -> Vec<Vec<usize>> {
        let image = self.state.image();
        let owner = if image.is_replicated() { owner_in_cluster } else { owner_of };
        let mut counts: Vec<_> = self.shards.iter().map(|shards| vec![0; *shards]).collect();
        for topic in image.topics().filter(|it| it.name.starts_with(prefix)) {
            for (index, state) in (0..).zip(&topic.partitions) {
                let id = TopicPartition { topic: topic.id, partition: PartitionIndex(index) };
                for node in state.replicas.iter().take(replicas) {
                    let shards = &mut counts[node.0.unsigned_abs() as usize];
                    let shard = owner(id, u16::try_from(shards.len()).expect("a small number"));
                    shards[usize::from(shard.0)] += 1;
                }
            }
        }
        counts
    }

    /// By how much the busiest shard's preferred leaders exceed an even share, rounded up.
    fn excess_of_leaders(&self, prefix: &str) -> usize {
        let counts = self.counts(prefix, 1);
        let all: usize = counts.iter().flatten().sum();
        let excess = |it: &Vec<_>| most(it).saturating_sub(all.div_ceil(counts.len() * it.len()));
        counts.iter().map(excess).max().expect("there is a broker")
    }

    /// By how much the busiest shard's replicas exceed an even share of its broker's, rounded up.
    fn excess_of_replicas(&self, prefix: &str) -> usize {
        let excess = |it: &Vec<usize>| most(it) - it.iter().sum::<usize>().div_ceil(it.len());
        self.counts(prefix, usize::MAX).iter().map(excess).max().expect("there is a broker")
    }

    /// Creates the topic `new` with a random size and replication factor, after another topic.
    /// Checks its spread over brokers and racks, and returns its size.
    fn create_random_topic(&mut self) -> usize {
        let (nodes, cores) = (self.shards.len(), self.shards.iter().sum());
        let (earlier, any) = (1 + self.random.below(nodes), 1 + self.random.below(2 * cores));
        let partitions = self.random.pick(&[cores, 128, any]);
        let factor = 1 + self.random.below(nodes.min(4));
        self.create("earlier", earlier, 1);
        self.create("new", partitions, factor);
        for shards in self.counts("new", 1) {
            let even = partitions / nodes..=partitions.div_ceil(nodes);
            assert!(even.contains(&shards.iter().sum()), "{:?}", self.shards);
        }
        for state in &self.state.image().topic("new").expect("created").partitions {
            let rack = |node: &NodeId| node.0.unsigned_abs() as usize % self.racks;
            let racks = BTreeSet::from_iter(state.replicas.iter().map(rack));
            assert_eq!(racks.len(), factor.min(self.racks), "{:?}", self.shards);
            assert_eq!((state.leader, &state.isr), (state.replicas[0], &state.replicas));
        }
        partitions
    }
}

fn most(counts: &[usize]) -> usize {
    counts.iter().copied().max().expect("there is a shard")
}

#[test]
fn no_shard_leads_more_than_an_even_share_of_a_new_topic() {
    let mut random = Random::new(1);
    for (nodes, shards) in (1..=12).flat_map(|nodes| (1..=64).map(move |it| (nodes, it))) {
        let racks = random.pick(&[1, 1, 2, 3]).min(nodes);
        let mut hosts = Hosts::cluster(vec![shards; nodes], racks, random.bits());
        let partitions = hosts.create_random_topic();
        let case = format!("{partitions} partitions on {nodes} x {shards} in {racks} racks");
        assert_eq!(hosts.excess_of_leaders("new"), 0, "{case}");
        assert!(hosts.excess_of_replicas("new") <= 2, "{case}");
    }
}

#[test]
fn brokers_with_unequal_shard_counts_spread_their_own_leaders() {
    let mut random = Random::new(2);
    for seed in 0..120 {
        let shards: Vec<_> = (0..=seed % 12).map(|_| 1 + random.below(64)).collect();
        let mut hosts = Hosts::cluster(shards, 1, seed);
        hosts.create_random_topic();
        assert_eq!(hosts.excess_of_leaders("new"), 0, "{:?}", hosts.shards);
        assert!(hosts.excess_of_replicas("new") <= 2, "{:?}", hosts.shards);
    }
}

#[test]
fn added_partitions_keep_a_topic_even() {
    let mut random = Random::new(3);
    for seed in 0..60 {
        let (nodes, shards) = (1 + random.below(12), 1 + random.below(64));
        let mut hosts = Hosts::cluster(vec![shards; nodes], 1, seed);
        let mut partitions = hosts.create_random_topic();
        for round in 0..6 {
            // Another topic moves the start of the round over the brokers.
            hosts.create(&format!("between-{round}"), 1 + random.below(nodes), 1);
            let many = 1 + random.below(nodes * shards);
            partitions += random.pick(&[1, 1, 3, many]);
            hosts.grow("new", partitions);
            assert!(hosts.excess_of_leaders("new") <= 1, "{partitions} on {nodes} x {shards}");
        }
    }
}

#[test]
fn as_many_partitions_as_cores_lead_on_every_core() {
    let mut hosts = Hosts::cluster(vec![16; 8], 1, 4);
    hosts.create("wide", 128, 3);
    assert_eq!(hosts.counts("wide", 1), vec![vec![1; 16]; 8]);
}

#[test]
fn three_brokers_with_equal_shards_still_lead_in_turn() {
    for shards in [1, 2, 3, 6, 16] {
        let mut hosts = Hosts::cluster(vec![shards; 3], 1, 5);
        hosts.create("topic", 6 * shards, 3);
        let partitions = &hosts.state.image().topic("topic").expect("created").partitions;
        assert!((0..).zip(partitions).all(|(index, it)| it.leader.0 == index % 3), "{shards}");
    }
}

#[test]
fn many_small_topics_spread_over_the_shards() {
    let clusters = [(3, 16), (4, 7), (8, 16), (12, 2), (2, 64)];
    let clusters = clusters.map(|(nodes, shards)| Hosts::cluster(vec![shards; nodes], 1, 6));
    for mut hosts in clusters.into_iter().chain([2, 16, 64].map(Hosts::single_node)) {
        let (cores, factor) = (hosts.shards.iter().sum::<usize>(), hosts.shards.len().min(3));
        (0..cores).for_each(|number| hosts.create(&format!("one-{number}"), 1, factor));
        let mut histogram = BTreeMap::<usize, usize>::new();
        hosts.counts("", 1).concat().iter().for_each(|it| *histogram.entry(*it).or_default() += 1);
        assert!(histogram[&1] * 10 >= cores * 9, "{histogram:?} on {:?}", hosts.shards);
        for number in 0..cores {
            hosts.create(&format!("few-{number}"), 1 + number % 6, factor);
        }
        assert!(hosts.excess_of_leaders("") <= 1, "{:?}", hosts.counts("", 1));
    }
}

#[test]
fn a_new_topic_takes_the_shard_that_a_deleted_one_has_left() {
    let mut hosts = Hosts::single_node(8);
    (0..8).for_each(|number| hosts.create(&format!("old-{number}"), 1, 1));
    for number in 0..8 {
        hosts.execute(&Command::DeleteTopic(TopicRef::Name(format!("old-{number}"))));
        hosts.create(&format!("new-{number}"), 1, 1);
    }
    assert!(hosts.excess_of_leaders("") <= 1, "{:?}", hosts.counts("", 1));
}

#[test]
fn no_pattern_of_creating_growing_and_deleting_skews_the_brokers_or_their_shards() {
    let mut random = Random::new(7);
    for (nodes, period) in (1..=12).flat_map(|nodes| [1, 3, nodes].map(|it| (nodes, it))) {
        let shards = random.pick(&[1, 2, 3, 16, 128]);
        let mut hosts = Hosts::cluster(vec![shards; nodes], 1, random.bits());
        let (size, added) = (random.pick(&[1, 1, 2]), random.below(2));
        let (factor, deleted) = (1 + random.below(nodes.min(3)), random.below(period));
        for round in 0..12 * nodes {
            hosts.create(&format!("busy-{round}"), size, factor);
            (1..period).for_each(|step| hosts.create(&format!("{step}-{round}"), size, factor));
            if added > 0 {
                hosts.grow(&format!("busy-{round}"), size + added);
            }
            for step in 1..=deleted {
                hosts.execute(&Command::DeleteTopic(TopicRef::Name(format!("{step}-{round}"))));
            }
        }
        let of_brokers = |prefix, replicas| -> Vec<usize> {
            hosts.counts(prefix, replicas).iter().map(|it| it.iter().sum()).collect()
        };
        let [leaders, replicas, busy] =
            [of_brokers("", 1), of_brokers("", 3), of_brokers("busy", 1)];
        let mean = |counts: &[usize]| counts.iter().sum::<usize>().div_ceil(nodes);
        let case = format!("{period} x {size}, {shards} shards: {leaders:?} {replicas:?} {busy:?}");
        assert!(most(&leaders) <= mean(&leaders) + 2, "{case}");
        assert!(most(&replicas) <= mean(&replicas) * 9 / 8 + 2, "{case}");
        assert!(most(&busy) <= 2 * mean(&busy), "{case}");
        assert!(hosts.excess_of_leaders("") <= 2, "{case}");
    }
}
