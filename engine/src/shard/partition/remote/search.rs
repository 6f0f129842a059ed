//! The offset look-ups of ListOffsets, over the bucket and the local log together.

use std::rc::Rc;

use super::{
    Remote, TieredLog,
    cache::{Content, Priority},
    downloads::Downloads,
};
use crate::{
    batch::TimestampedOffset,
    io::{Env, race},
    limits::TIER_REQUEST_WAIT,
    shard::{failure::Failure, values::tier::TierOffset},
    tier::{Manifest, Range, batches_of},
    types::{LeaderEpoch, Offset},
};

/// A record, and its leader epoch if that is known.
pub(in crate::shard) type Hit = (TimestampedOffset, Option<LeaderEpoch>);

type Position = (Offset, Option<LeaderEpoch>);

fn known(epoch: LeaderEpoch) -> Option<LeaderEpoch> {
    Some(epoch).filter(|epoch| epoch.0 >= 0)
}

/// Finds offsets in one partition.
pub(in crate::shard) struct Search<'a, E: Env>(TieredLog<'a, E>);

impl<'a, E: Env> Search<'a, E> {
    pub(super) fn new(log: TieredLog<'a, E>) -> Self {
        Self(log)
    }

    /// Its tier, if the bucket may have records that the log has deleted.
    fn remote_below_log(&self) -> Option<Rc<Remote>> {
        self.0.remote_records().filter(|_| self.0.log().offsets().log_start() > Offset(0))
    }

    async fn manifest_of(&self, remote: &Rc<Remote>) -> Result<Rc<Manifest>, Failure> {
        self.0.wait_for_manifest(remote, |(_, manifest)| Some(manifest.clone())).await
    }

    /// The first offset that clients can read. It may have to wait for the manifest.
    pub(in crate::shard) async fn earliest(&self) -> Result<Position, Failure> {
        let manifest = match self.remote_below_log() {
            Some(remote) => Some(self.manifest_of(&remote).await?),
            None => None,
        };
        let start = self.0.readable_start().ok_or(Failure::Busy)?;
        Ok(match manifest.filter(|_| start < self.0.log().offsets().log_start()) {
            Some(manifest) => {
                (start, manifest.ranges().first().and_then(|it| known(it.first_epoch)))
            }
            None => (start, self.0.log().epoch_at(start)),
        })
    }

    /// `None` if the partition has no such offset.
    pub(in crate::shard) async fn tier_offset(
        &self,
        wanted: TierOffset,
    ) -> Result<Option<Position>, Failure> {
        let manifest = match self.0.remote().filter(|_| wanted != TierOffset::EarliestLocal) {
            Some(remote) => Some(self.manifest_of(&remote).await?),
            None => None,
        };
        let (log, local) = (self.0.log(), self.0.log().offsets().log_start());
        let last = manifest.as_ref().and_then(|manifest| manifest.ranges().last());
        let next = manifest.as_ref().map_or(local, |manifest| manifest.end().max(local));
        Ok(match wanted {
            TierOffset::EarliestLocal => Some((local, log.epoch_at(local))),
            TierOffset::LatestTiered => last.map(|it| (it.end.plus(-1), known(it.last_epoch))),
            TierOffset::EarliestPendingUpload => Some((next, log.epoch_at(next))),
        })
    }

    /// The leader epoch of the record at `offset`, if the log or the bucket knows it.
    pub(in crate::shard) async fn epoch_at(
        &self,
        offset: Offset,
    ) -> Result<Option<LeaderEpoch>, Failure> {
        let is_deleted = offset < self.0.log().offsets().log_start();
        let Some(remote) = self.remote_below_log().filter(|_| is_deleted) else {
            return Ok(self.0.log().epoch_at(offset));
        };
        let (folder, manifest) = self.0.wait_for_manifest(&remote, |it| Some(it.clone())).await?;
        let downloads = Downloads::new(&self.0, &remote, &folder);
        let ranges =
            self.downloaded(|| downloads.ranges(&manifest, offset, Priority::Awaited)).await?;
        let Some(range) = ranges.ranges_from(offset).first() else { return Ok(None) };
        if range.first_epoch == range.last_epoch {
            return Ok(known(range.first_epoch));
        }
        let index = self.downloaded(|| downloads.index(range, Priority::Awaited)).await?;
        downloads.release_index(range);
        let Some(block) = index.blocks_from(offset).first() else { return Ok(None) };
        let bytes = self.downloaded(|| downloads.block(range, block, Priority::Awaited)).await?;
        downloads.release(range, block, Priority::Expected);
        let batch = batches_of(&bytes).find(|it| it.1.next_offset() > offset);
        Ok(batch.and_then(|it| known(it.1.partition_leader_epoch)))
    }

    /// The first record before `up_to` whose timestamp is at least `ms`.
    pub(in crate::shard) async fn offset_for_timestamp(
        &self,
        ms: i64,
        up_to: Offset,
    ) -> Result<Option<Hit>, Failure> {
        loop {
            let local = self.0.log().offsets().log_start();
            if let Some(hit) = Box::pin(self.search_remote(|_| Some(ms), local)).await? {
                return Ok(Some(hit).filter(|(record, _)| record.offset < up_to));
            }
            let found =
                self.0.log().offset_for_timestamp(ms, up_to).await.map_err(|it| it.kind())?;
            if !self.has_moved_to_bucket(local) {
                return Ok(found.map(|record| (record, self.0.log().epoch_at(record.offset))));
            }
        }
    }

    /// The first record with the largest timestamp.
    pub(in crate::shard) async fn max_timestamp_offset(&self) -> Result<Option<Hit>, Failure> {
        loop {
            let local = self.0.log().offsets().log_start();
            let found = self.0.log().max_timestamp_offset().await.map_err(|it| it.kind())?;
            let found = found.map(|record| (record, self.0.log().epoch_at(record.offset)));
            if self.has_moved_to_bucket(local) {
                continue;
            }
            let least_ms = found.map_or(0, |(record, _)| record.timestamp_ms);
            let newest = |ranges: &[Range]| {
                ranges.iter().map(|it| it.max_timestamp_ms).max().filter(|ms| *ms >= least_ms)
            };
            return Ok(Box::pin(self.search_remote(newest, local)).await?.or(found));
        }
    }

    /// Whether a search of the local log from `start` may have missed records.
    fn has_moved_to_bucket(&self, start: Offset) -> bool {
        self.0.log().offsets().log_start() > start && self.0.remote_records().is_some()
    }

    /// Searches the ranges that begin before `local` for the time that `choose` takes from them.
    async fn search_remote(
        &self,
        choose: impl Fn(&[Range]) -> Option<i64>,
        local: Offset,
    ) -> Result<Option<Hit>, Failure> {
        let Some(remote) = self.remote_below_log() else { return Ok(None) };
        let (folder, manifest) = self.0.wait_for_manifest(&remote, |it| Some(it.clone())).await?;
        let (start, downloads) = (manifest.start(), Downloads::new(&self.0, &remote, &folder));
        let ranges = &manifest.ranges()[..manifest.ranges().partition_point(|it| it.base < local)];
        let Some(ms) = choose(ranges).filter(|_| start < local) else { return Ok(None) };
        for entry in ranges.iter().filter(|entry| entry.max_timestamp_ms >= ms) {
            let opened = || downloads.ranges(&manifest, entry.base, Priority::Awaited);
            let opened = self.downloaded(opened).await?;
            let inside = opened.ranges_from(entry.base).iter();
            let inside = inside.take_while(|range| range.base < entry.end.min(local));
            for range in inside.filter(|range| range.max_timestamp_ms >= ms) {
                if let Some(hit) = self.search_range(&downloads, range, start, ms).await? {
                    return Ok(Some(hit));
                }
            }
        }
        Ok(None)
    }

    async fn search_range(
        &self,
        downloads: &Downloads<'_, E>,
        range: &Range,
        start: Offset,
        ms: i64,
    ) -> Result<Option<Hit>, Failure> {
        let index = self.downloaded(|| downloads.index(range, Priority::Awaited)).await?;
        downloads.release_index(range);
        for block in index.blocks_from(start).iter().filter(|it| it.max_timestamp_ms >= ms) {
            let bytes =
                self.downloaded(|| downloads.block(range, block, Priority::Awaited)).await?;
            downloads.release(range, block, Priority::Expected);
            for (at, header) in batches_of(&bytes).filter(|it| it.1.max_timestamp_ms >= ms) {
                let batch = bytes.sub(at..at + header.size_bytes()).into();
                if let Some(record) = self.0.log().search_batch(&batch, start, ms).await {
                    return Ok(Some((record, known(header.partition_leader_epoch))));
                }
            }
        }
        Ok(None)
    }

    /// Waits for a download. `Busy` if that takes too long.
    async fn downloaded<T>(&self, get: impl Fn() -> Content<T>) -> Result<T, Failure> {
        let found = self.0.shared.changed().wait_for(|| match get() {
            Content::Ready(content) => Some(Ok(content)),
            Content::Corrupt => Some(Err(Failure::Corrupt)),
            Content::Loading => None,
        });
        let limit = self.0.context().env().sleep(TIER_REQUEST_WAIT);
        race(found, limit).await.unwrap_or(Err(Failure::Busy))
    }
}
