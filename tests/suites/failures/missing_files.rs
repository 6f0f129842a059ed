//! A node notices files that were removed while it was stopped.

use std::{
    fs,
    ops::Range,
    path::{Path, PathBuf},
};

use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_records,
    command::{done, run},
    kernel::Signal,
    wire::{ApiKey, Connection, produce_body, produced_at},
};

fn connect(broker: &Broker) -> Connection {
    Connection::open(broker.address()).expect("it answers")
}

fn files(dir: &Path, part: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("listed").flatten();
    entries
        .filter(|it| it.file_name().to_string_lossy().contains(part))
        .map(|it| it.path())
        .collect()
}

fn remove(dir: &Path, part: &str) {
    let paths = files(dir, part);
    assert!(!paths.is_empty(), "{part}");
    paths.iter().for_each(|path| fs::remove_file(path).expect("our own file"));
}

/// A stopped broker whose topic `t` has four segments of one record each, and their directory.
fn filled(policy: &str) -> (Broker, PathBuf) {
    let options = Options::default().with_shards(2).with("log.cleaner.backoff.ms", "100");
    let mut broker = Broker::start(options.with("log.segment.bytes", "1048576"));
    let settings = [("cleanup.policy", policy), ("min.cleanable.dirty.ratio", "0")];
    connect(&broker).create_topic_with("t", 1, &settings).expect("created");
    let input: Vec<_> = (0..4).map(|key| format!("{key}\t{}\n", "v".repeat(600_000))).collect();
    done(&broker, &["produce", "--topic", "t", "--property", "parse.key=true"], &input.concat());
    let dir = broker.data_dir().join("t-0");
    eventually("it is compacted", || {
        let dump = run(&["log", "dump", &dir.join("cleaner-offset").to_string_lossy()], "");
        (policy == "delete" || dump.stdout.ends_with(b"firstDirtyOffset: 3\n")).then_some(())
    });
    assert!(broker.stop(Signal::Terminate).0.success());
    (broker, dir)
}

/// Starts the broker, expects `t` to refuse writes for this reason, and stops it.
fn assert_refuses(broker: &mut Broker, reason: &str) {
    broker.restart();
    assert!(connect(broker).produce("t", 0, b"new").is_err(), "{}", broker.log());
    broker.stop(Signal::Terminate);
    assert!(broker.log().contains(reason), "{}", broker.log());
}

#[test]
fn a_missing_segment_is_not_taken_for_compaction() {
    for bases in [&[1][..], &[0, 2]] {
        let (mut broker, dir) = filled("compact");
        bases.iter().for_each(|base| remove(&dir, &format!("{base:020}.")));
        let base = bases.last().expect("there is one");
        assert_refuses(&mut broker, &format!("the segment with offset {base} is missing"));
        assert_eq!(run(&["log", "verify", &dir.to_string_lossy()], "").status.code(), Some(1));
        remove(&dir, "durable-end");
        broker.restart();
        done(&broker, &["produce", "--topic", "t", "--property", "parse.key=true"], "k\tv\n");
        assert_eq!(connect(&broker).end_offset("t", 0).expect("served"), 5);
    }
}

#[test]
fn a_log_goes_on_without_its_first_segment_and_takes_it_back() {
    let (mut broker, dir) = filled("delete");
    let (first, away) = (dir.join(format!("{:020}.log", 0)), dir.with_file_name("away"));
    fs::rename(&first, &away).expect("moved");
    broker.restart();
    assert_eq!(connect(&broker).produce("t", 0, b"new").expect("acknowledged"), 4);
    broker.stop(Signal::Terminate);
    assert!(broker.log().contains("the offsets 0 to 0 are missing"), "{}", broker.log());
    assert_eq!(run(&["log", "verify", &dir.to_string_lossy()], "").status.code(), Some(1));
    fs::rename(&away, &first).expect("moved back");
    broker.restart();
    assert!(connect(&broker).fetch("t", 0, 0).expect("served").len() > 600_000);
}

#[test]
fn a_log_that_is_missing_with_its_checkpoint_is_not_taken_for_a_new_one() {
    let (mut broker, dir) = filled("delete");
    ["0000", "durable-end"].into_iter().for_each(|part| remove(&dir, part));
    assert_refuses(&mut broker, "delete all files but partition.metadata");
    remove(&dir, "leader-epoch-checkpoint");
    broker.restart_with(&[("millrace.forgotten.files", "t-0")]);
    assert_eq!(connect(&broker).produce("t", 0, b"new").expect("acknowledged"), 0);
}

#[test]
fn an_emptied_partition_directory_starts_again_only_on_request() {
    let options = Options::default().with_shards(2).with("millrace.journal.bytes", "0");
    let mut broker = Broker::start(options);
    connect(&broker).create_topic("t", 5).expect("created");
    (0..3).for_each(|index| _ = connect(&broker).produce("t", index, b"old").expect("stored"));
    assert!(broker.stop(Signal::Terminate).0.success());
    let data = broker.data_dir().to_owned();
    let empty = |name: &str, kept: &str| {
        let paths = files(&data.join(name), "").into_iter();
        let is_kept =
            |it: &PathBuf| it.extension().is_some_and(|it| it == "metadata" || it == kept);
        paths.filter(|it| !is_kept(it)).try_for_each(fs::remove_file).expect("our own files");
    };
    for (name, kept) in [("t-0", ""), ("t-1", "topic"), ("t-2", "producers")] {
        empty(name, kept);
    }
    for _ in 0..2 {
        broker.restart();
        for index in 0..3 {
            assert!(connect(&broker).produce("t", index, b"new").is_err(), "t-{index}");
            assert!(broker.log().contains("millrace.forgotten.files=t-"), "{}", broker.log());
        }
        assert_eq!(connect(&broker).end_offset("t", 3).expect("it was never written"), 0);
        assert!(!run(&["cluster", "health", "-b", &broker.bootstrap()], "").status.success());
        broker.kill();
    }
    let verified = run(&["log", "verify", &data.to_string_lossy()], "");
    assert!(
        String::from_utf8_lossy(&verified.stdout).contains("t-1: all segments"),
        "{verified:?}"
    );
    broker.restart_with(&[("millrace.forgotten.files", "t-0,t-1,t-2")]);
    assert_eq!(connect(&broker).produce("t", 0, b"new").expect("acknowledged"), 0);
    broker.kill();

    // A crash before a new partition is listed can leave only its `partition.metadata`.
    empty("t-4", "");
    remove(&data, "millrace.partitions");
    broker.restart_with(&[("millrace.forgotten.files", "")]);
    for index in 1..5 {
        assert_eq!(connect(&broker).produce("t", index, b"new").expect("acknowledged"), 0);
    }
}

#[test]
fn a_member_notices_an_emptied_partition_directory() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("alone", &[&[1]], &[]);
    cluster.create_topic("shared", &[&[1, 2]], &[]);
    ["alone", "shared"].into_iter().for_each(|topic| _ = cluster.append(topic, &[("", "old")]));
    let node = cluster.node(1);
    assert!(node.stop(Signal::Terminate).success());
    for name in ["alone-0", "shared-0"] {
        let paths = files(&node.data_dir().join(name), "").into_iter();
        let mut paths = paths.filter(|it| !it.ends_with("partition.metadata"));
        paths.try_for_each(fs::remove_file).expect("our own files");
    }
    node.start();
    assert!(node.log().contains("millrace.forgotten.files=alone-0 "), "{}", node.log());
    cluster.wait_for_isr("shared", &[1, 2]);
    assert_eq!(cluster.values("shared"), ["old"]);
    let node = cluster.node(1);
    assert!(node.stop(Signal::Terminate).success());
    node.set("millrace.forgotten.files", "alone-0");
    node.start();
    cluster.append("alone", &[("", "new")]);
    assert_eq!(cluster.values("alone"), ["new"]);
}

#[test]
fn a_missing_partition_directory_is_recreated_only_on_request() {
    let (mut broker, dir) = filled("delete");
    let away = dir.with_file_name("away");
    fs::rename(&dir, &away).expect("moved");
    (0..2).for_each(|_| assert_refuses(&mut broker, "millrace.forgotten.files=t-0"));
    fs::rename(&away, &dir).expect("moved back");
    broker.restart_with_shards(1);
    assert_eq!(connect(&broker).end_offset("t", 0).expect("served"), 4);
    broker.kill();
    remove(&dir, "");
    assert_refuses(&mut broker, "millrace.forgotten.files=t-0");
    broker.restart_with(&[("millrace.forgotten.files", "t-0")]);
    assert_eq!(connect(&broker).produce("t", 0, b"new").expect("acknowledged"), 0);
}

/// A killed broker whose journal has the last record of `t`, and that record.
fn killed_with_journal() -> (Broker, String) {
    killed_with_journal_after(|_| ())
}

/// As [`killed_with_journal`], and `finish` runs after that record.
fn killed_with_journal_after(finish: impl Fn(&Broker)) -> (Broker, String) {
    let options = Options::default().with_shards(1).with("millrace.journal.bytes", "1048576");
    // Releases up to 0.7.0 use no journal below this rate.
    let options = options.with("millrace.journal.min.appends.per.second", "1");
    let mut broker = Broker::start(options);
    connect(&broker).create_topic("t", 1).expect("created");
    let mut count = 0;
    let value = eventually("the journal has a record after the kill", || {
        let dir = broker.data_dir().to_owned();
        count += 1;
        let value = format!("<record {count}>");
        connect(&broker).produce("t", 0, value.as_bytes()).expect("acknowledged");
        // The journal can take the first record while the segment is still a `.next` file.
        eventually("the segment has its name", || files(&dir.join("t-0"), ".log").pop());
        // A record is valid while it starts with the nonce of its file's header.
        let is_live = |file: Vec<u8>| {
            let at = file.windows(value.len()).position(|it| it == value.as_bytes());
            at.is_some_and(|at| file[at / 4_096 * 4_096..].starts_with(&file[16..24]))
        };
        let has_it = || files(&dir, ".journal").iter().flat_map(fs::read).any(is_live);
        has_it().then(|| finish(&broker))?;
        broker.kill();
        if has_it() {
            return Some(value);
        }
        broker.restart();
        None
    });
    (broker, value)
}

#[test]
fn a_startup_without_its_journals_is_refused() {
    let (mut broker, _) = killed_with_journal();
    let dir = broker.data_dir().to_string_lossy().into_owned();
    assert!(run(&["log", "verify", &dir], "").status.success());
    [".journal", ".manifest"].into_iter().for_each(|part| remove(broker.data_dir(), part));
    let verified = run(&["log", "verify", &dir], "");
    let said = String::from_utf8_lossy(&verified.stderr);
    assert!(!verified.status.success() && said.contains("lacks journal files"), "{verified:?}");
    let options = Options { data_dir: Some(broker.data_dir().to_owned()), ..Options::default() };
    let said = Broker::try_start(options).expect_err("it is refused").stderr;
    let names = said.split("millrace.forgotten.files=").nth(1).and_then(|it| it.split(' ').next());
    broker.restart_with(&[("millrace.forgotten.files", names.expect("it names the override"))]);
    connect(&broker).produce("t", 0, b"new").expect("acknowledged");
}

#[test]
fn a_startup_with_a_truncated_journal_is_refused_until_it_is_whole() {
    let (mut broker, value) = killed_with_journal();
    let dir = broker.data_dir().to_owned();
    let read = |path: PathBuf| (fs::read(&path).expect("our own file"), path);
    let journals: Vec<_> = files(&dir, ".journal").into_iter().map(read).collect();
    for length in [0, 100, 4_096, 100_001] {
        journals.iter().for_each(|(bytes, path)| fs::write(path, &bytes[..length]).expect("cut"));
        let options = Options { data_dir: Some(dir.clone()), ..Options::default() };
        let said = Broker::try_start(options).expect_err("it is refused").stderr;
        assert!(said.contains(" is truncated); put them back"), "{length}: {said}");
    }
    journals.iter().for_each(|(bytes, path)| fs::write(path, bytes).expect("put back"));
    broker.restart();
    let served = connect(&broker).fetch("t", 0, 0).expect("served");
    assert!(String::from_utf8_lossy(&served).contains(&value), "{}", broker.log());
}

#[test]
fn a_log_that_is_put_back_gets_its_journaled_records() {
    for missing in ["t-0", "t-0/00000000000000000000.log"] {
        let (mut broker, value) = killed_with_journal();
        let dir = broker.data_dir().to_owned();
        let away = dir.with_file_name("away");
        fs::rename(dir.join(missing), &away).expect("moved");
        let options = Options { data_dir: Some(dir.clone()), ..Options::default() };
        let said = Broker::try_start(options).expect_err("it is refused").stderr;
        assert!(said.contains("millrace.forgotten.files=t-0 "), "{said}");
        fs::rename(&away, dir.join(missing)).expect("moved back");
        broker.restart();
        let batches = connect(&broker).fetch("t", 0, 0).expect("fetched");
        assert!(String::from_utf8_lossy(&batches).contains(&value), "{}", broker.log());
    }
}

#[test]
fn a_missing_segment_is_noticed_if_its_last_batch_is_partly_deleted() {
    let (broker, _) = killed_with_journal_after(|broker| {
        let batch = cluster_records::batch((-1, -1), &[("k", "deleted"), ("k", "kept")]);
        let send = || connect(broker).call(ApiKey::Produce, 7, &produce_body("t", 0, &batch));
        // The first batch rolls the segment by its timestamp, and so may skip the journal.
        send().expect("answered");
        let kept = (produced_at(&send().expect("answered")).expect("acknowledged") + 1).to_string();
        done(broker, &["topics", "delete-records", "--topic", "t:0", "--before-offset", &kept], "");
        let dir = broker.data_dir().join("t-0");
        eventually("the new segment has its name", || {
            files(&dir, ".next").is_empty().then_some(())
        });
    });
    remove(&broker.data_dir().join("t-0"), ".log");
    let options = Options { data_dir: Some(broker.data_dir().to_owned()), ..Options::default() };
    let said = Broker::try_start(options).expect_err("it is refused").stderr;
    assert!(said.contains("millrace.forgotten.files=t-0 "), "{said}");
}

#[test]
fn a_journal_that_returns_too_late_overwrites_nothing() {
    let (mut broker, value) = killed_with_journal();
    let (dir, segment) = (broker.data_dir().to_owned(), format!("t-0/{:020}.log", 0));
    let read = |path: PathBuf| (fs::read(&path).expect("our own file"), path);
    let journals: Vec<_> = files(&dir, ".journal").into_iter().map(read).collect();
    remove(&dir, ".journal");
    fs::remove_dir_all(dir.join("t-0")).expect("our own folder");
    broker.restart_with(&[("millrace.forgotten.files", "*")]);
    let newer = vec![b'n'; 500_000];
    assert_eq!(connect(&broker).produce("t", 0, &newer).expect("acknowledged"), 0);
    broker.kill();
    journals.iter().for_each(|(bytes, path)| fs::write(path, bytes).expect("put back"));
    broker.restart();
    let stored = fs::read(dir.join(segment)).expect("our own file");
    assert!(!String::from_utf8_lossy(&stored).contains(&value), "{}", broker.log());
    assert!(connect(&broker).fetch("t", 0, 0).expect("served").len() > newer.len());
    assert_eq!(files(&dir, ".journal-unreplayed").len(), journals.len());
}

#[test]
fn a_member_starts_without_a_journaled_log_only_on_request() {
    let journal = [("millrace.journal.bytes", "1048576")];
    let mut cluster = Cluster::start_steady(&journal);
    cluster.create_topic("alone", &[&[1]], &[]);
    cluster.create_topic("shared", &[&[1, 2]], &[]);
    let (dir, mut values) = (cluster.node(1).data_dir().to_owned(), Vec::new());
    eventually("the journal has records of both topics", || {
        let value = format!("<record {}>", values.len());
        cluster.append("alone", &[("alone", &value)]);
        cluster.append("shared", &[("shared", &value)]);
        values.push(value);
        let bytes: Vec<_> = files(&dir, ".journal").iter().flat_map(fs::read).flatten().collect();
        let has = |name: &[u8]| bytes.windows(name.len()).any(|it| it == name);
        (has(b"alone-0") && has(b"shared-0")).then_some(())
    });
    let (node, away) = (cluster.node(1), dir.with_file_name("away"));
    node.kill();
    fs::remove_dir_all(dir.join("shared-0")).expect("our own folder");
    fs::rename(dir.join("alone-0"), &away).expect("moved");
    node.spawn();
    assert!(!node.wait_for_exit().success());
    assert!(node.log().contains("millrace.forgotten.files=alone-0,shared-0 "), "{}", node.log());
    fs::rename(&away, dir.join("alone-0")).expect("moved back");
    node.set("millrace.forgotten.files", "shared-0");
    node.start();
    for topic in ["alone", "shared"] {
        assert_eq!(cluster.values(topic), values);
    }
}

#[test]
fn the_journaled_records_of_a_missing_partition_are_set_aside() {
    let (mut broker, value) = killed_with_journal();
    fs::remove_dir_all(broker.data_dir().join("t-0")).expect("our own folder");
    broker.restart_with(&[("millrace.forgotten.files", "t-0")]);
    for dir in files(broker.data_dir(), "-unreplayed") {
        done(&broker, &["log", "set-aside", "restore", &dir.to_string_lossy(), "--topic", "t"], "");
    }
    let batches = connect(&broker).fetch("t", 0, 0).expect("fetched");
    assert!(String::from_utf8_lossy(&batches).contains(&value), "{}", broker.log());
}

#[test]
fn a_startup_with_a_corrupt_journal_is_refused_but_not_with_a_torn_one() {
    let large = "<large>".repeat(300);
    let later = ["<second>", &large, "<last>"];
    let find =
        |bytes: &[u8], text: &str| bytes.windows(text.len()).position(|it| it == text.as_bytes());
    let (mut broker, value, intact, path) = eventually("one file has all records", || {
        let (broker, value) = killed_with_journal_after(|broker| {
            for value in later {
                connect(broker).produce("t", 0, value.as_bytes()).expect("acknowledged");
            }
        });
        let read = |path: PathBuf| (fs::read(&path).expect("our own file"), path);
        let has_all =
            |bytes: &[u8]| later.iter().chain([&&*value]).all(|it| find(bytes, it).is_some());
        let mut journals = files(broker.data_dir(), ".journal").into_iter().map(read);
        let (intact, path) = journals.find(|it| has_all(&it.0))?;
        Some((broker, value, intact, path))
    });
    let dir = broker.data_dir().to_owned();
    let at = |text: &str| find(&intact, text).expect("the journal has the record");
    let write = |changed: Range<usize>, mask: u8, length: usize| {
        let mut bytes = intact.clone();
        bytes[changed].iter_mut().for_each(|byte| *byte ^= mask);
        bytes[length..].fill(0);
        fs::write(&path, bytes).expect("our own file");
    };
    // Nothing after this block names the last record as acknowledged.
    let end = at("<last>").next_multiple_of(4_096);
    for (changed, mask, what) in [
        (0..4_096, 0xee, "has no valid header"),
        (at(&value)..at(&value) + 4, 0xee, "has a corrupt record"),
        (at(&large)..at(&large) + 1, 1, "has a corrupt record"),
        (at("<last>")..at("<last>") + 1, 1, "has a corrupt record"),
    ] {
        write(changed, mask, end);
        let options = Options { data_dir: Some(dir.clone()), ..Options::default() };
        let said = Broker::try_start(options).expect_err("it is refused").stderr;
        assert!(said.contains(what) && said.contains("millrace.forgotten.files="), "{said}");
    }
    // A power cut can tear a record of several sectors so that just one bit differs.
    write(at(&large) + 1_000..at(&large) + 1_001, 1, at(&large).next_multiple_of(4_096));
    broker.restart();
    let served = connect(&broker).fetch("t", 0, 0).expect("served");
    assert!(find(&served, "<second>").is_some(), "{}", broker.log());
}

#[test]
fn a_journal_without_a_valid_header_is_kept() {
    let (mut broker, value) = killed_with_journal();
    for path in files(broker.data_dir(), ".journal") {
        let mut bytes = fs::read(&path).expect("our own file");
        bytes[..4_096].fill(0xee);
        fs::write(path, bytes).expect("our own file");
    }
    broker.restart_with(&[("millrace.forgotten.files", "*")]);
    let kept = files(broker.data_dir(), ".journal-unreplayed");
    let bytes: Vec<_> = kept.iter().flat_map(fs::read).flatten().collect();
    assert!(String::from_utf8_lossy(&bytes).contains(&value), "{}", broker.log());
    let output = run(&["log", "set-aside", "discard", &kept[0].to_string_lossy()], "y\n");
    assert!(output.status.success() && !kept[0].exists());
}
