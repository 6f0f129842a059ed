//! The files `millrace.log-ends.N`, which keep the log ends that the coordinator of partition `N`
//! could not apply. Without them, new records would hide a loss from the next startup.

use std::{cell::RefCell, collections::BTreeMap, path::PathBuf, rc::Rc, sync::Arc};

use crate::{
    fields::Fields,
    group::share::call::LogEnds,
    io::{Disk, Env},
    limits::SMALL_FILE_CAP_BYTES,
    log::Format,
    shard::{Shard, context::log_directory::LogDirectory, sync::permits::Permits},
    types::{Offset, PartitionIndex, TopicId, TopicPartition},
};

const FORMAT: Format = Format { magic: *b"MRLE", version: 1 };

/// The files of one shard's coordinators.
pub(super) struct StoredEnds {
    /// Whether each coordinator has a file. It is absent until its files have been read.
    has_file: RefCell<BTreeMap<TopicPartition, bool>>,
    turn: Rc<Permits>,
}

impl StoredEnds {
    pub(super) fn new() -> Self {
        Self { has_file: RefCell::default(), turn: Permits::new(1) }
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
    pub(super) async fn load_ends(&self, coordinator: TopicPartition) {
        let (groups, stored) = (&self.inner.groups, &self.inner.groups.stored_ends);
        let _turn = stored.turn.acquire().await;
        if stored.has_file.borrow().contains_key(&coordinator) {
            return;
        }
        let mut has_file = false;
        for directory in self.log_directories() {
            let path = path_in(directory, coordinator);
            let Ok(bytes) = directory.disk.read_file(&path, SMALL_FILE_CAP_BYTES).await else {
                continue;
            };
            has_file = true;
            match decode(&bytes) {
                Some(ends) => {
                    groups.log_ends.borrow_mut().entry(coordinator).or_default().push(ends)
                }
                None => crate::notice!(
                    error: "millrace: {} is corrupt; if a log lost its end while that partition of \
                            __consumer_offsets was unavailable, reset its share groups' offsets",
                    path.display()
                ),
            }
        }
        stored.has_file.borrow_mut().insert(coordinator, has_file);
    }

    /// Stores the ends that a coordinator has yet to apply, or removes its files if there are none.
    /// A file that outlives its ends only makes jobs come again.
    pub(super) async fn store_ends(&self, coordinator: TopicPartition) {
        let stored = &self.inner.groups.stored_ends;
        let _turn = stored.turn.acquire().await;
        let bytes = self.inner.groups.log_ends.borrow().get(&coordinator).map(|it| encode(it));
        let had_file = stored.has_file.borrow_mut().insert(coordinator, bytes.is_some());
        for directory in self.log_directories() {
            let (disk, path) = (&directory.disk, path_in(directory, coordinator));
            match &bytes {
                // If no directory takes the file, none takes records either.
                Some(bytes) if disk.write_file(&path, bytes).await.is_ok() => return,
                None if had_file == Some(true) && disk.remove_file(&path).await.is_ok() => {
                    let _a_failure_ends_the_disk = disk.sync_dir(&directory.path).await;
                }
                _ => {}
            }
        }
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
