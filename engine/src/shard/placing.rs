//! Which log directory a partition lies in, or begins in.
//!
//! A partition is found by its directory's name and mark. Invariant: one that may be where nobody
//! can look does not begin anew, and none begins over files that another has left. New ones go
//! where there are the fewest, on disks that have not failed, as in Kafka, and that have room.

use std::{collections::HashMap, io::ErrorKind};

use super::{
    Shard,
    identity::{self, Found},
    moving::Moved,
};
use crate::{
    error::{Error, Kind, Result},
    io::{Disk, Env},
    meta::{Directory, Image, partition_metadata},
    types::{TopicId, TopicPartition, uuid_text},
};

/// What there was at the start: only that can be in a data directory that is gone.
pub(super) struct AtStart {
    /// Data directories that the node had and that are gone.
    absent: Vec<Directory>,
    /// Topics and how many partitions each had.
    partitions: HashMap<TopicId, usize>,
}

impl AtStart {
    pub(super) fn new(absent: Vec<Directory>, image: &Image) -> Self {
        let partitions = image.topics().map(|topic| (topic.id, topic.partitions.len()));
        Self { absent, partitions: partitions.collect() }
    }

    /// A data directory that the node had and that is gone, if there is one.
    pub(super) fn absent(&self) -> Option<&Directory> {
        self.absent.first()
    }

    fn had(&self, partition: TopicPartition) -> bool {
        let count = self.partitions.get(&partition.topic);
        let index = usize::try_from(partition.partition.0).ok();
        count.zip(index).is_some_and(|(count, index)| index < *count)
    }
}

/// In which log directories the name of a partition is, but for other topics' directories.
#[derive(Default)]
struct Places {
    /// Its own directory.
    own: Option<usize>,
    /// Directories without a mark.
    unmarked: Vec<usize>,
    /// Those that it has moved from.
    moved: Vec<Moved>,
}

impl<E: Env> Shard<E> {
    /// The log directory that holds the partition `name` already, or one in which it is made.
    pub(super) async fn directory_of(
        &self,
        name: &str,
        partition: TopicPartition,
    ) -> Result<usize> {
        let mut places = self.look_for(name, partition).await?;
        if places.own.is_none() && self.take_back(name, partition).await? {
            places = self.look_for(name, partition).await?;
        }
        if let Some(at) = places.own {
            self.leave_moved(&places.moved).await;
            return Ok(at);
        }
        if let Some(at) = self.finish_move(name, partition, &places.moved).await? {
            return Ok(at);
        }
        self.refuse_lost(name, partition)?;
        for at in &places.unmarked {
            self.refuse_files(*at, name, partition).await?;
        }
        match places.unmarked.first() {
            Some(at) => {
                self.sync_names(*at, name).await?;
                self.begin(*at, name, partition).await
            }
            None => self.begin(self.emptiest_directory(partition), name, partition).await,
        }
    }

    /// Looks into all log directories where the partition can be. What is another topic's is set
    /// aside.
    async fn look_for(&self, name: &str, partition: TopicPartition) -> Result<Places> {
        let mut places = Places::default();
        for (at, directory) in self.inner.directories.iter().enumerate() {
            if !self.may_lie_in(at, partition) {
                continue;
            }
            let path = directory.path.join(name);
            match identity::find(&directory.disk, &path).await? {
                Found::Nothing => {}
                Found::Unmarked => places.unmarked.push(at),
                Found::Marked(found) if identity::is_same(&path, found, partition.topic)? => {
                    if let Some(other) = places.own.replace(at) {
                        return Err(self.is_in_both(name, [other, at]));
                    }
                }
                Found::Moved(found, to) if identity::is_same(&path, found, partition.topic)? => {
                    places.moved.push(Moved { at, path, to });
                }
                // It is in nobody's way there, and set aside by the next start.
                Found::Marked(_) | Found::Moved(..) if directory.has_failed() => {}
                Found::Marked(found) | Found::Moved(found, _) => {
                    self.set_aside(at, name, found).await?;
                }
            }
        }
        Ok(places)
    }

    /// Whether a partition can be in the log directory `at`. One that there was not at the start
    /// can only be where it was tried: nobody need look for it on a disk that has failed, which may
    /// not even say that nothing is there.
    pub(super) fn may_lie_in(&self, at: usize, partition: TopicPartition) -> bool {
        !self.inner.directories[at].has_failed()
            || self.inner.at_start.had(partition)
            || self.inner.unopened.tries_in(at, partition) > 0
    }

    /// One of the two is a copy, and whichever were served, records could be missing.
    fn is_in_both(&self, name: &str, places: [usize; 2]) -> Error {
        let [one, other] = places.map(|at| self.inner.directories[at].path.display().to_string());
        let text = format!("{name} is in {one} and in {other}; move the older one away");
        Error::new(Kind::Corrupt, text)
    }

    /// Refuses a directory without a mark that was not only begun. What it has may be a copy that
    /// was cut short, or a deleted topic's: marked as this one's, it would be served as such.
    async fn refuse_files(&self, at: usize, name: &str, partition: TopicPartition) -> Result<()> {
        let directory = &self.inner.directories[at];
        let path = directory.path.join(name);
        if identity::is_begun(&directory.disk, &path).await? {
            return Ok(());
        }
        let text = format!(
            "{} has files and no {}, which would say whose they are; move it away, or, if it is \
             all of this partition, write the lines `version: 0` and `topic_id: {}` to that file; \
             nothing was changed",
            path.display(),
            partition_metadata::FILE_NAME,
            uuid_text(&partition.topic.0)
        );
        Err(Error::new(Kind::Corrupt, text))
    }

    /// Frees the place of the directory `name` in the log directory `at` for a partition that is
    /// moved there: one that was begun, and is empty, goes with the move, and so does one that the
    /// partition itself has moved from before. Any other is in the way.
    pub(super) async fn clear_place(
        &self,
        at: usize,
        name: &str,
        partition: TopicPartition,
    ) -> Result<()> {
        let directory = &self.inner.directories[at];
        let path = directory.path.join(name);
        match identity::find(&directory.disk, &path).await? {
            Found::Nothing => return Ok(()),
            Found::Unmarked => self.refuse_files(at, name, partition).await?,
            Found::Moved(topic, to) if topic == partition.topic => {
                return self.remove_moved(&Moved { at, path, to }).await;
            }
            Found::Marked(_) | Found::Moved(..) => {
                let text = format!("{} is in the way; move it elsewhere", path.display());
                return Err(Error::new(Kind::Corrupt, text));
            }
        }
        let file = identity::temporary_in(&path);
        match directory.disk.remove_file(&file).await {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(Error::from_io(&file.display().to_string(), &error))
            }
            _gone => Ok(()),
        }
    }

    /// With a data directory gone since before the start, a partition that there was then and that
    /// is nowhere may be in it, whenever it is looked for.
    fn refuse_lost(&self, name: &str, partition: TopicPartition) -> Result<()> {
        let start = &self.inner.at_start;
        let Some(gone) = start.absent.first().filter(|_| start.had(partition)) else {
            return Ok(());
        };
        let text = format!(
            "no directory of log.dirs has {name} with its {}, and {}, which this node had, is not \
             among them; name it there, or set millrace.forgotten.directory.ids={}, which begins \
             what is nowhere anew, empty",
            partition_metadata::FILE_NAME,
            gone.path.display(),
            gone.id
        );
        Err(Error::until_restart(text))
    }

    /// An earlier try or process may have left names that no directory sync covered; they would be
    /// taken for durable now that they are found.
    pub(super) async fn sync_names(&self, at: usize, name: &str) -> Result<()> {
        let directory = &self.inner.directories[at];
        for path in [&directory.path, &directory.path.join(name)] {
            let synced = directory.disk.sync_dir(path).await;
            synced.map_err(|error| Error::from_io(&path.display().to_string(), &error))?;
        }
        Ok(())
    }

    /// Makes the directory of a partition that is nowhere, in the log directory `at`.
    async fn begin(&self, at: usize, name: &str, partition: TopicPartition) -> Result<usize> {
        // Whatever fails from here on, its directory may be there: it is looked for in this place,
        // also on a disk that has failed by then, until the partition is open.
        self.inner.unopened.note_try(at, partition);
        let begun = self.identify(at, name, partition).await;
        if begun.as_ref().is_err_and(Error::is_of_shortage) {
            // The next try need not find it and stay; one with the mark in it stays.
            let directory = &self.inner.directories[at];
            let _may_stay = directory.disk.remove_dir(&directory.path.join(name)).await;
        }
        begun
    }

    async fn identify(&self, at: usize, name: &str, partition: TopicPartition) -> Result<usize> {
        let directory = &self.inner.directories[at];
        let path = directory.path.join(name);
        let failed = |error| Error::from_io(&path.display().to_string(), &error);
        directory.disk.create_dir(&path).await.map_err(failed)?;
        let (file, text) = (identity::path_in(&path), partition_metadata::text_of(partition.topic));
        directory.disk.write_file(&file, text.as_bytes()).await.map_err(failed)?;
        Ok(at)
    }

    /// Where a partition is to begin: not on a disk that has failed, nor on one where a log of this
    /// shard finds no room, if there is another; nor where it was tried more often in vain, so that
    /// it finds the disk that has room; then where there are the fewest. The directory and the mark
    /// take less than an append, so that they alone find room on a disk that is all but full.
    fn emptiest_directory(&self, partition: TopicPartition) -> usize {
        let unopened = &self.inner.unopened;
        let open = self.inner.directories.iter().map(|directory| directory.partitions.get());
        let mut counts: Vec<_> = open.collect();
        unopened.count_by_directory(&mut counts);
        let places = self.inner.directories.iter().enumerate();
        let healthy = places.filter(|(_, directory)| !directory.has_failed());
        let best = healthy.min_by_key(|(at, directory)| {
            let tries = unopened.tries_in(*at, partition);
            (directory.volume.is_short(), tries, counts[*at])
        });
        best.map_or(0, |(at, _)| at)
    }
}
