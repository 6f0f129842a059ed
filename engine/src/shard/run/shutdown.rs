//! Shutdown of a shard: it stops taking connections, waits until no shard sends requests any more,
//! and closes its logs a few at a time. The caller sets the deadline.
//!
//! A log that cannot be closed cleanly is recovered at the next startup. No acknowledged record
//! depends on a clean close.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    time::Duration,
};

use crate::{
    error::Result,
    io::Env,
    limits::{LOGS_CLOSED_AT_ONCE, UNSEALED_CLOSE_FROM_LOGS},
    shard::{
        Shard, messaging::frame::Header, partition::Partition, requests::Stop, sync::signal::Signal,
    },
    types::ShardId,
};

const CHANGE_POLL: Duration = Duration::from_millis(10);

/// What the closing tasks of a shard share.
struct Closing<E: Env> {
    waiting: RefCell<Vec<Rc<Partition<E>>>>,
    /// Logs not closed yet.
    left: Cell<usize>,
    outcome: RefCell<Result<()>>,
    ended: Signal,
}

/// The shards that send no more requests.
pub(in crate::shard) struct Drained {
    shards: RefCell<Vec<bool>>,
    all: Signal,
}

impl Drained {
    pub(super) fn new(count: u16) -> Self {
        Self { shards: RefCell::new(vec![false; usize::from(count)]), all: Signal::default() }
    }
}

impl<E: Env> Stop for Shard<E> {
    fn begin_stop(&self) {
        self.inner.context.stop().fire();
        self.inner.connections.wake();
        self.dismiss_coordinators();
    }
}

impl<E: Env> Shard<E> {
    /// Tells the other shards that this one asks nothing any more, and completes when all have
    /// said so.
    pub async fn drained_everywhere(&self) {
        self.other_drained(self.id());
        self.postbox().broadcast(&Header::Drained { shard: self.id().0 });
        self.inner.drained.all.wait().await;
    }

    pub(in crate::shard) fn other_drained(&self, shard: ShardId) {
        let mut drained = self.inner.drained.shards.borrow_mut();
        drained[usize::from(shard.0)] = true;
        if drained.iter().all(|drained| *drained) {
            self.inner.drained.all.fire();
        }
    }

    /// Flushes and closes every log, so that the next start reads few batches, if any. Returns
    /// the first failure; the others are closed all the same. It waits for as long as a disk hangs.
    pub async fn close(&self) -> Result<()> {
        self.begin_stop();
        self.end_all_coordinators();
        let closed = self.close_logs().await;
        // A stop is clean only after the logs that a repair or a move is closing are fsynced too.
        while closed.is_ok() && self.inner.partitions.has_logs_in_change() {
            self.env().sleep(CHANGE_POLL).await;
        }
        // The other shards need this one to release the shared journal, also after a failure.
        for directory in self.log_directories() {
            directory.volume.close_journals().await;
        }
        closed
    }

    async fn close_logs(&self) -> Result<()> {
        let waiting = self.inner.partitions.take_all();
        // A fetch finds none of them from now on, although their logs close one after the other.
        waiting.iter().for_each(|partition| partition.invalidate_watchers());
        let count = waiting.len();
        if count == 0 {
            return Ok(());
        }
        let closing = Rc::new(Closing {
            waiting: RefCell::new(waiting),
            left: Cell::new(count),
            outcome: RefCell::new(Ok(())),
            ended: Signal::default(),
        });
        for _ in 0..count.min(LOGS_CLOSED_AT_ONCE) {
            self.env().spawn(close_remaining(closing.clone(), count >= UNSEALED_CLOSE_FROM_LOGS));
        }
        closing.ended.wait().await;
        closing.outcome.replace(Ok(()))
    }
}

async fn close_remaining<E: Env>(closing: Rc<Closing<E>>, has_many: bool) {
    loop {
        let Some(partition) = closing.waiting.borrow_mut().pop() else { return };
        partition.resign();
        let log = partition.log();
        let closed = if has_many { log.close_quickly().await } else { log.close().await };
        if let Err(error) = closed {
            let mut first = closing.outcome.borrow_mut();
            if first.is_ok() {
                *first = Err(error);
            }
        }
        partition.retire();
        let left = closing.left.get();
        assert!(left > 0, "each log is closed once");
        closing.left.set(left - 1);
        if left == 1 {
            closing.ended.fire();
        }
    }
}
