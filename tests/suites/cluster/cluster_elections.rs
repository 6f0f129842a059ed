//! Who leads a partition after a broker stops or dies, and what producers are told meanwhile.

use std::thread;

use millrace_net::{client::admin::Election, wire::ErrorCode};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_records::{Traffic, batch, produce},
    kernel::{self, Signal},
    speed,
    wire::Connection,
};

const ALL: (i16, i32) = (-1, 100_000);

#[test]
fn too_few_in_sync_replicas_give_kafkas_errors_and_hide_records_from_consumers() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("strict", &[&[1, 2, 3]], &[("min.insync.replicas", "3")]);
    cluster.append("strict", &[("", "committed")]);
    let (leader, follower) = (cluster.node(1).address(), cluster.node(2).address());
    let send = |to, acks, value| produce(to, "strict", acks, &batch((-1, -1), &[("", value)]));
    assert_eq!(send(follower, ALL, "refused"), Err(ErrorCode::NotLeaderOrFollower));

    let paused = cluster.node(3).pid();
    assert!(kernel::signal(paused, Signal::Stop));
    eventually("it is paused", || kernel::is_suspended(paused).ok()?.then_some(()));
    assert_eq!(send(leader, (-1, 50), "late"), Err(ErrorCode::RequestTimedOut));
    thread::scope(|scope| {
        let waiting = scope.spawn(|| send(leader, ALL, "waiting"));
        eventually("the leader has stored it", || {
            cluster.node(1).stored("strict-0")?.last()?.contains("waiting").then_some(())
        });
        cluster.node(3).kill();
        assert_eq!(
            waiting.join().expect("a response"),
            Err(ErrorCode::NotEnoughReplicasAfterAppend)
        );
    });
    assert_eq!(cluster.wait_for_isr("strict", &[1, 2]).leader, 1);
    assert_eq!(send(leader, ALL, "refused"), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(send(leader, (1, 100_000), "leader only"), Ok(3));
    assert_eq!(cluster.values("strict"), ["committed"]);

    cluster.node(3).start();
    cluster.wait_for_isr("strict", &[1, 2, 3]);
    assert_eq!(send(leader, ALL, "again"), Ok(4));
    assert_eq!(cluster.values("strict"), ["committed", "late", "waiting", "leader only", "again"]);
}

#[test]
fn a_rolling_restart_fails_no_write_and_preferred_leaders_return_by_themselves() {
    let settings = [("leader.imbalance.check.interval.seconds", "1"), ("min.insync.replicas", "2")];
    let mut cluster = Cluster::start_steady(&settings);
    cluster.create_topic("rolled", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]], &[]);
    let traffic = Traffic::start(&cluster, "rolled", 3);
    let mut handovers = 0;
    for id in 1..=3 {
        let node = cluster.node(id);
        let start = node.log().len();
        assert!(node.stop(Signal::Terminate).success());
        // It can have logged this only if its partitions had moved before it ended.
        handovers += usize::from(node.log()[start..].contains(&format!("broker {id} is offline")));
        cluster.wait_for("rolled", "others lead", |it| it.leader > 0 && it.leader != id);
        traffic.wait_for_progress();
        cluster.node(id).start();
        cluster.wait_for_isr("rolled", &[1, 2, 3]);
    }
    // A node stops without a handover if the controller takes seconds.
    assert!(handovers >= if speed::is_checked() { 3 } else { 1 }, "{handovers}");
    cluster.wait_for("rolled", "preferred replicas lead", |it| it.leader == it.replicas[0]);
    traffic.verify(&mut cluster);
}

#[test]
fn a_partition_waits_for_an_eligible_replica_unless_an_unclean_election_is_allowed() {
    let mut cluster = Cluster::start_steady(&[("auto.leader.rebalance.enable", "false")]);
    let topics = ["clean", "unclean", "forced"];
    for topic in topics {
        let is_unclean = (topic == "unclean").to_string();
        cluster.create_topic(topic, &[&[3, 2]], &[("unclean.leader.election.enable", &is_unclean)]);
        cluster.append(topic, &[("", "both")]);
    }
    assert_eq!(cluster.elect(Election::Preferred, "clean"), ErrorCode::ElectionNotNeeded);
    cluster.node(3).kill();
    for topic in topics {
        cluster.wait_for_isr(topic, &[2]);
        assert_eq!(cluster.append(topic, &[("", "only"), ("", "on 2")]), 1);
    }
    cluster.wait_for_brokers();
    cluster.node(2).kill();
    cluster.node(3).start();

    cluster.wait_for("unclean", "the stale replica leads", |it| it.leader == 3);
    cluster.wait_for("forced", "nobody leads", |it| it.leader == -1);
    assert_eq!(cluster.elect(Election::Unclean, "forced"), ErrorCode::None);
    for topic in ["unclean", "forced"] {
        assert_eq!(cluster.append(topic, &[("", "new")]), 1);
    }
    cluster.wait_for("clean", "nobody leads", |it| it.leader == -1);
    let stale = Connection::open(cluster.node(3).address());
    assert!(stale.expect("it listens").produce("clean", 0, b"refused").is_err());

    cluster.node(2).start();
    for topic in ["unclean", "forced"] {
        cluster.wait_for_isr(topic, &[2, 3]);
        cluster.wait_for_equal_replicas(&format!("{topic}-0"), &[2, 3]);
        assert_eq!(cluster.values(topic), ["both", "new"]);
        let lost = format!("{topic}-0 loses the offsets 1 to 2 of this replica");
        eventually(&lost, || cluster.node(2).log().contains(&lost).then_some(()));
    }
    let logs: String = cluster.nodes().iter().map(|node| node.log()).collect();
    for topic in ["unclean", "forced"] {
        assert!(logs.contains(&format!("unclean election: broker 3 leads {topic}-0")), "{logs}");
    }
    assert_eq!(cluster.wait_for_isr("clean", &[2, 3]).leader, 2);
    cluster.elect_preferred("clean");
    assert_eq!(cluster.values("clean"), ["both", "only", "on 2"]);
}
