//! [`Log`], the handle through which a shard uses one partition's log.
//!
//! The methods here state the contract and delegate to the folder that implements it.

use std::{cell::RefCell, path::PathBuf, rc::Rc};

use crate::{
    batch::{Accepted, Header, TimestampedOffset},
    error::{Error, Result},
    io::{
        Disk, Env,
        buf::{Chain, Pool},
    },
    limits::PRODUCERS_ENCODED_IN_PLACE,
    log::{
        compaction::{self, CleanerLimits, DirtyRatio},
        event::Event,
        maintenance::{delete, retention, scrub, truncate},
        producers::{ActiveProducer, aborted::AbortedIndex},
        read::{self, ColdRead, Read, cold, timestamps, unreadable},
        recovery::{self, RecoveryReport, reindex},
        settings::Settings,
        state::{
            Shared,
            offsets::LogOffsets,
            volume::{Volume, producer_budget::CountedProducers},
        },
        write::{
            append::{self, AppendError, Appended},
            checkpoint, close, displaced, early_roll, flush, journal, next_file, producer_expiry,
            seal,
        },
    },
    types::{LeaderEpoch, Offset, ProducerId},
};

/// One partition's log; clones are handles of the same one.
pub struct Log<E: Env> {
    pub(super) shared: Rc<Shared<E>>,
}

impl<E: Env> Clone for Log<E> {
    fn clone(&self) -> Self {
        Self { shared: self.shared.clone() }
    }
}

impl<E: Env> Log<E> {
    /// Opens the log in `dir`, made when absent, and recovers it.
    ///
    /// # Errors
    /// `Invalid` for settings that no log can obey, `Corrupt` if corruption prevents recovery, and
    /// any other I/O error as [`Error::from_io`] has it.
    pub async fn open(
        env: E,
        volume: Volume<E>,
        pool: Pool,
        dir: PathBuf,
        settings: Settings,
    ) -> Result<(Self, RecoveryReport)> {
        settings.check()?;
        let path = dir.display().to_string();
        volume.disk().create_dir(&dir).await.map_err(|error| Error::from_io(&path, &error))?;
        let recovered = recovery::recover(&volume, &pool, &dir, settings, env.wall_ms()).await;
        // A cluster member replaces a corrupt replica, but retries after any other error.
        let (state, report) = recovered.map_err(|error| Error::from_read(&path, &error))?;
        let name: std::sync::Arc<str> =
            dir.file_name().unwrap_or_default().to_string_lossy().into();
        let shared = Rc::new(Shared {
            flow: volume.planning().flows().of(&name),
            env,
            key: volume.next_log_key(),
            volume,
            pool,
            name,
            dir,
            state: RefCell::new(state),
            on_advance: RefCell::new(None),
            changed: Event::default(),
            counted_producers: CountedProducers::default(),
        });
        shared.volume.join(&shared);
        journal::prepare(&shared);
        producer_expiry::note_growth(&shared);
        let is_needed = must_record(&shared);
        if is_needed || names_other_segment(&shared) {
            // A full disk must not keep the log closed, because retention frees its space.
            let error = checkpoint::write(&shared).await.err();
            if let Some(error) = error.filter(|it| is_needed || !Error::is_out_of_resources(it)) {
                return Err(Error::from_io(&path, &error));
            }
        }
        seal::start(&shared);
        reindex::start(&shared);
        unreadable::start_recheck(&shared);
        Ok((Self { shared }, report))
    }

    /// Appends a batch that passed `batch::check`: assigns its offsets, copies its payload once and
    /// wakes the writer. Allocates a small constant at most. Acknowledge it when `ack_end` has
    /// passed its last offset.
    ///
    /// # Errors
    /// See [`AppendError`]; nothing has changed then.
    pub fn append(
        &self,
        batch: &Accepted,
        epoch: LeaderEpoch,
        now_ms: i64,
    ) -> std::result::Result<Appended, AppendError> {
        append::append(&self.shared, &batch.header, &batch.payload, epoch, now_ms)
    }

    /// The offsets at this moment.
    #[must_use]
    pub fn offsets(&self) -> LogOffsets {
        self.shared.state.borrow().offsets
    }

    /// Sets what is called after each move of the offsets and when the log fails (then with the
    /// offsets as they are). It may call the log, and append.
    pub fn set_on_advance(&self, callback: Box<dyn Fn(&LogOffsets)>) {
        *self.shared.on_advance.borrow_mut() = Some(Rc::from(callback));
    }

    /// Why the log takes no appends: its own failure or its disk's, which last, or, of kind `Full`,
    /// what it is short of now.
    pub(crate) fn failure(&self) -> Option<Error> {
        self.shared.failure()
    }

    /// As [`Log::failure`], with the offset behind what it does not concern: what was written
    /// before the log became out of space becomes durable all the same.
    pub(crate) fn failure_behind(&self) -> Option<(Offset, Error)> {
        self.shared.failure_behind()
    }

    /// Whether there may have been more in the log than can be read of it: it is corrupt, or it or
    /// its disk has failed.
    pub(crate) fn may_have_lost_its_end(&self) -> bool {
        self.shared.may_have_lost_its_end()
    }

    /// Whole batches from the one that holds `from` on, ending at or before `up_to`, of at most
    /// `max_bytes` but at least one. The first batch may begin before `from`.
    #[must_use]
    pub fn read(&self, from: Offset, max_bytes: usize, up_to: Offset) -> Read {
        read::read(&self.shared, from, max_bytes, up_to)
    }

    /// As [`Log::read`], for a caller that paces all reads before the tail, even cached ones.
    pub(crate) fn read_tail(&self, from: Offset, max_bytes: usize, up_to: Offset) -> Read {
        read::read_tail(&self.shared, from, max_bytes, up_to)
    }

    /// Declares that no acknowledgement waits for this replica until it has the records before
    /// `end`. Their writes take only what commits leave of the disk. Offset 0 takes that back.
    pub(crate) fn catch_up_to(&self, end: Offset) {
        // Records that are only in the journal so far are no backlog.
        let end = if self.offsets().ack_end() >= end { Offset(0) } else { end };
        if self.shared.state.borrow_mut().writer.catch_up_to(end) {
            self.shared.changed.notify();
        }
    }

    /// Whether its topic lets the light ones go first.
    pub(crate) fn is_bulk(&self) -> bool {
        self.shared.flow.is_bulk()
    }

    /// Has its volume tell bulk topics from light ones, because a link to a follower is full.
    pub(crate) fn note_backlog(&self) {
        self.shared.volume.planning().flows().note_backlog(self.shared.env.monotonic_ns());
    }

    /// Reads ahead for a sequential reader at `from` whose response had no room for this log.
    pub(crate) fn expect_read(&self, from: Offset) {
        read::prefetch::expect(&self.shared, from);
    }

    /// Reads from disk what [`Log::read`] said is [`Read::Cold`]; empty when a gap in the offsets
    /// leaves nothing before `up_to`, and when memory is short.
    ///
    /// # Errors
    /// `Corrupt` when the bytes there are no batch, `Invalid` when they were deleted meanwhile,
    /// else the disk's.
    pub async fn read_cold(&self, read: ColdRead) -> Result<Chain> {
        cold::read_cold(&self.shared, read).await
    }

    /// As [`Log::read_cold`], for a caller that must see every batch. The result is empty only if a
    /// gap in the offsets leaves nothing before the requested end.
    ///
    /// # Errors
    /// `Retry` when memory is short, else as [`Log::read_cold`].
    pub(crate) async fn read_cold_or_retry(&self, read: ColdRead) -> Result<Chain> {
        cold::read_or_retry(&self.shared, read).await
    }

    /// The first record before `up_to` whose timestamp is at least `timestamp_ms`, exact inside the
    /// batch; `None` when there is none.
    ///
    /// # Errors
    /// `Retry` when memory is short, `Corrupt` when a batch has a wrong checksum, the failure of a
    /// log that was deleted, else the disk's.
    pub(crate) async fn offset_for_timestamp(
        &self,
        timestamp_ms: i64,
        up_to: Offset,
    ) -> Result<Option<TimestampedOffset>> {
        timestamps::offset_for_timestamp(&self.shared, timestamp_ms, up_to).await
    }

    /// The first record that carries the largest timestamp of the log (`ListOffsets` -3).
    ///
    /// # Errors
    /// As [`Log::offset_for_timestamp`], and the failure of a log that has not written that record.
    pub(crate) async fn max_timestamp_offset(&self) -> Result<Option<TimestampedOffset>> {
        timestamps::max_timestamp_offset(&self.shared).await
    }

    /// Raises the start of the log to `to`, at most the high watermark; durable when it completes.
    /// Returns the start, which was `to` or later.
    ///
    /// # Errors
    /// `Invalid` if `to` lies outside the log, or the failure of the log. After an error that
    /// [`Error::is_resource_exhaustion`], the start has moved but may move back at a restart.
    pub async fn delete_records(&self, to: Offset) -> Result<Offset> {
        retention::delete_records(&self.shared, to).await
    }

    /// The wall time in ms by which to delete and compact: it follows no large jump ahead.
    pub(crate) fn guarded_wall_ms(&self) -> i64 {
        self.shared.volume.guarded_wall_ms()
    }

    /// Removes what retention allows at `now_ms` (wall time) and forgets silent producers; to be
    /// called every few minutes (`log.retention.check.interval.ms`) in the background. Returns the
    /// number of segments removed.
    ///
    /// # Errors
    /// The failure of the log. After an error that [`Error::is_resource_exhaustion`], the earlier
    /// segments are removed and the next call continues with the rest.
    pub async fn apply_retention(&self, now_ms: i64) -> Result<usize> {
        retention::apply_retention(&self.shared, now_ms, None, retention::Binding::default()).await
    }

    /// Completes once no seal is being written, as that of a segment which retention has ended.
    pub(crate) async fn sealed(&self) {
        self.shared
            .changed
            .wait_for(|| (!self.shared.state.borrow().tasks.sealer.is_busy()).then_some(()))
            .await;
    }

    /// How dirty the log is at `now_ms` (wall time), where its settings ask for compaction and it
    /// is due; to be asked every few seconds (`log.cleaner.backoff.ms`). An active segment that has
    /// waited for too long is ended.
    pub(crate) fn dirty_ratio(&self, now_ms: i64) -> Option<DirtyRatio> {
        compaction::dirty_ratio(&self.shared, now_ms)
    }

    /// The wall time before which [`Log::dirty_ratio`] finds nothing to do, unless the log or its
    /// settings change.
    pub(crate) fn compaction_due_ms(&self) -> i64 {
        compaction::due_ms(&self.shared.state.borrow())
    }

    /// The same for [`Log::apply_retention`], which must have just run.
    pub(crate) fn retention_due_ms(&self) -> i64 {
        retention::due_ms(&self.shared)
    }

    /// Compacts the log once, within `limits`, in the background of all else: of each key that has
    /// a record in a sealed segment the last one stays, at its offset. Returns whether it came
    /// further. It follows changes of the rate in `limits`.
    ///
    /// # Errors
    /// `Corrupt` if a batch cannot be decoded: the log is then not compacted until a restart. A
    /// lack of space or descriptors ([`Error::is_resource_exhaustion`]): the next call retries, and
    /// after a lack of space [`Log::dirty_ratio`] returns `None` for some minutes. Otherwise the
    /// failure of the log.
    pub(crate) async fn compact(&self, limits: &dyn Fn() -> CleanerLimits) -> Result<bool> {
        displaced::check(&self.shared).await;
        compaction::clean(&self.shared, limits).await
    }

    /// Reads all sealed segments from the disk, at `bytes_per_second` at most, and has corrupt
    /// index files made again. Returns the first corruption of each segment, with file and offset.
    pub(crate) async fn scrub(&self, bytes_per_second: f64) -> Vec<Error> {
        scrub::scrub(&self.shared, bytes_per_second).await
    }

    /// Deletes the log: appends fail from now on, and when it completes the name of its directory
    /// is free for another log, durably; then only drop the handle. The files go in the background.
    ///
    /// # Errors
    /// The disk's: the directory has its name still, or may have it again after a power cut.
    pub(crate) async fn delete(&self) -> Result<()> {
        delete::delete(&self.shared).await
    }

    /// A clean stop: refuses appends from now on, makes everything durable and seals it.
    ///
    /// # Errors
    /// The failure of the log or of its disk; what was acknowledged before is safe.
    pub(crate) async fn close(&self) -> Result<()> {
        close::close(&self.shared).await
    }

    /// As [`Log::close`], for one of many logs: the next startup may scan a few of its batches.
    pub(crate) async fn close_quickly(&self) -> Result<()> {
        close::close_quickly(&self.shared).await
    }

    /// Closes the log and durably removes the batch that holds offset `to`, and all behind it. This
    /// handle is not to be read from meanwhile, nor used afterwards: [`Log::open`] goes on.
    ///
    /// # Errors
    /// `Invalid`, with nothing done, where `to` is not in the log or in what compaction has left
    /// alone, during a cleaning, and where the log has ended. Else the disk's; the log then ends
    /// anywhere between the two ends. If space or descriptors ran out, or the log is `Corrupt`, it
    /// may be opened again.
    pub(crate) async fn close_and_truncate(&self, to: Offset) -> Result<()> {
        truncate::close_and_truncate(&self.shared, to, truncate::Tail::Delete).await
    }

    /// As [`Log::close`], for a log that moves to another directory. It also succeeds if the log is
    /// out of space or descriptors. When it completes, every acknowledged record is durable, and no
    /// file changes any more unless its segment is deleted.
    ///
    /// # Errors
    /// The failure of the log or of its disk, which lasts.
    pub(crate) async fn quiesce(&self) -> Result<()> {
        close::quiesce(&self.shared).await
    }

    /// Ends appends for good with `error`; reads go on.
    pub(crate) fn fail(&self, error: Error) {
        self.shared.fail(error);
    }

    /// Frees the memory of a quiesced log that another handle has taken over. It opens no file
    /// after this.
    pub(crate) fn abandon(&self) {
        delete::abandon(&self.shared);
    }

    /// Bytes between two offsets, as near as memory tells without I/O; for `fetch.min.bytes`.
    pub(crate) fn bytes_between(&self, from: Offset, up_to: Offset) -> usize {
        read::bytes_between(&self.shared, from, up_to)
    }

    /// The base offset of the segment after the one that holds `offset`.
    pub(crate) fn next_segment_base(&self, offset: Offset) -> Option<Offset> {
        read::cold::next_base(&self.shared, offset)
    }

    /// The largest leader epoch at or below `epoch` and the offset behind its last record.
    pub(crate) fn epoch_end(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let state = self.shared.state.borrow();
        state.epochs.entries().end_of(epoch, state.offsets.log_end())
    }

    /// The latest `count` leader epochs that have records, each with its first offset.
    pub(crate) fn epoch_starts(&self, count: usize) -> Vec<(LeaderEpoch, Offset)> {
        let state = self.shared.state.borrow();
        let all = state.epochs.entries().starts();
        all[all.len().saturating_sub(count)..].to_vec()
    }

    /// Where the oldest known leader epoch starts, or the end of a log that knows no epoch.
    pub(crate) fn first_epoch_start(&self) -> Offset {
        let state = self.shared.state.borrow();
        let first = state.epochs.entries().first_offset();
        first.unwrap_or(state.offsets.log_end()).max(state.offsets.log_start())
    }

    /// The leader epoch of the record at `offset`; `None` when no epoch so early is known.
    #[must_use]
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.shared.state.borrow().epochs.entries().at(offset)
    }

    /// The leader epoch of the newest record; `None` in a log that never had one.
    pub(crate) fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.shared.state.borrow().epochs.entries().latest()
    }

    /// Bytes of batches on disk and in memory, without space preallocated ahead
    /// (`DescribeLogDirs`).
    pub(crate) fn size_bytes(&self) -> u64 {
        self.shared.state.borrow().segments.iter().map(|segment| segment.size).sum()
    }

    /// What is known of idempotent producers, by ascending id (`DescribeProducers`).
    #[must_use]
    pub fn active_producers(&self) -> Vec<ActiveProducer> {
        self.shared.state.borrow().producers.describe()
    }

    /// As [`Log::active_producers`], but the compute pool sorts a long list.
    pub(crate) fn describe_producers(&self) -> impl Future<Output = Vec<ActiveProducer>> + use<E> {
        let (env, producers) =
            (self.shared.env.clone(), self.shared.state.borrow().producers.clone());
        async move {
            match producers.len() <= PRODUCERS_ENCODED_IN_PLACE {
                true => producers.describe(),
                false => env.run_long(move || producers.describe()).await,
            }
        }
    }

    /// An offset below which this batch is stored, if it is a retry that is older than its
    /// producer's remembered batches.
    pub(crate) fn stored_before(&self, header: &Header) -> Option<Offset> {
        self.shared.state.borrow().producers.stored_before(header)
    }

    /// What is known of one producer.
    pub(crate) fn producer(&self, id: ProducerId) -> Option<ActiveProducer> {
        self.shared.state.borrow().producers.describe_one(id)
    }

    /// Whether it has the state of this producer.
    pub(crate) fn knows_producer(&self, id: ProducerId) -> bool {
        self.shared.state.borrow().producers.knows(id)
    }

    /// The number of open transactions.
    pub(crate) fn open_transactions(&self) -> usize {
        self.shared.state.borrow().producers.transactions().open_count()
    }

    /// The aborted transactions at this moment. A reader takes them before it reads, because they
    /// are forgotten when their records are deleted.
    pub(crate) fn aborted(&self) -> AbortedIndex {
        self.shared.state.borrow().producers.transactions().aborted().clone()
    }

    /// Makes the acknowledged records before `end` survive a power cut, also if the topic does not
    /// fsync each write. Returns `false` if the log fails first.
    pub(crate) async fn make_durable(&self, end: Offset) -> bool {
        let is_durable = self.shared.state.borrow().settings.flushes_every_message();
        is_durable || flush::up_to(&self.shared, end).await
    }

    /// Number of segments, the active one included.
    #[cfg(test)]
    pub(crate) fn segment_count(&self) -> usize {
        self.shared.state.borrow().segments.len()
    }

    /// Has a new log create its first file in the background, before an append needs it.
    pub(crate) fn prepare_first_file(&self) {
        next_file::start_if_near(&self.shared);
    }

    /// Does the first step of a deletion, so that many logs can share its fsyncs.
    pub(crate) async fn leave_journals(&self) {
        let _the_deletion_reports_it = journal::leave(&self.shared).await;
    }

    /// Whether the log is compacted, and most of it is in a large active segment.
    pub(crate) fn is_due_for_early_roll(&self) -> bool {
        early_roll::is_due(&self.shared.state.borrow())
    }

    /// Starts to roll the active segment. The future waits without a limit until that segment can
    /// be compacted.
    pub(crate) fn roll_early(&self) -> impl Future<Output = ()> + use<E> {
        early_roll::start(self.shared.clone())
    }

    #[cfg(test)]
    pub(crate) fn settings(&self) -> Settings {
        Settings::clone(&self.shared.state.borrow().settings)
    }

    /// Obeys other settings from now on, also for what is written and not flushed yet; `flush.ms`
    /// within a second.
    ///
    /// # Errors
    /// `Invalid` for settings no log can obey; the old ones stay.
    pub(crate) fn set_settings(&self, settings: Settings) -> Result<()> {
        settings.check()?;
        let must_flush = settings.flushes_every_message();
        let before =
            std::mem::replace(&mut self.shared.state.borrow_mut().settings, settings.into());
        if must_flush && !before.flushes_every_message() {
            flush::request(&self.shared);
        }
        journal::prepare(&self.shared);
        flush::schedule(&self.shared);
        Ok(())
    }
}

/// Whether a durable-end record is due before anybody sees the opened log: it was Kafka's and is
/// ours from here on, or its start follows from a record that may lie in a cache which a killed
/// process filled.
fn must_record<E: Env>(shared: &Shared<E>) -> bool {
    let mut state = shared.state.borrow_mut();
    state.tasks.checkpointer.assume_unsynced(shared.volume.flushes());
    let taken_over = state.tasks.checkpointer.sequence() == 0 && state.tail.end() > 0;
    let log_start = state.offsets.log_start();
    let by_segments = state.segments.front().map(|first| (first.base, first.size > 0));
    let by_record = log_start.0 > 0 && by_segments != Some((log_start, true));
    state.status.is_open() && (taken_over || by_record)
}

/// Whether a replica's durable-end record names another last segment than the opened log has.
fn names_other_segment<E: Env>(shared: &Shared<E>) -> bool {
    let state = shared.state.borrow();
    state.status.is_open() && state.tasks.checkpointer.is_outdated()
}
