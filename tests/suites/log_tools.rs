//! `millrace log` on the files of real brokers, running and dead, and what a broker does about rot.

use std::{
    fs,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{Broker, Options},
    command::{PATIENCE, failed, run},
    kernel::Signal,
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
    broker.stop(Signal::Terminate);
    let path = broker.data_dir().join(FIRST);
    let mut bytes = fs::read(&path).expect("there");
    bytes[450_000] ^= 0x11;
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
    assert!(failed(&["log", "verify", "/proc/sys"], "").contains("no log is there"));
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
        assert!(begun.elapsed() < Duration::from_secs(30), "{}", broker.log());
        thread::sleep(Duration::from_millis(20));
    }
    let consume =
        ["consume", "--topic=t", "--from-beginning", "--bootstrap-server", &broker.bootstrap()];
    let read =
        run(&[&consume[..], &PATIENCE, &["--consumer-property=check.crcs=false"]].concat(), "");
    assert_eq!(read.stdout.len(), 4 * 100_001, "{}", String::from_utf8_lossy(&read.stderr));
}
