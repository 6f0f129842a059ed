//! Compares a manifest with the objects beside it. Nothing here changes the bucket.

use std::pin::pin;

use futures_util::TryStreamExt;

use super::{
    folder::{Claimed, Folder, Sizes, corrupt, failure},
    index::{Block, Index},
    manifest::{Manifest, Range},
    name::{MANIFEST, Name, ObjectKind},
};
use crate::{
    batch::Header,
    error::{Error, Kind, Result},
    io::bucket::BucketError,
    limits::{TIER_OBJECT_BYTES_MAX, TIER_PARTS_PER_RANGE},
    log::FRAME_BYTES,
    planted::{Bug, is_planted},
};

/// The newest unlisted indexes that are read to tell whether a manifest is the latest.
const INDEXES_READ_MAX: usize = 16;

/// What a restore finds of one partition.
pub(crate) struct Inspection {
    /// The manifest as the bucket has it.
    pub(crate) found: Claimed,
    /// One error for each range that cannot be read, or for a manifest that is out of date.
    pub(crate) faults: Vec<Error>,
    /// The manifest to use. After a fault it ends with the last range that is whole.
    pub(crate) usable: Manifest,
    /// The offsets of `usable` that cannot be read.
    pub(crate) unreadable: u64,
}

/// `None` in place of a corruption.
pub(super) fn if_intact<T>(outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == Kind::Corrupt => Ok(None),
        other => other.map(Some),
    }
}

pub(super) fn highest_term(sizes: &Sizes) -> u32 {
    sizes.keys().map(|name| name.term()).max().unwrap_or(0)
}

impl Folder {
    /// Fails with `Corrupt` if the objects show that a later manifest has existed (rule 7).
    /// Otherwise it returns whether an upload beyond the manifest's end has been left unfinished.
    ///
    /// A term ends at its first failure, so it leaves at most one such upload, which begins at the
    /// manifest's end. A backup's upload can have many ranges. A state object is deleted only after
    /// a later write of the manifest.
    pub(crate) async fn check_latest(&self, found: &Claimed, is_backup: bool) -> Result<bool> {
        let (manifest, version) = found;
        if is_planted(Bug::TrustOlderManifest) {
            return Ok(false);
        }
        let sizes = self.list_all(manifest.ranges().last().map(|last| self.key(last.id))).await?;
        let is_unlisted = |name: &&Name| {
            name.kind == ObjectKind::Index && manifest.is_of_era(**name) && !manifest.lists(**name)
        };
        let mut later = Vec::new();
        let unlisted: Vec<_> =
            sizes.keys().rev().filter(is_unlisted).take(INDEXES_READ_MAX).collect();
        for name in unlisted {
            let bytes = if_intact(self.get(*name, TIER_OBJECT_BYTES_MAX).await)?;
            let span =
                bytes.and_then(|it| Index::span_of(&it)).filter(|it| it.end > manifest.end());
            later.extend(span.map(|span| (name.term(), span.start)));
        }
        let lacks_state = manifest.state().is_some_and(|name| !sizes.contains_key(&name));
        let has_continued = later.iter().any(|(_, base)| *base > manifest.end())
            || later.windows(2).any(|pair| pair[0].0 == pair[1].0);
        let is_older = highest_term(&sizes) > manifest.writer().term
            || (lacks_state && !later.is_empty())
            || (has_continued && !is_backup);
        if !is_older {
            return Ok(!later.is_empty());
        }
        let key = self.key(MANIFEST);
        if self.manifest().await?.1 != *version {
            return Err(Error::new(Kind::Retry, format!("{key} has just changed")));
        }
        let advice = "put back its latest version, or run `millrace tier rebuild`";
        Err(Error::new(Kind::Corrupt, format!("{key} is older than its objects; {advice}")))
    }

    /// Checks that the objects of a manifest are there with their sizes. It also downloads and
    /// verifies those of a backup, which a restore needs whole. Its leader may be running.
    pub(crate) async fn inspect(&self, found: Claimed, is_backup: bool) -> Result<Inspection> {
        let sizes = self.list_all(None).await?;
        let (whole, mut faults) = self.unfold(&found.0).await?;
        for range in whole.ranges().iter().filter(|range| !range.is_lost() && !range.is_page) {
            match self.check_range(range, &sizes, is_backup).await {
                Err(error) if error.kind() == Kind::Corrupt => {
                    faults.push((range.index_name(), error))
                }
                other => other?,
            }
        }
        let found = if faults.is_empty() { found } else { self.manifest().await? };
        faults.retain(|(name, _)| found.0.lists(*name));
        let broken: std::collections::BTreeSet<_> = faults.iter().map(|(name, _)| *name).collect();
        let is_broken = |range: &Range| broken.contains(&range.index_name());
        let mut faults: Vec<_> = faults.into_iter().map(|(_, error)| error).collect();
        // `Retry` means that its leader is running, or else the next request fails too.
        let older = self.check_latest(&found, is_backup).await.err();
        faults.extend(older.filter(|error| error.kind() == Kind::Corrupt));
        let usable = match faults.is_empty() {
            true => found.0.clone(),
            false => Box::pin(self.fall_back(&found.0, &sizes, is_backup, &is_broken)).await?,
        };
        let is_kept =
            |range: &&Range| usable.lists(range.index_name()) && range.base < usable.end();
        let holes =
            whole.ranges().iter().filter(|it| it.is_lost() || is_broken(it)).filter(is_kept);
        let unreadable = holes.map(|it| it.end.0.abs_diff(it.base.max(whole.start()).0)).sum();
        Ok(Inspection { found, faults, usable, unreadable })
    }

    /// Drops the broken ranges at the end, or all from a backup's first broken one on. Another
    /// revision takes the place of the first of them, if one is whole.
    async fn fall_back(
        &self,
        manifest: &Manifest,
        sizes: &Sizes,
        is_backup: bool,
        is_broken: &dyn Fn(&Range) -> bool,
    ) -> Result<Manifest> {
        let all = manifest.ranges();
        let kept = match is_backup {
            true => all.iter().position(is_broken).unwrap_or(all.len()),
            false => all.iter().rposition(|it| !is_broken(it)).map_or(0, |at| at + 1),
        };
        let mut ranges = all[..kept].to_vec();
        if let Some(page) = ranges.pop_if(|last| last.is_page) {
            ranges.extend(self.page(manifest, &page).await?.ranges());
        }
        if let Some(broken) = all.get(kept) {
            let is_revision = |it: &&Name| it.range == broken.id && it.kind == ObjectKind::Index;
            for name in sizes.keys().rev().filter(is_revision).collect::<Vec<_>>() {
                let range = self.range_of(*name, sizes, is_backup, broken.uploaded_ms).await?;
                if let Some(range) = range.filter(|range| range.base == broken.base) {
                    ranges.push(range);
                    break;
                }
            }
        }
        let state = ranges.last().map(Range::state_name).filter(|it| sizes.contains_key(it));
        let repaired = manifest.repaired(ranges, state, highest_term(sizes));
        repaired.ok_or_else(|| corrupt(&self.key(MANIFEST)))
    }

    async fn check_range(&self, range: &Range, sizes: &Sizes, is_read: bool) -> Result<()> {
        let mut bytes = 0_u64;
        for name in range.objects() {
            let size = sizes.get(&name);
            bytes += size.ok_or_else(|| failure(&self.key(name), &BucketError::Missing))?;
        }
        let frames = u64::from(range.parts) * FRAME_BYTES as u64;
        if bytes != range.bytes + frames + u64::from(range.index_bytes) {
            return Err(corrupt(&self.key(format_args!("{}-*", range.id))));
        }
        if is_read {
            let index = self.index(range).await?;
            let mut blocks = pin!(self.blocks(range, &index));
            while blocks.try_next().await?.is_some() {}
        }
        Ok(())
    }

    /// The range that an index describes. `None` unless all its objects are there.
    pub(super) async fn range_of(
        &self,
        name: Name,
        sizes: &Sizes,
        is_backup: bool,
        uploaded_ms: i64,
    ) -> Result<Option<Range>> {
        if_intact(Box::pin(self.read_range(name, sizes, is_backup, uploaded_ms)).await)
    }

    async fn read_range(
        &self,
        name: Name,
        sizes: &Sizes,
        is_backup: bool,
        uploaded_ms: i64,
    ) -> Result<Range> {
        let (bytes, invalid) =
            (self.get(name, TIER_OBJECT_BYTES_MAX).await?, || corrupt(&self.key(name)));
        let span = Index::span_of(&bytes).ok_or_else(invalid)?;
        let mut range = Range {
            revision: name.number,
            end: span.end,
            parts: TIER_PARTS_PER_RANGE,
            index_bytes: u32::try_from(bytes.len()).expect("it is at most 1 GiB"),
            uploaded_ms,
            ..Range::empty(name.range, span.start)
        };
        let index = Index::decode(&bytes, &range).ok_or_else(invalid)?;
        let blocks = index.blocks();
        range.parts = blocks.iter().map(|block| block.part + 1).max().unwrap_or(0);
        range.bytes = blocks.iter().map(|block| u64::from(block.bytes)).sum();
        range.max_timestamp_ms = blocks.iter().map(|it| it.max_timestamp_ms).fold(-1, i64::max);
        self.check_range(&range, sizes, is_backup).await?;
        if let Some((first, last)) = blocks.first().zip(blocks.last()) {
            range.first_epoch = self.outer_batches(&range, first).await?[0].partition_leader_epoch;
            if last.end == range.end {
                let [_, header] = self.outer_batches(&range, last).await?;
                range.last_epoch = header.partition_leader_epoch;
                range.last_crc = if is_backup { 0 } else { header.crc };
            }
        }
        Ok(range)
    }

    /// The first and the last batch of a block.
    async fn outer_batches(&self, range: &Range, block: &Block) -> Result<[Header; 2]> {
        let bytes = self.block(range, block).await?;
        let mut headers = super::index::batches_of(&bytes).map(|(_, header)| header);
        let first = headers.next().expect("a verified block has a batch");
        Ok([first, headers.last().unwrap_or(first)])
    }
}
