//! Recovery: rebuilds the state of a log from its directory when it is opened.
//!
//! Recovery trusts seal records and recovery points, and scans only the rest. The known durable end
//! is the largest offset in the `durable-end` file or in a seal record. Two rules apply to an
//! invalid batch:
//!
//! - At or after the known durable end it cannot be told from a torn write, so the log is truncated
//!   there. Intact batches after it are set aside. The truncation is synced before any append.
//! - Before the known durable end it is corruption. No file is changed, the corruption is reported,
//!   and the log is read-only.
//!
//! A missing segment is corruption too, unless only the oldest ones are missing. A replica also
//! looks for signs that a batch is not torn. It stores a loss marker before it truncates what may
//! have been acknowledged.
//!
//! If only zeros follow the last batch, they stay in the file, because freeing blocks can take
//! milliseconds. With a journal they count as reserved space, so the first appends need not wait
//! for any. Without one, appends fill that space with zeros again, because it may not be written.

pub(crate) mod inventory;
pub(crate) mod journal;
pub(crate) mod reindex;
mod replica;
mod set_aside;
mod superseded;
pub(crate) mod swap;
mod torn_tail;
pub(crate) mod witness;

use std::{collections::VecDeque, io, path::Path, rc::Rc};

use crate::{
    error::{Error, Kind},
    io::{Disk, DiskFile, Env, OpenMode, buf::Pool, sticky::StickyDisk},
    limits::{DIRECT_ALIGNMENT_BYTES, RECOVERED_SEGMENTS_PER_TURN},
    log::{
        format::{
            durable_end,
            files::{self, ignore_missing},
            in_memory,
            names::{
                LOG_SUFFIX, PRODUCERS_SUFFIX, RECOVERY_POINT_SUFFIX, RECYCLE_GUARD_SUFFIX,
                file_name,
            },
            point_record::RecoveryPoint,
            scan::Scanner,
            seal_record::load_indexes,
            snapshot,
            stale_contents::{StaleContents, is_zero},
        },
        settings::Settings,
        state::{
            FileOf, State,
            epoch_cache::EpochCache,
            offsets::LogOffsets,
            segment::{Segment, number_segments},
            tail::Tail,
            tasks::journaled::JournalKind,
            volume::{Interruption, Volume},
        },
    },
    planted::{Bug, is_planted},
    types::{LeaderEpoch, Offset},
};
use inventory::{FoundSegment, Inventory};
use torn_tail::TornTail;

/// What opening a log found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Bytes of batches read and checked.
    pub(crate) scanned_bytes: u64,
    /// Bytes truncated from the log's end, from a torn batch on or a corrupt one that looks like
    /// it. Space preallocated for writes and never used is not counted.
    pub(crate) cut_bytes: u64,
    /// Corruption found before the recorded durable end, one line each; those bytes are kept and
    /// the partition takes no appends.
    pub(crate) damage: Vec<String>,
}

/// Recovers the log in `dir`, which exists.
pub(crate) async fn recover<E: Env>(
    volume: &Volume<E>,
    pool: &Pool,
    dir: &Path,
    settings: Settings,
    now_ms: i64,
) -> io::Result<(State<E>, RecoveryReport)> {
    let mut recovery = Recovery {
        volume,
        disk: volume.disk(),
        pool,
        dir,
        settings: Rc::new(settings),
        now_ms,
        report: RecoveryReport::default(),
        broken: false,
        is_suspect: false,
        clean_end: None,
        set_aside_id: None,
    };
    let state = recovery.run().await?;
    Ok((state, recovery.report))
}

/// The recovery of one log.
struct Recovery<'a, E: Env> {
    volume: &'a Volume<E>,
    disk: &'a StickyDisk<E::Disk>,
    pool: &'a Pool,
    dir: &'a Path,
    settings: Rc<Settings>,
    now_ms: i64,
    report: RecoveryReport,
    /// The scan has stopped at corruption, in the last segment or before it.
    broken: bool,
    /// The log is a replica that may have lost acknowledged records at its end.
    is_suspect: bool,
    clean_end: Option<CleanEnd>,
    /// Names the directory that this recovery has set batches aside in.
    set_aside_id: Option<u64>,
}

/// The end of a last segment in which only zeros follow the batches.
struct CleanEnd {
    base: Offset,
    /// The bytes of the batches in the last, incomplete block, if the scan still had them.
    last_block: Option<Vec<u8>>,
}

impl CleanEnd {
    /// Reads the rest of the `file` whose batches `scanner` has walked. `None` if it is not zeros.
    async fn find<F: DiskFile>(
        file: &F,
        found: &FoundSegment,
        scanner: Scanner<F>,
    ) -> io::Result<Option<Self>> {
        assert!(found.stale == StaleContents::Zeros, "old batches never stay behind the end");
        let (size, end) = (scanner.position(), scanner.end());
        if size == 0 || !is_zero(scanner.loaded(size)) {
            return Ok(None);
        }
        let rest = size % DIRECT_ALIGNMENT_BYTES as u64;
        let last_block = scanner.loaded(size - rest).get(..in_memory(rest)).map(<[u8]>::to_vec);
        let unread = size + scanner.loaded(size).len() as u64..found.length;
        drop(scanner);
        let torn_bytes = found.stale.torn_bytes(file, unread, end).await?;
        Ok((torn_bytes == 0).then_some(Self { base: found.base, last_block }))
    }
}

impl<E: Env> Recovery<'_, E> {
    /// The state of the log in the directory, which exists.
    async fn run(&mut self) -> io::Result<State<E>> {
        let names = inventory::settle(self.volume.env(), self.disk, self.dir).await?;
        let env = self.volume.env();
        let decode = |bytes| snapshot::decode_on(env, bytes, snapshot::decode);
        let mut inventory = inventory::take(self.disk, self.dir, names, decode).await?;
        let durable = known_durable_end(&inventory);
        let stale_contents: Vec<_> =
            inventory.segments.iter().map(|it| (it.base, it.stale)).collect();
        let segments = self.read_segments(&mut inventory, durable).await?;
        self.check_replica(&mut inventory, &segments, durable).await?;
        let last = segments.back().map(|last| last.base);
        let stale = stale_contents.into_iter().rfind(|(base, _)| Some(*base) == last);
        let stale = stale.map_or(StaleContents::Zeros, |it| it.1);
        let missing = witness::missing_start(&inventory);
        let marked = std::mem::take(&mut inventory.names.corrupt);
        let mut state = self.build(inventory, segments, durable, stale).await?;
        for base in marked {
            // Until the segment has been read again, its last batch counts as corrupt.
            let last = state.segment(base).map_or(Offset(-1), |it| it.end.plus(-1));
            state.status.note_unreadable(base, last);
        }
        if let Some(missing) = missing.filter(|_| !state.status.is_corrupt()) {
            witness::report_missing_start(self.dir, &missing);
            state.status.set_missing_start(missing.start..state.offsets.log_start());
        }
        Ok(state)
    }

    async fn read_segments(
        &mut self,
        inventory: &mut Inventory,
        durable: Offset,
    ) -> io::Result<VecDeque<Segment<FileOf<E>>>> {
        let mut segments: VecDeque<Segment<FileOf<E>>> = VecDeque::new();
        segments.reserve_exact(inventory.segments.len());
        let mut left = std::mem::take(&mut inventory.segments).into_iter().peekable();
        while let Some(found) = left.next() {
            let end = segments.back().map(|segment| segment.end);
            let dense_from = inventory.dense_from;
            let fits = end.is_none_or(|end| dense_from.continues(end, found.base));
            // Only a torn write of ours leaves a segment behind the end, and no end lies before
            // what was durable. Anywhere else bytes are missing, and nothing is touched.
            let is_left_over =
                inventory.is_ours && !inventory.record_lost && end.is_none_or(|end| end >= durable);
            if fits {
                let next = left.peek().map(|next| next.base);
                segments.push_back(self.read_segment(inventory, found, next).await?);
            } else if is_left_over {
                if self.volume.interruption() == Some(Interruption::Kill) {
                    self.suspect("records before its last segment are missing").await?;
                }
                // Gone before anything is appended.
                let file = self.open(found.base).await?;
                let (range, end, stale) = (0..found.length, found.base, found.stale);
                let torn_bytes = stale.torn_bytes(&*file, range.clone(), end).await?;
                self.report.cut_bytes += torn_bytes;
                self.set_aside(&file, &TornTail { range, torn_bytes, end, stale }).await?;
                files::remove_segment_files(self.disk, self.dir, found.base).await?;
            } else {
                self.broken = true;
            }
            if self.broken {
                break;
            }
            // A sealed segment needs no I/O here.
            if segments.len().is_multiple_of(RECOVERED_SEGMENTS_PER_TURN) {
                self.volume.env().yield_now().await;
            }
        }
        Ok(segments)
    }

    async fn read_segment(
        &mut self,
        inventory: &mut Inventory,
        found: FoundSegment,
        next: Option<Offset>,
    ) -> io::Result<Segment<FileOf<E>>> {
        let is_last = next.is_none();
        let replay = found.base >= inventory.replay_from;
        match found.seal {
            Some(record) if !is_last && !replay => {
                let mut segment = Segment::sealed(&record, self.now_ms);
                if !found.indexes_fit {
                    segment.request_reindex();
                }
                Ok(segment)
            }
            Some(record) if record.end <= inventory.replay_from => {
                match load_indexes(self.disk, self.dir, &record).await? {
                    Some(indexes) => {
                        let file = self.open(found.base).await?;
                        let mut segment = Segment::resumed(&record, indexes, file, self.now_ms);
                        let point = self.recovery_point(inventory, &found).await?;
                        segment.keep_recovery_point(point.map_or(0, |point| point.record.size));
                        Ok(segment)
                    }
                    None => self.scan_segment(inventory, found, next).await,
                }
            }
            _ => self.scan_segment(inventory, found, next).await,
        }
    }

    async fn open(&self, base: Offset) -> io::Result<Rc<FileOf<E>>> {
        let path = self.dir.join(file_name(base, LOG_SUFFIX));
        Ok(Rc::new(self.disk.open(&path, OpenMode::Write).await?))
    }

    /// The point of a segment, if it is good and the file reaches that far.
    async fn recovery_point(
        &self,
        inventory: &Inventory,
        found: &FoundSegment,
    ) -> io::Result<Option<RecoveryPoint>> {
        if !inventory.names.points.contains(&found.base) {
            return Ok(None);
        }
        RecoveryPoint::read(self.volume.env(), self.disk, self.dir, found.base, found.length).await
    }

    /// A segment up to its recovery point, or empty; the inventory has the producers of that place.
    async fn known_part(
        &self,
        inventory: &mut Inventory,
        found: &FoundSegment,
    ) -> io::Result<Segment<FileOf<E>>> {
        let point = self.recovery_point(inventory, found).await?;
        let point = point.filter(|_| found.base >= inventory.replay_from);
        let Some(RecoveryPoint { record, indexes, producers }) = point else {
            return Ok(Segment::empty(found.base, 0, self.now_ms));
        };
        inventory.producers = producers;
        Ok(Segment::at_recovery_point(&record, indexes, self.now_ms))
    }

    async fn scan_segment(
        &mut self,
        inventory: &mut Inventory,
        found: FoundSegment,
        next: Option<Offset>,
    ) -> io::Result<Segment<FileOf<E>>> {
        let is_last = next.is_none();
        let mut segment = self.known_part(inventory, &found).await?;
        let file = self.open(found.base).await?;
        // Without a truncation, a late write of a killed process could follow what is read here.
        let may_keep_zeros = is_last
            && inventory.is_ours
            && found.has_preallocated_zeros()
            && file.wait_for_writes().await;
        let mut scanner = found
            .scanner((*file).clone(), inventory.dense_from)
            .behind(segment.size, segment.end)
            .up_to(next);
        // No checksum covers the leader epoch of a batch, but a replica's epochs never fall.
        let (mut epoch, mut has_fallen) = (LeaderEpoch(-1), false);
        while let Some(header) = scanner.next().await? {
            has_fallen |= std::mem::replace(&mut epoch, header.partition_leader_epoch) > epoch;
            segment.add(&header, self.settings.index_interval_bytes);
            inventory.epochs.note(header.partition_leader_epoch, header.base_offset);
            if header.base_offset >= inventory.replay_from {
                scanner.replay(&header, &mut inventory.producers).await?;
            }
        }
        assert!(segment.size == scanner.position(), "what counts is what was walked");
        self.broken = match next {
            // What follows seems to continue the log whatever is missing before it.
            Some(next) if next <= inventory.dense_from.0 => {
                found.stale.torn_bytes(&*file, segment.size..found.length, segment.end).await? > 0
            }
            None if !inventory.is_ours && found.stale == StaleContents::Zeros => {
                scanner.ends_at_misplaced().await?
            }
            _ => false,
        };
        self.broken |= has_fallen && inventory.checkpoint.witness.is_some();
        if !self.broken && next.is_some_and(|next| segment.end < next) {
            let (range, end, stale) = (segment.size..found.length, segment.end, found.stale);
            let torn_bytes = stale.torn_bytes(&*file, range.clone(), end).await?;
            self.check_tail(&file, TornTail { range, torn_bytes, end, stale }).await?;
        }
        if !is_last {
            let is_replayed = segment.base >= inventory.replay_from;
            segment.complete(is_replayed.then(|| inventory.producers.clone()));
        }
        self.report.scanned_bytes += segment.bytes_since_recovery_point();
        if may_keep_zeros {
            self.clean_end = CleanEnd::find(&*file, &found, scanner).await?;
        }
        // Read back is not durable: bytes and name may lie in a cache that a killed process filled.
        self.volume.sync_recovered(&*file, self.dir).await?;
        segment.preallocated = found.length;
        // All but the last one wait for their seal, which opens them one by one.
        segment.file = is_last.then_some(file);
        Ok(segment)
    }

    async fn build(
        &mut self,
        inventory: Inventory,
        mut segments: VecDeque<Segment<FileOf<E>>>,
        durable: Offset,
        last_stale: StaleContents,
    ) -> io::Result<State<E>> {
        let log_start = inventory.checkpoint.log_start;
        let ends_before_start = segments.back().is_some_and(|last| last.end < log_start);
        if ends_before_start && log_start >= durable && !self.broken {
            // Only deleted records are missing: offsets go on behind them and are never used twice.
            for segment in segments.drain(..) {
                files::remove_segment_files(self.disk, self.dir, segment.base).await?;
            }
        }
        if segments.is_empty() {
            segments.push_back(Segment::empty(log_start, 0, self.now_ms));
        }
        number_segments(&mut segments);
        let log_end = segments.back().map_or(log_start, |segment| segment.end);
        let active = segments.back().map(|last| last.base);
        self.clean_end.take_if(|end| Some(end.base) != active);
        let corruption = self.corruption(&inventory, &segments, durable, log_end);
        let is_corrupt = corruption.is_some();
        if !is_corrupt {
            self.remove_empty(&mut segments).await?;
            self.clear_left(&inventory, &segments).await?;
            self.truncate_torn_tail(segments.back_mut().expect("there is one by now"), last_stale)
                .await?;
            self.remove_void(&inventory, &segments).await?;
        }
        let first = segments.front().map_or(log_start, |segment| segment.base);
        assert!(log_end >= first, "a log does not end before it begins");
        let active = segments.back_mut().expect("there is one by now");
        active.reopen();
        let tail = self.tail(active, is_corrupt).await?;
        let reserved_end = active.origin + active.preallocated;
        let log_start = inventory.checkpoint.log_start.max(first).min(log_end);
        let offsets = LogOffsets::recovered(log_start, log_end)
            .with_stored_high_watermark(inventory.checkpoint.high_watermark);
        let mut state = State::new(self.settings.clone(), offsets, segments, tail);
        state.tasks.preallocator.reserve_until(reserved_end);
        self.mark_replica(&mut state, inventory.checkpoint.witness);
        state.tasks.retention.resume(&inventory.checkpoint, log_start);
        if log_start > inventory.checkpoint.log_start {
            state.status.mark_inferred_start();
        }
        state.offsets.set_first_open(inventory.producers.transactions().first_open());
        state.producers = inventory.producers;
        state.epochs = EpochCache::recovered(inventory.epochs, log_end);
        state.tasks.checkpointer.resume_after(inventory.checkpoint.sequence);
        state.dense_from = inventory.dense_from.0.min(log_end);
        let active = state.active().base;
        state.tasks.cleaner.advance_to(inventory.first_dirty.min(active));
        if let Some(text) = corruption {
            self.report.damage.push(text.clone());
            state.status.mark_corrupt(Error::new(Kind::Corrupt, text));
        }
        Ok(state)
    }

    /// Lets other tasks run between two passes over a long list of segments.
    async fn yield_if_many(&self, segments: usize) {
        if segments > RECOVERED_SEGMENTS_PER_TURN {
            self.volume.env().yield_now().await;
        }
    }

    /// Removes the segments without a batch that Kafka's compaction leaves, but for the last one.
    async fn remove_empty(&self, segments: &mut VecDeque<Segment<FileOf<E>>>) -> io::Result<()> {
        let last = segments.back().map(|last| last.base);
        let is_kept = |segment: &Segment<FileOf<E>>| segment.size > 0 || last == Some(segment.base);
        for segment in segments.iter().filter(|segment| !is_kept(segment)) {
            files::remove_segment_files(self.disk, self.dir, segment.base).await?;
        }
        segments.retain(is_kept);
        Ok(())
    }

    /// Removes what a crash left of removals, and snapshots of the producers that have had their
    /// time.
    async fn clear_left(
        &self,
        inventory: &Inventory,
        segments: &VecDeque<Segment<FileOf<E>>>,
    ) -> io::Result<()> {
        self.yield_if_many(segments.len()).await;
        let names = &inventory.names;
        for name in names.deleted.iter().chain(&names.unfinished) {
            // Not there is one whose name is not of ours.
            ignore_missing(self.disk.remove_file(&self.dir.join(name)).await)?;
        }
        if let count @ 1.. = names.superseded.len() {
            let dir = self.dir.display();
            crate::notice!(
                "millrace: {dir}: removing {count} segment(s) that retention or compaction had \
                 already deleted"
            );
        }
        for base in names.orphans().chain(names.superseded.iter().copied()) {
            files::remove_segment_files(self.disk, self.dir, base).await?;
        }
        self.yield_if_many(segments.len()).await;
        let ends = segments.iter().filter_map(|segment| segment.seal().map(|record| record.end));
        let borders = segments.iter().map(|segment| segment.base).chain(ends).collect();
        let committed = inventory.checkpoint.high_watermark;
        for offset in names.spent_snapshots(&borders, inventory.replay_from, committed) {
            let path = self.dir.join(file_name(offset, PRODUCERS_SUFFIX));
            self.disk.remove_file(&path).await?;
        }
        Ok(())
    }

    /// Removes, durably, what would be held against batches to come: the recycle guards of all
    /// segments but those that wait for their seal, and recovery points that were not used.
    async fn remove_void(
        &self,
        inventory: &Inventory,
        segments: &VecDeque<Segment<FileOf<E>>>,
    ) -> io::Result<()> {
        self.yield_if_many(segments.len()).await;
        let waiting = segments.iter().rev().skip(1).filter(|segment| !segment.is_sealed());
        let waiting = waiting.map(|segment| segment.base).collect();
        let guards = inventory.names.guards.difference(&waiting);
        let guards = guards.map(|base| file_name(*base, RECYCLE_GUARD_SUFFIX));
        let used = segments.iter().filter(|segment| segment.has_recovery_point());
        let used = used.map(|segment| segment.base).collect();
        let points = inventory.names.points.difference(&used);
        for name in guards.chain(points.map(|base| file_name(*base, RECOVERY_POINT_SUFFIX))) {
            self.disk.remove_file(&self.dir.join(name)).await?;
            self.disk.sync_dir(self.dir).await?;
        }
        Ok(())
    }

    /// What is wrong with a log that ends at `log_end`, as a line for the operator.
    fn corruption(
        &self,
        inventory: &Inventory,
        segments: &VecDeque<Segment<FileOf<E>>>,
        durable: Offset,
        log_end: Offset,
    ) -> Option<String> {
        let kept = format!(
            "no file was changed; the partition refuses writes and is readable up to offset \
             {log_end}"
        );
        let dir = self.dir.display();
        if log_end < durable || self.broken {
            return Some(format!(
                "{dir}: data is missing or corrupt from offset {log_end} on, in a log that was \
                 durable up to offset {durable}; {kept}; run `millrace log verify` for details; \
                 restore the partition's directory from a backup, or the records from offset \
                 {log_end} on are lost"
            ));
        }
        if inventory.names.is_only_remains() {
            return Some(format!(
                "{dir}: all segments and the `{}` file are missing; {kept}; unless another \
                 replica has the partition, restore them, or accept the loss: delete all files \
                 but partition.metadata, and start once with millrace.forgotten.files={}",
                durable_end::FILE_NAME,
                self.dir.file_name().unwrap_or_default().display()
            ));
        }
        let segments: Vec<_> = segments.iter().map(|it| it.base..it.end).collect();
        if let Some(base) = witness::missing_segment(inventory, &segments) {
            return Some(format!(
                "{dir}: the segment with offset {base} is missing; {kept}; unless another replica \
                 has the partition, restore that file, or accept the loss: delete the `{}` file \
                 and restart the broker",
                durable_end::FILE_NAME
            ));
        }
        inventory.record_lost.then(|| {
            format!(
                "{dir}: both slots of the `{}` file are corrupt, so the broker cannot tell whether \
                 records were lost; {kept}; to accept the log as it is, delete that file and \
                 restart the broker; any lost records then stay lost and are no longer reported",
                durable_end::FILE_NAME
            )
        })
    }

    /// Takes the torn tail and all preallocated space off the active segment, durably, so that no
    /// byte behind the end can ever be taken for a batch. Zeros that the scan has synced stay.
    async fn truncate_torn_tail(
        &mut self,
        active: &mut Segment<FileOf<E>>,
        stale: StaleContents,
    ) -> io::Result<()> {
        if active.preallocated > 0 && active.file.is_none() {
            active.file = Some(self.open(active.base).await?);
        }
        let Some(file) = &active.file else { return Ok(()) };
        let has_rest = active.preallocated > active.size && self.clean_end.is_none();
        if has_rest && !is_planted(Bug::KeepStaleBytes) {
            let (range, end) = (active.size..active.preallocated, active.end);
            let torn_bytes = stale.torn_bytes(&**file, range.clone(), end).await?;
            self.report.cut_bytes += torn_bytes;
            let tail = TornTail { range, torn_bytes, end, stale };
            self.set_aside(file, &tail).await?;
            self.check_tail(file, tail).await?;
            file.set_length(active.size).await?;
            file.sync().await?;
        }
        // A sparse copy of the file has holes in place of its zeros.
        let is_reserved = self.clean_end.is_some()
            && self.volume.journal(JournalKind::Synced).exists()
            && file.allocate(0, active.preallocated).await.unwrap_or(false);
        if !is_reserved {
            active.preallocated = active.size;
        }
        Ok(())
    }

    async fn tail(&mut self, active: &Segment<FileOf<E>>, is_corrupt: bool) -> io::Result<Tail> {
        let rest = active.size % DIRECT_ALIGNMENT_BYTES as u64;
        let start = active.size - rest;
        let Some(file) = active.file.as_ref().filter(|_| rest > 0 && !is_corrupt) else {
            return Ok(Tail::new(active.virtual_end()));
        };
        let bytes = match self.clean_end.take().and_then(|end| end.last_block) {
            Some(bytes) => bytes,
            None => file.read_at(start, in_memory(rest)).await?.to_vec(),
        };
        if bytes.len() as u64 != rest {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(Tail::resumed(self.pool, active.origin + start, &bytes, self.now_ms))
    }
}

/// The largest offset known to have been durable. Kafka keeps no such record, so of a log of its
/// own all but the last segment counts as durable.
pub(crate) fn known_durable_end(inventory: &Inventory) -> Offset {
    if is_planted(Bug::IgnoreDurableEnd) {
        return Offset(0);
    }
    let sealed = inventory.segments.iter().filter_map(|found| found.seal);
    let durable =
        sealed.map(|record| record.end).fold(inventory.checkpoint.durable_end, Offset::max);
    match inventory.segments.last() {
        Some(last) if !inventory.is_ours => durable.max(last.base),
        _ => durable,
    }
}
