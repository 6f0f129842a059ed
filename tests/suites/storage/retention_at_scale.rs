//! Retention empties 10,000 partitions that have aged together, and appends go on meanwhile: also
//! those that need a new file, of the same threads that remove the old ones.

use std::{
    fs,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{self, Broker, Options},
    wire::Connection,
};

const PARTITIONS: i32 = 10_000;
const FIRST_SEGMENT: &str = "00000000000000000000.log";
const MIN_TIMEOUT: Duration = Duration::from_mins(10);
/// Two do not fit into a segment.
const VALUE_BYTES: usize = 600_000;

#[test]
#[ignore = "long: takes minutes and more than 10,000 descriptors"]
fn appends_go_on_while_all_partitions_are_emptied() {
    let options = Options::default()
        .with_shards(1)
        .with("log.retention.ms", "-1")
        .with("log.retention.check.interval.ms", "5000")
        .with("log.segment.delete.delay.ms", "100");
    let broker = Broker::start(options);
    let mut link = Connection::open(broker.address()).expect("it answers");
    let aged = || (0..PARTITIONS).map(|number| (format!("aged{}", number / 500), number % 500));
    let created = Instant::now();
    for (topic, partition) in aged() {
        if partition == 0 {
            link.create_topic(&topic, 500).expect("made");
        }
        link.produce(&topic, partition, b"of 1970").expect("taken");
    }
    // Both phases wait for the disk. Emptying a partition takes about four times as long as this.
    let timeout = MIN_TIMEOUT.max(6 * created.elapsed());
    for (topic, _) in aged().filter(|(_, partition)| *partition == 0) {
        let mut alter = broker::millrace(broker::binary());
        alter.args(["configs", "alter", "--bootstrap-server", &broker.bootstrap()]);
        alter.args(["--topic", &topic, "--add-config", "retention.ms=1000"]);
        assert!(alter.output().expect("it runs").status.success());
    }
    link.create_topic_with("busy", 1, &[("segment.bytes", "1048576"), ("retention.ms", "1000")])
        .expect("made");
    let mut spread = aged().cycle().step_by(7);
    let (started, mut waits) = (Instant::now(), Vec::new());
    for (topic, partition) in aged() {
        let dir = broker.data_dir().join(format!("{topic}-{partition}"));
        let files = || fs::read_dir(&dir).expect("there").flatten();
        while files().any(|file| file.file_name().to_string_lossy().starts_with(FIRST_SEGMENT)) {
            assert!(started.elapsed() < timeout, "{} keeps its segment", dir.display());
            let sent = Instant::now();
            link.produce("busy", 0, &vec![1; VALUE_BYTES]).expect("taken");
            for (topic, partition) in spread.by_ref().take(10) {
                link.produce(&topic, partition, b"meanwhile").expect("taken");
            }
            waits.push(sent.elapsed());
            std::thread::sleep(Duration::from_millis(100));
        }
        assert!(link.start_offset(&topic, partition).expect("served") > 0);
    }
    waits.sort_unstable();
    let (took, median, longest) =
        (started.elapsed(), waits[waits.len() / 2], waits[waits.len() - 1]);
    println!(
        "{} times 11 appends in {took:?}: median {median:?}, longest {longest:?}",
        waits.len()
    );
    assert!(longest < took / 20, "an append has waited for a good part of the work");
}
