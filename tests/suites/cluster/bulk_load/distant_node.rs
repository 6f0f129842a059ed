//! A node behind a distant or narrow link slows its producers down, and stays in the ISRs.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{Broker, Options},
    cluster::eventually,
    cluster_admin::partitions_at,
    cluster_records::{Traffic, batch, produce},
    command,
    imitated::Model,
    kernel::Signal,
    mirror::Mirror,
    relay::Path,
    speed,
    wire::Connection,
};

use super::{
    producers::check_backlog,
    rig::{ROTATED, Rig},
};

const ALL: [i32; 3] = [1, 2, 3];
const FOUR_SHARDS: [(&str, &str); 1] = [("millrace.shards", "4")];

/// Each step moves what the link carries in about ten seconds.
fn backfill_reassign_and_restart(path: Path) {
    let Some(mut rig) = Rig::with_distant_node(path, &FOUR_SHARDS) else { return };
    let batches_of_100_kb = path.mbit_per_s * 12;
    rig.cluster.create_topic("steady", &ROTATED, &[]);
    rig.cluster.create_topic("moved", &[&[1, 2]], &[]);
    let large = batch((-1, -1), &[("", &"x".repeat(100_000))]);
    (0..batches_of_100_kb).for_each(|_| _ = rig.cluster.send("moved", &large));
    let traffic = Traffic::start(&rig.cluster, "steady", 3);

    let began = Instant::now();
    let records_each = u16::try_from(batches_of_100_kb / 4).expect("few");
    check_backlog(&mut rig, &[&[1, 2, 3], &[2, 1, 3]], 8, records_each);
    let backfill = began.elapsed();
    assert!(rig.cluster.reassign("moved", 0, Some(&ALL)).is_none());
    rig.cluster.wait_for_isr("moved", &ALL);
    let (both, pause) = (began.elapsed(), traffic.longest_pause());
    println!("{path:?}: {backfill:.1?} and {:.1?}, with a pause of {pause:.2?}", both - backfill);
    assert_eq!(rig.isr_shrinks(), 0);
    assert!(pause < speed::limit(Duration::from_secs(2)), "{pause:?}");

    assert!(rig.cluster.node(3).stop(Signal::Terminate).success());
    thread::sleep(Duration::from_secs(1));
    rig.cluster.node(3).start();
    for topic in ["steady", "bulk", "light", "moved"] {
        rig.cluster.wait_for_isr(topic, &ALL);
    }
    traffic.verify(&mut rig.cluster);
}

#[test]
#[ignore = "needs root, and an idle host for the default fail-over timers"]
fn only_a_restart_shrinks_an_isr_across_zones() {
    backfill_reassign_and_restart(Path { round_trip_ms: 2, mbit_per_s: 200 });
}

#[test]
#[ignore = "needs root, and an idle host for the default fail-over timers"]
fn only_a_restart_shrinks_an_isr_across_regions() {
    backfill_reassign_and_restart(Path { round_trip_ms: 30, mbit_per_s: 100 });
}

#[test]
#[ignore = "needs root, and an idle host for the default fail-over timers"]
fn only_a_restart_shrinks_an_isr_across_continents() {
    backfill_reassign_and_restart(Path { round_trip_ms: 150, mbit_per_s: 25 });
}

#[test]
#[ignore = "needs root, and an idle host for the default fail-over timers"]
fn a_record_that_needs_the_link_for_many_seconds_is_copied_once() {
    let path = Path { round_trip_ms: 30, mbit_per_s: 25 };
    let Some(mut rig) = Rig::with_distant_node(path, &[]) else { return };
    rig.cluster.create_topic("large", &[&ALL], &[("max.message.bytes", "30000000")]);
    rig.cluster.append("large", &[("", "small")]);
    let (leader, large) = (rig.cluster.node(1).address(), "x".repeat(20_000_000));
    assert_eq!(produce(leader, "large", (-1, 25_000), &batch((-1, -1), &[("", &large)])), Ok(1));
    assert_eq!((rig.isr_shrinks(), &partitions_at(leader, "large")[0].isr[..]), (0, &ALL[..]));
}

#[test]
#[ignore = "needs root, and an idle host for the default fail-over timers"]
fn a_distant_follower_returns_to_the_isr_under_load() {
    let path = Path { round_trip_ms: 300, mbit_per_s: 100 };
    let Some(mut rig) = Rig::with_distant_node(path, &[]) else { return };
    rig.cluster.create_topic("steady", &[&ALL], &[]);
    let traffic = Traffic::start(&rig.cluster, "steady", 1);
    rig.cluster.node(3).kill();
    rig.cluster.wait_for_isr("steady", &[1, 2]);
    rig.cluster.node(3).start();
    let leader = rig.cluster.node(1).address();
    eventually("it is back", || partitions_at(leader, "steady").pop().filter(|it| it.isr == ALL));
    traffic.verify(&mut rig.cluster);
}

#[test]
#[ignore = "needs root, and an idle host for the default fail-over timers"]
fn twelve_shards_take_turns_on_a_narrow_link() {
    let (path, shards) = (Path { round_trip_ms: 30, mbit_per_s: 25 }, [("millrace.shards", "12")]);
    let Some(mut rig) = Rig::with_distant_node(path, &shards) else { return };
    rig.cluster.create_topic("steady", &ROTATED, &[]);
    let traffic = Traffic::start(&rig.cluster, "steady", 3);
    check_backlog(&mut rig, &[&ALL], 4, 400);
    println!("the longest pause was {:.2?}", traffic.longest_pause());
    traffic.verify(&mut rig.cluster);
}

/// The record needs the link for 13 s. The mirror's requests time out after 10 s.
#[test]
#[ignore = "needs root, and takes a minute"]
fn our_producer_and_the_mirror_send_a_record_that_takes_longer_than_their_timeouts() {
    let path = Path { round_trip_ms: 600, mbit_per_s: 3 };
    let Some(mut rig) = Rig::with_distant_clients(path, Model::SERVER) else { return };
    let large = ("message.max.bytes", "6000000");
    let (source, target) =
        (Broker::start(Options::default().with(large.0, large.1)), rig.cluster.bootstrap());
    rig.cluster.create_topic("direct", &[&[1]], &[("max.message.bytes", large.1)]);
    let record = "x".repeat(5_000_000);
    for (servers, topic) in [(&source.bootstrap(), "copied"), (&target, "direct")] {
        let settings = [
            "max.request.size=6000000",
            "request.timeout.ms=5000",
            "retries=0",
            "enable.idempotence=false",
        ];
        let mut arguments = vec!["produce", "--bootstrap-server", servers, "--topic", topic];
        arguments.extend(settings.iter().flat_map(|it| ["--producer-property", it]));
        let output = command::run(&arguments, &record);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    let mut mirror = Mirror::new(&source.bootstrap(), &target).spawn(&["run"]);
    let address = rig.cluster.node(1).address();
    let end = || Connection::open(address).ok()?.end_offset("copied", 0).ok();
    eventually("the record is copied", || end().filter(|it| *it == 1));
    assert!(mirror.stop().success() && !mirror.log().contains("timed out"), "{}", mirror.log());
}
