//! What the tiered partitions of one shard share. It allocates nothing until one is read.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    fmt,
    rc::{Rc, Weak},
    time::Duration,
};

use super::cache::Cache;
use crate::{
    error::{Error, Kind},
    io::{Env, buf::Slice, rates::Traffic},
    log::Event,
    notice::{Level, RateLimit},
    shard::{context::Context, sync::signal::Signal, values::tier::TierActivity},
    tier::{Index, Manifest},
    types::{TierId, TierProblem, TopicPartition},
};

/// Whether a broker may change the bucket (rule 8).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::shard) enum Access {
    /// It is still finding out.
    #[default]
    Checking,
    /// It may, as long as its cluster has this root tier.
    Granted(TierId),
    Denied,
}

/// The tasks that work for a whole broker. They run on its first shard.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::shard) enum Task {
    Guard,
    Janitor,
    Deletions,
}

/// The readers of a shard's partitions.
pub(in crate::shard) trait Readers {
    /// Has those that wait for this partition read again, if it is open.
    fn wake(&self, id: TopicPartition);
}

/// The downloads, the counters and the error log of one shard.
pub(in crate::shard) struct RemoteShared<E: Env> {
    context: Rc<Context<E>>,
    readers: Weak<dyn Readers>,
    blocks: RefCell<Cache<Slice>>,
    indexes: RefCell<Cache<Rc<Index>>>,
    pages: RefCell<Cache<Rc<Manifest>>>,
    access: Cell<Access>,
    /// What keeps each [`Task`] from its work.
    problems: RefCell<[Option<(TierProblem, String)>; 3]>,
    changed: Event,
    /// The partitions whose readers wait for memory.
    starved: RefCell<BTreeSet<TopicPartition>>,
    has_news: Signal,
    activity: Cell<TierActivity>,
    errors: RefCell<RateLimit>,
}

impl<E: Env> RemoteShared<E> {
    pub(in crate::shard) fn new(context: Rc<Context<E>>, readers: Weak<dyn Readers>) -> Rc<Self> {
        Rc::new(Self {
            context,
            readers,
            blocks: RefCell::default(),
            indexes: RefCell::default(),
            pages: RefCell::default(),
            access: Cell::default(),
            problems: RefCell::default(),
            changed: Event::default(),
            starved: RefCell::default(),
            has_news: Signal::default(),
            activity: Cell::default(),
            errors: RefCell::new(RateLimit::new("tiered storage", 10, Duration::from_secs(60))),
        })
    }

    pub(super) fn context(&self) -> &Context<E> {
        &self.context
    }

    pub(super) fn blocks(&self) -> &RefCell<Cache<Slice>> {
        &self.blocks
    }

    pub(super) fn indexes(&self) -> &RefCell<Cache<Rc<Index>>> {
        &self.indexes
    }

    pub(super) fn pages(&self) -> &RefCell<Cache<Rc<Manifest>>> {
        &self.pages
    }

    pub(in crate::shard) fn access(&self) -> Access {
        self.access.get()
    }

    pub(in crate::shard) fn set_access(&self, access: Access) {
        self.access.set(access);
    }

    /// The ID that this cluster writes into manifests, if this broker may change the bucket.
    pub(in crate::shard) fn writer(&self) -> Option<TierId> {
        let root = self.context.image().root_tier().map(|root| root.id);
        root.filter(|id| self.access.get() == Access::Granted(*id))
    }

    pub(in crate::shard) fn set_problem(&self, task: Task, problem: Option<(TierProblem, String)>) {
        self.problems.borrow_mut()[task as usize] = problem;
    }

    pub(in crate::shard) fn problems(&self) -> Vec<(TierProblem, String)> {
        self.problems.borrow().iter().flatten().cloned().collect()
    }

    /// Notified when a download ends, or when memory may have become free.
    pub(super) fn changed(&self) -> &Event {
        &self.changed
    }

    /// Waits until the node's download rate allows `bytes` more.
    pub(super) async fn pace_download(&self, bytes: usize) {
        let context = &self.context;
        let rate =
            || context.image().config().tier().map_or(u64::MAX, |it| it.fetch_bytes_per_second);
        context.pace(Traffic::Downloads, bytes, rate).await;
    }

    /// Divides `bytes` among indexes, pages and blocks. A reader may `pause` between two reads.
    pub(in crate::shard) fn set_budget(&self, bytes: usize, pause: Duration) {
        let pause_ns = u64::try_from(pause.as_nanos()).expect("it is seconds");
        self.indexes.borrow_mut().set_budget(bytes / 8, pause_ns);
        self.pages.borrow_mut().set_budget(bytes / 64, pause_ns);
        self.blocks.borrow_mut().set_budget(bytes - bytes / 8 - bytes / 64, pause_ns);
    }

    /// Has the shard look for partitions that need a task.
    pub(in crate::shard) fn wake(&self) {
        self.has_news.fire();
    }

    pub(in crate::shard) async fn news(&self) {
        self.has_news.wait().await;
        self.has_news.rearm();
    }

    pub(in crate::shard) fn activity(&self) -> TierActivity {
        let cached = self.blocks.borrow().used_bytes()
            + self.indexes.borrow().used_bytes()
            + self.pages.borrow().used_bytes();
        let problems = self.problems.borrow();
        let has = |problem| problems.iter().flatten().any(|it| it.0 == problem);
        TierActivity {
            cached_bytes: cached as u64,
            is_store_failing: has(TierProblem::StoreFailing) || has(TierProblem::StoreUnsafe),
            is_locked_out: has(TierProblem::LockedOut),
            is_backup_stalled: problems.iter().any(Option::is_some),
            ..self.activity.get()
        }
    }

    pub(in crate::shard) fn count(&self, change: impl FnOnce(&mut TierActivity)) {
        let mut activity = self.activity.get();
        change(&mut activity);
        self.activity.set(activity);
    }

    pub(super) fn note_starved(&self, id: TopicPartition) {
        self.starved.borrow_mut().insert(id);
    }

    /// Counts and logs a failure. `doing` says what has failed.
    pub(in crate::shard) fn report(&self, doing: fmt::Arguments<'_>, error: &Error) {
        let is_corrupt = error.kind() == Kind::Corrupt;
        self.count(|it| {
            it.failures += 1;
            it.corrupt_objects += u64::from(is_corrupt);
        });
        let (level, advice) = match is_corrupt || error.kind() == Kind::Invalid {
            true => (Level::Error, "; see \"Faults\" in docs/tiered-storage.md"),
            false => (Level::Warn, ""),
        };
        let now = Duration::from_nanos(self.context.env().monotonic_ns());
        let line = format_args!("cannot {doing}: {error}{advice}");
        self.errors.borrow_mut().log(now, level, line);
    }

    /// Frees the downloads that nobody reads.
    pub(in crate::shard) fn expire_downloads(&self) {
        let now_ns = self.context.env().monotonic_ns();
        self.blocks.borrow_mut().expire(now_ns);
        self.indexes.borrow_mut().expire(now_ns);
        self.pages.borrow_mut().expire(now_ns);
        self.wake_starved();
    }

    pub(super) fn wake_starved(&self) {
        self.changed.notify();
        self.starved.take().into_iter().for_each(|id| self.wake_readers(id));
    }

    pub(super) fn wake_readers(&self, id: TopicPartition) {
        self.readers.upgrade().inspect(|readers| readers.wake(id));
    }
}
