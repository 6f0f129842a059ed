//! New replicas and unclean elections.

use millrace_net::client::admin::Election;
use millrace_tests::wrong_clock::WrongClock;

use super::*;

/// The settings can be used once every node is known to support them.
pub(super) fn start_cluster(store: &Settings, more: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::start_steady(&pairs(store, more));
    let mut topic = NewTopic::new("probe");
    topic.configs.extend([("remote.storage.enable".into(), "true".into())]);
    eventually("tiering is supported", || cluster.admin().create_topic(&topic, true).ok());
    cluster
}

#[test]
fn a_new_replica_starts_at_the_end_of_the_bucket_and_the_bucket_wins_an_unclean_election() {
    let bucket = Directory::new();
    let mut cluster = start_cluster(&bucket.settings(), &[]);
    cluster.create_topic(TOPIC, &[&[1]], &TIERED);
    let (producer, (_, key, value)) = (cluster.producer_id(), record(0));
    let first = batch((producer, 0), &[(&key, &value)]);
    assert_eq!(cluster.send(TOPIC, &first), 0);
    let [one, two, three] = [1, 2, 3].map(|id| cluster.node(id).address());
    append(one, 1..17);
    wait_until_at_least(one, LATEST_TIERED, 15);
    wait_until_at_least(one, EARLIEST_LOCAL, 12);

    assert_eq!(cluster.reassign(TOPIC, 0, Some(&[2, 3])), ErrorCode::None);
    cluster.wait_for(TOPIC, "it has moved", |it| it.replicas == [2, 3] && it.isr == [2, 3]);
    assert_eq!(offset(two, EARLIEST_LOCAL), 16);
    assert_eq!(cluster.send(TOPIC, &first), 0, "the new leader knows the producer");
    assert_reads(&two.to_string(), Isolation::Committed, &records(0..17));

    cluster.node(3).kill();
    cluster.wait_for_isr(TOPIC, &[2]);
    append(two, 17..26);
    wait_until_at_least(two, LATEST_TIERED, 23);
    cluster.node(2).kill();
    cluster.node(3).start();
    eventually("the replica that is behind leads", || {
        cluster.elect(Election::Unclean, TOPIC);
        (cluster.admin().fresh_metadata(None).ok()?.topics[TOPIC].partitions[0].leader == 3)
            .then_some(())
    });
    cluster.node(2).start();
    cluster.wait_for_isr(TOPIC, &[2, 3]);
    // The partition is idle, and still needs no bucket for its next election.
    let file = cluster.node(2).data_dir().join("events-0/bucket-agreement");
    eventually("the follower agrees with the bucket", || file.exists().then_some(()));
    let away = bucket.0.path().join("away");
    fs::rename(bucket.path(), &away).expect("our own folder");
    cluster.elect_preferred(TOPIC);
    append(two, 24..25);
    fs::rename(away, bucket.path()).expect("our own folder");
    assert_reads(&three.to_string(), Isolation::Committed, &records(0..25));
    wait_until_tidy(&bucket.settings());
}

#[test]
#[ignore = "long: the other brokers wait for 30 s"]
fn another_broker_backs_up_the_metadata_if_the_first_has_no_bucket() {
    let bucket = Directory::new();
    let mut cluster = start_cluster(&bucket.settings(), &[]);
    cluster.create_topic(TOPIC, &[&[1]], &TIERED);
    eventually("it has a manifest", || bucket.objects(TOPIC, "manifest").pop());
    append(cluster.node(1).address(), 0..5);
    wait_until_at_least(cluster.node(1).address(), LATEST_TIERED, 3);
    cluster.node(1).kill();
    cluster.node(1).unset("millrace.tier.url");
    cluster.node(1).start();
    let complaint = "events-0: this broker has no millrace.tier.url";
    eventually("it says so", || cluster.node(1).log().contains(complaint).then_some(()));
    cluster.admin().delete_topics(&[TOPIC]).expect("a response").remove(0).expect("it is deleted");
    eventually("the folder is empty", || bucket.objects(TOPIC, "").is_empty().then_some(()));
}

#[test]
fn a_follower_uploads_the_records_that_its_new_leader_had_deleted_before_tiering_began() {
    const RATE: &str = "remote.log.manager.copy.max.bytes.per.second";
    let bucket = Directory::new();
    let mut cluster =
        start_cluster(&bucket.settings(), &[("auto.leader.rebalance.enable", "false")]);
    // The first leader applies no retention, and uploads only its first segment.
    cluster.node(1).kill();
    cluster.node(1).set("log.retention.check.interval.ms", "100000000");
    cluster.node(1).set(RATE, "1");
    cluster.node(1).start();
    cluster.wait_for_brokers();
    cluster.create_topic(
        TOPIC,
        &[&[1, 2]],
        &[TIERED[1], TIERED[3], ("retention.bytes", "1048576")],
    );
    let [one, two] = [1, 2].map(|id| cluster.node(id).address());
    append(one, 0..21);
    eventually("the follower has applied retention", || {
        let first = cluster.node(2).segments("events-0").into_iter().next()?;
        first.ends_with("00000000000000000016.log").then_some(())
    });
    alter(one, &[TIERED[0], ("retention.bytes", "-1")]).expect("it is valid");
    wait_until_at_least(one, LATEST_TIERED, 3);
    cluster.node(1).kill();
    eventually("the new leader sees the gap", || {
        cluster.node(2).log().contains("events-0: ").then_some(())
    });
    cluster.node(1).unset(RATE);
    cluster.node(1).start();
    wait_until_at_least(two, LATEST_TIERED, 19);
    let output = tier(&bucket.settings(), &["verify"]);
    assert!(output.status.success(), "{output:?}");
    assert_reads(&cluster.bootstrap(), Isolation::Committed, &records(0..21));
    wait_for_health(&cluster.bootstrap());
}

#[test]
fn a_leader_with_a_wrong_clock_and_wrong_defaults_leaves_the_bucket_alone() {
    let bucket = Directory::new();
    let mut cluster = start_cluster(&bucket.settings(), &[]);
    cluster.create_topic(TOPIC, &[&[3, 1, 2]], &TIERED);
    let leader = cluster.node(3).address();
    append(leader, 0..9);
    wait_until_at_least(leader, LATEST_TIERED, 7);
    cluster.node(3).stop(Signal::Terminate);
    let _clock = WrongClock::attach(cluster.node(3), 30);
    cluster.node(3).set("log.retention.bytes", "1048576");
    cluster.node(3).start();
    cluster.elect_preferred(TOPIC);
    append(leader, 9..17);
    wait_until_at_least(leader, EARLIEST_LOCAL, 12);
    assert_reads(&leader.to_string(), Isolation::Committed, &records(0..17));
}

#[test]
fn nodes_that_all_start_with_their_clocks_ahead_leave_the_bucket_alone() {
    let bucket = Directory::new();
    let mut cluster = start_cluster(&bucket.settings(), &[]);
    cluster.create_topic(TOPIC, &[&[3, 1, 2]], &TIERED);
    let leader = cluster.node(3).address();
    append(leader, 0..9);
    wait_until_at_least(leader, LATEST_TIERED, 7);
    cluster.nodes().iter_mut().for_each(|node| node.kill());
    let _clocks = [1, 2, 3].map(|id| WrongClock::attach(cluster.node(id), 30));
    cluster.start_all();
    cluster.elect_preferred(TOPIC);
    append(leader, 9..17);
    wait_until_at_least(leader, EARLIEST_LOCAL, 12);
    assert_reads(&leader.to_string(), Isolation::Committed, &records(0..17));
}
