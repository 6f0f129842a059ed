//! What a volume keeps in memory about one of its journals. The tasks are in `write/journal`.
//!
//! A journal has two files. A *generation* is one filling of a file. Entries go into one file while
//! a checkpoint moves the other file's entries into their segments and empties it.

use std::{
    cell::{Cell, RefCell},
    path::PathBuf,
    rc::{Rc, Weak},
};

use crate::{
    io::Env,
    limits::JOURNAL_RETRY_NS,
    log::{
        event::Event,
        state::{FileOf, Shared},
    },
};

const SECOND_NS: u64 = 1_000_000_000;

/// Where a volume keeps its journals, and when it creates them.
#[derive(Clone, Debug)]
pub struct JournalOptions {
    /// The directory that holds the directories of all the volume's logs.
    pub directory: PathBuf,
    /// The size of one journal, with both its files.
    pub bytes: u64,
    /// A journal is created after so many appends within a second that could have used it.
    pub from_appends_per_s: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// There are no files. Appends are counted in the second that starts at `since_ns`.
    Absent {
        since_ns: u64,
        appends: u64,
    },
    Creating,
    Open,
    /// The journal was removed, or its disk has failed.
    Ended,
}

/// One of the two files.
pub(crate) struct JournalFile<E: Env> {
    pub(crate) path: PathBuf,
    pub(crate) file: FileOf<E>,
}

/// One journal of one volume.
pub(crate) struct Journal<E: Env> {
    phase: Cell<Phase>,
    is_closing: Cell<bool>,
    files: RefCell<Vec<Rc<JournalFile<E>>>>,
    queue: RefCell<Vec<Weak<Shared<E>>>>,
    generation: Cell<u64>,
    /// A checkpoint is wanted for all generations below this one.
    wanted_below: Cell<u64>,
    /// The generations below these cannot be replayed after a kill, and after a power cut.
    emptied_below: Cell<u64>,
    durably_emptied_below: Cell<u64>,
    has_work: Event,
    /// A checkpoint has ended, or the phase has changed.
    progressed: Event,
}

impl<E: Env> Journal<E> {
    /// A journal without files.
    pub(super) fn new() -> Self {
        Self {
            phase: Cell::new(Phase::Absent { since_ns: 0, appends: 0 }),
            is_closing: Cell::new(false),
            files: RefCell::default(),
            queue: RefCell::default(),
            generation: Cell::new(0),
            wanted_below: Cell::new(0),
            emptied_below: Cell::new(0),
            durably_emptied_below: Cell::new(0),
            has_work: Event::default(),
            progressed: Event::default(),
        }
    }

    /// Counts an append that went to its segment. Returns whether the caller must create the
    /// journal now.
    pub(crate) fn count_append(&self, now_ns: u64, from_appends_per_s: u64) -> bool {
        let Phase::Absent { since_ns, appends } = self.phase.get() else { return false };
        let (since_ns, appends) = match now_ns.checked_sub(since_ns) {
            None => return false,
            Some(..SECOND_NS) => (since_ns, appends + 1),
            Some(_) => (now_ns, 1),
        };
        let is_due = appends >= from_appends_per_s;
        self.phase.set(if is_due { Phase::Creating } else { Phase::Absent { since_ns, appends } });
        is_due
    }

    /// Notes that the files could not be created. Appends count again after a pause.
    pub(crate) fn postpone(&self, now_ns: u64) {
        assert_eq!(self.phase.get(), Phase::Creating, "only a creation is postponed");
        self.phase.set(Phase::Absent { since_ns: now_ns + JOURNAL_RETRY_NS, appends: 0 });
        self.progressed.notify();
    }

    /// Takes entries from now on.
    pub(crate) fn open(&self, files: Vec<Rc<JournalFile<E>>>) {
        assert_eq!((self.phase.get(), files.len()), (Phase::Creating, 2), "it was just created");
        self.files.replace(files);
        self.phase.set(Phase::Open);
    }

    /// Whether appends may be queued.
    pub(crate) fn is_open(&self) -> bool {
        self.phase.get() == Phase::Open && !self.is_closing.get()
    }

    /// Both files, while the journal has them.
    pub(crate) fn files(&self) -> Vec<Rc<JournalFile<E>>> {
        self.files.borrow().clone()
    }

    /// Queues a log with new appends.
    pub(crate) fn push(&self, log: &Rc<Shared<E>>) {
        self.queue.borrow_mut().push(Rc::downgrade(log));
        self.has_work.notify();
    }

    /// Whether a log is queued.
    pub(crate) fn has_queued(&self) -> bool {
        !self.queue.borrow().is_empty()
    }

    /// Moves the queued logs into `logs`.
    pub(crate) fn take_queued(&self, logs: &mut Vec<Rc<Shared<E>>>) {
        logs.extend(self.queue.borrow_mut().drain(..).filter_map(|log| log.upgrade()));
    }

    /// Completes when a log is queued, a checkpoint can begin, or the journal can be removed.
    pub(crate) async fn wait_for_work(&self) {
        let has_work = || self.has_queued() || self.may_switch() || self.is_finished();
        self.has_work.wait_for(|| has_work().then_some(())).await;
    }

    /// The generation that takes entries. It is in the file with this number modulo 2.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.get()
    }

    /// Asks for a checkpoint of `generation` and all before it.
    pub(crate) fn request_checkpoint(&self, generation: u64) {
        assert!(generation <= self.generation(), "that generation has begun");
        self.wanted_below.update(|below| below.max(generation + 1));
        self.has_work.notify();
    }

    /// Whether a checkpoint of the current generation is wanted, and the other file is empty.
    pub(crate) fn may_switch(&self) -> bool {
        self.wanted_below.get() > self.generation() && !self.is_checkpointing()
    }

    fn is_checkpointing(&self) -> bool {
        self.emptied_below.get() < self.generation()
    }

    /// Begins the next generation, and with it the checkpoint of this one.
    pub(crate) fn switch(&self) {
        assert!(self.may_switch(), "the other file is empty");
        self.generation.update(|generation| generation + 1);
    }

    /// Notes that the file of the previous generation is empty.
    pub(crate) fn finish_checkpoint(&self) {
        assert!(self.is_checkpointing(), "a checkpoint ends once");
        self.emptied_below.set(self.generation());
        self.has_work.notify();
        self.progressed.notify();
    }

    /// Completes when `generation` was emptied, with the first one that was not. Returns `None` if
    /// the journal has ended before.
    pub(crate) async fn wait_until_emptied(&self, generation: u64) -> Option<u64> {
        let outcome = || match self.emptied_below.get() {
            below if below > generation => Some(Some(below)),
            _ => (self.phase.get() == Phase::Ended).then_some(None),
        };
        self.progressed.wait_for(outcome).await
    }

    /// Whether a power cut cannot bring `generation` back.
    pub(crate) fn is_durably_emptied(&self, generation: u64) -> bool {
        generation < self.durably_emptied_below.get()
    }

    /// Notes that the files were synced after the generations below `below` had been emptied.
    pub(crate) fn mark_durably_emptied(&self, below: u64) {
        assert!(below <= self.emptied_below.get(), "they were emptied first");
        self.durably_emptied_below.update(|before| before.max(below));
    }

    /// Takes no more appends, and completes when the files are gone or the disk has failed.
    pub(crate) async fn close(&self) {
        self.is_closing.set(true);
        self.request_checkpoint(self.generation());
        let has_no_task = || matches!(self.phase.get(), Phase::Absent { .. } | Phase::Ended);
        self.progressed.wait_for(|| has_no_task().then_some(())).await;
        self.end();
    }

    /// Whether [`Journal::close`] was called.
    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing.get()
    }

    /// Whether the task must end: the disk has failed, or all is checkpointed for a close.
    pub(crate) fn is_finished(&self) -> bool {
        let is_empty = self.emptied_below.get() >= self.wanted_below.get();
        self.phase.get() == Phase::Ended || (self.is_closing() && is_empty)
    }

    /// Ends the journal for this process.
    pub(crate) fn end(&self) {
        self.phase.set(Phase::Ended);
        self.files.take();
        self.has_work.notify();
        self.progressed.notify();
    }
}
