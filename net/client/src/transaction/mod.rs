//! The transactional producer (KIP-98, KIP-447, KIP-890).
//!
//! It wraps a [`Producer`] and calls the coordinators on the caller's thread. Each call waits for
//! at most `max.block.ms`, during which it follows a coordinator that moves to another broker.
//! After an error, [`TransactionalProducer::status`] says which call may come next.

mod config;
mod session;

use std::time::{Duration, Instant};

pub use config::TransactionConfig;
pub(super) use session::init_producer_id;
use session::{Protocol, Session};

use super::{
    config::ProducerConfig,
    error::{ClientError, Kind, Result},
    group::{GroupMetadata, Offsets},
    producer::{Batching, Callback, Producer, ProducerRecord, RequestTotals},
    security::ClientSecurity,
};
use crate::wire::ErrorCode;

/// The state of a [`TransactionalProducer`], which decides what it may do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// No transaction is open. Call `begin`.
    Ready,
    /// A transaction is open. Send records and offsets, then call `commit` or `abort`.
    Open,
    /// The transaction has failed, or an abort timed out. Call `abort`.
    MustAbort,
    /// A commit timed out and may have succeeded. Call `commit` again.
    Committing,
    /// The producer was fenced or had another fatal error. Drop it.
    Fatal,
}

/// A producer whose records and consumer offsets take effect together or not at all.
///
/// If it is dropped, an open transaction stays open until `transaction.timeout.ms` expires or
/// another producer connects with the same `transactional.id`.
#[derive(Debug)]
pub struct TransactionalProducer {
    producer: Producer,
    session: Session,
    max_block: Duration,
    status: Status,
    /// The reason for [`Status::MustAbort`] or [`Status::Fatal`].
    failure: Option<ClientError>,
    /// Whether the coordinator may know of the current transaction.
    is_started: bool,
}

impl TransactionalProducer {
    /// Connects and initializes the `transactional.id`, like Kafka's `initTransactions`. This
    /// fences every earlier producer with that ID and aborts its open transaction.
    ///
    /// # Errors
    /// `Invalid` if `transactional.id` is not set or a setting rules out idempotence. Also fails if
    /// no broker responds or the coordinator rejects the ID or the timeout.
    pub fn connect(config: ProducerConfig, transactions: &TransactionConfig) -> Result<Self> {
        Self::connect_secured(config, transactions, &ClientSecurity::default())
    }

    /// As [`TransactionalProducer::connect`], with TLS and SASL as `security` says.
    ///
    /// # Errors
    /// As [`TransactionalProducer::connect`], and `Refused` if authentication fails.
    pub fn connect_secured(
        mut config: ProducerConfig,
        transactions: &TransactionConfig,
        security: &ClientSecurity,
    ) -> Result<Self> {
        let id = transactions.id_for(&mut config)?;
        let max_block = Duration::from_millis(config.max_block_ms);
        let session =
            Session::open(&config.client, security, id, transactions, Instant::now() + max_block)?;
        let producer =
            Producer::for_transactions(config, security, id, session.produce_version_cap())?;
        producer.restart(session.producer());
        Ok(Self {
            producer,
            session,
            max_block,
            status: Status::Ready,
            failure: None,
            is_started: false,
        })
    }

    /// Chooses whose batching rules to follow. Call it before the first record.
    pub fn set_batching(&self, batching: Batching) {
        self.producer.set_batching(batching);
    }

    /// Returns what has been sent, and for how long the brokers have throttled it.
    #[must_use]
    pub fn request_totals(&self) -> RequestTotals {
        self.producer.request_totals()
    }

    /// Returns what the producer may do next. A record that fails in the background changes the
    /// status at the next `send` or `commit`.
    #[must_use]
    pub fn status(&self) -> Status {
        self.status
    }

    /// Returns the version of the transaction protocol in use: 2 if the cluster had finalized
    /// `transaction.version` 2 when the producer connected and the settings allow it, or else 1.
    #[must_use]
    pub fn protocol_version(&self) -> i16 {
        match self.session.protocol() {
            Protocol::V1 => 1,
            Protocol::V2 => 2,
        }
    }

    /// Returns the partition count of a topic.
    ///
    /// # Errors
    /// As [`Producer::partitions`].
    pub fn partitions(&self, topic: &str) -> Result<usize> {
        self.producer.partitions(topic)
    }

    /// Begins a transaction. This sends no request.
    ///
    /// # Errors
    /// If the status is not [`Status::Ready`].
    pub fn begin(&mut self) -> Result<()> {
        self.require("begin a transaction", &[Status::Ready])?;
        self.status = Status::Open;
        Ok(())
    }

    /// Queues a record in the open transaction, like [`Producer::send`]. With protocol version 1,
    /// a transaction's first record for each partition waits for the coordinator.
    ///
    /// # Errors
    /// Those of [`Producer::send`], or the failure of an earlier record. The transaction can then
    /// no longer commit.
    pub fn send(&mut self, record: &ProducerRecord<'_>, callback: Option<Callback>) -> Result<()> {
        self.require("send a record", &[Status::Open])?;
        self.queue(*record, callback).map_err(|error| self.failed(error))
    }

    fn queue(&mut self, mut record: ProducerRecord<'_>, callback: Option<Callback>) -> Result<()> {
        self.is_started = true;
        if self.session.protocol() == Protocol::V1 {
            let (topic, partition) = self.producer.choose_partition(&record)?;
            self.session.add_partition(topic, partition, self.deadline())?;
            record.partition = Some(partition);
        }
        self.producer.send(&record, callback)
    }

    /// Adds a consumer group's offsets to the open transaction. They take effect when it commits.
    ///
    /// # Errors
    /// The coordinator's error, such as `ILLEGAL_GENERATION` after the group has rebalanced. The
    /// transaction can then no longer commit.
    pub fn send_offsets(&mut self, offsets: &Offsets, group: &GroupMetadata) -> Result<()> {
        self.require("send offsets", &[Status::Open])?;
        if offsets.is_empty() {
            return Ok(());
        }
        self.is_started = true;
        let sent = self.session.send_offsets(offsets, group, self.deadline());
        sent.map_err(|error| self.failed(error))
    }

    /// Sends all queued records and waits for their callbacks, without ending the transaction.
    pub fn flush(&self) {
        self.producer.flush();
    }

    /// Waits until all records are acknowledged, and commits the transaction.
    ///
    /// # Errors
    /// If a record has failed, the coordinator rejects the commit or `max.block.ms` expires.
    pub fn commit(&mut self) -> Result<()> {
        self.require("commit", &[Status::Open, Status::Committing])?;
        let deadline = self.deadline();
        self.await_records("commit", deadline)?;
        if let Some(error) = self.producer.transaction_failure() {
            return Err(self.failed(error.during("cannot commit because a record failed")));
        }
        if self.is_started {
            self.status = Status::Committing;
            match self.session.end(true, deadline) {
                Ok(()) => {}
                Err(error) if error.is_retriable() => {
                    return Err(error.during("the commit timed out and may have succeeded"));
                }
                Err(error) if error.code() == ErrorCode::TransactionAbortable => {
                    return Err(self.failed(error));
                }
                Err(error) => return Err(self.fatal(error)),
            }
            if self.session.protocol() == Protocol::V2 {
                self.producer.restart(self.session.producer());
            }
        }
        self.finish();
        Ok(())
    }

    /// Aborts the transaction. Records that are still queued fail without being sent.
    ///
    /// # Errors
    /// If `max.block.ms` expires, after which the call may be repeated. Other errors are fatal.
    pub fn abort(&mut self) -> Result<()> {
        self.require("abort", &[Status::Open, Status::MustAbort])?;
        if self.is_started {
            let (deadline, aborted) = (self.deadline(), ClientError::invalid("it was aborted"));
            self.status = Status::MustAbort;
            self.producer.fail_transaction(&aborted);
            self.await_records("abort", deadline)?;
            let ended = self.session.abort(deadline);
            ended.map_err(|error| if error.is_retriable() { error } else { self.fatal(error) })?;
            self.producer.restart(self.session.producer());
        }
        self.finish();
        Ok(())
    }

    fn finish(&mut self) {
        (self.status, self.failure, self.is_started) = (Status::Ready, None, false);
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.max_block
    }

    fn await_records(&self, action: &str, deadline: Instant) -> Result<()> {
        if self.producer.flush_until(deadline) {
            return Ok(());
        }
        let message = format!(
            "cannot {action} because records are still unacknowledged after max.block.ms ({} ms); \
             check that the brokers are reachable, and try again",
            self.max_block.as_millis()
        );
        Err(ClientError::new(Kind::TimedOut, message))
    }

    fn require(&self, action: &str, allowed: &[Status]) -> Result<()> {
        if allowed.contains(&self.status) {
            return Ok(());
        }
        let reason = match self.status {
            Status::Ready => "no transaction is open",
            Status::Open => "a transaction is already open",
            Status::MustAbort => "the transaction must be aborted first",
            Status::Committing => "the last commit timed out and must be repeated first",
            Status::Fatal => "the producer has failed and must be replaced",
        };
        let text = format!("cannot {action} because {reason}");
        Err(self
            .failure
            .as_ref()
            .map_or_else(|| ClientError::invalid(&text), |it| it.during(&text)))
    }

    /// Notes an error that keeps the transaction from committing. `INVALID_PRODUCER_EPOCH` is not
    /// fatal yet, because a timeout causes it too (KIP-588). The abort tells the two apart.
    fn failed(&mut self, error: ClientError) -> ClientError {
        let is_fatal = matches!(
            error.code(),
            ErrorCode::ProducerFenced
                | ErrorCode::InvalidProducerIdMapping
                | ErrorCode::TransactionalIdAuthorizationFailed
                | ErrorCode::ClusterAuthorizationFailed
        );
        self.stop(if is_fatal { Status::Fatal } else { Status::MustAbort }, error)
    }

    fn fatal(&mut self, error: ClientError) -> ClientError {
        self.stop(Status::Fatal, error)
    }

    fn stop(&mut self, status: Status, error: ClientError) -> ClientError {
        self.producer.fail_transaction(&error);
        (self.status, self.failure) = (status, Some(error.clone()));
        error
    }
}
