//! `millrace log` on the files of real brokers, running and dead, and what a broker does about rot.

use std::{
    fs,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    command::{CONSUME_TIMEOUT, done, failed, run},
    kernel::Signal,
    speed::TIMEOUT,
    wire::Connection,
};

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
