//! The writes of a manifest that no leader makes: a new owner, and a rebuild from the objects.
//!
//! None of them deletes an object. One that drops ranges begins a new era, so that no sweep does.

use std::rc::Rc;

use super::{
    backup::Backup,
    folder::{Folder, Sizes, corrupt},
    inspect::{highest_term, if_intact},
    manifest::{Manifest, Range},
    name::{MANIFEST, Name, ObjectKind, RangeId},
};
use crate::{
    error::{Error, Kind, Result},
    io::bucket::{Bucket, Condition},
    limits::{MIRROR_EPOCH_JUMP, SEGMENT_BASES},
    types::{LeaderEpoch, Offset, PartitionIndex, Tier, TierId},
};

/// How often a new owner tries to come between the writes of a running cluster.
const ATTEMPTS: usize = 16;

/// Tells a cluster's ranges of a partition from those of other clusters that have had its folder.
#[derive(Clone, Copy)]
pub(crate) struct Lineage<'a> {
    pub(crate) tier: &'a Tier,
    pub(crate) partition: PartitionIndex,
    /// A recent leader epoch of the partition.
    pub(crate) epoch: LeaderEpoch,
}

impl Lineage<'_> {
    /// Whether a cluster that was restored from this one has uploaded `range`, or the cluster that
    /// this one was restored from has uploaded it since.
    fn is_foreign(&self, range: &Range) -> bool {
        let foreign_from = LeaderEpoch(self.epoch.0.saturating_add(MIRROR_EPOCH_JUMP / 2));
        range.first_epoch.max(range.last_epoch) >= foreign_from
            || range.is_of_predecessor(self.tier, self.partition)
    }
}

/// What [`rebuild`] has found for one partition.
#[derive(Clone, Debug)]
pub struct Rebuilt {
    /// Whether the manifest is missing, corrupt or out of date.
    pub is_needed: bool,
    /// The first offset of the resulting manifest.
    pub start: i64,
    /// The offset after its last record.
    pub end: i64,
    /// The offsets between the two that have no objects.
    pub lost_offsets: u64,
}

/// How to rebuild a manifest.
#[derive(Clone, Debug, Default)]
pub struct RebuildOptions {
    /// Gives up the offsets from the end of the objects to this one.
    pub skip_to: Option<i64>,
    /// Changes nothing.
    pub is_dry_run: bool,
    /// The wall time in ms, which stands for the time of each upload.
    pub now_ms: i64,
}

/// Writes a new manifest for a partition from its objects, unless it has the latest one. Its leader
/// may be running. `None` if `backup` has no such tiered partition.
///
/// # Errors
/// The store does not respond, or the folder belongs to another cluster.
pub async fn rebuild(
    bucket: &Rc<dyn Bucket>,
    backup: &Backup,
    (topic, partition): (&str, i32),
    options: &RebuildOptions,
) -> Result<Option<Rebuilt>> {
    let has_partition = |count| usize::try_from(partition).is_ok_and(|index| index < count);
    let topic = backup.topics().find(|it| it.name == topic && has_partition(it.partitions));
    let tiered = topic.and_then(|it| Some((it.tier.as_ref()?, it.leader_epoch)));
    let Some((tier, epoch)) = tiered else { return Ok(None) };
    let (partition, owner) = (PartitionIndex(partition), backup.root().id);
    let folder = Folder::new(bucket, tier, partition);
    let (found, condition) = folder.any_manifest().await?;
    let mut manifest = found.clone().unwrap_or_else(|| Manifest::empty(owner, options.now_ms));
    folder.check_writer(&manifest, owner, LeaderEpoch(i32::MAX))?;
    let is_latest = match (found, &condition) {
        (Some(found), Condition::Unchanged(version)) => {
            let found = (found, version.clone());
            let has_pages = folder.unfold(&found.0).await?.1.is_empty();
            if_intact(folder.check_latest(&found, tier.is_backup).await)? == Some(false)
                && has_pages
        }
        _ => false,
    };
    let skip_to = options.skip_to.filter(|it| SEGMENT_BASES.contains(it)).map(Offset);
    let is_needed = !is_latest || skip_to.is_some_and(|to| to > manifest.end());
    if is_needed {
        let lineage = Lineage { tier, partition, epoch: epoch.max(manifest.writer().leader_epoch) };
        manifest = Box::pin(folder.rebuilt(&manifest, lineage, options.now_ms)).await?;
    }
    if let Some(to) = skip_to.filter(|to| *to > manifest.end()) {
        manifest.skip_lost(
            RangeId { term: manifest.writer().term, sequence: 0 },
            to,
            options.now_ms,
        );
    }
    let lost = manifest.ranges().iter().filter(|range| range.is_lost());
    let lost_offsets = lost.map(|range| range.end.0.abs_diff(range.base.0)).sum();
    if is_needed && !options.is_dry_run && !folder.replace(&mut manifest, condition).await? {
        return Err(folder.contended());
    }
    Ok(Some(Rebuilt { is_needed, start: manifest.start().0, end: manifest.end().0, lost_offsets }))
}

impl Folder {
    fn contended(&self) -> Error {
        Error::new(Kind::Retry, format!("a running broker has changed {}", self.key(MANIFEST)))
    }

    /// `manifest` with the ranges that the cluster's own objects have.
    async fn rebuilt(
        &self,
        manifest: &Manifest,
        lineage: Lineage<'_>,
        now_ms: i64,
    ) -> Result<Manifest> {
        let sizes = self.list_all(None).await?;
        let own = self.own_ranges(manifest, (&sizes, &|_| true), lineage, now_ms).await?;
        let ranges = chain(own, lineage.tier.is_backup);
        let state = ranges.last().map(Range::state_name).filter(|it| sizes.contains_key(it));
        let repaired = manifest.repaired(ranges, state, highest_term(&sizes));
        repaired.ok_or_else(|| corrupt(&self.key(MANIFEST)))
    }

    /// Every wanted revision of the cluster's ranges whose objects are all there, in the order of
    /// their names.
    async fn own_ranges(
        &self,
        manifest: &Manifest,
        (sizes, is_wanted): (&Sizes, &dyn Fn(Name) -> bool),
        lineage: Lineage<'_>,
        now_ms: i64,
    ) -> Result<Vec<Range>> {
        let indexes = sizes.keys().copied().filter(|name| name.kind == ObjectKind::Index);
        let read = async |name: Name| {
            let at = manifest.ranges().binary_search_by_key(&name.range, |range| range.id);
            let uploaded_ms = at.map_or(now_ms, |at| manifest.ranges()[at].uploaded_ms);
            self.range_of(name, sizes, lineage.tier.is_backup, uploaded_ms).await
        };
        let found = super::for_each(indexes.filter(|name| is_wanted(*name)), read).await?;
        Ok(found.into_iter().flatten().filter(|range| !lineage.is_foreign(range)).collect())
    }

    /// Takes the manifest over for a restored cluster, and mends it if it may `fall_back`. `None`
    /// if there is none.
    pub(crate) async fn take_over(
        &self,
        owner: TierId,
        is_backup: bool,
        falls_back: bool,
    ) -> Result<Option<Manifest>> {
        for _ in 0..ATTEMPTS {
            let Some(found) = self.find_manifest().await? else { return Ok(None) };
            let (mut manifest, version) = match found {
                (manifest, _) if manifest.writer().owner == owner => return Ok(Some(manifest)),
                found if falls_back => {
                    let inspection = Box::pin(self.inspect(found, is_backup)).await?;
                    (inspection.usable, inspection.found.1)
                }
                found => found,
            };
            manifest.begin_term(owner, manifest.writer().leader_epoch);
            if self.replace(&mut manifest, Condition::Unchanged(version)).await? {
                return Ok(Some(manifest));
            }
        }
        Err(self.contended())
    }

    /// Gives the manifest back to the cluster of `lineage`. Returns the previous owner.
    pub(crate) async fn take_back(
        &self,
        owner: TierId,
        lineage: Lineage<'_>,
        now_ms: i64,
    ) -> Result<TierId> {
        for _ in 0..ATTEMPTS {
            let (found, condition) = self.any_manifest().await?;
            let mut manifest = match found {
                Some(found) if found.writer().owner == owner => return Ok(owner),
                Some(found) => found,
                None => {
                    Box::pin(self.rebuilt(&Manifest::empty(owner, now_ms), lineage, now_ms)).await?
                }
            };
            let previous = manifest.writer().owner;
            let (ranges, state) = Box::pin(self.taken_back(&manifest, lineage, now_ms)).await?;
            // The other cluster may have moved the start, so the leader must see this as a repair.
            manifest.begin_term(owner, LeaderEpoch(0));
            let repaired = manifest.repaired(ranges, state, 0);
            manifest = repaired.ok_or_else(|| corrupt(&self.key(MANIFEST)))?;
            if self.replace(&mut manifest, condition).await? {
                return Ok(previous);
            }
        }
        Err(self.contended())
    }

    /// The ranges and the state of `manifest` without what another cluster has added, and with the
    /// cluster's own uploads that the other one's take-back has left out.
    async fn taken_back(
        &self,
        manifest: &Manifest,
        lineage: Lineage<'_>,
        now_ms: i64,
    ) -> Result<(Vec<Range>, Option<Name>)> {
        let has_foreign = manifest.ranges().iter().any(|range| lineage.is_foreign(range));
        let unchanged = (manifest.ranges().to_vec(), manifest.state());
        if lineage.tier.is_backup {
            // The other cluster's compaction may have removed keys from the earlier ranges.
            return Ok(if has_foreign { (Vec::new(), None) } else { unchanged });
        }
        let (sizes, (whole, _)) = (self.list_all(None).await?, self.unfold(manifest).await?);
        let listed = whole.ranges().iter().copied().take_while(|it| !lineage.is_foreign(it));
        let listed: Vec<_> = listed.collect();
        let end = listed.last().map_or(whole.start(), |last| last.end);
        let is_kept = |name| !whole.is_of_era(name) && !whole.lists(name);
        let mut own = self.own_ranges(&whole, (&sizes, &is_kept), lineage, now_ms).await?;
        if own.iter().all(|range| range.end <= end) {
            return Ok(if has_foreign { (listed, None) } else { unchanged });
        }
        own.extend(listed);
        own.sort_by_key(|range| range.id);
        let furthest = (0..own.len()).max_by_key(|at| own[*at].end).expect("one goes beyond");
        own.truncate(furthest + 1);
        let ranges = chain(own, false);
        let state = ranges.last().map(Range::state_name).filter(|it| sizes.contains_key(it));
        Ok((ranges, state))
    }
}

/// Chooses the ranges that lead up to the newest one. A later upload replaces an earlier one of
/// the same offsets. A gap becomes a range of lost offsets, but ends the chain of a backup.
fn chain(mut left: Vec<Range>, is_backup: bool) -> Vec<Range> {
    // The newest objects of a backup may be the beginning of a new copy.
    let key = |at: &usize| (if is_backup { left[*at].end } else { Offset(0) }, *at);
    let (mut next, mut chain) = ((0..left.len()).max_by_key(key), Vec::new());
    while let Some(at) = next {
        let range = left[at];
        chain.push(range);
        left.truncate(left.partition_point(|it| it.id < range.id));
        next = left.iter().rposition(|it| it.end == range.base);
        let before = left.iter().rposition(|it| it.end < range.base);
        if let Some(before) = before.filter(|_| next.is_none() && !is_backup) {
            let Range { id, end, uploaded_ms, .. } = left[before];
            let id = RangeId { sequence: id.sequence.saturating_add(1), ..id };
            if left[before].id < id && id < range.id {
                chain.push(Range { end: range.base, uploaded_ms, ..Range::empty(id, end) });
                next = Some(before);
            }
        }
    }
    chain.reverse();
    assert!(chain.is_sorted_by_key(|range| range.id), "each step went to an earlier name");
    chain
}
