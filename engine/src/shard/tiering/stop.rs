//! What a clean shutdown does for the bucket: the last uploads, the last backup, and signing off.

use std::rc::Rc;

use super::{
    guard, janitor,
    worker::{Phase, Worker},
};
use crate::{
    error::Result,
    io::{Env, race},
    limits::TIER_STOP_WAIT,
    meta::TierChange,
    shard::partition::{Partition, remote::shared::Access},
    types::{Offset, ShardId, TierId},
};

/// Serves the requests of a [`super::TieringStop`], if the shard has one.
pub(super) async fn run<E: Env>(worker: Rc<Worker<E>>) {
    let Some(steps) = worker.steps() else { return };
    let (env, mut is_done) = (worker.env(), false);
    loop {
        steps.requested.wait().await;
        if steps.is_last.get() {
            break;
        }
        worker.set_phase(Phase::Hurrying);
        is_done = race(upload_rest(&worker), env.sleep(TIER_STOP_WAIT)).await.is_some();
        if !is_done {
            crate::notice!(
                "millrace: stopping before the bucket has all records; they stay on disk"
            );
        }
        worker.set_phase(Phase::Running);
        // A request to end may have come meanwhile.
        if !steps.is_last.get() {
            steps.requested.rearm();
            steps.served.fire();
        }
    }
    worker.set_phase(Phase::Leaving);
    let is_first = worker.context().id() == ShardId(0);
    let is_sound = worker.shared().problems().is_empty();
    if let Some(root) = worker.shared().writer().filter(|_| is_first && is_sound) {
        let limit = env.sleep(if is_done { TIER_STOP_WAIT } else { TIER_STOP_WAIT / 4 });
        let _its_successor_asks = race(Box::pin(leave(&worker, root)), limit).await;
    }
    worker.set_phase(Phase::Ended);
    steps.served.fire();
}

/// Completes when the bucket has the stable records of this moment, as far as it can get them.
async fn upload_rest<E: Env>(worker: &Worker<E>) {
    let with_end = |it: Rc<Partition<E>>| (it.id, it.log().offsets().last_stable_offset());
    let mut left: Vec<_> = worker.table().all().into_iter().map(with_end).collect();
    loop {
        let is_waiting = |(id, end): &(_, Offset)| {
            worker.table().find(*id).is_some_and(|it| hurry(worker, &it, *end))
        };
        left.retain(is_waiting);
        match worker.shared().access() {
            Access::Denied => return,
            Access::Granted(_) if left.is_empty() => return,
            _ if left.is_empty() && !worker.image().supports_tiers() => return,
            _ => worker.env().sleep(worker.interval() / 50).await,
        }
    }
}

/// Returns whether the partition is still on its way to upload the records before `end`.
fn hurry<E: Env>(worker: &Worker<E>, partition: &Partition<E>, end: Offset) -> bool {
    let image = worker.image();
    let topic = image.topic_by_id(partition.id.topic);
    let is_wanted = partition.leads()
        && !partition.is_log_empty()
        && image.supports_tiers()
        && image.config().tier().is_some_and(|it| it.upload_ms.is_some())
        && topic.is_some_and(|topic| topic.is_to_be_tiered().is_some())
        && partition
            .tier()
            .retention()
            .settings()
            .is_none_or(|it| it.has_no_lag() && !it.is_copy_disabled);
    let Some(remote) = partition.tier().remote() else { return is_wanted };
    remote.wake();
    is_wanted && remote.problem().is_none() && remote.manifest().is_none_or(|it| it.end() < end)
}

/// A single node raises its generation, so that no earlier copy of its disk can take its place. A
/// member may have lost its quorum by now, and its leaving has changed the metadata anyway.
async fn leave<E: Env>(worker: &Worker<E>, root: TierId) -> Result<()> {
    assert!(worker.phase() == Phase::Leaving, "the guard would sign on again");
    let before = worker.image().tier_generation();
    while !worker.image().is_replicated() {
        let (image, generation) = (worker.image(), worker.image().tier_generation());
        match janitor::back_up(worker, &image, root).await {
            Ok(true) if generation > before => break,
            Ok(true) => worker.submit(vec![TierChange::Ready(root, generation + 1)]).await?,
            // The janitor may have come first.
            Ok(false) | Err(_) => {}
        }
        worker.env().sleep(worker.interval() / 50).await;
    }
    guard::sign_off(worker, root).await
}
