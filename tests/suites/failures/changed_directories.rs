//! Operators mount, move, copy and remove a node's directories and files.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    command::{done, run},
    kernel::Signal,
    mount::{Mount, may_mount},
    wire::Connection,
};
use serde_json::Value;

const FIRST_SEGMENT: &str = "00000000000000000000.log";

fn connect(broker: &Broker) -> Connection {
    Connection::open(broker.address()).expect("it answers")
}

fn is_acknowledged(broker: &Broker, partition: i32) -> bool {
    Connection::open(broker.address()).and_then(|mut it| it.produce("t", partition, b"v")).is_ok()
}

/// A broker with the topic `t`. The first `written` of its four partitions have a record.
fn started(options: Options, written: i32) -> Broker {
    let broker = Broker::start(options.with_shards(1));
    connect(&broker).create_topic("t", 4).expect("created");
    assert!((0..written).all(|partition| is_acknowledged(&broker, partition)));
    broker
}

fn on(dir: &Path) -> Options {
    Options { data_dir: Some(dir.to_owned()), ..Options::default() }
}

fn without_journal(options: Options) -> Options {
    options.with("millrace.journal.bytes", "0")
}

fn shell(script: &str, paths: &[&Path]) {
    let status = Command::new("sh").args(["-euc", script, "sh"]).args(paths).status();
    assert!(status.expect("it runs").success(), "{script}");
}

fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).expect("listed").flatten().map(|it| it.path());
    let read = |path: PathBuf| match fs::read(&path) {
        Ok(bytes) => BTreeMap::from([(path, bytes)]),
        Err(_) => contents(&path),
    };
    paths.flat_map(read).collect()
}

/// The kinds of the problems that `cluster health` reports, and its whole report.
pub(crate) fn problems(servers: &str) -> (Vec<String>, String) {
    let output = run(&["cluster", "health", "--json", "-b", servers], "");
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let problems = report["problems"].as_array().expect("a list");
    assert_eq!(output.status.success(), problems.is_empty());
    let kinds = problems.iter().filter_map(|it| it["kind"].as_str()).map(str::to_owned);
    (kinds.collect(), report.to_string())
}

fn assert_stops(broker: &mut Broker) {
    eventually("the node stops", || (!broker.is_running()).then_some(()));
    assert!(broker.log().contains("put the right directory in place"), "{}", broker.log());
}

/// Waits until a journal can take the first record of a partition.
fn wait_for_prepared_file(broker: &Broker, partition: i32) {
    let dir = broker.data_dir().join(format!("t-{partition}"));
    // A node prepares one file at a time, so a later one shows that this one is ready.
    eventually("its file exists", || dir.join("00000000000000000000.next").exists().then_some(()));
    connect(broker).create_topic("later", 1).expect("created");
    let later = broker.data_dir().join("later-0/00000000000000000000.next");
    eventually("the next file exists", || later.exists().then_some(()));
}

/// Runs a node on an empty directory, until `script` puts the volume `$1` at its path `$2`.
/// Returns the stopped node whose folder is that volume.
fn volume_comes_late(script: &str, dir: &Path, backend: &str, has_journal: bool) -> Broker {
    let mut former = started(Options::default(), 4);
    assert!(former.stop(Signal::Terminate).0.success());
    let before = contents(former.data_dir());
    let options = on(dir).with("millrace.io.backend", backend);
    let mut broker = started(if has_journal { options } else { without_journal(options) }, 1);
    if has_journal {
        wait_for_prepared_file(&broker, 1);
    }
    shell(script, &[former.data_dir(), dir]);
    // Until the node notices the change, its journal may take the record into the former files.
    assert!(!is_acknowledged(&broker, 1) || has_journal, "it has opened a segment of the volume");
    assert_stops(&mut broker);
    assert!(!broker.log().contains("already exists"), "{}", broker.log());
    assert!(contents(former.data_dir()) == before, "the volume was changed");
    broker.restart();
    assert_eq!(connect(&broker).produce("t", 3, b"second").expect("acknowledged"), 1);
    former
}

#[test]
fn a_directory_that_takes_the_place_of_the_opened_one_is_left_alone() {
    for (backend, has_journal) in [("auto", false), ("epoll", false), ("auto", true)] {
        let (folder, script) = (fresh_folder("swapped"), r#"mv "$2" "$2.old"; ln -s "$1" "$2""#);
        volume_comes_late(script, &folder.path().join("data"), backend, has_journal);
    }
}

#[test]
fn what_a_journal_acknowledges_during_a_swap_is_in_the_former_directory() {
    let folder = fresh_folder("swapped");
    let (dir, old) = (folder.path().join("data"), folder.path().join("old"));
    let mut broker = started(on(&dir), 1);
    wait_for_prepared_file(&broker, 1);
    shell(r#"mv "$1" "$2"; mkdir "$1""#, &[&dir, &old]);
    let acknowledged = i64::from(is_acknowledged(&broker, 1));
    assert_stops(&mut broker);
    let moved = Broker::start(on(&old).with_shards(1));
    assert!(connect(&moved).end_offset("t", 1).expect("served") >= acknowledged);
}

#[test]
fn a_mount_or_an_unmount_stops_the_node() {
    if !may_mount() {
        return;
    }
    let root = Mount::tmpfs("size=2g");
    let dir = root.path().join("late");
    let _volume = volume_comes_late(r#"mount --bind "$1" "$2""#, &dir, "auto", false);
    let mut broker = Broker::start(on(&dir).with_shards(1));
    shell(r#"umount -l "$1""#, &[&dir]);
    let uncovered = contents(&dir);
    assert_stops(&mut broker);
    assert!(contents(&dir) == uncovered, "the mount point was changed");
}

#[test]
fn a_node_stops_if_its_directory_or_its_metadata_is_removed() {
    for what in ["", "/*", "/__cluster_metadata/*.log"] {
        let mut broker = started(Options::default(), 1);
        // The node may create a file meanwhile.
        shell(&format!(r#"until rm -rf "$1"{what}; do :; done"#), &[broker.data_dir()]);
        assert_stops(&mut broker);
    }
}

#[test]
fn the_loss_of_a_further_directory_takes_only_its_partitions_offline() {
    let folder = fresh_folder("second");
    let (second, away) = (folder.path().join("data"), folder.path().join("away"));
    let mut broker =
        started(Options { more_data_dirs: vec![second.clone()], ..Options::default() }, 4);
    fs::rename(&second, &away).expect("moved");
    // The health check can miss the path before the node's periodic check does.
    eventually("it is noticed", || broker.log().contains("was removed, moved").then_some(()));
    eventually("it is reported", || {
        (problems(&broker.bootstrap()).0 == ["log_dir_failed"]).then_some(())
    });
    for partition in 0..4 {
        let is_lost = away.join(format!("t-{partition}")).exists();
        assert_eq!(is_acknowledged(&broker, partition), !is_lost, "{}", broker.log());
    }
    connect(&broker).create_topic("new", 2).expect("created");
    broker.stop(Signal::Terminate);
    assert!(!second.exists());
    fs::rename(&away, &second).expect("moved back");
    broker.restart();
    assert!((0..4).all(|it| connect(&broker).produce("t", it, b"v").expect("acknowledged") > 0));
}

#[test]
fn a_write_that_meets_a_lost_directory_first_fails_no_other_directory() {
    let folder = fresh_folder("second");
    let (second, away) = (folder.path().join("data"), folder.path().join("away"));
    let broker = started(Options { more_data_dirs: vec![second.clone()], ..Options::default() }, 4);
    let (lost, kept): (Vec<_>, Vec<_>) =
        (0..4).partition(|it| second.join(format!("t-{it}")).exists());
    let mut link = connect(&broker);
    let is_written = |it: &i32| fs::exists(second.join(format!("t-{it}/{FIRST_SEGMENT}")));
    eventually("it has its segment", || is_written(&lost[0]).ok()?.then_some(()));
    fs::rename(&second, &away).expect("moved");
    // These need more space, which the log asks for by its path.
    eventually("it refuses writes", || link.produce("t", lost[0], &[7; 20_000]).err());
    assert!(kept.iter().all(|it| is_acknowledged(&broker, *it)), "{}", broker.log());
}

#[test]
fn a_partition_refuses_writes_after_its_files_are_removed_or_replaced() {
    let mut broker = started(without_journal(Options::default()), 4);
    broker.stop(Signal::Terminate);
    broker.restart();
    assert!((1..4).all(|partition| is_acknowledged(&broker, partition)));
    shell(r#"cd "$1"; rm t-0/*.log t-1/*.log; mv t-2 away; cp -a away t-2"#, &[broker.data_dir()]);
    assert!(!is_acknowledged(&broker, 0), "an idle partition notices it at once");
    eventually("busy ones notice it", || {
        (1..3).all(|it| !is_acknowledged(&broker, it)).then_some(())
    });
    assert!(is_acknowledged(&broker, 3));
    let (kinds, report) = problems(&broker.bootstrap());
    assert!(kinds == ["logs_failed"] && report.contains(r#"["t-0","t-1","t-2"]"#), "{report}");
}

#[test]
fn a_new_segment_replaces_no_file() {
    let broker = started(without_journal(Options::default()), 1);
    assert_eq!(connect(&broker).end_offset("t", 1).expect("served"), 0);
    let path = broker.data_dir().join("t-1").join(FIRST_SEGMENT);
    fs::write(&path, "restored").expect("written");
    assert!(!is_acknowledged(&broker, 1));
    assert_eq!(fs::read(&path).expect("our own file"), b"restored");
}

#[test]
fn a_replay_replaces_no_file_either_and_sets_its_record_aside() {
    let mut source = started(Options::default(), 2);
    connect(&source).produce("t", 1, b"from the backup").expect("acknowledged");
    assert!(source.stop(Signal::Terminate).0.success());
    let segment = |broker: &Broker| broker.data_dir().join("t-1").join(FIRST_SEGMENT);
    let restored = fs::read(segment(&source)).expect("our own file");
    let mut broker = started(Options::default(), 1);
    wait_for_prepared_file(&broker, 1);
    fs::write(segment(&broker), &restored).expect("written");
    // The journal has the record before the log finds the file, but the failure may come first.
    let is_acknowledged = connect(&broker).produce("t", 1, b"only in the journal").is_ok();
    eventually("it is noticed", || broker.log().contains("already exists").then_some(()));
    broker.kill();
    let has_record = |bytes: &Vec<u8>| bytes.windows(19).any(|it| it == b"only in the journal");
    let was_journaled = contents(broker.data_dir()).values().any(has_record);
    broker.restart();
    // A running broker renames files while they are listed.
    assert!(broker.stop(Signal::Terminate).0.success());
    assert!(fs::read(segment(&broker)).expect("our own file").starts_with(&restored));
    // A write that was not acknowledged may reach the journal even after the kill.
    if is_acknowledged || was_journaled {
        assert!(contents(broker.data_dir()).values().any(has_record), "the record is lost");
    }
}

#[test]
fn a_node_goes_on_without_a_journal_that_was_removed() {
    let options = Options::default().with("millrace.journal.bytes", "1048576");
    let mut broker = started(options, 1);
    let write_until = |what, wanted: bool| {
        eventually(what, || {
            assert!(is_acknowledged(&broker, 0), "{}", broker.log());
            let mut entries = fs::read_dir(broker.data_dir()).expect("listed").flatten();
            let has_one = entries.any(|it| it.file_name().to_string_lossy().contains(".expects."));
            (has_one == wanted).then_some(())
        });
    };
    write_until("there is a journal", true);
    shell(r#"rm "$1"/*.journal"#, &[broker.data_dir()]);
    write_until("the journal is closed", false);
    let last = connect(&broker).produce("t", 0, b"last").expect("acknowledged");
    broker.kill();
    broker.restart();
    assert_eq!(connect(&broker).end_offset("t", 0).expect("served"), last + 1);
}

#[test]
fn a_directory_that_was_copied_twice_serves_its_current_records() {
    let options = Options::default().with_shards(1).with("log.cleaner.backoff.ms", "50");
    let options = options.with("log.retention.check.interval.ms", "50");
    let mut broker = Broker::start(options.with("log.segment.bytes", "1048576"));
    let topics = ["expired", "emptied", "compacted"];
    let write = |topic, count| {
        let input = format!("key\t{}\n", "v".repeat(600_000)).repeat(count);
        done(&broker, &["produce", "--topic", topic, "--property", "parse.key=true"], &input);
    };
    for topic in topics {
        connect(&broker).create_topic(topic, 1).expect("created");
        write(topic, 3);
    }
    let (folder, dir) = (fresh_folder("copy"), broker.data_dir().to_owned());
    let copy = folder.path().join("data");
    let copy_all = || shell(r#"until cp -a "$1/." "$2"; do :; done"#, &[&dir, &copy]);
    copy_all();
    let compact = "cleanup.policy=compact,min.cleanable.dirty.ratio=0";
    for (topic, setting) in topics.into_iter().zip(["retention.bytes=1", "retention.ms=1", compact])
    {
        write(topic, 3);
        done(&broker, &["configs", "alter", "--topic", topic, "--add-config", setting], "");
    }
    eventually("the old segments are gone", || {
        write("compacted", 1);
        let is_gone = |(topic, base)| !dir.join(format!("{topic}-0/{base:020}.log")).exists();
        topics.into_iter().zip([4, 5, 2]).all(is_gone).then_some(())
    });
    let bounds = |broker: &Broker, topic| {
        [-2, -1].map(|time| connect(broker).offset_at(topic, 0, time).expect("served"))
    };
    let before = topics.map(|topic| bounds(&broker, topic));
    assert!(broker.stop(Signal::Terminate).0.success());
    copy_all();
    let verified = run(&["log", "verify", &copy.to_string_lossy()], "");
    let moved = Broker::start(on(&copy).with_shards(1));
    assert_eq!(topics.map(|topic| bounds(&moved, topic)), before, "{}", moved.log());
    assert!(verified.status.success(), "{verified:?}");
    for (topic, [start, end]) in topics.into_iter().zip(before) {
        assert!(
            start == end || connect(&moved).fetch(topic, 0, end - 1).expect("read").len() > 600_000
        );
        done(&moved, &["produce", "--topic", topic, "--property", "parse.key=true"], "k\tv\n");
        assert!(!copy.join(format!("{topic}-0/{:020}.log", 2)).exists());
    }
}

#[test]
fn a_directory_that_was_copied_twice_serves_no_records_of_a_deleted_topic() {
    let mut broker = started(without_journal(Options::default()), 4);
    let (folder, dir) = (fresh_folder("copy"), broker.data_dir().to_owned());
    let copy = folder.path().join("data");
    let copy_all = || shell(r#"until cp -a "$1/." "$2"; do :; done"#, &[&dir, &copy]);
    copy_all();
    connect(&broker).delete_topic("t").expect("deleted");
    connect(&broker).create_topic("t", 4).expect("created");
    assert!(broker.stop(Signal::Terminate).0.success());
    copy_all();
    let mut moved = Broker::start(on(&copy).with_shards(1));
    assert!(connect(&moved).end_offset("t", 0).is_err(), "{}", moved.log());
    moved.stop(Signal::Terminate);
    assert!(moved.log().contains("`rsync --delete`"), "{}", moved.log());
    shell(r#"rm -r "$1""#, &[&copy]);
    copy_all();
    moved.restart();
    assert_eq!(connect(&moved).produce("t", 0, b"new").expect("acknowledged"), 0);
}

#[test]
fn a_startup_completes_a_deletion_but_keeps_a_deleted_partition_that_was_put_back() {
    for (left, strays) in [("t-1 millrace.partitions", 0), ("t-1", 1)] {
        let mut broker = started(Options::default(), 4);
        let (folder, dir) = (fresh_folder("saved"), broker.data_dir().to_owned());
        assert!(broker.stop(Signal::Terminate).0.success());
        shell(&format!(r#"cd "$1"; cp -a {left} "$2""#), &[&dir, folder.path()]);
        broker.restart();
        connect(&broker).delete_topic("t").expect("deleted");
        assert!(broker.stop(Signal::Terminate).0.success());
        shell(r#"cp -a "$2"/* "$1""#, &[&dir, folder.path()]);
        broker.restart();
        let names = fs::read_dir(&dir).expect("listed").flatten().map(|it| it.file_name());
        assert_eq!(names.filter(|it| it.to_string_lossy().ends_with("-stray")).count(), strays);
        assert!(!dir.join("t-1").exists());
    }
}

#[test]
fn health_names_a_corrupt_partition_of_a_single_node() {
    let mut broker = started(Options::default(), 2);
    broker.stop(Signal::Terminate);
    fs::write(broker.data_dir().join("t-1").join(FIRST_SEGMENT), "garbage").expect("written");
    broker.restart_with_shards(2);
    let (kinds, report) = problems(&broker.bootstrap());
    assert!(kinds == ["logs_corrupt"] && report.contains(r#"["t-1"]"#), "{report}");
}

#[test]
fn a_member_keeps_its_second_disk_after_it_has_lost_the_first() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    let first = cluster.node(1).data_dir().to_owned();
    let second = first.with_file_name("second");
    cluster.node(1).set("log.dirs", &format!("{},{}", first.display(), second.display()));
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.wait_for_voters(&[1, 2, 3]);
    let sole = ["a", "b", "c", "d"];
    for topic in sole {
        cluster.create_topic(topic, &[&[1]], &[]);
        cluster.append(topic, &[("", topic)]);
    }
    cluster.create_topic("shared", &[&[1, 2, 3]], &[]);
    cluster.append("shared", &[("", "shared")]);
    let (kept, lost): (Vec<_>, _) =
        sole.into_iter().partition(|it| second.join(format!("{it}-0")).exists());
    cluster.node(1).kill();
    fs::remove_dir_all(&first).expect("our own folder");
    cluster.node(1).start();
    assert_eq!(cluster.values(kept[0]), [kept[0]]);
    cluster.wait_for(lost[0], "it does not start again empty", |it| it.leader == -1);
    cluster.wait_for_isr("shared", &[1, 2, 3]);

    fs::rename(&first, first.with_file_name("away")).expect("moved");
    assert!(!cluster.node(1).wait_for_exit().success());
    assert!(!first.exists());
    cluster.wait_for_isr("shared", &[2, 3]);
    assert_eq!(cluster.values("shared"), ["shared"]);
}
