//! What one log keeps in memory, shared between its handle and its tasks on the same shard.
//!
//! Invariant: no borrow of the state lives across an await, and none while a callback of the owner
//! runs. The first failure stays; appends are refused from then on, reads go on.

pub(crate) mod age;
pub(crate) mod offsets;
pub(crate) mod segment;
pub(crate) mod tail;
pub(crate) mod volume;

use std::{cell::RefCell, collections::VecDeque, path::PathBuf, rc::Rc};

use crate::{
    error::{Error, FlushFailed, Kind},
    io::{
        Disk, Env,
        buf::Pool,
        sticky::{StickyDisk, StickyFile},
    },
    limits::{DIRECT_ALIGNMENT_BYTES, PREPARE_STEP_MIN_BYTES, SHORTAGE_PAUSE_MS},
    log::{
        compaction::Cleaner,
        event::Event,
        format::leader_epochs::Epochs,
        producers::Producers,
        settings::Settings,
        write::{out_of_space::Shortage, recycle::Spares},
    },
    types::Offset,
};
use offsets::Marks;
use segment::{Phase, Segment};
use tail::Tail;
use volume::Volume;

/// The file type of an environment's disk.
pub(crate) type FileOf<E> = StickyFile<<<E as Env>::Disk as Disk>::File>;

/// What is told of each move of the marks.
pub(crate) type OnAdvance = Rc<dyn Fn(&Marks)>;

/// One log: what its handle and its tasks share.
pub(crate) struct Shared<E: Env> {
    pub(crate) env: E,
    pub(crate) volume: Volume<E>,
    pub(crate) pool: Pool,
    pub(crate) dir: PathBuf,
    pub(crate) state: RefCell<State<E>>,
    pub(crate) on_advance: RefCell<Option<OnAdvance>>,
    /// Something that a task of this log may wait for has changed.
    pub(crate) changed: Event,
}

/// The changing part.
pub(crate) struct State<E: Env> {
    pub(crate) settings: Rc<Settings>,
    pub(crate) marks: Marks,
    pub(crate) failure: Option<Error>,
    /// Short of room or descriptors for the next write: appends are refused until it has them.
    pub(crate) shortage: Option<Shortage>,
    /// A task looks regularly whether the shortage is over.
    pub(crate) awaits_room: bool,
    /// The next seal waits for room.
    pub(crate) seal_waits: bool,
    /// So long, should it want for some again.
    pub(crate) seal_pause_ms: u64,
    /// No longer among the segments, and not renamed durably yet.
    pub(crate) removing: Option<Offset>,
    /// The segment whose index files are being replaced: nobody renames its files meanwhile.
    pub(crate) reindexing: Option<Offset>,
    /// Stands in the volume's list of logs with damaged index files.
    pub(crate) awaits_reindex: bool,
    /// Refuses appends because the log is closing, read-only or being deleted.
    pub(crate) closed: Option<Error>,
    /// Recovery has found damage: no file of the log is changed or removed, by anybody.
    pub(crate) damaged: bool,
    /// Oldest first, never empty; the last one takes the appends.
    pub(crate) segments: VecDeque<Segment<FileOf<E>>>,
    pub(crate) spares: Spares,
    pub(crate) tail: Tail,
    pub(crate) producers: Producers,
    pub(crate) epochs: Epochs,
    /// The cache has entries that its file has not.
    pub(crate) epochs_changed: bool,
    /// Virtual position up to which writes have completed and been seen.
    pub(crate) written: u64,
    /// Offset that belongs to `written`.
    pub(crate) written_end: Offset,
    /// Offset behind the write submitted last.
    pub(crate) submitted_end: Offset,
    /// What the flush in flight covers.
    pub(crate) flush_target: Offset,
    /// Virtual position that the last durable-end record was written at.
    pub(crate) recorded: u64,
    /// Gaps between the offsets of batches are legal below this one.
    pub(crate) dense_from: Offset,
    /// What compaction has done and is doing.
    pub(crate) cleaner: Cleaner,
    /// Flushes of the volume when the last durable-end record was written without a sync.
    pub(crate) noted_at_flush: Option<u64>,
    /// The durable-end file and its name have been synced by this process.
    pub(crate) has_record_file: bool,
    /// A durable-end record is being written.
    pub(crate) recording: bool,
    /// Sequence number of the last one that was completed or found.
    pub(crate) checkpoint_sequence: u64,
    /// The log was deleted: its directory's name may be another log's.
    pub(crate) deleted: bool,
    /// Tasks that act on files by their names, beside those that have a flag of their own.
    pub(crate) naming: usize,
    pub(crate) writing: bool,
    pub(crate) flush_timer: bool,
    /// The segment that zeros are being written into.
    pub(crate) preparing: Option<Offset>,
    pub(crate) prepare_step_bytes: u64,
    pub(crate) prepared_at_ms: i64,
    /// Virtual position of the log's end at that time.
    pub(crate) prepared_at_end: u64,
    pub(crate) flushes_since_prepared: u64,
    /// Virtual position below which space may be reserved and not zeroed.
    pub(crate) reserved_end: u64,
    /// A write to such space has completed since the last flush began.
    pub(crate) needs_own_sync: bool,
    /// Monotonic time at which space ahead of the writer was wanted in vain.
    pub(crate) missed_ahead_ms: i64,
    /// A seal or a recovery point is being written.
    pub(crate) sealing: bool,
    /// Stands in the volume's list of logs to flush.
    pub(crate) awaits_flush: bool,
    /// Stands in the volume's list of logs to look after.
    pub(crate) cared_for: bool,
    pub(crate) last_append_ms: i64,
}

impl<E: Env> State<E> {
    /// The state of a log whose last segment is empty or resumed with `tail`.
    pub(crate) fn new(
        settings: Rc<Settings>,
        marks: Marks,
        segments: VecDeque<Segment<FileOf<E>>>,
        tail: Tail,
    ) -> Self {
        assert!(!segments.is_empty(), "a log has a segment to append to");
        let chained = segments.iter().is_sorted_by(|earlier, later| earlier.end <= later.base);
        assert!(chained, "segments follow one another");
        Self {
            prepared_at_end: tail.end(),
            // A batch that ends in zeros reads as whole though its last block was never written.
            reserved_end: tail.end().next_multiple_of(DIRECT_ALIGNMENT_BYTES as u64),
            settings,
            marks,
            failure: None,
            shortage: None,
            awaits_room: false,
            seal_waits: false,
            seal_pause_ms: SHORTAGE_PAUSE_MS,
            removing: None,
            reindexing: None,
            awaits_reindex: false,
            closed: None,
            damaged: false,
            segments,
            spares: Spares::default(),
            written: tail.end(),
            recorded: tail.end(),
            tail,
            producers: Producers::default(),
            epochs: Epochs::default(),
            epochs_changed: false,
            written_end: marks.log_end(),
            submitted_end: marks.log_end(),
            flush_target: marks.log_end(),
            dense_from: Offset(0),
            cleaner: Cleaner::default(),
            noted_at_flush: None,
            has_record_file: false,
            recording: false,
            checkpoint_sequence: 0,
            deleted: false,
            naming: 0,
            writing: false,
            flush_timer: false,
            preparing: None,
            prepare_step_bytes: PREPARE_STEP_MIN_BYTES,
            prepared_at_ms: i64::MIN / 2,
            flushes_since_prepared: 0,
            needs_own_sync: false,
            missed_ahead_ms: i64::MIN / 2,
            sealing: false,
            awaits_flush: false,
            cared_for: false,
            last_append_ms: 0,
        }
    }

    /// The segment that takes the appends.
    pub(crate) fn active(&mut self) -> &mut Segment<FileOf<E>> {
        self.segments.back_mut().expect("a log has a segment to append to")
    }

    /// The segment with this base offset, if it is still there.
    pub(crate) fn segment(&mut self, base: Offset) -> Option<&mut Segment<FileOf<E>>> {
        let at = self.segments.partition_point(|segment| segment.base < base);
        self.segments.get_mut(at).filter(|segment| segment.base == base)
    }

    /// Bytes appended but not with the device yet.
    pub(crate) fn unwritten_bytes(&self) -> u64 {
        self.tail.end() - self.written
    }

    /// Bytes of a segment that are with the device.
    pub(crate) fn written_size(&self, segment: &Segment<FileOf<E>>) -> u64 {
        // What is sealed is durable, and a cleaned segment has no place in the tail.
        match segment.phase {
            Phase::Sealed => segment.size,
            _ => self.written.saturating_sub(segment.origin).min(segment.size),
        }
    }

    /// The same with the offset behind these bytes.
    pub(crate) fn written_part(&self, segment: &Segment<FileOf<E>>) -> (u64, Offset) {
        // Each write ends with a batch.
        match self.written_size(segment) {
            size if size == segment.size => (size, segment.end),
            0 => (0, segment.base),
            size => (size, self.written_end),
        }
    }

    /// Index of the first segment with bytes that are not with the device, or the number of
    /// segments.
    pub(crate) fn first_unwritten(&self) -> usize {
        let is_written = |segment: &Segment<FileOf<E>>| {
            segment.phase == Phase::Sealed || segment.virtual_end() <= self.written
        };
        self.segments.partition_point(is_written)
    }

    /// Whether the device has bytes that no flush has covered yet.
    pub(crate) fn has_unflushed(&self) -> bool {
        self.written_end > self.marks.durable_end()
    }

    /// Gives all memory and files back; the log is gone.
    pub(crate) fn release(&mut self) {
        self.tail = Tail::new(self.tail.end());
        self.producers = Producers::default();
        self.segments.truncate(1);
        let segment = self.active();
        segment.producers_at_end = None;
        segment.file = None;
        segment.cached = None;
    }

    /// Whether nothing of the log's files is to be begun any more: it is deleted, closed or
    /// damaged, or it has failed.
    pub(crate) fn has_ended(&self) -> bool {
        self.deleted || self.closed.is_some() || self.has_failed()
    }

    /// Whether the tasks of the log must stop where they are.
    pub(crate) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }
}

/// Held by a task that acts on the log's files by their names: a deletion waits for it.
pub(crate) struct Naming<E: Env>(Rc<Shared<E>>);

impl<E: Env> Naming<E> {
    /// `None` once the log is deleted: the names may be another log's.
    pub(crate) fn begin(shared: &Rc<Shared<E>>) -> Option<Self> {
        let mut state = shared.state.borrow_mut();
        if state.deleted {
            return None;
        }
        state.naming += 1;
        drop(state);
        Some(Self(shared.clone()))
    }
}

impl<E: Env> Drop for Naming<E> {
    fn drop(&mut self) {
        let mut state = self.0.state.borrow_mut();
        assert!(state.naming > 0, "each task that began ends once");
        state.naming -= 1;
        drop(state);
        self.0.changed.notify();
    }
}

impl<E: Env> Shared<E> {
    /// The disk of this log.
    pub(crate) fn disk(&self) -> &StickyDisk<E::Disk> {
        self.volume.disk()
    }

    /// Ends appends for good with `error`; only the first failure counts.
    pub(crate) fn fail(&self, error: Error) {
        let marks = {
            let mut state = self.state.borrow_mut();
            if state.failure.is_some() {
                return;
            }
            state.failure = Some(error);
            // It ends with the writes.
            state.shortage = None;
            // What will never be written could never be evicted. What is written goes with it, as
            // a tail has no gap: its readers go to the files.
            if state.unwritten_bytes() > 0 {
                state.tail = Tail::new(state.tail.end());
            }
            state.marks
        };
        self.changed.notify();
        self.tell(&marks);
    }

    /// Fails with what an I/O call on `what` answered; a failed flush ends all logs of the disk.
    pub(crate) fn fail_io(&self, what: &str, error: &std::io::Error) {
        if FlushFailed::is(error) {
            return self.volume.fail(&error.to_string());
        }
        let path = self.dir.display();
        let cause = Error::from_io(what, error);
        let text = format!("{path}: {cause}; the partition refuses writes until a restart");
        let kind = if cause.kind() == Kind::Full { Kind::Full } else { Kind::Fatal };
        // Who closes a log hears of its failure, and tells of it.
        if !self.state.borrow().has_ended() {
            crate::notice!(error: "millrace: {text}");
        }
        self.fail(Error::new(kind, text));
    }

    /// Calls the owner's callback. No borrow of the state may be held.
    pub(crate) fn tell(&self, marks: &Marks) {
        let callback = self.on_advance.borrow().clone();
        if let Some(callback) = callback {
            callback(marks);
        }
    }

    /// The failure of this log or of its disk, or what it is short of now.
    pub(crate) fn failure(&self) -> Option<Error> {
        self.failure_behind().map(|(_, error)| error)
    }

    /// The same, with the offset behind what is not concerned.
    pub(crate) fn failure_behind(&self) -> Option<(Offset, Error)> {
        let state = self.state.borrow();
        let lasting = state.failure.clone().or_else(|| self.volume.health().failure());
        let lasting = lasting.map(|error| (Offset(0), error));
        lasting.or_else(|| Some((state.written_end, state.shortage.as_ref()?.error().clone())))
    }

    /// See [`crate::log::Log::may_have_lost_its_end`].
    pub(crate) fn may_have_lost_its_end(&self) -> bool {
        let state = self.state.borrow();
        state.damaged || state.has_failed() || self.volume.health().is_failed()
    }
}
