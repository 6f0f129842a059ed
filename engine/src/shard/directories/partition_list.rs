//! The file `millrace.partitions`, in which a node lists the partitions whose directories it has
//! created. The metadata cannot tell a lost directory from one that a crash or a full disk
//! prevented.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    io,
    rc::Rc,
};

use crate::{
    crc::crc32c,
    error::{Error, Kind, Result},
    io::{Disk, Env},
    limits::{LISTED_AT_A_TIME, SMALL_FILE_CAP_BYTES},
    log::partition_list::{Contents, FILE_NAME},
    meta::Image,
    shard::{context::Context, partition::offline::OfflinePartitions},
    types::{PartitionIndex, TopicId, TopicPartition},
};

fn forgotten_directories(image: &Image) -> Option<u32> {
    Some(crc32c(image.config().forgotten_directories.join(",").as_bytes()))
}

fn registered_run(image: &Image) -> u64 {
    image.broker(image.node_id()).map_or(0, |broker| broker.run)
}

/// One shard's view of the file.
pub(in crate::shard) struct PartitionList<E: Env> {
    context: Rc<Context<E>>,
    offline: OfflinePartitions,
    stored: RefCell<Contents>,
    /// The run in this broker's registration when the shard started.
    previous_run: Cell<u64>,
}

impl<E: Env> PartitionList<E> {
    pub(super) fn new(context: Rc<Context<E>>, offline: OfflinePartitions) -> Self {
        Self { context, offline, stored: RefCell::default(), previous_run: Cell::new(0) }
    }

    /// Reads the list. Shard 0 keeps all of it, and the others keep their own partitions.
    pub(in crate::shard) async fn read(&self, is_own: impl Fn(TopicPartition) -> bool) {
        let (directory, image) = (&self.context.directories()[0], self.context.image().clone());
        self.previous_run.set(registered_run(&image));
        let path = directory.path.join(FILE_NAME);
        let list = match directory.disk.read_file(&path, SMALL_FILE_CAP_BYTES).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return,
            read => read.ok().and_then(|bytes| Contents::decode(&bytes)),
        };
        let Some(mut list) = list else {
            return crate::notice!(
                "millrace: {} is corrupt or unreadable, so this startup cannot tell whether a \
                 missing partition directory has ever existed",
                path.display()
            );
        };
        list.partitions.retain(|id| self.context.id().0 == 0 || is_own(*id));
        let has_forgotten = !image.config().forgotten_directories.is_empty();
        if !has_forgotten || list.forgotten == forgotten_directories(&image) {
            self.stored.replace(list);
        }
    }

    /// Stores the partitions of `image`, which all shards have applied. Returns whether the file
    /// lists all of them now.
    pub(in crate::shard) async fn store(&self, image: &Image) -> bool {
        assert_eq!(self.context.id().0, 0, "one shard writes the file");
        let all = image.topics().flat_map(|topic| {
            let indexes = (0..)
                .zip(&topic.partitions)
                .filter(|(_, state)| {
                    !image.is_replicated() || state.replicas.contains(&image.node_id())
                })
                .map(|it| PartitionIndex(it.0));
            indexes.map(|partition| TopicPartition { topic: topic.id, partition })
        });
        let stored = &self.stored;
        let (mut partitions, mut is_complete) = (BTreeSet::new(), true);
        let mut have_log_files = true;
        for (id, count) in all.zip(1_usize..) {
            if !self.offline.contains(id) {
                partitions.insert(id);
            } else if stored.borrow().partitions.contains(&id) {
                partitions.insert(id);
                have_log_files &= stored.borrow().have_log_files;
            } else {
                is_complete = false;
            }
            if count.is_multiple_of(LISTED_AT_A_TIME) {
                self.context.env().yield_now().await;
            }
        }
        // The metadata shows this run only once the broker is unfenced.
        let run =
            registered_run(image).max(crate::limits::next_run_number(self.previous_run.get()));
        let list =
            Contents { forgotten: forgotten_directories(image), run, partitions, have_log_files };
        if list != *stored.borrow() {
            let directory = &self.context.directories()[0];
            let path = directory.path.join(FILE_NAME);
            if directory.disk.write_file(&path, &list.encode()).await.is_err() {
                return false;
            }
            stored.replace(list);
        }
        is_complete
    }

    /// Whether a partition of `topic` is listed.
    pub(super) fn has_topic(&self, topic: TopicId) -> bool {
        let first = TopicPartition { topic, partition: PartitionIndex(0) };
        self.stored.borrow().partitions.range(first..).next().is_some_and(|it| it.topic == topic)
    }

    /// Whether the previous run has left a list, and it lacks this partition.
    pub(in crate::shard) fn is_unlisted(&self, id: TopicPartition) -> bool {
        let list = self.stored.borrow();
        list.forgotten.is_some()
            && list.run >= self.previous_run.get()
            && !list.partitions.contains(&id)
    }

    /// Refuses to create the directory of a single node's partition that has had one.
    pub(super) fn refuse_listed(&self, name: &str, id: TopicPartition) -> Result<()> {
        let is_listed = self.stored.borrow().partitions.contains(&id);
        if self.context.image().is_replicated() || !is_listed || self.may_start_empty(name, id) {
            return Ok(());
        }
        Err(Error::until_restart(format!(
            "the directory of partition {name} is missing from log.dirs; put it back, or set \
             millrace.forgotten.files={name} to recreate it empty (its records are lost)"
        )))
    }

    /// Refuses a partition without a segment or `durable-end` if it has had one.
    pub(super) fn refuse_emptied(&self, name: &str, id: TopicPartition) -> Result<()> {
        if !self.stored.borrow().has_had_log_file(id) || self.may_start_empty(name, id) {
            return Ok(());
        }
        let text = format!(
            "all segments of partition {name} and its durable-end file are missing; unless another \
             replica has the partition, put them back, or set millrace.forgotten.files={name} to \
             recreate it empty (its records are lost)"
        );
        // A member replaces a corrupt replica. A single node must not open a half-restored one.
        Err(match self.context.image().is_replicated() {
            true => Error::new(Kind::Corrupt, text),
            false => Error::until_restart(text),
        })
    }

    fn may_start_empty(&self, name: &str, id: TopicPartition) -> bool {
        let image = self.context.image().clone();
        // A tiered partition starts again from the bucket.
        if image.config().tier().is_some() && image.tier_of(id.topic).is_some() {
            return true;
        }
        let is_forgotten = image.config().forgets_file(name);
        if is_forgotten {
            crate::notice!(
                "millrace: recreating {name} empty, because of millrace.forgotten.files; remove \
                 that setting before the next startup"
            );
        }
        is_forgotten
    }
}
