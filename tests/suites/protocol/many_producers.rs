//! Idempotence with more producers than a fixed table would hold, and at the limit of memory.

use millrace_net::wire::ErrorCode::{KafkaStorageError, NotEnoughReplicas};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::Cluster,
    cluster_records::{batch, produce},
    fleet::Fleet,
    wire::Connection,
};

#[test]
fn at_the_limit_known_producers_keep_their_guarantee_and_new_ones_retry() {
    const LIMIT: &str = "millrace.producer.state.bytes";
    let mut broker = Broker::start(Options::default().with_shards(1).with(LIMIT, "20000"));
    Connection::open(broker.address()).expect("it listens").create_topic("t", 2).expect("a topic");
    let fleet = Fleet::new(broker.address(), 50, 2);
    let first = fleet.send(0);
    let newcomer = batch((1 << 40, 0), &[("", "new")]);
    let send = |broker: &Broker| produce(broker.address(), "t", (-1, 100_000), &newcomer);
    assert_eq!(send(&broker), Err(KafkaStorageError));
    assert_eq!(fleet.send(0).offsets, first.offsets);
    fleet.assert_stored_once(1, &fleet.send(1));
    broker.kill();
    broker.restart_with(&[(LIMIT, "40000")]);
    assert_eq!(send(&broker), Ok(100));
}

#[test]
#[ignore = "long: writes 750,000 batches"]
fn a_thousand_producers_on_250_partitions_are_neither_refused_nor_stored_twice() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("t", &[&[1][..]; 250], &[]);
    // After a leader change, a producer that was forgotten is refused once.
    cluster.node(1).kill();
    cluster.node(1).start();
    cluster.wait_for("t", "node 1 leads again", |it| it.leader == 1 && it.epoch > 0);
    let fleet = Fleet::new(cluster.node(1).address(), 1_000, 250);
    fleet.assert_stored_once(0, &fleet.send(0));
    for _ in ["the first attempt", "the retry after a lost response"] {
        let round = fleet.send(1);
        assert_eq!(round.refusals.iter().filter(|it| **it == NotEnoughReplicas).count(), 0);
        fleet.assert_stored_once(1, &round);
    }
}
