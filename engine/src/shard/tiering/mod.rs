//! The tasks of tiered storage on one shard. docs/design/tiered-storage.md has the safety rules
//! that the comments refer to by number.
//!
//! - `worker`: the bucket and the limits that all tasks share.
//! - `claim`, `upload`: a leader's term: changing the manifest, and uploading ranges.
//! - `reconcile`: comparing a log with the bucket, and starting it again from there.
//! - `leader`, `follower`: the task of each partition that needs one.
//! - `agreement`: the file that spares an idle log a look at the bucket.
//! - `guard`, `stop`: whether this broker may change the bucket, and its clean shutdown.
//! - `restore`, `janitor`: one broker's work for the whole cluster.

mod agreement;
mod claim;
mod follower;
mod guard;
mod janitor;
mod leader;
mod reconcile;
mod restore;
mod stop;
mod upload;
mod worker;

use std::rc::Rc;

pub(super) use self::worker::Host;
use self::worker::Worker;
pub use self::worker::{Tiering, TieringStop};
use crate::{
    io::{Env, race},
    limits::LOGS_SAMPLED_AT_A_TIME,
    shard::{
        context::Context,
        partition::{Partition, table::Table},
        values::tier::TierSample,
    },
    types::{PartitionIndex, ShardId, TopicPartition},
};

/// Uploads, deletes and downloads for the tiered partitions of `table`, until the shard stops.
pub(super) async fn run<E: Env>(
    context: Rc<Context<E>>,
    table: Rc<Table<E>>,
    host: Box<dyn Host<E>>,
    tiering: Tiering,
) {
    let worker = Worker::new(context, table, host, tiering);
    let (env, table) = (worker.env(), worker.table());
    env.spawn(Box::pin(stop::run(worker.clone())));
    if worker.context().id() == ShardId(0) {
        env.spawn_background(Box::pin(guard::run(worker.clone())));
        env.spawn_background(Box::pin(janitor::run(worker.clone())));
        env.spawn_background(Box::pin(janitor::run_deletions(worker.clone())));
    }
    while !worker.is_stopping() {
        for some in tiered_partitions(worker.context(), table).await.chunks(LOGS_SAMPLED_AT_A_TIME)
        {
            let partitions = some.iter().filter_map(|id| table.find(*id));
            partitions.for_each(|partition| start_task(&worker, &partition));
            env.yield_now().await;
        }
        table.remote().expire_downloads();
        // Many partitions get their roles at once.
        env.sleep(worker.interval() / 50).await;
        race(table.remote().news(), env.sleep(worker.interval())).await;
    }
}

/// The open partitions of tiered topics.
async fn tiered_partitions<E: Env>(context: &Context<E>, table: &Table<E>) -> Vec<TopicPartition> {
    let (image, mut open) = (context.image().clone(), Vec::new());
    if image.config().tier().is_none() && image.tiers().next().is_none() {
        return open;
    }
    for (count, topic) in (1_usize..).zip(image.topics()) {
        if image.is_tiered(topic) {
            let indexes = (0..).map(PartitionIndex).take(topic.partitions.len());
            let ids = indexes.map(|partition| TopicPartition { topic: topic.id, partition });
            open.extend(ids.filter(|id| table.find(*id).is_some()));
        }
        if count.is_multiple_of(LOGS_SAMPLED_AT_A_TIME) {
            context.env().yield_now().await;
        }
    }
    open
}

/// Samples the tiered partitions that the shard leads. Other tasks run in between.
pub(super) async fn samples<E: Env>(context: &Context<E>, table: &Table<E>) -> Vec<TierSample> {
    let mut samples = Vec::new();
    for some in tiered_partitions(context, table).await.chunks(LOGS_SAMPLED_AT_A_TIME) {
        let partitions = some.iter().filter_map(|id| table.find(*id));
        samples.extend(partitions.filter_map(|partition| sample(&partition)));
        context.env().yield_now().await;
    }
    samples
}

fn start_task<E: Env>(worker: &Rc<Worker<E>>, partition: &Partition<E>) {
    let Some(remote) = partition.tier().remote() else { return };
    let (env, worker, id) = (worker.env(), worker.clone(), partition.id);
    if let Some(start) = partition.tier().gate().deferred_restart() {
        if remote.begin_task() {
            env.spawn(Box::pin(follower::restart(worker, id, remote, start)));
        }
    } else if partition.leads() || partition.tier().gate().is_closed() {
        if remote.begin_task() {
            env.spawn_background(Box::pin(leader::run(worker, id, remote)));
        }
    } else if let Some(start) = remote.unchecked_leader_start() {
        if partition.subscription().is_some() && remote.begin_task() {
            env.spawn_background(Box::pin(follower::check_start(worker, id, remote, start)));
        }
    } else if partition.tier().gate().unnoted_agreement().is_some()
        && is_in_sync(partition, &worker)
    {
        let Some(partition) = worker.table().find(id) else { return };
        env.spawn_background(Box::pin(async move { agreement::note(&worker, &partition).await }));
    }
}

/// Whether a follower has the log of its leader, which serves only once it agrees with the bucket.
fn is_in_sync<E: Env>(partition: &Partition<E>, worker: &Worker<E>) -> bool {
    let (image, offsets) = (worker.image(), partition.log().offsets());
    let state =
        image.topic_by_id(partition.id.topic).and_then(|it| it.partition(partition.id.partition));
    state
        .is_some_and(|it| it.leader_epoch == partition.epoch() && it.isr.contains(&image.node_id()))
        && partition.subscription().is_some_and(|it| it.is_copying())
        && offsets.high_watermark() == offsets.log_end()
}

/// The partitions of `table` whose tasks keep failing, each with its error.
pub(super) async fn failing<E: Env>(
    context: &Context<E>,
    table: &Table<E>,
) -> Vec<(String, String)> {
    let describe = |id: TopicPartition| {
        let problem = table.find(id)?.tier().remote()?.problem()?;
        Some((context.name_of(id), problem.to_string()))
    };
    tiered_partitions(context, table).await.into_iter().filter_map(describe).collect()
}

fn sample<E: Env>(partition: &Partition<E>) -> Option<TierSample> {
    let settings = partition
        .tier()
        .retention()
        .settings()
        .filter(|_| partition.leads() || partition.tier().gate().is_closed())?;
    let (backlog, remote) =
        (partition.tier().retention().backlog(&settings), partition.tier().remote());
    let rolled_ms = backlog.first().and_then(|segment| segment.rolled_ms);
    let now_ms = partition.context().env().wall_ms();
    let waited_ms = rolled_ms.map_or(0, |ms| now_ms.saturating_sub(ms));
    // A segment that `remote.copy.lag.ms` has held back has not waited for that time.
    let lag_ms = settings.copy_lag.ms.filter(|_| !settings.has_no_lag()).unwrap_or(0);
    Some(TierSample {
        partition: partition.id,
        remote_bytes: remote.as_ref().map_or(Some(0), |it| it.manifest().map(|it| it.bytes())),
        backlog_bytes: backlog.iter().map(|segment| segment.bytes).sum(),
        backlog_ms: waited_ms.max(0).unsigned_abs().saturating_sub(lag_ms),
        is_failing: remote.is_some_and(|remote| remote.problem().is_some()),
    })
}
