//! The files `millrace.log-ends.N`, which keep the log ends that the coordinator of partition `N`
//! could not apply. Without them, new records would hide a loss from the next startup.

use std::{cell::RefCell, collections::BTreeMap, io, path::PathBuf, rc::Rc, sync::Arc};

use crate::{
    fields::Fields,
    group::share::call::LogEnds,
    io::{Disk, Env},
    limits::{SHARE_RETRY_PAUSE, SMALL_FILE_CAP_BYTES},
    log::Format,
    shard::{Shard, context::log_directory::LogDirectory, sync::permits::Permits},
    types::{Offset, PartitionIndex, TopicId, TopicPartition},
};

const FORMAT: Format = Format { magic: *b"MRLE", version: 1 };

/// What a shard knows about the files of one coordinator.
#[derive(Clone, Default)]
struct Files {
    is_read: bool,
    exist: bool,
    /// The latest ends that they hold.
    newest: Option<LogEnds>,
    /// Whether a task repeats a read or a write that has failed.
    is_retried: bool,
}

/// The files of one shard's coordinators.
pub(super) struct StoredEnds {
    files: RefCell<BTreeMap<TopicPartition, Files>>,
    turn: Rc<Permits>,
}

impl StoredEnds {
    pub(super) fn new() -> Self {
        Self { files: RefCell::default(), turn: Permits::new(1) }
    }

    fn with<T>(&self, coordinator: TopicPartition, change: impl FnOnce(&mut Files) -> T) -> T {
        change(self.files.borrow_mut().entry(coordinator).or_default())
    }
}

fn encode(all: &[LogEnds]) -> Vec<u8> {
    let mut lowest = BTreeMap::new();
    for (id, end) in all.iter().flat_map(|it| it.iter()) {
        lowest.entry(*id).and_modify(|it: &mut Offset| *it = (*it).min(*end)).or_insert(*end);
    }
    let mut content = Vec::new();
    for (id, end) in lowest {
        content.extend(id.topic.0.into_iter().chain(id.partition.0.to_be_bytes()));
        content.extend(end.0.to_be_bytes());
    }
    FORMAT.encode(&content)
}

fn decode(bytes: &[u8]) -> Option<LogEnds> {
    let mut fields = Fields::new(FORMAT.decode(bytes)?);
    let next = || {
        let (topic, partition) = (TopicId(fields.array()?), PartitionIndex(fields.i32()?));
        Some((TopicPartition { topic, partition }, Offset(fields.i64()?.max(0))))
    };
    Some(Arc::new(std::iter::from_fn(next).collect()))
}

fn path_in<E: Env>(directory: &LogDirectory<E>, coordinator: TopicPartition) -> PathBuf {
    directory.path.join(format!("millrace.log-ends.{}", coordinator.partition.0))
}

impl<E: Env> Shard<E> {
    /// Gives a coordinator of this shard the ends that an earlier run has left, once.
    pub(super) async fn load_ends(&self, coordinator: TopicPartition) -> io::Result<()> {
        let (groups, stored) = (&self.inner.groups, &self.inner.groups.stored_ends);
        let _turn = stored.turn.acquire().await;
        if stored.with(coordinator, |it| it.is_read) {
            return Ok(());
        }
        let mut found = Vec::new();
        for directory in self.log_directories() {
            let path = path_in(directory, coordinator);
            let bytes = match directory.disk.read_file(&path, SMALL_FILE_CAP_BYTES).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                read => read?,
            };
            let corrupt = || {
                let text =
                    format!("{} is corrupt; delete it and reset the offsets", path.display());
                io::Error::new(io::ErrorKind::InvalidData, text)
            };
            found.push(decode(&bytes).ok_or_else(corrupt)?);
        }
        stored.with(coordinator, |it| (it.is_read, it.exist) = (true, !found.is_empty()));
        if !found.is_empty() {
            groups.log_ends.borrow_mut().entry(coordinator).or_default().splice(..0, found);
        }
        Ok(())
    }

    /// Stores the ends that a coordinator has yet to apply, or removes its files if there are none.
    /// A failure is logged, and repeated in the background.
    pub(super) async fn store_ends(&self, coordinator: TopicPartition) {
        let Err(error) = self.try_store_ends(coordinator).await else { return };
        let stored = &self.inner.groups.stored_ends;
        if stored.with(coordinator, |it| std::mem::replace(&mut it.is_retried, true)) {
            return;
        }
        crate::notice!(
            error: "millrace: cannot update millrace.log-ends.{}, so the share groups of {} wait: \
                    {error}",
            coordinator.partition.0,
            self.name_of(coordinator)
        );
        let shard = self.clone();
        self.env().spawn(async move {
            while !shard.is_stopping() && shard.try_store_ends(coordinator).await.is_err() {
                shard.env().sleep(SHARE_RETRY_PAUSE).await;
            }
            shard.inner.groups.stored_ends.with(coordinator, |it| it.is_retried = false);
        });
    }

    /// A file that outlives its ends only makes jobs come again, so a removal may fail.
    async fn try_store_ends(&self, coordinator: TopicPartition) -> io::Result<()> {
        self.load_ends(coordinator).await?;
        let stored = &self.inner.groups.stored_ends;
        let _turn = stored.turn.acquire().await;
        let all =
            self.inner.groups.log_ends.borrow().get(&coordinator).cloned().unwrap_or_default();
        let files = stored.with(coordinator, |it| it.clone());
        let Some(newest) = all.last() else {
            for directory in self.log_directories().iter().filter(|_| files.exist) {
                if directory.disk.remove_file(&path_in(directory, coordinator)).await.is_ok() {
                    let _a_failure_ends_the_disk = directory.disk.sync_dir(&directory.path).await;
                }
            }
            stored.with(coordinator, |it| (it.exist, it.newest) = (false, None));
            return Ok(());
        };
        // Partitions that begin to serve together share one write.
        if files.newest.is_some_and(|it| Arc::ptr_eq(&it, newest)) {
            return Ok(());
        }
        let (bytes, mut written) = (encode(&all), Ok(()));
        for directory in self.log_directories() {
            written = directory.disk.write_file(&path_in(directory, coordinator), &bytes).await;
            if written.is_ok() {
                stored.with(coordinator, |it| (it.exist, it.newest) = (true, Some(newest.clone())));
                break;
            }
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_end_of_each_partition_is_stored() {
        let id =
            |index| TopicPartition { topic: TopicId([7; 16]), partition: PartitionIndex(index) };
        let ends = |all: &[(i32, i64)]| -> LogEnds {
            Arc::new(all.iter().map(|it| (id(it.0), Offset(it.1))).collect())
        };
        let mut bytes = encode(&[ends(&[(0, 5), (1, 9)]), ends(&[(1, 3), (2, 4), (0, 8)])]);
        assert_eq!(decode(&bytes), Some(ends(&[(0, 5), (1, 3), (2, 4)])));
        bytes[20] ^= 1;
        assert_eq!(decode(&bytes), None);
    }
}
