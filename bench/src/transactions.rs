//! A producer that groups a load's records into transactions and times their commits.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_client::{
    config::ProducerConfig,
    error::Result,
    producer::{Callback, ProducerRecord},
    security::ClientSecurity,
    transaction::{TransactionConfig, TransactionalProducer},
};

use crate::latency::Distribution;

/// How long a transaction lasts if only its ID is given, as in Kafka's perf test.
const DEFAULT_DURATION: Duration = Duration::from_secs(3);

/// When a transaction is committed: at whichever limit it reaches first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommitAfter {
    records: Option<u64>,
    duration: Option<Duration>,
}

impl CommitAfter {
    /// 0 means no limit. Without any limit, a transaction lasts 3 s.
    pub(crate) fn new(records: u64, duration_ms: u64) -> Self {
        let duration = (duration_ms > 0).then(|| Duration::from_millis(duration_ms));
        let default = (records == 0).then_some(DEFAULT_DURATION);
        Self { records: (records > 0).then_some(records), duration: duration.or(default) }
    }
}

#[derive(Clone, Copy, Debug)]
struct Open {
    records: u64,
    commit_at: Option<Instant>,
    /// Whether it has a record from after the warm-up.
    is_measured: bool,
}

/// A transactional producer that begins and commits by itself. Any error ends the load.
#[derive(Debug)]
pub(crate) struct Committer {
    producer: TransactionalProducer,
    limits: CommitAfter,
    open: Option<Open>,
    latency: Distribution,
    /// When the last commit began and ended.
    last_commit: Option<(Instant, Instant)>,
    committing: Duration,
}

impl Committer {
    /// Connects, and fetches the metadata of `topics` so that no record waits for it.
    pub(crate) fn connect(
        config: ProducerConfig,
        transactions: &TransactionConfig,
        security: &ClientSecurity,
        limits: CommitAfter,
        topics: &[&str],
    ) -> Result<Self> {
        let producer = TransactionalProducer::connect_secured(config, transactions, security)?;
        topics.iter().try_for_each(|topic| producer.partitions(topic).map(drop))?;
        let (latency, committing) = (Distribution::new(), Duration::ZERO);
        Ok(Self { producer, limits, open: None, latency, last_commit: None, committing })
    }

    /// The producer, for its settings and counters.
    pub(crate) fn producer(&self) -> &TransactionalProducer {
        &self.producer
    }

    /// Sleeps until `then`. Commits meanwhile if the open transaction's time is up.
    pub(crate) fn sleep_until(&mut self, then: Instant) -> Result<()> {
        let sleep_until = |at: Instant| thread::sleep(at.saturating_duration_since(Instant::now()));
        if let Some(at) = self.open.and_then(|open| open.commit_at)
            && at <= then.max(Instant::now())
        {
            sleep_until(at);
            self.commit()?;
        }
        sleep_until(then);
        Ok(())
    }

    /// Sends a record, and commits if that fills the transaction.
    pub(crate) fn send(
        &mut self,
        record: &ProducerRecord<'_>,
        callback: Callback,
        is_measured: bool,
    ) -> Result<()> {
        if self.open.is_none() {
            self.producer.begin()?;
        }
        let open = self.open.get_or_insert_with(|| {
            let commit_at = self.limits.duration.and_then(|it| Instant::now().checked_add(it));
            Open { records: 0, commit_at, is_measured }
        });
        open.records += 1;
        open.is_measured |= is_measured;
        let is_full = self.limits.records == Some(open.records);
        self.producer.send(record, Some(callback))?;
        if is_full { self.commit() } else { Ok(()) }
    }

    /// Commits the open transaction, if there is one.
    pub(crate) fn commit(&mut self) -> Result<()> {
        let Some(open) = self.open.take() else { return Ok(()) };
        let began = Instant::now();
        self.producer.commit()?;
        let ended = Instant::now();
        self.last_commit = Some((began, ended));
        self.committing += ended - began;
        if open.is_measured {
            self.latency.record(ended - began);
        }
        Ok(())
    }

    /// How long each measured commit took, including the wait for its records.
    pub(crate) fn latency(&self) -> &Distribution {
        &self.latency
    }

    /// When a record that is `due` can be sent on time. The last commit excuses a delay of its own
    /// length, but a backlog that outlasts it makes records late.
    pub(crate) fn sendable_at(&self, due: Instant) -> Instant {
        self.last_commit.map_or(due, |(began, ended)| ended.clamp(due, due + (ended - began)))
    }

    /// The time spent in all commits.
    pub(crate) fn committing(&self) -> Duration {
        self.committing
    }
}

impl Drop for Committer {
    /// An open transaction would block the topic's `read_committed` consumers until its timeout.
    fn drop(&mut self) {
        let _fails_if_none_is_open = self.producer.abort();
    }
}
