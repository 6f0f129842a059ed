//! Startup of a shard: builds its state, opens its partitions and starts its mailbox.

use std::{
    cell::{Cell, OnceCell, RefCell},
    rc::Rc,
};

use super::shutdown::Drained;
use crate::{
    io::Env,
    shard::{
        Inner, Parts, Shard,
        api::connections::Connections,
        context::Context,
        delivery::Deliveries,
        groups,
        lifecycle::{images::Applied, moving::Moves},
        messaging::postbox::Postbox,
        partition::{table::Table, unopened::Unopened},
        quotas::Accounts,
        replication::{Replication, Replicator, Vitals},
        transactions,
    },
    types::ShardId,
};

impl<E: Env> Shard<E> {
    /// Opens every partition that this shard owns and starts to take messages. Those that cannot
    /// be opened are reported in one line and tried again, as they are later on.
    pub async fn start(parts: Parts<E>) -> Self {
        let shard = Self::without_partitions(parts);
        shard.read_partition_list().await;
        shard.open_partitions().await;
        shard.env().spawn(shard.clone().run_mailbox());
        shard.env().spawn(shard.clone().run_unstall());
        shard
    }

    /// As [`Shard::start`] on a cluster member. The image must show this incarnation's
    /// registration, so that it is not older than anything on disk.
    pub async fn start_replicated(parts: Parts<E>, replication: Replication) -> Self {
        let shard = Self::open_replicated(parts, replication).await;
        shard.env().spawn(shard.clone().run_mailbox());
        shard
    }

    /// The same without a mailbox, for a simulation with one shard per node.
    #[deprecated(note = "use `start_replicated` with `io::fake::simulated_mesh`")]
    #[cfg(feature = "fake-io")]
    pub async fn start_simulated(parts: Parts<E>, replication: Replication) -> Self {
        Self::open_replicated(parts, replication).await
    }

    async fn open_replicated(parts: Parts<E>, replication: Replication) -> Self {
        assert!(parts.image.is_replicated(), "a member has the metadata of a cluster");
        let shard = Self::without_partitions(parts);
        let directories = shard.log_directories();
        directories.iter().for_each(|it| it.volume.keep_headroom());
        let disks = directories.iter().map(|it| (it.path.clone(), it.disk.metering().meter()));
        let vitals = Vitals::new(shard.id(), disks.collect());
        shard.inner.replicator.get_or_init(|| Replicator::new(replication, vitals, shard.image()));
        #[cfg(feature = "fake-io")]
        shard.end_with_its_tasks();
        shard.read_partition_list().await;
        shard.expect_replicas(|id| shard.has_known_disks() && shard.is_unlisted(id)).await;
        shard.open_partitions().await;
        shard.env().spawn(shard.clone().run_unstall());
        shard.env().spawn(shard.clone().run_replication());
        shard
    }

    /// As [`Shard::start`] in a world without other shards, which has no messages to take.
    #[cfg(test)]
    pub(crate) async fn start_alone(parts: Parts<E>) -> Self {
        let shard = Self::without_partitions(parts);
        shard.end_with_its_tasks();
        shard.open_partitions().await;
        shard
    }

    /// Has it let go of what holds it in turn, when a simulation kills its tasks.
    #[cfg(any(test, feature = "fake-io"))]
    pub(in crate::shard) fn end_with_its_tasks(&self) {
        struct ShardGuard<E: Env>(Shard<E>);
        impl<E: Env> Drop for ShardGuard<E> {
            fn drop(&mut self) {
                self.0.inner.partitions.take_all();
                self.0.inner.groups.forget();
                self.0.inner.transactions.forget();
                self.0.inner.replicator.get().into_iter().for_each(Replicator::forget);
            }
        }
        let guard = ShardGuard(self.clone());
        self.env().spawn(async move {
            let _guard = guard;
            std::future::pending::<()>().await;
        });
    }

    /// Opens what there is at the start, and has tried again later what could not be opened.
    pub(in crate::shard) async fn open_partitions(&self) {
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
    pub(in crate::shard) fn without_partitions(parts: Parts<E>) -> Self {
        let Parts { id, count, env, pool, mesh, directories, absent, image, .. } = parts;
        assert!(id.0 < count, "a shard is one of those there are");
        let groups = groups::Coordinators::new(parts.groups, pool.budget_bytes());
        let postbox = Postbox::new(id, count, env.clone(), mesh);
        let context = Rc::new(Context::new(id, env, pool, postbox, directories, absent, image));
        let partitions = Table::new(context.clone());
        let unopened = Rc::new(Unopened::new(parts.offline));
        let deliveries = Deliveries::new(context.clone(), partitions.clone(), unopened.clone());
        let inner = Inner {
            count,
            partitions,
            context,
            unopened,
            accounts: Accounts::new(parts.quotas),
            groups,
            transactions: transactions::Coordinators::default(),
            deliveries,
            replicator: OnceCell::new(),
            partition_list: RefCell::default(),
            previous_run: Cell::new(0),
            applied: Applied::new(count),
            moves: Moves::default(),
            leftovers: RefCell::default(),
            recovered: Cell::default(),
            connections: Connections::default(),
            drained: Drained::new(count),
        };
        Self { inner: Rc::new(inner) }
    }
}
