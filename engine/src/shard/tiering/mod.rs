//! The tasks of tiered storage on one shard. docs/design/tiered-storage.md has the safety rules
//! that the comments refer to by number.
//!
//! - `worker`: the bucket and the limits that all tasks share.
//! - `claim`, `upload`: a leader's term: changing the manifest, and uploading ranges.
//! - `reconcile`: comparing a log with the bucket, and starting it again from there.
//! - `leader`, `follower`: the task of each partition that needs one.
//! - `restore`, `janitor`: one broker's work for the whole cluster.

mod claim;
mod follower;
mod janitor;
mod leader;
mod reconcile;
mod restore;
mod upload;
mod worker;

use std::rc::Rc;

pub use self::worker::Tiering;
use self::worker::Worker;
use crate::{
    io::{Env, race},
    limits::LOGS_SAMPLED_AT_A_TIME,
    shard::{
        Shard,
        partition::{Partition, remote::Standing},
        values::tier::{TierActivity, TierSample},
    },
    types::{ShardId, TopicPartition},
};

impl<E: Env> Shard<E> {
    /// Uploads, deletes and downloads for this shard's tiered partitions, until it stops.
    pub async fn run_tiering(self, tiering: Tiering) {
        let (worker, table) = (Worker::new(self.clone(), tiering), &self.inner.partitions);
        if self.id() == ShardId(0) {
            self.env().spawn_background(Box::pin(janitor::run(worker.clone())));
            self.env().spawn_background(Box::pin(janitor::run_deletions(worker.clone())));
        }
        while !self.is_stopping() {
            for some in self.tiered_partitions().chunks(LOGS_SAMPLED_AT_A_TIME) {
                let partitions = some.iter().filter_map(|id| self.find(*id));
                partitions.for_each(|partition| start_task(&worker, &partition));
                self.env().yield_now().await;
            }
            table.expire_downloads();
            // Many partitions get their roles at once.
            self.env().sleep(worker.interval() / 50).await;
            race(table.remote().news(), self.env().sleep(worker.interval())).await;
        }
    }

    fn tiered_partitions(&self) -> Vec<TopicPartition> {
        let image = self.image();
        let tiered = image.topics().filter(|topic| image.is_tiered(topic));
        tiered.flat_map(|topic| self.owned(topic)).collect()
    }

    /// What this shard has done with the bucket.
    #[must_use]
    pub fn tier_activity(&self) -> TierActivity {
        self.inner.partitions.remote().activity()
    }

    /// Samples the tiered partitions that this shard leads. Other tasks run in between.
    pub async fn sample_tiers(&self) -> Vec<TierSample> {
        let mut samples = Vec::new();
        for some in self.tiered_partitions().chunks(LOGS_SAMPLED_AT_A_TIME) {
            let partitions = some.iter().filter_map(|id| self.find(*id));
            samples.extend(partitions.filter_map(|partition| sample(&partition)));
            self.env().yield_now().await;
        }
        samples
    }
}

fn start_task<E: Env>(worker: &Rc<Worker<E>>, partition: &Partition<E>) {
    let Some(remote) = partition.remote() else { return };
    let (env, worker, id) = (worker.shard().env(), worker.clone(), partition.id);
    if let Some(start) = partition.deferred_restart() {
        if remote.begin_task() {
            env.spawn(Box::pin(follower::restart(worker, id, remote, start)));
        }
    } else if (partition.leads() || partition.is_gated()) && remote.begin_task() {
        env.spawn_background(Box::pin(leader::run(worker, id, remote)));
    }
}

fn sample<E: Env>(partition: &Partition<E>) -> Option<TierSample> {
    let settings =
        partition.tier_settings().filter(|_| partition.leads() || partition.is_gated())?;
    let (backlog, remote) = (partition.backlog(&settings), partition.remote());
    let rolled_ms = backlog.first().and_then(|segment| segment.rolled_ms);
    let waited_ms = rolled_ms.map_or(0, |ms| partition.log().guarded_wall_ms().saturating_sub(ms));
    // A segment that `remote.copy.lag.ms` has held back has not waited for that time.
    let lag_ms = settings.copy_lag.ms.filter(|_| !settings.has_no_lag()).unwrap_or(0);
    Some(TierSample {
        partition: partition.id,
        remote_bytes: remote.as_ref().map_or(Some(0), |it| it.manifest().map(|it| it.bytes())),
        backlog_bytes: backlog.iter().map(|segment| segment.bytes).sum(),
        backlog_ms: waited_ms.max(0).unsigned_abs().saturating_sub(lag_ms),
        is_failing: remote.is_some_and(|remote| remote.standing() == Standing::Failing),
    })
}
