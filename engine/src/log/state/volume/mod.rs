//! One disk as one shard sees it: the flush that all its logs share, its failure, and the care for
//! quiet logs.
//!
//! At most one flush is in flight. It covers what each log had *written and seen completed* before
//! the flush was submitted, nothing else: a write still in flight belongs to the next group. Where
//! the disk's flush does not cover all files, or a log's space was reserved and not zeroed, each
//! file is synced by itself.
//!
//! Failure: a failed flush, also one of a single file or directory, is final for every log of the
//! volume and, through [`DiskHealth`], of the other shards' volumes on the disk. Nothing is flushed
//! twice: the logs reach their files by a [`StickyDisk`] only.

pub(crate) mod cache;
pub(crate) mod clock_guard;
pub(crate) mod read_ahead;
pub(crate) mod reclaim;

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::{Rc, Weak},
    time::Duration,
};

use smallvec::SmallVec;

use super::{FileOf, Shared, segment::Phase};
use crate::{
    io::{
        Disk, DiskFile, Env, FlushScope, health::DiskHealth, meter::Metering, sticky::StickyDisk,
    },
    limits::{CARE_INTERVAL_MS, CARE_SYNCS_PER_ROUND},
    log::{
        event::Event,
        pacing::{flush_backoff::Ration, group_commit::Gate},
        recovery::reindex::Misindexed,
        write::{
            periodic_check::{self, Next},
            producer_limit::Headcount,
            seal,
        },
    },
    planted::{Bug, is_planted},
    types::Offset,
};
use cache::{Cache, Cached};
use clock_guard::ClockGuard;
use read_ahead::ReadAhead;
use reclaim::Reclaim;

/// Logs that one flush covers; a few lie in place.
type Group<E> = SmallVec<[Rc<Shared<E>>; 4]>;

/// The flush domain of one disk on one shard; cheap to clone.
pub struct Volume<E: Env> {
    inner: Rc<Inner<E>>,
}

impl<E: Env> Clone for Volume<E> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

struct Inner<E: Env> {
    env: E,
    disk: StickyDisk<E::Disk>,
    tail_budget_bytes: usize,
    clock_guard: ClockGuard,
    gate: Gate,
    ration: Ration,
    reclaim: Reclaim,
    /// Tells the task that flushes, once there is one, of work.
    dirtied: Event,
    has_flusher: Cell<bool>,
    read_ahead: ReadAhead<E>,
    misindexed: Misindexed<E>,
    headcount: Headcount,
    short_logs: Rc<Cell<usize>>,
    state: RefCell<State<E>>,
}

/// Logs are held weakly: each holds its volume.
struct State<E: Env> {
    /// Logs with completed writes that no flush covers yet.
    dirty: Vec<Weak<Shared<E>>>,
    flushing: bool,
    members: Vec<Weak<Shared<E>>>,
    /// The tail chunks that each append has opened, over all logs, oldest first, with their size.
    chunks: VecDeque<(Weak<Shared<E>>, usize)>,
    chunk_bytes: usize,
    cache: Cache<E>,
    /// Logs with something to do once they are quiet.
    cared_for: Vec<Weak<Shared<E>>>,
    caring: bool,
    flushes: u64,
}

impl<E: Env> Volume<E> {
    /// The volume of `disk` on this shard. `tail_budget_bytes` bounds the memory that written tail
    /// chunks hold for readers; `health` is shared by all shards' volumes of the disk.
    pub fn new(env: E, disk: E::Disk, health: DiskHealth, tail_budget_bytes: usize) -> Self {
        let state = State {
            dirty: Vec::new(),
            flushing: false,
            members: Vec::new(),
            chunks: VecDeque::new(),
            chunk_bytes: 0,
            cache: Cache::new(),
            cared_for: Vec::new(),
            caring: false,
            flushes: 0,
        };
        let state = RefCell::new(state);
        let inner = Inner {
            clock_guard: ClockGuard::new(&env),
            disk: StickyDisk::new(disk, health, Metering::new(env.clone())),
            env,
            tail_budget_bytes,
            gate: Gate::default(),
            ration: Ration::default(),
            reclaim: Reclaim::default(),
            dirtied: Event::default(),
            has_flusher: Cell::new(false),
            read_ahead: ReadAhead::new(tail_budget_bytes),
            misindexed: Misindexed::new(),
            headcount: Headcount::default(),
            short_logs: Rc::default(),
            state,
        };
        Self { inner: Rc::new(inner) }
    }

    /// The disk, which nothing is written to once it has failed.
    #[must_use]
    pub fn disk(&self) -> &StickyDisk<E::Disk> {
        &self.inner.disk
    }

    /// The disk's sticky failure.
    #[must_use]
    pub fn health(&self) -> &DiskHealth {
        self.inner.disk.health()
    }

    /// See [`ClockGuard`].
    pub(crate) fn guarded_wall_ms(&self) -> i64 {
        self.inner.clock_guard.now_ms(&self.inner.env)
    }

    /// What the writes of flushed logs pass through.
    pub(in crate::log) fn gate(&self) -> &Gate {
        &self.inner.gate
    }

    /// The world of its shard.
    pub(in crate::log) fn env(&self) -> &E {
        &self.inner.env
    }

    /// The pace at which space is freed.
    pub(in crate::log) fn reclaim(&self) -> &Reclaim {
        &self.inner.reclaim
    }

    /// What is read from the disk ahead of its readers.
    pub(in crate::log) fn read_ahead(&self) -> &ReadAhead<E> {
        &self.inner.read_ahead
    }

    /// The logs with damaged index files.
    pub(in crate::log) fn misindexed(&self) -> &Misindexed<E> {
        &self.inner.misindexed
    }

    /// The bound on producers remembered.
    pub(in crate::log) fn headcount(&self) -> &Headcount {
        &self.inner.headcount
    }

    /// How many logs of the volume refuse appends for want of room or descriptors.
    pub(in crate::log) fn short_logs(&self) -> &Rc<Cell<usize>> {
        &self.inner.short_logs
    }

    /// Whether a log of the volume refuses appends for want of room or descriptors.
    #[must_use]
    pub fn is_short(&self) -> bool {
        self.inner.short_logs.get() > 0
    }

    /// Flushes of the whole device completed so far.
    #[must_use]
    pub fn flushes(&self) -> u64 {
        self.inner.state.borrow().flushes
    }

    pub(in crate::log) fn join(&self, shared: &Rc<Shared<E>>) {
        let mut state = self.inner.state.borrow_mut();
        if state.members.len() == state.members.capacity() {
            state.members.retain(|member| member.strong_count() > 0);
        }
        state.members.push(Rc::downgrade(shared));
    }

    /// All open logs, and some that are gone.
    pub(in crate::log) fn members(&self) -> Vec<Weak<Shared<E>>> {
        self.inner.state.borrow().members.clone()
    }

    /// Covers what `shared` has written by the next flush.
    pub(in crate::log) fn request_flush(&self, shared: &Rc<Shared<E>>) {
        if std::mem::replace(&mut shared.state.borrow_mut().awaits_flush, true) {
            return;
        }
        let start = {
            let mut state = self.inner.state.borrow_mut();
            state.dirty.push(Rc::downgrade(shared));
            !std::mem::replace(&mut state.flushing, true)
        };
        if !self.inner.has_flusher.replace(true) {
            self.inner.env.spawn(run_flusher(self.clone()));
        } else if start {
            self.inner.dirtied.notify();
        }
    }

    fn take_group(&self, group: &mut Group<E>) {
        let mut state = self.inner.state.borrow_mut();
        assert!(state.flushing && group.is_empty(), "one group at a time");
        group.extend(state.dirty.drain(..).filter_map(|log| log.upgrade()));
        state.flushing = !group.is_empty();
    }

    /// Fails every log of the volume, and the disk in all shards.
    pub(in crate::log) fn fail(&self, reason: &str) {
        self.health().fail(reason);
        let Some(failure) = self.health().failure() else { return };
        for member in self.members().iter().filter_map(Weak::upgrade) {
            member.fail(failure.clone());
        }
    }

    /// Takes note of memory that a log's tail took, and gives back the oldest beyond the budget.
    pub(in crate::log) fn note_tail(&self, shared: &Rc<Shared<E>>, bytes: usize) {
        self.push_chunk(shared, bytes);
        let budget = self.inner.tail_budget_bytes;
        self.evict_while(|noted, _freed| noted > budget);
    }

    /// Gives back at least `bytes`, as far as there are any: what is read ahead, then written tail
    /// chunks, oldest first.
    pub(in crate::log) fn evict(&self, bytes: usize) {
        let ahead = self.inner.read_ahead.give_back();
        self.evict_while(|_noted, freed| ahead + freed < bytes);
    }

    /// Looks at each chunk at most once, while `wanted` says so of the bytes noted and freed.
    fn evict_while(&self, wanted: impl Fn(usize, usize) -> bool) {
        let mut freed = 0;
        let candidates = self.inner.state.borrow().chunks.len();
        for _ in 0..candidates {
            if !wanted(self.inner.state.borrow().chunk_bytes, freed) {
                return;
            }
            let Some((log, chunk_bytes)) = self.pop_chunk() else { return };
            let Some(log) = log.upgrade() else { continue };
            let (given_back, held) = give_back(&log, chunk_bytes);
            freed += given_back;
            let owed = chunk_bytes.saturating_sub(given_back);
            if owed > 0 && held >= owed {
                self.push_chunk(&log, owed);
            }
        }
    }

    fn pop_chunk(&self) -> Option<(Weak<Shared<E>>, usize)> {
        let mut state = self.inner.state.borrow_mut();
        let chunk = state.chunks.pop_front()?;
        state.chunk_bytes -= chunk.1;
        Some(chunk)
    }

    fn push_chunk(&self, log: &Rc<Shared<E>>, bytes: usize) {
        let mut state = self.inner.state.borrow_mut();
        state.chunks.push_back((Rc::downgrade(log), bytes));
        state.chunk_bytes += bytes;
    }

    /// Takes note of something cached for a sealed segment; drops the oldest beyond the bounds.
    pub(in crate::log) fn note_cached(&self, shared: &Rc<Shared<E>>, base: Offset, what: Cached) {
        self.inner.state.borrow_mut().cache.push(Rc::downgrade(shared), base, what);
        loop {
            let surplus = self.inner.state.borrow_mut().cache.pop_surplus();
            let Some((log, base, what)) = surplus else { return };
            let Some(log) = log.upgrade() else { continue };
            let mut state = log.state.borrow_mut();
            let Some(segment) = state.segment(base).filter(|segment| !segment.pinned) else {
                continue;
            };
            match what {
                Cached::Indexes(_) => segment.cached = None,
                Cached::File if segment.phase == Phase::Sealed => segment.file = None,
                Cached::File => {}
            }
        }
    }

    /// How often logs stand in the list of those to look after.
    #[cfg(test)]
    pub(in crate::log) fn cared_for(&self) -> usize {
        self.inner.state.borrow().cared_for.len()
    }

    /// Looks at the log every few seconds until it is quiet and has nothing left to do.
    pub(in crate::log) fn care_for(&self, shared: &Rc<Shared<E>>) {
        let start = {
            let mut state = self.inner.state.borrow_mut();
            state.cared_for.push(Rc::downgrade(shared));
            !std::mem::replace(&mut state.caring, true)
        };
        if start {
            self.inner.env.spawn_background(care_rounds(self.clone()));
        }
    }
}

/// Gives back `wanted_bytes` of a log's oldest chunks, and of the unused part of its last one;
/// returns the bytes given back and still held. A log whose bytes are not written yet keeps them.
fn give_back<E: Env>(log: &Shared<E>, wanted_bytes: usize) -> (usize, usize) {
    let mut state = log.state.borrow_mut();
    let written = state.written;
    let held = state.tail.held_bytes();
    let mut freed = 0;
    while freed < wanted_bytes && state.tail.front_is_evictable(written) {
        freed += state.tail.evict_front();
    }
    if freed < wanted_bytes && written == state.tail.end() && state.tail.can_shrink() {
        state.tail.shrink(&log.pool, log.env.wall_ms());
    }
    let left = state.tail.held_bytes();
    (held - left, left)
}

/// For as long as the shard lives, so that no request costs a task for its flush.
async fn run_flusher<E: Env>(volume: Volume<E>) {
    loop {
        flush_groups(&volume).await;
        let Inner { dirtied, state, .. } = &*volume.inner;
        dirtied.wait_for(|| state.borrow().flushing.then_some(())).await;
    }
}

async fn flush_groups<E: Env>(volume: &Volume<E>) {
    let gate = &volume.inner.gate;
    let clock = || volume.inner.env.monotonic_ns();
    let mut group = Group::new();
    let mut opened_ns = clock();
    loop {
        // Completions reaped in this turn join the group, and writes that waited for the last flush
        // start now.
        volume.inner.env.yield_now().await;
        gate.drain().await;
        volume.take_group(&mut group);
        if group.is_empty() {
            gate.open();
            return;
        }
        gate.flush();
        group.iter().for_each(|log| begin(log));
        let began_ns = clock();
        volume.disk().metering().begin_flush(began_ns);
        flush_group(volume, &mut group).await;
        let now_ns = clock();
        volume.disk().metering().end_flush(now_ns);
        let pause = volume.inner.ration.after(now_ns - began_ns, now_ns).unwrap_or_default();
        let rest = gate.rest(now_ns - opened_ns, now_ns, pause);
        if !rest.is_zero() {
            volume.inner.env.sleep(rest).await;
        }
        opened_ns = clock();
        gate.open();
    }
}

/// Flushes what the group's logs have written and tells them, or fails them all.
async fn flush_group<E: Env>(volume: &Volume<E>, group: &mut Group<E>) {
    match flush(volume, group).await {
        Ok(()) => group.drain(..).for_each(|log| end(&log)),
        Err(error) => volume.fail(&error.to_string()),
    }
    group.clear();
}

async fn flush<E: Env>(volume: &Volume<E>, group: &[Rc<Shared<E>>]) -> std::io::Result<()> {
    let covers_all = volume.disk().flush_scope() == FlushScope::Disk;
    let (mut alone, mut first_covered) = (Vec::new(), None);
    for log in group {
        let needs_own_sync = std::mem::take(&mut log.state.borrow_mut().needs_own_sync);
        if needs_own_sync || !covers_all {
            alone.push(log);
        } else {
            first_covered.get_or_insert(log);
        }
    }
    if !alone.is_empty() {
        sync_each(&volume.inner.env, alone.iter().flat_map(|log| files_to_sync(log))).await?;
    }
    if let Some(first) = first_covered {
        volume.disk().flush_for(&first.dir).await?;
        volume.inner.state.borrow_mut().flushes += 1;
    }
    // Another shard's failed flush may have taken our writes' only error with it.
    volume.health().admit()
}

/// Syncs all files at once and waits for the last; the first failure counts.
async fn sync_each<E: Env>(
    env: &E,
    files: impl Iterator<Item = Rc<FileOf<E>>>,
) -> std::io::Result<()> {
    struct Syncs {
        left: Cell<usize>,
        failure: RefCell<Option<std::io::Error>>,
        done: Event,
    }
    let syncs =
        Rc::new(Syncs { left: Cell::new(0), failure: RefCell::default(), done: Event::default() });
    for file in files {
        syncs.left.set(syncs.left.get() + 1);
        let syncs = syncs.clone();
        env.spawn(async move {
            if let Err(error) = file.sync().await {
                syncs.failure.borrow_mut().get_or_insert(error);
            }
            syncs.left.set(syncs.left.get() - 1);
            syncs.done.notify();
        });
    }
    syncs.done.wait_for(|| (syncs.left.get() == 0).then_some(())).await;
    syncs.failure.take().map_or(Ok(()), Err)
}

/// Files of a log with writes that are not durable; more than one right after a roll.
fn files_to_sync<E: Env>(log: &Shared<E>) -> Vec<Rc<FileOf<E>>> {
    let state = log.state.borrow();
    let durable_end = state.marks.durable_end();
    let undurable = state.segments.iter().filter(|segment| segment.end > durable_end);
    undurable.filter_map(|segment| segment.file.clone()).collect()
}

/// Notes what the flush about to be submitted will cover.
fn begin<E: Env>(log: &Shared<E>) {
    let mut state = log.state.borrow_mut();
    assert!(state.awaits_flush, "a log is flushed when it asked for it");
    assert!(state.written_end >= state.marks.durable_end(), "durable bytes were written");
    state.awaits_flush = false;
    state.flushes_since_prepared += 1;
    state.flush_target =
        if is_planted(Bug::CoverUnreaped) { state.submitted_end } else { state.written_end };
}

/// The flush has completed.
fn end<E: Env>(log: &Rc<Shared<E>>) {
    let marks = {
        let mut state = log.state.borrow_mut();
        if state.has_failed() {
            return;
        }
        let target = state.flush_target;
        assert!(target <= state.written_end, "a flush covers what was written, no more");
        state.marks.set_durable(target);
        // Whatever the settings say now: a topic may have been relaxed since the flush was asked
        // for, and what is durable satisfies every rule.
        state.marks.acknowledge(target);
        state.marks
    };
    log.changed.notify();
    log.tell(&marks);
    seal::start(log);
}

async fn care_rounds<E: Env>(volume: Volume<E>) {
    loop {
        volume.inner.env.sleep(Duration::from_millis(CARE_INTERVAL_MS)).await;
        let logs = std::mem::take(&mut volume.inner.state.borrow_mut().cared_for);
        let (mut waiting, mut served, mut syncs_left) =
            (Vec::new(), Vec::new(), CARE_SYNCS_PER_ROUND);
        for log in logs.iter().filter_map(Weak::upgrade) {
            match periodic_check::look_after(&log, &mut syncs_left).await {
                Next::Never => {}
                Next::InItsPlace => waiting.push(Rc::downgrade(&log)),
                Next::BehindAll => served.push(Rc::downgrade(&log)),
            }
            volume.inner.env.yield_now().await;
        }
        let mut state = volume.inner.state.borrow_mut();
        waiting.extend(state.cared_for.drain(..).chain(served));
        state.cared_for = waiting;
        if state.cared_for.is_empty() {
            state.caring = false;
            return;
        }
    }
}
