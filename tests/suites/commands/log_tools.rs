//! `millrace log` on the files of real brokers, running and dead, and what a broker does about rot.

use std::{
    fs,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    types::{Offset, uuid_text},
};
use millrace_net::client::{
    admin::{Admin, AlterOp, ConfigSource, Resource},
    config::ClientConfig,
};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::eventually,
    command::{CONSUME_TIMEOUT, done, failed, run},
    kafka::{self, Kafka},
    kernel::Signal,
    speed::TIMEOUT,
    wire::Connection,
};
use tempfile::TempDir;

const FIRST: &str = "t-0/00000000000000000000.log";

/// With a topic "t" of 25 batches, ten to a segment.
fn filled(options: Options) -> (Broker, Connection) {
    let broker = Broker::start(options.with_shards(1).with("log.segment.bytes", "1048576"));
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.create_topic("t", 1).expect("made");
    fill(&mut link);
    (broker, link)
}

fn fill(link: &mut Connection) {
    for letter in b'a'..=b'y' {
        link.produce("t", 0, &vec![letter; 100_000]).expect("acknowledged");
    }
}

/// What `millrace log` prints of `path`, ending with this exit code.
#[track_caller]
fn log(arguments: &[&str], path: &Path, code: i32) -> String {
    let output = run(&[&["log"], arguments, &[&path.to_string_lossy()]].concat(), "");
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn contents(dir: &Path) -> Vec<(Vec<u8>, PathBuf)> {
    let paths = fs::read_dir(dir).expect("there").flatten().map(|entry| entry.path());
    paths.map(|path| (fs::read(&path).expect("a file"), path)).collect()
}

/// Flips two bits in the batch at offset 4.
fn rot(broker: &mut Broker) {
    flip(broker, 450_000, 0x11);
}

/// Stops the broker, and flips these bits at a file position of its first segment.
fn flip(broker: &mut Broker, position: usize, bits: u8) {
    broker.stop(Signal::Terminate);
    let path = broker.data_dir().join(FIRST);
    let mut bytes = fs::read(&path).expect("there");
    bytes[position] ^= bits;
    fs::write(path, bytes).expect("written");
}

#[test]
fn all_files_of_a_dead_broker_are_read_and_none_is_changed() {
    let (mut broker, _) = filled(Options::default());
    broker.stop(Signal::Terminate);
    broker.restart();
    Connection::open(broker.address()).and_then(|mut it| it.produce("t", 0, b"\n")).expect("taken");
    broker.kill();
    let (data, dir) = (broker.data_dir(), broker.data_dir().join("t-0"));
    let before = contents(&dir);
    assert_eq!(log(&["verify"], data, 0), "No damage. Partitions: 1, records: 26.\n");
    let stats = log(&["stats", "--json"], &dir, 0);
    assert!(stats.contains(r#""log_end_offset":26,"segments":3"#), "{stats}");
    let files = before.iter().map(|it| &it.1).filter(|it| !it.ends_with("partition.metadata"));
    let files = files.filter(|it| it.extension().is_none_or(|extension| extension != "topic"));
    let all: String = files.map(|file| log(&["dump", "--records"], file, 0)).collect();
    assert_eq!(all.matches("| offset: ").count(), 26);
    for part in [r#"payload: "\n""#, "offset: 11 position: 100", "endOffset: 20", "durableEnd: 25"]
    {
        assert!(all.contains(part), "{part}");
    }
    assert!(contents(&dir) == before, "a file has changed");
    assert!(failed(&["log", "verify", "/proc/sys"], "").contains("no partition found"));
    let file = data.join(FIRST);
    assert!(failed(&["log", "verify", &file.to_string_lossy()], "").contains("pass a log dir"));
}

#[test]
fn log_directories_that_are_named_like_partitions_are_verified_through_their_parent() {
    let (mut broker, _) = filled(Options::default());
    rot(&mut broker);
    let parent = broker.data_dir().parent().expect("it has one");
    fs::create_dir(parent.join("node-1")).expect("created");
    for name in ["data-1", "node", "node-1/data"] {
        fs::rename(broker.data_dir(), parent.join(name)).expect("moved");
        assert!(log(&["verify"], parent, 1).contains("a wrong checksum"), "{name}");
        fs::rename(parent.join(name), broker.data_dir()).expect("moved back");
    }
}

#[test]
fn a_log_that_grows_rolls_and_loses_its_oldest_segments_meanwhile_is_not_damaged() {
    let options = Options::default()
        .with("log.retention.bytes", "3000000")
        .with("log.retention.check.interval.ms", "20")
        .with("log.segment.delete.delay.ms", "0");
    let (broker, mut link) = filled(options);
    let load = thread::spawn(move || (0..30).for_each(|_| fill(&mut link)));
    while !load.is_finished() {
        log(&["verify"], broker.data_dir(), 0);
        log(&["stats"], broker.data_dir(), 0);
    }
    load.join().expect("all was acknowledged");
}

#[test]
fn two_flipped_bits_are_named_by_the_tool_and_by_the_scrubber_and_never_served() {
    let (mut broker, _) = filled(Options::default().with("millrace.scrub.interval.ms", "200"));
    rot(&mut broker);
    let named =
        format!("{FIRST}: a wrong checksum in the batch of offsets 4 to 4 at file position 400");
    let found = log(&["verify"], broker.data_dir(), 1);
    assert!(found.contains(&named) && found.lines().count() == 1, "{found}");
    broker.restart();
    let begun = Instant::now();
    while !broker.log().contains(&named) {
        assert!(begun.elapsed() < TIMEOUT, "{}", broker.log());
        thread::sleep(Duration::from_millis(20));
    }
    let consume =
        ["consume", "--topic=t", "--from-beginning", "--bootstrap-server", &broker.bootstrap()];
    let in_group = ["--group=g", "--consumer-property=check.crcs=false"];
    // The second time the group goes on behind what was printed.
    for records in [4, 0] {
        let read = run(&[&consume[..], &CONSUME_TIMEOUT, &in_group].concat(), "");
        let said = String::from_utf8_lossy(&read.stderr);
        assert_eq!(read.stdout.len(), records * 100_001, "{said}");
        assert!(!read.status.success() && said.contains("offset 4"), "{said}");
    }
}

#[test]
fn what_lies_behind_a_damaged_length_is_said_to_be_unchecked() {
    let (mut broker, _) = filled(Options::default());
    flip(&mut broker, 8, 0x40);
    let found = log(&["verify"], broker.data_dir(), 1);
    assert!(found.contains("file position 0") && found.contains("is unchecked"), "{found}");
}

/// A new producer gets the id of the one that wrote the old records, and begins at its sequence.
#[test]
fn an_import_keeps_the_start_and_the_epoch_of_a_log_and_forgets_its_producers() {
    let (mut old, data) = (Broker::start(Options::default().with_shards(1)), fresh_folder("new"));
    done(&old, &["produce", "--topic=t"], "deleted\n");
    done(&old, &["produce", "--topic=t"], "old\n");
    old.stop(Signal::Terminate);
    let mut bytes = fs::read(old.data_dir().join(FIRST)).expect("there");
    let second = 12 + usize::from(bytes[11]);
    bytes[second + 15] = 7;
    fs::write(old.data_dir().join(FIRST), bytes).expect("written");
    fs::write(old.data_dir().join("log-start-offset-checkpoint"), "0\n1\nt 0 1\n")
        .expect("written");
    log(&["import", "--data-dir", &data.path().to_string_lossy()], old.data_dir(), 0);
    let mut new =
        Broker::start(Options { data_dir: Some(data.path().into()), ..Options::default() });
    new.kill();
    new.restart();
    done(&new, &["produce", "--topic=t"], "new\n");
    let consume = ["consume", "--topic=t", "--from-beginning", "--max-messages=2"];
    assert_eq!(done(&new, &[&consume[..], &CONSUME_TIMEOUT].concat(), ""), "old\nnew\n");
    new.kill();
    let last = log(&["dump"], &data.path().join("t-0/00000000000000000002.log"), 0);
    assert!(last.contains("partitionLeaderEpoch: 7"), "{last}");
}

#[test]
fn what_cannot_be_imported_whole_is_refused_and_leaves_nothing() {
    let ((mut old, _), data) = (filled(Options::default()), fresh_folder("new"));
    let [from, to] = [old.data_dir(), data.path()].map(|it| it.display().to_string());
    let refusal = |to: &str, flag| failed(&["log", "import", &from, "--data-dir", to, flag], "");
    assert!(refusal(&to, "--topic=t").contains("a running broker"));
    old.stop(Signal::Terminate);
    for name in ["log-start", "recovery-point"] {
        let path = old.data_dir().join(format!("{name}-offset-checkpoint"));
        for (text, why) in [("0\n1\nt 0 26\n", "segment is missing"), ("0\n2\n", "is corrupt")] {
            fs::write(&path, text).expect("written");
            assert!(refusal(&to, "--topic=t").contains(why), "{name}: {text}");
        }
        fs::remove_file(path).expect("there");
    }
    old.restart();
    rot(&mut old);
    assert!(refusal(&from, "--topic=t").contains("is both a source"));
    assert!(refusal(&to, "--topic=t").contains("offsets 4 to 4"));
    assert!(refusal(&to, "--topic-config=retention.mss=1").contains("retention.mss"));
    fs::create_dir(old.data_dir().join("t-2")).expect("made");
    assert!(refusal(&to, "--topic=t").contains("t-1 is missing"));
    assert_eq!(log(&["stats", "--json"], data.path(), 0), "[]\n");
}

const SEGMENT: &str = "00000000000000000000.log";
const TOPIC_ID: [u8; 16] = [7; 16];

/// A batch of one record.
fn batch(offset: i64, epoch: i32, value: &[u8]) -> Vec<u8> {
    let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
    let record = NewRecord { timestamp_ms: 1, key: None, value: Some(value), headers: &[] };
    builder.push(&record).expect("it fits");
    let options = BatchOptions { base_offset: Offset(offset), ..BatchOptions::default() };
    builder.finish(&options, &mut bytes).expect("it has a record");
    bytes[12..16].copy_from_slice(&epoch.to_be_bytes());
    bytes
}

/// A segment with a batch for each letter, whose leader epoch is the digit after it. A `-` is an
/// offset that compaction has removed.
fn segment(records: &str) -> Vec<u8> {
    let records = (0..).zip(records.split_whitespace()).filter(|(_, it)| *it != "-");
    let batch = |(offset, record): (i64, &str)| {
        batch(offset, record[1..].parse().expect("an epoch"), record.as_bytes())
    };
    records.flat_map(batch).collect()
}

/// The log directory of a stopped Kafka broker.
struct KafkaDir(TempDir);

impl KafkaDir {
    /// With a replica of `t-0` that has these records and this high watermark.
    fn new(records: &str, high_watermark: i64) -> Self {
        let dir = Self(fresh_folder("kafka"));
        dir.write("replication-offset-checkpoint", format!("0\n1\nt 0 {high_watermark}\n"));
        dir.partition("t-0", records);
        dir
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().expect("it is in the folder")).expect("our own folder");
        fs::write(path, bytes).expect("written");
    }

    fn partition(&self, name: &str, records: &str) {
        self.write(&format!("{name}/{SEGMENT}"), segment(records));
        let id = format!("version: 0\ntopic_id: {}", uuid_text(&TOPIC_ID));
        self.write(&format!("{name}/partition.metadata"), id);
    }

    /// Adds a copy of the metadata log with these records.
    fn metadata(&self, records: &[Vec<u8>]) {
        let batches = (0..).zip(records).flat_map(|(offset, record)| batch(offset, 1, record));
        self.write(&format!("__cluster_metadata-0/{SEGMENT}"), batches.collect::<Vec<_>>());
    }
}

/// The metadata records that create a topic with a one-letter name, and two replicas of each
/// partition.
fn created(name: u8, id: [u8; 16], partitions: u8) -> Vec<Vec<u8>> {
    let replicas = [3, 0, 0, 0, 1, 0, 0, 0, 2];
    let partition = |index| [&[1, 3, 0, 0, 0, 0, index][..], &id, &replicas].concat();
    let topic = [&[1, 2, 0, 2, name][..], &id, &[0]].concat();
    [topic].into_iter().chain((0..partitions).map(partition)).collect()
}

/// Imports into a new node. Returns its segment of `t-0` unless that failed, and standard error.
fn import(sources: &[&KafkaDir], flags: &[&str]) -> (Option<Vec<u8>>, String) {
    let data = fresh_folder("new");
    let to = format!("--data-dir={}", data.path().display());
    let from: Vec<_> = sources.iter().map(|it| it.0.path().to_str().expect("our name")).collect();
    let output = run(&[&["log", "import", &to], &from[..], flags].concat(), "");
    let imported = output.status.success().then(|| fs::read(data.path().join(FIRST)).expect("t-0"));
    (imported, String::from_utf8(output.stderr).expect("text"))
}

#[test]
fn an_import_takes_the_replica_that_has_every_committed_record() {
    let conflict = "different records from offset 1 on";
    for (one, other, chosen, notice) in [
        (("a0 b0", 2), ("a0 b0", 2), Some("a0 b0"), "Imported t."),
        (("a0", 1), ("a0 b0 c1", 2), Some("a0 b0 c1"), "it ends at offset 1"),
        (("a0 b0", 2), ("- b0 c0", 3), Some("- b0 c0"), "it ends at offset 2"),
        (("a0 x0 y0", 1), ("a0 b1", 2), Some("a0 b1"), "uncommitted records from offset 1"),
        // An unclean election, and logs of unrelated topics.
        (("a0 x0 y0", 3), ("a0 b1", 2), None, conflict),
        (("a0 x0", 0), ("a0 b0", 0), None, conflict),
        // The replica that got furthest has lost its last records.
        (("a0 b0", 3), ("a0 b0", 2), None, "a segment is missing"),
        (("a0", 2), ("a0 b0", 1), Some("a0 b0"), "Imported t."),
    ] {
        let [one, other] = [one, other].map(|(records, mark)| KafkaDir::new(records, mark));
        for sources in [[&one, &other], [&other, &one]] {
            let (imported, said) = import(&sources, &["--topic=t"]);
            assert!(imported == chosen.map(segment) && said.contains(notice), "{notice}: {said}");
        }
    }

    // The last leader has written nothing, so only its file of epochs shows that it is newer.
    let (leader, former) = (KafkaDir::new("a0 b0", 1), KafkaDir::new("a0 x1", 1));
    leader.write("t-0/leader-epoch-checkpoint", "0\n2\n0 0\n2 2\n");
    assert!(import(&[&former, &leader], &[]).0 == Some(segment("a0 b0")));

    let mut corrupt = segment("a0 b0");
    corrupt[65] ^= 1;
    former.write(FIRST, &corrupt);
    leader.write("t-0/leader-epoch-checkpoint", "0\n1\n0 0\n");
    let (imported, said) = import(&[&former, &leader], &[]);
    assert!(imported == Some(segment("a0 b0")) && said.contains("is corrupt or"), "{said}");
    let (imported, said) = import(&[&former, &KafkaDir::new("a0", 1)], &[]);
    assert!(imported.is_none() && said.contains("no valid batch"), "{said}");
}

#[test]
fn an_import_prefers_a_replica_without_a_hole_to_one_with_older_records() {
    let (holed, whole) = (KafkaDir::new("a0 b0 c0 - e0", 5), KafkaDir::new("", 5));
    fs::remove_file(whole.0.path().join("t-0").join(SEGMENT)).expect("it is there");
    let (name, records) = ("t-0/00000000000000000002.log", segment("- - c0 d0 e0"));
    whole.write(name, &records);
    let data = fresh_folder("new");
    let to = format!("--data-dir={}", data.path().display());
    let [holed, whole] = [&holed, &whole].map(|it| it.0.path().to_str().expect("our name"));
    assert!(run(&["log", "import", &to, holed, whole, "--topic=t"], "").status.success());
    assert_eq!(fs::read(data.path().join(name)).ok(), Some(records));
}

#[test]
fn an_import_skips_what_was_not_selected_and_names_what_is_missing() {
    let (one, other) = (KafkaDir::new("a0", 1), KafkaDir::new("a0", 1));
    one.partition("u-0", "x0");
    other.partition("u-0", "y0");
    for ending in ["delete", "future", "stray"] {
        one.partition(&format!("t-0.0123abcd-{ending}"), "a0 z5");
    }
    let (imported, said) = import(&[&one, &other], &["--topic=t"]);
    assert!(imported == Some(segment("a0")) && said.contains("count in Kafka was 1"), "{said}");

    let removal = vec![[&[1, 9, 0][..], &[9; 16], &[0]].concat()];
    let history = [created(b't', TOPIC_ID, 1), created(b'w', [9; 16], 1), removal].concat();
    one.metadata(&history[..4]);
    other.metadata(&history);
    let (imported, said) = import(&[&one, &other], &["--topic=t"]);
    assert!(imported.is_some() && said == "Imported t. Partitions: 1, records: 1.\n", "{said}");
    let (imported, said) = import(&[&one, &one], &["--topic=t"]);
    assert!(imported.is_some() && said.contains("only 1 of the 2 replicas of t-0"), "{said}");

    // The topic has grown, and a topic has all its partitions on other brokers.
    let later = [history, created(b't', TOPIC_ID, 2).split_off(2), created(b'v', [8; 16], 1)];
    other.metadata(&later.concat());
    let (imported, said) = import(&[&one, &other], &[]);
    assert!(imported.is_none() && said.contains("3 of 3 topics were not imported"), "{said}");
    assert!(said.contains("t-1 is missing") && said.contains("v-0 is missing"), "{said}");

    other.write(&format!("__cluster_metadata-0/{SEGMENT}"), [1; 100]);
    let (imported, said) = import(&[&other], &["--topic=t"]);
    assert!(imported.is_some() && said.contains("is corrupt or incomplete; ignoring"), "{said}");
    other.partition("t-1.0123abcd-future", "a0");
    let (imported, said) = import(&[&other], &["--topic=t"]);
    assert!(imported.is_none() && said.contains("t-1 is missing (") && said.contains("-future"));
    fs::create_dir(other.0.path().join("t-1")).expect("our own folder");
    let (imported, said) = import(&[&other], &["--topic=t"]);
    assert!(imported.is_some() && said.contains("Partitions: 2, records: 1."), "{said}");
}

#[test]
#[ignore = "needs Java and Maven"]
fn an_import_reads_the_metadata_and_the_replicas_that_apache_kafka_wrote() {
    let snapshots = ("metadata.log.max.record.bytes.between.snapshots".into(), "512".into());
    let options = kafka::Options { settings: vec![snapshots], ..kafka::Options::default() };
    let mut kafka = Kafka::start(options).expect("Apache Kafka starts");
    let produce = |kafka: &Kafka, partition: &str| {
        let server = format!("--bootstrap-server={}", kafka.address());
        let output = run(&["produce", "--topic=t", "--partition", partition, &server], "a\n");
        assert!(output.status.success(), "{output:?}");
    };
    let mut link = Connection::open(kafka.address()).expect("it answers");
    ["t", "gone"].iter().try_for_each(|name| link.create_topic(name, 2)).expect("two topics");
    produce(&kafka, "0");
    kafka.stop();
    let stale = fresh_folder("stale");
    let mut copy = std::process::Command::new("cp");
    let copied = copy.arg("-aT").arg(kafka.data_dir()).arg(stale.path()).status();
    assert!(copied.expect("cp runs").success());
    fs::remove_dir_all(stale.path().join("gone-0")).expect("our own copy");
    fs::remove_dir_all(stale.path().join("gone-1")).expect("our own copy");

    kafka.restart().expect("Apache Kafka starts again");
    produce(&kafka, "0");
    let mut admin = Admin::connect(ClientConfig::new(kafka.address().to_string())).expect("up");
    assert!(admin.delete_topics(&["gone"]).expect("it answers")[0].is_ok());
    admin.create_partitions("t", 3).expect("a third partition");
    eventually("the partition exists", || kafka.data_dir().join("t-2").exists().then_some(()));
    kafka.stop();
    let names = fs::read_dir(kafka.data_dir().join("__cluster_metadata-0")).expect("its metadata");
    let mut names = names.flatten().map(|it| it.file_name().to_string_lossy().into_owned());
    assert!(names.any(|it| it.ends_with("1.checkpoint") || it.ends_with("2.checkpoint")));

    let import = || {
        let data = fresh_folder("new");
        let dirs =
            [stale.path(), &kafka.data_dir(), data.path()].map(|it| it.display().to_string());
        let output = run(&["log", "import", &dirs[0], &dirs[1], "--data-dir", &dirs[2]], "");
        (output.status.success(), String::from_utf8(output.stderr).expect("text"))
    };
    let (is_done, said) = import();
    assert!(is_done && said.ends_with("Imported t. Partitions: 3, records: 2.\n"), "{said}");
    assert!(!said.contains("millrace:"), "no warning: {said}");
    fs::remove_dir_all(kafka.data_dir().join("t-2")).expect("our own folder");
    let (is_done, said) = import();
    assert!(!is_done && said.contains("partition t-2 is missing"), "{said}");
}

const KEEPS_ALL: &str = "cleanup.policy=delete retention.bytes=-1 retention.ms=-1";

/// Imports a topic. Returns its own settings as the new node describes them, and standard error.
fn imported_settings(sources: &[&Path], topic: &str, flags: &[&str]) -> (String, String) {
    let data = fresh_folder("new");
    let to = format!("--data-dir={}", data.path().display());
    let from: Vec<_> = sources.iter().map(|it| it.to_str().expect("our name")).collect();
    let output = run(&[&["log", "import", &to, "--topic", topic], &from[..], flags].concat(), "");
    assert!(output.status.success(), "{output:?}");
    let options = Options { data_dir: Some(data.path().into()), ..Options::default() };
    let broker = Broker::start(options.with_shards(1));
    let mut admin = Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it answers");
    let all = admin.describe_configs(&Resource::Topic(topic.into()), None).expect("its settings");
    let own = all.into_iter().filter(|it| it.source == ConfigSource::DynamicTopicConfig);
    let mut own: Vec<_> = own.map(|it| it.name + "=" + &it.value.unwrap_or_default()).collect();
    own.sort();
    (own.join(" "), String::from_utf8(output.stderr).expect("text"))
}

/// The metadata record of a setting of a topic (2) or a broker (4).
fn setting(kind: u8, resource: &str, name: &str, value: &str) -> Vec<u8> {
    let string = |it: &str| [&[u8::try_from(it.len() + 1).expect("short")], it.as_bytes()].concat();
    [vec![1, 4, 0, kind], string(resource), string(name), string(value), vec![0]].concat()
}

#[test]
fn an_import_keeps_settings_unless_they_may_delete_what_kafka_kept() {
    let (kafka, other) = (KafkaDir::new("a1", 1), KafkaDir::new("a1", 1));
    let mut records = created(b't', TOPIC_ID, 1);
    records.extend([
        setting(2, "t", "retention.ms", "5000"),
        setting(2, "t", "segment.bytes", "14"),
        setting(2, "t", "vendor\x1b.token", "hunter2"),
        setting(4, "", "log.retention.bytes", "1"),
        setting(4, "2", "log.retention.bytes", "-1"),
    ]);
    kafka.metadata(&records);
    let import = || imported_settings(&[kafka.0.path(), other.0.path()], "t", &[]);
    let (settings, said) = import();
    assert!(settings.ends_with("bytes=-1 retention.ms=5000 segment.bytes=1048576"), "{settings}");
    assert!(said.contains("=14 becomes 1048576") && said.contains(".token is not imported"));
    assert!(!said.contains("hunter2") && !said.contains('\x1b'), "{said}");

    let assert_keeps_all = |why: &str| {
        let (settings, said) = import();
        assert_eq!(settings, format!("{KEEPS_ALL} segment.bytes=1048576"));
        assert!(said.contains(&format!("retention.ms=5000 is not imported, because {why}")));
    };
    other.write("cleaner-offset-checkpoint", "0\n1\nt 0 1\n");
    assert_keeps_all("Kafka may have compacted");
    // A name that claims to be 4 GiB long.
    records.push(vec![1, 4, 0, 2, 0xff, 0xff, 0xff, 0xff, 0x0f]);
    other.metadata(&records);
    assert_keeps_all("an unreadable copy");
}

/// A stopped Kafka with settings in a snapshot, and later changes in the log only.
fn kafka_with_settings() -> Kafka {
    const SNAPSHOTS: &str = "metadata.log.max.record.bytes.between.snapshots";
    let settings = vec![(SNAPSHOTS.into(), "1".into())];
    let mut kafka = Kafka::start(kafka::Options { settings, ..Default::default() }).expect("Kafka");
    let mut link = Connection::open(kafka.address()).expect("it answers");
    let own = [("cleanup.policy", "compact"), ("segment.ms", "7000"), ("flush.messages", "9")];
    ["again", "table"].iter().try_for_each(|it| link.create_topic_with(it, 1, &own)).expect("made");
    eventually("a snapshot has the topics", || {
        let snapshot = fs::read(newest_metadata(&kafka, "checkpoint")?).ok()?;
        String::from_utf8_lossy(&snapshot).contains("\x06table").then_some(())
    });
    kafka.stop();
    let file = kafka.data_dir().with_file_name("server.properties");
    let properties = fs::read_to_string(&file).expect("its settings");
    fs::write(file, properties.replace(SNAPSHOTS, "#")).expect("our own folder");
    kafka.restart().expect("Apache Kafka starts again");

    let mut admin = Admin::connect(ClientConfig::new(kafka.address().to_string())).expect("up");
    let set = |name: &str, value: &str| AlterOp::Set(name.into(), value.into());
    let changes = [AlterOp::Delete("segment.ms".into()), set("retention.ms", "8000")];
    admin.alter_configs(&Resource::Topic("table".into()), &changes).expect("changed");
    admin.alter_configs(&Resource::AllBrokers, &[set("log.retention.ms", "9000")]).expect("set");
    let mut link = Connection::open(kafka.address()).expect("it answers");
    link.delete_topic("again").and_then(|()| link.create_topic("again", 2)).expect("recreated");
    eventually("the partition exists", || kafka.data_dir().join("again-1").exists().then_some(()));
    kafka.stop();
    kafka
}

fn newest_metadata(kafka: &Kafka, extension: &str) -> Option<PathBuf> {
    let files = fs::read_dir(kafka.data_dir().join("__cluster_metadata-0")).ok()?.flatten();
    files.map(|it| it.path()).filter(|it| it.extension().is_some_and(|it| it == extension)).max()
}

#[test]
#[ignore = "needs Java and Maven"]
fn an_import_keeps_the_settings_that_apache_kafka_wrote() {
    let kafka = kafka_with_settings();
    let import = |topic, flags| imported_settings(&[&kafka.data_dir()], topic, flags);
    let (settings, said) = import("table", &[]);
    assert_eq!(settings, "cleanup.policy=compact retention.bytes=-1 retention.ms=8000");
    assert!(said.contains("flush.messages is not imported"), "{said}");
    assert!(said.contains("keeps cleanup.policy=compact retention.ms=8000"), "{said}");
    assert_eq!(
        import("again", &[]).0,
        "cleanup.policy=delete retention.bytes=-1 retention.ms=9000"
    );
    assert_eq!(import("again", &["--topic-config=retention.ms=-1"]).0, KEEPS_ALL);

    for (extension, value) in [("checkpoint", b"\x057000"), ("log", b"\x058000")] {
        let file = newest_metadata(&kafka, extension).expect("a file");
        let whole = fs::read(&file).expect("our own folder");
        let at = whole.windows(5).position(|it| it == value).expect("the value is stored") + 1;
        let mut flipped = whole.clone();
        flipped[at] ^= 1;
        for corrupt in [&flipped[..], &whole[..at]] {
            fs::write(&file, corrupt).expect("our own folder");
            let (settings, said) = import("table", &[]);
            assert_eq!(settings, KEEPS_ALL);
            assert!(said.contains("is corrupt") && said.contains("settings are not"), "{said}");
        }
        fs::write(&file, whole).expect("our own folder");
    }
}
