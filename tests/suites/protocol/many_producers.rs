//! Idempotence with more producers than a fixed table would hold, and at the limit of memory.

use std::{
    net::SocketAddr,
    time::{Duration, SystemTime},
};

use millrace_net::wire::ErrorCode::{self, KafkaStorageError, NotEnoughReplicas};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_records::{batch, batch_at, produce},
    fleet::Fleet,
    kernel::Signal,
    wire::Connection,
};

const LIMIT: &str = "millrace.producer.state.bytes";

/// Producers of old records, which are enough to fill seven eighths of 20,000 bytes.
struct Backfill(SystemTime);

impl Backfill {
    const PRODUCERS: i64 = 95;

    fn new() -> Self {
        Self(SystemTime::now() - Duration::from_hours(48))
    }

    /// Sends the first batch of this producer.
    fn send(&self, broker: SocketAddr, producer: i64) -> Result<i64, ErrorCode> {
        produce(broker, "t", (-1, 100_000), &batch_at(self.0, (producer, 0), &[("", "old")]))
    }

    fn write(&self, broker: SocketAddr) {
        (0..Self::PRODUCERS).for_each(|id| assert_eq!(self.send(broker, id), Ok(id)));
    }

    /// Sends every batch again, and returns how many were refused. None is stored again.
    fn retry(&self, broker: SocketAddr) -> usize {
        let is_refused = |id: &i64| match self.send(broker, *id) {
            Err(KafkaStorageError) => true,
            result => {
                assert_eq!(result, Ok(*id), "the retry of producer {id}");
                false
            }
        };
        (0..Self::PRODUCERS).filter(is_refused).count()
    }
}

#[test]
fn near_the_limit_a_retry_of_old_records_is_recognised_after_a_restart() {
    let mut broker = Broker::start(Options::default().with_shards(1).with(LIMIT, "20000"));
    Connection::open(broker.address()).expect("it listens").create_topic("t", 1).expect("a topic");
    let backfill = Backfill::new();
    backfill.write(broker.address());
    for signal in [Signal::Kill, Signal::Terminate] {
        broker.stop(signal);
        broker.restart();
        assert_eq!(backfill.retry(broker.address()), 0, "after {signal:?}");
    }
}

#[test]
fn a_follower_that_has_evicted_producers_while_catching_up_refuses_their_retries() {
    let mut cluster = Cluster::start_steady(&[(LIMIT, "20000"), ("millrace.shards", "1")]);
    cluster.create_topic("t", &[&[1]], &[]);
    let backfill = Backfill::new();
    backfill.write(cluster.node(1).address());
    assert!(cluster.reassign("t", 0, Some(&[2])).is_none());
    let address = cluster.node(2).address();
    for newcomer in [Backfill::PRODUCERS, Backfill::PRODUCERS + 1] {
        cluster.wait_for("t", "node 2 leads", |it| it.leader == 2);
        // A producer with a later ID is admitted, because the evicted ones have made room.
        assert_eq!(cluster.send("t", &batch_at(backfill.0, (newcomer, 0), &[("", "a")])), newcomer);
        assert!(backfill.retry(address) > 0);
        let is_told = |log: &String| log.contains("t-0: refusing old records of producer");
        eventually("the log has the reason", || Some(cluster.node(2).latest_log()).filter(is_told));
        if newcomer == Backfill::PRODUCERS {
            assert!(cluster.node(2).stop(Signal::Terminate).success());
            cluster.node(2).start();
        }
    }
}

#[test]
fn at_the_limit_known_producers_keep_their_guarantee_and_new_ones_retry() {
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
