//! The bucket and the limits that the tiering tasks of one shard share.

use std::{fmt, rc::Rc, sync::Arc, time::Duration};

use crate::{
    error::{Error, Kind, Result},
    io::{Env, bucket::Bucket, oneshot},
    limits::{
        TIER_BACKOFF_MAX_INTERVALS, TIER_BLOCK_BYTES, TIER_CHECK_INTERVAL, TIER_PARTS_IN_FLIGHT,
        TIER_REQUESTS_AT_ONCE, TIER_UPLOADS_AT_ONCE,
    },
    meta::{Image, TierChange, writer::Submission},
    shard::{
        context::Context,
        partition::{
            Partition,
            remote::{Remote, shared::Pacer},
            table::Table,
        },
        sync::permits::{Permit, Permits},
    },
    types::{Offset, TierId, TopicPartition},
};

/// What a shard needs for tiered storage.
pub struct Tiering {
    bucket: Rc<dyn Bucket>,
    submit: Box<dyn Fn(Submission)>,
    read_bytes: usize,
    block_bytes: usize,
    interval: Duration,
}

impl Tiering {
    /// `submit` queues a change of the metadata and must not block. The shard's downloads take at
    /// most `read_bytes` of memory.
    #[must_use]
    pub fn new(bucket: Rc<dyn Bucket>, submit: Box<dyn Fn(Submission)>, read_bytes: usize) -> Self {
        let (block_bytes, interval) = (TIER_BLOCK_BYTES, TIER_CHECK_INTERVAL);
        Self { bucket, submit, read_bytes, block_bytes, interval }
    }

    /// Uses smaller blocks and more frequent checks, so that a short simulation has many.
    #[cfg(any(test, feature = "fake-io"))]
    #[must_use]
    pub fn scaled_down(self, block_bytes: usize, interval: Duration) -> Self {
        Self { block_bytes, interval, ..self }
    }
}

/// What tiering asks of replication and of the partitions' life cycle.
pub(in crate::shard) trait Host<E: Env> {
    /// Whether this node must not lead.
    fn is_sick(&self) -> bool;

    /// Goes on with the restart of a follower that has waited for the bucket.
    fn restart_follower(&self, partition: &Partition<E>, start: Offset);

    /// Has the log of a leader that waits for the bucket started again at `start`.
    fn restart_leader(&self, partition: &Partition<E>, start: Offset);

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
    copy_pacer: Pacer,
}

impl<E: Env> Worker<E> {
    pub(super) fn new(
        context: Rc<Context<E>>,
        table: Rc<Table<E>>,
        host: Box<dyn Host<E>>,
        tiering: Tiering,
    ) -> Rc<Self> {
        assert!(tiering.block_bytes > 0 && !tiering.interval.is_zero(), "tasks make progress");
        table.remote().set_budget(tiering.read_bytes);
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
            copy_pacer: Pacer::default(),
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
        self.context.stop().is_fired()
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

    /// Waits until this shard's share of the upload rate allows `bytes` more, and counts them.
    pub(super) async fn pace_upload(&self, bytes: usize) {
        let rate = self.image().config().tier().map_or(u64::MAX, |it| it.copy_bytes_per_second);
        self.copy_pacer.wait(self.env(), bytes, rate / self.context.postbox().shards()).await;
    }

    pub(super) fn count_upload(&self, bytes: u64) {
        self.table.remote().count(|it| it.uploaded_bytes += bytes);
    }

    pub(super) fn report(&self, doing: fmt::Arguments<'_>, error: &Error) {
        self.table.remote().report(doing, error);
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
