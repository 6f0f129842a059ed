//! A shard's life: start, the regular work beside the data path, and the orderly end.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
    time::Duration,
};

use super::{
    Inner, Parts, Shard, frame::Header, groups::Coordinators, images::Applied, moving::Moves,
    placing::AtStart, quotas::Accounts, stalled::StalledMemory,
};
use crate::{
    error::Kind,
    io::{Env, buf::Chain, race},
    limits,
    metrics::DiskMetrics,
    types::ShardId,
};

impl<E: Env> Shard<E> {
    /// Opens every partition that this shard owns and starts to take messages. Those that cannot
    /// be opened are reported in one line and tried again, as they are later on.
    pub async fn start(parts: Parts<E>) -> Self {
        let shard = Self::without_partitions(parts);
        shard.take_up().await;
        shard.inner.env.spawn(shard.clone().run_mailbox());
        shard.inner.env.spawn(shard.clone().run_unstall());
        shard
    }

    /// As [`Shard::start`] in a world without other shards, which has no messages to take.
    #[cfg(test)]
    pub(crate) async fn start_alone(parts: Parts<E>) -> Self {
        let shard = Self::without_partitions(parts);
        shard.end_with_its_tasks();
        shard.take_up().await;
        shard
    }

    /// Has it let go of what holds it in turn, when a simulation kills its tasks.
    #[cfg(test)]
    pub(super) fn end_with_its_tasks(&self) {
        struct Life<E: Env>(Shard<E>);
        impl<E: Env> Drop for Life<E> {
            fn drop(&mut self) {
                self.0.inner.partitions.take();
                self.0.inner.coordinators.forget();
            }
        }
        let life = Life(self.clone());
        self.inner.env.spawn(async move {
            let _life = life;
            std::future::pending::<()>().await;
        });
    }

    /// Opens what there is at the start, and has tried again later what could not be opened.
    pub(super) async fn take_up(&self) {
        let image = self.image();
        if let Err(error) = self.apply(image).await {
            self.report_unopened(&error);
        }
        if self.id() == ShardId(0) {
            self.clear_directories().await;
        }
        self.reopen_later();
    }

    /// A shard that serves nothing yet and does nothing by itself.
    pub(super) fn without_partitions(parts: Parts<E>) -> Self {
        let count = parts.count;
        assert!(parts.id.0 < count, "a shard is one of those there are");
        assert!(!parts.directories.is_empty(), "there is a disk");
        let coordinators = Coordinators::new(parts.groups, parts.pool.budget_bytes());
        let stalled_bytes = parts.pool.budget_bytes() / limits::STALLED_SHARE;
        let inner = Inner {
            id: parts.id,
            count,
            env: parts.env,
            pool: parts.pool,
            mesh: parts.mesh,
            directories: parts.directories,
            at_start: AtStart::new(parts.absent, &parts.image),
            image: RefCell::new(parts.image),
            partitions: RefCell::default(),
            asked: RefCell::default(),
            watches: RefCell::default(),
            last_watch: Cell::new(0),
            outbox: RefCell::new((0..count).map(|_| VecDeque::new()).collect()),
            connections: RefCell::default(),
            connection_came: super::Signal::default(),
            applied: Applied::new(count),
            coordinators,
            accounts: Accounts::new(parts.quotas),
            unopened: super::reopen::Unopened::new(parts.offline),
            moves: Moves::default(),
            leftovers: RefCell::default(),
            uncleared: RefCell::default(),
            stopping: Cell::new(false),
            stop: super::Signal::default(),
            stalled: super::Signal::default(),
            stalled_memory: StalledMemory::new(stalled_bytes),
            stalled_partitions: RefCell::default(),
            drained: RefCell::new(vec![false; usize::from(count)]),
            all_drained: super::Signal::default(),
            hops: Cell::new(0),
            recovered: Cell::default(),
        };
        Self { inner: Rc::new(inner) }
    }

    /// Retention, idle rolls and expiry, every `interval`, one partition at a time.
    pub async fn run_upkeep(self, interval: Duration) {
        while race(self.stopped(), self.inner.env.sleep(interval)).await.is_none() {
            let partitions: Vec<_> = self.inner.partitions.borrow().values().cloned().collect();
            for partition in partitions {
                if self.is_stopping() {
                    return;
                }
                let _change = partition.standstill.change().await;
                let now_ms = partition.log().guarded_wall_ms();
                let applied = partition.log().apply_retention(now_ms).await;
                // Its topic may have been deleted since the round began.
                if let Some(error) = applied.err().filter(|error| error.kind() != Kind::NotOwner) {
                    let name = self.name_of(partition.id);
                    crate::notice!("millrace: retention of {name}: {error}");
                }
                // Appends that need a file would wait behind thousands of seals. Not for ever: a
                // log may end segments as fast as it seals them.
                race(partition.log().sealed(), self.inner.env.sleep(limits::SEAL_WAIT)).await;
                self.inner.env.yield_now().await;
            }
            self.inner.pool.trim(limits::BUFFERS_KEPT_PER_CLASS);
            self.report_slow_disks();
        }
    }

    /// What [`crate::metrics::page`] tells of this shard, for each of its log directories.
    #[must_use]
    pub fn disk_metrics(&self) -> Vec<DiskMetrics> {
        let metrics = self.inner.directories.iter().map(|directory| {
            let (meter, health) = (directory.disk.metering().meter(), directory.disk.health());
            DiskMetrics::new(&directory.path, self.id(), meter, health.clone())
        });
        metrics.collect()
    }

    fn report_slow_disks(&self) {
        for directory in &self.inner.directories {
            if let Some(slow) = directory.disk.metering().take_slow_flushes() {
                let path = directory.path.display();
                crate::notice!("millrace: {path}: {slow}; look at the disk, and who else uses it");
            }
        }
    }

    /// Batches that found no memory are tried again until they find some: memory comes back with
    /// the flushes and reads of any partition, so a short timer is the simplest fair signal.
    async fn run_unstall(self) {
        loop {
            self.inner.stalled.wait().await;
            self.inner.stalled.rearm();
            self.inner.env.sleep(limits::STALLED_RETRY).await;
            // Who finds no room again puts itself on the next list.
            for id in self.inner.stalled_partitions.take() {
                let partition = self.inner.partitions.borrow().get(&id).cloned();
                if let Some(partition) = partition {
                    partition.unstall();
                }
            }
        }
    }

    /// Tells the other shards that this one asks nothing any more, and completes when all have
    /// said so.
    pub async fn drained_everywhere(&self) {
        self.other_drained(self.id());
        for other in (0..self.count()).map(ShardId).filter(|other| *other != self.id()) {
            self.post(other, &Header::Drained { shard: self.id().0 }, Chain::new());
        }
        self.inner.all_drained.wait().await;
    }

    pub(super) fn other_drained(&self, shard: ShardId) {
        let mut drained = self.inner.drained.borrow_mut();
        drained[usize::from(shard.0)] = true;
        if drained.iter().all(|drained| *drained) {
            self.inner.all_drained.fire();
        }
    }
}
