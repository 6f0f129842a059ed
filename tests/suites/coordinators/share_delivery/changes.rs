//! No job is skipped when a topic gains partitions, or when a log loses its end.

use std::fs;

use millrace_net::client::{admin::Election, group::Committed};
use millrace_tests::{
    broker::fresh_folder,
    kernel::Signal,
    mount::{Mount, may_mount_with},
};

use super::*;

#[test]
fn a_partition_that_is_added_later_starts_at_its_first_record() {
    let (mut broker, at) = start_with(Options::default(), 2, &[(EARLIEST.0, "latest")]);
    connect(at).produce(TOPIC, 1, b"older than the group").expect("it is stored");
    let mut consumer = Consumer::new(at);
    consumer.request.topics[0].partitions.truncate(1);
    assert_eq!(consumer.poll(), []);
    admin(at).create_partitions(TOPIC, 4).expect("more partitions");
    for partition in [2, 2, 3, 3, 3] {
        connect(at).produce(TOPIC, partition, b"job").expect("it is stored");
    }
    broker.kill();
    broker.restart();
    let before = progress(at);
    assert_eq!(Consumer::new(at).poll(), [(0..2, 1), (0..3, 1)]);
    let starts = before.offsets().iter().map(|(id, start)| (id.1, start.offset));
    assert_eq!(Vec::from_iter(starts), [(0, 0), (2, 0), (3, 0)], "they count before any fetch");
}

#[test]
fn jobs_that_take_finished_offsets_after_an_unclean_election_are_delivered() {
    let mut cluster = start_cluster(&[3, 2], &[1], &[]);
    cluster.append(TOPIC, &[("key", "on both"); 10]);
    cluster.node(3).kill();
    cluster.wait_for_isr(TOPIC, &[2]);
    cluster.append(TOPIC, &[("key", "lost"); 100]);
    let mut consumer = Consumer::new(cluster.node(2).address());
    assert_eq!(consumer.take(), [(0..110, 1)]);
    consumer.acknowledge(0..110, &[ACCEPT]);
    let end = [((TOPIC.into(), 0), Committed::at(110))].into();
    let refused = admin(cluster.node(1).address()).alter_share_offsets("only-reset", &end);
    assert!(refused.expect("a reset").is_empty());
    cluster.wait_for_brokers();
    cluster.node(2).kill();
    cluster.node(3).start();
    cluster.wait_for(TOPIC, "nobody leads", |it| it.leader == -1);
    assert_eq!(cluster.elect(Election::Unclean, TOPIC), ErrorCode::None);
    assert_eq!(cluster.append(TOPIC, &[("key", "new"); 50]), 10);
    for group in [GROUP, "only-reset"] {
        let mut consumer = Consumer::new(cluster.node(3).address());
        consumer.request.group_id = Some(group.into());
        assert_eq!(consumer.poll(), [(10..60, 1)], "{group}");
    }
}

#[test]
fn a_power_cut_takes_no_finished_offset_from_a_topic_without_fsync() {
    if !may_mount_with(&["mkfs.ext4", "xfs_io"]) {
        return;
    }
    let disk = Mount::ext4(200, 2_000);
    let options = Options { data_dir: Some(disk.path().join("data")), ..Options::default() };
    let (mut broker, at) = start_with(options, 1, &[]);
    configure(at, (TOPIC_RESOURCE, TOPIC), &[("flush.messages", "1000000")]);
    append(at, &[110]);
    let mut consumer = Consumer::new(at);
    assert_eq!(consumer.poll(), [(0..110, 1)]);
    consumer.acknowledge(0..110, &[ACCEPT]);
    broker.kill();
    disk.crash();
    broker.restart();
    append(at, &[50]);
    assert_eq!(Consumer::new(at).poll(), [(110..160, 1)]);
}

/// Takes and accepts exactly these jobs, in one session.
#[track_caller]
fn finish(broker: SocketAddr, group: &str, jobs: std::ops::Range<i64>) {
    let (mut consumer, mut next) = (Consumer::new(broker), jobs.start);
    consumer.request.group_id = Some(group.into());
    while next < jobs.end {
        for (offsets, count) in consumer.take() {
            assert_eq!((offsets.start, count), (next, 1), "{group}");
            next = offsets.end;
            consumer.acknowledge(offsets, &[ACCEPT]);
        }
    }
    assert_eq!(next, jobs.end, "{group}");
}

fn reset(coordinator: SocketAddr, group: &str, start: i64) {
    let starts = [((TOPIC.into(), 0), Committed::at(start))].into();
    assert_eq!(admin(coordinator).alter_share_offsets(group, &starts), Ok([].into()));
}

#[test]
fn a_single_node_delivers_the_jobs_that_follow_each_kind_of_loss() {
    for (loss, end) in [("none", 110), ("old copy", 10), ("files", 0), ("directory", 0)] {
        let (mut broker, at) = start(&[]);
        let log = broker.data_dir().join("jobs-0");
        let copy = broker.data_dir().with_file_name("copy");
        append(at, &[10]);
        broker.stop(Signal::Terminate);
        let copied = std::process::Command::new("cp").arg("-a").args([&log, &copy]).status();
        assert!(copied.expect("cp runs").success());
        broker.restart();
        append(at, &[100]);
        finish(at, GROUP, 0..110);
        reset(at, "only-reset", 110);
        broker.stop(Signal::Terminate);
        let files = fs::read_dir(&log).expect("a partition").map(|it| it.expect("a file").path());
        let lost = match loss {
            "old copy" => fs::remove_dir_all(&log).and_then(|()| fs::rename(&copy, &log)),
            "files" => {
                files.filter(|it| !it.ends_with("partition.metadata")).try_for_each(fs::remove_file)
            }
            "directory" => fs::remove_dir_all(&log),
            _ => Ok(()),
        };
        lost.expect("our own files");
        let forgotten = (end == 0).then_some(("millrace.forgotten.files", "jobs-0"));
        broker.restart_with(forgotten.as_slice());
        assert_eq!(append_records(at, &[("key", "new"); 150]), end, "{loss}");
        // The log no longer shows that it was ever shorter.
        broker.kill();
        broker.restart();
        [GROUP, "only-reset"].into_iter().for_each(|it| finish(at, it, end..end + 150));
    }
}

#[test]
fn a_loss_is_remembered_for_a_coordinator_that_is_offline_until_the_next_restart() {
    let (mut broker, at) = start(&[]);
    append(at, &[100]);
    finish(at, GROUP, 0..100);
    broker.stop(Signal::Terminate);
    let identity = broker.data_dir().join("__consumer_offsets-0/partition.metadata");
    let intact = fs::read(&identity).expect("it has a topic ID");
    fs::write(&identity, "corrupt").expect("our own file");
    fs::remove_dir_all(broker.data_dir().join("jobs-0")).expect("our own files");
    broker.restart_with(&[("millrace.forgotten.files", "jobs-0")]);
    assert_eq!(append_records(at, &[("key", "new"); 150]), 0);
    broker.kill();
    fs::write(&identity, intact).expect("our own file");
    let file = broker.data_dir().join("millrace.log-ends.0");
    let ends = fs::read(&file).expect("the ends are stored");
    fs::write(&file, "corrupt").expect("our own file");
    broker.restart();
    eventually("it is logged", || broker.log().contains("log-ends.0 is corrupt").then_some(()));
    broker.kill();
    fs::write(&file, ends).expect("our own file");
    broker.restart();
    finish(at, GROUP, 0..150);
    assert!(!file.exists());
}

#[test]
fn a_single_node_that_starts_a_log_from_the_bucket_delivers_only_the_new_jobs() {
    let bucket = fresh_folder("bucket");
    let (mut broker, at) = start_tiered(bucket.path(), &[]);
    append_large(at, 3);
    wait_for_bucket(at, 2);
    append(at, &[100]);
    finish(at, GROUP, 0..103);
    // A clean shutdown would upload the last segment.
    broker.kill();
    fs::remove_dir_all(broker.data_dir().join("jobs-0")).expect("our own files");
    broker.restart_with(&[("millrace.forgotten.files", "jobs-0")]);
    let jobs = batch((-1, -1), &[("key", "new"); 150]);
    let end = eventually("the log serves", || produce(at, TOPIC, (-1, 600_000), &jobs).ok());
    assert_eq!(end, 2, "the last segment was never uploaded");
    finish(at, GROUP, 2..152);
}

#[test]
fn a_divergence_is_found_in_the_bucket_and_a_clean_election_repeats_no_job() {
    let bucket = fresh_folder("bucket");
    let settings = bucket_settings(bucket.path());
    let settings = settings.each_ref().map(|it| (it.0, it.1.as_str()));
    let mut cluster = start_cluster_with(&settings, &[3, 2], &[1], &[]);
    let [coordinator, old, new] = [1, 2, 3].map(|it| cluster.node(it).address());
    configure(coordinator, (TOPIC_RESOURCE, TOPIC), &TIERED);
    cluster.append(TOPIC, &[("key", "on both"); 10]);
    reset(coordinator, "idle", 0);
    finish(new, "idle", 0..10);
    cluster.node(3).kill();
    cluster.wait_for_isr(TOPIC, &[2]);
    cluster.append(TOPIC, &[("key", "lost"); 100]);
    finish(old, GROUP, 0..110);
    cluster.wait_for_brokers();
    cluster.node(2).kill();
    cluster.node(3).start();
    cluster.wait_for(TOPIC, "nobody leads", |it| it.leader == -1);
    assert_eq!(cluster.elect(Election::Unclean, TOPIC), ErrorCode::None);
    assert_eq!(cluster.append(TOPIC, &[("key", "new"); 150]), 10);
    append_large(new, 2);
    wait_for_bucket(new, 161);
    [GROUP, "idle"].into_iter().for_each(|it| finish(new, it, 10..162));
}
