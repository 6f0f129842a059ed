//! The tasks of `millrace tier`: filling a cluster from a metadata backup, taking a bucket back,
//! and starting over. After a restore, the leaders start from their manifests.
//!
//! ACLs and users come first, so that no topic is ever unprotected. `__consumer_offsets` comes
//! last, because a coordinator forgets the offsets of topics that do not exist.

use std::sync::Arc;

use super::worker::Worker;
use crate::{
    config::{TIER_RESTORE, TierAction, TierRequest},
    error::{Error, Kind, Result},
    group::OFFSETS_TOPIC,
    io::Env,
    limits::{
        MIRROR_EPOCH_JUMP, MIRROR_FIRST_EPOCH_MAX, TIER_CHECK_INTERVAL, TOPIC_PARTITIONS_MAX,
    },
    meta::{Image, RestoreStep, SavedTopic, TierChange},
    tier::{self, Backup, Folder, Lineage, Manifest, Root},
    types::{LeaderEpoch, Offset, PartitionIndex, Tier, TierId, TierState},
};

/// The steps that go into one change of the metadata.
const STEPS_PER_CHANGE: usize = 64;

/// The repairs of a manifest that raise the leader epochs of its restore, which are limited.
const REPAIRS_MAX: u32 = 16;

fn invalid(text: impl Into<String>) -> Error {
    Error::new(Kind::Invalid, text)
}

/// Carries out the task that `value` asks for, or what is left of it. Returns `false` if it must
/// wait for the guard.
pub(super) async fn run<E: Env>(worker: &Worker<E>, value: &str) -> Result<bool> {
    let unknown = || invalid(format!("{TIER_RESTORE} does not name a task and a backup"));
    let request = TierRequest::parse(value).ok_or_else(unknown)?;
    let named = TierId::parse(&request.backup).ok_or_else(unknown)?;
    if request.is_read_only != worker.is_read_only() {
        return Err(invalid("--read-only and millrace.tier.read.only=true go only together"));
    }
    let (owner, image) = (worker.owner()?, worker.image());
    let task = Task { worker, image, value, request, named, owner };
    let may_go_on = worker.is_read_only() || worker.shared().writer().is_some();
    match task.request.action {
        TierAction::StartOver => task.start_over().await?,
        TierAction::TakeBack if named == owner => Box::pin(task.replace_root()).await?,
        _ if !may_go_on => return Ok(false),
        TierAction::TakeBack => Box::pin(task.take_back()).await?,
        _ if named == owner => return Err(invalid("a cluster cannot restore its own backup")),
        _ => Box::pin(task.restore()).await?,
    }
    Ok(true)
}

struct Task<'a, E: Env> {
    worker: &'a Worker<E>,
    image: Arc<Image>,
    value: &'a str,
    request: TierRequest,
    /// The root tier that the request names.
    named: TierId,
    /// The root tier of this cluster.
    owner: TierId,
}

impl<E: Env> Task<'_, E> {
    async fn submit(&self, steps: impl IntoIterator<Item = RestoreStep>) -> Result<()> {
        let change = |step| TierChange::Restore(self.value.to_owned(), Box::new(step));
        let changes: Vec<_> = steps.into_iter().map(change).collect();
        for some in changes.chunks(STEPS_PER_CHANGE) {
            self.worker.submit(some.to_vec()).await?;
        }
        Ok(())
    }

    fn folders(&self, tier: &Tier, partitions: usize) -> Vec<(PartitionIndex, Folder)> {
        let count = if tier.is_root() { 0 } else { partitions.min(TOPIC_PARTITIONS_MAX) };
        let indexes = (0..).map(PartitionIndex).take(count);
        indexes.map(|index| (index, Folder::new(self.worker.bucket(), tier, index))).collect()
    }

    async fn restore(&self) -> Result<()> {
        assert_ne!(self.named, self.owner, "a cluster restores another one's backup");
        let backup = Root::new(self.worker.bucket(), self.named).read().await?;
        let is_absent = |topic: &&SavedTopic| self.image.topic_by_id(topic.id).is_none();
        let (mut topics, left_out): (Vec<_>, Vec<_>) =
            backup.topics().filter(is_absent).partition(|it| self.request.includes(&it.name));
        topics.sort_by_key(|topic| topic.name == OFFSETS_TOPIC);
        let is_whole = self.request.action == TierAction::Restore;
        let has_begun = is_whole && topics.len() + left_out.len() < backup.topics().count();
        if !has_begun {
            Box::pin(self.check_owner(&backup)).await?;
        }
        if is_whole && !has_begun {
            let early = self.image.topics().filter(|topic| topic.is_automatic());
            self.submit(early.map(|topic| RestoreStep::Remove(topic.id)).collect::<Vec<_>>())
                .await?;
            self.submit(backup.saved().others.iter().cloned().map(RestoreStep::Record)).await?;
        }
        for topic in topics {
            self.submit([RestoreStep::Topic(Box::pin(self.take_over(topic)).await?)]).await?;
        }
        // The old backup is the way back to a topic that was left out.
        if !self.request.is_read_only && left_out.iter().all(|topic| topic.tier.is_none()) {
            for tier in &backup.saved().deleted {
                let take =
                    async |(_, it): (_, Folder)| it.take_over(self.owner, false, false).await;
                // A corrupt manifest is deleted like any other object.
                match tier::for_each(self.folders(tier, tier.ready as usize), take).await {
                    Err(error) if error.kind() != Kind::Corrupt => return Err(error),
                    _ => self.submit([RestoreStep::Deleted(tier.clone())]).await?,
                }
            }
            self.submit([RestoreStep::Deleted(backup.root()), RestoreStep::Finish]).await?;
        } else {
            self.submit([RestoreStep::Finish]).await?;
        }
        crate::notice!(info: "millrace: the metadata has been restored from the bucket");
        Ok(())
    }

    async fn check_owner(&self, backup: &Backup) -> Result<()> {
        let (worker, env) = (self.worker, self.worker.env());
        if self.request.is_read_only || self.request.takes_over {
            return Ok(());
        }
        let scale = worker.interval().div_duration_f64(TIER_CHECK_INTERVAL);
        let pause = async |time: std::time::Duration| env.sleep(time.mul_f64(scale)).await;
        let (own, topics) = (self.owner.to_string(), |name: &str| self.request.includes(name));
        let found =
            tier::find_living_owner(worker.bucket(), backup, topics, (&own, env.wall_ms()), pause);
        found.await?.map_or(Ok(()), |sign| {
            Err(invalid(format!(
                "the cluster that owns it is running: {sign}; stop it, or pass --take-over"
            )))
        })
    }

    /// The manifest that a partition starts from. The old cluster is then locked out of it. `None`
    /// if there is none yet, and a read-only restore cannot create one.
    async fn manifest(
        &self,
        tier: &Tier,
        index: PartitionIndex,
        folder: &Folder,
    ) -> Result<Option<Manifest>> {
        let TierRequest { is_read_only, falls_back, .. } = self.request;
        if is_read_only {
            if !tier.is_ready(index) && folder.find_manifest().await?.is_none() {
                return Ok(None);
            }
            let found = folder.manifest().await?;
            return Ok(Some(match falls_back {
                true => Box::pin(folder.inspect(found, tier.is_backup)).await?.usable,
                false => found.0,
            }));
        }
        if let Some(taken) =
            Box::pin(folder.take_over(self.owner, tier.is_backup, falls_back)).await?
        {
            return Ok(Some(taken));
        }
        if !tier.is_ready(index) {
            folder.create(self.owner, self.worker.env().wall_ms()).await?;
        }
        Ok(Some(folder.manifest().await?.0))
    }

    /// Returns the topic with its new leader epoch and its ends.
    async fn take_over(&self, topic: &SavedTopic) -> Result<SavedTopic> {
        let mut manifests = Vec::new();
        if let Some(tier) = &topic.tier {
            let take = async |(index, folder)| self.manifest(tier, index, &folder).await;
            let taken = tier::for_each(self.folders(tier, topic.partitions), take).await?;
            manifests = taken.into_iter().map_while(|manifest| manifest).collect();
        }
        let epochs = manifests.iter().map(|manifest| manifest.writer().leader_epoch);
        let highest = epochs.fold(topic.leader_epoch, Ord::max);
        // Each take-back may have left the objects of an earlier restore, with that one's epochs.
        let repairs = manifests.iter().map(Manifest::era).max().unwrap_or(0).min(REPAIRS_MAX);
        let jump = MIRROR_EPOCH_JUMP * (1 + repairs.cast_signed());
        let leader_epoch = LeaderEpoch(highest.0.max(0).saturating_add(jump));
        if leader_epoch.0 > MIRROR_FIRST_EPOCH_MAX {
            return Err(invalid(format!(
                "the leader epoch of {} is too high; exclude the topic",
                topic.name
            )));
        }
        assert!(leader_epoch > highest, "the restored leaders outrank all earlier ones");
        assert!(manifests.len() <= topic.partitions, "each manifest has a partition");
        let restored_ends: Vec<Offset> = manifests.iter().map(Manifest::end).collect();
        let ready = u32::try_from(restored_ends.len()).expect("a topic's partitions are bounded");
        let tier = topic.tier.clone().map(|it| Tier {
            ready,
            first_epoch: leader_epoch,
            restored_ends,
            ..it
        });
        Ok(SavedTopic { leader_epoch, tier, ..topic.clone() })
    }

    /// The root goes last, together with the request, so that no new tier is forgotten.
    async fn start_over(&self) -> Result<()> {
        let others =
            self.image.tiers().filter(|it| it.id != self.owner && self.named == self.owner);
        self.submit(others.map(|tier| RestoreStep::Forget(tier.id)).collect::<Vec<_>>()).await?;
        self.submit([RestoreStep::Forget(self.named), RestoreStep::Finish]).await
    }

    fn live_tiers(&self) -> Vec<&Arc<Tier>> {
        self.image.tiers().filter(|it| it.state == TierState::Live && !it.is_root()).collect()
    }

    /// The first step of taking a bucket back. The new root tier locks out every copy of this
    /// cluster too. A bucket that has none of its folders is the wrong one.
    async fn replace_root(&self) -> Result<()> {
        let folders = self.worker.bucket().folders().await;
        let folders = folders.map_err(|error| Error::new(Kind::Retry, error.to_string()))?;
        let used: Vec<_> = self.live_tiers().into_iter().filter(|it| it.ready > 0).collect();
        match used.is_empty() || used.iter().any(|tier| folders.contains(&tier.folder())) {
            true => self.submit([RestoreStep::Forget(self.owner)]).await,
            false => self.submit([RestoreStep::Finish]).await,
        }
    }

    /// Takes all manifests, and has the backups of their owners deleted unless they name more.
    async fn take_back(&self) -> Result<()> {
        assert_ne!(self.named, self.owner, "the new root locks out the copies of this cluster");
        let (mut owners, now_ms) = (vec![self.named], self.worker.env().wall_ms());
        for tier in self.live_tiers() {
            let topic = self.image.topic_by_id(tier.topic_id).expect("a live tier has a topic");
            let take = async |(partition, folder): (_, Folder)| {
                let epoch =
                    topic.partition(partition).map(|it| it.leader_epoch).unwrap_or_default();
                let lineage = Lineage { tier, partition, epoch };
                Box::pin(folder.take_back(self.owner, lineage, now_ms)).await
            };
            owners.extend(tier::for_each(self.folders(tier, tier.ready as usize), take).await?);
        }
        owners.sort_unstable();
        owners.dedup();
        for id in owners.into_iter().filter(|id| *id != self.owner) {
            let is_ours = |topic: &SavedTopic| {
                topic.tier.as_ref().is_none_or(|it| {
                    self.image.tier_of(topic.id).is_some_and(|own| own.id == it.id)
                })
            };
            match Root::new(self.worker.bucket(), id).read().await {
                Ok(it) if it.topics().all(is_ours) => {
                    self.submit([RestoreStep::Deleted(it.root())]).await?
                }
                Err(error) if error.kind() != Kind::Corrupt => return Err(error),
                _ => {}
            }
        }
        crate::notice!(info: "millrace: this cluster has taken its bucket back");
        self.submit([RestoreStep::Finish]).await
    }
}
