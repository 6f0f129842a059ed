//! Retries partitions that could not be opened, for example because of a full disk, a missing
//! permission, the file descriptor limit or a corrupt `partition.metadata`.
//!
//! Requests for such a partition get a storage error instead of an unknown partition. Retries run
//! with exponential backoff, between images, until the partition opens or is deleted. A device
//! error is never retried ([`Error::is_final`]): data that a failed fsync lost may look durable the
//! next time.

use std::rc::Rc;

use super::repair::{Opener, Repairer};
use crate::{
    error::{Error, Kind, Result},
    io::{Env, link::LocalFuture, race},
    limits::REOPEN_ROUND,
    meta::Topic,
    shard::{Shard, lifecycle::images::Work, partition::events::FaultKind},
    types::TopicPartition,
};

impl<E: Env> Opener for Shard<E> {
    fn open_repaired<'a>(
        &'a self,
        topic: &'a Topic,
        id: TopicPartition,
        at: Result<usize>,
    ) -> LocalFuture<'a, ()> {
        Box::pin(async move {
            if let Err(error) = self.open_in_or_note(topic, id, at).await {
                self.report_unopened(&error);
            }
        })
    }
}

impl<E: Env> Shard<E> {
    /// The shard does not store the repairer, because its opener refers back to the shard.
    pub(super) fn repairer(&self) -> Repairer<E> {
        let inner = &self.inner;
        Repairer::new(
            inner.context.clone(),
            inner.partitions.clone(),
            inner.unopened.clone(),
            inner.directories.clone(),
            inner.replicator.get().map(|it| it.repairs().clone()),
            Rc::new(self.clone()),
        )
    }

    /// Opens a partition, or notes that it could not be opened.
    pub(in crate::shard) async fn open_or_note(
        &self,
        topic: &Topic,
        partition: TopicPartition,
    ) -> Result<()> {
        self.inner.partitions.halt_if_closed().await;
        // Recovery does not read sealed segments, so a log that was found corrupt may well open.
        self.repairer().set_unopened_aside(partition).await;
        let name = format!("{}-{}", topic.name, partition.partition.0);
        let directory = self.inner.directories.locate(&name, partition, self.faults()).await;
        self.open_in_or_note(topic, partition, directory).await
    }

    /// The same for one that has been looked for: `directory` is its log directory, or why it has
    /// none.
    pub(in crate::shard) async fn open_in_or_note(
        &self,
        topic: &Topic,
        partition: TopicPartition,
        directory: Result<usize>,
    ) -> Result<()> {
        let opened = match directory {
            Ok(at) => self.open(topic, partition, at).await,
            Err(error) => Err(error),
        };
        match &opened {
            Ok(()) => self.inner.unopened.forget(partition),
            Err(error) => {
                self.faults().inspect(|faults| faults.raise(partition, FaultKind::Offline));
                let noted_before = self.inner.unopened.note(partition, error);
                if error.kind() == Kind::Corrupt && !noted_before {
                    let name = format!("{}-{}", topic.name, partition.partition.0);
                    crate::notice!(error: "millrace: partition {name} is offline: {error}");
                    let mut recovered = self.inner.recovered.get();
                    recovered.damaged_partitions += 1;
                    self.inner.recovered.set(recovered);
                }
            }
        }
        opened
    }

    /// Tells the operator, once for all partitions of an image.
    pub(in crate::shard) fn report_unopened(&self, error: &Error) {
        let count = self.inner.unopened.count();
        let next =
            if error.is_final() { "fix the cause and restart the broker" } else { "retrying" };
        crate::notice!(error: "millrace: cannot open a partition: {error}; {count} partition(s) of \
                               this shard are offline; {next}");
    }

    /// Has the partitions that could not be opened, or deleted, tried again after a pause.
    pub(in crate::shard) fn reopen_later(&self) {
        let unopened = &self.inner.unopened;
        if !unopened.has_retries() && self.inner.leftovers.has_nothing_to_delete() {
            return;
        }
        let Some(pause) = unopened.schedule_round() else { return };
        let shard = self.clone();
        self.env().spawn_background(async move {
            if race(shard.stopped(), shard.env().sleep(pause)).await.is_none() {
                shard.queue_work(Work::Reopen);
            }
        });
    }

    /// Runs one round of retries: first the deletions, and then each offline partition once, up to
    /// the limit of a round.
    pub(in crate::shard) async fn reopen(&self) {
        let unopened = &self.inner.unopened;
        unopened.begin_round();
        let given_up =
            self.inner.leftovers.give_up_again().await + self.inner.leftovers.clear_again().await;
        let image = self.image();
        let (mut opened, mut failed) = (0, Vec::new());
        for _ in 0..REOPEN_ROUND {
            let Some(partition) = unopened.next() else { break };
            let Some(topic) = image.topic_by_id(partition.topic) else { continue };
            match self.open_or_note(topic, partition).await {
                Ok(()) => opened += 1,
                Err(error) if error.is_final() => self.report_unopened(&error),
                Err(_) => failed.push(partition),
            }
        }
        unopened.retry_later(failed);
        unopened.adjust_backoff(opened + given_up);
        if opened > 0 && unopened.count() == 0 {
            crate::notice!(
                info: "millrace: all offline partitions of this shard are online again"
            );
        }
    }
}
