//! Runs the commands of `millrace mirror`, and compares two clusters with librdkafka.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};

use rdkafka::{
    Message, Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    error::KafkaError,
    message::{BorrowedMessage, Headers, Timestamp},
};
use tempfile::NamedTempFile;

use crate::{
    broker::{binary, millrace},
    cluster::eventually,
    cluster_records::librdkafka,
    kernel::{self, Signal},
    speed::TIMEOUT,
    transactions::Isolation,
    transcript::tail,
};

/// The arguments that all commands of one migration share.
#[derive(Clone, Debug)]
pub struct Mirror {
    arguments: Vec<String>,
}

impl Mirror {
    /// A migration between these bootstrap servers.
    #[must_use]
    pub fn new(from: &str, to: &str) -> Self {
        Self { arguments: Vec::new() }.with(&["--from", from, "--to", to])
    }

    /// The same with more arguments for every command.
    #[must_use]
    pub fn with(mut self, arguments: &[&str]) -> Self {
        self.arguments.extend(arguments.iter().map(|it| (*it).to_owned()));
        self
    }

    /// Starts a command such as `["run", "--rate", "1MB"]`.
    #[must_use]
    pub fn spawn(&self, command: &[&str]) -> Process {
        Process::spawn(millrace(binary()).arg("mirror").args(command).args(&self.arguments))
    }

    /// Runs a command that must succeed, and returns all its output.
    pub fn succeeds(&self, command: &[&str]) -> String {
        self.exits_with(0, command)
    }

    /// Runs a command that must exit with 1, and returns all its output.
    pub fn fails(&self, command: &[&str]) -> String {
        self.exits_with(1, command)
    }

    fn exits_with(&self, code: i32, command: &[&str]) -> String {
        let mut process = self.spawn(command);
        assert_eq!(process.wait().code(), Some(code), "mirror {command:?}");
        process.log()
    }
}

/// A process that is killed when it is dropped. A test that panics prints the end of its output.
#[derive(Debug)]
pub struct Process {
    child: Child,
    log: NamedTempFile,
}

impl Process {
    /// Starts any program.
    pub fn spawn(command: &mut Command) -> Self {
        let log = NamedTempFile::new().expect("a temporary file");
        let open = || File::options().append(true).open(log.path()).expect("our own file");
        kernel::end_with_parent(command.stdin(Stdio::null()).stdout(open()).stderr(open()));
        Self { child: command.spawn().expect("the program starts"), log }
    }

    /// Its process ID.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Its standard output and standard error so far.
    #[must_use]
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.log.path()).expect("our own file")).into_owned()
    }

    /// Whether it still runs.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("our own child").is_none()
    }

    /// Returns as soon as it has printed `text`. Panics if it ends without that.
    pub fn wait_for(&mut self, text: &str) {
        let start = Instant::now();
        loop {
            let may_print = self.is_running() && start.elapsed() < TIMEOUT;
            if self.log().contains(text) {
                return;
            }
            assert!(may_print, "the process did not print {text:?}");
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Waits until it has ended.
    pub fn wait(&mut self) -> ExitStatus {
        eventually("the process ends", || self.child.try_wait().expect("our own child"))
    }

    /// Sends SIGTERM, and waits until it has ended.
    pub fn stop(&mut self) -> ExitStatus {
        assert!(self.is_running() && kernel::signal(self.pid(), Signal::Terminate), "it runs");
        self.wait()
    }

    /// Ends it with SIGKILL, if it runs.
    pub fn kill(&mut self) {
        let _may_have_ended = self.child.kill();
        self.child.wait().expect("our own child");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if thread::panicking() {
            eprintln!("process {}:\n{}", self.pid(), tail(&self.log()));
        }
    }
}

/// All that a consumer sees of a record. Bytes are escaped as ASCII.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Its timestamp, with the type.
    pub timestamp: Timestamp,
    /// Its key.
    pub key: Option<String>,
    /// Its value.
    pub value: Option<String>,
    /// Its headers, in order.
    pub headers: Vec<(String, Option<String>)>,
}

impl From<&BorrowedMessage<'_>> for Record {
    fn from(message: &BorrowedMessage<'_>) -> Self {
        let text = |bytes: Option<&[u8]>| bytes.map(|it| it.escape_ascii().to_string());
        let headers = message.headers().into_iter().flat_map(Headers::iter);
        Self {
            partition: message.partition(),
            offset: message.offset(),
            timestamp: message.timestamp(),
            key: text(message.key()),
            value: text(message.payload()),
            headers: headers.map(|it| (it.key.to_owned(), text(it.value))).collect(),
        }
    }
}

/// All records of a topic, by partition and offset.
#[must_use]
pub fn read_topic(bootstrap: &str, topic: &str, isolation: Isolation) -> Vec<Record> {
    let mut config = librdkafka(bootstrap);
    config.set("isolation.level", isolation.name()).set("auto.offset.reset", "earliest");
    config.set("group.id", "unused").set("enable.auto.commit", "false");
    config.set("enable.partition.eof", "true").set("check.crcs", "true");
    config.set("fetch.wait.max.ms", "10").set("fetch.error.backoff.ms", "20");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    let mut unread: BTreeSet<i32> = eventually(&format!("topic {topic} exists"), || {
        let metadata = consumer.fetch_metadata(Some(topic), TIMEOUT).ok()?;
        let partitions = metadata.topics().first()?.partitions();
        (!partitions.is_empty()).then(|| partitions.iter().map(|it| it.id()).collect())
    });
    let mut list = TopicPartitionList::new();
    for partition in &unread {
        list.add_partition_offset(topic, *partition, Offset::Beginning).expect("a valid offset");
    }
    consumer.assign(&list).expect("an assignment");
    let (mut records, mut progress) = (Vec::new(), Instant::now());
    while !unread.is_empty() {
        match consumer.poll(TIMEOUT).expect("the end of each partition comes") {
            Ok(message) => {
                records.push(Record::from(&message));
                progress = Instant::now();
            }
            Err(KafkaError::PartitionEOF(partition)) => drop(unread.remove(&partition)),
            Err(error) => assert!(progress.elapsed() < TIMEOUT, "{topic}: {error}"),
        }
    }
    records.sort_by_key(|record| record.partition);
    records
}

/// The records that a complete compaction would leave.
#[must_use]
pub fn last_values(records: Vec<Record>) -> Vec<Record> {
    let mut last = BTreeMap::new();
    for record in records {
        last.insert((record.partition, record.key.clone()), record);
    }
    last.into_values().filter(|record| record.value.is_some()).collect()
}

/// Panics with the first difference between two lists.
pub fn assert_same<T: PartialEq + std::fmt::Debug>(what: &str, found: &[T], expected: &[T]) {
    let same = found.iter().zip(expected).take_while(|(a, b)| a == b).count();
    let (count, wanted) = (found.len(), expected.len());
    assert_eq!(found.get(same), expected.get(same), "{what}: item {same} of {count} and {wanted}");
}

/// Checks that both clusters serve the same records of a topic in both isolation levels. Returns
/// the number of records with `read_committed` and with `read_uncommitted`.
pub fn assert_equal(from: &str, to: &str, topic: &str) -> [usize; 2] {
    Isolation::BOTH.map(|isolation| {
        let [source, copy] = [from, to].map(|side| read_topic(side, topic, isolation));
        assert_same(&format!("{topic} with {}", isolation.name()), &copy, &source);
        source.len()
    })
}

/// Checks that each key of a compacted topic has the same last committed record in both clusters.
/// Returns the number of keys.
pub fn assert_equal_last_values(from: &str, to: &str, topic: &str) -> usize {
    let [source, copy] =
        [from, to].map(|side| last_values(read_topic(side, topic, Isolation::Committed)));
    assert_same(&format!("the last values of {topic}"), &copy, &source);
    source.len()
}
