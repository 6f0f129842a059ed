//! The work that one broker does for the whole cluster: it gives topics their tiers and manifests,
//! backs up the metadata, and empties the folders of deleted topics.
//!
//! The online broker with the lowest ID does it at once. The others look at it after a delay,
//! because that broker may lack the bucket's settings or a route to it. Two at once do no harm.
//! The backup has a tier before any of its manifests exists, and has its deletion before any of
//! them is deleted.

use std::{rc::Rc, sync::Arc};

use super::{restore, worker::Worker};
use crate::{
    error::Result,
    io::Env,
    limits::{TIER_DEPUTY_INTERVALS, TIER_SECOND_DELETION_INTERVALS, TIER_STARTUP_RACES},
    meta::{Image, TierChange},
    tier::{self, Folder, Root},
    types::{PartitionIndex, Tier, TierState, TopicId},
};

/// The tiers that begin in one change of the metadata.
const TIERS_PER_CHANGE: usize = 256;

/// The metadata, if it is this broker's turn after it has waited for so many check intervals.
fn duty<E: Env>(worker: &Worker<E>, waited: u32) -> Option<Arc<Image>> {
    let image = worker.image();
    let rank = image.unfenced_brokers().iter().position(|id| *id == image.node_id())?;
    let is_due = rank == 0 || waited >= TIER_DEPUTY_INTERVALS;
    (is_due && !worker.host().is_sick()).then_some(image)
}

/// Runs until the shard stops.
pub(super) async fn run<E: Env>(worker: Rc<Worker<E>>) {
    let (janitor, mut settled_version, mut failures) = (Janitor(&worker), None, 0);
    let mut quarters = 0_u32;
    while !worker.is_stopping() {
        let is_settled = Some(worker.image().version()) == settled_version;
        quarters = if is_settled { 0 } else { quarters.saturating_add(1) };
        let Some(image) = duty(&worker, quarters / 4).filter(|_| !is_settled) else {
            worker.env().sleep(worker.interval() / 4).await;
            continue;
        };
        let pause = match Box::pin(janitor.round(&image)).await {
            Ok(()) => {
                (settled_version, failures) = (Some(image.version()), 0);
                worker.interval() / 4
            }
            Err(error) => {
                failures += 1;
                let is_restoring = image.restore_request().is_some();
                let doing = if is_restoring { "restore from" } else { "back up the metadata to" };
                if failures > 1 {
                    worker.report(format_args!("{doing} the bucket"), &error);
                }
                worker.backoff(failures)
            }
        };
        worker.env().sleep(pause).await;
    }
}

struct Janitor<'a, E: Env>(&'a Worker<E>);

impl<E: Env> Janitor<'_, E> {
    /// Does what `image` calls for. Each change of the metadata leads to another round.
    async fn round(&self, image: &Arc<Image>) -> Result<()> {
        let (worker, env) = (self.0, self.0.env());
        let Some(root) = image.root_tier() else {
            return worker
                .submit(vec![TierChange::Begin { topic: TopicId::NONE, is_backup: true }])
                .await;
        };
        if root.ready == 0 {
            tier::check(&**worker.bucket(), TIER_STARTUP_RACES, env.next_u64()).await?;
            self.back_up(image, root).await?;
            return worker.submit(vec![TierChange::Ready(root.id, 1)]).await;
        }
        if let Some(request) = image.restore_request() {
            return Box::pin(restore::run(worker, request)).await;
        }
        let without_tier = image.topics().filter(|topic| image.tier_of(topic.id).is_none());
        let begin = without_tier.filter_map(|topic| {
            Some(TierChange::Begin { topic: topic.id, is_backup: topic.is_to_be_tiered()? })
        });
        let changes: Vec<_> = begin.take(TIERS_PER_CHANGE).collect();
        if !changes.is_empty() {
            return worker.submit(changes).await;
        }
        self.back_up(image, root).await?;
        self.create_manifests(image, root).await
    }

    async fn back_up(&self, image: &Arc<Image>, root: &Tier) -> Result<()> {
        let (env, copy) = (self.0.env(), image.clone());
        let records = env.run_long(move || Root::records_of(&copy)).await;
        Root::new(self.0.bucket(), root.id).write(image, &records, env.wall_ms()).await
    }

    async fn create_manifests(&self, image: &Image, root: &Tier) -> Result<()> {
        let (worker, now_ms) = (self.0, self.0.env().wall_ms());
        let count =
            |tier: &Tier| u32::try_from(image.topic_by_id(tier.topic_id)?.partitions.len()).ok();
        let live = image.tiers().filter(|tier| tier.state == TierState::Live);
        let short =
            live.filter_map(|tier| Some((tier, count(tier).filter(|it| *it > tier.ready)?)));
        let short: Vec<_> = short.take(TIERS_PER_CHANGE).collect();
        let folders = short.iter().flat_map(|(tier, count)| {
            let indexes = (tier.ready..*count).map(|index| PartitionIndex(index.cast_signed()));
            indexes.map(|index| Folder::new(worker.bucket(), tier, index))
        });
        tier::for_each(folders, async |folder| folder.create(root.id, now_ms).await).await?;
        let changes: Vec<_> =
            short.iter().map(|(it, count)| TierChange::Ready(it.id, *count)).collect();
        if changes.is_empty() { Ok(()) } else { worker.submit(changes).await }
    }
}

/// Empties the folders of deleted tiers until the shard stops. A large one delays no backup.
pub(super) async fn run_deletions<E: Env>(worker: Rc<Worker<E>>) {
    let (mut failures, mut waited) = (0, 0);
    while !worker.is_stopping() {
        waited = waited % TIER_DEPUTY_INTERVALS + 1;
        let outcome = match duty(&worker, waited) {
            Some(image) => Box::pin(delete_due(&worker, &image)).await,
            None => Ok(()),
        };
        failures = if outcome.is_ok() { 0 } else { failures + 1 };
        if let Some(error) = outcome.err().filter(|_| failures > 1) {
            worker.report(format_args!("delete a topic from the bucket"), &error);
        }
        worker.env().sleep(worker.backoff(failures).max(worker.interval())).await;
    }
}

async fn delete_due<E: Env>(worker: &Worker<E>, image: &Image) -> Result<()> {
    let wait = worker.interval() * TIER_SECOND_DELETION_INTERVALS;
    let next_state = |tier: &Tier| match (tier.state, worker.env().wall_ms()) {
        (TierState::Deleted, now_ms) => Some(TierState::Emptied(now_ms)),
        (TierState::Emptied(ms), now_ms) => {
            (u128::from(now_ms.abs_diff(ms)) >= wait.as_millis()).then_some(TierState::Gone)
        }
        (TierState::Live | TierState::Gone, _) => None,
    };
    let mut due = image.tiers().filter(|tier| next_state(tier).is_some()).peekable();
    let Some(root) = image.root_tier().filter(|_| due.peek().is_some()) else { return Ok(()) };
    // This also proves that it is the right bucket, in which an empty folder means something.
    let backup = Root::new(worker.bucket(), root.id).read().await?;
    for tier in due.filter(|tier| backup.has_deleted(tier.id)) {
        tier::empty_folder(worker.bucket(), tier, root.id).await?;
        let changes = next_state(tier).map(|state| TierChange::Advance(tier.id, state));
        worker.submit(Vec::from_iter(changes)).await?;
    }
    Ok(())
}
