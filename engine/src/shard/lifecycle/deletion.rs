//! Deletes the directories of deleted partitions, and retries if disk space or file descriptors ran
//! out.
//!
//! Deletions run in the queue of changes to the partition table. No shard creates a directory for a
//! new topic of the same name before all shards have applied the deletion. A directory that cannot
//! be read or renamed is reported and kept, and the next startup sets it aside as a stray.
//! Leftovers in a log directory that cannot be listed are kept too.

use std::{
    collections::{BTreeSet, HashSet, VecDeque},
    io,
};

use crate::{
    error::Error,
    io::{Disk, Env},
    limits::REOPEN_ROUND,
    log::{delete_directory, inspect::partition_named, is_deleted_name, remove_later, stray_name},
    meta::Topic,
    shard::{
        Shard,
        directories::{identity, interrupted_moves::LeftCopy, strays},
    },
    types::{PartitionIndex, TopicId, TopicPartition},
};

/// A deleted partition whose directories are still to be given up.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::shard) struct Leftover {
    /// Its directory's name.
    name: String,
    topic: TopicId,
}

impl Leftover {
    pub(in crate::shard) fn new(topic: &Topic, partition: TopicPartition) -> Self {
        let name = format!("{}-{}", topic.name, partition.partition.0);
        Self { name, topic: topic.id }
    }
}

/// Those of one shard, each once, in the order in which they are tried.
#[derive(Debug, Default)]
pub(in crate::shard) struct Leftovers {
    queue: VecDeque<Leftover>,
    known: HashSet<Leftover>,
    /// The log directories that could not be listed at startup.
    uncleared: BTreeSet<usize>,
}

impl Leftovers {
    /// Adds a deletion to the end of the queue, unless it is queued already.
    pub(in crate::shard) fn keep(&mut self, leftover: Leftover) {
        if self.known.insert(leftover.clone()) {
            self.queue.push_back(leftover);
        }
    }

    pub(in crate::shard) fn len(&self) -> usize {
        self.queue.len()
    }

    fn next(&mut self) -> Option<Leftover> {
        let next = self.queue.pop_front()?;
        assert!(self.known.remove(&next), "each is known while it waits");
        Some(next)
    }
}

impl<E: Env> Shard<E> {
    /// Removes in the background what an earlier process had renamed for deletion and left, and
    /// sets strays aside. Looked for before the first client, so that no deletion of this process
    /// is met half-way.
    pub(in crate::shard) async fn clear_directories(&self) {
        let mut copies = Vec::new();
        for at in 0..self.log_directories().len() {
            if let Some(names) = self.remove_deleted(at).await {
                copies.extend(LeftCopy::among(at, &names));
                self.clear_unassigned(at, &names).await;
                self.set_strays_aside(at, names).await;
            }
        }
        self.remove_copies(copies).await;
    }

    /// Sets the replicas among `names` aside that were reassigned while this node was down. No
    /// leader has compared them with its own log since, so they may have records that it has lost.
    async fn clear_unassigned(&self, at: usize, names: &[String]) {
        let image = self.image();
        for name in names.iter().filter(|_| image.is_replicated()) {
            let Some((topic, index)) = partition_named(name) else { continue };
            let Some(topic) = image.topic(topic) else { continue };
            let state = topic.partition(PartitionIndex(index));
            if state.is_some_and(|state| !state.replicas.contains(&image.node_id())) {
                let directory = &self.log_directories()[at];
                let found = identity::find(&directory.disk, &directory.path.join(name)).await;
                let found = found.ok().and_then(identity::Found::topic).unwrap_or(topic.id);
                if !image.has_deleted(found) {
                    self.keep_unassigned(at, name, found).await;
                    continue;
                }
                let leftover = Leftover { name: name.clone(), topic: found };
                let errors = self.delete_directories(&leftover, std::slice::from_ref(name)).await;
                errors.iter().for_each(|error| report_failure(name, error));
            }
        }
    }

    async fn keep_unassigned(&self, at: usize, name: &str, topic: TopicId) {
        let directory = &self.log_directories()[at];
        let (path, aside) =
            (directory.path.join(name), directory.path.join(stray_name(name, topic)));
        match strays::rename(&directory.disk, &path, &aside).await {
            Ok(()) => crate::notice!(
                "millrace: {name} is not assigned to this broker and was renamed to {}; see \
                 `millrace log set-aside`",
                aside.display()
            ),
            Err(error) => crate::notice!("millrace: cannot set {name} aside: {error}"),
        }
    }

    /// Looks again where an earlier look was short of something, and for what was renamed alone:
    /// another shard may have made a directory by now for a topic that is no topic here yet. What
    /// this process deletes itself may be removed twice, which does no harm. Returns how many log
    /// directories are done with.
    pub(in crate::shard) async fn clear_again(&self) -> usize {
        let waiting = self.inner.leftovers.borrow().uncleared.clone();
        for at in &waiting {
            self.remove_deleted(*at).await;
        }
        waiting.len() - self.inner.leftovers.borrow().uncleared.len()
    }

    /// Removes in the background what was renamed for deletion in the log directory `at`. Returns
    /// all names that are there, if they can be read.
    async fn remove_deleted(&self, at: usize) -> Option<Vec<String>> {
        let directory = &self.log_directories()[at];
        let names = match directory.disk.list(&directory.path).await {
            Ok(names) => names,
            Err(error) => {
                self.note_uncleared(at, &error);
                return None;
            }
        };
        self.inner.leftovers.borrow_mut().uncleared.remove(&at);
        for name in names.iter().filter(|name| is_deleted_name(name)) {
            remove_later(&directory.volume, directory.path.join(name));
        }
        Some(names)
    }

    fn note_uncleared(&self, at: usize, error: &io::Error) {
        let is_short = Error::is_out_of_resources(error);
        let uncleared = &mut self.inner.leftovers.borrow_mut().uncleared;
        let known = if is_short { !uncleared.insert(at) } else { uncleared.remove(&at) };
        // A shortage was told when it began.
        if !(is_short && known) {
            let next = if is_short { "retrying" } else { "they stay until the next startup" };
            let path = self.log_directories()[at].path.display();
            crate::notice!(
                "millrace: cannot list {path} to remove the files of deleted partitions: {error}; \
                 {next}"
            );
        }
    }

    /// Whether no deletion waits for another try.
    pub(in crate::shard) fn has_nothing_to_delete(&self) -> bool {
        self.inner.leftovers.borrow().len() == 0
            && self.inner.leftovers.borrow().uncleared.is_empty()
    }

    /// Takes a partition that has left this node off the table. Its directories are deleted if the
    /// node has seen the request, and else kept.
    pub(in crate::shard) async fn give_up(&self, topic: &Topic, partition: TopicPartition) {
        self.inner.partitions.halt_if_closed().await;
        let leftover = Leftover::new(topic, partition);
        let image = self.image();
        let is_requested = !image.is_replicated()
            || image.has_deleted(topic.id)
            || (image.has_unassigned(partition) && !self.may_be_last_copy(partition));
        let found = self.inner.partitions.remove(partition);
        if let Some(found) = found {
            self.end_coordinator(partition);
            found.retire();
            if !is_requested {
                found.log().stop().await;
                self.keep_unassigned(found.directory(), &leftover.name, topic.id).await;
            } else if let Err(error) = found.log().delete().await {
                report_failure(&leftover.name, &error);
                self.keep_if_short(&leftover, &error);
            }
        } else if self.inner.unopened.holds(partition) {
            self.inner.unopened.forget(partition);
            if !is_requested {
                return;
            }
            let names = [leftover.name.clone()];
            for error in self.delete_directories(&leftover, &names).await {
                report_failure(&leftover.name, &error);
                self.keep_if_short(&leftover, &error);
            }
        }
    }

    /// Tries again what an earlier try was short of something for, as much as a round may. Returns
    /// how many are done with.
    pub(in crate::shard) async fn give_up_again(&self) -> usize {
        let waiting = self.inner.leftovers.borrow().len();
        for _ in 0..waiting.min(REOPEN_ROUND) {
            let next = self.inner.leftovers.borrow_mut().next();
            self.give_up_leftover(next.expect("so many wait")).await;
        }
        waiting - self.inner.leftovers.borrow().len()
    }

    async fn give_up_leftover(&self, leftover: Leftover) {
        // The name may be that of a new topic's partition by now, which sets the old directory
        // aside, or has done so.
        let claimed = !strays::is_unclaimed(&self.image(), &leftover.name);
        if claimed && self.is_in_the_way(&leftover).await {
            self.inner.leftovers.borrow_mut().keep(leftover.clone());
        }
        let own = (!claimed).then(|| leftover.name.clone());
        let aside = crate::log::stray_name(&leftover.name, leftover.topic);
        let names: Vec<_> = own.into_iter().chain([aside]).collect();
        for error in self.delete_directories(&leftover, &names).await {
            // The same shortage was told when it began.
            if !error.is_resource_exhaustion() {
                report_failure(&leftover.name, &error);
            }
            self.keep_if_short(&leftover, &error);
        }
    }

    /// Whether a directory left over has, or may have, the name of a new topic's partition.
    async fn is_in_the_way(&self, leftover: &Leftover) -> bool {
        for directory in self.log_directories() {
            let found = identity::find(&directory.disk, &directory.path.join(&leftover.name)).await;
            let in_the_way = match found {
                Ok(found) => found.topic() == Some(leftover.topic),
                Err(error) => error.is_resource_exhaustion(),
            };
            if in_the_way {
                return true;
            }
        }
        false
    }

    /// Deletes the directories of a partition that has no log open: what the tries to open it have
    /// left, and what earlier processes stored. Returns what went wrong.
    async fn delete_directories(&self, leftover: &Leftover, names: &[String]) -> Vec<Error> {
        let mut errors = Vec::new();
        for directory in self.log_directories() {
            for name in names {
                let path = directory.path.join(name);
                let found = identity::find(&directory.disk, &path).await;
                let deleted = match found {
                    Ok(found) if found.topic() == Some(leftover.topic) => {
                        let deleted = delete_directory(&directory.volume, &path).await;
                        let about = path.display().to_string();
                        deleted.map_err(|error| Error::from_io(&about, &error))
                    }
                    Ok(_) => Ok(()),
                    Err(error) => Err(error),
                };
                errors.extend(deleted.err());
            }
        }
        errors
    }

    fn keep_if_short(&self, leftover: &Leftover, error: &Error) {
        if error.is_resource_exhaustion() {
            self.inner.leftovers.borrow_mut().keep(leftover.clone());
        }
    }
}

fn report_failure(name: &str, error: &Error) {
    let next = if error.is_resource_exhaustion() { "retrying" } else { "its files stay on disk" };
    crate::notice!("millrace: cannot delete partition {name}: {error}; {next}");
}
