//! Compares a leader's log with its manifest. After an unclean election or a restore, the bucket
//! wins: the log starts again from there before it serves anyone (rule 5).
//!
//! Every step can be repeated after a crash, because the log gets its first record of the new
//! leader epoch only at the very end. A restored log also waits while it lacks a marker.

use std::{cell::Cell, collections::BTreeSet, pin::pin, rc::Rc, time::Duration};

use futures_util::TryStreamExt;

use super::worker::Worker;
use crate::{
    batch::{self, Accepted, EndMarker, HEADER_BYTES, Header, Marker},
    error::{Error, Kind, Result},
    group::{
        OFFSETS_TOPIC,
        restored::{Lowering, Named},
    },
    io::Env,
    limits::READ_CHUNK_BYTES,
    log::{AppendError, Log, OpenTransaction},
    shard::{
        coordinator::batches::Batches,
        partition::{Partition, remote::Remote},
    },
    tier::{EndState, Folder, Manifest, RangeId, batches_of},
    types::{LeaderEpoch, Offset, PartitionIndex},
};

/// The pause before an append is tried again on a log that is short of memory.
const BUSY_PAUSE: Duration = Duration::from_millis(2);

/// Whether the log continues the manifest, as far as the two overlap.
pub(super) async fn continues<E: Env>(log: &Log<E>, manifest: &Manifest) -> Result<bool> {
    let (offsets, end) = (log.offsets(), manifest.end());
    if offsets.log_end() < end {
        return Ok(false);
    }
    // Only committed records are compacted, and compaction may have removed the last batch.
    let is_comparable = offsets.log_start().max(log.compacted_end()) < end;
    let last = manifest.ranges().last().filter(|last| is_comparable && last.last_epoch.0 >= 0);
    let Some(last) = last else { return Ok(true) };
    let read = log.read_fully(end.plus(-1), 1, offsets.log_end()).await;
    let batch = read.map_err(|error| Error::new(Kind::Retry, error.to_string()))?;
    let header = Header::from_chain(&batch, 0);
    let header = header.ok_or_else(|| Error::new(Kind::Retry, "its log is not written yet"))?;
    Ok(header.next_offset() == end
        && header.partition_leader_epoch == last.last_epoch
        && [0, header.crc].contains(&last.last_crc))
}

/// Whether a log has a later record at the end of a manifest that has dropped all its ranges. The
/// log was then older than that deletion, and its record must not be deleted for it.
pub(super) async fn postdates<E: Env>(log: &Log<E>, manifest: &Manifest) -> Result<bool> {
    let (offsets, end) = (log.offsets(), manifest.end());
    if !manifest.ranges().is_empty() || offsets.log_start() >= end || offsets.log_end() < end {
        return Ok(false);
    }
    let read = log.read_fully(end.plus(-1), 1, offsets.log_end()).await;
    let batch = read.map_err(|error| Error::new(Kind::Retry, error.to_string()))?;
    let header = Header::from_chain(&batch, 0);
    Ok(header.is_some_and(|header| header.max_timestamp_ms > manifest.writer().written_ms))
}

/// Whether the log's epochs show that it lacks the manifest's last batch, even after compaction.
/// A log that was copied from a compacted one may know only an earlier epoch for that offset.
fn has_other_epoch<E: Env>(log: &Log<E>, manifest: &Manifest) -> bool {
    let last = manifest.ranges().last().filter(|last| last.last_epoch.0 >= 0);
    last.filter(|last| log.offsets().log_start() < last.end).is_some_and(|last| {
        let epoch = Some(last.last_epoch);
        log.latest_epoch() < epoch || log.epoch_at(last.end.plus(-1)) > epoch
    })
}

fn is_open_before<E: Env>(log: &Log<E>, open: &OpenTransaction, end: Offset) -> bool {
    let start = log.producer(open.producer.id).and_then(|it| it.transaction_start);
    start.is_some_and(|start| start < end)
}

/// Whether the log has ended a transaction that is open at the manifest's end with another outcome
/// than the bucket's. A leader that an earlier unclean election replaced can have such a marker.
fn has_other_outcome<E: Env>(log: &Log<E>, manifest: &Manifest, state: &EndState) -> bool {
    let (end, aborted) = (manifest.end(), log.aborted());
    let aborting: BTreeSet<_> = aborted.overlapping(end..end).map(|it| it.producer).collect();
    let differs = |(open, outcome): &(OpenTransaction, Marker)| {
        let is_aborted = aborting.contains(&open.producer.id);
        !is_open_before(log, open, end) && is_aborted != (*outcome == Marker::Abort)
    };
    // A log forgets the aborted transactions that it has compacted.
    log.compacted_end() <= end && state.open_transactions().iter().any(differs)
}

/// Makes the log of a leader that does not serve yet agree with the bucket.
pub(super) struct Reconciler<'a, E: Env> {
    worker: &'a Worker<E>,
    partition: &'a Rc<Partition<E>>,
    remote: &'a Rc<Remote>,
    folder: &'a Folder,
    /// The first range of the backup whose download has stopped halfway.
    download: &'a Cell<Option<RangeId>>,
    log: Rc<Log<E>>,
}

impl<'a, E: Env> Reconciler<'a, E> {
    pub(super) fn new(
        worker: &'a Worker<E>,
        partition: &'a Rc<Partition<E>>,
        remote: &'a Rc<Remote>,
        folder: &'a Folder,
        download: &'a Cell<Option<RangeId>>,
    ) -> Self {
        Self { worker, partition, remote, folder, download, log: partition.log() }
    }

    /// Returns `false` if the partition is being opened again with a new log.
    pub(super) async fn run(&self, manifest: &Manifest, state: &EndState) -> Result<bool> {
        let first = manifest.ranges().first().filter(|_| self.remote.tier().is_backup);
        let is_resumed = first.is_some_and(|first| self.download.get() == Some(first.id));
        let differs =
            has_other_epoch(&self.log, manifest) || has_other_outcome(&self.log, manifest, state);
        if differs || !continues(&self.log, manifest).await? {
            let start = first.map_or(manifest.end(), |range| range.base);
            self.check()?;
            let is_ready = self.partition.is_log_empty() && self.log.offsets().log_end() == start;
            let Some(first) = first.filter(|_| is_ready || is_resumed) else {
                let has_state = first.is_none() && manifest.state().is_some();
                let snapshot = has_state.then(|| state.producers().encode(start));
                self.partition.tier().gate().prepare_restart(start, snapshot);
                self.worker.host().restart_leader(self.partition, start);
                return Ok(false);
            };
            self.download.set(Some(first.id));
            Box::pin(self.download(manifest)).await?;
            self.download.set(None);
        }
        let mut open = state.open_transactions();
        open.retain(|(it, _)| is_open_before(&self.log, it, manifest.end()));
        let mut batches = Box::pin(self.lowered_positions(&open)).await?;
        batches.extend(open.iter().filter_map(|(open, outcome)| self.marker(open, *outcome)));
        for batch in &batches {
            let (epoch, now_ms) = (self.remote.epoch(), self.worker.env().wall_ms());
            self.append(&batch.header, || self.log.append(batch, epoch, now_ms).map(drop)).await?;
        }
        // Most of these partitions are idle, and would need the bucket at every later election.
        let is_needed = self.partition.tier().gate().awaits_bucket(&self.worker.image());
        if is_needed && batches.is_empty() && &*self.remote.tier().topic == OFFSETS_TOPIC {
            self.append_gap(self.log.offsets().log_end(), self.remote.epoch()).await?;
        }
        self.worker.host().forget_lost_offsets(self.partition).await;
        self.check().map(|()| true)
    }

    /// Fails unless this replica is still the leader, and its log is still the same.
    fn check(&self) -> Result<()> {
        let current = self.worker.partition(self.partition.id, self.remote);
        let is_same = current.is_some_and(|it| Rc::ptr_eq(&it.log(), &self.log) && !it.leads());
        is_same.then_some(()).ok_or_else(|| Error::new(Kind::Retry, "its leader has changed"))
    }

    async fn append(
        &self,
        header: &Header,
        append: impl Fn() -> std::result::Result<(), AppendError>,
    ) -> Result<()> {
        self.worker.context().pool().grow_for_batch(header.size_bytes());
        loop {
            self.check()?;
            match if self.partition.append_pause.is_on() {
                Err(AppendError::Busy)
            } else {
                append()
            } {
                Ok(()) => return Ok(()),
                Err(AppendError::Busy) => self.worker.env().sleep(BUSY_PAUSE).await,
                Err(AppendError::Failed(error)) => return Err(error),
                Err(other) => return Err(Error::new(Kind::Invalid, format!("{other:?}"))),
            }
        }
    }

    /// Fills the log of a compacted topic, from where an earlier attempt has stopped.
    async fn download(&self, manifest: &Manifest) -> Result<()> {
        let (folder, from) = (self.folder, self.log.offsets().log_end());
        let _permit = self.worker.upload_permit().await;
        self.check()?;
        if self.log.compacted_end() < manifest.end() {
            self.log.adopt_compacted_end(manifest.end()).await?;
        }
        // A cluster that still runs replaces the index of its last range with each upload.
        let mut last_index = match manifest.ranges().last() {
            Some(last) => Some(folder.index_on(self.worker.env(), last).await?),
            None => None,
        };
        for range in manifest.ranges_from(from) {
            let index = match last_index.take_if(|_| range.end == manifest.end()) {
                Some(index) => index,
                None => folder.index_on(self.worker.env(), range).await?,
            };
            let mut blocks = pin!(folder.blocks_from(range, &index, from));
            while let Some(block) = blocks.try_next().await? {
                for (at, header) in batches_of(&block).filter(|it| it.1.next_offset() > from) {
                    let payload = block.sub(at + HEADER_BYTES..at + header.size_bytes()).into();
                    self.append(&header, || self.log.append_replicated(&header, &payload)).await?;
                }
                self.worker.env().yield_now().await;
            }
        }
        if self.log.offsets().log_end() < manifest.end() {
            let epoch = self.log.latest_epoch().unwrap_or_default();
            self.append_gap(manifest.end().plus(-1), epoch).await?;
        }
        Ok(())
    }

    /// Appends a batch without records.
    async fn append_gap(&self, offset: Offset, epoch: LeaderEpoch) -> Result<()> {
        let gap = Header { partition_leader_epoch: epoch, ..Header::of_gap(offset, 1) };
        self.append(&gap, || self.log.append_replicated(&gap, &Default::default())).await
    }

    fn marker(&self, open: &OpenTransaction, outcome: Marker) -> Option<Accepted> {
        let coordinator_epoch = self.log.producer(open.producer.id)?.coordinator_epoch;
        let marker = EndMarker { outcome, coordinator_epoch };
        Some(marker.batch(open.producer, self.worker.env().wall_ms()))
    }

    /// For a restored partition of `__consumer_offsets`, the records that move groups back to the
    /// ends of the restored topics. The transactions in `open` are about to get their markers.
    async fn lowered_positions(&self, open: &[(OpenTransaction, Marker)]) -> Result<Vec<Accepted>> {
        let (tier, image) = (self.remote.tier(), self.worker.image());
        let is_restored =
            tier.first_epoch.0 > 0 && self.log.latest_epoch() < Some(tier.first_epoch);
        if &*tier.topic != OFFSETS_TOPIC || !is_restored {
            return Ok(Vec::new());
        }
        let mut lowering = Lowering::new(|topic: Named<'_>, index: i32| {
            let topic = match topic {
                Named::Name(name) => image.topic(name)?,
                Named::Id(id) => image.topic_by_id(id)?,
            };
            Some(
                image
                    .tier_of(topic.id)
                    .map_or(Offset(0), |it| it.restored_end(PartitionIndex(index))),
            )
        });
        let (mut from, end) = (self.log.offsets().log_start(), self.log.offsets().log_end());
        while from < end {
            self.check()?;
            let batches = self.log.read_fully(from, READ_CHUNK_BYTES, end).await?;
            let added = lowering.add(&batches.to_vec());
            added.map_err(|error| Error::new(Kind::Corrupt, format!("offset {from}: {error}")))?;
            match batch::end_of(&batches) {
                Some(next) => from = next,
                None => self.worker.env().sleep(BUSY_PAUSE).await,
            }
            self.worker.env().yield_now().await;
        }
        open.iter().for_each(|(open, outcome)| lowering.end(open.producer.id, *outcome));
        let records: Vec<_> = lowering.finish().map(|lowered| lowered.record).collect();
        let batches = Batches::of(&records, self.worker.env().wall_ms(), usize::MAX, Some(&image));
        Ok(batches.all.into_vec())
    }
}
