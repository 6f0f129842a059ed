//! The task of one journal: it writes the new appends of all queued logs as one record, and
//! acknowledges them. One write is in flight at a time.
//!
//! Appends that do not suit the journal go to their segments instead. A failed write fails the
//! disk, because the journal cannot go on after a gap.

use std::{io, path::PathBuf, rc::Rc, time::Duration};

use super::{bypass, checkpoint::Checkpoint, deferred, files, growth, revocation::Revoking};
use crate::{
    error::Error,
    io::{
        Env,
        buf::{Chain, TailBuf},
        race,
        scheduler::{Grant, IoClass, Request, Shortcut},
    },
    limits::{
        BACKLOG_BYTES, BULK_GATHER_MAX_NS, BUSY_ROUND_NS, DIRECT_ALIGNMENT_BYTES,
        JOURNAL_GATHER_BELOW_BYTES, JOURNAL_GATHER_MAX_NS, JOURNAL_GROUP_BYTES,
        JOURNAL_RECORD_BYTES, JOURNAL_SMALL_ENTRY_BYTES, LARGE_WRITE_BYTES, REQUEST_COST_MIN_BYTES,
        SLOW_COMMIT_NS,
    },
    log::{
        format::{
            files::ignore_missing,
            in_memory,
            journal::{Entry, HEADER_BYTES, Header, RECORD_OVERHEAD_BYTES, entry_bytes},
        },
        pacing::commit_delay::{Commit, CommitDelay},
        recovery,
        state::{
            Shared, State,
            tasks::journaled::{JournalKind, NewestEntry},
            volume::{
                Volume,
                journal::{Journal, JournalFile, JournalOptions},
            },
        },
        write::flush,
    },
    planted::{AnyBug, is_planted},
    types::Offset,
};

/// The appends of one log in the record that is being written.
struct Taken<E: Env> {
    log: Rc<Shared<E>>,
    base: Offset,
    position: u32,
    bytes: Chain,
    end: Offset,
}

/// The scheduler's terms for one record.
#[derive(Default)]
struct Terms {
    grant: Option<Grant>,
    _shortcut: Option<Shortcut>,
    /// The limit on the bytes of bulk topics.
    bulk_bytes: Option<u64>,
}

struct Committer<E: Env> {
    volume: Volume<E>,
    kind: JournalKind,
    files: Vec<Rc<JournalFile<E>>>,
    manifest: [PathBuf; 2],
    headers: [Header; 2],
    file_bytes: usize,
    /// Where the next record goes in the current file.
    position: usize,
    /// The header of the previous generation, and the end of its records.
    previous: (Header, usize),
    previous_bytes: usize,
    /// The bytes of the current generation's batches.
    batch_bytes: u64,
    revoking: Revoking,
    /// The logs with entries in the current file. They must live until they are written.
    members: Vec<Rc<Shared<E>>>,
    queued: Vec<Rc<Shared<E>>>,
    taken: Vec<Taken<E>>,
    buffer: TailBuf,
    /// The checkpoint of the other file, while it keeps pace with the commits.
    paced: Option<Checkpoint<E>>,
    delay: CommitDelay,
    /// The last commit was small and slow, so the device may be short of requests.
    takes_turns: bool,
}

/// Creates the journal and serves it until it is closed or its disk fails.
pub(super) async fn run<E: Env>(volume: Volume<E>, kind: JournalKind, options: JournalOptions) {
    let (journal, directory) = (volume.journal(kind), options.directory.display());
    let headers = [(); 2].map(|()| new_header(&volume, kind));
    // Until the first checkpoint has counted the logs, they reserve space and write no zeros.
    journal.share_among(1, files::file_bytes(&options));
    let (files, manifest) = match files::create(&volume, kind, &options, headers).await {
        Ok(created) => created,
        Err(error) => {
            if error.kind() != io::ErrorKind::StorageFull && !Error::is_out_of_resources(&error) {
                crate::notice!(
                    "millrace: {directory}: cannot create a journal: {error}; records are written \
                     straight to their segments, which is slower"
                );
            }
            return journal.postpone(volume.env().monotonic_ns());
        }
    };
    let committer = Committer {
        manifest,
        headers,
        file_bytes: in_memory(files::file_bytes(&options)),
        volume: volume.clone(),
        kind,
        files,
        position: HEADER_BYTES,
        previous: (headers[1], HEADER_BYTES),
        previous_bytes: 0,
        batch_bytes: 0,
        revoking: Revoking::default(),
        members: Vec::new(),
        queued: Vec::new(),
        taken: Vec::new(),
        buffer: record_buffer(kind, &options),
        paced: None,
        delay: CommitDelay::new(volume.env().monotonic_ns()),
        takes_turns: false,
    };
    if let Err(error) = committer.serve().await {
        fail(&volume, &error);
    }
    journal.end();
}

/// A direct write from a huge page is one piece of memory for the device, and not one for each
/// 4 KiB. A small journal has small records, and is not worth 2 MiB.
fn record_buffer(kind: JournalKind, options: &JournalOptions) -> TailBuf {
    match kind == JournalKind::Synced && files::file_bytes(options) > JOURNAL_RECORD_BYTES as u64 {
        true => TailBuf::zeros(JOURNAL_RECORD_BYTES),
        false => TailBuf::unpooled(JOURNAL_RECORD_BYTES),
    }
}

fn new_header<E: Env>(volume: &Volume<E>, kind: JournalKind) -> Header {
    Header { nonce: volume.env().next_u64(), is_padded: kind == JournalKind::Synced }
}

fn fail<E: Env>(volume: &Volume<E>, error: &io::Error) {
    let directory =
        volume.journal_options().map(|(options, _)| options.directory.display().to_string());
    volume.fail(&format!(
        "{}: cannot write the journal: {error}; the broker refuses writes to this file system \
         until a restart; check the disk and the kernel log, then restart the broker",
        directory.unwrap_or_default()
    ));
}

impl<E: Env> Committer<E> {
    fn journal(&self) -> &Journal<E> {
        self.volume.journal(self.kind)
    }

    fn current(&self) -> usize {
        usize::from(self.journal().generation() % 2 == 1)
    }

    async fn serve(mut self) -> io::Result<()> {
        self.journal().open(self.files.clone());
        loop {
            if self.revoking.is_idle() {
                self.journal().wait_for_work(self.paced.is_some()).await;
            }
            if self.journal().may_switch() {
                self.switch();
            }
            if self.journal().is_urgent() {
                self.finish_checkpoint();
            }
            self.commit().await?;
            self.revoke().await?;
            if self.journal().is_finished() {
                break;
            }
        }
        recovery::journal::remove_manifests(self.volume.disk(), &self.manifest).await?;
        for file in &self.files {
            ignore_missing(recovery::journal::remove(self.volume.disk(), &file.path).await)?;
        }
        Ok(())
    }

    /// Goes on in the other file, and begins the checkpoint of this one.
    fn switch(&mut self) {
        let (kind, full) = (self.kind, self.current());
        let logs = self.members.len();
        let batch_bytes = std::mem::take(&mut self.batch_bytes);
        self.journal().share_among(logs, batch_bytes);
        (self.previous, self.previous_bytes) =
            ((self.headers[full], self.position), self.file_bytes);
        let members = self.members.drain(..).map(|log| {
            let end = log.state.borrow().tasks.journaled.position(kind);
            (log, end)
        });
        let members = members.collect();
        let (file, header) = (self.files[full].clone(), new_header(&self.volume, kind));
        (self.headers[full], self.position) = (header, HEADER_BYTES);
        self.journal().switch();
        self.file_bytes = in_memory(self.files[self.current()].capacity());
        if kind == JournalKind::Synced {
            growth::start(&self.volume, &file, logs, self.previous.1 as u64);
        }
        let before = self.paced.replace(Checkpoint::new(members, file, kind, header));
        assert!(before.is_none(), "one checkpoint runs at a time");
    }

    /// Lets the paced checkpoint, if there is one, run to its end without waiting for commits.
    fn finish_checkpoint(&mut self) {
        let Some(checkpoint) = self.paced.take() else { return };
        let (volume, kind) = (self.volume.clone(), self.kind);
        self.volume.env().spawn(async move {
            match checkpoint.finish().await {
                Ok(()) => volume.journal(kind).finish_checkpoint(),
                Err(error) => {
                    fail(&volume, &error);
                    volume.journal(kind).end();
                }
            }
        });
    }

    /// Writes one record with revocations, if a log waits for that.
    async fn revoke(&mut self) -> io::Result<()> {
        let volume = self.volume.clone();
        let journal = volume.journal(self.kind);
        if let Some(generation) = self.revoking.next_generation(journal) {
            let is_current = generation == journal.generation();
            assert!(generation + 1 >= journal.generation(), "older generations are emptied");
            let file = &self.files[usize::from(generation % 2 == 1)];
            let (header, position) = match is_current {
                true => (self.headers[self.current()], &mut self.position),
                false => (self.previous.0, &mut self.previous.1),
            };
            let none = Chain::new();
            let entries = self.revoking.of(generation).map(|it| Entry {
                directory: &it.directory,
                base: it.below,
                position: 0,
                bytes: &none,
            });
            self.buffer.clear();
            header.encode_record(entries, &mut self.buffer);
            let (at, bytes) = (*position as u64, header.stored_bytes(self.buffer.len()));
            assert!(*position >= HEADER_BYTES, "a revocation follows the header");
            if *position + bytes <= if is_current { self.file_bytes } else { self.previous_bytes } {
                *position += bytes;
                file.file.write_journal(&[self.buffer.io_range(0..bytes)], at, true).await?;
            } else {
                self.revoking.note_no_room(generation);
            }
            self.request_checkpoint_if_full();
        }
        self.revoking.end_if_done(journal);
        Ok(())
    }

    /// Waits for the scheduler if the next record must. The appends that arrive meanwhile join the
    /// record.
    async fn admit(&self) -> Terms {
        let (scheduler, now_ns) =
            (self.volume.disk().scheduler(), self.volume.env().monotonic_ns());
        self.volume.flows().advance(now_ns);
        if self.kind == JournalKind::Cached || !self.journal().has_queued() {
            return Terms::default();
        }
        let most_bytes = (scheduler.window_bytes() / 2).min(JOURNAL_RECORD_BYTES as u64);
        let bulk_bytes = self.gather_on_full_core(most_bytes, now_ns).await;
        if bulk_bytes < BACKLOG_BYTES {
            let turn = Request::write(IoClass::Commit, 0);
            let grant = if self.takes_turns { Some(scheduler.admit(turn).await) } else { None };
            return Terms { grant, ..Terms::default() };
        }
        let request = Request::write(IoClass::BulkJournal, bulk_bytes.min(most_bytes));
        let grant = race(scheduler.admit(request), self.journal().until_light_is_queued()).await;
        let (_shortcut, bytes) = grant.is_none().then(|| scheduler.shortcut()).unzip();
        Terms { grant, _shortcut, bulk_bytes: bytes.or(Some(most_bytes)) }
    }

    /// Lets the shard finish the work that it has, until `most_bytes` of bulk topics are queued.
    /// Larger commits mean fewer responses to consumers, which a full core needs. Returns the
    /// queued bytes.
    async fn gather_on_full_core(&self, most_bytes: u64, began_ns: u64) -> u64 {
        let (env, journal) = (self.volume.env(), self.journal());
        let mut is_busy = true;
        loop {
            let bytes = journal.bulk_bytes(|log| new_bytes(&log.state.borrow(), self.kind));
            if !is_busy || !(BACKLOG_BYTES..most_bytes).contains(&bytes) || journal.has_light() {
                return bytes;
            }
            let before_ns = env.monotonic_ns();
            env.yield_now().await;
            let now_ns = env.monotonic_ns();
            is_busy = now_ns - before_ns >= BUSY_ROUND_NS && now_ns - began_ns < BULK_GATHER_MAX_NS;
        }
    }

    /// Writes one record and acknowledges its appends.
    async fn commit(&mut self) -> io::Result<()> {
        let volume = self.volume.clone();
        let (scheduler, terms) = (volume.disk().scheduler(), self.admit().await);
        self.take_queued(terms.bulk_bytes.map_or(usize::MAX, in_memory));
        if self.taken.is_empty() {
            return Ok(());
        }
        let began_ns = self.volume.env().monotonic_ns();
        if self.kind == JournalKind::Synced {
            let is_bulk = self.taken[0].log.flow.is_bulk();
            scheduler.note_commit(
                if is_bulk { IoClass::BulkJournal } else { IoClass::Commit },
                began_ns,
            );
        }
        scheduler.run(terms.grant, || self.write_record()).await?;
        let (kind, ended_ns) = (self.kind, self.volume.env().monotonic_ns());
        let mut commit = Commit { began_ns, ended_ns, records: 0, bytes: 0 };
        let mut gathers = self.journal().take_blocked_producer();
        for taken in self.taken.drain(..) {
            commit.bytes += taken.bytes.len() as u64;
            commit.records += acknowledge(&taken.log, kind, taken.end);
            // A producer that also waits for followers has no response yet.
            gathers &= taken.log.state.borrow().offsets.high_watermark() >= taken.end;
        }
        self.volume.disk().metering().writes().journaled_bytes.add(commit.bytes);
        self.batch_bytes += commit.bytes;
        self.start_segment_work(commit);
        let is_slow = kind == JournalKind::Synced && ended_ns - began_ns >= SLOW_COMMIT_NS;
        self.takes_turns = is_slow && commit.bytes <= REQUEST_COST_MIN_BYTES;
        let delay_ns = if kind == JournalKind::Synced { self.delay.after(commit) } else { 0 };
        if gathers && is_slow && commit.bytes < JOURNAL_GATHER_BELOW_BYTES {
            // Producers answer each acknowledgement with another batch, which may be a bit smaller.
            let longest = Duration::from_nanos((ended_ns - began_ns).min(JOURNAL_GATHER_MAX_NS));
            let bytes = commit.bytes.saturating_sub(JOURNAL_SMALL_ENTRY_BYTES - 1);
            race(self.journal().gather(bytes), self.volume.env().sleep(longest)).await;
        } else if delay_ns > 0 && self.journal().has_queued() {
            // A client with one request in flight has queued nothing, and would gain nothing.
            self.volume.env().sleep(Duration::from_nanos(delay_ns)).await;
        }
        Ok(())
    }

    /// Starts the writes that are due after `commit`, so that each delays at most the next commit.
    fn start_segment_work(&mut self, commit: Commit) {
        self.journal().count_commit(commit.ended_ns, commit.bytes);
        deferred::start_next(self.journal(), commit.bytes);
        let (used, capacity) = (self.position - HEADER_BYTES, self.file_bytes - HEADER_BYTES);
        if self.paced.as_mut().is_some_and(|paced| paced.advance(used, capacity)) {
            self.finish_checkpoint();
        }
        self.request_checkpoint_if_full();
    }

    fn request_checkpoint_if_full(&self) {
        if self.file_bytes - self.position < JOURNAL_RECORD_BYTES.min(self.file_bytes / 4) {
            self.journal().request_paced_checkpoint();
        }
    }

    async fn write_record(&mut self) -> io::Result<()> {
        let (header, file) = (self.headers[self.current()], &self.files[self.current()].file);
        let entries = self.taken.iter().map(|taken| Entry {
            directory: &taken.log.name,
            base: taken.base,
            position: taken.position,
            bytes: &taken.bytes,
        });
        self.buffer.clear();
        header.encode_record(entries, &mut self.buffer);
        let record = [self.buffer.io_range(0..header.stored_bytes(self.buffer.len()))];
        let at = self.position as u64;
        self.position += record[0].len();
        assert!(self.position <= self.file_bytes, "a journal file does not grow");
        let is_synced = self.kind == JournalKind::Synced && !is_planted(AnyBug::AcknowledgeAtWrite);
        file.write_journal(&record, at, is_synced).await
    }

    /// Fills `taken` from the queue, with the light topics and about `bulk_bytes` of the others.
    /// The other logs wait for the next record, or write to their segments.
    fn take_queued(&mut self, mut bulk_bytes: usize) {
        let (kind, mut queued) = (self.kind, std::mem::take(&mut self.queued));
        self.journal().take_queued(&mut queued);
        let group_bytes = || queued.iter().map(|log| new_bytes(&log.state.borrow(), kind));
        // A write to a segment is all that these need, so a copy would gain them little.
        let is_bulk =
            kind == JournalKind::Cached && group_bytes().sum::<u64>() > JOURNAL_GROUP_BYTES;
        let entry_max = if is_bulk { LARGE_WRITE_BYTES } else { u64::MAX };
        let record_bytes = JOURNAL_RECORD_BYTES.min(self.file_bytes - self.position);
        let record_bytes = record_bytes.saturating_sub(RECORD_OVERHEAD_BYTES);
        let mut free_bytes = record_bytes;
        for log in queued.drain(..) {
            let bytes = new_bytes(&log.state.borrow(), kind);
            // After a roll, the bytes need two entries.
            let size = entry_bytes(&log.name, in_memory(bytes)) + entry_bytes(&log.name, 0);
            let is_wanted =
                size <= record_bytes && bytes < entry_max && !self.journal().is_closing();
            if is_wanted && (size > free_bytes || bulk_bytes == 0) {
                self.journal().push(&log);
                continue;
            }
            log.state.borrow_mut().tasks.journaled.dequeue(kind);
            if bytes == 0 {
                continue;
            }
            if is_wanted && self.try_take(&log, bytes) {
                free_bytes -= size;
                bulk_bytes = bulk_bytes.saturating_sub(if log.flow.is_bulk() { size } else { 0 });
                deferred::plan(&log, self.journal());
            } else {
                bypass(&log, kind);
            }
        }
        self.queued = queued;
    }

    /// Takes the last `bytes` of a log, unless the invariants of the journal forbid that.
    fn try_take(&mut self, log: &Rc<Shared<E>>, bytes: u64) -> bool {
        let state = &mut *log.state.borrow_mut();
        let (to, last) = (state.tail.end(), state.segments.len() - 1);
        let from = to - bytes;
        let first = last.saturating_sub(usize::from(from < state.last_segment().origin));
        let has_space = |at: usize| {
            let blocks_end =
                state.segments[at].size.next_multiple_of(DIRECT_ALIGNMENT_BYTES as u64);
            blocks_end <= state.replayable_bytes(at)
        };
        let in_file = from.checked_sub(state.segments[first].origin).map(u32::try_from);
        let Some(Ok(mut position)) = in_file else { return false };
        let has_left = state.status.has_ended() || state.tasks.journaled.has_left();
        if !(first..=last).all(has_space) || has_left || !state.tail.holds(from) {
            return false;
        }
        let (end, generation) = (state.offsets.log_end(), self.journal().generation());
        if state.tasks.journaled.add(self.kind, NewestEntry { position: to, end, generation }) {
            self.members.push(log.clone());
        }
        state.tasks.journaled.count_commit(bytes);
        for segment in state.segments.range(first..).filter(|segment| segment.size > 0) {
            let bytes = state.tail.chain(from.max(segment.origin), segment.virtual_end());
            assert!(!bytes.is_empty(), "an entry without batches would revoke the earlier ones");
            let (base, end, position) = (segment.base, segment.end, std::mem::take(&mut position));
            self.taken.push(Taken { log: log.clone(), base, position, bytes, end });
        }
        true
    }
}

/// The bytes at the end of a log that lack the guarantee of this kind of journal.
fn new_bytes<E: Env>(state: &State<E>, kind: JournalKind) -> u64 {
    state.tail.end() - state.segment_position(kind).max(state.tasks.journaled.position(kind))
}

/// Returns the number of offsets that were not acknowledged before.
fn acknowledge<E: Env>(log: &Rc<Shared<E>>, kind: JournalKind, end: Offset) -> u64 {
    let (before, offsets) = {
        let mut state = log.state.borrow_mut();
        // `flush.messages` may have become 1 meanwhile, and then a flush has been requested.
        let suffices = kind == JournalKind::Synced || !state.settings.flushes_every_message();
        if state.status.has_failed() || !suffices {
            return 0;
        }
        let before = state.offsets.ack_end();
        state.offsets.acknowledge(end);
        log.flow.note_commit();
        (before, state.offsets)
    };
    flush::schedule(log);
    log.notify_listener(&offsets);
    offsets.ack_end().distance_from(before).unsigned_abs()
}
