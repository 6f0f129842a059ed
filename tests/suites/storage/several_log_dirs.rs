//! Several directories in `log.dirs`: partitions are spread over them and found again whatever the
//! order of the directories and the number of shards; a node keeps its identity.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::{admin::Admin, config::ClientConfig as OurConfig};

use millrace_tests::{
    broker::{self, Broker, Options},
    kernel::{Confinement, Signal},
    port::free_port,
    speed::TIMEOUT,
    wire::Connection,
};
use rdkafka::{
    Message, Offset, TopicPartitionList,
    config::ClientConfig,
    consumer::{BaseConsumer, Consumer},
    producer::{BaseProducer, BaseRecord, Producer},
};

const TOPIC: &str = "spread";
const PARTITIONS: i32 = 12;
const RECORDS: i32 = 20;
const KAFKA_STORAGE_ERROR: i16 = 56;

/// Three directories of one node, which a broker is started over in any order.
struct Node {
    folder: tempfile::TempDir,
}

impl Node {
    fn new() -> Self {
        Self { folder: broker::fresh_folder("dirs") }
    }

    fn dir(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn dirs(&self, names: &[&str]) -> String {
        let paths = names.iter().map(|name| self.dir(name).display().to_string());
        paths.collect::<Vec<_>>().join(",")
    }

    fn options(&self, names: &[&str], shards: usize) -> Options {
        let mut dirs = names.iter().map(|name| self.dir(name));
        let data_dir = dirs.next();
        let options = Options { data_dir, more_data_dirs: dirs.collect(), ..Options::default() };
        options.with_shards(shards)
    }

    fn start(&self, names: &[&str], shards: usize) -> Broker {
        Broker::start(self.options(names, shards))
    }

    /// A start that is to fail, and the one line that says why.
    fn refused(&self, names: &[&str], settings: &[&str]) -> String {
        let dirs = self.dirs(names);
        let listen = format!("127.0.0.1:{}", free_port());
        let mut arguments = vec!["--data-dir", &dirs, "--listen", &listen, "--shards", "1"];
        settings.iter().for_each(|setting| arguments.extend(["--set", setting]));
        let failed =
            broker::serve_until_exit(broker::binary(), &arguments, &Confinement::default());
        assert_ne!(failed.code, Some(0), "{}", failed.stderr);
        assert_eq!(failed.stderr.trim_end().lines().count(), 1, "{}", failed.stderr);
        failed.stderr
    }

    /// What names the node in a directory.
    fn identity(&self, name: &str) -> String {
        fs::read_to_string(self.dir(name).join("millrace.meta")).expect("the directory is marked")
    }
}

/// The partitions in a directory, ascending.
fn listed(dir: &Path) -> Vec<i32> {
    let entries = fs::read_dir(dir).expect("readable").map(|entry| entry.expect("readable"));
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let number = |name: String| name.strip_prefix("spread-")?.parse().ok();
    let mut listed: Vec<i32> = names.filter_map(number).collect();
    listed.sort_unstable();
    listed
}

fn partitions_in(dir: &Path) -> usize {
    listed(dir).len()
}

/// Which partitions do not take a record, all for want of their storage.
fn unserved(broker: &Broker) -> Vec<i32> {
    let mut link = Connection::open(broker.address()).expect("it answers");
    let mut fails = |partition: &i32| match link.produce(TOPIC, *partition, b"more") {
        Ok(_) => false,
        Err(error) if error.to_string() == format!("error {KAFKA_STORAGE_ERROR}") => true,
        Err(error) => panic!("{partition}: {error}"),
    };
    (0..PARTITIONS).filter(|partition| fails(partition)).collect()
}

fn value(partition: i32, place: i32) -> String {
    format!("partition {partition}, record {place}")
}

fn produce_all(broker: &Broker) {
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.create_topic(TOPIC, PARTITIONS).expect("made");
    let mut config = ClientConfig::new();
    let producer: BaseProducer = config
        .set("bootstrap.servers", broker.bootstrap())
        .set("acks", "all")
        .set("enable.idempotence", "true")
        .create()
        .expect("a producer");
    for place in 0..RECORDS {
        for partition in 0..PARTITIONS {
            let value = value(partition, place);
            let record = BaseRecord::<(), _>::to(TOPIC).partition(partition).payload(&value);
            producer.send(record).expect("room in the queue");
        }
    }
    producer.flush(TIMEOUT).expect("all is acknowledged");
}

/// Reads every partition from its start and sees all records, in order, and no others.
fn read_all(broker: &Broker) {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", broker.bootstrap()).set("group.id", "reader");
    config.set("enable.auto.commit", "false");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    let mut list = TopicPartitionList::new();
    for partition in 0..PARTITIONS {
        list.add_partition_offset(TOPIC, partition, Offset::Beginning).expect("a valid offset");
    }
    consumer.assign(&list).expect("assign without a group");
    let mut next = vec![0; usize::try_from(PARTITIONS).expect("small")];
    for at in 0..PARTITIONS * RECORDS {
        let message = consumer.poll(TIMEOUT).unwrap_or_else(|| panic!("only {at} came"));
        let message = message.expect("no error");
        let next = &mut next[usize::try_from(message.partition()).expect("small")];
        let expected = value(message.partition(), *next);
        assert_eq!(message.payload(), Some(expected.as_bytes()));
        *next += 1;
    }
    assert!(next.iter().all(|next| *next == RECORDS), "{next:?}");
}

#[test]
fn partitions_are_spread_and_found_in_any_order() {
    let node = Node::new();
    let mut broker = node.start(&["a", "b", "c"], 2);
    produce_all(&broker);
    let spread = ["a", "b", "c"].map(|name| partitions_in(&node.dir(name)));
    assert_eq!(spread, [4; 3], "each directory has its share");
    let identities = ["a", "b", "c"].map(|name| node.identity(name));
    assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
    for (names, shards) in [(["a", "c", "b"], 1), (["a", "b", "c"], 4), (["a", "c", "b"], 2)] {
        let mut broker = node.start(&names, shards);
        read_all(&broker);
        assert_eq!(["a", "b", "c"].map(|name| partitions_in(&node.dir(name))), spread);
        assert_eq!(["a", "b", "c"].map(|name| node.identity(name)), identities);
        // Every other start follows a kill.
        if shards == 1 {
            broker.kill();
        } else {
            assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
        }
    }
}

#[test]
fn what_cannot_be_right_stops_the_start_with_one_line() {
    let node = Node::new();
    let mut broker = node.start(&["a", "b", "c"], 1);
    produce_all(&broker);
    assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
    let line = node.refused(&["b", "a", "c"], &[]);
    assert!(line.contains("first in log.dirs"), "{line}");
    let line = node.refused(&["a", "b", "c"], &["node.id=77"]);
    assert!(line.contains("node.id is 77") && line.contains("belongs to node"), "{line}");
    let line = node.refused(&["a", "b", "c/../b"], &[]);
    assert!(line.contains("are the same directory"), "{line}");
    std::os::unix::fs::symlink(node.dir("b"), node.dir("link")).expect("made");
    let line = node.refused(&["a", "b", "link"], &[]);
    assert!(line.contains("/b and ") && line.contains("/link are the same"), "{line}");
    fs::rename(node.dir("c"), node.dir("away")).expect("moved");
    // The second start finds the empty directory that stands in its place.
    for _ in 0..2 {
        let line = node.refused(&["a", "b", "c"], &[]);
        assert!(line.contains("4 partition(s)") && line.contains("/c is new"), "{line}");
    }
    fs::remove_dir_all(node.dir("c")).expect("what the refused start made");
    fs::rename(node.dir("away"), node.dir("c")).expect("moved back");
    fs::rename(node.dir("a"), node.dir("away")).expect("moved");
    let line = node.refused(&["a", "b", "c"], &[]);
    assert!(line.contains("no metadata log in"), "{line}");
    fs::remove_dir_all(node.dir("a")).expect("what the refused start made");
    fs::rename(node.dir("away"), node.dir("a")).expect("moved back");
    read_all(&node.start(&["a", "b", "c", "one-more"], 1));
}

/// What was in a directory taken out of `log.dirs` began anew, empty, without a word.
#[test]
fn partitions_of_a_directory_that_is_gone_wait_for_it_or_for_leave_to_begin_anew() {
    let node = Node::new();
    let mut broker = node.start(&["a", "b", "c"], 2);
    produce_all(&broker);
    assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
    let gone = listed(&node.dir("c"));
    for shards in [2, 1] {
        let mut broker = node.start(&["a", "b"], shards);
        assert_eq!(unserved(&broker), gone);
        let log = broker.log();
        let line = log.lines().find(|line| line.contains("millrace.forgotten.directory.ids="));
        assert!(line.is_some_and(|line| line.contains("/c is missing from log.dirs")), "{log}");
        assert!(broker.stop(Signal::Terminate).0.success(), "{log}");
        let left = [listed(&node.dir("a")), listed(&node.dir("b"))].concat();
        assert!(left.len() == 8 && !gone.iter().any(|lost| left.contains(lost)), "{left:?}");
    }
    // A copy to another disk that was cut short; it passed for the partition.
    let name = |partition: &i32| format!("{TOPIC}-{partition}");
    for partition in &gone {
        let log = |dir: &str| node.dir(dir).join(name(partition)).join("00000000000000000000.log");
        fs::create_dir(node.dir("b").join(name(partition))).expect("made");
        fs::copy(log("c"), log("b")).expect("copied");
    }
    for _ in 0..2 {
        let mut broker = node.start(&["a", "b"], 2);
        assert_eq!(unserved(&broker), gone);
        assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
    }
    for partition in &gone {
        fs::remove_dir_all(node.dir("b").join(name(partition))).expect("removed");
    }
    let mut broker = node.start(&["a", "b", "c"], 2);
    let mut link = Connection::open(broker.address()).expect("it answers");
    for partition in &gone {
        let end = link.end_offset(TOPIC, *partition).expect("served");
        assert_eq!(end, i64::from(RECORDS), "as it was");
    }
    assert_eq!(unserved(&broker), [0; 0]);
    assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
    let identity = node.identity("c");
    let id = identity.lines().find_map(|line| line.strip_prefix("directory.id=")).expect("there");
    let options = node.options(&["a", "b"], 2).with("millrace.forgotten.directory.ids", id);
    let mut broker = Broker::start(options);
    assert_eq!(unserved(&broker), [0; 0]);
    assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
    assert_eq!(listed(&node.dir("a")).len() + listed(&node.dir("b")).len(), 12);
    // With two of some partitions, nobody can say which is the right one.
    let broker = node.start(&["a", "b", "c"], 1);
    assert_eq!(unserved(&broker), gone);
    assert!(broker.log().contains("move the older copy"), "{}", broker.log());
}

/// Each writer goes on until more records than this have been acknowledged.
const LEAST_APPENDS: usize = 100;

/// Appends records to one partition until told to stop, over kills of the broker. Returns those
/// that were acknowledged, with their offsets.
fn append_on(address: SocketAddr, partition: i32, stops: &AtomicBool) -> Vec<(i64, String)> {
    let (mut link, mut kept) = (None, Vec::new());
    let mut stopped = None;
    for place in RECORDS.. {
        if stops.load(Ordering::Relaxed) {
            let is_late = stopped.get_or_insert_with(Instant::now).elapsed() > TIMEOUT;
            if kept.len() > LEAST_APPENDS || is_late {
                break;
            }
        }
        if link.is_none() {
            link = Connection::open(address).ok();
        }
        let value = value(partition, place);
        match link.as_mut().map(|link| link.produce(TOPIC, partition, value.as_bytes())) {
            Some(Ok(offset)) => kept.push((offset, value)),
            _ => {
                link = None;
                thread::sleep(Duration::from_millis(5));
            }
        }
    }
    kept
}

/// Has all partitions moved to a directory; returns whether the broker lived to take it all in.
fn move_all(broker: &Broker, to: &Path) -> bool {
    let Ok(mut admin) = Admin::connect(OurConfig::new(broker.bootstrap())) else { return false };
    let path = to.display().to_string();
    (0..PARTITIONS).all(|partition| admin.move_log(TOPIC, partition, &path).is_ok())
}

/// The values of a partition, by offset, read to its end.
fn stored(broker: &Broker, partition: i32) -> Vec<(i64, String)> {
    let mut link = Connection::open(broker.address()).expect("it answers");
    let end = link.end_offset(TOPIC, partition).expect("served");
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", broker.bootstrap()).set("group.id", "reader");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    let mut list = TopicPartitionList::new();
    list.add_partition_offset(TOPIC, partition, Offset::Beginning).expect("a valid offset");
    consumer.assign(&list).expect("assign without a group");
    let read = (0..end).map(|offset| {
        let message = consumer.poll(TIMEOUT).unwrap_or_else(|| panic!("only {offset} came"));
        let message = message.expect("no error");
        assert_eq!(message.offset(), offset, "partition {partition}");
        let value = String::from_utf8_lossy(message.payload().expect("a value")).into_owned();
        (offset, value)
    });
    read.collect()
}

/// Each kill comes at another moment of the moves, and the next ones begin with what it has left.
#[test]
fn partitions_move_under_load_and_through_kills() {
    let node = Node::new();
    let mut broker = node.start(&["a", "b"], 2);
    produce_all(&broker);
    let (address, stops) = (broker.address(), AtomicBool::new(false));
    let acknowledged = thread::scope(|scope| {
        let writers = [0, 1, 2, 3].map(|partition| {
            let stops = &stops;
            scope.spawn(move || append_on(address, partition, stops))
        });
        for round in 0..10 {
            let _may_be_cut_short = move_all(&broker, &node.dir(["a", "b"][round % 2]));
            thread::sleep(Duration::from_millis(23 * round as u64));
            broker.kill();
            broker.restart();
        }
        assert!(move_all(&broker, &node.dir("b")), "{}", broker.log());
        let began = Instant::now();
        while partitions_in(&node.dir("a")) > 0 {
            assert!(began.elapsed() < TIMEOUT, "{}", broker.log());
            thread::sleep(Duration::from_millis(10));
        }
        stops.store(true, Ordering::Relaxed);
        writers.map(|writer| writer.join().expect("it wrote"))
    });
    assert_eq!(partitions_in(&node.dir("b")), 12, "{}", broker.log());
    for (partition, acknowledged) in (0..).zip(acknowledged) {
        assert!(acknowledged.len() > LEAST_APPENDS, "{} records", acknowledged.len());
        let stored = stored(&broker, partition);
        for (offset, value) in acknowledged {
            let found = usize::try_from(offset).ok().and_then(|at| stored.get(at));
            assert_eq!(found, Some(&(offset, value)), "partition {partition}");
        }
    }
    assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
}
