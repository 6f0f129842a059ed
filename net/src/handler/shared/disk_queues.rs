//! The batches of a shard's connections that wait because a partition's disk is behind.
//!
//! The batches of one partition take turns, and only the first asks its owner for credit. Load
//! alone refuses none of them. They give up only if its disk makes no progress for a long time.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
    time::Duration,
};

use millrace_engine::{
    io::{Clock, runtime::RealEnv},
    shard::{Shard, semaphore::Semaphore},
    types::TopicPartition,
};

use crate::limits::{BACKPRESSURE_POLL, BACKPRESSURE_POLLS_PER_INTERVAL, HUNG_DISK_AFTER};

/// The partitions for which batches wait, and those that hang.
#[derive(Default)]
pub(crate) struct DiskQueues {
    queues: RefCell<BTreeMap<TopicPartition, Rc<Queue>>>,
    /// The number of them that wait for their next check.
    polling: Cell<usize>,
}

struct Queue {
    turn: Semaphore,
    /// How long batches have waited since the last sign of progress.
    stuck_for: Cell<Duration>,
    disk_progress: Cell<Option<u64>>,
}

impl Queue {
    fn new() -> Rc<Self> {
        let (stuck_for, disk_progress) = Default::default();
        Rc::new(Self { turn: Semaphore::new(1), stuck_for, disk_progress })
    }

    /// Whether the disk has made no progress during a whole period of waiting.
    async fn is_hung(&self, shard: &Shard<RealEnv>, partition: TopicPartition) -> bool {
        if self.stuck_for.get().is_zero() || self.stuck_for.get() >= HUNG_DISK_AFTER {
            let progress = shard.disk_progress(partition).await;
            if self.disk_progress.replace(progress) != progress {
                self.stuck_for.take();
            }
        }
        self.stuck_for.get() >= HUNG_DISK_AFTER
    }
}

impl DiskQueues {
    /// Whether a batch for `partition` would overtake others.
    pub(in crate::handler) fn has_queue(&self, partition: TopicPartition) -> bool {
        self.queues.borrow().contains_key(&partition)
    }

    /// Waits until the owner of `partition` can take a batch of `bytes`. Returns `false` if the
    /// disk hangs, the shard stops, or the batch is not wanted any more.
    pub(in crate::handler) async fn wait(
        &self,
        shard: &Shard<RealEnv>,
        partition: TopicPartition,
        bytes: usize,
        is_wanted: &dyn Fn() -> bool,
    ) -> bool {
        let queue = self.queues.borrow_mut().entry(partition).or_insert_with(Queue::new).clone();
        let _turn = queue.turn.acquire_fairly(1, bytes).await;
        let mut is_taken = false;
        while is_wanted() {
            is_taken =
                shard.has_credit(partition, bytes) || shard.ask_for_credit(partition, bytes).await;
            if is_taken || shard.is_stopping() {
                queue.stuck_for.take();
                break;
            }
            if queue.is_hung(shard, partition).await {
                // The queue stays, so that further batches hold no memory for as long again.
                return false;
            }
            self.polling.update(|count| count + 1);
            let pause = self.poll_interval();
            shard.env().sleep(pause).await;
            self.polling.update(|count| count - 1);
            queue.stuck_for.update(|time| time + pause);
        }
        if !queue.turn.has_waiters() {
            self.queues.borrow_mut().remove(&partition);
        }
        is_taken
    }

    /// It grows with the number of queues, so that waiting costs little CPU.
    fn poll_interval(&self) -> Duration {
        let intervals = self.polling.get().div_ceil(BACKPRESSURE_POLLS_PER_INTERVAL);
        BACKPRESSURE_POLL * u32::from(u8::try_from(intervals).unwrap_or(u8::MAX))
    }
}
