//! Fills an empty cluster from a metadata backup. The leaders then start from their manifests.
//!
//! ACLs and users come first, so that no topic is ever unprotected. `__consumer_offsets` comes
//! last, because a coordinator forgets the offsets of topics that do not exist.

use super::worker::Worker;
use crate::{
    config::TIER_RESTORE,
    error::{Error, Kind, Result},
    group::OFFSETS_TOPIC,
    io::Env,
    limits::{MIRROR_EPOCH_JUMP, MIRROR_FIRST_EPOCH_MAX, TOPIC_PARTITIONS_MAX},
    meta::{RestoreStep, SavedTopic, TierChange},
    tier::{self, Folder, Manifest, Request, Root},
    types::{LeaderEpoch, Offset, PartitionIndex, Tier},
};

/// The records that go into one change of the metadata.
const RECORDS_PER_CHANGE: usize = 64;

/// Carries out the restore that `value` asks for, or what is left of it.
pub(super) async fn run<E: Env>(worker: &Worker<E>, value: &str) -> Result<()> {
    let (owner, image) = (worker.owner()?, worker.image());
    let request =
        Request::parse(value).filter(|request| request.root != owner).ok_or_else(|| {
            Error::new(
                Kind::Invalid,
                format!("{TIER_RESTORE} does not name another cluster's backup"),
            )
        })?;
    let backup = Root::new(worker.bucket(), request.root).read().await?;
    let submit = async |steps: Vec<RestoreStep>| {
        let change = |step| TierChange::Restore(value.to_owned(), Box::new(step));
        worker.submit(steps.into_iter().map(change).collect()).await
    };
    for records in backup.saved().others.chunks(RECORDS_PER_CHANGE) {
        submit(records.iter().cloned().map(RestoreStep::Record).collect()).await?;
    }
    let is_left = |topic: &&SavedTopic| {
        image.topic_by_id(topic.id).is_none() && !request.excluded.contains(&topic.name.as_str())
    };
    let mut topics: Vec<_> = backup.topics().filter(is_left).collect();
    topics.sort_by_key(|topic| topic.name == OFFSETS_TOPIC);
    for topic in topics {
        submit(vec![RestoreStep::Topic(take_over(worker, topic).await?)]).await?;
    }
    for tier in &backup.saved().deleted {
        // A corrupt manifest is deleted like any other object.
        match take_over_manifests(worker, tier, tier.ready as usize).await {
            Err(error) if error.kind() != Kind::Corrupt => return Err(error),
            _ => submit(vec![RestoreStep::Deleted(tier.clone())]).await?,
        }
    }
    submit(vec![RestoreStep::Finish(backup.root())]).await?;
    crate::notice!(info: "millrace: the metadata has been restored from the bucket");
    Ok(())
}

async fn take_over_manifests<E: Env>(
    worker: &Worker<E>,
    tier: &Tier,
    partitions: usize,
) -> Result<Vec<Option<Manifest>>> {
    let (owner, count) = (worker.owner()?, if tier.is_root() { 0 } else { partitions });
    let indexes = (0..).map(PartitionIndex).take(count.min(TOPIC_PARTITIONS_MAX));
    let folders = indexes.map(|index| Folder::new(worker.bucket(), tier, index));
    tier::for_each(folders, async |folder| folder.take_over(owner).await).await
}

/// Locks the old cluster out of a topic. Returns the topic with its new leader epoch and its ends.
async fn take_over<E: Env>(worker: &Worker<E>, topic: &SavedTopic) -> Result<SavedTopic> {
    let mut manifests = Vec::new();
    if let Some(tier) = &topic.tier {
        let found = take_over_manifests(worker, tier, topic.partitions).await?;
        for (index, manifest) in (0..).map(PartitionIndex).zip(found) {
            let folder = Folder::new(worker.bucket(), tier, index);
            if manifest.is_none() && !tier.is_ready(index) {
                folder.create(worker.owner()?, worker.env().wall_ms()).await?;
            }
            manifests.push(match manifest {
                Some(manifest) => manifest,
                None => folder.manifest().await?.0,
            });
        }
    }
    let epochs = manifests.iter().map(|manifest| manifest.writer().leader_epoch);
    let highest = epochs.fold(topic.leader_epoch, Ord::max);
    let leader_epoch = LeaderEpoch(highest.0.max(0).saturating_add(MIRROR_EPOCH_JUMP));
    if leader_epoch.0 > MIRROR_FIRST_EPOCH_MAX {
        let text = format!("the leader epoch of {} is too high; exclude the topic", topic.name);
        return Err(Error::new(Kind::Invalid, text));
    }
    let restored_ends: Vec<Offset> = manifests.iter().map(Manifest::end).collect();
    let ready = u32::try_from(restored_ends.len()).expect("a topic's partitions are bounded");
    let tier =
        topic.tier.clone().map(|it| Tier { ready, first_epoch: leader_epoch, restored_ends, ..it });
    Ok(SavedTopic { leader_epoch, tier, ..topic.clone() })
}
