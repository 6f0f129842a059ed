//! One term of a leader: its manifest, and the objects that it still has to delete.
//!
//! After a failed upload the claim must be dropped, because a failed write may take effect
//! (rule 3). The next claim's sweep deletes whatever this one has left. A deletion can be repeated.

use std::rc::Rc;

use super::worker::Worker;
use crate::{
    error::Result,
    io::{Env, bucket::Version},
    limits::{TIER_DROPPED_MAX, TIER_LATE_SWEEP_INTERVALS},
    shard::partition::{Partition, remote::Remote},
    tier::{Claimed, Folder, Manifest, Name, RangeId},
};

/// The objects that one step deletes, so that a large deletion does not hold up uploads.
const DELETIONS_PER_STEP: usize = 256;

pub(super) struct Claim {
    folder: Folder,
    remote: Rc<Remote>,
    manifest: Rc<Manifest>,
    version: Version,
    next_sequence: u32,
    /// Objects that the manifest has dropped.
    dropped: Vec<Name>,
    /// While a sweep is under way: the key after which it continues.
    sweep: Option<Option<String>>,
    /// When to look for the uploads of earlier leaders that have arrived late.
    late_sweep_ns: Option<u64>,
}

impl Claim {
    pub(super) fn new<E: Env>(
        worker: &Worker<E>,
        folder: Folder,
        remote: Rc<Remote>,
        (manifest, version): Claimed,
    ) -> Self {
        let term = manifest.writer().term;
        assert!(term > 0, "the manifest has been claimed (rule 3)");
        let last = manifest.ranges().last().filter(|range| range.id.term == term);
        let delay = worker.interval() * TIER_LATE_SWEEP_INTERVALS;
        let delay_ns = u64::try_from(delay.as_nanos()).expect("it is minutes");
        // Nobody has uploaded before the first term.
        let has_predecessor = term > 1;
        Self {
            next_sequence: last.map_or(0, |range| range.id.sequence + 1),
            folder,
            remote,
            manifest: Rc::new(manifest),
            version,
            dropped: Vec::new(),
            sweep: has_predecessor.then_some(None),
            late_sweep_ns: has_predecessor.then(|| worker.env().monotonic_ns() + delay_ns),
        }
    }

    pub(super) fn folder(&self) -> &Folder {
        &self.folder
    }

    pub(super) fn manifest(&self) -> &Rc<Manifest> {
        &self.manifest
    }

    /// Gives the manifest to the partition's readers.
    pub(super) fn publish<E: Env>(&self, partition: &Partition<E>) {
        partition.tier().learn(&self.remote, (self.folder.clone(), self.manifest.clone()));
    }

    pub(super) fn new_range_id(&mut self) -> RangeId {
        self.next_sequence += 1;
        RangeId { term: self.manifest.writer().term, sequence: self.next_sequence - 1 }
    }

    /// Writes a changed manifest. Every object that it refers to must have been uploaded.
    pub(super) async fn commit<E: Env>(
        &mut self,
        partition: &Partition<E>,
        change: impl FnOnce(&mut Manifest),
    ) -> Result<()> {
        let (mut next, log) = (Manifest::clone(&self.manifest), partition.log());
        change(&mut next);
        assert!(next.end() >= self.manifest.end(), "the end never moves back (rule 2)");
        assert!(next.start() >= self.manifest.start(), "deleted records never come back");
        assert_eq!(next.writer(), self.manifest.writer(), "a change stays in its term");
        next.stamp(log.offsets().high_watermark(), partition.context().env().wall_ms());
        self.version = self.folder.write(&next, self.version.clone()).await?;
        self.dropped.extend(self.manifest.dropped_by(&next));
        self.manifest = Rc::new(next);
        self.remote.set_uploaded_end(self.manifest.end());
        self.publish(partition);
        Ok(())
    }

    /// Takes the ranges of the oldest page back into the manifest once retention has reached it, or
    /// moves ranges into a new page. Returns whether it did either.
    pub(super) async fn turn_page<E: Env>(
        &mut self,
        worker: &Worker<E>,
        partition: &Partition<E>,
    ) -> Result<bool> {
        assert!(!self.remote.tier().is_backup, "a backup is uploaded again instead");
        let entries = match self.manifest.ranges().first().filter(|first| first.is_page) {
            Some(entry) => self.folder.page(&self.manifest, entry).await?.ranges().to_vec(),
            None => match worker.due_page(&self.manifest) {
                Some(page) => vec![self.folder.put_page(&page).await?],
                None => return Ok(false),
            },
        };
        self.commit(partition, |manifest| manifest.replace(&entries)).await.map(|()| true)
    }

    /// Deletes some dropped objects and orphans (rule 4). Returns whether more are left.
    pub(super) async fn clean<E: Env>(&mut self, worker: &Worker<E>) -> Result<bool> {
        let now_ns = worker.env().monotonic_ns();
        if self.sweep.is_none() && self.late_sweep_ns.take_if(|ns| *ns <= now_ns).is_some() {
            self.sweep = Some(None);
        }
        let kept = self.dropped.len().saturating_sub(DELETIONS_PER_STEP);
        let dropped = self.dropped[kept..].to_vec();
        assert!(!dropped.iter().any(|name| self.manifest.lists(*name)), "they were dropped");
        // What is forgotten here is left to the next term's sweep.
        let deleted = self.folder.delete(dropped).await;
        deleted.inspect_err(|_| self.dropped.truncate(TIER_DROPPED_MAX))?;
        self.dropped.truncate(kept);
        if let Some(after) = &self.sweep {
            let _permit = worker.claim_permit().await;
            self.sweep = self.folder.sweep(&self.manifest, after.as_deref()).await?.map(Some);
        }
        Ok(!self.dropped.is_empty() || self.sweep.is_some())
    }
}
