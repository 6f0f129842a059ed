//! Finds out what a restore would bring back, and what is known to be lost. It changes nothing.

use std::{collections::BTreeMap, pin::pin, rc::Rc};

use futures_util::TryStreamExt;

use super::{
    backup::Backup,
    folder::{Folder, corrupt, for_each},
    inspect::Inspection,
    manifest::Manifest,
};
use crate::{
    error::{Kind, Result},
    group::{
        OFFSETS_TOPIC,
        restored::{Lowering, Named},
    },
    io::bucket::Bucket,
    meta::SavedTopic,
    types::{Offset, PartitionIndex},
};

/// What the bucket has of one topic.
#[derive(Clone, Debug, Default)]
pub struct TopicSurvey {
    /// The topic's name.
    pub name: String,
    /// The replicas that each partition had.
    pub replication_factor: usize,
    /// Whether it was tiered. Otherwise it comes back empty.
    pub is_tiered: bool,
    /// The end offset of each partition in the bucket.
    pub ends: Vec<i64>,
    /// The offsets between the partitions' starts and ends.
    pub offsets: u64,
    /// The bytes of its batches.
    pub bytes: u64,
    /// The offsets beyond the ends that a leader or a consumer group had seen. More may be lost.
    pub lost_offsets: u64,
    /// The time of the newest upload, in ms since the Unix epoch.
    pub last_upload_ms: Option<i64>,
    /// One line for each corrupt or missing object that prevents its restore.
    pub faults: Vec<String>,
    /// Whether a restore that falls back gets past all faults. The numbers are those of such a one.
    pub can_fall_back: bool,
    /// The offsets before the ends whose objects are missing or corrupt.
    pub unreadable_offsets: u64,
}

/// The manifests of one topic, by partition.
type Manifests = Vec<Option<(Folder, Inspection)>>;

/// Surveys each topic of `backup`, in the order of [`Backup::topic_names`].
///
/// # Errors
/// The store does not respond.
pub async fn survey(bucket: &Rc<dyn Bucket>, backup: &Backup) -> Result<Vec<TopicSurvey>> {
    let (mut topics, mut seen_ends, mut of_offsets) = (Vec::new(), Vec::new(), Manifests::new());
    for topic in backup.topics() {
        let (survey, manifests) = survey_topic(bucket, topic).await?;
        let seen_end =
            |(_, it): &(_, Inspection)| it.found.0.writer().seen_end.max(it.found.0.end()).0;
        let seen = manifests.iter().map(|it| it.as_ref().map_or(0, seen_end));
        seen_ends.push(seen.collect::<Vec<_>>());
        topics.push(survey);
        if topic.name == OFFSETS_TOPIC {
            of_offsets = manifests;
        }
    }
    let places: BTreeMap<_, _> = backup.topic_names().zip(0..).collect();
    let place = |name: &str, index| places.get(name).copied().zip(usize::try_from(index).ok());
    let mut faults = Vec::new();
    for (folder, inspection) in of_offsets.iter().flatten() {
        let end_of = |topic: Named<'_>, index: i32| {
            let Named::Name(name) = topic else { return None };
            let (at, index): (usize, usize) = place(name, index)?;
            topics[at].ends.get(index).copied().map(Offset)
        };
        let mut lowering = Lowering::new(end_of);
        match Box::pin(replay(folder, &inspection.usable, &mut lowering)).await {
            // A running leader may have replaced an object since the inspection.
            Err(error) if error.kind() == Kind::Corrupt => {
                let is_same = folder.manifest().await?.1 == inspection.found.1;
                faults.extend(is_same.then(|| error.to_string()));
            }
            other => other?,
        }
        for (name, index, offset) in lowering.finish().filter_map(|it| it.committed) {
            let (at, index) = place(&name, index).expect("it had an end");
            seen_ends[at][index] = offset.0.max(seen_ends[at][index]);
        }
    }
    for (topic, seen) in topics.iter_mut().zip(seen_ends) {
        let lost = seen.iter().zip(&topic.ends).map(|(seen, end)| seen.max(end).abs_diff(*end));
        topic.lost_offsets = lost.fold(topic.unreadable_offsets, u64::saturating_add);
        if topic.name == OFFSETS_TOPIC {
            topic.can_fall_back &= faults.is_empty();
            topic.faults.append(&mut faults);
        }
    }
    Ok(topics)
}

async fn survey_topic(
    bucket: &Rc<dyn Bucket>,
    topic: &SavedTopic,
) -> Result<(TopicSurvey, Manifests)> {
    let read = async |index: PartitionIndex| {
        let Some(tier) = &topic.tier else { return Ok(Ok(None)) };
        let folder = Folder::new(bucket, tier, index);
        let found = async {
            let found = match folder.find_manifest().await? {
                None if !tier.is_ready(index) && folder.is_unused().await? => return Ok(None),
                None => folder.manifest().await?,
                Some(found) => found,
            };
            Ok(Some((folder.clone(), Box::pin(folder.inspect(found, tier.is_backup)).await?)))
        };
        match found.await as Result<_> {
            Err(error) if error.kind() != Kind::Corrupt => Err(error),
            found => Ok(found),
        }
    };
    let mut survey = TopicSurvey {
        name: topic.name.clone(),
        replication_factor: topic.replication_factor,
        is_tiered: topic.tier.is_some(),
        can_fall_back: true,
        ..TopicSurvey::default()
    };
    let mut manifests = Manifests::new();
    for found in for_each((0..).map(PartitionIndex).take(topic.partitions), read).await? {
        survey.faults.extend(found.as_ref().err().map(ToString::to_string));
        survey.can_fall_back &= found.is_ok();
        let found = found.ok().flatten();
        survey.add(found.as_ref().map(|(_, inspection)| inspection));
        manifests.push(found);
    }
    Ok((survey, manifests))
}

impl TopicSurvey {
    fn add(&mut self, inspection: Option<&Inspection>) {
        self.ends.push(inspection.map_or(0, |it| it.usable.end().0));
        let Some(Inspection { usable: manifest, faults, unreadable, .. }) = inspection else {
            return;
        };
        self.faults.extend(faults.iter().map(ToString::to_string));
        self.unreadable_offsets = self.unreadable_offsets.saturating_add(*unreadable);
        self.offsets = self.offsets.saturating_add(manifest.end().0.abs_diff(manifest.start().0));
        self.bytes = self.bytes.saturating_add(manifest.bytes());
        let uploaded_ms = manifest.ranges().last().map(|range| range.uploaded_ms);
        self.last_upload_ms = self.last_upload_ms.max(uploaded_ms);
    }
}

async fn replay(
    folder: &Folder,
    manifest: &Manifest,
    lowering: &mut Lowering<impl Fn(Named<'_>, i32) -> Option<Offset>>,
) -> Result<()> {
    for range in manifest.ranges() {
        let index = folder.index(range).await?;
        let mut blocks = pin!(folder.blocks(range, &index));
        while let Some(block) = blocks.try_next().await? {
            lowering.add(&block).map_err(|_| corrupt(folder.path()))?;
        }
    }
    for (open, outcome) in folder.state(manifest).await?.open_transactions() {
        lowering.end(open.producer.id, outcome);
    }
    Ok(())
}
