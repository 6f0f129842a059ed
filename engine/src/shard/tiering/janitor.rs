//! The work that one broker does for the whole cluster: it gives topics their tiers and manifests,
//! backs up the metadata, and empties the folders of deleted topics.
//!
//! The online broker with the lowest ID does it at once. The others look at it after a delay,
//! because that broker may lack the bucket's settings or a route to it. Two at once do no harm.
//! The backup has a tier before any of its manifests exists, and has its deletion before any of
//! them is deleted. Nothing in the bucket changes unless the guard allows it.

use std::{rc::Rc, sync::Arc};

use super::{restore, worker::Worker};
use crate::{
    error::Result,
    io::Env,
    limits::{TIER_DEPUTY_INTERVALS, TIER_SECOND_DELETION_INTERVALS},
    meta::{Image, TierChange},
    shard::partition::remote::shared::Task,
    tier::{self, Folder, Root},
    types::{PartitionIndex, Tier, TierId, TierState, TopicId},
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
            worker.shared().set_problem(Task::Janitor, None);
            worker.env().sleep(worker.interval() / 4).await;
            continue;
        };
        let outcome = Box::pin(janitor.round(&image)).await;
        if matches!(outcome, Ok(true)) {
            settled_version = Some(image.version());
        }
        failures = if outcome.is_ok() { 0 } else { failures + 1 };
        let doing = match image.restore_request() {
            Some(_) => "restore from the bucket",
            None => "back up the metadata to the bucket",
        };
        worker.note(Task::Janitor, failures, doing, &outcome.map(drop));
        worker.env().sleep(worker.backoff(failures)).await;
    }
}

/// Uploads the backup of `image`. Returns `false` if it has raised the generation instead.
pub(super) async fn back_up<E: Env>(
    worker: &Worker<E>,
    image: &Arc<Image>,
    root: TierId,
) -> Result<bool> {
    assert!(!worker.is_read_only(), "a drill has no backup of its own");
    let (env, copy) = (worker.env(), image.clone());
    let records = env.run_long(move || copy.encode_backup()).await;
    let is_written = Root::new(worker.bucket(), root).write(image, &records, env.wall_ms()).await?;
    let generation = image.tier_generation();
    if is_written && generation > 0 {
        return Ok(true);
    }
    worker.submit(vec![TierChange::Ready(root, generation + 1)]).await.map(|()| false)
}

struct Janitor<'a, E: Env>(&'a Worker<E>);

impl<E: Env> Janitor<'_, E> {
    /// Does what `image` calls for. Each change of the metadata leads to another round. Returns
    /// `false` if it must wait for the guard.
    async fn round(&self, image: &Arc<Image>) -> Result<bool> {
        let worker = self.0;
        let Some(root) = image.root_tier() else {
            let begin = TierChange::Begin { topic: TopicId::NONE, is_backup: true };
            return worker.submit(vec![begin]).await.map(|()| true);
        };
        if let Some(request) = image.restore_request() {
            let has_backup = root.ready > 0 || worker.shared().writer().is_none();
            return match has_backup {
                true => Box::pin(restore::run(worker, request)).await,
                false => back_up(worker, image, root.id).await.map(|_| true),
            };
        }
        if worker.shared().writer() != Some(root.id) {
            return Ok(worker.is_read_only());
        }
        self.keep_up(image, root).await.map(|()| true)
    }

    async fn keep_up(&self, image: &Arc<Image>, root: &Tier) -> Result<()> {
        let worker = self.0;
        let without_tier = image.topics().filter(|topic| image.tier_of(topic.id).is_none());
        let begin = without_tier.filter_map(|topic| {
            Some(TierChange::Begin { topic: topic.id, is_backup: topic.is_to_be_tiered()? })
        });
        let changes: Vec<_> = begin.take(TIERS_PER_CHANGE).collect();
        if !changes.is_empty() {
            return worker.submit(changes).await;
        }
        match back_up(worker, image, root.id).await? {
            true => self.create_manifests(image, root).await,
            false => Ok(()),
        }
    }

    async fn create_manifests(&self, image: &Image, root: &Tier) -> Result<()> {
        let (worker, now_ms) = (self.0, self.0.env().wall_ms());
        assert!(root.ready > 0, "the backup has a tier before its manifests exist");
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
        // A broker that has failed goes on, so that its problem does not come and go.
        let outcome = match duty(&worker, if failures > 0 { u32::MAX } else { waited }) {
            Some(image) => Box::pin(delete_due(&worker, &image)).await,
            None => Ok(()),
        };
        failures = if outcome.is_ok() { 0 } else { failures + 1 };
        worker.note(Task::Deletions, failures, "delete a topic from the bucket", &outcome);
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
    let Some(root) = worker.shared().writer().filter(|_| due.peek().is_some()) else {
        return Ok(());
    };
    // This also proves that it is the right bucket, in which an empty folder means something.
    let backup = Root::new(worker.bucket(), root).read().await?;
    backup.age().check(&worker.image())?;
    for tier in due.filter(|tier| backup.has_deleted(tier.id)) {
        assert!(tier.state != TierState::Live && tier.id != root, "only a deleted tier is emptied");
        tier::empty_folder(worker.bucket(), tier, root).await?;
        let changes = next_state(tier).map(|state| TierChange::Advance(tier.id, state));
        worker.submit(Vec::from_iter(changes)).await?;
    }
    Ok(())
}
