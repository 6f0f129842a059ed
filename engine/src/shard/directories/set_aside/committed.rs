//! Reads the committed batches of a replica, with their checksums verified.

use std::collections::VecDeque;

use crate::{
    batch::Header,
    error::{Error, Kind, Result},
    io::{Env, buf::Chain},
    limits::REPLICATION_READ_BYTES,
    log::{Log, Read},
    shard::context::Context,
    types::Offset,
};

/// A reader that ends at the high watermark which the log had when the reader was created.
pub(super) struct Committed<'a, E: Env> {
    context: &'a Context<E>,
    log: &'a Log<E>,
    end: Offset,
    headers: VecDeque<Header>,
}

impl<'a, E: Env> Committed<'a, E> {
    pub(super) fn new(context: &'a Context<E>, log: &'a Log<E>) -> Self {
        Self { context, log, end: log.offsets().high_watermark(), headers: VecDeque::new() }
    }

    pub(super) fn end(&self) -> Offset {
        self.end
    }

    /// Some batches from `from` on. The result is empty only at the end.
    pub(super) async fn read(&self, from: Offset) -> Result<Chain> {
        self.context.env().yield_now().await;
        if self.context.stop().is_fired() {
            return Err(Error::new(Kind::Retry, "the broker is stopping"));
        }
        let from = from.max(self.log.offsets().log_start());
        if from >= self.end {
            return Ok(Chain::new());
        }
        match self.log.read_tail(from, REPLICATION_READ_BYTES, self.end) {
            Read::Ready(batches) => Ok(batches),
            Read::Cold(cold) => self.log.read_cold_or_retry(cold).await,
            Read::Empty | Read::OutOfRange => Ok(Chain::new()),
        }
    }

    /// The batch that holds `offset`, or the first one after it. Calls must not go backwards.
    pub(super) async fn batch_from(&mut self, offset: Offset) -> Result<Option<Header>> {
        let passed = self.headers.partition_point(|it| it.next_offset() <= offset);
        self.headers.drain(..passed);
        if self.headers.is_empty() {
            let (batches, mut at) = (self.read(offset).await?, 0);
            while let Some(header) = Header::from_chain(&batches, at) {
                assert!(header.base_offset < self.end, "only committed batches are evidence");
                at += header.size_bytes();
                self.headers.push_back(header);
            }
        }
        Ok(self.headers.front().copied())
    }
}
