//! A volume: one disk as one shard sees it. Its logs share flush queues, several memory budgets
//! and the disk's health.
//!
//! A failed flush, even of a single file or directory, fails every log of the volume and, through
//! [`DiskHealth`], the other shards' volumes on that disk. No flush is retried: logs reach their
//! files only through a [`StickyDisk`].

pub(crate) mod cache;
mod cache_target;
pub(crate) mod clock_guard;
mod crowded_logs;
pub(crate) mod flush_queue;
pub(crate) mod free_space;
pub(crate) mod housekeeping;
pub(crate) mod journal;
pub(crate) mod log_queue;
mod planning;
pub(crate) mod producer_budget;
pub(crate) mod read_ahead;
pub(crate) mod read_jobs;
pub(crate) mod reclaim;
pub(crate) mod record_cache;
mod recovery_sync;
pub(crate) mod tail_budget;

use std::{
    cell::{Cell, OnceCell, RefCell},
    path::Path,
    rc::{Rc, Weak},
    sync::Arc,
    time::Duration,
};

use super::{
    Shared,
    tasks::{flusher::FlushGroup, journaled::JournalKind},
};
use crate::{
    io::{
        Disk, Env,
        cache_budget::{CacheAccount, CacheBudget},
        health::DiskHealth,
        rates::{NodeRates, SharedRate, Traffic},
        sticky::StickyDisk,
    },
    limits::{SPARE_CHECK_INTERVAL, SPARE_FREE_SHARE},
    log::format::clock_record::ClockRecord,
};
use cache::Cache;
use clock_guard::{ClockGuard, ClockJump};
use crowded_logs::CrowdedLogs;
use flush_queue::{DeviceFlushes, FlushQueue};
use housekeeping::Housekeeping;
use journal::{Journal, JournalOptions};
use log_queue::LogQueue;
use planning::Planning;
use producer_budget::ProducerBudget;
use read_ahead::ReadAhead;
use reclaim::Reclaim;
use record_cache::{LogKey, ReadCounts, RecordCache};
use recovery_sync::RecoverySync;
use tail_budget::TailBudget;

/// The worst way in which the previous process can have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interruption {
    /// The host kept running, so the kernel completed the writes in flight.
    Kill,
    /// Writes in flight may be torn.
    PowerCut,
}

/// The flush domain of one disk on one shard; cheap to clone.
pub struct Volume<E: Env> {
    inner: Rc<Inner<E>>,
}

impl<E: Env> Clone for Volume<E> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

/// Holds its logs weakly, because each log holds its volume.
struct Inner<E: Env> {
    env: E,
    disks: Disks<E>,
    members: RefCell<Vec<Weak<Shared<E>>>>,
    journals: Journals<E>,
    memory: Memory<E>,
    reclaim: Reclaim,
    recovery_sync: RecoverySync,
    clock_guard: ClockGuard,
    limits: Limits,
    queues: Queues<E>,
    shortages: Shortages,
    member: Member,
}

/// One disk, with each of its pools of threads.
struct Disks<E: Env> {
    general: StickyDisk<E::Disk>,
    for_commits: StickyDisk<E::Disk>,
}

/// Refusals of appends for lack of space or descriptors.
#[derive(Default)]
struct Shortages {
    /// How many logs refuse appends now.
    logs: Rc<Cell<usize>>,
    /// Whether a log has begun to refuse since [`Volume::take_shortage`] was last called.
    has_begun: Cell<bool>,
    /// Spare segment files may stay until this monotonic time, without another look at the disk.
    spares_fit_until: Cell<Duration>,
    reading: free_space::Reading,
}

/// The limits that hold for all logs together.
#[derive(Default)]
struct Limits {
    producer_budget: ProducerBudget,
    crowded_logs: CrowdedLogs,
    rates: RefCell<NodeRates>,
    keeps_headroom: Cell<bool>,
}

/// What is set only on a cluster member.
#[derive(Default)]
struct Member {
    interruption: Cell<Option<Interruption>>,
}

struct Journals<E: Env> {
    options: OnceCell<JournalOptions>,
    by_kind: [Journal<E>; 2],
}

/// The logs that wait for one of the volume's tasks.
struct Queues<E: Env> {
    flush: [FlushQueue<E>; 3],
    device_flushes: DeviceFlushes,
    planning: Planning,
    housekeeping: Housekeeping,
    periodic_checks: LogQueue<E>,
    reindex: LogQueue<E>,
}

/// The memory that the logs hold for readers.
struct Memory<E: Env> {
    tail_budget: TailBudget<E>,
    cache: Cache<E>,
    read_ahead: ReadAhead<E>,
    records: OnceCell<RecordCache>,
    opened_logs: Cell<u64>,
    read_counts: ReadCounts,
    has_found_too_large_batch: Cell<bool>,
}

impl<E: Env> Volume<E> {
    /// The volume of `disk` on this shard. `tail_budget_bytes` bounds the memory that written tail
    /// chunks hold for readers; `health` is shared by all shards' volumes of the disk.
    pub fn new(env: E, disk: E::Disk, health: DiskHealth, tail_budget_bytes: usize) -> Self {
        let disk = StickyDisk::new(disk, health, env.clone());
        let inner = Inner {
            clock_guard: ClockGuard::new(&env),
            disks: Disks { for_commits: disk.for_commits(), general: disk },
            env,
            members: RefCell::default(),
            journals: Journals {
                options: OnceCell::new(),
                by_kind: JournalKind::ALL.map(Journal::new),
            },
            memory: Memory {
                tail_budget: TailBudget::new(tail_budget_bytes),
                cache: Cache::new(),
                read_ahead: ReadAhead::new(tail_budget_bytes),
                records: OnceCell::new(),
                opened_logs: Cell::new(0),
                read_counts: ReadCounts::default(),
                has_found_too_large_batch: Cell::new(false),
            },
            reclaim: Reclaim::default(),
            recovery_sync: RecoverySync::default(),
            limits: Limits::default(),
            queues: Queues {
                flush: std::array::from_fn(|_| FlushQueue::new()),
                device_flushes: DeviceFlushes::default(),
                planning: Planning::default(),
                housekeeping: Housekeeping::default(),
                periodic_checks: LogQueue::new(),
                reindex: LogQueue::new(),
            },
            shortages: Shortages::default(),
            member: Member::default(),
        };
        Self { inner: Rc::new(inner) }
    }

    pub(in crate::log) fn set_journal_options(&self, options: JournalOptions) {
        let journals = &self.inner.journals;
        journals.by_kind.iter().for_each(|journal| journal.enable(&options));
        assert!(journals.options.set(options).is_ok(), "journals are enabled once");
    }

    /// Makes compaction, scrubbing and moves count against the limits of the whole node.
    pub(crate) fn share_rates(&self, rates: NodeRates) {
        self.inner.limits.rates.replace(rates);
    }

    pub(in crate::log) fn rate_limit(&self, traffic: Traffic) -> SharedRate {
        self.inner.limits.rates.borrow().of(traffic).clone()
    }

    /// Makes the logs leave [`crate::io::Space::headroom_bytes`] free, as a broker does.
    pub(crate) fn keep_headroom(&self) {
        self.inner.limits.keeps_headroom.set(true);
    }

    /// Whether [`Volume::keep_headroom`] was called.
    pub(in crate::log) fn keeps_headroom(&self) -> bool {
        self.inner.limits.keeps_headroom.get()
    }

    /// Declares that the volume's logs are replicas, whose recovery must notice lost records.
    pub(crate) fn hold_replicas(&self, interruption: Interruption) {
        self.inner.member.interruption.set(Some(interruption));
    }

    /// `None` unless the volume's logs are replicas.
    pub(in crate::log) fn interruption(&self) -> Option<Interruption> {
        self.inner.member.interruption.get()
    }

    /// It is only for the tasks of a journal.
    pub(in crate::log) fn journal_options(&self) -> &JournalOptions {
        self.inner.journals.options.get().expect("journals are enabled")
    }

    /// One of the two journals, which may have no files yet.
    pub(in crate::log) fn journal(&self, kind: JournalKind) -> &Journal<E> {
        &self.inner.journals.by_kind[kind as usize]
    }

    /// The disk, which nothing is written to once it has failed.
    pub(crate) fn disk(&self) -> &StickyDisk<E::Disk> {
        &self.inner.disks.general
    }

    /// The same disk, for the calls that a commit may wait for.
    pub(in crate::log) fn disk_for_commits(&self) -> &StickyDisk<E::Disk> {
        &self.inner.disks.for_commits
    }

    /// The queue of the jobs that create and seal files.
    pub(in crate::log) fn housekeeping(&self) -> &Housekeeping {
        &self.inner.queues.housekeeping
    }

    /// The disk's sticky failure.
    pub(crate) fn health(&self) -> &DiskHealth {
        self.inner.disks.general.health()
    }

    /// See [`ClockGuard::jump`].
    pub(crate) fn clock_jump(&self) -> ClockJump {
        self.inner.clock_guard.jump(&self.inner.env)
    }

    /// See [`ClockGuard::resume`].
    pub(crate) fn resume_clock(&self, last: &ClockRecord, grace_ms: i64) {
        self.inner.clock_guard.resume(&self.inner.env, last, grace_ms);
    }

    /// See [`ClockGuard::record`].
    pub(crate) fn clock_record(&self) -> ClockRecord {
        self.inner.clock_guard.record(&self.inner.env)
    }

    /// See [`ClockGuard`].
    pub(crate) fn guarded_wall_ms(&self) -> i64 {
        self.inner.clock_guard.now_ms(&self.inner.env)
    }

    /// The logs that wait for the next flush of `group`.
    pub(in crate::log) fn flush_queue(&self, group: FlushGroup) -> &FlushQueue<E> {
        &self.inner.queues.flush[group as usize]
    }

    /// The flushes of the whole device, for all groups.
    pub(in crate::log) fn device_flushes(&self) -> &DeviceFlushes {
        &self.inner.queues.device_flushes
    }

    /// What decides when and how the volume's logs commit.
    pub(in crate::log) fn planning(&self) -> &Planning {
        &self.inner.queues.planning
    }

    /// Reports to the device and takes a new plan, if that is due. Each commit calls it.
    pub(in crate::log) fn update_plan(&self, now_ns: u64) {
        self.planning().update(self.env(), self.disk(), now_ns);
    }

    /// The names of the topics that are bulk now.
    pub(crate) fn bulk_topics(&self) -> Vec<String> {
        self.update_plan(self.env().monotonic_ns());
        self.planning().flows().bulk_topics()
    }

    /// The bound on the memory of all tails.
    pub(in crate::log) fn tail_budget(&self) -> &TailBudget<E> {
        &self.inner.memory.tail_budget
    }

    /// The bound on the indexes and open files of sealed segments.
    pub(in crate::log) fn cache(&self) -> &Cache<E> {
        &self.inner.memory.cache
    }

    pub(in crate::log) fn create_record_cache(&self, budget: Arc<CacheBudget>) {
        let cache = RecordCache::new(CacheAccount::open(budget));
        assert!(self.inner.memory.records.set(cache).is_ok(), "a volume has one record cache");
    }

    /// `None` if batches are not cached beyond the tails.
    pub(in crate::log) fn record_cache(&self) -> Option<&RecordCache> {
        self.inner.memory.records.get()
    }

    /// The key of a log that is being opened.
    pub(in crate::log) fn next_log_key(&self) -> LogKey {
        let opened = &self.inner.memory.opened_logs;
        LogKey::new(opened.replace(opened.get() + 1))
    }

    /// Notes a stored batch that does not fit into the buffers. Returns whether it is the first.
    pub(in crate::log) fn note_too_large_batch(&self) -> bool {
        !self.inner.memory.has_found_too_large_batch.replace(true)
    }

    /// Where the reads of the volume's logs were served from.
    pub(in crate::log) fn read_counts(&self) -> &ReadCounts {
        &self.inner.memory.read_counts
    }

    /// The clocks and the executor of its shard.
    pub(in crate::log) fn env(&self) -> &E {
        &self.inner.env
    }

    /// The queues for freeing space.
    pub(in crate::log) fn reclaim(&self) -> &Reclaim {
        &self.inner.reclaim
    }

    /// The read-ahead streams.
    pub(in crate::log) fn read_ahead(&self) -> &ReadAhead<E> {
        &self.inner.memory.read_ahead
    }

    /// The logs that are due for periodic checks.
    pub(in crate::log) fn periodic_checks(&self) -> &LogQueue<E> {
        &self.inner.queues.periodic_checks
    }

    /// The logs with corrupt index files.
    pub(in crate::log) fn reindex_queue(&self) -> &LogQueue<E> {
        &self.inner.queues.reindex
    }

    /// Sets the memory for the state of idempotent producers.
    pub(crate) fn set_producer_state_limit(&self, bytes: usize) {
        self.producer_budget().set_limit(bytes);
    }

    /// The bytes that the state of idempotent producers takes, and their limit.
    pub(crate) fn producer_state_use(&self) -> (usize, usize) {
        (self.producer_budget().used_bytes(), self.producer_budget().limit_bytes())
    }

    /// Whether its logs should expire producers by their timestamps too.
    pub(crate) fn lacks_producer_memory(&self) -> bool {
        self.producer_budget().is_short()
    }

    pub(crate) fn crowded_logs(&self) -> &CrowdedLogs {
        &self.inner.limits.crowded_logs
    }

    pub(in crate::log) fn producer_budget(&self) -> &ProducerBudget {
        &self.inner.limits.producer_budget
    }

    /// How many logs of the volume refuse appends for lack of space or descriptors.
    pub(in crate::log) fn out_of_space_logs(&self) -> &Rc<Cell<usize>> {
        &self.inner.shortages.logs
    }

    /// Notes that a log has begun to refuse appends for lack of space or descriptors.
    pub(in crate::log) fn note_shortage(&self) {
        self.inner.shortages.has_begun.set(true);
    }

    /// Whether that has happened since the last call, however briefly.
    pub(crate) fn take_shortage(&self) -> bool {
        self.inner.shortages.has_begun.take()
    }

    /// Whether a log of the volume refuses appends for lack of space or descriptors.
    pub(crate) fn is_out_of_space(&self) -> bool {
        self.inner.shortages.logs.get() > 0
    }

    /// Whether the disk of `dir` has enough free space to keep the files of deleted segments.
    pub(in crate::log) async fn has_space_for_spares(&self, dir: &Path) -> bool {
        let fit_until = &self.inner.shortages.spares_fit_until;
        let now = Duration::from_nanos(self.env().monotonic_ns());
        if now >= fit_until.get()
            && let Ok(space) = self.disk().space(dir).await
            && space.usable_bytes > space.headroom_bytes() + space.total_bytes / SPARE_FREE_SHARE
        {
            fit_until.set(now + SPARE_CHECK_INTERVAL);
        }
        now < fit_until.get() && !self.is_out_of_space()
    }

    /// Flushes of the whole device completed so far.
    #[must_use]
    pub fn flushes(&self) -> u64 {
        self.device_flushes().count()
    }

    /// Adds a log that has been opened.
    pub(in crate::log) fn join(&self, shared: &Rc<Shared<E>>) {
        let mut members = self.inner.members.borrow_mut();
        if members.len() == members.capacity() {
            members.retain(|member| member.strong_count() > 0);
        }
        members.push(Rc::downgrade(shared));
    }

    /// All open logs, and some that are gone.
    pub(in crate::log) fn members(&self) -> Vec<Weak<Shared<E>>> {
        self.inner.members.borrow().clone()
    }

    /// Fails every log of the volume, and the disk in all shards.
    pub(in crate::log) fn fail(&self, reason: &str) {
        self.health().fail(reason);
        let Some(failure) = self.health().failure() else { return };
        for member in self.members().iter().filter_map(Weak::upgrade) {
            member.fail(failure.clone());
        }
    }

    /// Gives back at least `bytes`, as far as there are any: what is read ahead, then written tail
    /// chunks, oldest first.
    pub(in crate::log) fn evict(&self, bytes: usize) {
        let ahead = self.inner.memory.read_ahead.give_back();
        self.inner.memory.tail_budget.evict(bytes.saturating_sub(ahead));
    }
}
