//! Clusters of three and nine nodes with up to 16 shards each.

use std::{collections::BTreeSet, time::Duration};

use millrace_engine::{
    shard::owner_in_cluster,
    types::{PartitionIndex, TopicId, TopicPartition},
};
use millrace_net::client::admin::NewTopic;
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::{Partition, STEADY, partitions_at},
    cluster_records::{Traffic, librdkafka},
    port::free_port,
    speed::TIMEOUT,
};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::{
    IN_TURN, METRICS_LISTENER, NO_LAG,
    counts::{Footprint, Links, Messages},
    produce_from_each_shard,
};

const VOTERS: u64 = 3;
const FOLLOWERS: u64 = 2;

/// A running cluster whose ports for peers and metrics are known.
struct Hosts {
    cluster: Cluster,
    /// The shard count of each node.
    shards: Vec<u16>,
    peer_ports: Vec<u16>,
    metrics_listeners: Vec<String>,
}

impl Hosts {
    fn start(shards: &[u16]) -> Self {
        let own = [
            NO_LAG,
            IN_TURN,
            ("default.replication.factor", "3"),
            ("min.insync.replicas", "2"),
            ("auto.leader.rebalance.enable", "false"),
            ("transaction.state.log.num.partitions", "12"),
        ];
        let (hosts, settings) = (vec!["127.0.0.1"; shards.len()], [&STEADY[..], &own].concat());
        let mut cluster = Cluster::configure(&hosts, 3, &settings);
        let (mut peer_ports, mut metrics_listeners) = (Vec::new(), Vec::new());
        for (node, count) in cluster.nodes().iter_mut().zip(shards) {
            // This is the port that the fixture reserves for a node's controller listener.
            let peer_port = node.address().port() - 1;
            let listener = format!("127.0.0.1:{}", free_port());
            node.set("millrace.peer.listener", &format!("127.0.0.1:{peer_port}"));
            node.set("millrace.shards", &count.to_string());
            node.set(METRICS_LISTENER, &listener);
            peer_ports.push(peer_port);
            metrics_listeners.push(listener);
        }
        cluster.start_all();
        cluster.wait_for_brokers();
        Self { cluster, shards: shards.to_vec(), peer_ports, metrics_listeners }
    }

    /// Creates a topic whose replicas the controller places.
    fn create_topic(&mut self, name: &str, partitions: i32) -> Vec<Partition> {
        let topic = NewTopic { partitions, ..NewTopic::new(name) };
        self.cluster.admin().create_topic(&topic, false).expect("created");
        self.cluster.wait_for(name, "all replicas are in sync", |it| it.isr.len() == 3);
        partitions_at(self.cluster.node(1).address(), name)
    }

    /// Waits until the cluster has exactly `count` links.
    fn wait_for_links(&self, count: u64) -> Links {
        eventually(&format!("there are {count} links"), || {
            Some(Links::to(&self.peer_ports)).filter(|links| links.count() == count)
        })
    }

    /// The pairs of a follower's shard and a leader's shard that share one of a topic's partitions.
    fn shard_pairs(&self, partitions: &[Partition]) -> u64 {
        let mut pairs = BTreeSet::new();
        for (index, state) in (0..).zip(partitions) {
            // The topic's ID only rotates the shards of each node, which keeps the count.
            let id = TopicPartition { topic: TopicId([0; 16]), partition: PartitionIndex(index) };
            let shard_on = |node: i32| {
                let count = self.shards[usize::try_from(node - 1).expect("IDs start at 1")];
                (node, owner_in_cluster(id, count).0)
            };
            let followers = state.replicas.iter().filter(|node| **node != state.leader);
            pairs.extend(followers.map(|node| (shard_on(*node), shard_on(state.leader))));
        }
        pairs.len() as u64
    }

    /// Checks that no shard leads more than an even share of a topic.
    fn assert_leaders_are_even(&self, partitions: &[Partition]) {
        for (node, count) in (1..).zip(&self.shards) {
            let mut led = vec![0; usize::from(*count)];
            for (index, _) in (0..).zip(partitions).filter(|(_, it)| it.leader == node) {
                let id =
                    TopicPartition { topic: TopicId([0; 16]), partition: PartitionIndex(index) };
                led[usize::from(owner_in_cluster(id, *count).0)] += 1;
            }
            let share = partitions.len().div_ceil(self.shards.len() * led.len());
            assert!(led.iter().all(|it| *it <= share), "node {node} leads {led:?}");
        }
    }

    /// Commits a transaction that writes to every partition of `topic`. Returns the most links
    /// that the cluster had meanwhile, because those of calls close after a second.
    fn commit_everywhere(&mut self, id: &str, topic: &str, partitions: i32) -> u64 {
        let mut config = librdkafka(&self.cluster.bootstrap());
        let producer: BaseProducer = config.set("transactional.id", id).create().expect("valid");
        producer.init_transactions(TIMEOUT).expect("a producer ID");
        producer.begin_transaction().expect("no transaction is open");
        for partition in 0..partitions {
            let record = BaseRecord::<str, _>::to(topic).partition(partition).payload(id);
            producer.send(record).map_err(|it| it.0).expect("queued");
        }
        let mut most = 0;
        eventually("the records are acknowledged", || {
            producer.poll(Duration::from_millis(20));
            most = most.max(Links::to(&self.peer_ports).count());
            (producer.in_flight_count() == 0).then_some(())
        });
        producer.commit_transaction(TIMEOUT).expect("the transaction commits");
        for partition in 0..partitions {
            eventually("the commit is stable", || {
                Some(self.cluster.end_offsets(topic, partition)).filter(|it| it.0 == it.1)
            });
        }
        most.max(Links::to(&self.peer_ports).count())
    }

    /// Checks what the records that node 1 leads cost, in messages between shards and in TCP
    /// segments between nodes.
    fn check_cost_of_records(&mut self, topic: &str, partitions: &[Partition], control: &Links) {
        let led = (0..).zip(partitions).filter(|(_, it)| it.leader == 1).map(|(index, _)| index);
        let (led, shards): (Vec<_>, _) = (led.collect(), u64::from(self.shards[0]));
        let mut messages = Messages::when_quiet(self.metrics_listeners.clone());
        let of_followers = || Links::to(&self.peer_ports[..1]).without(control);
        let before = of_followers();
        let records = produce_from_each_shard(self.cluster.node(1).address(), shards, topic, &led);
        let (segments, elapsed) = of_followers().since(&before);
        let sent = 2 * (shards - 1) * led.len() as u64;
        messages.assert_sent(sent, "producing");
        println!(
            "  per record: {:.2} messages between shards, {:.2} segments between nodes",
            sent as f64 / records as f64,
            segments as f64 / records as f64
        );
        // Each follower gets the batch, acknowledges it, and may get the high watermark in a frame
        // of its own. A fourth segment allows for retransmissions. A link also has a keepalive and
        // its response every second.
        let keepalives = 2 * before.count() * (elapsed.as_secs() + 2);
        let expected = 2 * FOLLOWERS * records..=4 * FOLLOWERS * records + keepalives;
        assert!(expected.contains(&segments), "{segments} segments instead of {expected:?}");
    }

    /// Kills the controller under load, starts it again, and reads every record back.
    fn check_records_survive_a_kill(&mut self, partitions: i32) {
        self.create_topic("numbers", partitions);
        let traffic = Traffic::start(&self.cluster, "numbers", partitions);
        // Each wait is for 20 records, so these write to every partition about twice.
        let write_to_all = || (0..=partitions / 10).for_each(|_| traffic.wait_for_progress());
        write_to_all();
        let victim = self.cluster.wait_for_voters(&[1, 2, 3]);
        self.cluster.node(victim).kill();
        self.cluster.wait_for("numbers", "others lead", |it| it.leader > 0 && it.leader != victim);
        write_to_all();
        self.cluster.node(victim).start();
        self.cluster.wait_for("numbers", "it has caught up", |it| it.isr.len() == 3);
        traffic.verify(&mut self.cluster);
    }
}

/// Checks the counts of a new cluster with a topic of so many partitions. Returns the cluster and
/// the number of its replication links.
fn count(shards: &[u16], partitions: i32) -> (Hosts, u64) {
    let (mut hosts, nodes) = (Hosts::start(shards), shards.len() as u64);
    // A voter connects to all other nodes, and any other node to the voters.
    let control = hosts.wait_for_links(VOTERS * (nodes - 1) + (nodes - VOTERS) * VOTERS);
    let footprints = hosts.cluster.nodes().iter().map(|node| Footprint::of(node.pid()));
    let footprints: Vec<_> = footprints.collect();
    println!("{nodes} nodes, {shards:?} shards, node 1 idle: {}", footprints[0]);
    for (footprint, count) in footprints.iter().zip(shards) {
        footprint.assert_linear(u64::from(*count), nodes - 1);
    }
    let states = hosts.create_topic("wide", partitions);
    hosts.assert_leaders_are_even(&states);
    let links = hosts.shard_pairs(&states);
    hosts.wait_for_links(control.count() + links);
    println!(
        "  {partitions} partitions: {} control and {links} replication links",
        control.count()
    );
    hosts.check_cost_of_records("wide", &states, &control);
    assert_eq!(Links::to(&hosts.peer_ports).without(&control).count(), links, "no more are opened");
    (hosts, links)
}

#[test]
#[ignore = "starts 48 shards"]
fn three_nodes_have_one_link_per_shard_and_peer_and_survive_a_kill() {
    for shards in [2, 4, 8, 16] {
        // Twice the partitions that it takes to open every link.
        let (mut hosts, links) = count(&[shards; 3], 6 * i32::from(shards));
        assert_eq!(links, 3 * 2 * u64::from(shards));
        if shards == 16 {
            hosts.check_records_survive_a_kill(48);
        }
    }
}

#[test]
#[ignore = "starts 144 shards"]
fn nine_nodes_have_at_most_one_link_per_shard_and_peer_and_survive_a_kill() {
    for shards in [2, 16] {
        let (mut hosts, links) = count(&[shards; 9], 144);
        assert!(links <= 9 * 8 * u64::from(shards), "{links} links");
        if shards == 16 {
            hosts.check_records_survive_a_kill(72);
        }
    }
}

#[test]
#[ignore = "starts 45 shards"]
fn nodes_with_unequal_shard_counts_have_at_most_one_link_per_follower() {
    let (_, links) = count(&[16, 15, 14], 96);
    assert!(links <= 96 * FOLLOWERS, "{links} links");
}

#[test]
#[ignore = "starts 24 shards"]
fn transactions_need_no_more_links_than_replication() {
    let mut hosts = Hosts::start(&[8; 3]);
    hosts.create_topic("wide", 24);
    for number in 0..4 {
        let links = hosts.commit_everywhere(&format!("id-{number}"), "wide", 24);
        assert!(links <= VOTERS * 2 + 3 * 2 * 8, "{links} links");
    }
}
