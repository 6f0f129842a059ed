//! What the shards of a journal share: its phase, the space in its two files, and its queue.
//!
//! A shard holds the lock for a few memory operations, and never for I/O or a copy of records. Slow
//! work, such as emptying a file, is a [`Duty`] of the shard that finds it due.
//!
//! Invariant: a file is emptied only after each shard has released its entries there, and after the
//! last write to it has completed.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use smallvec::SmallVec;

use super::write_queue::{Next, Part, Record, SharedEntry, WriteQueue};
use crate::{
    io::oneshot,
    limits::{CHECKPOINT_STEPS, JOURNAL_RECORD_BYTES, JOURNAL_SPARE_SHARE},
    log::format::journal::{HEADER_BYTES, Header, Order, RECORD_OVERHEAD_BYTES},
    planted::{Bug, is_planted},
};

/// A handle of a [`Ledger`]. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct SharedLedger(Arc<Mutex<Ledger>>);

impl SharedLedger {
    /// Calls `change`, and then wakes the shards that it concerns.
    pub(crate) fn with<T>(&self, change: impl FnOnce(&mut Ledger) -> T) -> T {
        let mut ledger = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let result = change(&mut ledger);
        let wakes = std::mem::take(&mut ledger.wakes);
        drop(ledger);
        drop(wakes);
        result
    }
}

/// The paths of a journal's files.
#[derive(Clone, Debug)]
pub(crate) struct Paths {
    pub(crate) files: [PathBuf; 2],
    pub(crate) manifests: [PathBuf; 2],
}

/// Whether a journal has its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It may be created from this monotonic time on.
    Absent(u64),
    Creating,
    Open,
    /// It was removed, or its disk has failed.
    Ended,
}

/// Work that one shard does for all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Duty {
    /// Give the file of `generation` a new header with its `length`, and call [`Ledger::emptied`].
    Empty { generation: u64, length: usize },
    /// Lengthen the file of `generation` if so many `logs` need that, and call [`Ledger::grown`].
    Grow { generation: u64, length: usize, logs: usize },
    /// Remove the files, and call [`Ledger::end`].
    Remove,
}

/// What a shard sees of its journal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View {
    pub(crate) phase: Phase,
    pub(crate) is_closing: bool,
    pub(crate) generation: u64,
    /// How much of the current file is used, from 0 to 1.
    pub(crate) used_share: f64,
    /// Something waits for the checkpoint of the previous generation.
    pub(crate) is_urgent: bool,
    /// The latency of one small write on the idle device.
    pub(crate) latency_ns: u64,
    pub(crate) duty: Option<Duty>,
}

/// Space for so many bytes of entries. It must be handed back to [`Ledger::submit`].
#[derive(Debug)]
pub(crate) struct Room {
    pub(crate) generation: u64,
    pub(crate) bytes: usize,
}

#[derive(Default)]
struct File {
    header: Header,
    /// The length up to which it is zero-filled and synced.
    length: usize,
    /// The length in its header, up to which the generation may have records.
    capacity: usize,
    /// Where the next record goes.
    position: usize,
    /// The most space that the entries which are not in a record yet can take.
    reserved: usize,
    /// The shards that have not released their entries, and the writes in flight.
    users: usize,
    logs: usize,
    is_growing: bool,
}

impl File {
    fn new(header: Header, length: usize) -> Self {
        Self { header, length, capacity: length, position: HEADER_BYTES, ..Self::default() }
    }

    /// The space that so many bytes of entries take in a record of their own.
    fn space_for(&self, bytes: usize) -> usize {
        if bytes == 0 { 0 } else { self.header.stored_bytes(bytes + RECORD_OVERHEAD_BYTES) }
    }

    fn free_bytes(&self) -> usize {
        self.capacity - self.position - self.reserved
    }

    /// Appends leave some space, so that a revocation need not wait for other shards.
    fn free_for_appends(&self) -> usize {
        let spare = self.capacity / JOURNAL_SPARE_SHARE / HEADER_BYTES * HEADER_BYTES;
        self.free_bytes().saturating_sub(spare)
    }

    fn is_unused(&self) -> bool {
        self.users == 0 && self.reserved == 0
    }
}

#[derive(Default)]
struct Shard {
    /// Dropping it wakes the shard.
    bell: Option<oneshot::Sender<()>>,
    /// Its parts that have been written since it last looked.
    written: Vec<Part>,
    /// Whether it has entries in each file that it has not released.
    holds: [bool; 2],
    /// The step of the current generation in which it last looked.
    seen_step: usize,
}

/// See the module.
pub(crate) struct Ledger {
    phase: Phase,
    is_closing: bool,
    was_postponed: bool,
    paths: Option<Paths>,
    /// The generation that takes entries. It is in the file with this number modulo 2.
    generation: u64,
    /// The generations below this one cannot be replayed after a kill.
    emptied_below: u64,
    /// A checkpoint is wanted for all generations below this one.
    wanted_below: u64,
    /// Something waits for the checkpoints of the generations below this one.
    urgent_below: u64,
    /// A shard is emptying the previous file, or removing both.
    is_emptying: bool,
    growth: Option<Duty>,
    files: [File; 2],
    shards: Vec<Shard>,
    queue: WriteQueue,
    wakes: SmallVec<[oneshot::Sender<()>; 8]>,
}

impl Default for Ledger {
    fn default() -> Self {
        Self {
            phase: Phase::Absent(0),
            is_closing: false,
            was_postponed: false,
            paths: None,
            generation: 0,
            emptied_below: 0,
            wanted_below: 0,
            urgent_below: 0,
            is_emptying: false,
            growth: None,
            files: Default::default(),
            shards: Vec::new(),
            queue: WriteQueue::new(0),
            wakes: SmallVec::new(),
        }
    }
}

/// The number of the file that holds `generation`.
pub(crate) fn file_of(generation: u64) -> usize {
    usize::from(generation % 2 == 1)
}

/// The life of the journal.
impl Ledger {
    /// Adds a shard, and returns its number.
    pub(super) fn join(&mut self) -> u16 {
        self.shards.push(Shard::default());
        u16::try_from(self.shards.len() - 1).expect("shards are bounded")
    }

    /// Returns whether the caller must create the files, and then open or postpone the journal.
    pub(crate) fn try_create(&mut self, now_ns: u64) -> bool {
        let is_due = matches!(self.phase, Phase::Absent(from_ns) if from_ns <= now_ns);
        if is_due {
            self.phase = Phase::Creating;
        }
        is_due
    }

    /// Notes that the files could not be created. Returns whether that is new.
    pub(crate) fn postpone(&mut self, until_ns: u64) -> bool {
        assert_eq!(self.phase, Phase::Creating, "only a creation is postponed");
        self.phase = if self.is_closing { Phase::Ended } else { Phase::Absent(until_ns) };
        self.wake_all();
        !std::mem::replace(&mut self.was_postponed, true)
    }

    /// Takes entries from now on. The write of a header has taken `latency_ns`.
    pub(crate) fn open(
        &mut self,
        paths: Paths,
        headers: [Header; 2],
        length: usize,
        latency_ns: u64,
    ) {
        assert_eq!(self.phase, Phase::Creating, "it was just created");
        self.files = headers.map(|header| File::new(header, length));
        (self.phase, self.paths, self.queue) =
            (Phase::Open, Some(paths), WriteQueue::new(latency_ns));
        self.switch_if_due();
        self.wake_all();
    }

    /// `None` until it is open.
    pub(crate) fn paths(&self) -> Option<Paths> {
        self.paths.clone()
    }

    /// Takes no more appends from any shard, and has the files emptied and removed.
    pub(super) fn close(&mut self) {
        if matches!(self.phase, Phase::Absent(_)) {
            self.end();
        } else if !std::mem::replace(&mut self.is_closing, true) {
            self.request_checkpoint(self.generation);
        }
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing
    }

    /// Ends the journal for this process.
    pub(crate) fn end(&mut self) {
        (self.phase, self.queue) = (Phase::Ended, WriteQueue::new(0));
        self.wake_all();
    }

    /// Lets a new `bell` of `shard` replace the one that has rung. Returns the phase.
    pub(super) fn listen(&mut self, shard: u16, bell: Option<oneshot::Sender<()>>) -> Phase {
        let own = &mut self.shards[usize::from(shard)].bell;
        *own = bell.or(own.take());
        self.phase
    }

    /// Moves the parts of `shard` that have been written into the empty `written`.
    pub(super) fn look(&mut self, shard: u16, written: &mut Vec<Part>) -> View {
        let step = self.step();
        let own = &mut self.shards[usize::from(shard)];
        std::mem::swap(&mut own.written, written);
        own.seen_step = step;
        let file = &self.files[file_of(self.generation)];
        View {
            phase: self.phase,
            is_closing: self.is_closing,
            generation: self.generation,
            used_share: file.position as f64 / file.capacity.max(1) as f64,
            is_urgent: self.is_urgent(),
            latency_ns: self.queue.latency_ns(),
            duty: self.take_duty(),
        }
    }

    fn wake_all(&mut self) {
        self.wakes.extend(self.shards.iter_mut().filter_map(|shard| shard.bell.take()));
    }
}

/// Generations and their checkpoints.
impl Ledger {
    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    /// The first generation that a startup after a kill would replay.
    pub(crate) fn emptied_below(&self) -> u64 {
        self.emptied_below
    }

    /// Asks for a checkpoint of `generation` and all before it, as soon as possible.
    pub(crate) fn request_checkpoint(&mut self, generation: u64) {
        assert!(generation <= self.generation, "that generation has begun");
        self.wanted_below = self.wanted_below.max(generation + 1);
        self.urgent_below = self.urgent_below.max(generation + 1);
        self.switch_if_due();
        self.wake_all();
    }

    fn is_urgent(&self) -> bool {
        self.urgent_below >= self.generation || self.wanted_below > self.generation
    }

    /// Begins the next generation if that is wanted, and the other file is empty.
    fn switch_if_due(&mut self) {
        let generation = self.generation;
        let is_due = self.wanted_below > generation && self.emptied_below == generation;
        if self.phase != Phase::Open || !is_due {
            return;
        }
        let File { length, capacity, position, logs, is_growing, .. } =
            &mut self.files[file_of(generation)];
        // A checkpoint that was asked for early says nothing about the size.
        if *position > *capacity / 2
            && self.growth.is_none()
            && !std::mem::replace(is_growing, true)
        {
            self.growth = Some(Duty::Grow { generation, length: *length, logs: *logs });
        }
        self.generation += 1;
        self.wake_all();
    }

    /// Notes that the segments have all entries of `shard` in `generation`.
    pub(crate) fn release(&mut self, shard: u16, generation: u64) {
        let at = file_of(generation);
        if std::mem::take(&mut self.shards[usize::from(shard)].holds[at]) {
            self.files[at].users -= 1;
        }
        if is_planted(Bug::ReuseUnreleasedFile) {
            let others = self.shards.iter_mut().map(|it| std::mem::take(&mut it.holds[at]));
            self.files[at].users -= others.filter(|held| *held).count();
        }
    }

    fn take_duty(&mut self) -> Option<Duty> {
        let previous = &self.files[file_of(self.generation + 1)];
        let duty = match self.emptied_below < self.generation {
            _ if self.phase != Phase::Open || self.is_emptying => None,
            true => previous
                .is_unused()
                .then_some(Duty::Empty { generation: self.emptied_below, length: previous.length }),
            false => self.is_closing.then_some(Duty::Remove),
        };
        self.is_emptying |= duty.is_some();
        duty.or_else(|| self.growth.take())
    }

    /// Ends a [`Duty::Empty`], which has written `header` with that `length`.
    pub(crate) fn emptied(&mut self, header: Header, length: usize) {
        assert!(std::mem::take(&mut self.is_emptying), "a checkpoint ends once");
        let file = &mut self.files[file_of(self.emptied_below)];
        assert!(file.is_unused(), "no entry has come meanwhile");
        *file =
            File { length: file.length, is_growing: file.is_growing, ..File::new(header, length) };
        self.emptied_below += 1;
        self.switch_if_due();
        self.wake_all();
    }

    /// Notes the `length` that the file of `generation` has reached, and if it `is_growing` on.
    pub(crate) fn grown(&mut self, generation: u64, length: usize, is_growing: bool) {
        let file = &mut self.files[file_of(generation)];
        assert!(file.length <= length, "a journal file only grows");
        (file.length, file.is_growing) = (length, is_growing);
    }

    fn step(&self) -> usize {
        let file = &self.files[file_of(self.generation)];
        file.position * CHECKPOINT_STEPS / file.capacity.max(1)
    }

    /// A shard without appends of its own must still keep its checkpoint up with the others.
    fn wake_idle_checkpoints(&mut self) {
        let (step, previous) = (self.step(), file_of(self.generation + 1));
        let idle =
            self.shards.iter_mut().filter(|it| it.holds[previous] && it.seen_step + 1 < step);
        self.wakes.extend(idle.filter_map(|shard| shard.bell.take()));
    }
}

/// The way of entries into the files.
impl Ledger {
    /// Room for appends of up to `bytes` in the current file, which `shard` holds from now on. It
    /// is `None` while the shard has `unwritten` appends in an older generation, because a replay
    /// could not tell that the new ones depend on them.
    pub(crate) fn reserve(
        &mut self,
        shard: u16,
        bytes: usize,
        unwritten: Option<u64>,
    ) -> Option<Room> {
        let generation = self.generation;
        if self.phase != Phase::Open || self.is_closing {
            return Some(Room { generation, bytes: 0 });
        }
        if unwritten.is_some_and(|older| older < generation) {
            return None;
        }
        let file = &mut self.files[file_of(generation)];
        let held = &mut self.shards[usize::from(shard)].holds[file_of(generation)];
        file.users += usize::from(!std::mem::replace(held, true));
        let most = file.free_for_appends().min(JOURNAL_RECORD_BYTES);
        let bytes = bytes.min(most.saturating_sub(RECORD_OVERHEAD_BYTES));
        file.reserved += file.space_for(bytes);
        Some(Room { generation, bytes })
    }

    /// Room for `bytes` of entries without batches in `generation`, unless it is full or emptied.
    pub(crate) fn reserve_in(&mut self, generation: u64, bytes: usize) -> Option<Room> {
        let is_gone = generation < self.emptied_below + u64::from(self.is_emptying);
        let file = &mut self.files[file_of(generation)];
        let space = file.space_for(bytes);
        (self.phase == Phase::Open && !is_gone && space <= file.free_bytes()).then(|| {
            file.reserved += space;
            Room { generation, bytes }
        })
    }

    /// Queues `entries`, which may be none. So many `logs` are new in their generation.
    pub(crate) fn submit(
        &mut self,
        room: Room,
        order: Order,
        entries: &mut Vec<SharedEntry>,
        logs: usize,
    ) {
        let bytes = entries.iter().map(SharedEntry::size_bytes).sum();
        assert!(bytes <= room.bytes, "a journal file does not grow");
        let file = &mut self.files[file_of(room.generation)];
        file.reserved -= file.space_for(room.bytes) - file.space_for(bytes);
        file.logs += logs;
        let is_full = file.free_for_appends() < JOURNAL_RECORD_BYTES.min(file.capacity / 4);
        if bytes > 0 && self.phase == Phase::Open {
            let part = Part { generation: room.generation, order, entries: entries.len(), bytes };
            self.queue.push(part, entries);
        }
        if is_full && self.wanted_below <= room.generation {
            self.wanted_below = room.generation + 1;
            self.switch_if_due();
            self.wake_all();
        }
    }

    /// Tells `shard` what to write. It fills or replaces the empty `record` for that.
    pub(crate) fn next_write(&mut self, shard: u16, now_ns: u64, record: &mut Arc<Record>) -> Next {
        if let Some(overdue) = self.queue.take_over(shard, now_ns) {
            self.files[file_of(overdue.generation)].users += 1;
            *record = overdue;
            return Next::Write { is_more: true };
        }
        let empty = Arc::get_mut(record).expect("it was cleared");
        let next = self.queue.pop(now_ns, empty);
        if matches!(next, Next::Write { .. }) {
            let file = &mut self.files[file_of(empty.generation)];
            (empty.header, empty.position) = (file.header, file.position);
            file.reserved -= empty.parts.iter().map(|it| file.space_for(it.bytes)).sum::<usize>();
            file.position += file.header.stored_bytes(empty.bytes);
            file.users += 1;
            self.queue.start(record.clone(), shard, now_ns);
            self.wake_idle_checkpoints();
        }
        next
    }

    /// Notes that `shard` has written `record`, and wakes the other shards with entries in it.
    pub(crate) fn complete(&mut self, shard: u16, record: &Arc<Record>, took_ns: u64) {
        self.files[file_of(record.generation)].users -= 1;
        if !self.queue.complete(record, took_ns) {
            return;
        }
        for part in &record.parts {
            let owner = &mut self.shards[usize::from(part.order.shard)];
            owner.written.push(*part);
            self.wakes.extend(owner.bell.take_if(|_| part.order.shard != shard));
        }
    }
}
