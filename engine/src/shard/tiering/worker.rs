//! The bucket and the limits that the tiering tasks of one shard share.

use std::{fmt, rc::Rc, time::Duration};

use crate::{
    error::{Error, Kind, Result},
    io::{Env, bucket::Bucket, oneshot},
    limits::{
        TIER_BACKOFF_MAX_INTERVALS, TIER_BLOCK_BYTES, TIER_CHECK_INTERVAL, TIER_PARTS_IN_FLIGHT,
        TIER_REQUESTS_AT_ONCE, TIER_UPLOADS_AT_ONCE,
    },
    meta::{TierChange, writer::Submission},
    shard::{
        Shard,
        partition::{
            Partition,
            remote::{Remote, shared::Pacer},
        },
        sync::permits::{Permit, Permits},
    },
    types::{TierId, TopicPartition},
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

pub(super) struct Worker<E: Env> {
    shard: Shard<E>,
    tiering: Tiering,
    claims: Rc<Permits>,
    uploads: Rc<Permits>,
    parts: Rc<Permits>,
    copy_pacer: Pacer,
}

impl<E: Env> Worker<E> {
    pub(super) fn new(shard: Shard<E>, tiering: Tiering) -> Rc<Self> {
        assert!(tiering.block_bytes > 0 && !tiering.interval.is_zero(), "tasks make progress");
        shard.inner.partitions.remote().set_budget(tiering.read_bytes);
        let [claims, uploads, parts] =
            [TIER_REQUESTS_AT_ONCE, TIER_UPLOADS_AT_ONCE, TIER_PARTS_IN_FLIGHT].map(Permits::new);
        Rc::new(Self { shard, tiering, claims, uploads, parts, copy_pacer: Pacer::default() })
    }

    pub(super) fn shard(&self) -> &Shard<E> {
        &self.shard
    }

    pub(super) fn env(&self) -> &E {
        self.shard.env()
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
        let root = self.shard.image().root_tier().map(|root| root.id);
        root.ok_or_else(|| Error::new(Kind::Retry, "the cluster has no metadata backup yet"))
    }

    /// The partition that a task of `remote` works for, unless that task is to end.
    pub(super) fn partition(
        &self,
        id: TopicPartition,
        remote: &Rc<Remote>,
    ) -> Option<Rc<Partition<E>>> {
        self.shard.find(id).filter(|it| it.has_remote(remote) && !self.shard.is_stopping())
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
        let rate =
            self.shard.image().config().tier().map_or(u64::MAX, |it| it.copy_bytes_per_second);
        self.copy_pacer.wait(self.env(), bytes, rate / u64::from(self.shard.count())).await;
    }

    pub(super) fn count_upload(&self, bytes: u64) {
        self.shard.inner.partitions.remote().count(|it| it.uploaded_bytes += bytes);
    }

    pub(super) fn report(&self, doing: fmt::Arguments<'_>, error: &Error) {
        self.shard.inner.partitions.report_tier_error(doing, error);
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
