//! Startup of a shard: builds its state, opens its partitions and starts its mailbox.

use std::{
    cell::{Cell, OnceCell},
    rc::Rc,
};

use super::shutdown::Drained;
use crate::{
    config::ExpiryFloor,
    io::{Env, mesh::Mesh},
    shard::{
        Inner, Shard, ShardSetup,
        api::connections::Connections,
        context::{Context, own_copy},
        delivery::Deliveries,
        directories::{Directories, leftovers::Leftovers, set_aside::releaser::Releaser},
        groups,
        lifecycle::{images::Applied, moving::Moves},
        messaging::{message::Message, postbox::Postbox},
        partition::{table::Table, unopened::Unopened},
        quotas::Accounts,
        replication::{Loss, Replication, Replicator, Vitals},
        transactions,
    },
    types::ShardId,
};

impl<E: Env> Shard<E> {
    /// Opens every partition that this shard owns and starts to take messages. Those that cannot
    /// be opened are reported in one line and tried again, as they are later on.
    ///
    /// A cluster member gives `replication`. Its image must show this incarnation's registration,
    /// so that it is not older than anything on disk.
    pub async fn start(
        setup: ShardSetup<E>,
        mesh: Mesh<Message>,
        replication: Option<Replication>,
    ) -> Self {
        let shard = Self::without_partitions(setup, mesh.clone());
        shard.log_directories().iter().for_each(|it| it.volume.keep_headroom());
        match replication {
            Some(replication) => Box::pin(shard.open_replicated(replication)).await,
            None => {
                shard.inner.directories.list().read(|id| shard.owner(id) == shard.id()).await;
                shard.open_partitions().await;
                shard.env().spawn(shard.clone().run_unstall());
            }
        }
        for directory in shard.log_directories() {
            directory.volume.wait_for_journals().await;
        }
        shard.env().spawn(shard.clone().run_mailbox(mesh));
        shard.env().spawn(shard.postbox().clone().send_results());
        shard
    }

    async fn open_replicated(&self, replication: Replication) {
        assert!(self.image().is_replicated(), "a member has the metadata of a cluster");
        let directories = self.log_directories();
        let disks = directories
            .iter()
            .map(|it| (it.path.clone(), it.disk.metering().meter(), it.disk.health().clone()));
        self.inner.context.set_expiry_floor(ExpiryFloor::UNKNOWN);
        let vitals = Vitals::new(self.id(), disks.collect());
        let (inner, history) = (&self.inner, replication.history);
        let replicator = Replicator::new(replication, vitals, &inner.context, &inner.partitions);
        let repairs = inner.replicator.get_or_init(|| replicator).repairs();
        #[cfg(feature = "fake-io")]
        self.end_with_its_tasks();
        let list = inner.directories.list();
        list.read(|id| self.owner(id) == self.id()).await;
        let has_known_disks = history.is_known_to_cluster && history.loss != Loss::Any;
        let is_new = |id| has_known_disks && list.is_unlisted(id);
        let owned = |topic: &_| self.owned(topic).collect();
        repairs.faults().expect_replicas(history.loss, owned, is_new).await;
        self.open_partitions().await;
        self.env().spawn(self.clone().run_unstall());
        self.env().spawn(self.clone().run_replication());
        self.env().spawn(crate::shard::replication::drains::run(self.clone()));
        let (partitions, directories) = (inner.partitions.clone(), inner.directories.clone());
        let releaser = Releaser::new(partitions, directories, repairs.clone(), self.count());
        self.env().spawn_background(Box::pin(releaser.run()));
    }

    /// As [`Shard::start`] in a world without other shards, which has no messages to take.
    #[cfg(test)]
    pub(crate) async fn start_alone(setup: ShardSetup<E>) -> Self {
        let shard = Self::without_partitions(setup, crate::io::fake::lone_mesh());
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
            self.inner.leftovers.clear_directories().await;
        }
        self.reopen_later();
    }

    /// A shard that serves nothing yet and does nothing by itself.
    pub(in crate::shard) fn without_partitions(setup: ShardSetup<E>, mesh: Mesh<Message>) -> Self {
        let ShardSetup { id, count, env, pool, directories, absent, image, .. } = setup;
        assert!(id.0 < count, "a shard is one of those there are");
        let limits = image.config().state_limits(setup.memory_bytes, count);
        for directory in &directories {
            directory.volume.set_producer_state_limit(limits.producer_state_bytes);
        }
        let groups = groups::Coordinators::new(setup.groups, limits);
        let postbox = Postbox::new(id, count, env.clone(), mesh);
        let context = Context::new(id, env, pool, postbox, directories, absent, own_copy(&image));
        let context = Rc::new(context.sharing(setup.rates, setup.disk_use));
        let partitions = Table::new(context.clone());
        let unopened = Rc::new(Unopened::new(setup.offline));
        let deliveries = Deliveries::new(context.clone(), partitions.clone(), unopened.clone());
        let directories = Rc::new(Directories::new(context.clone(), unopened.clone()));
        let leftovers = Leftovers::new(context.clone(), directories.clone());
        let inner = Inner {
            count,
            partitions,
            context,
            unopened,
            accounts: Accounts::new(setup.quotas),
            groups,
            transactions: transactions::Coordinators::new(limits),
            deliveries,
            replicator: OnceCell::new(),
            directories,
            leftovers,
            applied: Applied::new(id, count),
            moves: Moves::default(),
            recovered: Cell::default(),
            connections: Connections::default(),
            drained: Drained::new(count),
        };
        Self { inner: Rc::new(inner) }
    }
}
