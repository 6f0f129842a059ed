//! Decides when a leader uploads, and uploads ranges of its log.
//!
//! Parts, index and state go first, and the manifest only after all have arrived. Copying and
//! checksums run on the compute pool.

use std::{cell::Cell, rc::Rc};

use super::{
    claim::Claim,
    worker::{Phase, Worker},
};
use crate::{
    config::TierSettings,
    error::{Error, Kind, Result},
    io::{Env, buf::Chain},
    limits::{READ_CHUNK_BYTES, TIER_PART_BLOCKS, TIER_PARTS_PER_RANGE, TIER_PARTS_PER_UPLOAD},
    log::{AbortedIndex, Log, ProducerSnapshot},
    planted::{Bug, is_planted},
    shard::{
        partition::Partition,
        sync::{join::Join, permits::Permit},
    },
    tier::{EndState, Folder, Index, Manifest, Name, ObjectKind, PartBuilder, Range},
    types::Offset,
};

/// What a leader remembers between uploads.
#[derive(Default)]
pub(super) struct Uploader {
    /// The state at the manifest's end, and that end.
    state: Option<(EndState, Offset)>,
    /// The last range that this term has uploaded.
    last: Option<(Range, Index)>,
    /// Since this monotonic time, the records before this offset have been waiting.
    waiting: Option<(u64, Offset)>,
}

/// The end of what may be uploaded (rule 1).
fn stable_end<E: Env>(log: &Log<E>) -> Offset {
    let offsets = log.offsets();
    let is_unchecked = is_planted(Bug::UploadUnstableRecords);
    if is_unchecked { offsets.ack_end() } else { offsets.last_stable_offset() }
}

/// Whether compaction may have removed a tombstone that the bucket has not had.
fn has_overtaken<E: Env>(log: &Log<E>, manifest: &Manifest) -> bool {
    log.compacted_end() > manifest.end() && !is_planted(Bug::UploadAfterCompaction)
}

/// Whether the bucket still has records that compaction has removed, although the topic bounds how
/// long they may stay. It then has more bytes than the log has for the same whole segments.
fn is_overdue<E: Env>(worker: &Worker<E>, partition: &Partition<E>, manifest: &Manifest) -> bool {
    let (image, log) = (worker.image(), partition.log());
    let lag_ms = image.topic_by_id(partition.id.topic).map(|it| it.config.max_compaction_lag_ms);
    // An upload of the whole log would interrupt the compaction.
    if lag_ms.is_none_or(|ms| ms >= i64::MAX.unsigned_abs()) || log.is_compacting() {
        return false;
    }
    let mut segments = log.segments_from(manifest.start());
    segments.retain(|segment| segment.end <= manifest.end());
    let end = segments.last().map_or(manifest.start(), |segment| segment.end);
    let uploaded = manifest.ranges().iter().take_while(|range| range.end <= end);
    uploaded.map(|range| range.bytes).sum::<u64>() > segments.iter().map(|it| it.bytes).sum()
}

impl Uploader {
    /// A new term extends no range. The records go on waiting, so that a failure repeats at once.
    pub(super) fn begin_term(&mut self) {
        (self.state, self.last) = (None, None);
    }

    /// Uploads the next segment for a follower that has records which its leader lacks.
    pub(super) async fn fill<E: Env>(
        &mut self,
        worker: &Worker<E>,
        partition: &Partition<E>,
        claim: &mut Claim,
    ) -> Result<()> {
        let (log, from) = (partition.log(), claim.manifest().end());
        let to = log.segments_from(from).first().map(|segment| segment.end.min(stable_end(&log)));
        let to = to.filter(|to| *to > from && claim.manifest().has_room());
        let to = to.ok_or_else(|| Error::new(Kind::Retry, "its records are not stable yet"))?;
        Box::pin(self.append(worker, partition, claim, to, false)).await
    }

    /// Does one upload if one is due, and returns whether it did.
    pub(super) async fn step<E: Env>(
        &mut self,
        worker: &Worker<E>,
        partition: &Partition<E>,
        claim: &mut Claim,
        settings: &TierSettings,
    ) -> Result<bool> {
        let (log, manifest) = (partition.log(), claim.manifest().clone());
        let is_backup = partition.tier().remote().is_some_and(|remote| remote.tier().is_backup);
        if settings.is_copy_disabled {
            return Ok(false);
        }
        let is_bloated = || manifest.bytes() > 2 * log.size_bytes() || !manifest.has_room();
        if is_backup
            && (has_overtaken(&log, &manifest)
                || is_bloated()
                || is_overdue(worker, partition, &manifest))
        {
            return Box::pin(self.replace_all(worker, partition, claim)).await;
        }
        let Some(to) = self.due_end(worker, partition, &manifest, settings) else {
            return Ok(false);
        };
        if !manifest.has_room() {
            let text = "its manifest is full; run `millrace cluster finalize-upgrade`";
            return Err(Error::new(Kind::Retry, text));
        }
        Box::pin(self.append(worker, partition, claim, to, is_backup)).await.map(|()| true)
    }

    /// The end of the next rolled segment. After `millrace.tier.upload.ms`, the stable records of
    /// any segment are due.
    fn due_end<E: Env>(
        &mut self,
        worker: &Worker<E>,
        partition: &Partition<E>,
        manifest: &Manifest,
        settings: &TierSettings,
    ) -> Option<Offset> {
        let (log, now_ns) = (partition.log(), worker.env().monotonic_ns());
        let stable = Some(stable_end(&log)).filter(|stable| *stable > manifest.end())?;
        self.waiting.take_if(|(_, end)| *end <= manifest.end());
        let (since_ns, _) = *self.waiting.get_or_insert((now_ns, stable));
        if let Some(segment) =
            partition.tier().retention().backlog(settings).first().filter(|it| it.end <= stable)
        {
            return Some(segment.end);
        }
        let limit_ms = worker.image().config().tier()?.upload_ms?;
        let has_waited = (now_ns - since_ns) / 1_000_000 >= limit_ms;
        let is_due = settings.has_no_lag() && (has_waited || worker.phase() == Phase::Hurrying);
        is_due.then(|| Some(log.segments_from(manifest.end()).first()?.end.min(stable)))?
    }

    /// Uploads from the manifest's end towards `to`. It extends its own last range if that is of
    /// the same segment.
    async fn append<E: Env>(
        &mut self,
        worker: &Worker<E>,
        partition: &Partition<E>,
        claim: &mut Claim,
        to: Offset,
        is_backup: bool,
    ) -> Result<()> {
        let _permit = worker.upload_permit().await;
        let (manifest, from) = (claim.manifest().clone(), claim.manifest().end());
        let before = match self.state.take().filter(|(_, end)| *end == from) {
            Some((state, _)) => state,
            None => state_or_empty(worker, partition, claim.folder(), &manifest).await?,
        };
        let mut upload = Upload::begin(worker, partition, claim.folder().clone(), to).await?;
        let is_same_segment =
            upload.log.segments_from(from).first().is_some_and(|it| it.base < from);
        let is_open = |(range, _): &(Range, Index)| {
            manifest.ranges().last() == Some(range)
                && range.parts + TIER_PARTS_PER_UPLOAD <= TIER_PARTS_PER_RANGE
        };
        let (range, mut index) = match self.last.take().filter(|it| is_same_segment && is_open(it))
        {
            Some((range, index)) => (Range { revision: range.revision + 1, ..range }, index),
            None => (Range::empty(claim.new_range_id(), from), Index::default()),
        };
        let (base, producers) = (range.base, before.producers().clone());
        let limit = range.parts + TIER_PARTS_PER_UPLOAD;
        let (range, producers) = upload.range(range, &mut index, producers, to, limit).await?;
        let state = upload.finish(&range, before, producers).await?;
        if is_backup && has_overtaken(&upload.log, &manifest) {
            return Err(Error::new(Kind::Retry, "compaction has overtaken the upload"));
        }
        if range.base < base && !manifest.ranges().is_empty() {
            return Err(Error::new(Kind::Corrupt, format!("no batch starts at offset {from}")));
        }
        claim.commit(partition, |manifest| manifest.append(range)).await?;
        (self.state, self.last) = (Some((state, range.end)), Some((range, index)));
        Ok(())
    }

    /// Uploads a compacted log again, and swaps all ranges in one write. Returns `false` if the
    /// new copy could not reach the ends of the old one and of compaction yet.
    async fn replace_all<E: Env>(
        &mut self,
        worker: &Worker<E>,
        partition: &Partition<E>,
        claim: &mut Claim,
    ) -> Result<bool> {
        let (log, old_end) = (partition.log(), claim.manifest().end());
        let start = log.offsets().log_start().max(claim.manifest().start());
        let reaches = |to: Offset| to >= old_end.max(log.compacted_end()) && to > start;
        if !reaches(stable_end(&log)) {
            return Ok(false);
        }
        let _permit = worker.upload_permit().await;
        let _hold = log.hold_compaction().await;
        let Some(to) = Some(stable_end(&log)).filter(|to| reaches(*to)) else { return Ok(false) };
        let mut upload = Upload::begin(worker, partition, claim.folder().clone(), to).await?;
        if !Rc::ptr_eq(&upload.log, &log) {
            return Ok(false);
        }
        let (mut ranges, mut producers) = (Vec::<Range>::new(), ProducerSnapshot::default());
        let mut from = start;
        while from < to {
            let end = log.segments_from(from).first().map_or(to, |segment| segment.end.min(to));
            let (range, index) = (Range::empty(claim.new_range_id(), from), &mut Index::default());
            let (range, after) =
                upload.range(range, index, producers, end, TIER_PARTS_PER_RANGE).await?;
            (from, producers) = (range.end, after);
            ranges.push(range);
        }
        let last = ranges.last().expect("the copy ends after its start");
        let state = upload.finish(last, EndState::default(), producers).await?;
        claim.commit(partition, |manifest| manifest.swap(start, ranges)).await?;
        (self.state, self.last) = (Some((state, to)), None);
        Ok(true)
    }
}

/// A corrupt state object must not stop a partition for good. Its producers are forgotten.
pub(super) async fn state_or_empty<E: Env>(
    worker: &Worker<E>,
    partition: &Partition<E>,
    folder: &Folder,
    manifest: &Manifest,
) -> Result<EndState> {
    folder.state_on(worker.env(), manifest).await.or_else(|error| {
        if error.kind() != Kind::Corrupt {
            return Err(error);
        }
        let name = worker.name_of(partition.id);
        worker.report(format_args!("keep the producer state of {name} in the bucket"), &error);
        Ok(EndState::default())
    })
}

/// The objects of one write of the manifest.
struct Upload<'a, E: Env> {
    worker: &'a Worker<E>,
    partition: &'a Partition<E>,
    log: Rc<Log<E>>,
    folder: Folder,
    aborted: AbortedIndex,
    puts: Vec<Join<Result<()>>>,
    has_failed: Rc<Cell<bool>>,
    bytes: u64,
}

impl<'a, E: Env> Upload<'a, E> {
    /// Completes when the records before `to` are durable on this node (rule 1).
    async fn begin(
        worker: &'a Worker<E>,
        partition: &'a Partition<E>,
        folder: Folder,
        to: Offset,
    ) -> Result<Self> {
        let log = partition.log();
        let aborted = log.aborted();
        if to > stable_end(&log) || !log.make_durable(to).await {
            return Err(Error::new(Kind::Retry, "its log has failed or has been replaced"));
        }
        let (puts, has_failed) = Default::default();
        Ok(Self { worker, partition, log, folder, aborted, puts, has_failed, bytes: 0 })
    }

    /// Extends `range` and its `index` towards `to`, until it has `parts_max` parts.
    async fn range(
        &mut self,
        range: Range,
        index: &mut Index,
        producers: ProducerSnapshot,
        to: Offset,
        parts_max: u32,
    ) -> Result<(Range, ProducerSnapshot)> {
        assert!(range.end < to && range.parts < parts_max, "an upload makes progress");
        let mut builder = Box::new(PartBuilder::new(range, producers, self.log.compacted_end()));
        while builder.range().end < to && builder.range().parts < parts_max {
            let permit = self.worker.part_permit().await;
            if self.has_failed.get() {
                self.wait().await?;
            }
            builder = self.fill_part(builder, to).await?;
            if builder.part_bytes() > 0 {
                let taken = self.worker.env().run_long(|| (builder.take_part(), builder)).await;
                let ((number, part), after) = taken;
                self.put(range.id.object(ObjectKind::Part, number), part, Some(permit));
                builder = after;
            }
        }
        let (mut extended, blocks, producers) = builder.finish();
        assert!(extended.end <= to, "only stable records are uploaded (rule 1)");
        let (mut grown, aborted) = (std::mem::take(index), self.aborted.clone());
        let encode = move || {
            grown.extend(blocks, range.end..extended.end, &aborted);
            (grown.encode(&extended), grown)
        };
        let (bytes, grown) = self.worker.env().run_long(encode).await;
        *index = grown;
        extended.index_bytes = u32::try_from(bytes.len()).expect("limits bound an index");
        extended.uploaded_ms = self.worker.env().wall_ms();
        self.bytes += extended.bytes - range.bytes;
        self.put(extended.index_name(), bytes, None);
        Ok((extended, producers))
    }

    async fn fill_part(
        &self,
        mut builder: Box<PartBuilder>,
        to: Offset,
    ) -> Result<Box<PartBuilder>> {
        let (block_bytes, mut blocks) = (self.worker.block_bytes(), 0);
        let part_bytes = TIER_PART_BLOCKS * block_bytes;
        while builder.range().end < to
            && blocks < TIER_PART_BLOCKS
            && builder.part_bytes() < part_bytes
        {
            let batches = self.read_block(builder.range().end, to).await?;
            if batches.is_empty() {
                builder.skip_to(to);
                break;
            }
            self.worker.pace_upload(batches.len()).await;
            let reserved = if batches.len() < block_bytes / 2 { 0 } else { part_bytes };
            let work = move || {
                builder.add_block(&batches, reserved);
                builder
            };
            (builder, blocks) = (self.worker.env().run_long(work).await, blocks + 1);
        }
        Ok(builder)
    }

    /// Reads about one block. It is empty if no batch is left before `to`.
    async fn read_block(&self, mut from: Offset, to: Offset) -> Result<Chain> {
        let (block_bytes, mut block) = (self.worker.block_bytes(), Chain::new());
        while from < to && block.len() < block_bytes - block_bytes / 8 {
            let max_bytes = (block_bytes - block.len()).min(READ_CHUNK_BYTES);
            let read = self.log.read_fully(from, max_bytes, to).await.map_err(|error| {
                if error.kind() == Kind::Corrupt {
                    self.partition.report_corruption(&error);
                }
                Error::new(Kind::Retry, error.to_string())
            })?;
            let Some(end) = crate::batch::end_of(&read) else { break };
            read.slices().iter().for_each(|slice| block.push(slice.clone()));
            from = end;
            self.worker.env().yield_now().await;
        }
        // Records that were deleted or lost meanwhile must not pass for a gap.
        let is_gap = self.log.compacted_end() >= to && self.log.failure().is_none();
        match block.is_empty() && !is_gap {
            true => Err(Error::new(Kind::Retry, format!("its log has no batch at offset {from}"))),
            false => Ok(block),
        }
    }

    /// Sends an object on its way. `permit` stands for its memory.
    fn put(&mut self, name: Name, bytes: Vec<u8>, permit: Option<Permit>) {
        let (join, has_failed) = (Join::new(1), self.has_failed.clone());
        let (slot, put) = (join.slot(0), self.folder.put(name, bytes));
        self.worker.env().spawn_background(async move {
            let outcome = put.await;
            has_failed.set(has_failed.get() || outcome.is_err());
            slot.fulfil(outcome);
            drop(permit);
        });
        self.puts.push(join);
    }

    /// Completes when all objects have arrived or failed.
    async fn wait(&mut self) -> Result<()> {
        let mut outcome = Ok(());
        for join in std::mem::take(&mut self.puts) {
            outcome = outcome.and(join.wait().await.pop().flatten().expect("each put ends"));
        }
        outcome
    }

    /// Adds the state after the `last` range, and waits for all objects.
    async fn finish(
        &mut self,
        last: &Range,
        before: EndState,
        mut producers: ProducerSnapshot,
    ) -> Result<EndState> {
        assert!(last.base < last.end, "a range has an offset");
        // A log that was moved or truncated has forgotten its producers.
        if self.log.failure().is_some_and(|error| error.kind() == Kind::NotOwner) {
            return Err(Error::new(Kind::Retry, "its log was moved or truncated"));
        }
        let (known, aborted, end) = (self.log.producer_snapshot(), self.aborted.clone(), last.end);
        let now_ms = self.worker.env().wall_ms();
        let encode = move || {
            producers.limit_to(&known, now_ms);
            let state = before.advanced(producers, end, &aborted);
            (state.encode(end), state)
        };
        let (bytes, state) = self.worker.env().run_long(encode).await;
        self.put(last.id.object(ObjectKind::State, last.revision), bytes, None);
        self.wait().await?;
        self.worker.count_upload(self.bytes);
        Ok(state)
    }
}
