//! Applies metadata images: opens, reconfigures and deletes the partitions of this shard.
//!
//! Images are applied one at a time, in order. The shards learn each other's progress, so
//! CreateTopics is answered only after every owner serves the topic. All shards apply the deletions
//! of an image before any applies its creations, because a new topic may reuse the directory name
//! of a deleted one.
//!
//! A cluster member answers from a new image as soon as it arrives, and truncates its followers'
//! logs between two opens or deletions. A large topic therefore delays no fail-over.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
    sync::Arc,
};

use futures_util::future::join_all;

use crate::{
    error::{Kind, Result},
    io::{Env, race},
    limits::{
        CREATED_AT_ONCE, HEARTBEAT_INTERVAL, LOGS_LEAVING_AT_ONCE, OPENED_AT_ONCE,
        OPENING_BUFFER_BYTES, REPLICAS_PER_TURN, SHARED_SYNC_FROM_PARTITIONS,
    },
    log::Log,
    meta::{Image, Topic},
    shard::{
        Shard,
        directories::leftovers::Leftover,
        lifecycle::{
            moving::Move,
            progress::Progress,
            recovered::{Recovered, truncation},
        },
        messaging::frame::Header,
        partition::{Partition, role::Role, settings},
        replication::{TableChanges, role_updates::refresh_role},
        sync::join::Join,
    },
    types::{LeaderEpoch, Offset, ShardId, TopicPartition},
};

/// What changes the partition table; one at a time.
pub(in crate::shard) enum Work<E: Env> {
    /// The metadata changed.
    Image(Arc<Image>),
    /// The files are to follow a change from the first image to the second, which is adopted.
    Files(Arc<Image>, Arc<Image>),
    /// Partitions that could not be opened or deleted are to be tried again.
    Reopen,
    /// Followers are to truncate their logs or to start them again.
    Repair,
    /// A leader that does not serve yet is to start its log again at this offset, if it is still
    /// in this leader epoch.
    Restart(TopicPartition, LeaderEpoch, Offset),
    /// A partition goes on in another log directory, where its copy is nearly complete.
    Switch(Rc<Move<E>>),
}

/// How far each shard has come, and the images that wait.
pub(in crate::shard) struct Applied<E: Env> {
    /// Deletions carried out.
    retired: Progress,
    /// All carried out.
    served: Progress,
    queue: RefCell<VecDeque<Work<E>>>,
    running: Cell<bool>,
}

impl<E: Env> Applied<E> {
    pub(in crate::shard) fn new(id: ShardId, shards: u16) -> Self {
        Self {
            retired: Progress::new(id, shards, |shard, version| Header::Retired { shard, version }),
            served: Progress::new(id, shards, |shard, version| Header::Applied { shard, version }),
            queue: RefCell::default(),
            running: Cell::new(false),
        }
    }
}

impl<E: Env> Shard<E> {
    /// Completes when every shard has applied the image of `version` or a newer one.
    pub async fn applied_everywhere(&self, version: u64) {
        self.inner.applied.served.everywhere(version).await;
    }

    pub(in crate::shard) fn other_retired(&self, shard: ShardId, version: u64) {
        self.inner.applied.retired.receive(self.postbox(), shard, version);
    }

    pub(in crate::shard) fn other_applied(&self, shard: ShardId, version: u64) {
        self.inner.applied.served.receive(self.postbox(), shard, version);
    }

    /// Takes a new image. The roles of the open replicas follow it at once.
    pub(crate) fn receive_image(&self, image: Arc<Image>) {
        let image = crate::shard::context::own_copy(&image);
        self.follow_image(&image);
        self.queue_image(image);
    }

    pub(in crate::shard) fn queue_image(&self, image: Arc<Image>) {
        if self.inner.replicator.get().is_none() {
            return self.queue_work(Work::Image(image));
        }
        let before = self.adopt(&image);
        // Only the newest of the images that wait matters, so a hung disk lets none pile up.
        if let Some(Work::Files(_, after)) = self.inner.applied.queue.borrow_mut().back_mut() {
            assert!(Arc::ptr_eq(after, &before), "the last change ends at the adopted image");
            return *after = image;
        }
        self.queue_work(Work::Files(before, image));
    }

    pub(in crate::shard) fn queue_work(&self, work: Work<E>) {
        self.inner.applied.queue.borrow_mut().push_back(work);
        if self.inner.applied.running.replace(true) {
            return;
        }
        let shard = self.clone();
        self.env().spawn(async move { shard.apply_queued().await });
    }

    async fn apply_queued(&self) {
        loop {
            self.inner.partitions.halt_if_closed().await;
            let next = self.inner.applied.queue.borrow_mut().pop_front();
            match next {
                None => break,
                Some(Work::Reopen) => self.reopen().await,
                Some(Work::Repair) => self.repairer().repair_all().await,
                Some(Work::Restart(id, epoch, start)) => {
                    Box::pin(self.repairer().restart_leader(id, epoch, start)).await;
                }
                Some(Work::Switch(moving)) => self.switch(&moving).await,
                Some(Work::Image(image)) => {
                    if let Err(error) = self.apply(image).await {
                        self.report_unopened(&error);
                    }
                }
                Some(Work::Files(before, image)) => {
                    if let Err(error) = self.apply_to_files(&before, &image).await {
                        self.report_unopened(&error);
                    }
                }
            }
            self.reopen_later();
        }
        self.inner.applied.running.set(false);
    }

    /// Brings the partition table in line with `image`. The first partition that could not be
    /// opened is the error, unless it is damaged; all are noted, and the others are served.
    pub(in crate::shard) async fn apply(&self, image: Arc<Image>) -> Result<()> {
        self.apply_to_files(&self.adopt(&image), &image).await
    }

    /// Makes `image` the one that requests and coordinators see. Returns the one before.
    fn adopt(&self, image: &Arc<Image>) -> Arc<Image> {
        let before = self.inner.context.replace_image(image.clone());
        invalidate_watchers(self, &before, image);
        self.inner.groups.see(image);
        self.forget_usage(image);
        self.tell_groups_of_topics(&before, image);
        // Whatever a coordinator decides from now on, it has heard of all of them.
        self.forget_committed(&deleted_topics(&before, image));
        self.start_coordinators();
        before
    }

    async fn apply_to_files(&self, before: &Image, image: &Image) -> Result<()> {
        assert!(image.version() <= self.image().version(), "the files follow an adopted image");
        assert!(image.version() >= self.applied_version(), "the files never go back");
        for topic in &deleted_topics(before, image) {
            self.retire(topic).await;
        }
        let version = image.version();
        self.inner.applied.retired.reach(self.postbox(), version);
        // Logs obey this setting of the broker, whose change leaves their topic as it is.
        let of_broker = |image: &Image| image.config().producer_id_expiration_ms;
        let all = before.version() == image.version() || of_broker(before) != of_broker(image);
        let changed: Vec<_> = if all {
            image.topics().collect()
        } else {
            image.topics_changed_from(before).collect()
        };
        if !changed.is_empty() {
            self.wait_for_retirement().await;
        }
        let (mut unopened, mut visited) = (VecDeque::new(), 0);
        for topic in changed {
            let partitions = self.reconfigure(topic, &mut visited).await;
            unopened.extend(partitions.into_iter().map(|partition| (topic.clone(), partition)));
        }
        let outcome = self.open_together(unopened).await;
        self.admit_waiting_followers();
        self.inner.applied.served.reach(self.postbox(), version);
        outcome
    }

    fn hosts(&self, topic: &Topic, partition: TopicPartition) -> bool {
        let own = self.inner.context.image().node_id();
        let state =
            topic.partition(partition.partition).filter(|_| self.inner.replicator.get().is_some());
        state.is_none_or(|state| state.replicas.contains(&own))
    }

    async fn retire(&self, topic: &Topic) {
        let next_producer_id = self.image().next_producer_id();
        self.inner.partitions.deleted_topics().note(topic.name.clone(), next_producer_id);
        for some in Vec::from_iter(self.owned(topic)).chunks(LOGS_LEAVING_AT_ONCE) {
            let logs = some.iter().filter_map(|id| self.find(*id)).map(|it| it.log());
            join_all(logs.map(|log| async move { log.leave_journals().await })).await;
            for partition in some {
                self.give_up(topic, *partition).await;
                self.repairer().repair_all().await;
            }
        }
    }

    /// Takes a partition that has left this node off the table. Its directories are deleted if the
    /// node has seen the request, and else kept.
    async fn give_up(&self, topic: &Topic, partition: TopicPartition) {
        self.inner.partitions.halt_if_closed().await;
        self.inner.context.disk_use().remove(partition);
        let (leftovers, leftover) = (&self.inner.leftovers, Leftover::new(topic, partition));
        let (image, replicator) = (self.image(), self.inner.replicator.get());
        let is_requested = !image.is_replicated()
            || image.has_deleted(topic.id)
            || (image.has_unassigned(partition)
                && !replicator.is_some_and(|it| it.refusals().may_be_last_copy(partition)));
        if let Some(found) = self.inner.partitions.remove(partition) {
            self.end_coordinator(partition);
            found.retire();
            if is_requested {
                return leftovers.delete_open(&leftover, &found.log()).await;
            }
            found.log().stop().await;
            leftovers.keep_unassigned(found.directory(), &leftover).await;
        } else if self.inner.unopened.holds(partition) {
            self.inner.unopened.forget(partition);
            if is_requested {
                leftovers.delete_unopened(&leftover).await;
            }
        }
    }

    /// Opens partitions, several at a time. Each touches only the directories of its own name.
    async fn open_together(
        &self,
        partitions: VecDeque<(Arc<Topic>, TopicPartition)>,
    ) -> Result<()> {
        let most = if self.is_starting() { OPENED_AT_ONCE } else { CREATED_AT_ONCE };
        let buffers = self.pool().budget_bytes() / OPENING_BUFFER_BYTES;
        let tasks = buffers.clamp(1, most).min(partitions.len());
        let share_syncs = |is_shared| {
            self.log_directories().iter().for_each(|it| it.volume.share_recovery_syncs(is_shared));
        };
        share_syncs(self.is_starting() && partitions.len() >= SHARED_SYNC_FROM_PARTITIONS);
        let (left, join) = (Rc::new(RefCell::new(partitions)), Join::new(tasks));
        for index in 0..tasks {
            let (shard, left, slot) = (self.clone(), left.clone(), join.slot(index));
            self.env().spawn(async move {
                let mut outcome = Ok(());
                let next = || left.borrow_mut().pop_front();
                while let Some((topic, partition)) = next() {
                    assert!(shard.find(partition).is_none(), "an open log is not recovered");
                    let opened = shard.open_or_note(&topic, partition).await;
                    outcome = outcome.and(tolerate_corruption(opened));
                    if !shard.is_starting() {
                        shard.repairer().repair_all().await;
                    }
                }
                slot.fulfil(outcome);
            });
        }
        let outcomes = join.wait().await;
        share_syncs(false);
        outcomes.into_iter().flatten().collect()
    }

    /// Passes the settings in force to the topic's open partitions, and gives up those that have
    /// left this node. Returns those that are to be opened. It counts the `visited` partitions, to
    /// let other tasks run in between.
    async fn reconfigure(&self, topic: &Topic, visited: &mut usize) -> Vec<TopicPartition> {
        let mut unopened = Vec::new();
        let owned: Vec<_> = self.owned(topic).collect();
        for partition in owned {
            *visited += 1;
            if visited.is_multiple_of(REPLICAS_PER_TURN) {
                self.env().yield_now().await;
                self.inner.partitions.halt_if_closed().await;
            }
            if !self.hosts(topic, partition) {
                if !self.is_starting() {
                    self.give_up(topic, partition).await;
                    self.repairer().repair_all().await;
                }
                continue;
            }
            if let Some(found) = self.find(partition) {
                found.mark_changed();
                refresh_role(self, &found);
                if let Some(state) = topic.partition(partition.partition) {
                    found.raise_epoch_if_alone(state.leader_epoch);
                }
                if let Err(error) =
                    found.log().set_settings(settings::in_force(&self.inner.context, topic))
                {
                    crate::notice!(
                        "millrace: cannot apply the new settings to partition {}-{}, which keeps \
                         its previous ones: {error}",
                        topic.name,
                        partition.partition.0
                    );
                }
                continue;
            }
            if !self.inner.unopened.is_given_up(partition) {
                unopened.push(partition);
            }
        }
        unopened
    }

    /// Opens a partition's log in the log directory `at`, and serves it from then on.
    pub(in crate::shard) async fn open(
        &self,
        topic: &Topic,
        partition: TopicPartition,
        at: usize,
    ) -> Result<()> {
        let name = format!("{}-{}", topic.name, partition.partition.0);
        assert_eq!(self.owner(partition), self.id(), "only its owner opens a partition");
        self.inner.partitions.halt_if_closed().await;
        let log = self.open_log(topic, &name, at).await?;
        let (start, end) = (log.offsets().log_start(), log.offsets().log_end());
        // An empty tiered log gets its end from the bucket.
        let has_its_end = !log.may_have_lost_its_end()
            && (start < end || self.image().ready_tier(partition).is_none());
        if has_its_end && self.inner.unopened.holds(partition) && !self.is_starting() {
            self.forget_share_offsets_from(partition, end).await;
        }
        self.inner.partitions.halt_if_closed().await;
        if end == Offset(0) && !self.is_starting() {
            log.prepare_first_file();
        }
        let index = usize::try_from(partition.partition.0).unwrap_or(usize::MAX);
        let epoch = topic.partitions.get(index).map(|state| state.leader_epoch).unwrap_or_default();
        let role = if self.inner.replicator.get().is_some() { Role::Idle } else { Role::Alone };
        let (table, events) = (self.inner.partitions.clone(), Box::new(self.clone()));
        let opened = Partition::new(partition, log, epoch, at, role, table, events);
        self.inner.partitions.insert(opened.clone());
        match opened.is_replicated() {
            true => self.replica_opened(&opened),
            false if opened.tier().gate().hold_if_behind_bucket() => {}
            false => self.begin_coordinator(topic, partition),
        }
        Ok(())
    }

    /// Opens the log of one of the topic's partitions, whose directory is `name` in the log
    /// directory `at`.
    pub(in crate::shard) async fn open_log(
        &self,
        topic: &Topic,
        name: &str,
        at: usize,
    ) -> Result<Log<E>> {
        let directory = &self.log_directories()[at];
        let (log, report) = Log::open(
            self.env().clone(),
            directory.volume.clone(),
            self.pool().clone(),
            directory.path.join(name),
            settings::in_force(&self.inner.context, topic),
        )
        .await?;
        let mut recovered = self.inner.recovered.get();
        recovered += Recovered::of(&report);
        self.inner.recovered.set(recovered);
        if report.cut_bytes > 0 {
            let line = truncation(name, log.offsets().log_end(), report.cut_bytes);
            crate::notice!("millrace: {line}");
        }
        for line in &report.damage {
            crate::notice!(error: "millrace: {name} is corrupt and refuses writes: {line}");
        }
        Ok(log)
    }

    /// Whether the first image is still being applied.
    fn is_starting(&self) -> bool {
        self.inner.applied.served.own() == 0
    }

    /// Completes when all shards have carried out the deletions of the image being applied, and all
    /// of the images before it. The owner of a deleted topic's directory finds it by its name: were
    /// a new topic's in that place by then, it would go instead.
    async fn wait_for_retirement(&self) {
        let applied = &self.inner.applied;
        // At startup no log is open that could be deleted, and no shard reads its mailbox yet.
        if self.is_starting() {
            return;
        }
        let retired = || applied.retired.everywhere(applied.retired.own());
        while race(retired(), self.env().sleep(HEARTBEAT_INTERVAL)).await.is_none() {
            self.repairer().repair_all().await;
        }
    }
}

impl<E: Env> TableChanges for Shard<E> {
    fn queue_repairs(&self) {
        self.queue_work(Work::Repair);
    }

    fn queue_reopening(&self) {
        self.queue_work(Work::Reopen);
    }

    fn applied_version(&self) -> u64 {
        self.inner.applied.served.own()
    }
}

fn deleted_topics(before: &Image, image: &Image) -> Vec<Arc<Topic>> {
    let unmatched = before.topic_changes_from(image).filter(|it| it.1.is_none()).map(|it| it.0);
    unmatched.filter(|topic| image.topic_by_id(topic.id).is_none()).cloned().collect()
}

/// Has consumers look again at each partition whose fetch response may depend on the change. After
/// a wide change, other tasks run in between.
fn invalidate_watchers<E: Env>(shard: &Shard<E>, before: &Image, image: &Image) {
    let table = shard.inner.partitions.clone();
    let ids: Vec<_> = if image.has_same_cluster_state(before) {
        let changed = before.topics_changed_from(image).chain(image.tiers_changed_from(before));
        changed.flat_map(|topic| shard.owned(topic)).collect()
    } else {
        table.ids()
    };
    let (first, rest) = ids.split_at(ids.len().min(REPLICAS_PER_TURN));
    first.iter().filter_map(|id| table.find(*id)).for_each(|it| it.invalidate_watchers());
    if !rest.is_empty() {
        let rest = rest.to_vec();
        shard.env().spawn(async move { table.visit(&rest, Partition::invalidate_watchers).await });
    }
}

/// Damage is reported, and no fault of the disk: the other partitions are served.
fn tolerate_corruption(opened: Result<()>) -> Result<()> {
    opened.or_else(|error| if error.kind() == Kind::Corrupt { Ok(()) } else { Err(error) })
}
