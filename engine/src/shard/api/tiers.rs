//! Connects tiered storage to the shard.

use std::rc::Rc;

use crate::{
    io::Env,
    shard::{
        Shard,
        partition::Partition,
        tiering::{self, Host, Tiering},
        values::tier::{TierActivity, TierSample},
    },
    types::Offset,
};

impl<E: Env> Shard<E> {
    /// Uploads, deletes and downloads for this shard's tiered partitions, until it stops.
    pub async fn run_tiering(self, tiering: Tiering) {
        let (context, table) = (self.inner.context.clone(), self.inner.partitions.clone());
        tiering::run(context, table, Box::new(self), tiering).await;
    }

    /// What this shard has done with the bucket.
    #[must_use]
    pub fn tier_activity(&self) -> TierActivity {
        self.inner.partitions.remote().activity()
    }

    /// Samples the tiered partitions that this shard leads. Other tasks run in between.
    pub async fn sample_tiers(&self) -> Vec<TierSample> {
        tiering::samples(&self.inner.context, &self.inner.partitions).await
    }
}

impl<E: Env> Host<E> for Shard<E> {
    fn is_sick(&self) -> bool {
        self.is_sick()
    }

    fn restart_follower(&self, partition: &Partition<E>, start: Offset) {
        self.restart_follower(partition, start);
    }

    fn restart_leader(&self, partition: &Partition<E>, start: Offset) {
        self.restart_from_bucket(partition, start);
    }

    fn serve(&self, partition: &Rc<Partition<E>>) {
        self.serve_reconciled(partition);
    }
}
