//! The bucket and the limits that the tiering tasks of one shard share.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    fmt,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use crate::{
    error::{Error, Kind, Result},
    io::{Env, bucket::Bucket, link::LocalFuture, oneshot, rates::Traffic},
    limits::{
        TIER_BACKOFF_MAX_INTERVALS, TIER_BLOCK_BYTES, TIER_CHECK_INTERVAL, TIER_LATE_PAGING_RANGES,
        TIER_PAGE_RANGES, TIER_PARTS_IN_FLIGHT, TIER_READER_PAUSE_INTERVALS, TIER_REQUESTS_AT_ONCE,
        TIER_UPLOADS_AT_ONCE,
    },
    meta::{Image, TierChange, writer::Submission},
    shard::{
        context::Context,
        partition::{
            Partition,
            remote::{
                Remote,
                shared::{Access, RemoteShared, Task},
            },
            table::Table,
        },
        sync::{
            permits::{Permit, Permits},
            signal::Signal,
        },
    },
    tier::{EndState, Manifest},
    types::{Offset, TierId, TierProblem, TopicPartition},
};

/// What a shard needs for tiered storage.
pub struct Tiering {
    bucket: Rc<dyn Bucket>,
    submit: Box<dyn Fn(Submission)>,
    read_bytes: usize,
    block_bytes: usize,
    interval: Duration,
    page_ranges: usize,
    place: Option<u64>,
    stop: Option<TieringStop>,
}

impl Tiering {
    /// `submit` queues a change of the metadata and must not block. The shard's downloads take at
    /// most `read_bytes` of memory.
    #[must_use]
    pub fn new(bucket: Rc<dyn Bucket>, submit: Box<dyn Fn(Submission)>, read_bytes: usize) -> Self {
        let (block_bytes, interval) = (TIER_BLOCK_BYTES, TIER_CHECK_INTERVAL);
        let (page_ranges, place, stop) = (TIER_PAGE_RANGES, None, None);
        Self { bucket, submit, read_bytes, block_bytes, interval, page_ranges, place, stop }
    }

    /// Names this boot of the host together with the log directory that the broker has locked. A
    /// broker that starts again at the same `place` need not wait to see that it has died.
    #[must_use]
    pub fn at_place(self, place: u64) -> Self {
        Self { place: Some(place), ..self }
    }

    /// Keeps the tasks running after the shard was told to stop, until [`TieringStop::end`].
    #[must_use]
    pub fn stopped_by(self, stop: TieringStop) -> Self {
        Self { stop: Some(stop), ..self }
    }

    /// Uses smaller pages, so that a short simulation has some.
    #[cfg(any(test, feature = "fake-io"))]
    #[must_use]
    pub fn with_page_ranges(self, page_ranges: usize) -> Self {
        Self { page_ranges, ..self }
    }

    /// Uses smaller blocks and more frequent checks, so that a short simulation has many.
    #[cfg(any(test, feature = "fake-io"))]
    #[must_use]
    pub fn scaled_down(self, block_bytes: usize, interval: Duration) -> Self {
        Self { block_bytes, interval, ..self }
    }
}

/// The steps of a clean shutdown of one shard's tiering. Each completes within seconds.
#[derive(Clone, Default)]
pub struct TieringStop(Rc<Steps>);

#[derive(Default)]
pub(super) struct Steps {
    /// Fires for each request, and is rearmed when the request has been served.
    pub(super) requested: Signal,
    pub(super) served: Signal,
    pub(super) is_last: Cell<bool>,
}

impl TieringStop {
    /// Uploads the records that wait for `millrace.tier.upload.ms`.
    pub async fn upload_rest(&self) {
        if !self.0.is_last.get() {
            self.request().await;
        }
    }

    async fn request(&self) {
        self.0.served.rearm();
        self.0.requested.fire();
        self.0.served.wait().await;
    }

    /// Notes the shutdown in the bucket, and ends the tasks.
    pub async fn end(&self) {
        self.0.is_last.set(true);
        self.request().await;
    }
}

/// How far a shard's tiering is on its way to a stop.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Running,
    /// The active segments are uploaded at once.
    Hurrying,
    /// The broker is noting its shutdown in the bucket.
    Leaving,
    Ended,
}

/// What tiering asks of replication and of the partitions' life cycle.
pub(in crate::shard) trait Host<E: Env> {
    /// Whether this node must not lead.
    fn is_sick(&self) -> bool;

    /// Tells every shard whether this broker may change the bucket.
    fn announce(&self, access: Access);

    /// Goes on with the restart of a follower that has waited for the bucket.
    fn restart_follower(&self, partition: &Partition<E>, start: Offset);

    /// Has the log of a leader that waits for the bucket started again at `start`.
    fn restart_leader(&self, partition: &Partition<E>, start: Offset);

    /// Makes the share groups of a single node forget the offsets beyond a log that will now serve.
    fn forget_lost_offsets(&self, partition: &Partition<E>) -> LocalFuture<'_, ()>;

    /// Lets a leader serve whose log agrees with the bucket.
    fn serve(&self, partition: &Rc<Partition<E>>);
}

pub(super) struct Worker<E: Env> {
    context: Rc<Context<E>>,
    table: Rc<Table<E>>,
    host: Box<dyn Host<E>>,
    tiering: Tiering,
    claims: Rc<Permits>,
    uploads: Rc<Permits>,
    parts: Rc<Permits>,
    place: u64,
    phase: Cell<Phase>,
    /// What a log was started from without a claim, until it serves. The bucket may move on faster
    /// than a log can be started again.
    pinned: RefCell<BTreeMap<TopicPartition, (Rc<Manifest>, EndState)>>,
}

impl<E: Env> Worker<E> {
    pub(super) fn new(
        context: Rc<Context<E>>,
        table: Rc<Table<E>>,
        host: Box<dyn Host<E>>,
        tiering: Tiering,
    ) -> Rc<Self> {
        assert!(tiering.block_bytes > 0 && !tiering.interval.is_zero(), "tasks make progress");
        table
            .remote()
            .set_budget(tiering.read_bytes, tiering.interval * TIER_READER_PAUSE_INTERVALS);
        assert!(tiering.page_ranges > 0, "a page has a range");
        let place = tiering.place.unwrap_or_else(|| context.env().next_u64());
        let [claims, uploads, parts] =
            [TIER_REQUESTS_AT_ONCE, TIER_UPLOADS_AT_ONCE, TIER_PARTS_IN_FLIGHT].map(Permits::new);
        Rc::new(Self {
            context,
            table,
            host,
            tiering,
            claims,
            uploads,
            parts,
            place,
            phase: Cell::new(Phase::Running),
            pinned: RefCell::default(),
        })
    }

    pub(super) fn context(&self) -> &Context<E> {
        &self.context
    }

    pub(super) fn table(&self) -> &Table<E> {
        &self.table
    }

    pub(super) fn host(&self) -> &dyn Host<E> {
        &*self.host
    }

    pub(super) fn env(&self) -> &E {
        self.context.env()
    }

    pub(super) fn image(&self) -> Arc<Image> {
        self.context.image().clone()
    }

    pub(super) fn is_stopping(&self) -> bool {
        match self.tiering.stop {
            Some(_) => self.phase() == Phase::Ended,
            None => self.context.stop().is_fired(),
        }
    }

    pub(super) fn steps(&self) -> Option<&Steps> {
        self.tiering.stop.as_ref().map(|stop| &*stop.0)
    }

    pub(super) fn phase(&self) -> Phase {
        self.phase.get()
    }

    pub(super) fn set_phase(&self, phase: Phase) {
        assert!(self.phase.replace(phase) != Phase::Ended, "tasks that have ended stay so");
    }

    pub(super) fn place(&self) -> u64 {
        self.place
    }

    pub(super) fn shared(&self) -> &RemoteShared<E> {
        self.table.remote()
    }

    pub(super) fn is_read_only(&self) -> bool {
        self.image().config().tier().is_some_and(|it| it.is_read_only)
    }

    pub(super) fn take_pinned(&self, id: TopicPartition) -> Option<(Rc<Manifest>, EndState)> {
        self.pinned.borrow_mut().remove(&id)
    }

    pub(super) fn pin(&self, id: TopicPartition, start: (Rc<Manifest>, EndState)) {
        self.pinned.borrow_mut().insert(id, start);
    }

    /// The next page of `manifest`, if one is due and every node can read it.
    pub(super) fn due_page(&self, manifest: &Manifest) -> Option<Manifest> {
        let image = self.image();
        let is_late =
            manifest.ranges().len() >= TIER_LATE_PAGING_RANGES || manifest.first_page().is_some();
        let is_allowed = image.supports_tier_pages() || (is_late && !image.is_replicated());
        manifest.due_page(self.tiering.page_ranges).filter(|_| is_allowed)
    }

    pub(super) fn name_of(&self, id: TopicPartition) -> String {
        self.context.name_of(id)
    }

    pub(super) fn bucket(&self) -> &Rc<dyn Bucket> {
        &self.tiering.bucket
    }

    pub(super) fn block_bytes(&self) -> usize {
        self.tiering.block_bytes
    }

    pub(super) fn interval(&self) -> Duration {
        self.tiering.interval
    }

    /// The pause after so many failures in a row. The first retry follows almost at once.
    pub(super) fn backoff(&self, failures: u32) -> Duration {
        let longest = self.interval() * TIER_BACKOFF_MAX_INTERVALS;
        (self.interval() / 8).saturating_mul(1 << failures.min(16)).min(longest)
    }

    /// The ID that this cluster writes into manifests.
    pub(super) fn owner(&self) -> Result<TierId> {
        let root = self.image().root_tier().map(|root| root.id);
        root.ok_or_else(|| Error::new(Kind::Retry, "the cluster has no metadata backup yet"))
    }

    /// The partition that a task of `remote` works for, unless that task is to end.
    pub(super) fn partition(
        &self,
        id: TopicPartition,
        remote: &Rc<Remote>,
    ) -> Option<Rc<Partition<E>>> {
        self.table.find(id).filter(|it| it.tier().has_remote(remote) && !self.is_stopping())
    }

    pub(super) async fn claim_permit(&self) -> Permit {
        self.claims.acquire().await
    }

    pub(super) async fn upload_permit(&self) -> Permit {
        self.uploads.acquire().await
    }

    /// The right to hold one part in memory.
    pub(super) async fn part_permit(&self) -> Permit {
        self.parts.acquire().await
    }

    /// Waits until the node's upload rate allows `bytes` more, and counts them.
    pub(super) async fn pace_upload(&self, bytes: usize) {
        let rate = || self.image().config().tier().map_or(u64::MAX, |it| it.copy_bytes_per_second);
        self.context.pace(Traffic::Uploads, bytes, rate).await;
    }

    pub(super) fn count_upload(&self, bytes: u64) {
        self.table.remote().count(|it| it.uploaded_bytes += bytes);
    }

    pub(super) fn report(&self, doing: fmt::Arguments<'_>, error: &Error) {
        self.table.remote().report(doing, error);
    }

    /// Notes how a `task` of the whole broker has fared. A second failure is a problem.
    pub(super) fn note(&self, task: Task, failures: u32, doing: &str, outcome: &Result<()>) {
        assert_eq!(failures == 0, outcome.is_ok(), "a success resets the count");
        let error = outcome.as_ref().err().filter(|_| failures > 1);
        error.inspect(|error| self.report(format_args!("{doing}"), error));
        let problem = error.map(|it| (TierProblem::BackupStalled, format!("cannot {doing}: {it}")));
        self.shared().set_problem(task, problem);
    }

    /// Completes when `changes` are committed. This shard's image may follow later.
    pub(super) async fn submit(&self, changes: Vec<TierChange>) -> Result<()> {
        let (sender, receiver) = oneshot::channel();
        (self.tiering.submit)(Submission::of_tiers(changes, Box::new(|it| sender.send(it))));
        let refused = |why: String| Error::new(Kind::Retry, why);
        let answer = receiver.await.map_err(|cancelled| refused(cancelled.to_string()))?;
        answer.map(drop).map_err(|refusal| refused(refusal.to_string()))
    }
}
