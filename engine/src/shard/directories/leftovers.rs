//! Deletes the directories of deleted partitions, and retries if disk space or file descriptors ran
//! out.
//!
//! Deletions run in the queue of changes to the partition table. No shard creates a directory for a
//! new topic of the same name before all shards have applied the deletion. A directory that cannot
//! be read or renamed is reported and kept, and the next startup sets it aside as a stray.
//! Leftovers in a log directory that cannot be listed are kept too.

use std::{
    cell::RefCell,
    collections::{BTreeSet, HashSet, VecDeque},
    io,
    rc::Rc,
};

use super::{Directories, identity, interrupted_moves::LeftCopy, strays};
use crate::{
    error::Error,
    io::{Disk, Env},
    limits::REOPEN_ROUND,
    log::{
        Log, delete_directory, inspect::partition_named, is_deleted_name, remove_later, stray_name,
    },
    meta::Topic,
    shard::context::Context,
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

/// The deletions that wait for another attempt, in order and without duplicates.
#[derive(Debug, Default)]
pub(in crate::shard) struct Retries {
    queue: VecDeque<Leftover>,
    known: HashSet<Leftover>,
    /// The log directories that could not be listed at startup.
    uncleared: BTreeSet<usize>,
}

impl Retries {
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

/// Removes the directories that no partition of this node uses any more.
pub(in crate::shard) struct Leftovers<E: Env> {
    context: Rc<Context<E>>,
    directories: Rc<Directories<E>>,
    retries: RefCell<Retries>,
}

impl<E: Env> Leftovers<E> {
    pub(in crate::shard) fn new(context: Rc<Context<E>>, directories: Rc<Directories<E>>) -> Self {
        Self { context, directories, retries: RefCell::default() }
    }

    /// Removes in the background what an earlier process had renamed for deletion and left, and
    /// sets strays aside. Looked for before the first client, so that no deletion of this process
    /// is met half-way.
    pub(in crate::shard) async fn clear_directories(&self) {
        let mut copies = Vec::new();
        for at in 0..self.context.directories().len() {
            if let Some(names) = self.remove_deleted(at).await {
                copies.extend(LeftCopy::among(at, &names));
                self.clear_unassigned(at, &names).await;
                self.directories.set_strays_aside(at, names).await;
            }
        }
        self.directories.remove_copies(copies).await;
    }

    /// Sets the replicas among `names` aside that were reassigned while this node was down. No
    /// leader has compared them with its own log since, so they may have records that it has lost.
    async fn clear_unassigned(&self, at: usize, names: &[String]) {
        let image = self.context.image().clone();
        for name in names.iter().filter(|_| image.is_replicated()) {
            let Some((topic, index)) = partition_named(name) else { continue };
            let Some(topic) = image.topic(topic) else { continue };
            let state = topic.partition(PartitionIndex(index));
            if state.is_some_and(|state| !state.replicas.contains(&image.node_id())) {
                let directory = &self.context.directories()[at];
                let found = identity::find(&directory.disk, &directory.path.join(name)).await;
                let found = found.ok().and_then(identity::Found::topic).unwrap_or(topic.id);
                let leftover = Leftover { name: name.clone(), topic: found };
                if !image.has_deleted(found) {
                    self.keep_unassigned(at, &leftover).await;
                    continue;
                }
                let errors = self.delete_directories(&leftover, std::slice::from_ref(name)).await;
                errors.iter().for_each(|error| report_failure(name, error));
            }
        }
    }

    /// Renames the directory of a replica that has left this node, so that it becomes a stray.
    pub(in crate::shard) async fn keep_unassigned(&self, at: usize, leftover: &Leftover) {
        let (name, topic) = (&leftover.name, leftover.topic);
        let directory = &self.context.directories()[at];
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
        let waiting = self.retries.borrow().uncleared.clone();
        for at in &waiting {
            self.remove_deleted(*at).await;
        }
        waiting.len() - self.retries.borrow().uncleared.len()
    }

    /// Removes in the background what was renamed for deletion in the log directory `at`. Returns
    /// all names that are there, if they can be read.
    async fn remove_deleted(&self, at: usize) -> Option<Vec<String>> {
        let directory = &self.context.directories()[at];
        let names = match directory.disk.list(&directory.path).await {
            Ok(names) => names,
            Err(error) => {
                self.note_uncleared(at, &error);
                return None;
            }
        };
        self.retries.borrow_mut().uncleared.remove(&at);
        for name in names.iter().filter(|name| is_deleted_name(name)) {
            remove_later(&directory.volume, directory.path.join(name));
        }
        Some(names)
    }

    fn note_uncleared(&self, at: usize, error: &io::Error) {
        let is_short = Error::is_out_of_resources(error);
        let uncleared = &mut self.retries.borrow_mut().uncleared;
        let known = if is_short { !uncleared.insert(at) } else { uncleared.remove(&at) };
        // A shortage was told when it began.
        if !(is_short && known) {
            let next = if is_short { "retrying" } else { "they stay until the next startup" };
            let path = self.context.directories()[at].path.display();
            crate::notice!(
                "millrace: cannot list {path} to remove the files of deleted partitions: {error}; \
                 {next}"
            );
        }
    }

    /// Whether no deletion waits for another try.
    pub(in crate::shard) fn has_nothing_to_delete(&self) -> bool {
        self.retries.borrow().len() == 0 && self.retries.borrow().uncleared.is_empty()
    }

    /// Deletes the directory of a partition whose log is open.
    pub(in crate::shard) async fn delete_open(&self, leftover: &Leftover, log: &Log<E>) {
        if let Err(error) = log.delete().await {
            report_failure(&leftover.name, &error);
            self.keep_if_short(leftover, &error);
        }
    }

    /// Deletes the directories of a partition that could not be opened.
    pub(in crate::shard) async fn delete_unopened(&self, leftover: &Leftover) {
        for error in self.delete_directories(leftover, std::slice::from_ref(&leftover.name)).await {
            report_failure(&leftover.name, &error);
            self.keep_if_short(leftover, &error);
        }
    }

    #[cfg(test)]
    pub(in crate::shard) fn retries(&self) -> std::cell::RefMut<'_, Retries> {
        self.retries.borrow_mut()
    }

    /// Tries again what an earlier try was short of something for, as much as a round may. Returns
    /// how many are done with.
    pub(in crate::shard) async fn give_up_again(&self) -> usize {
        let waiting = self.retries.borrow().len();
        for _ in 0..waiting.min(REOPEN_ROUND) {
            let next = self.retries.borrow_mut().next();
            self.give_up_leftover(next.expect("so many wait")).await;
        }
        waiting - self.retries.borrow().len()
    }

    async fn give_up_leftover(&self, leftover: Leftover) {
        // The name may be that of a new topic's partition by now, which sets the old directory
        // aside, or has done so.
        let claimed = !strays::is_unclaimed(&self.context.image(), &leftover.name);
        if claimed && self.is_in_the_way(&leftover).await {
            self.retries.borrow_mut().keep(leftover.clone());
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
        for directory in self.context.directories() {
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
        for directory in self.context.directories() {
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
            self.retries.borrow_mut().keep(leftover.clone());
        }
    }
}

fn report_failure(name: &str, error: &Error) {
    let next = if error.is_resource_exhaustion() { "retrying" } else { "its files stay on disk" };
    crate::notice!("millrace: cannot delete partition {name}: {error}; {next}");
}
