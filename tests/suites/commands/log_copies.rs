//! `millrace log` on killed nodes, and on copies that lack something.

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
    command::{failed, run},
    kernel::Signal,
    wire::Connection,
};
use tempfile::TempDir;

const SEGMENT: &str = "00000000000000000000.log";

/// The exit code of `millrace log` on `paths`, and its standard output and error.
fn log(arguments: &[&str], paths: &[&Path]) -> (i32, String, String) {
    let paths: Vec<_> = paths.iter().map(|it| it.to_str().expect("our name")).collect();
    let output = run(&[&["log"], arguments, &paths].concat(), "");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    (output.status.code().expect("it exits"), text(output.stdout), text(output.stderr))
}

#[track_caller]
fn printed(arguments: &[&str], paths: &[&Path]) -> String {
    let (code, printed, said) = log(arguments, paths);
    assert_eq!(code, 0, "{printed}{said}");
    printed
}

/// The log end of each partition, by the name of its directory.
fn ends(paths: &[&Path]) -> BTreeMap<String, i64> {
    let end = |row: &str| {
        let mut cells = row.split_whitespace();
        let name = cells.next()?.rsplit('/').next()?;
        Some((name.to_owned(), cells.nth(2)?.parse().ok()?))
    };
    printed(&["stats"], paths).lines().skip(1).map(|row| end(row).expect(row)).collect()
}

/// All files below `dir`, with their bytes.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for path in fs::read_dir(dir).expect("listed").flatten().map(|it| it.path()) {
        match path.is_dir() {
            true => all.extend(contents(&path)),
            false => drop(all.insert(path.clone(), fs::read(&path).expect("read"))),
        }
    }
    all
}

fn shell(dir: &Path, script: &str) {
    let status = Command::new("sh").args(["-ec", script]).current_dir(dir).status();
    assert!(status.expect("a shell").success(), "{script}");
}

/// Expects `log verify` to fail with this finding on a copy of `dir` that `script` has changed.
#[track_caller]
fn assert_found(dir: &Path, script: &str, finding: &str) -> TempDir {
    let copy = fresh_folder("copy");
    shell(copy.path(), &format!("cp -a '{}/.' .; {script}", dir.display()));
    let (code, printed, said) = log(&["verify"], &[copy.path()]);
    assert!(code == 1 && !printed.contains("No damage"), "{script}: {printed}{said}");
    assert!(printed.contains(finding) || said.contains(finding), "{script}: {printed}{said}");
    copy
}

/// A broker of two shards, whose log directories are `a` and `b` in the folder.
fn on_two_disks() -> (Broker, TempDir) {
    let folder = fresh_folder("node");
    let options = Options {
        data_dir: Some(folder.path().join("a")),
        more_data_dirs: vec![folder.path().join("b")],
        ..Options::default()
    };
    let options = options.with_shards(2).with("log.retention.ms", "-1");
    // Releases up to 0.7.0 use no journal below this rate.
    let options = options.with("millrace.journal.min.appends.per.second", "1");
    (Broker::start(options.with("millrace.journal.bytes", "1048576")), folder)
}

fn directory_of(folder: &Path, name: &str) -> PathBuf {
    let paths = ["a", "b"].map(|dir| folder.join(dir).join(name));
    paths.into_iter().find(|it| it.exists()).expect("it is on a disk")
}

/// A killed broker with 25 records in each of four partitions of `t`, and 3 in `again`, which had
/// 30 before it was deleted. Only a journal has the last record of `t-0`.
fn killed() -> (Broker, TempDir) {
    eventually("only a journal has the last record", || {
        let (mut broker, folder) = on_two_disks();
        let mut link = Connection::open(broker.address()).expect("it listens");
        link.create_topic("t", 4).and_then(|()| link.create_topic("again", 1)).expect("created");
        (0..30).for_each(|_| _ = link.produce("again", 0, b"<revoked>").expect("acknowledged"));
        link.delete_topic("again").and_then(|()| link.create_topic("again", 1)).expect("created");
        (0..3).for_each(|_| _ = link.produce("again", 0, b"new").expect("acknowledged"));
        for number in (0..100).rev() {
            link.produce("t", number % 4, format!("<{number}>").as_bytes()).expect("acknowledged");
        }
        broker.kill();
        let segment = fs::read(directory_of(folder.path(), "t-0").join(SEGMENT)).ok()?;
        segment.windows(3).all(|it| it != b"<0>").then_some((broker, folder))
    })
}

#[test]
fn a_copy_of_partitions_alone_passes_only_after_a_clean_shutdown() {
    const DOUBT: &str = "its last records may be missing";
    let (mut broker, folder) = killed();
    let node = folder.path();
    let copy_of = |script: &str| {
        let copy = fresh_folder("copy");
        shell(copy.path(), &format!("cp -a '{}'/*/t-* .; {script}", node.display()));
        copy
    };
    let assert_doubted = |paths: &[&Path]| {
        for command in ["verify", "stats"] {
            let (code, printed, said) = log(&[command], paths);
            assert!(code == 1 && said.contains(DOUBT), "{command}: {printed}{said}");
        }
    };
    let copy = copy_of(":");
    for paths in [&[copy.path()][..], &[&copy.path().join("t-0")], &[node, copy.path()]] {
        assert_doubted(paths);
    }
    assert_doubted(&[&copy_of("rm t-0/durable-end").path().join("t-0")]);
    assert_eq!(log(&["stats"], &[node]).2, "");

    broker.restart();
    assert!(broker.stop(Signal::Terminate).0.success());
    let verified = printed(&["verify"], &[copy_of(":").path()]);
    assert!(verified.starts_with("No damage in these files. Partitions: 4, records: 100."));
    // Kafka has no journals, and may preallocate too.
    let script = "truncate -s +4096 t-0/*.log; rm */durable-end; echo version=1 > meta.properties";
    let kafkas = copy_of(script);
    assert!(printed(&["verify"], &[kafkas.path()]).contains("records: 100."));
    // A journal can have records for a prepared file.
    assert_doubted(&[copy_of("truncate -s 65536 t-0/00000000000000000025.next").path()]);
    assert_doubted(&[copy_of("rm t-0/0* t-0/durable-end t-0/leader-epoch-checkpoint").path()]);
}

#[test]
fn the_tools_show_what_the_startup_of_a_killed_node_recovers() {
    let (mut broker, folder) = killed();
    let node = folder.path();
    let partition = directory_of(node, "t-0");
    let segment = partition.join(SEGMENT);
    let expected = [("again-0", 3), ("t-0", 25), ("t-1", 25), ("t-2", 25), ("t-3", 25)];
    let expected = BTreeMap::from(expected.map(|(name, end)| (name.to_owned(), end)));
    let dumped = |path: &Path| printed(&["dump", "--records"], &[path]);
    let assert_complete = |file: &Path| {
        let before = contents(node);
        assert_eq!(ends(&[node]), expected);
        assert_eq!(ends(&[&node.join("b"), &node.join("a")]), expected);
        assert_eq!(ends(&[&partition])["t-0"], 25);
        assert_eq!(printed(&["verify"], &[node]), "No damage. Partitions: 5, records: 103.\n");
        let alone = printed(&["verify"], &[&partition]);
        assert!(alone.starts_with("No damage in these files. Partitions: 1, records: 25.\n"));
        for text in [file, &segment, &partition].map(dumped) {
            assert!(text.matches("| offset: ").count() == 25 && text.contains("<0>"), "{text}");
        }
        assert!(!dumped(&directory_of(node, "again-0")).contains("<revoked>"));
        assert!(contents(node) == before, "a file has changed");
    };
    assert_complete(&segment);

    let log_dir = partition.parent().expect("it is in one");
    let name = log_dir.file_name().expect("it has one").display();
    for (script, finding) in [
        (format!("rm {name}/t-0/{SEGMENT}"), "segment with offset 0"),
        (format!("rm {name}/*.journal"), "lacks journal files"),
        (format!("truncate -s 8192 {name}/*.journal"), "the journal is truncated"),
    ] {
        let copy = assert_found(node, &script, finding);
        for command in ["stats", "dump"] {
            let (code, _, said) = log(&[command], &[&copy.path().join(format!("{name}/t-0"))]);
            assert!(code == 1 && said.contains("journal"), "{command} after {script}: {said}");
        }
    }
    let [from, to] = [log_dir, &node.join("new")].map(|it| it.display().to_string());
    assert!(failed(&["log", "import", &from, "--data-dir", &to], "").contains("has journals"));

    // A power cut can undo the rename of a prepared file.
    let prepared = segment.with_extension("next");
    fs::rename(&segment, &prepared).expect("our own file");
    assert_complete(&prepared);

    let before = dumped(&partition);
    broker.restart();
    assert!(broker.stop(Signal::Terminate).0.success());
    assert_eq!((ends(&[node]), dumped(&partition)), (expected, before));
}

#[test]
fn verify_fails_on_a_copy_of_a_single_node_that_lacks_anything() {
    let (mut broker, folder) = on_two_disks();
    let node = folder.path();
    let mut link = Connection::open(broker.address()).expect("it listens");
    link.create_topic("empty", 2).expect("created");
    shell(node, "cp -a a/__cluster_metadata older");
    link.create_topic_with("t", 1, &[("segment.bytes", "1048576")]).expect("created");
    (0..3).for_each(|_| _ = link.produce("t", 0, &vec![7; 600_000]).expect("acknowledged"));
    assert!(broker.stop(Signal::Terminate).0.success());
    assert_eq!(printed(&["verify"], &[node]), "No damage. Partitions: 3, records: 3.\n");

    let log_file = format!("a/__cluster_metadata/{SEGMENT}");
    let overwrite =
        |at| format!("printf 12345678 | dd of={log_file} bs=1 seek={at} conv=notrunc status=none");
    for (script, finding, fails_stats) in [
        ("rm -r ?/t-0", "partition t-0 is missing", true),
        ("rm -r ?/empty-1", "partition empty-1 is missing", true),
        ("rm ?/t-0/*", "partition.metadata", true),
        (&*overwrite(0), "wrong magic", true),
        (&*overwrite(100), SEGMENT, true),
        ("cp older/* a/__cluster_metadata", "the metadata does not know this partition", true),
        ("rm -r a/__cluster_metadata", "the metadata log of its node is missing", false),
        ("rm -r a", "the metadata log of its node is missing", false),
        ("rm -r b", "the log directory that node 1 had at", false),
        ("rm b/millrace.meta", "millrace.meta is missing", true),
        ("rm ?/t-0/*0.log", "the segment with offset 0 is missing", true),
        ("rm ?/t-0/*1.*", "records from offset 1 on are missing", true),
        ("rm ?/t-0/*2.*", "records from offset 2 on are missing", true),
        ("cp -an a/t-0 b || cp -an b/t-0 a", "exists in both", true),
        // Root can read any file, but no directory as one.
        ("cd ?/t-0; rm durable-end; mkdir durable-end", "the partition is unchecked", true),
        ("rm -r ./*", "no partition found", true),
    ] {
        let copy = assert_found(node, script, finding);
        let (code, _, said) = log(&["stats"], &[copy.path()]);
        assert!(code == i32::from(fails_stats) && !said.is_empty(), "{script}: {said}");
    }
    // Each of two copies is judged by its own directories.
    assert_found(node, "mkdir 1; mv a b 1; cp -a 1 2; rm -r 2/?/t-0", "2/a: partition t-0 is");
}

#[test]
fn verify_fails_on_a_copy_of_a_member_that_lacks_anything() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 2], 1, &STEADY);
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("both", &[&[1, 2]], &[]);
    cluster.create_topic("own", &[&[1], &[2]], &[]);
    cluster.append("both", &[("key", "value")]);
    for id in [2, 1] {
        cluster.wait_for_directory(&format!("own-{}", id - 1), id);
        let checkpoint = cluster.node(id).data_dir().join("__cluster_metadata/quorum.checkpoint");
        eventually("the quorum has a checkpoint", || checkpoint.exists().then_some(()));
        assert!(cluster.node(id).stop(Signal::Terminate).success());
    }
    // A voter, and a node that is only a broker.
    for node in cluster.nodes() {
        let dir = node.data_dir();
        assert_eq!(printed(&["verify"], &[dir]), "No damage. Partitions: 2, records: 1.\n");
        for (script, finding) in [
            ("rm -r both-0", "partition both-0 is missing"),
            ("rm both-0/*.log", "records from offset 0 on are missing"),
            ("rm */quorum", "quorum: the file is missing"),
            (
                "printf 1234 | dd of=$(ls */quorum) bs=1 seek=40 conv=notrunc status=none",
                "quorum: corrupt",
            ),
            ("truncate -s 8192 */quorum", "quorum: the file ends before"),
        ] {
            assert_found(dir, script, finding);
        }
    }
}
