//! Everything that the cluster has told its clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use millrace_tests::install::Outcome;

/// A record at its place in the topic. Its value is `PRODUCER:NUMBER`, and each producer counts
/// from 0 in each partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Placed {
    pub partition: i32,
    /// Negative if the client does not know it.
    pub offset: i64,
    pub value: String,
}

/// An offset for each group and partition.
pub(crate) type Commits = BTreeMap<(String, i32), i64>;

/// What the clients know.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// The records that producers got an acknowledgement for.
    pub acknowledged: Vec<Placed>,
    /// The records that consumers have read.
    pub read: BTreeSet<Placed>,
    /// The highest offset that each producer has got in each partition.
    pub produced: BTreeMap<(String, i32), i64>,
    /// When each producer last got an acknowledgement in each partition.
    last_write: BTreeMap<(String, i32), Instant>,
    /// The longest time between two of these acknowledgements, since this was last reset.
    pub longest_pause: Duration,
    /// The highest acknowledged commits.
    pub committed: Commits,
    /// The commits from before a node was cut off, until that node knows the current leaders.
    pub committed_before_isolation: Option<Commits>,
    /// How many times committed offsets were read back and checked.
    pub commit_checks: usize,
    /// Errors that a correct cluster does not cause.
    pub failures: Vec<String>,
}

impl History {
    /// Notes an acknowledgement.
    pub(crate) fn acknowledge(&mut self, record: Placed) {
        let producer = record.value.split(':').next().unwrap_or_default().to_owned();
        let now = Instant::now();
        if let Some(last) = self.last_write.insert((producer.clone(), record.partition), now) {
            self.longest_pause = self.longest_pause.max(now - last);
        }
        let highest = self.produced.entry((producer, record.partition)).or_insert(-1);
        *highest = record.offset.max(*highest);
        self.acknowledged.push(record);
    }

    /// Notes an acknowledged commit.
    pub(crate) fn commit(&mut self, group: &str, partition: i32, offset: i64) {
        let highest = self.committed.entry((group.to_owned(), partition)).or_default();
        *highest = offset.max(*highest);
    }

    /// The offset after the last acknowledged record of a partition.
    pub(crate) fn end(&self, partition: i32) -> i64 {
        let own = self.produced.iter().filter(|((_, it), _)| *it == partition);
        own.map(|(_, offset)| offset + 1).max().unwrap_or(0)
    }

    /// Notes a line that the Java clients have printed.
    pub(crate) fn parse(&mut self, line: &str) -> Outcome<()> {
        let [kind, partition, offset, text] = line.split(' ').collect::<Vec<_>>()[..] else {
            return Err("unknown line".into());
        };
        let (partition, offset) = (partition.parse()?, offset.parse()?);
        let record = Placed { partition, offset, value: text.to_owned() };
        match kind {
            "acknowledged" => self.acknowledge(record),
            "read" => drop(self.read.insert(record)),
            "committed" => self.commit(text, partition, offset),
            _ => return Err("unknown line".into()),
        }
        Ok(())
    }
}

/// A history that several threads write.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shared(Arc<Mutex<History>>);

impl Shared {
    /// Locks it.
    pub(crate) fn lock(&self) -> MutexGuard<'_, History> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a client on its own thread. Its error fails the run.
    pub(crate) fn spawn(
        &self,
        client: impl FnOnce(&Self) -> Outcome<()> + Send + 'static,
    ) -> JoinHandle<()> {
        let history = self.clone();
        thread::spawn(move || {
            if let Err(error) = client(&history) {
                history.fail(format!("a client gave up: {error}"));
            }
        })
    }

    /// Notes an error that fails the run.
    pub(crate) fn fail(&self, text: String) {
        self.lock().failures.push(text);
    }
}
