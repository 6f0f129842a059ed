//! The producer of a load, with or without transactions.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_client::{
    config::ProducerConfig,
    error::Result,
    producer::{Batching, Callback, Producer, ProducerRecord},
    transaction::TransactionConfig,
};

use super::{Load, report::Commits};
use crate::{
    recording::Requests,
    transactions::{CommitAfter, Committer},
};

/// A connected producer.
pub(crate) enum Sender {
    /// Without transactions.
    Plain(Producer),
    /// With them.
    Transactional(Box<Committer>),
}

impl Sender {
    /// Connects, with transactions if there is a transactional ID.
    pub(crate) fn connect(
        load: &Load,
        (config, transactions): (ProducerConfig, TransactionConfig),
    ) -> Result<Self> {
        let security = load.producer_security()?;
        if transactions.transactional_id.is_none() {
            let producer = Producer::connect_secured(config, &security)?;
            producer.partitions(&load.topic)?;
            producer.set_batching(Batching::Java);
            return Ok(Self::Plain(producer));
        }
        let (records, duration_ms) = (load.transaction_records, load.transaction_duration_ms);
        let limits = CommitAfter::new(records.unwrap_or(0), duration_ms.unwrap_or(0));
        let committer =
            Committer::connect(config, &transactions, &security, limits, &[&load.topic])?;
        committer.producer().set_batching(Batching::Java);
        Ok(Self::Transactional(Box::new(committer)))
    }

    /// Waits until a record is `due`, counted from `start`.
    pub(crate) fn wait(&mut self, start: Instant, due: Duration) -> Result<()> {
        match self {
            Self::Plain(_) => thread::sleep(due.saturating_sub(start.elapsed())),
            Self::Transactional(committer) => committer.sleep_until(start + due)?,
        }
        Ok(())
    }

    /// When a record that was `due` should have been sent. No record can be sent during a commit.
    pub(crate) fn sendable_at(&self, start: Instant, due: Duration) -> Duration {
        match self {
            Self::Plain(_) => due,
            Self::Transactional(committer) => committer.sendable_at(start + due) - start,
        }
    }

    /// Queues a record.
    pub(crate) fn send(
        &mut self,
        record: &ProducerRecord<'_>,
        callback: Callback,
        is_measured: bool,
    ) -> Result<()> {
        match self {
            Self::Plain(producer) => producer.send(record, Some(callback)),
            Self::Transactional(committer) => committer.send(record, callback, is_measured),
        }
    }

    /// The requests so far.
    pub(crate) fn requests(&self) -> Requests {
        match self {
            Self::Plain(producer) => producer.request_totals().into(),
            Self::Transactional(committer) => committer.producer().request_totals().into(),
        }
    }

    /// Waits for every record and commits the last transaction. The measurement began at `since`.
    pub(crate) fn finish(&mut self, since: Instant) -> Result<Option<Commits>> {
        match self {
            Self::Plain(producer) => {
                producer.flush();
                Ok(None)
            }
            Self::Transactional(committer) => {
                committer.commit()?;
                let latency = committer.latency().quantiles();
                Ok(Some(Commits { latency, elapsed: since.elapsed() }))
            }
        }
    }
}
